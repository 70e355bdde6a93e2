"""The isolation levels, and what each demands of an order of the transactions.

With n transactions, node i is the commit of transaction i. The nodes from n on are helpers, and ``node % n`` is the
transaction to which a helper belongs.
"""

from bisect import bisect_right
from collections.abc import Hashable, Iterable
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Literal

from pghc.lab.consistency.orders import moments, process_order
from pghc.lab.consistency.search import NO_EFFECT, Edge, Effect
from pghc.lab.isolation.evidence import Dependency
from pghc.lab.isolation.facts import Facts

Level = Literal[
    "strictly serializable",
    "serializable in each client's order",
    "serializable",
    "snapshot isolation",
    "read committed",
]
#: The strongest first.
LEVELS: tuple[Level, ...] = (
    "strictly serializable",
    "serializable in each client's order",
    "serializable",
    "snapshot isolation",
    "read committed",
)
STRICT, SESSION, SERIAL, SNAPSHOT, COMMITTED = LEVELS

#: ``(_LOCK, key)`` is held from a transaction's snapshot to its commit, so that no other writes the key meanwhile.
_LOCK = sentinel("_LOCK")
#: ``(_COMMITTED, (key, value))`` is True once any transaction has committed that value.
_COMMITTED = sentinel("_COMMITTED")


@dataclass
class Demands:
    """An order must give each node what it reads, and keep all edges. It may leave out the ``optional`` nodes.

    An edge without a dependency only leads on from a helper. Transaction i reads at the node ``snapshots + i``.
    """

    effects: dict[int, Effect]
    edges: dict[Edge, Dependency | None]
    optional: set[int]
    snapshots: int = 0

    def copy(self) -> Demands:
        return replace(self, effects=dict(self.effects), edges=dict(self.edges))


def demands_of(facts: Facts, level: Level) -> Demands:
    if level == COMMITTED:
        demands = _with_committed_reads(facts)
    elif level == SNAPSHOT:
        demands = _with_snapshots(facts)
    else:
        demands = Demands(dict(facts.effects), dict(facts.dependencies), facts.optional)
    if level in (STRICT, SESSION):
        for edge in process_order(facts.transactions, facts.effects):
            demands.edges.setdefault(edge, Dependency(*edge, "process"))
    if level == STRICT:
        add_real_time(demands, facts, facts.effects)
    else:
        _add_final_reads(demands, facts)
    return demands


def add_real_time(demands: Demands, facts: Facts, numbers: Iterable[int]) -> None:
    """Let each of these transactions follow those that ended before it began. A helper is the moment of an end."""
    size = len(facts.transactions)
    for a, b in moments(facts.transactions, list(numbers)):
        earlier = a if a < size else 2 * size + a
        later = demands.snapshots + b if b < size else 2 * size + b
        demands.edges[earlier, later] = Dependency(a, a, "real time") if a < size else None
        demands.effects.setdefault(later, NO_EFFECT)


def _add_final_reads(demands: Demands, facts: Facts) -> None:
    """Let each final read follow all that ended before it began. A helper is the moment at which it begins."""
    begins = [facts.transactions[n].invoked for n in facts.finals]
    helpers = [2 * len(facts.transactions) + n for n in facts.finals]
    for n, helper in zip(facts.finals, helpers, strict=True):
        demands.effects[helper] = NO_EFFECT
        demands.edges[helper, demands.snapshots + n] = None
    demands.edges |= dict.fromkeys(pairwise(helpers))
    for n in facts.effects:
        following = bisect_right(begins, facts.ends[n])
        if following < len(helpers):
            demands.edges[n, helpers[following]] = Dependency(n, n, "final")


def _with_snapshots(facts: Facts) -> Demands:
    """A transaction's helper takes its snapshot, and locks the keys that it will write."""
    size = len(facts.transactions)
    demands = Demands({}, {}, facts.optional | {size + n for n in facts.optional}, snapshots=size)
    for (a, b), dependency in facts.dependencies.items():
        demands.edges[(size + a, b) if dependency.why == "rw" else (a, size + b)] = dependency
    for n, (reads, writes) in facts.effects.items():
        free: dict[Hashable, Hashable] = {(_LOCK, key): None for key in writes}
        demands.effects[size + n] = Effect(dict.fromkeys([*reads, *free.items()]).keys(), dict.fromkeys(free, n))
        demands.effects[n] = Effect(frozenset(), {**writes, **free})
        demands.edges[size + n, n] = None
    return demands


def _with_committed_reads(facts: Facts) -> Demands:
    """A final read finds the latest values. Any other read needs only a value that was committed before."""
    demands = Demands({}, {}, facts.optional)
    for edge, dependency in facts.dependencies.items():
        if dependency.why != "rw" or facts.transactions[dependency.earlier].final:
            demands.edges[edge] = dependency
    for n, effect in facts.effects.items():
        needed = {((_COMMITTED, pair), True): None for pair in facts.needs(n)}
        committed: dict[Hashable, Hashable] = {(_COMMITTED, pair): True for pair in effect.writes.items()}
        demands.effects[n] = Effect(needed.keys(), {**effect.writes, **committed})
    for n in facts.finals:
        demands.effects[n] = facts.effects[n]
    return demands
