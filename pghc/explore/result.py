"""The result of an exploration."""

from collections.abc import Iterator
from functools import cached_property
from typing import Any

from pghc.explore.analysis.summary import Summary
from pghc.explore.report.html import ReportOrigin, html_fragment, html_page
from pghc.explore.report.json import as_json
from pghc.explore.report.plan import Assumption, Plan, doubts_in, plan_of
from pghc.explore.report.records import Case, Cause, case_of, cause_of
from pghc.explore.report.text import Page
from pghc.explore.report.warnings import warning_text


class Result:
    """The cases, causes, warnings, doubts and plan of an exploration. It prints the report.

    True if the run is complete, every case is safe as marked and there is no warning, apart from what is accepted.

    ``cases``: one for each pair or group, under the first replication. ``warnings``: what the runs could not test, and
    is not accepted. ``orders``: the number of schedules, including the skipped ones. ``incomplete``: why the search
    ended early, or None.

    The ``plan`` has ``anywhere``, ``groups``, ``uncured``, ``conditional``, ``untested``, ``reasons`` and
    ``assumptions``. Each doubt, reason or assumption has a ``name``, ``kind``, ``subjects``, ``pairs`` and ``text``.
    """

    def __init__(self, summary: Summary, origin: ReportOrigin | None = None) -> None:
        self.cases = list(map(case_of, summary.results[: len(summary.surveys[0].results)]))
        self.warnings = list(map(warning_text, summary.open_warnings))
        self.orders = summary.orders
        self.incomplete = summary.why_incomplete or None
        self._summary, self._origin = summary, origin

    @property
    def causes(self) -> list[Cause]:
        """Each cause once, also those that are accepted or that the marks cure."""
        return list(self._causes)

    @property
    def doubts(self) -> list[Assumption]:
        """The doubts that are neither ordered nor accepted. Each fails the run."""
        return doubts_in(self._summary)

    @property
    def plan(self) -> Plan:
        """Which operations may run anywhere, and which groups must each run in one region or through `pghc.core`."""
        return plan_of(self._summary)

    @property
    def unused(self) -> list[str]:
        """The accepted names that no longer occur."""
        return [entry.name for entry in self._summary.unused_entries]

    @property
    def replications(self) -> dict[str, Result]:
        """The result of each replication by itself."""
        return {replication: Result(alone, self._origin) for replication, alone in self._summary.by_replication.items()}

    def text(self, *, everything: bool = False, replays: bool = False) -> str:
        """The report as text. ``everything``: with every pair and its story. ``replays``: with Python for each."""
        return Page(self._summary, everything=everything, replays=replays).text()

    def html(self) -> str:
        """The page that ``pghc explore --html FILE`` writes."""
        return html_page(self._summary, self._origin)

    def json(self, *, replays: bool = False) -> dict[str, Any]:
        """The object that ``pghc explore --json`` prints."""
        return as_json(self._summary, replays=replays)

    @cached_property
    def _causes(self) -> list[Cause]:
        return list(map(cause_of, self._summary.causes))

    def __bool__(self) -> bool:
        return self._summary.is_passed

    def __iter__(self) -> Iterator[Case]:
        return iter(self.cases)

    def __getitem__(self, names: str | tuple[str, ...]) -> Case:
        """The case of these transactions, in any order: ``result["buy", "reprice"]``."""
        wanted = sorted([names] if isinstance(names, str) else names)
        for case in self.cases:
            if sorted(case.transactions) == wanted:
                return case
        raise KeyError(names)

    def __repr__(self) -> str:
        return self.text()

    def _repr_html_(self) -> str:
        return html_fragment(self._summary)
