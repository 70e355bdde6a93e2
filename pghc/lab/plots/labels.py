"""Labels: text in a fixed place, and text that takes the nearest free place beside its point.

Sizes and distances are in points, for matplotlib's default font size. They grow with the setting ``font.size``.
"""

import math
from collections.abc import Iterator, Sequence
from functools import cache
from itertools import product
from textwrap import wrap
from typing import Any

import numpy as np
from matplotlib import rcParams, rcParamsDefault
from matplotlib.axes import Axes
from matplotlib.backends.backend_agg import RendererAgg
from matplotlib.figure import Figure
from matplotlib.path import Path
from matplotlib.text import Annotation, Text
from matplotlib.transforms import Bbox

from pghc.lab.plots.colours import INK

Point = tuple[float, float]
#: A direction from a point, with -1, 0 or 1 for x and for y.
Side = tuple[int, int]
ABOVE, BELOW, ABOVE_RIGHT, BELOW_RIGHT = (0, 1), (0, -1), (1, 1), (1, -1)

#: The size of text, and the size of fine print.
TEXT, FINE = 10, 9
#: The characters after which a fixed label is cut off.
LONGEST_LABEL = 200
#: The lines after which a `Label` is cut off.
_MOST_LINES = 3
#: The distances from its point that a `Label` tries in x and in y. From `_FAR` on, a thin line leads to the point.
_DISTANCES, _FAR = (4, 7, 10, 14, 20, 28, 38, 50, 65, 85), 17
#: The empty space around a `Label`, and the further space to the next one in its line.
_MARGIN, _SPACE = 1.5, 5


def points(size: float) -> float:
    """A size for the default font, converted to the font size of matplotlib's settings."""
    return float(size * rcParams["font.size"] / rcParamsDefault["font.size"])


def cut_off(text: str, longest: int) -> str:
    return text if len(text) <= longest else f"{text[: longest - 1]}…"


def _versions(text: str, letters: int) -> list[str]:
    """The text in lines of at most this many ``letters``, and cut off after ever fewer lines."""
    parts = cut_off(text, LONGEST_LABEL).splitlines()
    lines = [line for part in parts for line in wrap(part, letters, break_on_hyphens=False)] or [""]
    counts = range(min(len(lines), _MOST_LINES), 0, -1)
    starts = {count: "\n".join(lines[:count]) for count in counts}
    return [start if count == len(lines) else f"{start.rstrip('…')}…" for count, start in starts.items()]


def write(axes: Axes, text: str, at: Point, offset: Point, size: float = TEXT, colour: str = INK, **style: Any) -> None:
    """Draw text that is ``offset`` away from a point. The caller keeps that place free of lines."""
    text, offset = cut_off(str(text), LONGEST_LABEL), (points(offset[0]), points(offset[1]))
    axes.annotate(text, at, xytext=offset, textcoords="offset points", fontsize=points(size), color=colour, **style)


def label(
    axes: Axes, text: str, at: Point, side: Side, size: float = TEXT, colour: str = INK, letters: int = 28, **style: Any
) -> None:
    """Label a point, on this ``side`` if there is room, with this many ``letters`` per line. Earlier ones go first."""
    axes.add_artist(Label(_versions(str(text), letters), at, side, fontsize=points(size), color=colour, **style))


class Label(Annotation):
    """A text that `place_labels` moves until it touches no line and no other text.

    If there is no such place, it tries its shorter ``versions``, and in the end it is hidden.
    """

    def __init__(self, versions: Sequence[str], at: Point, side: Side, **style: Any) -> None:
        pointer = {"arrowstyle": "-", "color": style["color"], "linewidth": points(0.5), "shrinkB": points(4)}
        super().__init__(versions[0], at, (0, 0), textcoords="offset points", arrowprops=pointer, **style)
        self.set(ha="center", va="center", zorder=5, in_layout=False)
        self.versions = versions
        self.side = side
        self.scale = points(1)

    def move(self, offset: Point, *, has_pointer: bool) -> None:
        self.set_position(offset)
        if self.arrow_patch:
            self.arrow_patch.set_visible(has_pointer)


def place_labels(figure: Figure) -> None:
    """Move each `Label` to a free place. The panels must have their final size."""
    panels = [axes for axes in figure.axes if any(isinstance(text, Label) for text in axes.texts)]
    if not panels:
        return
    renderer = RendererAgg(math.ceil(figure.bbox.width), math.ceil(figure.bbox.height), figure.dpi)  # type: ignore[no-untyped-call]
    for axes in panels:
        _Room(axes, renderer).place_all()


@cache
def _offsets(side: Side) -> list[Point]:
    """From a point to the nearest edge or corner of its label. Near places come first, and those on this ``side``."""

    def cost(offset: Point) -> float:
        x, y = np.sign(offset)
        return float(math.hypot(*offset) + 2 * abs(x - side[0]) + 3 * abs(y - side[1]))

    steps = [0, *_DISTANCES, *(-distance for distance in _DISTANCES)]
    return sorted((offset for offset in product(steps, steps) if any(offset)), key=cost)


class _Room:
    """The free space of one panel, in pixels. It draws the panel's marks and lines, and looks where they leave ink."""

    def __init__(self, axes: Axes, renderer: RendererAgg) -> None:
        self._axes = axes
        self._panel = tuple(map(float, axes.bbox.extents))
        self._renderer = renderer
        self._ink = np.asarray(renderer.buffer_rgba())[::-1, :, 3]  # type: ignore[no-untyped-call]
        self._texts: list[Bbox] = []
        grounds = [each for each in (*axes.patches, *axes.collections) if each.get_zorder() == 0]
        for artist in {*axes.lines, *axes.patches, *axes.collections, *axes.texts}.difference(grounds):
            if not isinstance(artist, Label):
                artist.draw(renderer)
        for text in axes.texts:
            if text.get_text() and not isinstance(text, Label):
                self._take(Text.get_window_extent(text, renderer))

    def place_all(self) -> None:
        for text in self._axes.texts:
            if isinstance(text, Label):
                text.set_visible(any(self._place(text, version) for version in text.versions))

    def _place(self, label: Label, version: str) -> bool:
        """Move the label to its first free place, and return whether it has one."""
        label.set(text=version, visible=True, position=(0, 0))
        label.update_positions(self._renderer)
        centred = Text.get_window_extent(label, self._renderer)
        pixels = self._renderer.dpi / 72
        point = centred.x0 + centred.width / 2, centred.y0 + centred.height / 2
        box = centred.padded(_MARGIN * label.scale * pixels)
        left, bottom, right, top = map(float, box.extents)  # a Bbox is too slow for hundreds of places
        for (x, y), is_far in _moves(label.side, centred, label.scale * pixels):
            is_free = self._is_free(left + x, bottom + y, right + x, top + y)
            if is_free and not (is_far and self._crosses_text(Path([point, (point[0] + x, point[1] + y)]))):
                label.move((x / pixels, y / pixels), has_pointer=is_far)
                label.draw(self._renderer)
                self._take(box.translated(x, y).padded(_SPACE * label.scale * pixels, 0))
                return True
        return False

    def _pixels(self, *edges: float) -> np.ndarray[Any, Any]:
        left, bottom, right, top = (max(round(edge), 0) for edge in edges)
        return self._ink[bottom:top, left:right]

    def _is_free(self, left: float, bottom: float, right: float, top: float) -> bool:
        x0, y0, x1, y1 = self._panel
        is_inside = x0 <= left and y0 <= bottom and right <= x1 and top <= y1
        return is_inside and not self._pixels(left, bottom, right, top).any()

    def _crosses_text(self, line: Path) -> bool:
        return any(line.intersects_bbox(box, filled=False) for box in self._texts)

    def _take(self, box: Bbox) -> None:
        self._pixels(*box.extents)[:] = 255
        self._texts.append(box)


def _moves(side: Side, box: Bbox, pixels: float) -> Iterator[tuple[Point, bool]]:
    """How far to move the centre of ``box`` for each of the `_offsets`, and whether that is far from the point."""
    width, height = map(float, box.size)

    def move(gap: float, size: float) -> float:
        return gap * pixels + math.copysign(size / 2, gap) if gap else 0

    for x, y in _offsets(side):
        yield (move(x, width), move(y, height)), math.hypot(x, y) >= _FAR
