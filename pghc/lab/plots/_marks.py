"""Labels, arrows and legends, which look alike in all figures. ``style``: matplotlib's options."""

from __future__ import annotations

from typing import Any

from matplotlib.axes import Axes
from matplotlib.figure import Figure

from pghc.chain import Row
from pghc.lab.colours import INK

Point = tuple[float, float]


def write(axes: Axes, text: str, at: Point, offset: Point, size: float = 8, colour: str = INK, **style: Any) -> None:
    """Draw a label that is ``offset`` points away from its place."""
    axes.annotate(text, at, xytext=offset, textcoords="offset points", fontsize=size, color=colour, **style)


def write_hash(axes: Axes, row: Row, height: float, colour: str = INK) -> None:
    """The beginning of an entry's hash, below its mark."""
    write(axes, row.hash[:4], (row.zk_id, height), (0, -11), 7, colour, ha="center", va="top", family="monospace")


def arrow(axes: Axes, start: Point, end: Point, colour: str, **style: Any) -> None:
    """An arrow that leaves room for a mark at each end."""
    axes.annotate("", end, start, arrowprops={"arrowstyle": "-|>", "color": colour, "shrinkA": 8, "shrinkB": 9} | style)


def legend_below(plot: Figure, **style: Any) -> None:
    plot.legend(loc="outside lower center", fontsize=8, frameon=False, **style)
