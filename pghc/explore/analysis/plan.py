"""The plan: which operations may run anywhere, and which groups need one order each. The runs decide that.

If a group runs in one region, every region sees its operations in one order. Nothing orders it with another group. So a
plan holds if no schedule is wrong in which the regions agree on each group by itself.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from itertools import combinations

from pghc.explore.analysis.conflicts import GroupConflict
from pghc.explore.checker.outcome import GroupOutcome
from pghc.explore.checker.survey import Survey
from pghc.explore.model.findings import Caveat, Sign, Topic, WarningKind
from pghc.explore.model.history import Usage
from pghc.explore.model.order_groups import Groups, join_groups


@dataclass(frozen=True)
class Routing:
    """Where the operations may run. Each of the ``groups`` must run in one region, or through `pghc.core`.

    ``uncured``: the causes and warnings that no plan cures. ``conditional``: the operations that need no order so
    far, but whose findings those may hide. ``untested``: the operations that never did their work.
    """

    anywhere: tuple[str, ...]
    groups: tuple[tuple[str, ...], ...]
    conditional: tuple[str, ...] = ()
    untested: tuple[str, ...] = ()
    uncured: tuple[str, ...] = ()


def groups_for(outcomes: Iterable[GroupOutcome], accepted: Sequence[GroupConflict], groups: Groups = ()) -> Groups:
    """Extend the ``groups`` until they cure all that order can cure, apart from the ``accepted`` conflicts."""
    excused: dict[GroupOutcome, set[Topic]] = {}
    for outcome in sorted(outcomes, key=lambda outcome: len(outcome.trial.names)):
        if not outcome.collisions:
            incurable = _remaining_topics(outcome, [set(outcome.trial.names)])
            excused[outcome] = incurable | {conflict.topic for conflict in accepted if conflict.is_part_of(outcome)}
    is_proven = False
    while not is_proven:  # more order can turn a wait into a stop, so the last pass checks the final plan
        is_proven = True
        for outcome, topics in excused.items():
            if _remaining_topics(outcome, groups) - topics:
                groups = join_groups(groups, least_order(outcome, groups, topics))
                is_proven = False
    return list(groups)


def least_order(outcome: GroupOutcome, groups: Groups = (), excused: Collection[Topic] = ()) -> tuple[str, ...]:
    """The fewest of its operations that cure an outcome if they join one group. Empty if order does not help."""
    names = list(dict.fromkeys(outcome.trial.names))
    for count in range(1, len(names) + 1):
        for chosen in combinations(names, count):
            if _remaining_topics(outcome, join_groups(groups, chosen)).issubset(excused):
                return chosen
    return ()


def operations_held_back(warning: Caveat, survey: Survey) -> set[str]:
    """The operations that can meet a warning's tables, and so may have a hidden conflict."""
    kind, subject, usage = warning.kind, warning.subject, survey.usage
    if kind.is_local:
        return {subject}
    if kind is WarningKind.SEQUENCE:
        return {behaviour.name for behaviour in survey.behaviours if subject in behaviour.draws}
    if kind.subject == "table":
        aliases = survey.evidence.schema.unforced_policies
        tables = {subject} | {partition for partition, parent in aliases.items() if parent == subject}
        if warning.sign is not Sign.READS_AT_START:  # any operation may use a copy, without a query
            return {name for name in usage if usage[name].tables & tables}
    if kind.subject != "operation":
        return set(usage)
    is_sql = any(behaviour.transaction.statements for behaviour in survey.behaviours if behaviour.name == subject)
    if (kind is WarningKind.UNTESTED and not is_sql) or (kind is WarningKind.CACHE and not warning.tables):
        return set(usage)  # nothing tells which tables it would use
    own = usage[subject]
    if warning.tables or kind is WarningKind.UNTESTED:
        own = Usage(writes=set(warning.tables or own.tables))
    return {subject} | {name for name in usage if own.meets(usage[name])}


def _remaining_topics(outcome: GroupOutcome, groups: Groups) -> set[Topic]:
    """The topics of the anomalies that remain if each group has an order of its own."""
    ordered_together = []
    for group in groups:
        numbers = [number for number, name in enumerate(outcome.trial.names) if name in group]
        if len(numbers) > 1:
            ordered_together.append(numbers)
    witnesses = outcome.witnesses(lambda schedule: all(map(schedule.agrees_on, ordered_together)))
    return {witness.anomaly.topic for witness in witnesses}
