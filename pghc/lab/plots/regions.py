"""The lab's servers: a box per region, and the links between the regions with their delays."""

from collections.abc import Mapping
from itertools import combinations
from textwrap import fill

from matplotlib.axes import Axes
from matplotlib.colors import to_rgba
from matplotlib.patches import FancyArrowPatch
from matplotlib.path import Path

from pghc.lab.plots.base import Plot, arrow, box
from pghc.lab.plots.colours import COLOURS, GREY, INK
from pghc.lab.plots.labels import write
from pghc.topology import Region, Topology

#: All lengths are about inches. These are the heights within a region's box.
TOP, PRIMARY, REPLICAS, ZOOKEEPER = 1.0, 0.0, -0.85, -1.55
REGION_DISTANCE, SERVER_WIDTH, SERVER_HEIGHT = 3.3, 1.9, 0.4
#: A link keeps this much more distance from the boxes for each region that it passes.
DETOUR = 0.45


def regions(topology: Topology, people: Mapping[str, str], *, zookeeper: bool) -> Plot:
    """A figure of the regions, their servers and their links. ``people``: by region, the name of its user."""
    count = len(topology.regions)
    bottom = (ZOOKEEPER if zookeeper else REPLICAS) - 0.4
    detours = DETOUR * (count - 2)
    low, high = bottom - (detours if zookeeper else 0) - 0.15, TOP + detours + 0.25
    width = max(9, REGION_DISTANCE * count - 0.9)
    middle = REGION_DISTANCE * (count - 1) / 2
    plot = Plot(width, high - low + 0.7)
    axes = plot.subplots()
    axes.set(xlim=(middle - width / 2, middle + width / 2), ylim=(low, high), xticks=[], yticks=[], frame_on=False)
    words = []
    for index, region in enumerate(topology.regions):
        x, colour = REGION_DISTANCE * index, COLOURS[index]
        where = f"used by {people[region.name]}" if region.name in people else region.city
        box(axes, (x, (TOP + bottom) / 2), SERVER_WIDTH + 0.3, TOP - bottom, to_rgba(colour, 0.1), colour)
        write(axes, region.name, (x, TOP), (0, -20), 12, colour, ha="center", fontweight="bold")
        write(axes, fill(where, 22), (x, TOP), (0, -27), ha="center", va="top")
        _draw_databases(axes, region, x, colour)
        if zookeeper:
            box(axes, (x, ZOOKEEPER), SERVER_WIDTH, SERVER_HEIGHT, "white", GREY)
            write(axes, "ZooKeeper server", (x, ZOOKEEPER), (0, 0), 10, ha="center", va="center")
        words.append(f"{region.name} ({where}), replicas: {region.replicas}")
    for (left, one), (right, other) in combinations(enumerate(topology.names), 2):
        there, back = topology.delay_ms(one, other), topology.delay_ms(other, one)
        label = f"{there:,.0f} ms" if there == back else f"{there:,.0f} ms →\n← {back:,.0f} ms"
        _draw_link(axes, left, right, PRIMARY, TOP, label, INK)
        if zookeeper:
            _draw_link(axes, left, right, ZOOKEEPER, bottom, label, GREY)
        words.append(f"{one} to {other} takes {there:,.0f} ms, and {back:,.0f} ms back")
    axes.set_xlabel("An arrow shows where changes are sent. Each time is the delay in one direction.")
    heading = "Each primary sends its writes directly to the other regions"
    if zookeeper:
        heading = "Each region also has a ZooKeeper server, with links to the others"
    return plot.state(heading, "; ".join(words))


def _draw_databases(axes: Axes, region: Region, x: float, colour: str) -> None:
    """Draw a primary, with an arrow to each of its replicas."""
    box(axes, (x, PRIMARY), SERVER_WIDTH, SERVER_HEIGHT, colour, colour)
    write(axes, "Postgres primary", (x, PRIMARY), (0, 0), 10, "white", ha="center", va="center", fontweight="bold")
    for index in range(region.replicas):
        step = (SERVER_WIDTH + 0.06) / region.replicas
        at = (x + step * (index - (region.replicas - 1) / 2), REPLICAS)
        box(axes, at, step - 0.06, SERVER_HEIGHT, "white", colour)
        write(axes, "replica", at, (0, 0), min(10, 16 * step), ha="center", va="center")
        arrow(axes, (at[0], PRIMARY), at, colour, shrinkA=14, shrinkB=15, linewidth=1.4)


def _draw_link(axes: Axes, left: int, right: int, height: float, edge: float, label: str, colour: str) -> None:
    """Draw a link between two regions' servers. It passes other regions beyond ``edge``, where their boxes end."""
    start, end = REGION_DISTANCE * left + SERVER_WIDTH / 2, REGION_DISTANCE * right - SERVER_WIDTH / 2
    points = [(start, height), (end, height)]
    if passed := right - left - 1:
        outwards = 1 if edge > height else -1
        start, end = start - 0.09 * passed, end + 0.09 * passed
        near = height + outwards * SERVER_HEIGHT / 2
        height = edge + outwards * (DETOUR * passed - 0.2 * (left % 2))  # overlapping links differ in height
        points = [(start, near), (start, height), (end, height), (end, near)]
    axes.add_patch(FancyArrowPatch(path=Path(points), arrowstyle="<|-|>", mutation_scale=13, color=colour, lw=1.5))
    ground = {"facecolor": "white", "edgecolor": "none", "pad": 2}
    write(axes, label, ((start + end) / 2, height), (0, 0), 10, ha="center", va="center", bbox=ground)
