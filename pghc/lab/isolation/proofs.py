"""Explains a cycle that needs edges of `pruning`. Each of those rests on a path of older edges."""

from collections.abc import Iterable
from itertools import islice, pairwise

lazy import networkx as nx

from pghc.lab.isolation.cycles import on_cycles, shortened
from pghc.lab.isolation.evidence import Dependency, Evidence, of_cycle
from pghc.lab.isolation.levels import Demands

#: This many cycles are tried. In the choice of a path, a derived edge counts as this many others.
MOST_ATTEMPTS, DERIVED_WEIGHT = 30, 4


def shortest_proof(demands: Demands, size: int, *, may_lack_rw: bool) -> Evidence:
    """A short cycle with few premises, in a history of ``size`` transactions. The oldest derived edges are tried.

    A cycle without an rw edge would deny read committed. So unless ``may_lack_rw``, it is told from another side.
    """
    prover = _Prover(demands, size)
    derived = ((edge, why) for edge, why in on_cycles(prover.graph, demands.edges).items() if why and why.given)
    found = []
    for (a, b), first in islice(derived, MOST_ATTEMPTS):
        rest = prover.path(b, a, newest=len(demands.edges))
        if may_lack_rw or any(each.why == "rw" for each in (first, *rest)):
            found.append(prover.evidence([first, *rest], []))
        else:
            found.append(prover.evidence([_opposite(first), *prover.grounds(first)], rest))
    return min(found, key=_difficulty)


def _difficulty(proof: Evidence) -> tuple[int, int, int]:
    """A proof is easier to follow with fewer lines, fewer premises, and fewer derived ww edges."""
    derived_ww = [each for each in proof.dependencies if each.why == "ww" and each.given]
    return len(proof.dependencies) + len(proof.premises), len(proof.premises), len(derived_ww)


def _opposite(derived: Dependency) -> Dependency:
    """The edge that follows if the two writers of this ww edge come in the other order. It contradicts the grounds."""
    assert derived.given
    witness, given = derived.given[1], (derived.later, derived.earlier)
    return Dependency(witness, derived.earlier, "ww" if witness == derived.later else "rw", derived.key, given)


class _Prover:
    def __init__(self, demands: Demands, size: int) -> None:
        self._edges, self._snapshots, self._size = demands.edges, demands.snapshots, size
        self._age = {why: age for age, why in enumerate(self._edges.values()) if why and why.given}
        self._grounds: dict[Dependency, list[Dependency]] = {}
        self.graph = nx.DiGraph(list(self._edges))

    def path(self, start: int, end: int, newest: int) -> list[Dependency]:
        """A short path whose derived edges are older than ``newest``."""

        def weight(a: int, b: int, _: object) -> int | None:
            why = self._edges[a, b]
            if why is None:
                return 0
            if why.given is None:
                return 1
            return DERIVED_WEIGHT if self._age[why] < newest else None

        _, nodes = nx.bidirectional_dijkstra(self.graph, start, end, weight)
        path = [why for edge in pairwise(nodes) if (why := self._edges[edge])]
        return shortened(path, end % self._size, self._snapshots)

    def grounds(self, derived: Dependency) -> list[Dependency]:
        """The path that puts the two ``given`` transactions in order."""
        assert derived.given
        if derived not in self._grounds:
            a, b = derived.given
            is_overlap = derived.why == "ww" and b == derived.later
            ends = (self._snapshots + a, b) if is_overlap else (a, self._snapshots + b)
            self._grounds[derived] = self.path(*ends, self._age[derived])
        return self._grounds[derived]

    def evidence(self, cycle: list[Dependency], grounds_of_first: list[Dependency]) -> Evidence:
        """The cycle with all its premises. If its first edge is not one of `pruning`, it comes with its grounds."""
        premises: dict[Dependency, None] = {}

        def add(those: Iterable[Dependency]) -> None:
            for each in those:
                if each not in premises:
                    add(self.grounds(each) if each.given else ())
                    premises[each] = None

        add(grounds_of_first)
        unexplained = cycle[1:] if grounds_of_first else cycle
        for each in unexplained:
            add(self.grounds(each) if each.given else ())
        return of_cycle(cycle, list(premises))
