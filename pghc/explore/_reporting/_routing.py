"""The plan: which operations may run anywhere, and which groups need one order each. The runs decide that.

If a group runs in one region, every region sees its operations in one order. Nothing orders it with another group. So a
plan holds if no schedule is wrong in which the regions agree on each group by itself.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from itertools import combinations

from pghc.explore._case import Case
from pghc.explore._orders import Schedule
from pghc.explore._reporting._conflicts import Conflict, is_within
from pghc.explore._stories._diagnosis import Diagnosis

Groups = list[set[str]]
#: The kind and the subject of a blame.
Subject = tuple[str, str]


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


def routing_of(cases: Iterable[Case], waived: Sequence[Conflict], operations: Sequence[str]) -> Routing:
    """The plan that cures all that order can cure, apart from the ``waived`` conflicts."""
    untested: set[str] = set()
    open_cases: list[tuple[Diagnosis, set[Subject]]] = []
    for case in sorted(cases, key=lambda case: len(case.transactions)):
        untested.update(case.untested)
        if case.diagnosis and not case.collisions:
            open_cases.append((case.diagnosis, _excused(case.diagnosis, waived)))
    groups: Groups = []
    is_proven = False
    while not is_proven:  # more order can turn a wait into a stop, so the last pass checks the final plan
        is_proven = True
        for diagnosis, excused in open_cases:
            if _blamed(diagnosis, groups) - excused:
                groups = _with_least_order(diagnosis, excused, groups)
                is_proven = False
    listed = [_in_order_of(operations, group) for group in groups]
    bound = untested.union(*groups)
    return Routing(
        anywhere=tuple(name for name in operations if name not in bound),
        groups=tuple(sorted(listed, key=lambda group: operations.index(group[0]))),
        untested=_in_order_of(operations, untested),
    )


def _in_order_of(operations: Sequence[str], names: Collection[str]) -> tuple[str, ...]:
    return tuple(name for name in operations if name in names)


def _excused(diagnosis: Diagnosis, waived: Sequence[Conflict]) -> set[Subject]:
    """What a plan need not cure in this case: the user has waived it, or even total order does not cure it."""
    excused = _blamed(diagnosis, [set(diagnosis.names)])
    for conflict in waived:
        is_same_replication = conflict.replication == diagnosis.judged.replication
        if is_same_replication and is_within(conflict.case.transactions, diagnosis.names):
            excused |= {(blame.kind, blame.subject) for blame, _, _ in conflict.sightings}
    return excused


def _blamed(diagnosis: Diagnosis, groups: Groups) -> set[Subject]:
    """The causes that remain in this case if each group has an order of its own."""
    ordered_together = []
    for group in groups:
        numbers = [number for number, name in enumerate(diagnosis.names) if name in group]
        if len(numbers) > 1:
            ordered_together.append(numbers)

    def admits(schedule: Schedule) -> bool:
        return all(schedule.agrees_on(numbers) for numbers in ordered_together)

    return {(blame.kind, blame.subject) for blame, _, _ in diagnosis.sightings(admits)}


def _with_least_order(diagnosis: Diagnosis, excused: set[Subject], groups: Groups) -> Groups:
    """The groups after joining as few of the case's operations as cure it."""
    names = list(dict.fromkeys(diagnosis.names))
    for count in range(1, len(names)):
        for chosen in combinations(names, count):
            if _blamed(diagnosis, _joined(groups, chosen)) <= excused:
                return _joined(groups, chosen)
    return _joined(groups, names)


def _joined(groups: Groups, names: Collection[str]) -> Groups:
    touched = [group for group in groups if not group.isdisjoint(names)]
    return [*(group for group in groups if group not in touched), set(names).union(*touched)]
