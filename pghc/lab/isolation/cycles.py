"""Finds a short cycle of dependencies, and names its anomaly."""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from itertools import pairwise

lazy import networkx as nx

from pghc.lab.consistency.search import Edge
from pghc.lab.isolation.anomalies import Anomaly, Dependency, of_cycle

#: An edge without a dependency only connects the parts of a transaction, or two moments.
Edges = Mapping[Edge, Dependency | None]

#: The nodes that all attempts to find a shorter cycle may visit, and the least number of attempts.
MOST_VISITS, LEAST_ATTEMPTS = 50_000, 5


def has_cycle(edges: Collection[Edge]) -> bool:
    """Whether any edge remains after all nodes without a predecessor have been removed, again and again."""
    followers = defaultdict(list)
    for earlier, later in edges:
        followers[earlier].append(later)
    blockers = Counter(later for _, later in edges)
    free = [n for n in followers if n not in blockers]
    while free:
        for later in followers.pop(free.pop(), ()):
            blockers[later] -= 1
            if not blockers[later]:
                free.append(later)
    return bool(followers)


def shortest_cycle(edges: Edges) -> Anomaly:
    """The anomaly of a short cycle. Each has an edge back to an earlier transaction, and the nearest are tried."""
    graph = nx.DiGraph(list(edges))
    parts = [part for part in nx.strongly_connected_components(graph) if len(part) > 1]
    part_of = {n: number for number, part in enumerate(parts) for n in part}
    inner = {(a, b): why for (a, b), why in edges.items() if part_of.get(a, -1) == part_of.get(b)}
    graph = nx.DiGraph([(a, b, {"weight": 1 if why else 0}) for (a, b), why in inner.items()])
    back = {edge: why.earlier - why.later for edge, why in inner.items() if why and why.earlier > why.later}
    best: list[Dependency] = []
    visits = 0
    for attempt, (a, b) in enumerate(sorted(back, key=back.__getitem__)):
        if len(best) == 2 or (attempt >= LEAST_ATTEMPTS and visits > MOST_VISITS):
            break
        visits += len(parts[part_of[a]])
        _, path = nx.bidirectional_dijkstra(graph, b, a)
        cycle = [why for edge in pairwise([*path, b]) if (why := inner[edge])]
        best = min(best or cycle, cycle, key=len)
    return of_cycle(_name_of(best), *_shortened(_joined(best)))


def _joined(cycle: Sequence[Dependency]) -> list[Dependency]:
    """An edge of real time leads to a moment. Let it lead to the transaction that follows in the cycle."""
    return [each._replace(later=following.earlier) for each, following in pairwise([*cycle, cycle[0]])]


def _shortened(cycle: Sequence[Dependency]) -> list[Dependency]:
    """The cycle without transactions that only pass on one order: that of a key's values, a process, or time."""
    start = next((place for place, each in enumerate(cycle) if each.why == "rw"), 0)
    short: list[Dependency] = []
    for each in [*cycle[start:], *cycle[:start]]:
        if short and _continues(short[-1], each) and short[-1].earlier != each.later:
            short[-1] = short[-1]._replace(later=each.later)
        else:
            short.append(each)
    first = min(range(len(short)), key=lambda place: short[place].earlier)
    return short[first:] + short[:first]


def _continues(one: Dependency, other: Dependency) -> bool:
    if other.why == "ww":
        return one.why in ("ww", "rw") and one.key == other.key
    return other.why in ("process", "real time") and one.why == other.why


def _name_of(cycle: Sequence[Dependency]) -> str:
    kinds = [each.why for each in cycle]
    if "real time" in kinds or "process" in kinds:
        return "stale read" if "rw" in kinds else "reordering"
    if "rw" not in kinds:
        return "circular information flow" if "wr" in kinds else "dirty write"
    if kinds.count("rw") == 1:
        is_one_key = len({each.key for each in cycle}) == 1
        return "lost update" if is_one_key and "wr" not in kinds else "read skew"
    return "write skew" if ("rw", "rw") in pairwise(kinds * 2) else "long fork"
