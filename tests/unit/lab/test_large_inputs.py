"""Below a limit, a figure or a table takes time in proportion to its input. Past the limit, it is refused."""

import random
import time
from contextlib import contextmanager
from itertools import combinations
from unittest.mock import MagicMock

import networkx as nx
import numpy as np
import pytest

from pghc import MessageTrace
from pghc.cluster.topology_files import load
from pghc.core.chain import Row, extend
from pghc.errors import BadInput
from pghc.lab import plots, timeline
from pghc.lab.broadcast_properties import first_broken
from pghc.lab.election import Observation
from pghc.lab.plots import Message, causality, fork_trees
from pghc.lab.plots.deliveries import deliveries
from pghc.lab.plots.elections import sequence
from pghc.lab.plots.replicated import replicated

REGIONS = load().names
US, EU, AP = REGIONS
MANY = 30_000


@contextmanager
def quickly():
    """Linear work on `MANY` takes a tenth of this CPU time, and quadratic work several times as much."""
    began = time.process_time()
    yield
    assert time.process_time() - began < 10


def artists(plot):
    return sum(len(axes.get_children()) for axes in plot.axes)


def marks(plot, marker):
    return [(x, y) for line in plot.axes[0].lines if line.get_marker() == marker for x, y in line.get_xydata()]


def writes(size):
    return [Message(str(number), US, {US: number, EU: number + 5}) for number in range(size)]


def events(size):
    return [(f"e{number}", REGIONS[number % 3]) for number in range(size)]


# Numbers


def test_each_number_has_a_mark_for_each_time_and_each_missing_one_a_stroke():
    plot = plots.times_given({"mine": [2, 2, 5, -3]})
    assert plot.heading == "The run “mine” gave 1 of 3 numbers more than once and left out 3 of the numbers up to 5"
    assert marks(plot, "o") == [(5, 1), (-3, 1)]
    assert marks(plot, "X") == [(2, 1), (2, 2)]
    assert [x for x, _ in marks(plot, "|")] == [1, 3, 4]


@pytest.mark.parametrize("top", [50_000, np.int64(2**63 - 1), 2**128])
def test_a_wide_gap_is_counted_exactly_and_filled_with_a_thousand_strokes(top):
    plot = plots.times_given({"mine": [-top, 1, 3, top]})
    assert plot.heading.endswith(f"left out {top - 3} of the numbers up to {top}")
    strokes = [x for x, _ in marks(plot, "|")]
    assert strokes[0] == 2
    assert 900 < len(strokes) < 1100
    assert plot.html()


@pytest.mark.parametrize("number", [None, "1", 1.5, float("inf"), 10**400], ids=lambda number: type(number).__name__)
def test_a_value_that_no_sequencer_gives_is_refused(number):
    with pytest.raises(BadInput, match="the numbers of 'mine' cannot be drawn"):
        plots.times_given({"mine": [1, number]})


# Matplotlib needs about a millisecond for each artist


def flapping(size):
    return plots.progress(range(3 * size), {US: range(3 * size)}, silent={US: [False, True, True] * size})


def delivered(size):
    sent = [f"{US}-{number}" for number in range(size)]
    return replicated(Observation(ended=1), "", sent, dict.fromkeys(REGIONS, sent))


@pytest.mark.parametrize(
    "draw",
    [
        lambda size: plots.times_given({"mine": [*range(0, 3 * size, 3), *range(size)]}),
        lambda size: plots.lag([0], {US: [0]}, faults=[(at, at + 0.5, str(at)) for at in range(size)]),
        lambda size: sequence(REGIONS, Observation(leaders=[(at, US) for at in range(size)], ended=size), ""),
        flapping,
        delivered,
    ],
    ids=["numbers", "faults", "leaders", "outages", "deliveries"],
)
def test_ten_times_the_data_needs_no_more_artists(draw):
    assert artists(draw(1000)) == artists(draw(100))


def test_a_fault_without_a_label_is_still_shaded():
    [axes] = plots.lag([0], {US: [0]}, faults=[(at, at + 0.5, "cut") for at in range(100)]).axes
    [rest] = axes.collections
    assert len(axes.patches) + len(rest.get_paths()) == 100
    assert axes.get_xlim()[1] > 99.5


# Graphs


@pytest.mark.parametrize("seed", range(5))
def test_the_ordered_pairs_are_those_with_a_path(seed):
    pairs = list(combinations(dict(events(25)), 2))
    graph = plots.causes(events(25), random.Random(seed).sample(pairs, 3 * seed))
    ordered = sum(nx.has_path(graph, *pair) for pair in pairs)
    heading = causality.lay_out(graph, REGIONS, events(25)).heading
    assert heading == f"The arrows order {ordered} of the 300 pairs of events, and leave {300 - ordered} concurrent"


def test_the_ordered_pairs_are_counted_without_a_search_for_each():
    with quickly():
        assert "order 1498500 of" in causality.lay_out(plots.causes(events(3000), []), REGIONS, events(3000)).heading


@pytest.mark.parametrize("pair", [("e0", "e0"), ("e3", "e0"), ("e0", "e1")], ids=["itself", "reversed", "concurrent"])
def test_only_a_pair_with_a_path_can_have_the_wrong_order(pair):
    with pytest.raises(BadInput, match="does not happen before"):
        plots.happens_before(REGIONS, events(4), [], [pair])


def test_a_long_chain_is_laid_out_without_a_walk_back_from_each_entry():
    graph = plots.ancestry(extend(None, [US] * (MANY // 3)))
    with quickly():
        assert fork_trees.lay_out(graph).branch_count == 1


def test_a_part_of_a_long_chain_is_drawn_with_a_short_legend():
    plot = plots.fork_tree(extend(None, map(str, range(2000))), first=1990)
    assert "2000 entries" in plot.alt
    assert [text.get_text() for text in plot.legends[0].texts][10] == "and 1,990 more writers"


# Writes and verdicts


def test_the_order_of_many_writes_is_judged_without_a_look_at_each_pair():
    late = Message("late", US, {US: MANY, EU: MANY + 3.5})
    with quickly():
        assert plots.inversions([*writes(MANY), late]) == [(str(MANY - 1), "late", EU, 0.5)]
        assert plots.shown([*writes(MANY), late])[-1].seen == {US: MANY, EU: MANY + 4}


def test_inversions_are_listed_by_their_earlier_write():
    found = plots.inversions([Message(str(number), US, {US: -number}) for number in range(4)])
    assert [(earlier, later) for earlier, later, _, _ in found] == list(combinations("0123", 2))


def test_only_the_first_of_many_repeated_messages_is_explained():
    sent = [str(number) for number in range(2 * MANY)]
    with quickly():
        assert first_broken(sent, sent, {US: 2 * sent}, [US]).what == "us-east has delivered '0' 2 times"


def test_the_rivals_of_many_entries_are_found_without_a_scan_for_each(monkeypatch):
    def primary(view):
        """Each region has only its own entries, and ap-south only the first."""
        numbers = range(1, 2 if view.region == AP else MANY // 2)
        rows = [(n, n, f"{view.region}-primary", "", 0, True, None) for n in numbers]
        return MagicMock(**{"__enter__.return_value.rows.return_value": rows})

    monkeypatch.setattr(timeline, "Primary", primary)
    monkeypatch.setattr(timeline, "Log", lambda _: MagicMock(**{"__enter__.return_value.times.return_value": {}}))
    with quickly():
        found = timeline.writes([MagicMock(region=region, topology=load()) for region in REGIONS])
    refusing = {write.label: list(write.refused) for write in found}
    assert (refusing["1 us-east"], refusing["2 us-east"]) == ([EU, AP], [EU])


# Limits


def traced(phases=1, receivers=1):
    trace = MessageTrace()
    for number in range(phases):
        trace.phase(str(number))
    trace.request("leader", "prepare", dict.fromkeys(map(str, range(receivers)), True))
    return trace.figure([], "A protocol")


TOO_LARGE = {
    "1,001 events": lambda: plots.happens_before(REGIONS, events(1001), []),
    "1,225 messages": lambda: plots.happens_before(REGIONS, events(50), combinations(dict(events(50)), 2)),
    "1,001 pairs": lambda: plots.happens_before(REGIONS, events(4), [], [("e0", "e3")] * 1001),
    "1,001 entries": lambda: plots.fork_tree(extend(None, [US] * 1001)),
    "501 writes": lambda: plots.spacetime(REGIONS, writes(501)),
    "502 writes": lambda: deliveries(REGIONS, EU, {"mine": writes(502)}),
    "61 servers": lambda: plots.lag([0], {str(number): [0] for number in range(61)}),
    "101 phases": lambda: traced(phases=101),
    "1,000,000 inversions": lambda: plots.inversions(writes(MANY)[::-1]),
    "9 by 92 inches": lambda: plots.happens_before([*map(str, range(100))], [], []),
    "9 by 77 inches": lambda: plots.fork_tree(Row(1, str(number), "") for number in range(100)),
    "9 by 116 inches": lambda: plots.times_given({str(number): [1] for number in range(100)}),
    "9 by 91 inches": lambda: plots.progress([0], {str(number): [0] for number in range(100)}),
    "70 by 78 inches": lambda: traced(receivers=100),
}


@pytest.mark.parametrize("size", TOO_LARGE)
def test_a_refusal_names_the_size_and_a_remedy(size):
    with pytest.raises(BadInput, match=size) as caught:
        TOO_LARGE[size]()
    assert caught.value.remedy


def test_an_endless_heading_label_or_text_alternative_is_cut_off():
    plot = plots.happens_before([US], [("a" * MANY, US), ("b", US)], [], heading="word " * MANY)
    assert max(len(text.get_text()) for text in plot.axes[0].texts) < 100
    assert (len(plot.heading), len(plot.alt)) == (400, 4000)
    assert plot.heading[-1] == plot.alt[-1] == "…"


def test_a_figure_names_five_lost_entries_and_counts_the_others():
    texts = plots.comeback(REGIONS, US, writes(1000), {}, 2000, 3000).axes[0].texts
    assert "never back: 0, 1, 2, 3, 4, 995 more" in [text.get_text() for text in texts]
