"""Vector clocks order what happened before as its definition does: by paths of steps and messages."""

from collections import deque
from itertools import permutations

import networkx as nx
from hypothesis import example, given
from hypothesis import strategies as st

from pghc.app.histories.vector_clocks import join, precedes

REGIONS = ("us", "eu", "ap")
ACTIONS = st.lists(st.sampled_from(REGIONS) | st.sampled_from(list(permutations(REGIONS, 2))), min_size=5, max_size=25)
VECTORS = st.dictionaries(st.sampled_from(REGIONS), st.integers(0, 3))


def whole(vector: dict[str, int]) -> tuple[int, ...]:
    return tuple(vector.get(region, 0) for region in REGIONS)


@given(VECTORS, VECTORS)
def test_a_region_that_a_vector_does_not_name_counts_nothing(one: dict[str, int], other: dict[str, int]) -> None:
    full_one, full_other = (dict(zip(REGIONS, whole(each), strict=True)) for each in (one, other))
    assert precedes(one, other) is precedes(full_one, full_other)
    assert not (precedes(one, other) and precedes(other, one))
    if whole(one) == whole(other):
        assert not precedes(one, other)


@given(ACTIONS)
@example(["us", ("us", "eu"), "eu", ("eu", "ap"), "ap"])  # ap knows of the write of us only by way of eu
def test_a_vector_precedes_another_if_and_only_if_its_write_happened_before(actions: list[str | tuple[str, str]]):
    """A region in ``actions`` writes. Of a pair, the second region receives the next write of the first."""
    graph = nx.DiGraph()
    clocks = {region: dict[str, int]() for region in REGIONS}
    latest: dict[str, object] = {region: region for region in REGIONS}
    links = {pair: deque[int]() for pair in permutations(REGIONS, 2)}
    stamps = {}
    for event, action in enumerate(actions):
        if isinstance(action, str):
            region = action
            clocks[region][region] = clocks[region].get(region, 0) + 1
            stamps[event] = dict(clocks[region])
            for other in set(REGIONS) - {region}:
                links[region, other].append(event)
        elif links[action]:
            region, write = action[1], links[action].popleft()
            join(clocks[region], stamps[write])
            graph.add_edge(write, event)
        else:
            continue
        graph.add_edge(latest[region], event)
        latest[region] = event
    for one, other in permutations(stamps, 2):
        assert precedes(stamps[one], stamps[other]) is nx.has_path(graph, one, other)
