"""Judges one isolation level: first by the patterns, then by the cycles of dependencies, and last by the search."""

import math
from collections import defaultdict
from collections.abc import Hashable
from dataclasses import dataclass
from functools import cached_property
from typing import Literal, NamedTuple

from pghc.lab.consistency.orders import moments, process_order
from pghc.lab.consistency.search import NO_EFFECT, Budget, Edge, Effect, Pair, Search, Undecided, twins
from pghc.lab.isolation import patterns
from pghc.lab.isolation.anomalies import Anomaly, Dependency
from pghc.lab.isolation.cycles import has_cycle, shortest_cycle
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


class _Demands(NamedTuple):
    """What a level demands of an order. With n transactions, the nodes from n on are helpers, one for each."""

    effects: dict[int, Effect]
    edges: dict[Edge, Dependency | None]
    optional: set[int]


@dataclass(frozen=True)
class _Lock:
    """A key that is held from a transaction's snapshot to its commit, so that no other writes ``key`` meanwhile."""

    key: Hashable


class Judge:
    """The judge of one history. ``stuck``: for each level that only the search has refuted, where it got stuck."""

    def __init__(self, facts: Facts) -> None:
        self.facts = facts
        self.stuck: dict[Level, int] = {}
        self._size = len(facts.transactions)

    def keeps(self, level: Level, budget: Budget) -> bool:
        """Whether the history keeps the level. Raises `Undecided`."""
        if self._pattern(level):
            return False
        if level != COMMITTED and not self._has_order(level, budget):
            return False
        if not self.facts.are_complete:
            raise Undecided
        return True

    def anomaly(self, level: Level) -> Anomaly | None:
        """Why the history breaks the level, if that takes no search."""
        if pattern := self._pattern(level):
            return pattern
        if level == COMMITTED:
            return None
        edges = self._demands(level).edges
        return shortest_cycle(edges) if has_cycle(edges) else None

    def _pattern(self, level: Level) -> Anomaly | None:
        if self._against_read_committed or level == COMMITTED:
            return self._against_read_committed
        return self._against_snapshots or (patterns.stale_read(self.facts) if level == STRICT else None)

    @cached_property
    def _against_snapshots(self) -> Anomaly | None:
        return patterns.non_repeatable_read(self.facts) or patterns.lost_update(self.facts)

    @cached_property
    def _against_read_committed(self) -> Anomaly | None:
        facts = self.facts
        if facts.flaw:
            return facts.flaw
        stuck = self._never_explained()
        if not stuck:
            return None
        edges = {edge: why for edge, why in facts.dependencies.items() if why.why != "rw"}
        if has_cycle(edges):
            return shortest_cycle(edges)
        self.stuck[COMMITTED] = stuck[0]
        return Anomaly("", tuple(stuck), ())

    def _never_explained(self) -> list[int]:
        """Let each transaction commit once all values that it has read are there. Returns those that never can."""
        facts = self.facts
        lacking: dict[int, set[Pair]] = {}
        waiting: dict[Pair, list[int]] = defaultdict(list)
        for n, effect in facts.effects.items():
            needed = (*effect.reads, *facts.after.get(n, ()))
            lacking[n] = {(key, value) for key, value in needed if facts.initial.get(key) != value}
            for pair in lacking[n]:
                waiting[pair].append(n)
        ready = [n for n, pairs in lacking.items() if not pairs]
        while ready:
            for pair in facts.effects[ready.pop()].writes.items():
                for n in waiting.pop(pair, ()):
                    lacking[n].remove(pair)
                    if not lacking[n]:
                        ready.append(n)
        return sorted(n for n in facts.sure if lacking[n])

    def _has_order(self, level: Level, budget: Budget) -> bool:
        effects, demanded, optional = self._demands(level)
        if has_cycle(demanded):
            return False
        edges = list(demanded)
        if level in (STRICT, SERIAL):  # here the twin that began first can do all that the other can
            transactions = self.facts.transactions
            edges += [
                (a, b) for a, b in twins(effects, sorted(optional)) if transactions[a].invoked < transactions[b].invoked
            ]
        likeliest = sorted(effects, key=lambda n: self._likely_time(level, n))
        search = Search({n: effects[n] for n in likeliest}, edges, optional, self.facts.initial, budget)
        if search.order() is not None:
            return True
        self.stuck[level] = search.stuck % self._size
        return False

    def _likely_time(self, level: Level, node: int) -> float:
        """A commit is likely to happen late in its transaction, and a read early."""
        transaction = self.facts.transactions[node % self._size]
        if node >= self._size:
            return transaction.invoked if level == SNAPSHOT else -math.inf
        is_late = transaction.answered is not None and self.facts.effects[node].writes
        return self.facts.ends[node] if is_late else transaction.invoked

    def _demands(self, level: Level) -> _Demands:
        facts = self.facts
        if level == SNAPSHOT:
            return self._with_snapshots()
        demands = _Demands(dict(facts.effects), dict(facts.dependencies), facts.optional)
        if level in (STRICT, SESSION):
            for edge in process_order(facts.transactions, facts.effects):
                demands.edges.setdefault(edge, Dependency(*edge, "process"))
        if level == STRICT:  # a helper is the moment at which its transaction has ended
            for a, b in moments(facts.transactions, list(facts.effects)):
                demands.edges[a, b] = Dependency(a, a, "real time") if a < self._size else None
                demands.effects.setdefault(b, NO_EFFECT)
        return demands

    def _with_snapshots(self) -> _Demands:
        """A transaction's helper takes its snapshot, and locks the keys that it will write."""
        facts, size = self.facts, self._size
        demands = _Demands({}, {}, facts.optional | {size + n for n in facts.optional})
        for (a, b), dependency in facts.dependencies.items():
            demands.edges[(size + a, b) if dependency.why == "rw" else (a, size + b)] = dependency
        for n, (reads, writes) in facts.effects.items():
            free: dict[Hashable, Hashable] = {_Lock(key): None for key in writes}
            demands.effects[size + n] = Effect(dict.fromkeys([*reads, *free.items()]).keys(), dict.fromkeys(free, n))
            demands.effects[n] = Effect(frozenset(), {**writes, **free})
            demands.edges[size + n, n] = None
        return demands
