"""Judged histories: a bar per call, and the reads that break a promise in red."""

import math
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from matplotlib.axes import Axes
from matplotlib.lines import Line2D

from pghc.lab.consistency.lists_and_sets import GUARANTEES
from pghc.lab.consistency.operations import Operation, span, told_about
from pghc.lab.consistency.orders import MODELS
from pghc.lab.consistency.verdict import Promises, telling
from pghc.lab.plots.base import Plot, bare, check_panels, legend_below, title
from pghc.lab.plots.colours import INK, PLAIN, RED
from pghc.lab.plots.labels import ABOVE, BELOW, label

#: With more bars in a panel, their labels would overlap.
MOST_BARS = 12


class _Bar(NamedTuple):
    """An operation's bar, from the column of its call to that of its answer. ``fault`` is empty if it is right."""

    operation: Operation
    label: str
    lane_index: int
    start: int
    end: int
    fault: str


def calls(judged: Mapping[str, Promises], heading: str = "") -> Plot:
    """A figure with one panel per history, one line per process, and one bar from each call to its answer.

    Calls and answers are in order of time, not to scale. The title of a panel names the strongest promise that the
    history kept. Red reads contradict the next stronger one, or a session guarantee that the title names, and a
    note below each says which. Every stale read of a list or a set is red, too. A history of more than 12 operations is
    cut down to those of its `Kept.why_no_more`, or else to its beginning.
    """
    check_panels(judged, "decide(operations)", Promises)
    drawn = {name: _excerpt(kept) for name, kept in judged.items()}
    lanes = sorted({each.process for operations in drawn.values() for each in operations}, key=str)
    plot = Plot(9, 1.3 + len(judged) * (0.45 + 0.6 * len(lanes)))
    panels = plot.subplots(len(judged), 1, squeeze=False)[:, 0]
    for axes, (name, kept) in zip(panels, judged.items(), strict=True):
        _draw_panel(axes, _bars(kept, drawn[name], lanes), lanes)
        title(axes, _panel_title(name, kept, len(drawn[name])))
    panels[-1].set_xlabel("time runs to the right, not to scale; a bar leads from a call to its answer")
    if any(kept.why_no_more for kept in judged.values()):
        or_lost = ", or a lost write" if any(kept.lost for kept in judged.values()) else ""
        red = Line2D([], [], color=RED, linewidth=5, label=f"a read that breaks a guarantee{or_lost}")
        legend_below(plot, handles=[red])
    description = " ".join(f"{name}: {_in_one_line(kept)}" for name, kept in judged.items())
    alt = f"Calls and answers in the order of time, what contradicts in red. {description}"
    return plot.state(heading or _calls_heading(judged), alt)


def _in_one_line(kept: Promises) -> str:
    return f"{kept.heading}. {kept.why_no_more.explanation}." if kept.why_no_more else f"{kept.heading}."


def _excerpt(kept: Promises) -> Sequence[Operation]:
    """The operations to draw. Those of a contradiction come with the writes of its values."""
    why = kept.why_no_more
    if len(kept.operations) <= MOST_BARS or why is None:
        return kept.operations[:MOST_BARS]
    values, those = set(why.values), telling(why.operations, MOST_BARS)
    writes = [each for each in kept.operations if each.op != "read" and each.values[0] in values and each not in those]
    return sorted([*those, *writes][:MOST_BARS], key=span)


def _panel_title(name: str, kept: Promises, drawn: int) -> str:
    text = f"{name}: {kept.summary}"
    if kept.why_no_more and kept.strongest in MODELS and not (kept.loss and kept.loss.is_harm):
        text += f", not {kept.why_no_more.promise}"
    if drawn < len(kept.operations):
        text += f" ({drawn} of {len(kept.operations):,} operations are drawn)"
    return text


def _calls_heading(judged: Mapping[str, Promises]) -> str:
    linearizable = [name for name, kept in judged.items() if kept.strongest == "linearizable"]
    if unknown := [name for name, kept in judged.items() if "linearizable" in kept.unknown]:
        return f"It is unknown whether “{unknown[0]}” is linearizable"
    if not linearizable:
        return "No history is linearizable"
    if len(linearizable) == len(judged):
        return "Every history is linearizable"
    if len(linearizable) == 1:
        return f"Only the history with “{linearizable[0]}” is linearizable"
    return f"{len(linearizable)} of {len(judged)} histories are linearizable"


def _broken_promises(kept: Promises) -> dict[Operation, list[str]]:
    """For each read at fault, what it breaks. The writes and reads that it contradicts are not at fault."""
    broken: dict[Operation, list[str]] = {}
    if kept.strongest not in MODELS:
        for name in GUARANTEES:
            if name in kept.broken:
                broken.setdefault(kept.broken[name].operations[-1], []).append(f"breaks “{name}”")
    why = kept.why_no_more
    if why and not broken.keys() & set(why.operations):
        reads = [each for each in why.operations if each.op == "read"]
        goes_back = not why.anomaly and len(reads) == 2 and reads[0].before(reads[1])
        at_fault = reads[-1:] if why.anomaly == "stale read" or goes_back else reads
        broken |= {
            read: ["final, lacks a write" if why.anomaly == "lost write" else f"not {why.promise}"] for read in at_fault
        }
    return broken


def _bars(kept: Promises, operations: Sequence[Operation], lanes: Sequence[str]) -> list[_Bar]:
    """The bars of one history. Each distinct time has a column, and a call without an answer ends in the last."""
    starts = [operation.invoked for operation in operations]
    ends = [math.inf if operation.answered is None else operation.answered for operation in operations]
    times = sorted({*starts, *ends})
    columns = {time: column for column, time in enumerate(times)}
    broken = _broken_promises(kept)
    values = kept.why_no_more.values if kept.why_no_more else ()
    bars = []
    for operation, start, end in zip(operations, starts, ends, strict=True):
        lane_index = lanes.index(operation.process)
        is_stale = kept.kind != "register" and _is_stale(operation, operations)
        faults = ["stale"] if is_stale and not kept.lost else []
        faults += ["lost"] if operation in kept.lost_writes else broken.get(operation, [])
        text = f"{operation.op}s {told_about(operation, values)}"
        bars.append(_Bar(operation, text, lane_index, columns[start], columns[end], ", ".join(faults)))
    return bars


def _is_stale(call: Operation, history: Sequence[Operation]) -> bool:
    """Whether the call is a read that misses a write which had ended before it began."""
    finished = [other for other in history if other.op != "read" and other.before(call)]
    return call.op == "read" and not all(map(call.shows, finished))


def _draw_panel(axes: Axes, bars: Sequence[_Bar], lanes: Sequence[str]) -> None:
    columns: set[int] = set()
    for bar in bars:
        _draw_bar(axes, bar)
        columns.update((bar.start, bar.end))
    axes.set_yticks([-index for index in range(len(lanes))], list(lanes))
    axes.set_ylim(-len(lanes) + 0.35, 0.6)
    axes.set_xlim(-0.5, len(columns))
    axes.set_xticks([])
    bare(axes)


def _draw_bar(axes: Axes, bar: _Bar) -> None:
    height = -bar.lane_index
    colour, width, tick_width = (RED, 5, 2) if bar.fault else (PLAIN, 3, 1)
    axes.plot(
        [bar.start, bar.end],
        [height, height],
        color=colour,
        linewidth=width,
        linestyle=":" if bar.operation.answered is None else "-",
        solid_capstyle="butt",
        marker="|",
        markersize=9,
        markeredgewidth=tick_width,
    )
    ink, weight = (RED, "bold") if bar.fault else (INK, "normal")
    middle = ((bar.start + bar.end) / 2, height)
    label(axes, bar.label, middle, ABOVE, colour=ink, fontweight=weight)
    if bar.fault:
        label(axes, bar.fault, middle, BELOW, colour=RED, fontstyle="italic", letters=34)
