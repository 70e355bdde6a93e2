"""The appends of runs over time, by region, below the faults that they met."""

from bisect import bisect_right
from collections.abc import Sequence
from typing import NamedTuple

from matplotlib.axes import Axes
from matplotlib.ticker import MaxNLocator

from pghc.host.wording import capitalized, listed
from pghc.lab.plots.base import Plot, bare, colour_of, legend_below, title
from pghc.lab.plots.colours import FAULT, GREY, INK, RED, STYLES
from pghc.lab.plots.labels import FINE, write
from pghc.lab.runs.fault_log import Fault
from pghc.lab.runs.results import Run

#: More faults than this are shaded, but not named.
MOST_LABELS = 40
_CROSS = "last append of a silent region"
_DOT = "first append after all repairs"
_BAR = "a fault, until its repair has finished"
#: Points of one line. A screen shows no more.
_POINTS = 2000
#: In inches: the figure's width, the least width of a panel, a panel's height, a line of labels, and a letter.
_WIDTH, _PANEL_WIDTH, _PANEL_HEIGHT, _LANE, _LETTER = 9.0, 7.8, 1.7, 0.23, 0.074


class _Label(NamedTuple):
    """The place of a fault's name: its line, and the second at which it begins."""

    fault: Fault
    lane: int
    start: float


def appends(runs: Sequence[tuple[str, Run]], regions: Sequence[str] = ()) -> Plot:
    """A panel for each (name, run) with each region's appends so far, and with the faults shaded.

    ``regions``: in the order of their colours. Default: those of the runs.
    """
    regions = list(dict.fromkeys([*regions, *(region for _, run in runs for region in run.over_time)]))
    seconds = 1.02 * max((end for _, run in runs for end in run.stopped.values()), default=1.0)
    labels = [_place_labels(run.faults, seconds) for _, run in runs]
    lanes = [max((label.lane + 1 for label in each), default=0) for each in labels]
    heights = [_PANEL_HEIGHT + _LANE * each for each in lanes] or [_PANEL_HEIGHT]
    plot = Plot(_WIDTH, 1.3 + sum(height + 0.55 for height in heights))
    panels = plot.subplots(len(heights), sharex=True, squeeze=False, height_ratios=heights)[:, 0]
    most = max((len(made.times) for _, run in runs for made in run.over_time.values()), default=0)
    for axes, (name, run), placed, height in zip(panels, runs, labels, heights, strict=False):
        _draw_appends(axes, run, regions, max(most, 1), _PANEL_HEIGHT / height)
        _draw_faults(axes, run.faults, placed, seconds, _LANE / height)
        colour = RED if run.progress.live is False or run.verdict.valid is False else INK
        title(axes, _summary(name, run), colour)
    panels[-1].set_xlim(0, seconds)
    panels[-1].set_xlabel("seconds")
    lines = {line.get_label(): line for axes in panels for line in axes.get_legend_handles_labels()[0]}
    if lines:
        names = (*regions, _CROSS, _DOT, _BAR)
        legend_below(plot, handles=[lines[name] for name in names if name in lines], ncols=3)
    return plot.state(_conclusion(runs), " ".join(_in_words(name, run) for name, run in runs))


def _draw_appends(axes: Axes, run: Run, regions: Sequence[str], most: int, share: float) -> None:
    """One rising line per region, with a cross where it fell silent. ``most`` appends fill ``share`` of the panel."""
    for region, made in run.over_time.items():
        total = len(made.times)
        counts = [*range(1, total + 1, total // _POINTS + 1), total] if total else []
        times = [0.0, *(made.times[count - 1] for count in counts), made.stopped]
        style = STYLES[regions.index(region) % len(STYLES)]
        colour = colour_of(region, regions)
        axes.step(times, [0, *counts, total], where="post", color=colour, linestyle=style, linewidth=1.8, label=region)
        if region in run.progress.silent:
            mark = RED if run.progress.live is False else GREY
            axes.plot(made.last, total, "X", color=mark, markersize=8, label=_CROSS, clip_on=False, zorder=4)
        before = bisect_right(made.times, run.faults.last_repair)
        if run.faults.last_repair and before < total:
            axes.plot(made.times[before], before + 1, "o", color=INK, fillstyle="none", label=_DOT, zorder=4)
    axes.set_yticks([tick for tick in MaxNLocator(4, integer=True).tick_values(0, most) if tick <= 1.08 * most])
    axes.set_ylim(-0.05 * most, 1.08 * most / share)
    axes.set_ylabel("appends so far", y=share / 2)
    bare(axes, left=True)


def _place_labels(faults: Sequence[Fault], seconds: float) -> list[_Label]:
    """Put each fault on the first line that has room for its bar and its name."""
    if len(faults) > MOST_LABELS:
        return []
    labels = []
    taken: list[float] = []  # by line, up to which second
    for fault in faults:
        if fault.begin > seconds:
            continue
        width = (len(fault.name) + 2) * _LETTER * seconds / _PANEL_WIDTH
        start = max(min(fault.begin, seconds - width), 0.0)
        lane = next((lane for lane, end in enumerate(taken) if end <= start), len(taken))
        taken[lane : lane + 1] = [max(start + width, fault.end + seconds / 100)]
        labels.append(_Label(fault, lane, start))
    return labels


def _draw_faults(axes: Axes, faults: Sequence[Fault], labels: Sequence[_Label], seconds: float, lane: float) -> None:
    """Shade the faults, and draw a bar below each name. ``lane``: a line's share of the panel's height."""
    across = axes.get_xaxis_transform()

    def span(fault: Fault) -> tuple[float, float]:
        return fault.begin, max(min(fault.end, seconds) - fault.begin, seconds / 300)  # an instant must show, too

    axes.broken_barh(list(map(span, faults)), (0, 1), transform=across, color=FAULT, alpha=0.6, linewidth=0, zorder=0)
    for label in labels:
        bottom = 1 - lane * (label.lane + 1)
        axes.broken_barh([span(label.fault)], (bottom, lane / 7), transform=across, color=GREY, linewidth=0, label=_BAR)
        write(axes, label.fault.name, (label.start, bottom), (1, 5), FINE, xycoords=across)


def _summary(name: str, run: Run) -> str:
    return f"{name}: {run.verdict.word}. {run.progress}"


def _in_words(name: str, run: Run) -> str:
    """One panel, for the figure's description."""
    counts = ", ".join(f"{region} {len(made.times):,}" for region, made in run.over_time.items())
    faults = "; ".join(f"{fault.name} at {fault.begin:.1f} s" for fault in run.faults[:MOST_LABELS])
    more = f"; and {len(run.faults) - MOST_LABELS:,} more" if len(run.faults) > MOST_LABELS else ""
    return f"{_summary(name, run)} Appends: {counts}. Faults: {faults or 'none'}{more}."


def _conclusion(runs: Sequence[tuple[str, Run]]) -> str:
    """Which runs made progress and which did not."""
    names: dict[bool | None, list[str]] = {True: [], False: [], None: []}
    for name, run in runs:
        names[run.progress.live].append(name if run.verdict.valid is not False else f"{name} (invalid)")
    has_faults = all(run.faults.last_repair for _, run in runs if run.progress)
    sentences = {
        False: f"{listed(names[False])} stalled",
        True: f"{listed(names[True])} made appends {'after the last fault' if has_faults else 'until the end'}",
        None: f"the progress of {listed(names[None])} is unknown",
    }
    heading = "; ".join(sentence for live, sentence in sentences.items() if names[live]) or "There is no run"
    return heading if names[True] or names[False] else capitalized(heading)
