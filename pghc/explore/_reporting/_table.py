"""The table with which a report begins. It has a row for each unsafe pair, or for each cause if the pairs are many."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from html import escape
from itertools import combinations

from pghc.explore import _products
from pghc.explore._case import Case, findings
from pghc.explore._judging._judge import WORDS, Finding
from pghc.explore._reporting._report import Report
from pghc.explore._stories._figure import RED
from pghc.explore._words import counted, printable, quoted, title

COLUMNS = ("plain replication", "causal order", "total order", "as marked")
#: With more unsafe pairs, the table lists their causes.
MOST_PAIRS = 12
LONGEST_NAME = 44

#: The transactions of a case, and whether it is the collision of their sequences.
Key = tuple[tuple[str, ...], bool]


class Table:
    """``everything``: a row for every pair, also for the safe ones."""

    def __init__(self, report: Report, *, everything: bool = False) -> None:
        self._report = report
        #: Each row has one case for each replication. A sequence may collide under some of them only.
        self._rows: dict[Key, dict[str, Case]] = {}
        for replication, cases in report.cases.items():
            for case in cases:
                self._rows.setdefault((case.transactions, bool(case.collisions)), {})[replication] = case
        self._is_one_group = len({transactions for transactions, _ in self._rows}) == 1
        self._shown = [key for key in self._rows if self._is_notable(key) or (everything and len(key[0]) == 2)]
        self._is_by_cause = len(self._shown) > MOST_PAIRS and not everything

    def shown_cases(self, replication: str) -> list[Case]:
        return [self._rows[key][replication] for key in self._shown if replication in self._rows[key]]

    def text(self) -> str:
        rows = self._cells()
        lines = []
        if len(rows) > 1:
            widths = [max(map(len, column)) + 3 for column in zip(*rows, strict=True)]
            lines = ["".join(map(str.ljust, row, widths)).rstrip() for row in rows]
        return "\n".join([*lines, *self.rest()])

    def html(self) -> str:
        head, *rows = self._cells()
        left = "text-align: left"
        lines = ["".join(f'<th style="{left}">{cell}</th>' for cell in head)]
        for name, *cells in rows:
            line = f'<th style="{left}">{escape(name)}</th>'
            for cell in cells:
                is_finding = cell != "safe" and cell in WORDS.values()
                style = f"{left}; color: {RED}; font-weight: bold" if is_finding else left
                line += f'<td style="{style}">{cell}</td>'
            lines.append(line)
        return f"<table>{''.join(f'<tr>{line}</tr>' for line in lines)}</table>" if rows else ""

    def rest(self) -> Iterator[str]:
        """A line for each kind of case that has no row."""
        counts: Counter[tuple[str, str]] = Counter()
        untested: dict[str, None] = {}
        shown = set(self._shown)
        for key, row in self._rows.items():
            if key not in shown:
                cases = list(row.values())
                counts["pair" if len(key[0]) == 2 else "triple", _why_not_shown(cases)] += 1
                for case in cases:
                    untested |= dict.fromkeys(case.untested)
        start = "... and " if shown else ""
        for (noun, why), count in counts.items():
            verb, pronoun, possessive = ("is", "it", "its") if count == 1 else ("are", "they", "their")
            if why == "untested":
                what = f"unknown, because {quoted(untested)} never did {'its' if len(untested) == 1 else 'their'} work"
            elif why == "inherited":
                what = f"unsafe only as {possessive} pairs are"
            elif why == "ranged":
                what = "safe if each region has its own range of the sequences"
            else:
                what = f"safe as {pronoun} {verb}"
            yield f"{start}{counted(count, noun)} {verb} {what}."

    def _cells(self) -> list[list[str]]:
        replications = list(self._report.cases)
        count = len(COLUMNS) if self._report.ordered else len(COLUMNS) - 1
        head = list(map(_products.title, replications))
        if replications == [_products.POSTGRES]:
            head = list(COLUMNS[:count])
        elif len(replications) == 1:
            head += COLUMNS[1:count]
        if self._is_by_cause:
            return [["", *head, "pairs"], *self._by_cause(count)]
        rows = [["", *head]]
        for key in self._shown:
            row, (transactions, is_collision) = self._rows[key], key
            found: Sequence[Finding] = findings(next(iter(row.values())))[:count]
            if len(replications) > 1:
                found = [row[name].marked if name in row else "safe" for name in replications]
            name = title(transactions) + (" (sequences)" if is_collision else "")
            rows.append([name, *(WORDS[finding] for finding in found)])
        return rows

    def _by_cause(self, count: int) -> Iterator[list[str]]:
        replications = list(self._report.cases)
        for cause in self._report.causes:
            found: Sequence[Finding] = (cause.plain, cause.causal, cause.total, cause.marked)[:count]
            if len(replications) > 1:
                found = [cause.replications.get(name, "safe") for name in replications]
            pairs = str(len(cause.cases)) if cause.accepted is None else f"{len(cause.cases)}, accepted"
            yield [_short_name(cause.name), *(WORDS[finding] for finding in found), pairs]

    def _is_notable(self, key: Key) -> bool:
        """A case with a finding has a row, unless it is a triple that only repeats the findings of its pairs."""
        transactions, is_collision = key
        if is_collision or self._is_one_group:
            return True
        unsafe = {name: case for name, case in self._rows[key].items() if _has_own_finding(case)}
        if len(transactions) == 2:
            return bool(unsafe)
        return any(self._adds_to_its_pairs(name, case) for name, case in unsafe.items())

    def _adds_to_its_pairs(self, replication: str, case: Case) -> bool:
        pairs = []
        for pair in combinations(case.transactions, 2):
            row = self._rows.get((pair, False), {})
            if replication in row:
                pairs.append(findings(row[replication]))
        for own, *theirs in zip(findings(case), *pairs, strict=True):
            if own != "safe" and set(theirs) <= {"safe", "unknown"} - {own}:
                return True
        return False


def _short_name(name: str) -> str:
    first, *others = printable(name).split(", ")
    return f"{first} and {len(others)} more" if others and len(name) > LONGEST_NAME else printable(name)


def _has_own_finding(case: Case) -> bool:
    """Whether the case is unsafe for another reason than an untested operation."""
    return case.plain != "safe" and (case.diagnosis is not None or not case.untested)


def _why_not_shown(cases: Sequence[Case]) -> str:
    if any(map(_has_own_finding, cases)):
        return "inherited"
    if any(case.untested for case in cases):
        return "untested"
    return "ranged" if any(case.ranges for case in cases) else "safe"
