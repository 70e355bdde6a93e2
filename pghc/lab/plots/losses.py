"""A lost primary: where its last entries were at each moment."""

from collections.abc import Mapping, Sequence

from matplotlib.axes import Axes

from pghc.app.histories.verdict import few
from pghc.lab.plots.base import Plot, bare
from pghc.lab.plots.colours import COLOURS, GREY, INK, RED
from pghc.lab.plots.labels import write
from pghc.lab.writes import Message

#: The height of each lane.
OLD_PRIMARY = 2
LOG = 1
NEW_PRIMARY = 0
BAR_HEIGHT = 0.4


def comeback(
    regions: Sequence[str],
    region: str,
    written: Sequence[Message],
    returned: Mapping[str, float],
    lost: float,
    succeeded: float,
    heading: str = "",
) -> Plot:
    """When a lost primary of ``region``, the log and the new primary each had the ``written`` entries.

    ``returned``: by label; an entry that is missing never came back. ``lost``: when the primary was lost.
    ``succeeded``: when the term of its successor began. All times are milliseconds of one clock.
    """

    def at(when: float) -> float:
        """Convert a time in milliseconds to seconds since the loss of the primary."""
        return (when - lost) / 1000

    colour = COLOURS[list(regions).index(region) % len(COLOURS)]
    had = {message.label: at(message.seen[region]) for message in written}
    logged = {message.label: at(message.logged) for message in written if message.logged is not None}
    back = {label: at(returned[label]) for label in had if label in returned}
    late = [seconds for seconds in back.values() if seconds > 0]
    missing = [label for label in had if label not in back]
    first = min([0.0, *had.values(), *logged.values()])
    last = max([at(succeeded), *back.values()])
    end = last + 0.3 * (last - first)

    plot = Plot(9, 3.4)
    axes = plot.subplots()
    _draw_bar(axes, OLD_PRIMARY, had, 0, colour)
    _draw_bar(axes, LOG, logged, end, GREY)
    _draw_bar(axes, NEW_PRIMARY, back, end, colour)
    axes.plot(0, OLD_PRIMARY, "X", color=INK, markersize=14)
    _draw_note(axes, "lost with its disk", 0, OLD_PRIMARY, points=12)
    promoted = at(succeeded)
    axes.plot([promoted, promoted], [NEW_PRIMARY - BAR_HEIGHT, NEW_PRIMARY + BAR_HEIGHT / 2], color=INK)
    _draw_note(axes, "promoted", promoted, NEW_PRIMARY - BAR_HEIGHT, points=-4)
    if late:
        arrow = {"arrowstyle": "-|>", "color": INK, "linewidth": 1.5}
        axes.annotate(
            "", (min(late), NEW_PRIMARY + BAR_HEIGHT / 2), (min(late), LOG - BAR_HEIGHT / 2), arrowprops=arrow
        )
        _draw_note(axes, "applies the log", min(late), (LOG + NEW_PRIMARY) / 2, points=8)
    if missing:
        _draw_note(axes, f"never back: {', '.join(few(missing))}", first, NEW_PRIMARY, points=4, colour=RED)
    axes.set_yticks([OLD_PRIMARY, LOG, NEW_PRIMARY], ["old primary", "ZooKeeper's log", "new primary"])
    axes.set_ylim(NEW_PRIMARY - 0.7, OLD_PRIMARY + 0.5)
    axes.set_xlim(first - 0.05 * (last - first), end)
    axes.set_xlabel("seconds after the loss; a bar shows when the entries were there")
    bare(axes)

    words = "; ".join(
        f"{label} written {-seconds:.1f} s before the loss, "
        + (f"back {back[label]:.1f} s after it" if label in back else "never back")
        for label, seconds in list(had.items())[:8]
    )
    return plot.state(heading or _heading(region, late, missing), f"A primary lost in {region}: {words}")


def _draw_bar(axes: Axes, lane: int, since: Mapping[str, float], until: float, colour: str) -> None:
    """A bar from the first entry's arrival, named after all entries."""
    if not since:
        return
    begin = min(since.values())
    labels = list(since)
    axes.barh(lane, until - begin, left=begin, height=BAR_HEIGHT, color=colour, alpha=0.4)
    name = f"entry {labels[0]}" if len(labels) == 1 else f"entries {labels[0]} to {labels[-1]}"
    _draw_note(axes, name, begin, lane, points=6)


def _draw_note(axes: Axes, text: str, seconds: float, height: float, points: int, colour: str = INK) -> None:
    """Text that many ``points`` to the right of a place, or to its left if they are negative."""
    write(axes, text, (seconds, height), (points, 0), colour=colour, ha="left" if points > 0 else "right", va="center")


def _heading(region: str, late: Sequence[float], missing: Sequence[str]) -> str:
    if missing:
        return f"{region} lost a disk, and {len(missing)} of its entries did not come back"
    if late:
        return f"{region} lost {len(late)} entries with a disk, and the log gave them back {max(late):.1f} s later"
    return f"A replica of {region} already had every entry of the lost primary"
