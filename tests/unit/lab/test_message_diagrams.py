"""The diagrams of requests and of replicated changes say what was recorded."""

from itertools import combinations

import pytest
from matplotlib.text import Text

from pghc import MessageTrace
from pghc.errors import BadInput
from pghc.lab.plots import Message, Plot
from pghc.lab.plots.colours import GREY, INK, RED
from pghc.lab.plots.spacetime_diagrams import replication
from pghc.lab.tracing import PastHold, _departure

US, EU, AP = REGIONS = ["us-east", "eu-west", "ap-south"]


def labels(plot: Plot) -> dict[str, tuple[float, float]]:
    return {text.get_text(): text.xy for text in plot.axes[0].texts if text.get_text()}


def test_a_reply_stands_on_the_line_of_its_sender_in_the_order_of_the_run() -> None:
    trace = MessageTrace()
    trace.request("leader", "propose", {"b": True, "a": None})
    trace.request("rival", "prepare", {"a": 0})
    plot = trace.figure(["leader", "a", "b"], "A run")
    assert [tick.get_text() for tick in plot.axes[0].get_yticklabels()] == ["leader", "a", "b", "rival"]
    assert [labels(plot)[reply] for reply in ("yes", "no", "0")] == [(0.5, -2), (1.5, -1), (2.5, -1)]


def test_the_heading_names_the_events_since_the_trace_was_cleared() -> None:
    trace = MessageTrace()
    trace.event("a", "starts")
    trace.clear()
    trace.event("a", "votes")
    trace.event("b", "decides")
    assert trace.figure([], "A run").heading == "A run: a votes, then b decides"


def test_a_phase_begins_with_its_first_message() -> None:
    trace = MessageTrace()
    for phase in ("first", "second"):
        trace.phase(phase)
        trace.request("coordinator", "ask", {"a": "ok", "b": "ok"})
    shown = labels(trace.figure([], "A run"))
    assert (shown["first"][0], shown["second"][0]) == (0, 2)


def test_a_long_run_is_cut_off_before_its_labels_overlap_and_says_so() -> None:
    trace = MessageTrace()
    for epoch in range(1000):
        trace.request("leader", f"prepare {epoch}", dict.fromkeys("ab", (1, "Alice")))
    plot = trace.figure([], "A duel")
    assert plot.heading == "A duel (only the beginning of the run)"
    plot.draw_without_rendering()
    boxes = [Text.get_window_extent(text) for text in plot.axes[0].texts if text.get_text()]
    assert len(boxes) == 24
    assert not any(one.overlaps(other) for one, other in combinations(boxes, 2))


def test_an_empty_trace_is_refused() -> None:
    with pytest.raises(BadInput, match="no request and no event"):
        MessageTrace().figure(["a"], "A run")


def test_concurrent_writes_have_no_wrong_order() -> None:
    first = Message("A", US, {US: 0, EU: 900, AP: 950})
    plot = replication(REGIONS, [first, Message("B", EU, {EU: 100, US: 140, AP: 165})], [])
    assert plot.heading == "B was made before A had reached eu-west"
    assert RED not in {text.arrowprops["color"] for text in plot.axes[0].texts if text.arrowprops}


def test_a_skipped_change_has_its_mark_and_a_hold_its_bar() -> None:
    insert = Message("insert", US, {US: 1000, EU: 1040, AP: 1900})
    update = Message("update", EU, {EU: 1100, US: 1140}, skipped={AP: 1165})
    plot = replication(REGIONS, [insert, update], [(990, 1500, "held"), (0, 500, "long ago")])
    assert plot.heading == "ap-south skipped update"
    assert [tuple(line.get_xydata()[0]) for line in plot.axes[0].lines if line.get_marker() == "v"] == [(165, -2)]
    assert [(bar.get_x(), bar.get_width()) for [bar] in plot.axes[0].containers] == [(-10, 510)]


def test_a_skipped_change_leaves_only_when_its_own_link_is_no_longer_held() -> None:
    holds = [PastHold("", [(US, EU)], 150, 300), PastHold("", [(US, EU)], 0, 200), PastHold("", [(US, AP)], 0, 900)]
    assert [_departure(100, link, holds) for link in [(US, EU), (EU, US)]] == [300, 100]


def test_an_arrow_leads_to_each_receiver_and_a_later_one_back() -> None:
    trace = MessageTrace()
    trace.request("leader", "propose", {"a": True, "b": False})
    arrows = [text for text in trace.figure(["leader", "a", "b"], "A run").axes[0].texts if not text.get_text()]
    assert [(each.xyann[1], each.xy[1]) for each in arrows] == [(0, -1), (-1, 0), (0, -2), (-2, 0)]
    times = [x for each in arrows for x, _ in (each.xyann, each.xy)]
    assert times == sorted(times)


def test_a_request_that_waits_is_drawn_when_it_was_sent_and_its_reply_when_that_was_sent() -> None:
    trace = MessageTrace()
    trace.send("Bob", "lock", "ZooKeeper")
    trace.event("ZooKeeper", "expires")
    trace.reply("ZooKeeper", "granted", "Bob")
    plot = trace.figure([], "A run")
    assert labels(plot) == {"lock": (0.25, 0), "expires": (1.5, -1), "granted": (2.25, -1)}
    arrows = [text for text in plot.axes[0].texts if not text.get_text()]
    assert [(each.xy[1], each.arrowprops["color"]) for each in arrows] == [(-1, INK), (0, GREY)]
    assert plot.alt.endswith("Bob sends “lock” to ZooKeeper; ZooKeeper expires; ZooKeeper replies “granted” to Bob")
