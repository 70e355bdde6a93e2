"""No label touches a line or another label, at any font size."""

import re
from dataclasses import replace
from io import BytesIO
from itertools import permutations
from random import Random

import matplotlib as mpl
import pytest
from matplotlib.text import Text

from pghc.cluster.topology_files import load
from pghc.core.chain import extend
from pghc.course.raft.figures import draw_roles
from pghc.course.raft.moments import RaftDelivery, RoleChange
from pghc.lab import plots
from pghc.lab.election import Given, Observation
from pghc.lab.plots import Message, Plot
from pghc.lab.plots.base import arrow, shade
from pghc.lab.plots.deliveries import deliveries
from pghc.lab.plots.elections import sequence
from pghc.lab.plots.labels import ABOVE, BELOW, label, write
from pghc.lab.plots.regions import regions
from pghc.lab.plots.replicated import replicated
from pghc.lab.plots.request_path import request_path
from pghc.lab.plots.spacetime_diagrams import replication
from tests.helpers.collisions import collisions, hidden

REGIONS = load().names
LONG = "comment: Has anyone seen my cat? She is grey"


def panel():
    plot = Plot(6, 3)
    axes = plot.subplots()
    axes.set(xlim=(0, 10), ylim=(0, 10))
    return plot, axes


@pytest.mark.parametrize(
    ("draw", "found"),
    [
        (lambda axes: axes.plot([0, 10], [5, 5]), "'text' touches a line"),
        (lambda axes: arrow(axes, (5, 0), (5, 10), "black"), "'text' touches a line"),
        (lambda axes: write(axes, "other", (5, 5), (0, 0)), "'text' touches 'other'"),
    ],
    ids=["line", "arrow", "text"],
)
def test_a_fixed_text_collides_where_a_label_moves_away(draw, found):
    plot, axes = panel()
    write(axes, "text", (5, 5), (0, 0), ha="center", va="center")
    draw(axes)
    assert collisions(plot) == [found]

    plot, axes = panel()
    label(axes, "text", (5, 4.6), ABOVE)
    draw(axes)
    assert collisions(plot) == hidden(plot) == []


@pytest.mark.parametrize("side", [ABOVE, BELOW])
def test_a_label_with_room_is_on_its_side_and_needs_no_pointer(side):
    plot, axes = panel()
    label(axes, "text", (5, 5), side)
    collisions(plot)
    [text] = axes.texts
    assert text.xyann[0] == 0
    assert 0 < text.xyann[1] * side[1] < 12
    assert not text.arrow_patch.get_visible()


def test_a_later_label_keeps_off_the_pointer_of_an_earlier_one():
    plot, axes = panel()
    axes.plot(5, 5, "o", markersize=60)
    label(axes, "far", (5, 5), ABOVE)
    for x in range(10):
        label(axes, "near", (4.5 + x / 10, 7), ABOVE)
    assert collisions(plot) == []


def test_two_labels_in_one_line_do_not_read_as_one():
    for step in range(10):
        plot, axes = panel()
        label(axes, "text", (5, 5), ABOVE)
        label(axes, "text", (5.5 + step / 50, 5), ABOVE)
        collisions(plot)
        one, other = (Text.get_window_extent(text) for text in axes.texts)
        assert not one.padded(5 * plot.dpi / 72, 0).overlaps(other)


def test_a_label_far_from_its_point_has_a_pointer_and_one_without_room_is_left_out():
    plot, axes = panel()
    axes.plot(5, 5, "o", markersize=60)
    for number in range(150):
        label(axes, f"label {number}", (5, 5), ABOVE)
    assert collisions(plot) == []
    assert axes.texts[0].arrow_patch.get_visible()
    assert "label 0" not in hidden(plot)
    assert "label 149" in hidden(plot)


def test_a_long_label_is_cut_off_only_as_far_as_its_room_demands():
    def shown(gap):
        plot, axes = panel()
        axes.hlines([5 + gap * step for step in range(-20, 20)], 0, 10)
        label(axes, "one two three four", (5, 5), ABOVE, letters=5)
        assert collisions(plot) == hidden(plot) == []
        return axes.texts[0].get_text()

    assert [shown(4), shown(1.2)] == ["one\ntwo\nthree…", "one…"]


def test_a_label_at_the_edge_stays_in_its_panel():
    plot, axes = panel()
    label(axes, "text", (10, 10), ABOVE)
    assert collisions(plot) == hidden(plot) == []
    assert axes.bbox.contains(*Text.get_window_extent(axes.texts[0]).max)


def test_a_label_may_lie_on_a_shaded_band():
    plot, axes = panel()
    shade(axes, [(0, 10, "the fault")])
    assert collisions(plot) == hidden(plot) == []


def test_the_pointer_of_a_label_crosses_no_text():
    plot, axes = panel()
    axes.plot(5, 5, "o", markersize=40)
    write(axes, "in the way", (5, 5), (0, 6), ha="center")
    label(axes, "text", (5, 5), ABOVE)
    collisions(plot)
    fixed, moved = axes.texts
    assert moved.arrow_patch.get_visible()
    assert not moved.arrow_patch.get_window_extent().overlaps(fixed.get_window_extent())


def with_regions(count):
    topology = load()
    more = [replace(topology.regions[0], name=f"region-{number}", replicas=3) for number in range(3, count)]
    found = (*topology.regions, *more)[:count]
    delays = dict.fromkeys(permutations([region.name for region in found], 2), 100)
    return regions(replace(topology, regions=found, delays_ms=delays), {}, zookeeper=True)


LOST = [Message(str(number), "us-east", {"us-east": 100 * number}, logged=100 * number - 40) for number in range(1, 4)]
RUNGS = [plots.Rung("causal", 1500, 160, valid=True), plots.Rung("mine", 0, 0, valid=False, live=False)]
FIXED = {
    "two regions": lambda: with_regions(2),
    "five regions": lambda: with_regions(5),
    "request": lambda: request_path(load(), "ap-south"),
    "ladders": lambda: plots.ladders({"One client per region": RUNGS, "Many clients": RUNGS}),
    "comeback": lambda: plots.comeback(REGIONS, "us-east", LOST, {"1": 5000, "2": 5000, "3": 5000}, 1000, 4000),
}


@pytest.mark.parametrize("name", FIXED)
def test_the_other_figures_have_no_collision(name):
    assert collisions(FIXED[name]()) == []


# The times of a run decide where its lines are


def talk(chance, labels):
    messages, now = [], 0
    for place, text in enumerate(labels):
        now += chance.uniform(5, 400)
        origin = REGIONS[place % 2]
        seen = {region: now + chance.choice([40, 95, 900, 3000]) * chance.uniform(1, 1.5) for region in REGIONS}
        messages.append(Message(text, origin, seen | {origin: now}))
    return messages


def after_a_fault(chance, labels):
    """ap-south gets all writes late, and holds back the second until it has the first."""
    first = 20_000 + chance.uniform(100, 5000)
    writes = []
    for place, text in enumerate(labels):
        seen = dict.fromkeys(REGIONS, 500 * place + 40) | {REGIONS[place % 2]: 500 * place, "ap-south": first + place}
        writes.append(Message(text, REGIONS[place % 2], seen, arrived={"ap-south": 20_000} if place == 1 else {}))
    return writes


def observed(chance):
    began = chance.uniform(0.5, 2)
    elected, ended = began + chance.uniform(0.3, 6), began + chance.uniform(4, 8)
    times = [time / 7 for time in range(1, int(7 * (ended + chance.uniform(0, 20)))) if not began < time / 7 < elected]
    given = [Given(chance.choice(REGIONS), time, number) for number, time in enumerate(times, 1)]
    leaders = [(0, "eu-west"), (began, None), (min(elected, ended), "ap-south")]
    return Observation(given, leaders, began=began, in_force=began + chance.uniform(0, 1), ended=ended)


def election(chance):
    us, eu, ap = REGIONS
    asked = chance.uniform(1, 2)
    won = asked + 0.13
    changes = [(0, us, "leader", 1), (0, eu, "follower", 1), (0, ap, "follower", 1), (0.6, us, "killed", 1)]
    changes += [(asked, eu, "candidate", 2), (asked + 0.06, ap, "follower", 2), (won, eu, "leader", 2)]
    sent = [(time, time + 0.09, us, to, "entries") for time in (0.1, 0.3, 0.5) for to in (eu, ap)]
    sent += [(asked, asked + 0.06, eu, ap, "candidate"), (asked + 0.06, won - 0.001, ap, eu, "vote")]
    sent += [(won + time, won + time + 0.06, eu, ap, "entries") for time in (0.001, 0.2, 0.4)]
    roles, messages = [RoleChange(*each) for each in changes], [RaftDelivery(*each) for each in sent]
    return draw_roles(REGIONS, roles, messages, 0, won + chance.uniform(0.5, 1))


def forked(chance):
    chains = [list(extend(None, [region])) for region in REGIONS]
    for _ in range(7):
        tips = [chain[-1] for chain in chains]
        chains = [[*chain, *extend(chance.choice(tips), [chain[0].node_id])] for chain in chains]
    return plots.fork_tree(row for chain in chains for row in chain)


FIGURES = {
    "arrivals": lambda chance: plots.spacetime(REGIONS, talk(chance, ["post: Lost my cat", LONG, "comment: Yes"])),
    "replication": lambda chance: replication(
        REGIONS,
        talk(chance, ["Alice's insert (ada, us)", "Bob's insert (ada, eu)"]),
        [(0, chance.uniform(500, 2000), "held: from us-east to all regions")],
    ),
    "deliveries": lambda chance: deliveries(REGIONS, "ap-south", {"Mine": talk(chance, [LONG, "Yes", "On our roof"])}),
    "away": lambda chance: deliveries(
        REGIONS,
        "ap-south",
        {"Mine": after_a_fault(chance, ["Seen my cat?", "On our roof.", "Is she safe?", "Asleep."])},
        "the pod is away",
    ),
    "sequence": lambda chance: sequence(REGIONS, observed(chance), "The server in eu-west is dead"),
    "replicated": lambda chance: replicated(
        observed(chance), "dead: ap-south-zookeeper, us-east-primary", [], {region: [] for region in REGIONS}
    ),
    "roles": election,
    "forks": forked,
}
SEEDS = [0, 1, *(pytest.param(seed, marks=pytest.mark.exhaustive("further random runs")) for seed in range(2, 10))]


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("name", FIGURES)
def test_each_label_of_a_random_run_has_a_free_place(name, seed):
    plot = FIGURES[name](Random(seed))
    assert collisions(plot) == hidden(plot) == []


# Matplotlib's settings


def sizes(plot):
    """The sizes of the figure, its texts, its lines and its marks."""
    texts = [text.get_fontsize() for text in plot.findobj(Text) if text.get_text()]
    lines = [size for line in plot.axes[0].lines for size in (line.get_linewidth(), line.get_markersize())]
    arrows = [text.arrow_patch.get_linewidth() for text in plot.axes[0].texts if text.arrow_patch]
    boxes = [patch.get_linewidth() for patch in plot.axes[0].patches]
    return [*plot.get_size_inches(), *texts, *lines, *arrows, *boxes]


@pytest.mark.parametrize("name", FIGURES)
def test_with_twice_the_font_size_the_whole_figure_is_twice_as_large(name):
    usual = sizes(FIGURES[name](Random(0)))
    with mpl.rc_context({"font.size": 20, "figure.dpi": 50}):
        plot = FIGURES[name](Random(0))
    assert sizes(plot) == pytest.approx([2 * size for size in usual])
    assert plot.dpi == 50
    assert collisions(plot) == hidden(plot) == []


def test_a_figure_is_at_least_as_large_as_the_size_that_you_have_set():
    usual = forked(Random(0)).get_size_inches()
    with mpl.rc_context({"figure.figsize": (13.33, 2)}):
        assert list(forked(Random(0)).get_size_inches()) == [13.33, usual[1]]


def test_a_slide_has_the_font_of_the_settings_and_every_label():
    svg = BytesIO()
    with mpl.rc_context({"font.size": 15, "font.family": "DejaVu Serif", "svg.fonttype": "none"}):
        plot = FIGURES["replication"](Random(0))
        plot.savefig(svg, format="svg")
    assert set(re.findall(r"font-size: ([\d.]+)px", svg.getvalue().decode())) == {"15", "18"}
    assert {text.get_fontname() for text in plot.findobj(Text)} == {"DejaVu Serif"}
    assert b"(ada, eu)" in svg.getvalue()
