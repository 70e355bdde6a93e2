"""The numbers that ZooKeeper gave out during a fault, below a strip that shows the leader."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from matplotlib.axes import Axes
from matplotlib.ticker import MaxNLocator

from pghc.lab.colours import COLOURS, INK, MARKERS
from pghc.lab.election import Observation
from pghc.lab.plots._marks import legend_below
from pghc.lab.plots.base import HALO, Plot, bare, shade

__all__ = ["sequence"]

#: A shorter time without numbers is not marked.
PAUSE_SECONDS = 0.7


def sequence(regions: Sequence[str], seen: Observation, fault: str) -> Plot:
    """Each number over the time at which its client got it. ``fault``: the name of the shaded time."""
    plot = Plot(9, 4.4)
    strip, axes = plot.subplots(2, sharex=True, height_ratios=[1, 9])
    end = max([seen.ended, *(each.seconds for each in seen.given)])
    _draw_leaders(strip, regions, seen.leaders, end)
    shade(axes, [(seen.began, seen.ended, fault)])
    for index, region in enumerate(regions):
        given = [each for each in seen.given if each.region == region]
        times = [each.seconds for each in given]
        numbers = [each.number for each in given]
        axes.plot(times, numbers, MARKERS[index], color=COLOURS[index], markersize=4, label=f"client in {region}")
    first, last = seen.pause
    said = [f"{region} got no number" for region in regions if region not in seen.served]
    if seen.served and last - first > PAUSE_SECONDS:
        said.append(f"all regions paused for {last - first:.1f} s")
        height = max((each.number for each in seen.given if each.seconds <= first), default=0)
        axes.annotate("", (first, height), (last, height), arrowprops={"arrowstyle": "<->", "color": INK})
        axes.text((first + last) / 2, height + 1, "no numbers\n", ha="center", fontsize=8, path_effects=HALO)
    repeated = len(seen.given) - len({each.number for each in seen.given})
    said.append(f"{repeated} numbers were given again" if repeated else "no number was given twice")
    axes.set_xlim(0, 1.02 * end)
    axes.set_xlabel("seconds", fontsize=9)
    axes.set_ylabel("number", fontsize=9)
    axes.yaxis.set_major_locator(MaxNLocator(integer=True))
    bare(axes, left=True)
    legend_below(plot, ncols=len(regions))
    leaders = ", then ".join(region or "none" for _, region in seen.leaders)
    return plot.state(f"{fault}: {'; '.join(said)}", f"{len(seen.given)} numbers over time. Leader: {leaders}")


def _draw_leaders(axes: Axes, regions: Sequence[str], leaders: Sequence[tuple[float, str | None]], end: float) -> None:
    for (first, region), (last, _) in pairwise([*leaders, (end, None)]):
        colour = COLOURS[regions.index(region)] if region else "white"
        axes.axvspan(first, last, color=colour, alpha=0.35, linewidth=0)
        if last - first > 0.06 * end:
            axes.text((first + last) / 2, 0.5, region or "election", ha="center", va="center", fontsize=8)
    axes.set_yticks([0.5], ["leader"])
    axes.tick_params(left=False, bottom=False, labelsize=9)
    axes.spines[:].set_visible(False)
