"""The messages that each region has delivered during a fault: how many over time, and in which order."""

from collections.abc import Sequence

from matplotlib.axes import Axes
from matplotlib.lines import Line2D
from matplotlib.patches import Patch

from pghc.lab.broadcast_properties import Delivered, first_broken
from pghc.lab.election import Observation
from pghc.lab.plots.base import Plot, bare, colour_of, legend_below, shade, title
from pghc.lab.plots.colours import COLOURS, FAULT, INK
from pghc.lab.plots.elections import draw_leaders
from pghc.lab.plots.labels import cut_off, write

#: White lines between more stripes would hide their colours.
_MOST_SEPARATED = 200


def replicated(seen: Observation, fault: str, sent: Sequence[str], delivered: Delivered) -> Plot:
    """A figure of the leader, each region's count of deliveries over time, and their order, titled by the verdict."""
    regions = list(delivered)
    plot = Plot(9, 2.6 + 1.15 * len(regions))
    leaders, counts, sequences = plot.subplots(3, height_ratios=[1, 3 * len(regions), len(regions)])
    end = max([seen.ended, *(each.seconds for each in seen.given)])
    leaders.sharex(counts)
    leaders.tick_params(labelbottom=False)
    title(leaders, "How many messages each region has delivered, over time")
    draw_leaders(leaders, regions, seen.leaders, end)
    shade(counts, [(seen.in_force, seen.ended, fault)], named=False)
    _draw_counts(counts, seen, delivered, end)
    _draw_sequences(sequences, delivered)
    last = Line2D([], [], color=INK, linestyle=":", label="it catches up after the run")
    legend_below(plot, handles=[Patch(color=FAULT, label=cut_off(fault, 70)), last], ncols=2)

    broken = first_broken(sent, sent, delivered, regions)
    heading = str(broken) if broken else f"All regions delivered all {len(sent)} messages once, in the same order"
    totals = ", ".join(f"{region} {len(messages)}" for region, messages in delivered.items())
    terms = ", then ".join(region or "none" for _, region in seen.leaders)
    return plot.state(heading, f"Fault: {fault}. Delivered: {totals}. Leader: {terms}")


def _draw_counts(axes: Axes, seen: Observation, delivered: Delivered, end: float) -> None:
    """A lane per region, with a line that rises to its final count. That was taken after the clients had stopped."""
    final = 1.04 * end
    most = max(1, *map(len, delivered.values()), *(each.number for each in seen.given))
    for index, (region, messages) in enumerate(delivered.items()):
        given = [each for each in seen.given if each.region == region]
        times = [0, *(each.seconds for each in given), 1.02 * end, final]
        numbers = [0, *(each.number for each in given), len(messages), len(messages)]
        heights = [0.85 * number / most - index for number in numbers]
        axes.step(times[:-2], heights[:-2], where="post", color=COLOURS[index], linewidth=1.8)
        axes.step(times[-3:], heights[-3:], ":", where="post", color=COLOURS[index], linewidth=1.8)
        axes.fill_between(times, -index, heights, step="post", color=COLOURS[index], alpha=0.2, linewidth=0)
        write(axes, f"{len(messages):,}", (final, heights[-1]), (4, 0), colour=COLOURS[index], va="center")
    axes.set_yticks([0.4 - index for index in range(len(delivered))], [f"in {region}" for region in delivered])
    axes.set(xlim=(0, 1.09 * end), ylim=(0.92 - len(delivered), 1), xlabel="seconds")
    bare(axes)


def _draw_sequences(axes: Axes, delivered: Delivered) -> None:
    """One row of stripes per region. A cross marks the first place at which a row differs from the top row."""
    regions = list(delivered)
    top = delivered[regions[0]]
    for row, messages in enumerate(delivered.values()):
        colours = [colour_of(name, regions) for name in messages]
        stripes = [(place + 0.5, 1) for place in range(len(messages))]
        edge = "white" if len(messages) <= _MOST_SEPARATED else "face"
        axes.broken_barh(stripes, (row - 0.4, 0.8), facecolors=colours, edgecolor=edge)
        for place, (name, above) in enumerate(zip(messages, top, strict=False), 1):
            if name != above:
                axes.plot(place, row, "X", color="white", markeredgecolor=INK, markersize=11)
                break
    axes.set_yticks(range(len(regions)), [f"in {region}" for region in regions])
    axes.invert_yaxis()
    axes.margins(x=0)
    title(axes, "The order of delivery: a box is a message, in the colour of its sender's line above")
    axes.set_xlabel("place in the order")
    bare(axes)
