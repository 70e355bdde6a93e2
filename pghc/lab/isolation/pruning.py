"""Orders the writers of a key who have not read each other's values, as far as the other edges force it.

Of two writers, one comes first, and so do all readers of its value. If one order would close a cycle, the other is a
fact, and that may decide further pairs. The idea is that of Cobra (Tan et al., 2020) and PolySI (Huang et al., 2023).
"""

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence

from pghc.lab.consistency.search import Edge
from pghc.lab.isolation.cycles import in_order
from pghc.lab.isolation.evidence import Dependency
from pghc.lab.isolation.facts import Facts, Rivals
from pghc.lab.isolation.levels import Demands

#: Memory grows with the square of the transactions. After the last round, the search only has more to do.
MOST_TRANSACTIONS, MOST_ROUNDS = 20_000, 30


def can_prune(facts: Facts) -> bool:
    return len(facts.sure) <= MOST_TRANSACTIONS


def prune(demands: Demands, rivals: Rivals, facts: Facts) -> Closure | None:
    """Add edges to the demands until no more follow. Each follows from earlier ones. None if they close a cycle."""
    rounds = 0
    while order := in_order(demands.edges, demands.effects):
        closure = Closure(demands, rivals, [n for n in order if n in facts.sure], order)
        size = len(demands.edges)
        rounds += 1
        if rounds > MOST_ROUNDS:
            return closure
        for key, writers in rivals.items():
            for writer in writers:
                for edge, dependency in closure.consequences(key, writer):
                    demands.edges.setdefault(edge, dependency)
        if len(demands.edges) == size:
            return closure
    return None


class Closure:
    """The transitive closure of the edges. ``until``: for each node, itself and all before it, as the bits of an int.

    The bits follow the order of the ``commits``, and the bit of a snapshot is just below that of its commit.
    """

    def __init__(self, demands: Demands, rivals: Rivals, commits: Sequence[int], order: Sequence[int]) -> None:
        self.demands, self.rivals = demands, rivals
        self.nodes = [node for n in commits for node in dict.fromkeys((demands.snapshots + n, n))]
        self.bit = {node: bit for bit, node in enumerate(self.nodes)}
        self.writers = {key: sum(1 << self.bit[n] for n in those) for key, those in rivals.items()}
        leaders = defaultdict(list)
        for earlier, later in demands.edges:
            leaders[later].append(earlier)
        self.until: dict[int, int] = {}
        for node in order:
            bits = 1 << self.bit[node] if node in self.bit else 0
            for earlier in leaders[node]:
                bits |= self.until[earlier]
            self.until[node] = bits

    def leads(self, earlier: int, later: int) -> bool:
        return bool(self.until[later] >> self.bit[earlier] & 1)

    def consequences(self, key: Hashable, later: int) -> Iterator[tuple[Edge, Dependency]]:
        """The new edges to this writer of the key: from the latest writers that precede it, and from their readers."""
        readers, snapshots = self.rivals[key], self.demands.snapshots
        # Another writer precedes this one if it begins before this commit, or commits before a read of this value
        found = self._begun_before(later)
        for n in readers[later]:
            found |= self.until[snapshots + n] & ~(1 << self.bit[n])
        found &= self.writers[key] & ~(1 << self.bit[later])
        while found:
            earlier = self.nodes[found.bit_length() - 1]
            found &= ~self._begun_before(earlier)  # these get their edges to that writer
            if not self.leads(earlier, snapshots + later):
                witnesses = (n for n in readers[later] if n != earlier and self.leads(earlier, snapshots + n))
                given = earlier, next(witnesses, later)
                yield (earlier, snapshots + later), Dependency(earlier, later, "ww", key, given)
            for n in readers[earlier]:
                if n != later and not self.leads(snapshots + n, later):
                    yield (snapshots + n, later), Dependency(n, later, "rw", key, (earlier, later))

    def _begun_before(self, commit: int) -> int:
        """Bits that include the commit of each transaction that has read before this commit, and of no other."""
        return self.until[commit] << 1 if self.demands.snapshots else self.until[commit]
