"""How a report begins: with its verdict, and a line per table if it is large, or a row per pair if it is small."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import chain, combinations
from typing import Literal, NamedTuple

from pghc.explore.analysis.causes import RootCause
from pghc.explore.analysis.summary import Summary
from pghc.explore.checker.outcome import GroupResult
from pghc.explore.model.evidence import PlayedGroup
from pghc.explore.model.findings import AnomalyKind, Finding
from pghc.explore.model.products import POSTGRES, title_of
from pghc.explore.model.values import Column
from pghc.explore.report.layout import Line, TextSpan, align_columns, line
from pghc.explore.report.values import WORDS
from pghc.explore.wording import counted, printable, quoted, some, title
from pghc.host.wording import listed

_TIME_STAMPS, _NO_TABLE = "(time stamps)", "(no one table)"


class _Concern(NamedTuple):
    """An open cause or doubt, as the overview counts it. ``labels``: its names in the table."""

    finding: Finding
    groups: Sequence[tuple[str, ...]]
    labels: Sequence[str]


def verdict_of(summary: Summary) -> str:
    wrong = {result.trial.names for result in summary.results if result.findings["marked"] not in ("safe", "unknown")}
    everyone = {result.trial.names for result in summary.results}
    noun = "pair" if all(len(names) == 2 for names in everyone) else "group"
    causes = [cause for cause in summary.causes if cause.is_open]
    counts = [counted(len(causes), "cause"), counted(len(summary.open_warnings), "warning")]
    if summary.open_doubts:
        counts.append(counted(len(summary.open_doubts), "doubt"))
    left = f"{listed(counts)} are open."
    if summary.why_incomplete:
        found = f"It has found {counted(len(wrong), f'unsafe {noun}')}. The rest is unknown."
        remedy = summary.surveys[0].evidence.reach.remedy
        return printable(f"The run is incomplete: {summary.why_incomplete}. {found} {remedy}".rstrip())
    if summary.is_passed:
        return "Passed: all that was found is ordered or accepted." if summary.causes or summary.warnings else "Passed."
    if all(cause.findings["marked"] == "unknown" for cause in causes):
        return f"Not shown to be safe: {left}"
    return f"Not safe: {len(wrong)} of {counted(len(everyone), noun)} can go wrong. {left}"


def finding_line(trial: PlayedGroup, finding: Finding) -> str:
    """The line that announces a finding as soon as it is known."""
    product = "" if trial.replication == POSTGRES else f" with {title_of(trial.replication)}"
    sequences = " (with shared sequences)" if trial.shares_numbers else ""
    return f"Found: {title(trial.names)}{sequences}: {WORDS[finding]}{product}"


def overview_rows(summary: Summary) -> list[Line]:
    """A heading, and one row per table with an open cause or doubt.

    The causes are in order already, so a table's first is its worst.
    """
    by_table: dict[str, list[_Concern]] = defaultdict(list)
    for cause in summary.causes:
        if not cause.is_open:
            continue
        labels = list(map(str, cause.subjects)) if cause.is_time_stamp else [cause.kind.label]
        for table in dict.fromkeys(_tables(cause)):
            by_table[table].append(_Concern(cause.findings["marked"], cause.groups, labels))
    for doubt in summary.open_doubts:
        unordered = [pair for pair in doubt.pairs if not set(pair).issubset(summary.ordered)]
        for table in doubt.subjects or [_NO_TABLE]:
            by_table[table].append(_Concern("unknown", unordered, [doubt.kind.value]))
    rows = [list(map(TextSpan, ["table", "worst finding", "pairs", "causes"]))]
    for table, concerns in by_table.items():
        finding = concerns[0].finding
        pairs = {tuple(sorted(group)) for concern in concerns for group in concern.groups}
        labels = list(dict.fromkeys(chain.from_iterable(concern.labels for concern in concerns)))
        kinds = some(labels, 2) if table == _TIME_STAMPS else ", ".join(labels)
        rows.append(
            [
                TextSpan(printable(table)),
                TextSpan(WORDS[finding], finding),
                TextSpan(str(len(pairs))),
                TextSpan(printable(kinds)),
            ]
        )
    return rows


def _tables(cause: RootCause) -> list[str]:
    """The tables under which the overview lists a cause, or a label such as "(sequences)"."""
    if cause.is_time_stamp:
        return [_TIME_STAMPS]
    if cause.kind.subject in ("table", "column"):
        return [subject.table if isinstance(subject, Column) else subject for subject in cause.subjects]
    columns = [related for related in cause.anomaly.related if isinstance(related, Column)]
    return [column.table for column in columns] or ["(sequences)" if cause.kind is AnomalyKind.SEQUENCE else _NO_TABLE]


# The table of pairs

COLUMNS = ("plain replication", "causal order", "total order", "as marked")
#: With more unsafe pairs, a report begins with the overview.
MOST_PAIRS = 12


#: The transactions of a case, and whether it is the collision of their sequences.
_Key = tuple[tuple[str, ...], bool]
_Why = Literal["inherited", "incomplete", "untested", "ranged", "safe"]


class FindingsTable:
    """The table of pairs and their findings. ``everything``: a row for every pair, also for the safe ones."""

    def __init__(self, summary: Summary, *, everything: bool = False) -> None:
        self._summary = summary
        #: Each row has one case for each replication. A sequence may collide under some of them only.
        self._rows: dict[_Key, dict[str, GroupResult]] = {}
        for case in summary.results:
            self._rows.setdefault((case.trial.names, bool(case.collisions)), {})[case.trial.replication] = case
        self._is_one_group = len({transactions for transactions, _ in self._rows}) == 1
        self._shown = [key for key in self._rows if self._is_notable(key) or (everything and len(key[0]) == 2)]
        self.is_long = sum(map(self._is_notable, self._rows)) > MOST_PAIRS

    def shown_cases(self, replication: str) -> list[GroupResult]:
        return [self._rows[key][replication] for key in self._shown if replication in self._rows[key]]

    def lines(self) -> list[Line]:
        return [*align_columns(self.cells()), *map(line, self.rest())]

    def rest(self) -> Iterator[str]:
        """A line for each kind of case that has no row."""
        counts: Counter[tuple[str, str]] = Counter()
        untested: dict[str, None] = {}
        shown = set(self._shown)
        for key, row in self._rows.items():
            if key not in shown:
                cases = list(row.values())
                counts["pair" if len(key[0]) == 2 else "triple", self._why_not_shown(cases)] += 1
                for case in cases:
                    untested |= dict.fromkeys(case.untested)
        start = "... and " if shown else ""
        for (noun, why), count in counts.items():
            verb, pronoun, possessive = ("is", "it", "its") if count == 1 else ("are", "they", "their")
            if why == "untested":
                what = f"unknown, because {quoted(untested)} never did {'its' if len(untested) == 1 else 'their'} work"
            elif why == "incomplete":
                what = "unknown, because the run is incomplete"
            elif why == "inherited":
                what = f"unsafe only as {possessive} pairs are"
            elif why == "ranged":
                what = "safe if each region has its own range of the sequences"
            else:
                what = f"safe as {pronoun} {verb}"
            yield f"{start}{counted(count, noun)} {verb} {what}."

    def cells(self) -> list[Line]:
        replications = list(self._summary.by_replication)
        count = len(COLUMNS) if self._summary.ordered else len(COLUMNS) - 1
        head = list(map(title_of, replications))
        if replications == [POSTGRES]:
            head = list(COLUMNS[:count])
        elif len(replications) == 1:
            head += COLUMNS[1:count]
        rows = [list(map(TextSpan, ["", *head]))]
        for key in self._shown:
            row, (transactions, is_collision) = self._rows[key], key
            found: Sequence[Finding] = list(next(iter(row.values())).findings.values())[:count]
            if len(replications) > 1:
                otherwise: Finding = "unknown" if self._summary.why_incomplete else "safe"
                found = [row[name].findings["marked"] if name in row else otherwise for name in replications]
            name = title(transactions) + (" (sequences)" if is_collision else "")
            rows.append([TextSpan(name), *(TextSpan(WORDS[finding], finding) for finding in found)])
        return rows

    def _is_notable(self, key: _Key) -> bool:
        """Whether a case gets a row even without ``everything``.

        A case with a finding has a row, unless it is a triple that only repeats the findings of its pairs.
        """
        transactions, is_collision = key
        if is_collision or self._is_one_group:
            return True
        unsafe = {name: case for name, case in self._rows[key].items() if self._has_own_finding(case)}
        if len(transactions) == 2:
            return bool(unsafe)
        return any(self._adds_to_its_pairs(name, case) for name, case in unsafe.items())

    def _adds_to_its_pairs(self, replication: str, case: GroupResult) -> bool:
        """Whether a group is unsafe where none of its pairs is, or unknown where all of them are safe."""
        pairs = []
        for pair in combinations(case.trial.names, 2):
            row = self._rows.get((pair, False), {})
            if replication in row:
                pairs.append(row[replication].findings.values())
        for own, *theirs in zip(case.findings.values(), *pairs, strict=True):
            if own != "safe" and set(theirs) <= {"safe", "unknown"} - {own}:
                return True
        return False

    def _has_own_finding(self, case: GroupResult) -> bool:
        """Whether the case is unsafe for another reason than an untested operation or an incomplete run."""
        return case.has_anomalies or bool(case.doubts)

    def _why_not_shown(self, cases: Sequence[GroupResult]) -> _Why:
        if any(map(self._has_own_finding, cases)):
            return "inherited"
        if self._summary.why_incomplete:
            return "incomplete"
        if any(case.untested for case in cases):
            return "untested"
        return "ranged" if any(case.trial.ranged for case in cases) else "safe"
