"""Finds a short cycle of dependencies."""

from __future__ import annotations  # networkx's graphs are generic only in its stubs

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import pairwise

lazy import networkx as nx

from pghc.lab.consistency.search import Edge
from pghc.lab.isolation.evidence import IN_TIME, Dependency, Evidence, of_cycle

#: An edge without a dependency only connects the parts of a transaction, or two moments.
Edges = Mapping[Edge, Dependency | None]

#: The nodes that all attempts to find a shorter cycle may visit, and the least number of attempts.
MOST_VISITS, LEAST_ATTEMPTS = 50_000, 5


def has_cycle(edges: Collection[Edge]) -> bool:
    return in_order(edges) is None


def in_order(edges: Collection[Edge], nodes: Iterable[int] = ()) -> list[int] | None:
    """These nodes and those of the edges, each after its predecessors. None if the edges have a cycle."""
    followers = defaultdict(list)
    for earlier, later in edges:
        followers[earlier].append(later)
    blockers = Counter(later for _, later in edges)
    order = [n for n in dict.fromkeys([*nodes, *followers]) if n not in blockers]
    for n in order:
        for later in followers.pop(n, ()):
            blockers[later] -= 1
            if not blockers[later]:
                order.append(later)
    return None if followers else order


def on_cycles(graph: nx.DiGraph[int], edges: Edges) -> Edges:
    """The edges that lie on a cycle of the graph."""
    part_of = {n: number for number, part in enumerate(nx.strongly_connected_components(graph)) for n in part}
    return {(a, b): why for (a, b), why in edges.items() if part_of[a] == part_of[b]}


def shortest_cycle(edges: Edges, snapshots: int) -> Evidence:
    """A short cycle. Each has an edge back to an earlier transaction, and the nearest are tried."""
    inner = on_cycles(nx.DiGraph(list(edges)), edges)
    graph = nx.DiGraph(list(inner))
    back = {edge: why.earlier - why.later for edge, why in inner.items() if why and why.earlier > why.later}
    best: list[Dependency] = []
    visits = 0

    def weight(a: int, b: int, _: object) -> int:
        nonlocal visits
        visits += 1
        return 1 if inner[a, b] else 0

    for attempt, (a, b) in enumerate(sorted(back, key=back.__getitem__)):
        if len(best) == 2 or (attempt >= LEAST_ATTEMPTS and visits > MOST_VISITS):
            break
        _, path = nx.bidirectional_dijkstra(graph, b, a, weight)
        cycle = [why for edge in pairwise([*path, b]) if (why := inner[edge])]
        best = min(best or cycle, cycle, key=len)
    start = next((place for place, each in enumerate(best) if each.why == "rw"), 0)
    short = shortened([*best[start:], *best[:start]], best[start].earlier, snapshots)
    first = min(range(len(short)), key=lambda place: short[place].earlier)
    return of_cycle([*short[first:], *short[:first]])


def shortened(path: Sequence[Dependency], end: int, snapshots: int) -> list[Dependency]:
    """The path to ``end``, without transactions that only pass on one order: of a key's values, a process, or time.

    An edge of time leads to a helper, and here gets the transaction that follows it.
    """
    short: list[Dependency] = []
    for each, following in zip(path, [*path[1:], None], strict=True):
        later = following.earlier if following else end
        # Snapshot isolation allows two rw edges in a row, so the ww edge between them must stay
        parts_rw_edges = bool(
            snapshots and short and short[-1].why == "rw" and (not following or following.why == "rw")
        )
        if short and _continues(short[-1], each) and short[-1].earlier != later and not parts_rw_edges:
            short[-1] = short[-1]._replace(later=later)
        else:
            short.append(each._replace(later=later))
    return short


def _continues(one: Dependency, other: Dependency) -> bool:
    if one.given or other.given:
        return False
    if other.why == "ww":
        return one.why in ("ww", "rw") and one.key == other.key
    return other.why in IN_TIME and one.why == other.why
