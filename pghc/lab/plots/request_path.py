"""The way of a purchase through the servers of one region, and the way of a later read."""

from matplotlib.axes import Axes
from matplotlib.colors import to_rgba

from pghc.lab.plots.base import Plot, arrow, box
from pghc.lab.plots.colours import COLOURS, GREY, INK
from pghc.lab.plots.labels import FINE, Point, write
from pghc.topology import Topology

#: All lengths are about inches. These are the centres of the columns, and of the rows.
CUSTOMER, API, SERVERS, OTHERS = 0.5, 2.9, 6.0, 8.9
ZOOKEEPER, PRIMARY, REPLICA = 1.1, 0.0, -1.1
WIDTH, HEIGHT = 1.3, 0.45
#: The boxes of the regions reach this far up and down.
TOP, BOTTOM = 2.0, -1.6

STEPS = (
    "the customer sends POST /chain to the API pod",
    "the API pod takes a number from ZooKeeper, which stores it in a majority of the regions",
    "it waits until the primary has the preceding entry, and inserts its own",
    "it answers with the ticket",
    "the primary sends the entry to the primaries of the other regions, and to its replicas",
    "the API pod answers GET /chain/recent from a replica",
)


def request_path(topology: Topology, region: str) -> Plot:
    """A figure of the steps of ``POST /chain`` and ``GET /chain/recent`` at the API node of ``region``."""
    colour = COLOURS[topology.names.index(region)]
    plot = Plot(10, 4.2)
    axes = plot.subplots()
    axes.set(xlim=(-0.1, 9.9), ylim=(BOTTOM - 0.05, TOP + 0.05), xticks=[], yticks=[], frame_on=False)
    _draw_region(axes, API - 0.7, SERVERS + 0.85, region, colour)
    _draw_region(axes, OTHERS - 0.85, OTHERS + 0.85, "other regions", GREY)
    _draw_server(axes, (CUSTOMER, PRIMARY), "customer", INK, width=1.0, height=2.65)
    _draw_server(axes, (API, PRIMARY), "API pod", colour, width=1.0, height=2.65)
    for x, edge in ((SERVERS, colour), (OTHERS, GREY)):
        _draw_server(axes, (x, ZOOKEEPER), "ZooKeeper", edge)
        _draw_server(axes, (x, PRIMARY), "primary", edge)
        _draw_server(axes, (x, REPLICA), "replica", edge)
        arrow(axes, (x, PRIMARY - HEIGHT / 2), (x, REPLICA + HEIGHT / 2), INK, shrinkA=0, shrinkB=0, linewidth=1.4)
    write(axes, "5  copy", (SERVERS, (PRIMARY + REPLICA) / 2), (5, 0), FINE, va="center")

    customer, api_left, api_right = CUSTOMER + 0.5, API - 0.5, API + 0.5
    left, right, others = SERVERS - WIDTH / 2, SERVERS + WIDTH / 2, OTHERS - WIDTH / 2
    _draw_step(axes, customer, api_left, ZOOKEEPER, "1  POST /chain", "-|>")
    _draw_step(axes, api_right, left, ZOOKEEPER, "2  take a number", "<|-|>")
    _draw_step(axes, right, others, ZOOKEEPER, "2  store it in\na majority", "<|-|>")
    _draw_step(axes, api_right, left, PRIMARY, "3  wait for the preceding\nentry, then insert", "<|-|>")
    _draw_step(axes, customer, api_left, PRIMARY, "4  the ticket", "<|-")
    _draw_step(axes, right, others, PRIMARY, "5  replicate", "-|>")
    _draw_step(axes, customer, api_left, REPLICA, "6  GET\n/chain/recent", "<|-|>")
    _draw_step(axes, api_right, left, REPLICA, "6  read the last entries", "<|-|>")
    steps = "; ".join(f"{number}: {step}" for number, step in enumerate(STEPS, 1))
    return plot.state(f"The way of a purchase in {region} (1 to 5), and of a later read (6)", steps)


def _draw_region(axes: Axes, left: float, right: float, name: str, colour: str) -> None:
    middle = (left + right) / 2
    box(axes, (middle, (TOP + BOTTOM) / 2), right - left, TOP - BOTTOM, to_rgba(colour, 0.1), colour)
    write(axes, name, (middle, TOP), (0, -18), 12, colour, ha="center", fontweight="bold")


def _draw_server(axes: Axes, at: Point, name: str, edge: str, width: float = WIDTH, height: float = HEIGHT) -> None:
    box(axes, at, width, height, "white", edge)
    write(axes, name, at, (0, 0), 10, ha="center", va="center", fontweight="bold")


def _draw_step(axes: Axes, left: float, right: float, height: float, label: str, heads: str) -> None:
    """Draw a level arrow with a label above it. ``heads``: matplotlib's style of the arrow."""
    arrow(axes, (left, height), (right, height), INK, arrowstyle=heads, shrinkA=0, shrinkB=0, linewidth=1.4)
    write(axes, label, ((left + right) / 2, height), (0, 5), FINE, ha="center", va="bottom")
