"""Space-time diagrams: a line for each region, time to the right, an arrow for each write's way to another region.

`pghc.lab.plots.spacetime_layout` places the marks, and this module draws them.
"""

from bisect import bisect
from collections.abc import Iterable, Mapping, Sequence

from matplotlib.axes import Axes
from matplotlib.lines import Line2D

from pghc.lab.plots.base import Plot, bare, bridge, key, legend_below, shade
from pghc.lab.plots.colours import COLOURS, FAULT, GREY, HELD, RED
from pghc.lab.plots.labels import ABOVE, ABOVE_RIGHT, BELOW, cut_off, label
from pghc.lab.plots.spacetime_layout import (
    LOG_HEIGHT,
    NAME_LETTERS,
    Diagram,
    Fate,
    Path,
    Span,
    Write,
    lay_out,
    outcome_heading,
    with_replicas,
)
from pghc.lab.writes import Message, check_drawable, checked_writes


def spacetime(
    regions: Sequence[str],
    messages: Sequence[Message],
    offending: Iterable[str] | None = None,
    heading: str = "",
    ends: str = "the row arrives",
    cut: tuple[float, float] | None = None,
) -> Plot:
    """A space-time diagram that shows when each write was made and when it arrived in the other regions.

    ``offending``: labels to draw in red; by default the refused rows, else the first write that was seen before
    one of its causes, and that cause. ``ends``: what the end of an arrow means.
    ``cut``: from when to when the links of the refused rows were cut, in the milliseconds of the messages; it is
    shaded, and no row arrives during it. A cross marks a refused row, a hollow square one that waits behind it. The
    line of a row that never arrived breaks off. A bar along a region's line shows how long that region held a row back.
    A traced replica has a line of its own, below that of its region.
    """
    if offending is None:
        messages = list(messages)
        messages = checked_writes(messages, with_replicas(regions, messages))
    check_drawable(len(messages))
    cut_span = Span(*cut) if cut else None
    diagram = lay_out(regions, messages, held_back(messages), offending, cut_span)
    if diagram.has_held_rows:
        ends = "the row arrives"  # the arrow of a held row ends before the row is visible
    return _draw_diagram(diagram, len(messages), heading or diagram.heading, ends)


# Drawing

LOG = "ZooKeeper's log"

#: An arrow that bends early crosses the line in the middle after about this share of its time.
_EARLY_SHARE = 0.17

#: The beginning, the end and the name of a hold.
Hold = tuple[float, float, str]

#: The height of a row of holds. Two regions' lines are 1 apart.
_HOLD_ROW = 0.42


def replication(regions: Sequence[str], messages: Sequence[Message], holds: Iterable[Hold]) -> Plot:
    """The diagram of writes that may arrive in any order, so that only a refusal or a skip is red.

    ``holds`` are in the milliseconds of the messages.
    """
    check_drawable(len(messages))
    diagram = lay_out(regions, messages, {}, offending=[])
    spans = [(begin - diagram.begin_ms, end - diagram.begin_ms, name) for begin, end, name in holds]
    return _draw_diagram(diagram, len(messages), outcome_heading(messages), "the region applies it", spans)


def _draw_holds(axes: Axes, holds: Sequence[Hold]) -> None:
    """Draw each hold as a bar above the regions' lines, with its name on top. Holds with the same name share a row."""
    left, right = axes.get_xlim()
    holds = [(max(begin, left), end, name) for begin, end, name in holds if max(begin, left) < min(end, right)]
    names = list(dict.fromkeys(name for _begin, _end, name in holds))
    bottom, top = axes.get_ylim()
    for begin, end, name in holds:
        height = top + _HOLD_ROW * names.index(name)
        axes.barh(height, end - begin, 0.3 * _HOLD_ROW, begin, color=FAULT, edgecolor=GREY, linewidth=0.5)
        label(axes, name, (begin, height), ABOVE_RIGHT, letters=60)
    axes.set_ylim(bottom, top + _HOLD_ROW * len(names))


def _draw_diagram(diagram: Diagram, writes: int, heading: str, ends: str, holds: Sequence[Hold] = ()) -> Plot:
    lanes = diagram.heights
    if diagram.has_log:
        lanes = {LOG: LOG_HEIGHT} | lanes

    plot = Plot(9, 1.7 + 0.9 * len(lanes) + (0.4 if holds else 0))
    axes = plot.subplots()
    draw_lanes(axes, lanes)
    if diagram.cut is not None:
        shade(axes, [(*diagram.cut, "the links are cut")])
    marks = _marks_by_height(diagram)
    for each in diagram.writes:
        _draw_write(axes, each, marks)
    axes.set_yticks(list(lanes.values()), list(lanes))
    axes.set_ylim(-len(diagram.heights) + 0.35, max(lanes.values()) + 0.6)
    axes.set_xlim(-0.16 * diagram.width, 1.1 * diagram.width)  # no arrow reaches the labels in these margins
    _draw_holds(axes, holds)
    axes.set_xlabel("time in milliseconds")
    bare(axes)
    _draw_legend(plot, diagram, ends)
    alt = f"Space-time diagram of {writes} writes, seen where {ends}: {diagram.description}"
    return plot.state(heading, alt)


def draw_lanes(axes: Axes, lanes: dict[str, float]) -> None:
    for name, height in lanes.items():
        style = ":" if name == LOG else "-"
        axes.axhline(height, color=GREY, linewidth=1, linestyle=style, zorder=1)


def _draw_write(axes: Axes, placed: Write, marks: Mapping[float, Sequence[float]]) -> None:
    """Draw a write with its log entry, its paths to the other regions and its label."""
    colour = COLOURS[placed.region_index % len(COLOURS)]
    at, logged_at = placed.at, placed.logged_at
    if logged_at is not None:
        axes.plot([logged_at.x, at.x], [logged_at.y, at.y], color=colour, linewidth=0.8, linestyle=":")
        axes.plot(logged_at.x, logged_at.y, "D", color=colour, markersize=4)
    axes.plot(at.x, at.y, "o", color=colour, markersize=8, zorder=4)
    if placed.tag is not None:
        text = placed.tag.text.replace(" (", "\n(", 1)  # a row's values get a line of their own
        label(axes, text, at, BELOW if placed.tag.is_below else ABOVE, colour=colour, letters=18)
    for path in placed.paths:
        _draw_path(axes, path, placed, colour, early=_crosses_early(path, marks))


def _draw_path(axes: Axes, path: Path, placed: Write, region_colour: str, *, early: bool) -> None:
    colour, weight = (RED, 2.4) if path.is_wrong else (region_colour, 1.3)
    end = path.end
    if path.held_until is not None:
        _draw_wait(axes, placed.label, end.x, path.held_until, end.y, colour)
    if path.fate is Fate.SEEN:
        bridge(axes, path.start, end, colour, early=early, linewidth=weight, shrinkA=0, shrinkB=0)
    elif path.fate is Fate.REFUSED:
        bridge(axes, path.start, end, colour, early=early, linewidth=weight, shrinkA=0, shrinkB=0, arrowstyle="-")
        axes.plot(end.x, end.y, "X", markersize=10, color=RED, markeredgecolor=RED, zorder=5)
    elif path.fate is Fate.SKIPPED:
        bridge(axes, path.start, end, colour, early=early, linewidth=weight, shrinkA=0, shrinkB=0, arrowstyle="-")
        axes.plot(end.x, end.y, "v", markersize=10, color="white", markeredgecolor=RED, markeredgewidth=2, zorder=5)
    elif path.fate is Fate.BEHIND_REFUSED:
        _draw_line(axes, path, colour, weight, ":")
        axes.plot(end.x, end.y, "s", markersize=6, color="white", markeredgecolor=colour, zorder=5)
    else:
        _draw_line(axes, path, colour, weight, ":")
    if path.tag is not None:
        label(axes, path.tag.text, end, BELOW if path.tag.is_below else ABOVE, colour=colour, letters=16)


def _marks_by_height(diagram: Diagram) -> dict[float, list[float]]:
    """The x of each write and of each path's end, ascending."""
    marks: dict[float, list[float]] = {}
    for x, y in sorted(at for each in diagram.writes for at in (each.at, *(path.end for path in each.paths))):
        marks.setdefault(y, []).append(x)
    return marks


def _crosses_early(path: Path, marks: Mapping[float, Sequence[float]]) -> bool:
    """Whether an early crossing of another region's line keeps further from the marks there than a late one."""
    low, high = sorted([path.start.y, path.end.y])
    crossed = [line for height, line in marks.items() if low < height < high]

    def clearance(share: float) -> float:
        crossing = path.start.x + share * (path.end.x - path.start.x)
        places = [(line, bisect(line, crossing)) for line in crossed]
        nearest = [x for line, place in places for x in line[max(place - 1, 0) : place + 1]]
        return min((abs(x - crossing) for x in nearest), default=0.0)

    return clearance(_EARLY_SHARE) > clearance(1 - _EARLY_SHARE)


def _draw_line(axes: Axes, path: Path, colour: str, weight: float, style: str) -> None:
    start, end = path.start, path.end
    axes.plot([start.x, end.x], [start.y, end.y], color=colour, linewidth=weight, alpha=0.7, linestyle=style)


def _draw_legend(plot: Plot, diagram: Diagram, ends: str) -> None:
    """Explain only the marks that the diagram has."""
    keys = [key("a region writes a row", "o", size=8), key(f"at the tip, {ends}")]
    if diagram.has_log:
        keys.append(key("ZooKeeper gives it a number", "D", GREY, 5))
    if diagram.has_refusals:
        keys.append(key("refused, because its key is taken", "X", RED, 9))
    elif diagram.has_wrong_writes:
        keys.append(key("arrives in the wrong order", colour=RED, markeredgewidth=1))
    if diagram.has_skipped_rows:
        keys.append(key("skipped: it changes no row", "v", RED, 9, markerfacecolor="white", markeredgewidth=2))
    if diagram.has_rows_behind_refused:
        keys.append(key("waits behind a refused row", "s", size=6, markerfacecolor="white", markeredgewidth=1))
    if diagram.has_held_rows:
        keys.append(wait_key())
    legend_below(plot, handles=keys, ncols=3 if len(keys) == 3 else 2)


# The hold-back: a write arrives, waits, and is delivered

#: A busy server may need this long for a row that nothing holds back.
SHORTEST_MS = 50.0


def held_back(messages: Sequence[Message]) -> dict[tuple[str, str], float]:
    """The writes that a trigger held until an earlier write was there: by label and region, when they arrived."""
    held = {}
    for place, message in enumerate(messages):
        for region, arrived in message.arrived.items():
            if region in message.without_trigger:
                continue
            delivered = message.seen.get(region, arrived)
            earlier = [before.seen[region] for before in messages[:place] if region in before.seen]
            if any(arrived + SHORTEST_MS < moment <= delivered for moment in earlier):
                held[message.label, region] = arrived
    return held


def _draw_wait(axes: Axes, name: str, arrived: float, delivered: float, height: float, colour: str) -> None:
    """Draw a write's hold-back as a bar along a region's line, from its arrival to its delivery."""
    axes.plot([arrived, delivered], [height, height], color=HELD, linewidth=8, solid_capstyle="butt")
    axes.plot(arrived, height, "o", color="white", markeredgecolor=colour, markeredgewidth=1.5, markersize=8, zorder=4)
    text = f"{cut_off(name, NAME_LETTERS)} is held back for {delivered - arrived:,.0f} ms"
    label(axes, text, ((arrived + delivered) / 2, height), BELOW, colour=colour, letters=32)


def wait_key() -> Line2D:
    """The bar of `_draw_wait`, for a legend."""
    return Line2D([], [], color=HELD, linewidth=8, solid_capstyle="butt", label="has arrived, but is held back")
