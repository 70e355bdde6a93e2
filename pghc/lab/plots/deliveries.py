"""Runs of one conversation above each other: the way of each write to one region, and the table that it got.

Events are drawn in their measured order. A long wait is wider than a short one, but events keep a minimum distance,
because deliveries may be only a millisecond apart.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import chain, pairwise
from math import copysign, inf, nextafter

from matplotlib.axes import Axes
from matplotlib.lines import Line2D

from pghc.errors import BadInput
from pghc.lab.plots.base import Plot, arrow, bridge, check_panels, key, legend_below, title
from pghc.lab.plots.colours import COLOURS, FAULT, GREY, HELD, INK, PLAIN, RED
from pghc.lab.plots.labels import ABOVE, BELOW, FINE, Point, cut_off, label, points, write
from pghc.lab.plots.spacetime_diagrams import held_back, wait_key
from pghc.lab.plots.spacetime_layout import check_traced, with_replicas
from pghc.lab.writes import Message, check_drawable, checked_writes

#: The minimum distance after an event in the reading region and after a write, and the width that time adds in all.
STEP, WRITE_STEP, TIME_WIDTH = 1.0, 1.7, 6.0
#: The table of a run lists this many deliveries, and cuts off a label after this many letters.
_MOST_ROWS, _ROW_LETTERS = 12, 24


def deliveries(regions: Sequence[str], reader: str, runs: Mapping[str, Sequence[Message]], fault: str = "") -> Plot:
    """A figure of the order in which ``reader``, a region or a replica, delivered writes. Each run has a panel."""
    check_panels(runs, "db.writes(table)")
    runs = {name: list(writes) for name, writes in runs.items()}
    servers = with_replicas(regions, chain.from_iterable(runs.values()))
    runs = {name: checked_writes(writes, servers) for name, writes in runs.items()}
    if reader not in regions:
        runs = {name: _in_order_of_replay(writes, reader) for name, writes in runs.items()}
    lanes = [name for name in servers if name in (*regions, reader)]
    check_drawable(sum(map(len, runs.values())))
    if empty := [name for name, writes in runs.items() if not writes]:
        raise BadInput(f"the run {empty[0]!r} has no write", "Call db.trace(table) before you insert.")
    rows = min(max(map(len, runs.values())), _MOST_ROWS)
    plot = Plot(9, 1.2 + len(runs) * (0.7 + max(0.7 * len(lanes), 0.55 * rows)))
    panels = plot.subplots(len(runs), 2, squeeze=False, width_ratios=[2.8, 1])
    findings = []
    broken = []
    for (diagram, table), (name, writes) in zip(panels, runs.items(), strict=True):
        run = _DeliveryRun(regions, lanes, reader, writes, fault)
        run.draw_diagram(diagram)
        run.draw_table(table)
        title(diagram, f"{name}: {run.finding()}", RED if run.early else INK, letters=75)
        findings.append(f"{name}: {run.description()}")
        if run.early:
            broken.append(name)
    panels[-1][0].set_xlabel("time runs to the right, not to scale")
    keys = [key(f"written, or delivered in {reader}", "o", size=10), key(f"travels to {reader}")]
    keys.append(Line2D([], [], color=GREY, linestyle=":", label="from a cause to its effect"))
    keys.append(key("delivered before its cause", "o", RED, 10))
    keys.append(wait_key())
    if fault:
        keys.append(Line2D([], [], color=INK, linewidth=1, linestyle="--", label=f"waits for {reader}"))
    legend_below(plot, handles=keys, ncols=3)
    heading = f"{reader} delivers {'a' if broken else 'no'} write before its cause"
    if broken and len(runs) > 1:
        heading = f"In {len(broken)} of these {len(runs)} runs, {heading}"
    return plot.state(heading, "\n".join(findings))


def _in_order_of_replay(writes: Sequence[Message], replica: str) -> list[Message]:
    """The writes, with distinct times on the replica. One read may find several, which came in the primary's order."""
    check_traced(writes, [replica])
    shown = [each for each in writes if replica in each.seen]
    shown.sort(key=lambda each: (each.seen[replica], each.seen[each.source[replica]]))
    moved, previous = {}, -inf
    for each in shown:
        previous = max(each.seen[replica], nextafter(previous, inf))
        moved[each.label] = replace(each, seen={**each.seen, replica: previous})
    return [moved.get(each.label, each) for each in writes]


def _duration(ms: float) -> str:
    return f"{ms:.0f} ms" if ms < 1000 else f"{ms / 1000:.1f} s"


class _DeliveryRun:
    """Draws and describes how the writes of one run reached the region ``reader``.

    ``writes`` are in the order in which they were made, and are numbered in that order. ``lanes``: the regions, and
    ``reader`` if it is a replica.
    """

    def __init__(
        self, regions: Sequence[str], lanes: Sequence[str], reader: str, writes: Sequence[Message], fault: str
    ) -> None:
        self._fault = fault
        self._regions = regions
        self._lanes = lanes
        self._reader = reader
        self._writes = writes
        self.delivered = sorted((each for each in writes if reader in each.seen), key=lambda each: each.seen[reader])
        self.early = [each for each in self.delivered if self._lacks_a_cause(each)]
        self._held = {name: arrived for (name, region), arrived in held_back(writes).items() if region == reader}
        sent = [each.seen[each.origin] for each in writes]
        received = [*self._held.values(), *(each.seen[reader] for each in self.delivered)]
        moments = sorted({*sent, *received})
        self._x = dict.fromkeys(moments, 0.0)
        for before, moment in pairwise(moments):
            step = WRITE_STEP if before in sent and moment in sent else STEP
            self._x[moment] = self._x[before] + step + TIME_WIDTH * (moment - before) / (moments[-1] - moments[0])
        self._end = max(self._x.values(), default=0.0) + STEP
        self._first_arrival = self._x[min(received)] if received else self._end

    def finding(self) -> str:
        """The run's result for its title: a write before its cause, undelivered writes, or neither."""
        if self.early:
            return f"“{self.early[0].label}” is delivered before its cause"
        if missing := len(self._writes) - len(self.delivered):
            return f"{missing} of {len(self._writes)} writes are not delivered"
        return "each write is delivered after its causes"

    def description(self) -> str:
        """The panel in words: its finding, the order of delivery, and what each held-back write has waited for."""
        text = f"{self.finding()}, in the order {' / '.join(each.label for each in self.delivered)}"
        for name, arrived in self._held.items():
            awaited = next(each for each in self.delivered if each.seen[self._reader] > arrived)
            text += f" (“{name}” arrives before “{awaited.label}” is delivered, and is held back)"
        return text

    def draw_diagram(self, axes: Axes) -> None:
        for row in range(len(self._lanes)):
            axes.axhline(row, color=GREY, linewidth=1, zorder=1)
        if self._fault:
            row, back = self._lanes.index(self._reader), self._first_arrival - STEP
            axes.hlines(row, -1.5, back, color="white", linewidth=points(3), linestyle=(0, (2, 1)))
            ground = {"boxstyle": "round,pad=0.4", "color": FAULT}
            write(axes, self._fault, ((back - 1.5) / 2, row), (0, 0), ha="center", va="center", bbox=ground)
        for message in self._writes:
            sent = self._point(message.origin, message.seen[message.origin])
            self._draw_number(axes, message, sent, self._colour(message))
            label(axes, message.label, sent, ABOVE, letters=16)
            for cause in self._causes(message)[-1:]:
                arrow(axes, self._point(cause.origin, cause.seen[cause.origin]), sent, GREY, linestyle=":")
            if message in self.delivered and message.origin != self._reader:
                self._draw_way(axes, message, sent)
        axes.set_xlim(-1.5, self._end)
        axes.set_ylim(len(self._lanes) - 0.3, -0.75)
        axes.set_yticks(range(len(self._lanes)), self._lanes)
        axes.set_xticks([])
        axes.tick_params(left=False)
        axes.set_frame_on(False)

    def draw_table(self, axes: Axes) -> None:
        write(axes, f"Order in {self._reader}", (0, 0.4), (-8, 0), va="center", fontweight="bold")
        for row, message in enumerate(self.delivered[:_MOST_ROWS], 1):
            is_early = message in self.early
            self._draw_number(axes, message, (0, row), RED if is_early else self._colour(message))
            colour, weight = (RED, "bold") if is_early else (INK, "normal")
            write(
                axes, cut_off(message.label, _ROW_LETTERS), (0, row), (13, 0), colour=colour, va="center", weight=weight
            )
            arrived = self._held.get(message.label, message.seen[self._reader])
            times = []
            if not self._fault:  # otherwise this time says nothing about the link
                times.append(f"travels for {_duration(arrived - message.seen[message.origin])}")
            if message.label in self._held:
                times.append(f"is held back for {_duration(message.seen[self._reader] - arrived)}")
            write(axes, "\n".join(times), (0, row), (13, -7), FINE, PLAIN, va="top")
        axes.set_xlim(-0.15, 1)
        if more := len(self.delivered[_MOST_ROWS:]):
            axes.set_xlabel(f"and {more:,} more")
        axes.set_ylim(min(len(self.delivered), _MOST_ROWS) + 0.9, 0.1)
        axes.set(xticks=[], yticks=[], frame_on=False)

    def _draw_way(self, axes: Axes, message: Message, sent: Point) -> None:
        """Draw a write's arrow to the reading region, and a bar for any time that the write was held back."""
        colour, width = (RED, 2.2) if message in self.early else (self._colour(message), 1.1)
        arrived = delivered = self._point(self._reader, message.seen[self._reader])
        if message.label in self._held:
            arrived = self._point(self._reader, self._held[message.label])
            axes.hlines(arrived[1], arrived[0], delivered[0], color=HELD, linewidth=points(9))
            axes.plot(*arrived, "o", color="white", markeredgecolor=colour, markersize=7, zorder=4)
            label(axes, f"{self._writes.index(message) + 1} is held back", arrived, BELOW, FINE)
        if self._fault:
            sent = self._draw_wait_at_sender(axes, message, sent, arrived)
        bridge(axes, sent, arrived, colour, linewidth=width, shrinkA=0, shrinkB=8 if arrived == delivered else 3)
        self._draw_number(axes, message, delivered, colour)

    def _draw_wait_at_sender(self, axes: Axes, message: Message, sent: Point, arrived: Point) -> Point:
        """Draw a dashed track beside the sender's line, and return its end. A long arrow would suggest a slow link."""
        own = [each for each in self._writes if each.origin == message.origin]
        height = sent[1] + copysign(0.4 - 0.3 * own.index(message) / len(own), arrived[1] - sent[1])
        end = max(sent[0], arrived[0] - 0.7 * STEP)
        axes.plot([sent[0], sent[0], end], [sent[1], height, height], "--", color=self._colour(message), linewidth=1)
        return end, height

    def _draw_number(self, axes: Axes, message: Message, at: Point, colour: str) -> None:
        axes.plot(*at, "o", color=colour, markersize=15, zorder=4)
        number = str(self._writes.index(message) + 1)
        write(axes, number, at, (0, -1), FINE, "white", ha="center", va="center", fontweight="bold", zorder=5)

    def _causes(self, message: Message) -> list[Message]:
        """The writes that the region of ``message`` had delivered when it wrote."""
        return [each for each in self._writes if each.is_cause_of(message)]

    def _lacks_a_cause(self, message: Message) -> bool:
        delivered = message.seen[self._reader]
        return any(cause.seen.get(self._reader, inf) > delivered for cause in self._causes(message))

    def _point(self, region: str, moment: float) -> Point:
        return self._x[moment], self._lanes.index(region)

    def _colour(self, message: Message) -> str:
        return COLOURS[self._regions.index(message.origin) % len(COLOURS)]
