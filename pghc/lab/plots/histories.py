"""Histories of a register: a bar per call, and a dot at a moment at which the call can have taken effect."""

from collections.abc import Mapping, Sequence

from matplotlib.axes import Axes
from matplotlib.lines import Line2D

from pghc.lab.linearizability import Call, contradicting_reads, explanation, linearization
from pghc.lab.plots.base import Plot, bare, key, legend_below, title
from pghc.lab.plots.colours import INK, PLAIN, RED
from pghc.lab.plots.labels import ABOVE, FINE, label, write

#: By each time at which a call starts or ends, its place on the axis.
Places = dict[float, int]


def histories(named: Mapping[str, Sequence[Call]]) -> Plot:
    """A figure that shows whether each history of a register is linearizable.

    One panel per history. Starts and ends are in the order of time, not to scale.
    """
    all_calls = {name: [Call(*call) for call in history] for name, history in named.items()}
    heights = [0.7 + 0.5 * len(_clients(calls)) for calls in all_calls.values()]
    plot = Plot(9, 1.1 + sum(heights))
    panels = plot.subplots(len(heights), 1, squeeze=False, height_ratios=heights)[:, 0]
    verdicts = []
    descriptions = []
    for axes, (name, calls) in zip(panels, all_calls.items(), strict=True):
        order = linearization(calls)
        _draw(axes, calls, order)
        verdicts.append(order is not None)
        descriptions.append(f"{name}: {explanation(calls)}")
        title(axes, name)
    panels[-1].set_xlabel("time, not to scale; a bar leads from the start of a call to its end")
    keys = []
    if any(verdicts):
        keys.append(key("when each call can have taken effect, numbered in order", "o", size=10))
    if not all(verdicts):
        keys.append(Line2D([], [], color=RED, linewidth=7, label="reads that no order explains"))
    legend_below(plot, handles=keys, ncols=len(keys))
    return plot.state(_heading(verdicts), ". ".join(descriptions))


def _heading(verdicts: Sequence[bool]) -> str:
    if len(verdicts) == 1:
        return "The history is linearizable" if verdicts[0] else "The history is not linearizable"
    if all(verdicts):
        return "Each history is linearizable"
    wrong = verdicts.count(False)
    return f"{wrong} of the {len(verdicts)} histories {'is' if wrong == 1 else 'are'} not linearizable"


def _clients(calls: Sequence[Call]) -> list[str]:
    return sorted({call.client for call in calls}, key=lambda client: (isinstance(client, str), client))


def _draw(axes: Axes, calls: Sequence[Call], order: Sequence[Call] | None) -> None:
    clients = _clients(calls)
    times = {call.start for call in calls} | {call.end for call in calls}
    places = {time: place for place, time in enumerate(sorted(times))}
    wrong = contradicting_reads(calls) if order is None else []
    for call in calls:
        lane = clients.index(call.client)
        _draw_call(axes, call, places, -lane, RED if call in wrong else PLAIN)
    if order:
        heights = [-clients.index(call.client) for call in order]
        moments = _moments(order, places)
        axes.plot(moments, heights, "o", color=INK, markeredgecolor="white", markersize=16, zorder=4)
        for place, at in enumerate(zip(moments, heights, strict=True), 1):
            write(axes, str(place), at, (0, -1), FINE, "white", ha="center", va="center", zorder=5)
    axes.set_yticks([-lane for lane in range(len(clients))], clients)
    axes.set_ylim(0.5 - len(clients), 0.8)
    axes.set_xlim(-0.5, len(places) - 0.5)
    axes.set_xticks([])
    bare(axes)


def _draw_call(axes: Axes, call: Call, places: Places, height: int, colour: str) -> None:
    start, end = places[call.start], places[call.end]
    is_wrong = colour == RED
    style = "-" if call.is_answered else ":"
    width = 7 if is_wrong else 4
    axes.plot([start, end], [height, height], color=colour, linewidth=width, linestyle=style, solid_capstyle="butt")
    text = f"{call.kind}s {call.value!r}" + ("" if call.is_answered else ", no answer")
    ink, weight = (RED, "bold") if is_wrong else (INK, "normal")
    label(axes, text, ((start + end) / 2, height), ABOVE, colour=ink, fontweight=weight)


def _moments(order: Sequence[Call], places: Places) -> list[float]:
    """A rising moment inside each call's bar: halfway between its earliest and its latest possible one."""
    gap = 1 / (len(order) + 1)
    earliest = []
    moment = 0.0
    for call in order:
        moment = max(moment, places[call.start]) + gap
        earliest.append(moment)
    latest: list[float] = []
    moment = len(places)
    for call in reversed(order):
        moment = min(moment, places[call.end]) - gap
        latest.insert(0, moment)
    return [(early + late) / 2 for early, late in zip(earliest, latest, strict=True)]
