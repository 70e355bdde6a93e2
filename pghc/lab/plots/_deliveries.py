"""Runs of one conversation above each other: the way of each write to one region, and the table that it got.

Events are drawn in their measured order, at equal distances. A reader's pause between two cells takes minutes, and a
delivery takes a millisecond, so no time scale could show both.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from matplotlib.axes import Axes
from matplotlib.lines import Line2D

from pghc.lab.colours import COLOURS, GREY, INK, RED
from pghc.lab.plots._hold_back import held_back, wait_keys
from pghc.lab.plots._marks import Point, arrow, legend_below, write
from pghc.lab.plots.base import HALO, SHADES, Plot
from pghc.lab.writes import Message

#: Empty columns before the first arrival. With them, the arrows pass by the later writes.
GAP = 3


def deliveries(regions: Sequence[str], reader: str, runs: Mapping[str, Sequence[Message]]) -> Plot:
    """A figure of the order in which the region ``reader`` delivered writes, with one panel per named run."""
    plot = Plot(9, 0.7 + len(runs) * (0.7 + 0.55 * len(regions)))
    panels = plot.subplots(len(runs), 2, squeeze=False, width_ratios=[3.6, 1])
    findings = []
    for (diagram, table), (name, writes) in zip(panels, runs.items(), strict=True):
        run = _DeliveryRun(regions, reader, writes)
        run.draw_diagram(diagram)
        run.draw_table(table)
        diagram.set_title(f"{name}: {run.finding()}", loc="left", fontsize=11, color=RED if run.early else INK)
        findings.append(f"{name}: {run.description()}")
    panels[-1][0].set_xlabel("later events are further right, not to scale", fontsize=8)
    keys = [*wait_keys(), (Line2D([], [], marker="o", color=RED, linestyle="none"), "delivered before its cause")]
    keys.append((Line2D([], [], color=GREY, linestyle=":"), "cause"))
    legend_below(plot, handles=[mark for mark, _ in keys], labels=[text for _, text in keys], ncols=len(keys))
    return plot.state(f"The order of delivery in {reader}", "\n".join(findings))


class _DeliveryRun:
    """Draws and describes how the writes of one run reached the region ``reader``.

    ``writes`` are in the order in which they were made, and are numbered in that order.
    """

    def __init__(self, regions: Sequence[str], reader: str, writes: Sequence[Message]) -> None:
        self._regions = regions
        self._reader = reader
        self._writes = writes
        self.delivered = sorted((each for each in writes if reader in each.seen), key=lambda each: each.seen[reader])
        self.early = [each for each in self.delivered if self._lacks_a_cause(each)]
        self._held = {label: arrived for (label, region), arrived in held_back(writes).items() if region == reader}
        sent = [each.seen[each.origin] for each in writes]
        received = [*self._held.values(), *(each.seen[reader] for each in self.delivered)]
        self._moments = sorted({*sent, *received})
        self._first_arrival = self._moments.index(min(received)) if received else len(self._moments)

    def finding(self) -> str:
        """The run's result for its title: a write before its cause, undelivered writes, or neither."""
        if self.early:
            return f"“{self.early[0].label}” is delivered before its cause"
        if missing := len(self._writes) - len(self.delivered):
            return f"{missing} of {len(self._writes)} writes are not delivered"
        return "each write is delivered after its causes" if self._writes else "nothing was written"

    def description(self) -> str:
        """The panel in words: its finding, the order of delivery, and what each held-back write has waited for."""
        text = f"{self.finding()}, in the order {' / '.join(each.label for each in self.delivered)}"
        for label, arrived in self._held.items():
            awaited = next(each for each in self.delivered if each.seen[self._reader] > arrived)
            text += f" (“{label}” arrives before “{awaited.label}” is delivered, and is held back)"
        return text

    def draw_diagram(self, axes: Axes) -> None:
        for row in range(len(self._regions)):
            axes.axhline(row, color=GREY, linewidth=1, zorder=1)
        row = self._regions.index(self._reader)
        axes.hlines(row, -1.5, self._first_arrival + GAP - 1, color=SHADES[0], linewidth=18)
        write(axes, "nothing is delivered yet", (-1.3, row), (0, 0), 9, va="center")
        for message in self._writes:
            sent = self._point(message.origin, message.seen[message.origin])
            self._draw_number(axes, message, sent, self._colour(message))
            offset = (0, 11) if message.origin == self._regions[0] else (-12, -26)  # away from the arrows
            write(axes, message.label, sent, offset, 9, ha="center", path_effects=HALO, zorder=5)
            for cause in self._causes(message)[-1:]:
                arrow(axes, self._point(cause.origin, cause.seen[cause.origin]), sent, GREY, linestyle=":")
            if message in self.delivered and message.origin != self._reader:
                self._draw_way(axes, message, sent)
        axes.set_xlim(-1.5, len(self._moments) + GAP - 0.5)
        axes.set_ylim(len(self._regions) - 0.4, -0.7)
        axes.set_yticks(range(len(self._regions)), self._regions)
        axes.set_xticks([])
        axes.tick_params(left=False, labelsize=9)
        axes.set_frame_on(False)

    def draw_table(self, axes: Axes) -> None:
        write(axes, f"The table in {self._reader}", (0, 0), (-8, 0), 9, va="center", fontweight="bold")
        for row, message in enumerate(self.delivered, 1):
            is_early = message in self.early
            self._draw_number(axes, message, (0, row), RED if is_early else self._colour(message))
            colour, weight = (RED, "bold") if is_early else (INK, "normal")
            write(axes, message.label, (0, row), (13, 0), 10, colour, va="center", fontweight=weight)
        axes.set_xlim(-0.15, 1)
        axes.set_ylim(len(self.delivered) + 0.8, -0.6)
        axes.set_axis_off()

    def _draw_way(self, axes: Axes, message: Message, sent: Point) -> None:
        """Draw a write's arrow to the reading region, and a bar for any time that the write was held back."""
        colour, width = (RED, 2.2) if message in self.early else (self._colour(message), 1.1)
        arrived = delivered = self._point(self._reader, message.seen[self._reader])
        if message.label in self._held:
            arrived = self._point(self._reader, self._held[message.label])
            axes.hlines(arrived[1], arrived[0], delivered[0], color=colour, linewidth=9, alpha=0.35)
            self._draw_number(axes, message, arrived, colour, hollow=True)
            write(axes, "held back", arrived, (-8, -12), 9, colour, va="top")
        arrow(axes, sent, arrived, colour, linewidth=width)
        self._draw_number(axes, message, delivered, colour)

    def _draw_number(self, axes: Axes, message: Message, at: Point, colour: str, *, hollow: bool = False) -> None:
        ground, ink = ("white", colour) if hollow else (colour, "white")
        axes.plot(*at, "o", color=ground, markeredgecolor=colour, markersize=15, zorder=4)
        number = str(self._writes.index(message) + 1)
        write(axes, number, at, (0, -1), 9, ink, ha="center", va="center", fontweight="bold", zorder=5)

    def _causes(self, message: Message) -> list[Message]:
        """The writes that the region of ``message`` had delivered when it wrote."""
        written = message.seen[message.origin]
        return [each for each in self._writes if each.seen.get(message.origin, written) < written]

    def _lacks_a_cause(self, message: Message) -> bool:
        before = self.delivered[: self.delivered.index(message)]
        return any(cause not in before for cause in self._causes(message))

    def _point(self, region: str, moment: float) -> Point:
        column = self._moments.index(moment)
        return column if column < self._first_arrival else column + GAP, self._regions.index(region)

    def _colour(self, message: Message) -> str:
        return COLOURS[self._regions.index(message.origin) % len(COLOURS)]
