"""Guesses the order of each two writers that `pruning` has left open, and prunes again after each guess.

A guess that closes a cycle is turned round. If that closes one too, all begins again, with this pair first. A failure
proves nothing.
"""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterator
from itertools import chain

from pghc.lab.consistency.search import Budget, Edge, Undecided
from pghc.lab.isolation.pruning import Closure

#: A key, and one of its writers.
Writer = tuple[Hashable, int]

MOST_ATTEMPTS = 10


def guessed_edges(closure: Closure, time: Callable[[int], float]) -> list[Edge]:
    """Further edges that order all writers of each key, by ``time`` if possible. Raises `Undecided`."""
    until = closure.until
    budget = Budget(sum(map(len, closure.rivals.values())))
    hard: list[Edge] = []
    for _ in range(MOST_ATTEMPTS):
        closure.until = dict(until)
        guesser = _Guesser(closure, budget)
        for first, second in chain(hard, _open_pairs(closure, time)):
            if not (guesser.attempt(first, second) or guesser.attempt(second, first)):
                hard = [(first, second), *hard]
                break
        else:
            return guesser.edges
    raise Undecided


def _open_pairs(closure: Closure, time: Callable[[int], float]) -> Iterator[Edge]:
    """Each two writers of a key that have no order when their turn comes, the earlier one first."""
    writers = [(key, n) for key, those in closure.rivals.items() for n in those]
    seen: dict[Hashable, int] = defaultdict(int)  # the bits of the writers so far
    for key, later in sorted(writers, key=lambda writer: (time(writer[1]), writer[1])):
        left = seen[key]
        seen[key] |= 1 << closure.bit[later]
        while left := left & ~closure.until[later]:
            other = closure.nodes[left.bit_length() - 1]
            left ^= 1 << closure.bit[other]
            if not closure.leads(later, other):
                yield other, later


class _Guesser:
    """Keeps a closure up to date while ``edges`` are added."""

    def __init__(self, closure: Closure, budget: Budget) -> None:
        self._closure, self._budget = closure, budget
        self.edges: list[Edge] = []
        self._followers: dict[int, list[int]] = defaultdict(list)
        for earlier, later in closure.demands.edges:
            self._followers[earlier].append(later)
        # For each node: the writers whose consequences depend on its predecessors, and the bits that matter to them
        self._watchers: dict[int, list[Writer]] = defaultdict(list)
        self._watched: dict[int, int] = defaultdict(int)
        snapshots = closure.demands.snapshots
        for key, readers in closure.rivals.items():
            bits = closure.writers[key] | closure.writers[key] >> 1 if snapshots else closure.writers[key]
            for writer, those in readers.items():
                for node in (writer, *(snapshots + n for n in those)):
                    self._watchers[node].append((key, writer))
                    self._watched[node] |= bits

    def attempt(self, first: int, second: int) -> bool:
        """Add this order of two writers with all that follows. On a cycle, add nothing, and return False."""
        closure = self._closure
        added: list[Edge] = []
        before: dict[int, int] = {}
        left = [(first, closure.demands.snapshots + second)]
        while left:
            earlier, later = left.pop()
            if closure.leads(later, earlier):
                closure.until |= before
                for node, _ in added:
                    self._followers[node].pop()
                return False
            if not closure.leads(earlier, later):
                added.append((earlier, later))
                for key, writer in self._add(earlier, later, before):
                    left += (edge for edge, _ in closure.consequences(key, writer))
        self.edges += added
        return True

    def _add(self, earlier: int, later: int, before: dict[int, int]) -> dict[Writer, None]:
        """Returns the writers that may have new predecessors. ``before`` gets the old bits of each changed node."""
        self._followers[earlier].append(later)
        until = self._closure.until
        bits = until[earlier]
        changed: dict[Writer, None] = {}
        nodes = [later]
        for n in nodes:
            old = until[n]
            until[n] = old | bits
            if until[n] != old:
                before.setdefault(n, old)
                nodes += self._followers[n]
                if (until[n] ^ old) & self._watched[n]:
                    changed |= dict.fromkeys(self._watchers[n])
        self._budget.spend(1 + len(changed) + len(nodes) // 10)
        return changed
