"""All that an exploration has found: its causes, warnings and doubts, the plan, and whether it passes."""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from functools import cached_property
from itertools import chain, combinations

from pghc.explore.analysis.assumptions import Premise, premises_of
from pghc.explore.analysis.causes import RootCause, causes_of
from pghc.explore.analysis.conflicts import conflicts_of, is_within
from pghc.explore.analysis.doubts import NAMED, UNRUN, accepting_entry, doubts_of, name_of, plain_readers
from pghc.explore.analysis.plan import Routing, groups_for, operations_held_back
from pghc.explore.checker.outcome import GroupResult
from pghc.explore.checker.survey import Survey
from pghc.explore.input.accept import AcceptLine, entry_of
from pghc.explore.model.findings import AnomalyKind, Caveat, WarningKind
from pghc.explore.model.order_groups import Groups, join_groups, share_a_group
from pghc.explore.model.values import Column


class Summary:
    """The causes, the warnings, the doubts and the plan of an exploration, over all replications.

    ``surveys``: one for each replication. ``accepted``: the user's reasons, by name.
    """

    def __init__(self, surveys: Sequence[Survey], accepted: Mapping[str, str]) -> None:
        self.surveys, self._accepted = surveys, accepted
        transactions = surveys[0].evidence.transactions
        self.operations = [transaction.name for transaction in transactions]
        self.ordered = [transaction.name for transaction in transactions if transaction.is_ordered]
        self.outcomes = list(chain.from_iterable(survey.outcomes for survey in surveys))
        self.left_out, self.why_incomplete = surveys[0].evidence.left_out, surveys[0].evidence.why_incomplete
        self.orders = sum(survey.evidence.orders for survey in surveys)
        self.entries = [entry_of(name, reason, [*self.operations, *self.left_out]) for name, reason in accepted.items()]
        self.conflicts = conflicts_of(self.outcomes, self.entries)
        self._accepted_conflicts = [conflict for conflict in self.conflicts if conflict.entry]
        self.notes = list(dict.fromkeys(chain.from_iterable(survey.notes for survey in surveys)))
        by_name: dict[str, Caveat] = {}  # every replication repeats them
        for warning in chain.from_iterable(survey.warnings for survey in surveys):
            by_name.setdefault(warning.name, warning)
        self.warnings = list(by_name.values())
        self.open_warnings = [warning for warning in self.warnings if not self.entry_for(warning)]

    @property
    def is_passed(self) -> bool:
        """Whether the run is complete, every cause and doubt is ordered or accepted, and every warning accepted."""
        if self.why_incomplete or self.open_warnings or self.open_doubts:
            return False
        return all(conflict.entry or not conflict.remains for conflict in self.conflicts)

    @cached_property
    def results(self) -> list[GroupResult]:
        """The findings of each group under each replication. A group with a doubted pair is at best unknown."""
        by_pair: dict[frozenset[str], list[str]] = defaultdict(list)
        for doubt in self._binding_doubts:
            for pair in doubt.pairs:
                by_pair[frozenset(pair)].append(name_of(doubt))
        results = []
        for result in chain.from_iterable(survey.results for survey in self.surveys):
            doubts: dict[str, bool] = {}
            for pair in combinations(result.trial.names, 2):
                for name in by_pair.get(frozenset(pair), ()):
                    doubts[name] = doubts.get(name) or not set(pair).issubset(self.ordered)
            results.append(GroupResult(result.outcomes, doubts) if doubts else result)
        return results

    @cached_property
    def open_doubts(self) -> list[Premise]:
        """The doubts that the user has neither settled by order nor accepted."""
        return [doubt for doubt in self._binding_doubts if not set(doubt.operations).issubset(self.ordered)]

    @property
    def _binding_doubts(self) -> list[Premise]:
        """The doubts that fail the run unless they are ordered. Without repeats, the user has chosen the bound."""
        has_searched = self.surveys[0].evidence.reach.repeats > 0
        return [doubt for doubt in self._unaccepted_doubts if has_searched and doubt.kind in NAMED]

    @cached_property
    def causes(self) -> list[RootCause]:
        return causes_of(self.conflicts, self.surveys, self.operations)

    @cached_property
    def plan(self) -> Routing:
        """Where each operation may run. The plan holds for all replications."""
        groups, _ = self._groups_and_reasons
        free = set(self.operations).difference(self._untested, *groups)
        concerned = set[str]().union(*(cause.operations for cause in self.incurable))
        for warning in self.open_warnings:
            is_of_a_reader = warning.kind is WarningKind.UNTESTED and warning.subject in self._readers
            if free and not is_of_a_reader:
                concerned.update(operations_held_back(warning, self.surveys[0]))
        names = [*(cause.name for cause in self.incurable), *(warning.name for warning in self.open_warnings)]
        return Routing(
            anywhere=self._in_order(free - concerned),
            groups=tuple(sorted(map(self._in_order, groups), key=lambda group: self.operations.index(group[0]))),
            conditional=self._in_order(free & concerned),
            untested=self._in_order(self._untested),
            uncured=tuple(dict.fromkeys(names)),
        )

    @property
    def reasons(self) -> list[Premise]:
        """The doubts that have made a group of the plan, or have made it larger."""
        _, reasons = self._groups_and_reasons
        return reasons

    @cached_property
    def premises(self) -> list[Premise]:
        """The plan's assumptions. They hold with the offered `ignore`, too. One order of all needs none."""
        return [] if self.why_incomplete else list(premises_of(self.surveys, self.with_ignore.plan.groups))

    @cached_property
    def _groups_and_reasons(self) -> tuple[Groups, list[Premise]]:
        """The groups of operations that the plan orders, and the doubts that add order beyond the findings."""
        if self.why_incomplete:
            tested = set(self.operations) - self._untested
            return [tested] if tested else [], []
        by_findings = groups_for(self.outcomes, self._accepted_conflicts)
        groups, reasons = by_findings, []
        for doubt in self._unaccepted_doubts:
            # Without repeats, only the plan names the writes that never ran. So another doubt hides none of those
            so_far = by_findings if doubt.kind in UNRUN.values() else groups
            if not share_a_group(so_far, doubt.operations):
                groups = join_groups(groups, doubt.operations)
                reasons.append(doubt)
        if reasons:  # more order can turn a wait into a stop
            groups = groups_for(self.outcomes, self._accepted_conflicts, groups)
        return groups, reasons

    @cached_property
    def accepted_doubts(self) -> dict[Premise, AcceptLine]:
        """The doubts that make no group and fail no run, because the user has accepted them."""
        accepted = {}
        for doubt in self._doubts:
            if entry := accepting_entry(doubt, self.entries):
                accepted[doubt] = entry
        return accepted

    @cached_property
    def _unaccepted_doubts(self) -> list[Premise]:
        """The other doubts, without the pairs of untested operations, for which their warning speaks."""
        doubts = []
        for doubt in self._doubts:
            pairs = tuple(filter(self._untested.isdisjoint, doubt.pairs))
            if pairs and doubt not in self.accepted_doubts:
                doubts.append(doubt._replace(pairs=pairs))
        return doubts

    @cached_property
    def _doubts(self) -> list[Premise]:
        """The reasons why operations without a finding may still need order. Empty after an incomplete search."""
        if self.why_incomplete:
            return []
        doubted = [warning.subject for warning in self.open_warnings if warning.kind is WarningKind.UNTESTED]
        doubts = doubts_of(self.surveys, self._accepted_conflicts, self._readers.intersection(doubted))
        return list(dict.fromkeys(doubts))

    @cached_property
    def _readers(self) -> set[str]:
        """The untested operations that have succeeded, and whose SQL only reads, apart from ignored columns."""
        return plain_readers(self.surveys[0])

    @cached_property
    def _untested(self) -> set[str]:
        """The operations that never ran or never did their work, except those that only read."""
        never_ran = set(self.operations).difference(self.surveys[0].usage)
        return never_ran.union(*(outcome.untested for outcome in self.outcomes)) - self._readers

    @property
    def incurable(self) -> list[RootCause]:
        """The causes that no order cures, and that are not accepted."""
        return [cause for cause in self.causes if cause.findings["total"] != "safe" and not cause.entry]

    @property
    def ignorable(self) -> list[Column]:
        """The columns that the report offers to ignore."""
        return list(chain.from_iterable(cause.ignorable for cause in self.causes if cause.is_open))

    @cached_property
    def with_ignore(self) -> Summary:
        """The summary of the same runs if the user ignores the `ignorable` columns, too."""
        if not self.ignorable:
            return self
        return Summary([survey.ignoring(self.ignorable) for survey in self.surveys], self._accepted)

    @cached_property
    def by_replication(self) -> dict[str, Summary]:
        if len(self.surveys) == 1:
            return {self.surveys[0].replication: self}
        return {survey.replication: Summary([survey], self._accepted) for survey in self.surveys}

    @property
    def unused_entries(self) -> list[AcceptLine]:
        """The entries of ``[accept]`` whose cause, warning or doubt no longer occurs."""
        if self.left_out or self.why_incomplete:
            return []
        return self.unmatched_entries

    @property
    def unmatched_entries(self) -> list[AcceptLine]:
        """The entries of ``[accept]`` that match nothing in this run, which may have left out their operations."""
        used = {conflict.entry for conflict in self.conflicts if conflict.remains}
        used |= set(map(self.entry_for, self.warnings))
        used |= set(self.accepted_doubts.values())
        return [entry for entry in self.entries if entry not in used]

    def entry_for(self, warning: Caveat) -> AcceptLine | None:
        """The entry of ``[accept]`` that accepts the warning, if any."""
        for entry in self.entries:
            if entry.name == warning.name or entry.covers_warning(warning.kind, warning.subject):
                return entry
        return None

    def names_in(self, outcome: GroupResult) -> list[str]:
        """The names of the causes and doubts of a group. That of an untested operation is its warning."""
        names = []
        candidates = self.causes if outcome.findings["plain"] != "safe" else []
        for cause in candidates:
            is_of_its_kind = (cause.kind is AnomalyKind.SEQUENCE) == bool(outcome.collisions)
            is_touched = any(is_within(group, outcome.trial.names) for group in cause.groups)
            if is_touched and is_of_its_kind and outcome.trial.replication in cause.replications:
                names.append(cause.name)
        return [*dict.fromkeys(names), *outcome.doubts, *map(WarningKind.UNTESTED.name_for, outcome.untested)]

    def _in_order(self, names: Collection[str]) -> tuple[str, ...]:
        """The given names, in the order of ``operations``."""
        return tuple(name for name in self.operations if name in names)
