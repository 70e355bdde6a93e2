"""Figures stay readable in the styles, sizes and formats of slides."""

from io import BytesIO

import matplotlib.style
import pytest
from matplotlib.colors import same_color
from matplotlib.image import imread

from pghc.core.chain import extend
from pghc.lab import plots
from pghc.lab.plots.colours import INK
from pghc.lab.plots.labels import ABOVE, Label, label
from tests.helpers.collisions import collisions, hidden


def forks():
    return plots.fork_tree(row for region in ("us-east", "eu-west", "ap-south") for row in extend(None, [region] * 8))


def test_with_a_dark_style_a_figure_is_dark_on_white():
    png = BytesIO()
    with matplotlib.style.context("dark_background"):
        plot = forks()
        plot.savefig(png, dpi=30)
    png.seek(0)
    assert imread(png).mean() > 0.9
    [axes] = plot.axes
    texts = [axes.xaxis.label, *axes.get_xticklabels(), *plot.legends[0].texts]
    assert all(same_color(text.get_color(), INK) for text in texts)


def test_with_seaborns_style_a_hollow_mark_has_an_edge_and_the_legend_keeps_its_size():
    with matplotlib.style.context("seaborn-v0_8-talk"):
        plot = forks()
    [empty_chain] = [line for line in plot.axes[0].lines if line.get_markerfacecolor() == "white"]
    assert empty_chain.get_markeredgewidth() > 0
    assert {text.get_fontsize() for text in plot.legends[0].texts} == {10}


@pytest.mark.parametrize("options", [{"format": "pdf"}, {"format": "svg", "bbox_inches": "tight"}, {"dpi": 95}])
def test_each_hash_after_the_fork_is_directly_below_its_entry(options):
    plot = forks()
    plot.set_size_inches(10, 5.625)
    plot.savefig(BytesIO(), **options)
    assert hidden(plot) == []
    assert {text.xyann[0] for text in plot.findobj(Label) if text.xy[0] > 1} == {0}


def test_a_label_that_is_cut_off_twice_has_one_ellipsis():
    plot = plots.Plot(6, 3)
    axes = plot.subplots()
    label(axes, "one two three… four", (0.5, 0.5), ABOVE, letters=6)
    assert collisions(plot) == []
    assert axes.texts[0].get_text() == "one\ntwo\nthree…"
