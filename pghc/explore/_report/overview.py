"""The first screen of a large report: the verdict, and one line per table, worst first."""

from __future__ import annotations

from collections import defaultdict
from itertools import chain

from pghc.explore._analysis.causes import RootCause
from pghc.explore._analysis.summary import Summary
from pghc.explore._model.anomaly import AnomalyKind, Finding
from pghc.explore._model.evidence import PlayedGroup
from pghc.explore._model.products import POSTGRES, title_of
from pghc.explore._model.values import Column
from pghc.explore._report.layout import Line, TextSpan
from pghc.explore._report.values import WORDS
from pghc.explore._wording import counted, printable, some, title

_TIME_STAMPS = "(time stamps)"


def verdict_of(summary: Summary) -> str:
    wrong = {result.trial.names for result in summary.results if result.findings["marked"] not in ("safe", "unknown")}
    everyone = {result.trial.names for result in summary.results}
    noun = "pair" if all(len(names) == 2 for names in everyone) else "group"
    causes = [cause for cause in summary.causes if cause.is_open]
    left = f"{counted(len(causes), 'cause')} and {counted(len(summary.open_warnings), 'warning')} are open."
    if summary.why_incomplete:
        found = f"It has found {counted(len(wrong), f'unsafe {noun}')}. The rest is unknown."
        return printable(f"The run is incomplete: {summary.why_incomplete}. {found}")
    if summary.is_passed and summary.unproven:
        return f"Passed, but the search could not show {counted(len(summary.unproven), 'pair')} to be safe."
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
    """A heading, and one row per table with an open cause.

    The causes are in order already, so a table's first is its worst.
    """
    by_table: dict[str, list[RootCause]] = defaultdict(list)
    for cause in summary.causes:
        if not cause.is_open:
            continue
        for table in dict.fromkeys(_tables(cause)):
            by_table[table].append(cause)
    rows = [list(map(TextSpan, ["table", "worst finding", "pairs", "causes"]))]
    for table, causes in by_table.items():
        finding = causes[0].findings["marked"]
        pairs = set(chain.from_iterable(cause.groups for cause in causes))
        kinds = ", ".join(dict.fromkeys(cause.kind.label for cause in causes))
        if table == _TIME_STAMPS:
            kinds = some(map(str, chain.from_iterable(cause.subjects for cause in causes)), 2)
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
    return [column.table for column in columns] or [
        "(sequences)" if cause.kind is AnomalyKind.SEQUENCE else "(no one table)"
    ]
