"""Figures of an election: the numbers that ZooKeeper gave out, the time of the fault, and the strip of leaders."""

from collections.abc import Sequence
from itertools import pairwise

from matplotlib.axes import Axes
from matplotlib.ticker import MaxNLocator

from pghc.lab.election import Observation
from pghc.lab.plots.base import Plot, arrow, bands, bare, legend_below, shade
from pghc.lab.plots.colours import COLOURS, FAULT, INK, MARKERS
from pghc.lab.plots.labels import ABOVE, ABOVE_RIGHT, FINE, label, write

#: A shorter time without numbers is not marked.
PAUSE_SECONDS = 0.7
#: A letter of a leader's name needs this share of the time axis.
_LETTER_SHARE = 0.01


def sequence(regions: Sequence[str], seen: Observation, fault: str) -> Plot:
    """Each number over the time at which its client got it. ``fault``: the name of the shaded time."""
    plot = Plot(9, 5)
    strip, axes, clients = plot.subplots(3, sharex=True, height_ratios=[1, 8, 0.8 * len(regions)])
    end = max([seen.ended, *(each.seconds for each in seen.given)])
    draw_leaders(strip, regions, seen.leaders, end)
    _draw_fault(axes, seen, fault)
    shade(clients, [(seen.in_force, seen.ended, fault)], named=False)
    for index, region in enumerate(regions):
        given = [each for each in seen.given if each.region == region]
        times = [each.seconds for each in given]
        numbers = [each.number for each in given]
        axes.plot(times, numbers, MARKERS[index], color=COLOURS[index], markersize=4)
        clients.plot(times, [index] * len(times), MARKERS[index], color=COLOURS[index], markersize=4)
    first, last = seen.pause
    said = []
    if unserved := [region for region in regions if region not in seen.served]:
        said.append(f"{' and '.join(unserved)} got no number")
    if seen.served and last - first > PAUSE_SECONDS:
        said.append(f"all regions paused for {last - first:.1f} s")
        height = max((each.number for each in seen.given if each.seconds <= first), default=0)
        arrow(axes, (first, height), (last, height), INK, arrowstyle="<->", shrinkA=2, shrinkB=2)
        label(axes, "no numbers", ((first + last) / 2, height), ABOVE)
    repeated = len(seen.given) - len({each.number for each in seen.given})
    said.append(f"{repeated} numbers were given again" if repeated else "no number was given twice")
    axes.set_xlim(0, 1.02 * end)
    clients.set_xlabel("time in seconds; each mark is a number that a client got")
    clients.set_yticks(range(len(regions)), [f"client in {region}" for region in regions])
    clients.set_ylim(len(regions) - 0.4, -0.6)
    bare(clients)
    axes.set_ylabel("number")
    axes.yaxis.set_major_locator(MaxNLocator(integer=True))
    bare(axes, left=True)
    if axes.get_legend_handles_labels()[0]:
        legend_below(plot)
    leaders = ", then ".join(region or "none" for _, region in seen.leaders)
    heading = f"During the fault, {', and '.join(said)}"
    return plot.state(heading, f"Fault: {fault}. {len(seen.given)} numbers over time. Leader: {leaders}")


def _draw_fault(axes: Axes, seen: Observation, fault: str) -> None:
    """Shade the time in which the fault was certainly in force, and hatch the time that it took to cause it."""
    shade(axes, [(seen.in_force, seen.ended, fault)])
    label(axes, "the repair begins", (seen.ended, 0), ABOVE_RIGHT, xycoords=("data", "axes fraction"))
    if seen.in_force - seen.began > 0.02 * seen.ended:
        meaning = "the fault begins at some point in this time"
        axes.axvspan(seen.began, seen.in_force, fc="white", ec=FAULT, hatch="///", zorder=0, label=meaning)


def draw_leaders(axes: Axes, regions: Sequence[str], leaders: Sequence[tuple[float, str | None]], end: float) -> None:
    spans = list(pairwise([*(since for since, _ in leaders), end]))
    colours = [COLOURS[regions.index(region)] if region else "white" for _, region in leaders]
    bands(axes, spans, colours, alpha=0.35, linewidth=0)
    for (first, last), (_, region) in zip(spans, leaders, strict=True):
        name = region or "election"
        if last - first > _LETTER_SHARE * len(name) * end:
            write(axes, name, ((first + last) / 2, 0.5), (0, 0), FINE, ha="center", va="center")
    axes.set_ylim(0, 1)
    axes.set_yticks([0.5], ["ZooKeeper's leader"])
    axes.tick_params(left=False, bottom=False)
    axes.spines[:].set_visible(False)
