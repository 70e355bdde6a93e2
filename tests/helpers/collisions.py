"""Finds the texts of a figure that touch a line, a mark, another text or the figure's edge.

It works on the geometry, whereas the figures look at pixels, so that one does not repeat a mistake of the other.
"""

from itertools import combinations

import numpy as np
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.collections import LineCollection
from matplotlib.path import Path
from matplotlib.text import Annotation, Text
from matplotlib.transforms import Bbox

from pghc.lab.plots import Plot
from pghc.lab.plots.labels import Label


def collisions(figure):
    """A sentence for each collision."""
    FigureCanvasAgg(figure).draw()
    return collisions_as_drawn(figure)


def collisions_as_drawn(figure):
    boxes = {text: _box(text) for text in _shown_texts(figure)}
    found = [f"{_name(text)} leaves the figure" for text, box in boxes.items() if not _within(box, figure.bbox)]
    for one, other in combinations(boxes, 2):
        if boxes[one].overlaps(boxes[other]):
            found.append(f"{_name(one)} touches {_name(other)}")
    for axes in figure.axes:
        lines, marks = list(_lines(axes)), list(_marks(axes))
        for text in boxes.keys() & set(axes.texts):
            if text.get_bbox_patch():  # such a text is part of its line, which it interrupts
                continue
            if any(line.intersects_bbox(boxes[text], filled=False) for owner, line in lines if owner is not text):
                if not any(mark.contains(*boxes[text].get_points().mean(axis=0)) for mark in marks):
                    found.append(f"{_name(text)} touches a line")
            elif isinstance(text, Label) and any(mark.overlaps(boxes[text]) for mark in marks):
                found.append(f"{_name(text)} touches a mark")
    return found


def watch():
    """A list that gets the collisions of each figure that a notebook shows from now on."""
    found, png = [], Plot._png

    def checked_png(plot):
        picture = png(plot)
        found.append(collisions_as_drawn(plot))
        return picture

    Plot._png = checked_png
    return found


def hidden(figure):
    """The labels of a drawn figure that have found no place."""
    return [text.get_text() for text in figure.findobj(Label) if not text.get_visible()]


def _name(text):
    return repr(text.get_text())


def _box(text):
    """The letters' box. Matplotlib's own includes the space between lines."""
    return Text.get_window_extent(text).padded(-text.figure.dpi / 100)


def _within(box, outer):
    return outer.contains(*box.min) and outer.contains(*box.max)


def _shown_texts(figure):
    texts = [*figure.texts, *(text for legend in figure.legends for text in (legend.get_title(), *legend.texts))]
    for axes in figure.axes:
        texts += [axes.title, *axes.texts]
        for axis in (axes.xaxis, axes.yaxis) if axes.axison else ():
            low, high = sorted(axis.get_view_interval())
            texts += [axis.label, *(tick.label1 for tick in axis.get_major_ticks() if low <= tick.get_loc() <= high)]
    return [text for text in texts if text.get_visible() and text.get_text().strip()]


def _lines(axes):
    """Each unbroken line in pixels, with its artist. The edge of a box counts, but that of a shade does not."""
    paths = [(line, line.get_path(), line.get_transform()) for line in axes.lines if line.get_linestyle() != "None"]
    patches = [(patch, patch) for patch in axes.patches if patch.get_zorder() > 0]
    patches += [(text, text.arrow_patch) for text in axes.texts if isinstance(text, Annotation) and text.get_visible()]
    for owner, patch in patches:
        if patch and patch.get_visible() and patch.get_linewidth() and not _is_white(patch.get_edgecolor()):
            paths.append((owner, patch.get_path(), patch.get_transform()))
    for each in axes.collections:
        if isinstance(each, LineCollection):
            paths += [(each, path, each.get_transform()) for path in each.get_paths()]
    for owner, path, transform in paths:
        for points in path.to_polygons(transform, closed_only=False):
            yield owner, Path(points)


def _is_white(colour):
    return tuple(colour[:3]) == (1, 1, 1)


def _marks(axes):
    for line in axes.lines:
        if line.get_marker() not in ("None", ""):
            radius = 0.35 * line.get_markersize() * axes.figure.dpi / 72
            for centre in line.get_transform().transform(line.get_xydata()):
                yield Bbox(np.array([centre - radius, centre + radius]))
