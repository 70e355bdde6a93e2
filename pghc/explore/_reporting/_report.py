"""All that an exploration has found: its cases, their causes, the warnings, the plan, and what the user accepts."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from pghc.explore._case import Case, as_untested
from pghc.explore._playing._warnings import LOCAL_KINDS
from pghc.explore._reporting._causes import Cause, causes_of
from pghc.explore._reporting._conflicts import Conflict, conflicts_of, is_within
from pghc.explore._reporting._names import Entry, entry_of
from pghc.explore._reporting._routing import Routing, routing_of
from pghc.explore._runs import NamedWarning
from pghc.explore._survey import Survey


@dataclass(frozen=True)
class Report:
    """``surveys``: one for each kind of replication. ``accepted``: the user's reasons, by name."""

    surveys: Sequence[Survey]
    scope: str
    ordered: Sequence[str]
    accepted: Mapping[str, str] = field(default_factory=dict)

    @property
    def is_passed(self) -> bool:
        """Whether the user has ordered or accepted every cause, and accepted every warning."""
        has_open_conflict = any(conflict.remains and not conflict.entry for conflict in self._conflicts)
        return not has_open_conflict and not self.open_warnings

    @cached_property
    def operations(self) -> list[str]:
        """The names of the operations, in the user's order."""
        cases = sorted(self.surveys[0].cases, key=lambda case: bool(case.collisions))  # a collision is listed first
        names: list[str] = []
        for case in cases:
            names.extend(case.transactions)
        return list(dict.fromkeys(names))

    @property
    def is_sql(self) -> bool:
        """Whether all unsafe operations are SQL, in which a comment marks them as ordered."""
        for conflict in self._conflicts:
            diagnosis = conflict.case.diagnosis
            if diagnosis and not all(transaction.statements for transaction in diagnosis.judged.transactions):
                return False
        return True

    @cached_property
    def cases(self) -> dict[str, list[Case]]:
        """The cases of each replication."""
        found: dict[str, list[Case]] = {}
        for survey in self.surveys:
            warned = {warning.name for warning in survey.warnings}
            cases = found[survey.replication] = []
            for case in survey.cases:
                untested = [name for name in dict.fromkeys(case.transactions) if f"untested: {name}" in warned]
                cases.append(as_untested(case, untested) if untested else case)
        return found

    @cached_property
    def causes(self) -> list[Cause]:
        causes = causes_of(self._conflicts, self.operations)
        # Only the first collision of sequences has a case. All later users of a sequence ran with ranges.
        with_sequences: set[str] = set()
        for case in self.all_cases:
            if case.ranges or case.collisions:
                with_sequences.update(case.transactions)
        users = tuple(name for name in self.operations if name in with_sequences)
        return [replace(cause, operations=users) if cause.name.startswith("sequence: ") else cause for cause in causes]

    @cached_property
    def warnings(self) -> list[NamedWarning]:
        """Each once, although every replication repeats it."""
        by_name: dict[str, list[NamedWarning]] = {}
        for survey in reversed(self.surveys):
            for name in dict.fromkeys(warning.name for warning in survey.warnings):
                by_name[name] = [warning for warning in survey.warnings if warning.name == name]
        warnings: list[NamedWarning] = []
        for of_one_name in by_name.values():
            warnings.extend(of_one_name)
        return warnings

    @property
    def open_warnings(self) -> list[NamedWarning]:
        return [warning for warning in self.warnings if not self.entry_for(warning)]

    @property
    def notes(self) -> list[str]:
        notes: list[str] = []
        for survey in self.surveys:
            notes.extend(survey.notes)
        return list(dict.fromkeys(notes))

    @property
    def orders(self) -> int:
        return sum(survey.orders for survey in self.surveys)

    @cached_property
    def entries(self) -> list[Entry]:
        return [entry_of(name, reason, self.operations) for name, reason in self.accepted.items()]

    @property
    def unused_entries(self) -> list[Entry]:
        """The entries of ``[accept]`` whose cause or warning no longer occurs."""
        used = {conflict.entry for conflict in self._conflicts if conflict.remains}
        used |= {self.entry_for(warning) for warning in self.warnings}
        return [entry for entry in self.entries if entry not in used]

    def entry_for(self, warning: NamedWarning) -> Entry | None:
        kind, _, subject = warning.name.partition(": ")
        for entry in self.entries:
            if entry.name == warning.name or (not entry.operations and entry.covers(kind, subject, ())):
                return entry
        return None

    def names_in(self, replication: str, case: Case) -> list[str]:
        """The names of the causes of a case. That of an untested operation is its warning."""
        names = []
        for cause in self.causes if case.plain != "safe" else ():
            is_of_its_kind = cause.name.startswith("sequence: ") == bool(case.collisions)
            is_touched = any(is_within(group, case.transactions) for group in cause.cases)
            if is_touched and is_of_its_kind and replication in cause.replications:
                names.append(cause.name)
        return [*dict.fromkeys(names), *(f"untested: {name}" for name in case.untested)]

    @cached_property
    def routing(self) -> Routing:
        """The plan. It holds for all replications."""
        return self.routing_without(())

    def routing_without(self, columns: Sequence[str]) -> Routing:
        """The plan if the user also ignored these columns."""
        waived = []
        for conflict in self._conflicts:
            if conflict.entry or (conflict.kind in ("column", "undone") and conflict.subject in columns):
                waived.append(conflict)
        routing = routing_of(self.all_cases, waived, self.operations)
        uncured = self._uncured()
        concerned = set[str]().union(*uncured.values())
        return replace(
            routing,
            anywhere=tuple(name for name in routing.anywhere if name not in concerned),
            conditional=tuple(name for name in routing.anywhere if name in concerned),
            uncured=tuple(uncured),
        )

    def of(self, replication: str) -> Report:
        """The report on one of its replications."""
        return replace(self, surveys=[survey for survey in self.surveys if survey.replication == replication])

    def _uncured(self) -> dict[str, Sequence[str]]:
        """The names that no order cures, each with the operations that it may concern."""
        uncured: dict[str, Sequence[str]] = {}
        for cause in self.causes:
            if cause.total != "safe" and cause.accepted is None:
                uncured[cause.name] = cause.operations
        for warning in self.open_warnings:
            kind, _, subject = warning.name.partition(": ")
            uncured[warning.name] = [subject] if kind in LOCAL_KINDS else self.operations
        return uncured

    @property
    def all_cases(self) -> list[Case]:
        cases: list[Case] = []
        for of_one_replication in self.cases.values():
            cases.extend(of_one_replication)
        return cases

    @cached_property
    def _conflicts(self) -> list[Conflict]:
        return conflicts_of(self.cases, self.entries)
