"""The search for one order of calls or transactions in which each read finds what was last written.

It builds the order from the front, and remembers dead ends (Wing and Gong, with Lowe's memory). A position is known by
a random fingerprint of 128 bits, so memory grows only with the number of steps.
"""

import math
from bisect import bisect_left, insort
from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from functools import partial
from itertools import chain, pairwise
from random import Random
from typing import NamedTuple

#: For all searches of one model. These are counts and not times, so that every machine gives the same verdict.
MOST_STEPS, STEPS_PER_CALL = 300_000, 30

#: A key and one of its values.
Pair = tuple[Hashable, Hashable]
Edge = tuple[int, int]


class Effect(NamedTuple):
    """What a node of the order must find, and the values that it leaves."""

    reads: AbstractSet[Pair]
    writes: Mapping[Hashable, Hashable]


NO_EFFECT = Effect(frozenset(), {})


class Undecided(Exception):
    """A search has given up."""


class Budget:
    """The steps that searches may take in a history of so many ``calls``."""

    def __init__(self, calls: int) -> None:
        self._left = MOST_STEPS + STEPS_PER_CALL * calls

    def spend(self, steps: int) -> None:
        """Raises `Undecided`."""
        self._left -= steps
        if self._left < 0:
            raise Undecided


def twins(effects: Mapping[int, Effect], nodes: Iterable[int]) -> Iterator[Edge]:
    """An edge to each of these nodes from the one before it that has the same effect.

    If either of two optional nodes would do, such an edge lets the search try only the first.
    """
    equal = defaultdict(list)
    for n in nodes:
        equal[frozenset(effects[n].reads), frozenset(effects[n].writes.items())].append(n)
    return chain.from_iterable(map(pairwise, equal.values()))


class _Position(NamedTuple):
    """The beginning of an order. ``replaced``: the values before its ``last`` node. ``newest``: its latest writes."""

    last: int
    replaced: Mapping[Hashable, Hashable]
    newest: Mapping[Hashable, Hashable]
    fingerprint: int
    untried: Iterator[int]


class Search:
    """One search. ``effects``: by node, in the order in which to try them. A key that ``initial`` lacks holds None.

    The order keeps all ``edges``, which have no cycle. It may leave out an ``optional`` node, so an edge from such a
    node leads only to another.
    After a search without success, ``stuck`` is a node that did not fit into the longest beginning.
    """

    def __init__(
        self,
        effects: Mapping[int, Effect],
        edges: Collection[Edge],
        optional: AbstractSet[int],
        initial: Mapping[Hashable, Hashable],
        budget: Budget,
    ) -> None:
        budget.spend(len(effects))
        self.stuck = 0
        self._effects, self._optional, self._budget = effects, optional, budget
        self._state = dict(initial)
        self._nodes = list(effects)
        self._rank = {n: rank for rank, n in enumerate(effects)}
        self._followers = defaultdict(list)
        for earlier, later in edges:
            self._followers[earlier].append(later)
        self._blockers = Counter(later for _, later in edges)
        # Of the nodes that are not yet in the order: how many must come, what those read, and what any can write
        self._left = len(effects) - len(optional)
        self._needed = Counter(pair for n in effects if n not in optional for pair in effects[n].reads)
        self._supply = Counter(pair for effect in effects.values() for pair in effect.writes.items())
        # The unblocked nodes by the value that they read, and the ranks of the nodes to try next
        self._waiting: dict[Pair, set[int]] = defaultdict(set)
        self._waiting_readers: dict[Pair, set[int]] = defaultdict(set)  # those that write nothing
        self._ready: list[int] = []
        # Some writes can wait until just before their first reader. The unblocked ones are indexed by their value
        self._can_wait = set(filter(self._matters_only_to_readers, optional))
        self._offers: dict[Pair, set[int]] = defaultdict(set)
        for n in effects:
            if not self._blockers[n]:
                self._add_ready(n)

    def order(self, most_dead_ends: float = math.inf) -> list[int] | None:
        """An order that has all nodes but optional ones, or None if there is none. Raises `Undecided`."""
        token: dict[Hashable, int] = defaultdict(partial(Random(0).getrandbits, 128))  # noqa: S311  # not a secret
        dead_ends: set[int] = set()
        fewest_left = self._left + 1
        path = [_Position(-1, {}, {}, 0, self._choices({}))]
        while self._left:
            position = path[-1]
            n = next(position.untried, None)
            if n is None:
                if self._left < fewest_left:
                    fewest_left = self._left
                    self.stuck = next(n for n in self._ready_nodes() if n not in self._optional)
                if len(path) == 1:
                    return None
                if len(dead_ends) >= most_dead_ends:
                    raise Undecided
                dead_ends.add(position.fingerprint)
                self._take_back(position.last, position.replaced)
                path.pop()
                continue
            writes = self._effects[n].writes
            replaced = {key: self._state.get(key) for key in writes}
            fingerprint = position.fingerprint
            for change in (n, *replaced.items(), *writes.items()):
                fingerprint ^= token[change]
            if fingerprint not in dead_ends:
                self._take(n)
                newest = writes or position.newest
                path.append(_Position(n, replaced, newest, fingerprint, self._choices(newest)))
        return [position.last for position in path[1:]]

    def _choices(self, newest: Mapping[Hashable, Hashable]) -> Iterator[int]:
        """The nodes that are worth trying next. One that only reads, and fits, can do no harm, so it needs no other."""
        waiting = (n for pair in newest.items() for n in self._waiting_readers.get(pair, ()))
        reader = next(filter(self._fits, waiting), None)
        if reader is not None:
            yield reader
            return
        for n in self._ready_nodes():
            if self._fits(n):
                yield n
                if not self._effects[n].writes:
                    return

    def _fits(self, n: int) -> bool:
        """Whether the node finds what it has read, and replaces no value that is still needed and cannot return."""
        self._budget.spend(1)
        reads, writes = self._effects[n]
        for key, value in reads:
            if self._state.get(key) != value:
                return False
        for key, value in writes.items():
            old = key, self._state.get(key)
            own_need = 1 if old in reads and n not in self._optional else 0
            if old[1] != value and self._needed[old] > own_need and not self._supply[old]:
                return False
        return True

    def _matters_only_to_readers(self, n: int) -> bool:
        """Whether the node has a single key, and precedes only its twin."""
        effect = self._effects[n]
        keys = {*effect.writes, *(key for key, _ in effect.reads)}
        return len(keys) == len(effect.writes) == 1 and all(
            self._effects[later] == effect for later in self._followers.get(n, ())
        )

    def _take(self, n: int) -> None:
        self._state |= self._effects[n].writes
        self._remove_ready(n)
        for later in self._followers.get(n, ()):
            self._blockers[later] -= 1
            if not self._blockers[later]:
                self._add_ready(later)
        self._count(n, -1)

    def _take_back(self, n: int, replaced: Mapping[Hashable, Hashable]) -> None:
        self._state |= replaced
        self._add_ready(n)
        for later in self._followers.get(n, ()):
            if not self._blockers[later]:
                self._remove_ready(later)
            self._blockers[later] += 1
        self._count(n, 1)

    def _count(self, n: int, change: int) -> None:
        reads, writes = self._effects[n]
        for pair in writes.items():
            self._supply[pair] += change
        if n not in self._optional:
            self._left += change
            for pair in reads:
                self._needed[pair] += change

    def _ready_nodes(self) -> Iterator[int]:
        return (self._nodes[rank] for rank in self._ready)  # not a copy, because backtracking restores the list

    def _add_ready(self, n: int) -> None:
        reads, writes = self._effects[n]
        for pair in reads:
            if not self._waiting[pair]:
                self._list(self._offers.get(pair, ()))
            self._waiting[pair].add(n)
            if not writes:
                self._waiting_readers[pair].add(n)
        if n in self._can_wait:
            [pair] = writes.items()
            self._offers[pair].add(n)
            if not self._waiting[pair]:
                return
        self._list([n])

    def _remove_ready(self, n: int) -> None:
        reads, writes = self._effects[n]
        is_listed = True
        if n in self._can_wait:
            [pair] = writes.items()
            self._offers[pair].remove(n)
            is_listed = bool(self._waiting[pair])
        if is_listed:
            self._unlist([n])
        for pair in reads:
            self._waiting[pair].remove(n)
            if not writes:
                self._waiting_readers[pair].remove(n)
            if not self._waiting[pair]:
                self._unlist(self._offers.get(pair, ()))

    def _list(self, nodes: Iterable[int]) -> None:
        for n in nodes:
            insort(self._ready, self._rank[n])

    def _unlist(self, nodes: Iterable[int]) -> None:
        for n in nodes:
            del self._ready[bisect_left(self._ready, self._rank[n])]
