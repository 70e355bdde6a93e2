"""Judges one isolation level: by the patterns, by the cycles of dependencies, by pruning, and last by the search."""

import math
from collections import defaultdict
from contextlib import suppress
from functools import cached_property, partial

from pghc.lab.consistency.search import Budget, Pair, Search, Undecided, twins
from pghc.lab.isolation import patterns
from pghc.lab.isolation.cycles import has_cycle, shortest_cycle
from pghc.lab.isolation.evidence import Evidence
from pghc.lab.isolation.facts import Facts, Rivals
from pghc.lab.isolation.guesses import guessed_edges
from pghc.lab.isolation.levels import COMMITTED, SERIAL, SNAPSHOT, STRICT, Demands, Level, add_real_time, demands_of
from pghc.lab.isolation.proofs import shortest_proof
from pghc.lab.isolation.pruning import can_prune, prune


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
        if (level != COMMITTED or self.facts.finals) and not self._has_order(level, budget):
            return False
        if not self.facts.are_complete:
            raise Undecided
        return True

    def evidence(self, level: Level) -> Evidence | None:
        """Why the history breaks the level, if that takes no search."""
        if pattern := self._pattern(level):
            return pattern
        demands = demands_of(self.facts, level)
        if has_cycle(demands.edges):
            return shortest_cycle(demands.edges, demands.snapshots)
        if self._rivals(level) and prune(demands, self._rivals(level), self.facts) is None:
            return shortest_proof(demands, self._size, may_lack_rw=level == COMMITTED)
        return None

    # Without an order

    def _pattern(self, level: Level) -> Evidence | None:
        if self._against_read_committed or level == COMMITTED:
            return self._against_read_committed
        if self._against_snapshots or level != STRICT:
            return self._against_snapshots
        return patterns.stale_read(self.facts, sorted(self.facts.sure), self.facts.sure)

    @cached_property
    def _against_snapshots(self) -> Evidence | None:
        return patterns.non_repeatable_read(self.facts) or patterns.lost_update(self.facts)

    @cached_property
    def _against_read_committed(self) -> Evidence | None:
        facts = self.facts
        if facts.flaw:
            return facts.flaw
        stuck = self._never_explained()
        if not stuck:
            return None
        edges = {edge: why for edge, why in facts.dependencies.items() if why.why != "rw"}
        if has_cycle(edges):
            return shortest_cycle(edges, snapshots=0)
        self.stuck[COMMITTED] = stuck[0]
        return Evidence(tuple(stuck), ())

    def _never_explained(self) -> list[int]:
        """Let each transaction commit once all values that it has read are there. Returns those that never can."""
        facts = self.facts
        lacking: dict[int, set[Pair]] = {}
        waiting: dict[Pair, list[int]] = defaultdict(list)
        for n in facts.effects:
            lacking[n] = set(facts.needs(n))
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

    # In search of an order

    def _has_order(self, level: Level, budget: Budget) -> bool:
        demands = demands_of(self.facts, level)
        if has_cycle(demands.edges):
            return False
        rivals = self._rivals(level)
        has_choices = rivals or (level != STRICT and not self.facts.orders_all_writes)
        if has_choices and self._is_quickly_ordered(level, self._in_real_time(level, demands)):
            return True
        if rivals:
            closure = prune(demands, rivals, self.facts)
            if closure is None:
                return False
            with suppress(Undecided):
                guess = demands.copy()
                guess.edges |= dict.fromkeys(guessed_edges(closure, partial(self._likely_time, level)))
                if self._is_quickly_ordered(level, guess):
                    return True
        elif level != STRICT and self.facts.blind_rivals and not can_prune(self.facts):
            raise Undecided  # without pruning and without real time, a long search seldom succeeds
        search = self._search(level, demands, budget)
        if search.order() is not None:
            return True
        self.stuck[level] = search.stuck % self._size
        return False

    def _in_real_time(self, level: Level, demands: Demands) -> Demands:
        """A guess that leaves few orders to try. Most servers let the writes take effect in real time."""
        if level == STRICT:
            return demands
        guess = demands.copy()
        add_real_time(guess, self.facts, [n for n, effect in self.facts.effects.items() if effect.writes])
        return guess

    def _is_quickly_ordered(self, level: Level, guess: Demands) -> bool:
        """Whether a short search finds an order. False proves nothing."""
        if has_cycle(guess.edges):
            return False
        size = len(self.facts.effects)
        try:
            return self._search(level, guess, Budget(size)).order(most_dead_ends=size) is not None
        except Undecided:
            return False

    def _rivals(self, level: Level) -> Rivals:
        """The writers that pruning can put in order. At read committed, only a final read tells which came last."""
        if not can_prune(self.facts):
            return {}
        return self.facts.rivals_of_finals if level == COMMITTED else self.facts.blind_rivals

    def _search(self, level: Level, demands: Demands, budget: Budget) -> Search:
        effects, edges = demands.effects, list(demands.edges)
        if level in (STRICT, SERIAL):  # here the twin that began first can do all that the other can
            transactions = self.facts.transactions
            equal = twins(effects, sorted(demands.optional))
            edges += [(a, b) for a, b in equal if transactions[a].invoked < transactions[b].invoked]
        likeliest = sorted(effects, key=partial(self._likely_time, level))
        return Search({n: effects[n] for n in likeliest}, edges, demands.optional, self.facts.initial, budget)

    def _likely_time(self, level: Level, node: int) -> float:
        """A commit is likely to happen late in its transaction, and a read early."""
        transaction = self.facts.transactions[node % self._size]
        if node >= self._size:
            is_snapshot = level == SNAPSHOT and node < 2 * self._size
            return transaction.invoked if is_snapshot else -math.inf
        is_late = transaction.answered is not None and self.facts.effects[node].writes
        return self.facts.ends[node] if is_late else transaction.invoked
