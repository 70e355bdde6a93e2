"""Guesses the order of each two writers that `pruning` has left open, and prunes again after each guess.

A guess that closes a cycle is turned round, but no earlier one is taken back. So a failure proves nothing.
"""

from collections import defaultdict
from collections.abc import Callable, Hashable

from pghc.lab.consistency.search import Budget, Edge, Undecided
from pghc.lab.isolation.pruning import Closure

#: A key, and one of its writers.
Writer = tuple[Hashable, int]


def guessed_edges(closure: Closure, time: Callable[[int], float]) -> list[Edge]:
    """Further edges that order all writers of each key, by ``time`` if possible. Raises `Undecided`."""
    guesser = _Guesser(closure)
    writers = [(key, n) for key, those in closure.rivals.items() for n in those]
    found: list[Edge] = []
    seen: dict[Hashable, int] = defaultdict(int)  # the bits of the writers so far
    for key, later in sorted(writers, key=lambda writer: (time(writer[1]), writer[1])):
        left = seen[key]
        seen[key] |= 1 << closure.bit[later]
        while left := left & ~closure.until[later]:
            other = closure.nodes[left.bit_length() - 1]
            left ^= 1 << closure.bit[other]
            if not closure.leads(later, other):
                edges = guesser.attempt(other, later) or guesser.attempt(later, other)
                if not edges:
                    raise Undecided
                found += edges
    return found


class _Guesser:
    """Keeps a closure up to date while edges are added."""

    def __init__(self, closure: Closure) -> None:
        self._closure = closure
        self._budget = Budget(sum(map(len, closure.rivals.values())))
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

    def attempt(self, first: int, second: int) -> list[Edge]:
        """Add this order of two writers with all that follows, and return the edges. On a cycle, add nothing."""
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
                return []
            if not closure.leads(earlier, later):
                added.append((earlier, later))
                for key, writer in self._add(earlier, later, before):
                    left += (edge for edge, _ in closure.consequences(key, writer))
        return added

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
