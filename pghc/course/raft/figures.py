"""The figures of Raft servers: their logs, with a panel for each moment, and their roles over time."""

from collections.abc import Mapping, Sequence
from itertools import groupby, pairwise
from math import inf
from textwrap import fill
from typing import Any, NamedTuple

from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.colors import LinearSegmentedColormap
from matplotlib.patches import Patch, Rectangle
from matplotlib.typing import ColorType

from pghc.course.raft.moments import Moment, RaftDelivery, RoleChange, ShownServer
from pghc.course.raft.state import RaftEntry
from pghc.lab.plots.base import Plot, arrow, bare, bridge, key, legend_below, title
from pghc.lab.plots.colours import FAULT, GREY, INK, PLAIN, RED, TERMS
from pghc.lab.plots.labels import ABOVE, BELOW, FINE, label, write

_SNAPSHOT = "#BBBBBBA0"  # a veil over the entries
#: Widths in inches: of the figure, and of the names to the left of the boxes.
_FIGURE, _NAMES = 9.0, 1.65
_LINE_INCHES = 0.17


class Sizes(NamedTuple):
    """The width of an entry's box and the height of a server's row in inches, and the limits of a figure.

    ``positions``: how many a panel shows. ``height``: of the figure.
    """

    box: float
    row: float
    positions: float = inf
    height: float = inf


ROOMY = Sizes(0.72, 0.47)
#: A simulated run may be long, and its figure must fit on two screens.
COMPACT = Sizes(0.62, 0.42, positions=6, height=16.0)


def draw_logs(moments: Sequence[Moment], heading: str, sizes: Sizes = ROOMY) -> Plot:
    """Draw the servers' logs, with a panel for each moment.

    If the moments need more than the height of ``sizes``, only the text alternative has all of them.
    """
    moments = [moment._replace(label=moment.label or str(number)) for number, moment in enumerate(moments, 1)]
    alt = " ".join(f"{moment.label}. {moment}" for moment in moments)
    width = int(min(max(len(server.log) for moment in moments for server in moment.servers), sizes.positions))
    columns = min(max(int(_FIGURE / (_NAMES + sizes.box * max(width, 1) + 0.3)), 1), len(moments))
    inches = _FIGURE / columns
    size = len(moments[0].servers)

    def row_heights(shown: Sequence[Moment]) -> list[float]:
        heights = []
        for first in range(0, len(shown), columns):
            lines = [len(_title(moment, inches).splitlines()) for moment in shown[first : first + columns]]
            heights.append(size * sizes.row + 0.35 + max(2, *lines) * _LINE_INCHES)
        return heights

    shown = list(moments)
    while 1.1 + sum(row_heights(shown)) > sizes.height and len(shown) > 2:
        shown.pop(_least_needed(shown))
    heights = row_heights(shown)
    plot = Plot(_FIGURE, 1.1 + sum(heights))
    panels = plot.subplots(len(heights), columns, squeeze=False).flatten()
    for axes in panels:
        axes.set_axis_off()
    left = -_NAMES / sizes.box
    tints = _tints(shown)
    for axes, moment in zip(panels, shown, strict=False):
        axes.set_xlim(left, max((inches - _NAMES) / sizes.box - 0.3, width + 0.1))
        axes.set_ylim(size - 0.4, -0.55)
        title(axes, _title(moment, inches), RED if moment.damage else INK)
        _draw_panel(axes, moment, left, _positions(moment, width), tints)
    _draw_legend(plot, shown)
    if len(shown) < len(moments):
        heading += f" ({len(shown)} of {len(moments)} panels; the trace has every step)"
    return plot.state(heading, alt)


def _title(moment: Moment, inches: float) -> str:
    parts = filter(None, [f"{moment.label}.  {moment.text}", moment.damage])
    return "\n".join(fill(part, int(11.3 * inches)) for part in parts)


def _tints(moments: Sequence[Moment]) -> dict[int, ColorType]:
    """A colour for each term that has an entry. A later term is darker."""
    terms = sorted({entry.term for moment in moments for server in moment.servers for entry in server.log})
    scale = LinearSegmentedColormap.from_list("terms", TERMS)
    return {term: scale(place / max(len(terms) - 1, 2)) for place, term in enumerate(terms)}


def _least_needed(moments: Sequence[Moment]) -> int:
    """The index of the moment to leave out: far from the damage, without an election, and at best without change."""
    marked = [index for index, moment in enumerate(moments) if moment.damage]
    needed = [*marked, len(moments) - 1]

    def worth(index: int) -> tuple[int, bool, bool, int]:
        """Rank a moment by how much the figure needs it. The lowest one is left out."""
        distance = min(abs(index - each) for each in needed)
        before = moments[index - 1].servers if index else ()
        now = moments[index].servers
        return max(2 - distance, 0), bool(_leaders(now) - _leaders(before)), now != before, -distance

    return min(range(len(moments)), key=worth)


def _leaders(servers: Sequence[ShownServer]) -> set[tuple[str, int]]:
    return {(server.name, server.term) for server in servers if server.role == "leader"}


def _positions(moment: Moment, count: int) -> range:
    """The positions that the panel shows: the last ones, unless a lost entry is further back."""
    longest = max(len(server.log) for server in moment.servers)
    first = min([max(longest - count + 1, 1), *(position for _, position in moment.lost)])
    return range(first, first + max(count, 1))


def _draw_legend(plot: Plot, moments: Sequence[Moment]) -> None:
    marks: list[Artist] = [
        Patch(facecolor="white", edgecolor=GREY, label="entry"),
        Patch(facecolor="white", edgecolor=INK, linewidth=2.2, label="entry that some server has committed"),
    ]
    if any(server.dropped for moment in moments for server in moment.servers):
        marks.append(Patch(color=_SNAPSHOT, label="replaced by a snapshot"))
    if any(moment.lost for moment in moments):
        meaning = "a committed entry should be here"
        marks.append(Patch(facecolor="white", edgecolor=RED, linewidth=2.2, linestyle="--", label=meaning))
    if any(moment.message for moment in moments):
        marks.append(key("a vote or a message"))
    legend_below(plot, handles=marks, ncols=3 if len(marks) == 3 else 2)


def _draw_panel(axes: Axes, moment: Moment, left: float, positions: range, tints: Mapping[int, ColorType]) -> None:
    if moment.damage:
        axes.add_patch(Rectangle((0, 0), 1, 1, transform=axes.transAxes, color=RED, alpha=0.09, linewidth=0, zorder=0))
    for row, server in enumerate(moment.servers):
        _draw_server_label(axes, left, row, server)
        axes.plot([-0.04, -0.04], [row - 0.42, row + 0.42], color=GREY, linewidth=0.8)
        if 0 < len(server.log) < positions[0]:
            write(axes, f"ends at position {len(server.log)}", (0, row), (5, 0), FINE, PLAIN, va="center")
        for position, entry in enumerate(server.log, 1):
            if position in positions:
                at = (positions.index(position), row)
                _draw_entry(axes, at, entry, tints[entry.term], committed=(position, entry) in moment.committed)
        if replaced := len([position for position in positions if position <= server.dropped]):
            axes.add_patch(Rectangle((0, row - 0.5), replaced, 1, color=_SNAPSHOT, linewidth=0, zorder=3.5))
    longest = max(len(server.log) for server in moment.servers)
    if longest > len(positions):
        note = f"positions {positions[0]} to {min(positions[-1], longest)} of {longest}"
        write(axes, note, (0.06, len(moment.servers) - 0.5), (0, -2), FINE, PLAIN, va="top")
    if moment.message:
        source, target = moment.message
        bend = f"arc3,rad={0.3 / (target - source)}"
        arrow(axes, (-0.15, source), (-0.15, target), INK, connectionstyle=bend, shrinkA=2, shrinkB=2)
    _draw_losses(axes, moment.lost, positions[0])


def _draw_losses(axes: Axes, lost: Sequence[tuple[int, int]], first: int) -> None:
    """Draw one frame around each run of neighbouring positions at which a server lacks a committed entry."""
    for _, run in groupby(enumerate(sorted(lost)), lambda each: (each[1][0], each[1][1] - each[0])):
        (row, position), *following = (place for _, place in run)
        frame = Rectangle((position - first, row - 0.49), 1 + len(following), 0.98, fill=False, zorder=4)
        frame.set(edgecolor=RED, linewidth=2.4, linestyle="--")
        axes.add_patch(frame)


def _draw_server_label(axes: Axes, left: float, row: int, server: ShownServer) -> None:
    colour = GREY if server.role == "dead" else INK
    weight = "bold" if server.role.startswith("leader") else "normal"
    write(axes, server.name, (left, row), (0, 2), colour=colour, fontweight=weight)
    if server.commit is not None:
        write(axes, f"commit = {server.commit}", (left, row), (15, 2), FINE, colour)
    elif server.vote:
        write(axes, f"voted for {server.vote}", (left, row), (15, 2), FINE, colour)
    write(axes, server.state, (left, row), (0, -9.5), FINE, colour)


def _draw_entry(axes: Axes, at: tuple[int, int], entry: RaftEntry, tint: ColorType, *, committed: bool) -> None:
    index, row = at
    middle = (index + 0.5, row)
    if not entry.request:
        write(axes, "snap-\nshot", middle, (0, 0), FINE, PLAIN, ha="center", va="center")
        return
    edge, width = (INK, 2.2) if committed else (GREY, 0.8)
    axes.add_patch(Rectangle((index + 0.05, row - 0.42), 0.9, 0.84, facecolor=tint, edgecolor=edge, linewidth=width))
    write(axes, entry.request, middle, (0, 2), FINE, ha="center")
    write(axes, f"term {entry.term}", middle, (0, -8.5), 8, ha="center")


# The roles of real servers, as a space-time diagram

#: By role, the height of its bar and its look. The heights tell the roles apart in black and white.
_BARS: dict[str, tuple[float, dict[str, Any]]] = {
    "follower": (0.07, {"facecolor": GREY}),
    "candidate": (0.2, {"facecolor": "white", "edgecolor": INK, "hatch": "////"}),
    "leader": (0.2, {"facecolor": TERMS[-1], "edgecolor": INK}),
    "killed": (0.2, {"facecolor": FAULT}),
}
#: A bar needs this share of the figure's width for its label.
_LABELLED_SHARE = 0.13


class _RoleSpan(NamedTuple):
    """The time in which a server had one role and term, in milliseconds."""

    server: str
    role: str
    term: int
    start: float
    end: float


def draw_roles(
    names: Sequence[str], changes: Sequence[RoleChange], deliveries: Sequence[RaftDelivery], start: float, end: float
) -> Plot:
    """The servers' roles between these two times, with the messages of the leaders and of the elections."""
    spans = _spans(names, changes, start, end)
    width = 1000 * (end - start)
    heights = {name: -row for row, name in enumerate(names)}
    plot = Plot(9, 1.8 + 0.95 * len(names))
    axes = plot.subplots()
    for span in spans:
        _draw_span(axes, span, heights[span.server], width, is_lowest=span.server == names[-1])
    for delivery in deliveries:
        if delivery.sent >= start and delivery.sender in names and delivery.receiver in names:
            sent, arrived = 1000 * (delivery.sent - start), 1000 * (delivery.arrived - start)
            ends = (sent, heights[delivery.sender]), (arrived, heights[delivery.receiver])
            sender_role = _role_at(spans, delivery.sender, sent)
            if sender_role == "leader":
                bridge(axes, *ends, GREY, linewidth=0.9, shrinkA=6, shrinkB=2)
            elif "candidate" in (sender_role, _role_at(spans, delivery.receiver, arrived)):
                _draw_election_message(axes, delivery.kind, *ends, is_question=sender_role == "candidate")
    axes.set_yticks(list(heights.values()), list(heights))
    axes.set_ylim(-len(names) + 0.4, 0.6)
    axes.set_xlim(0, width)
    axes.set_xlabel("time in milliseconds")
    bare(axes)
    keys = [Patch(label=role, **look) for role, (_, look) in _BARS.items() if any(span.role == role for span in spans)]
    messages = [key("a leader's message (replies not shown)", colour=GREY), key("a message of an election")]
    legend_below(plot, handles=[*keys, *messages], ncols=3)
    lives = [f"{name}: {', then '.join(_label(span) for span in spans if span.server == name)}" for name in names]
    return plot.state(_heading(spans), f"Space-time diagram of the roles. {'. '.join(lives)}")


def _spans(names: Sequence[str], changes: Sequence[RoleChange], start: float, end: float) -> list[_RoleSpan]:
    spans = []
    for name in names:
        own = sorted(change for change in changes if change.server == name)
        for change, following in pairwise([*own, RoleChange(end, name, "", 0)]):
            if following.time > start:
                times = 1000 * max(change.time - start, 0), 1000 * (following.time - start)
                spans.append(_RoleSpan(name, change.role, change.term, *times))
    return spans


def _role_at(spans: Sequence[_RoleSpan], server: str, time: float) -> str:
    return next((span.role for span in spans if span.server == server and span.start <= time < span.end), "")


def _label(span: _RoleSpan) -> str:
    return span.role if span.role == "killed" else f"{span.role}, term {span.term}"


def _draw_span(axes: Axes, span: _RoleSpan, height: float, width: float, *, is_lowest: bool) -> None:
    """Draw a role's bar. The lowest line has its labels below, where no arrow crosses them."""
    thickness, look = _BARS.get(span.role, _BARS["follower"])
    axes.barh(height, span.end - span.start, thickness, span.start, linewidth=0.8, zorder=2, **look)
    if span.start > 0:
        axes.plot([span.start] * 2, [height - 0.1, height + 0.1], color=INK, linewidth=1, zorder=3)
    if span.role != "candidate" and span.end - span.start > _LABELLED_SHARE * width:
        label(axes, _label(span), ((span.start + span.end) / 2, height), BELOW if is_lowest else ABOVE)


def _draw_election_message(
    axes: Axes, kind: str, start: tuple[float, float], end: tuple[float, float], *, is_question: bool
) -> None:
    """Draw an arrow with its kind. A reply has its label where it begins, away from the new leader's messages."""
    bridge(axes, start, end, INK, linewidth=1.6, shrinkA=2, shrinkB=2)
    if is_question:
        label(axes, f"“{kind}”", ((start[0] + end[0]) / 2, (start[1] + end[1]) / 2), (-1, 0))
    else:
        label(axes, f"“{kind}”", start, BELOW if end[1] > start[1] else ABOVE)


def _heading(spans: Sequence[_RoleSpan]) -> str:
    winners = [span for span in spans if span.role == "leader" and span.start > 0]
    if not winners:
        return "No server has won an election in this time"
    last = max(winners, key=lambda span: span.start)
    return f"{last.server} becomes a candidate, and then the leader of term {last.term}"
