"""The evidence against a level: a few transactions, and the dependencies between them."""

from collections.abc import Hashable, Sequence
from typing import Literal, NamedTuple

from pghc.lab.consistency.search import Edge

Why = Literal["ww", "wr", "rw", "process", "real time", "final"]

#: These dependencies follow from the times of the transactions, and have no key.
IN_TIME = ("process", "real time", "final")
#: Evidence may have more transactions, but a text or a figure shows only so many.
MOST_SHOWN = 8


class Dependency(NamedTuple):
    """Transaction ``earlier`` must come before ``later``. ``key`` is None unless ``why`` is "ww", "wr" or "rw".

    ``given``: for a derived dependency, the two transactions from whose order it follows.
    """

    earlier: int
    later: int
    why: Why
    key: Hashable = None
    given: Edge | None = None


class Evidence(NamedTuple):
    """The ``numbers`` of some transactions, in the order of their cycle if they form one. `anomalies` names it.

    ``premises``: the dependencies from which the derived ones follow, each after those that it needs itself.
    """

    numbers: tuple[int, ...]
    keys: tuple[Hashable, ...]
    dependencies: tuple[Dependency, ...] = ()
    premises: tuple[Dependency, ...] = ()


def of_cycle(cycle: Sequence[Dependency], premises: Sequence[Dependency] = ()) -> Evidence:
    numbers: list[int] = []
    keys = []
    for each in (*cycle, *premises):
        numbers += [each.earlier, each.later]
        if each.why not in IN_TIME:
            keys.append(each.key)
    return Evidence(tuple(dict.fromkeys(numbers)), tuple(dict.fromkeys(keys)), tuple(cycle), tuple(premises))


def of_transactions(numbers: Sequence[int], key: Hashable) -> Evidence:
    """Evidence without a dependency."""
    return Evidence(tuple(dict.fromkeys(numbers)), (key,))
