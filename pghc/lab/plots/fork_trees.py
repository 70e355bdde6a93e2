"""A chain as a figure: one line of entries, or a tree where writers forked."""

from __future__ import annotations  # networkx's graphs are generic only in its stubs

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

import networkx as nx
from matplotlib.axes import Axes
from matplotlib.lines import Line2D
from matplotlib.ticker import MaxNLocator
from matplotlib.transforms import ScaledTranslation

from pghc.app.histories.verdict import count, counted
from pghc.core.chain import ROOT, Row, link
from pghc.lab.plots.base import Plot, Position, arrow, bare, check_count, key, legend_below
from pghc.lab.plots.colours import COLOURS, INK, MARKERS, RED
from pghc.lab.plots.labels import BELOW, label, points

#: How many earlier entries are tried as an entry's predecessor. Each try costs a hash.
_LOOK_BACK = 64
#: Marks cover each other long before a figure has this many.
MOST_ENTRIES = 1000
#: The legend counts the other writers.
_NAMED_WRITERS = 10


def ancestry(rows: Iterable[Row]) -> nx.DiGraph[Row]:
    """A graph with an edge from each entry to those whose hash was made from it.

    An edge carries ``skips=True`` when the numbers of its two entries are not consecutive. An entry made on an empty
    chain has no edge into it.
    """
    graph: nx.DiGraph[Row] = nx.DiGraph()
    ordered = sorted(set(rows))
    graph.add_nodes_from(ordered)
    for place, row in enumerate(ordered):
        oldest = max(0, place - _LOOK_BACK)
        for before in reversed(ordered[oldest:place]):
            if before.zk_id < row.zk_id and link(row.zk_id, row.node_id, before.hash) == row.hash:
                graph.add_edge(before, row, skips=before.zk_id + 1 != row.zk_id)
                break
    return graph


def fork_tree(
    rows: Iterable[Row], first: int = 1, last: int | None = None, nodes: Sequence[str] = (), heading: str = ""
) -> Plot:
    """A figure of the entries ``first`` to ``last`` of all regions: a line for a valid chain, a tree for a forked one.

    ``nodes``: the node_ids in the order of their colours; by default by name.
    Raises `BadInput` if more than 1,000 entries lie between ``first`` and ``last``.
    """
    rows = set(rows)
    remedy = "Draw a part. Give fork_tree a first and a last number, or lab.plot.forks fewer entries."
    check_count(len(_between(rows, first, last)), MOST_ENTRIES, "entries", remedy)
    tree = lay_out(ancestry(rows), first, last, nodes)
    plot = Plot(9, 2.0 + 0.75 * max(tree.branch_count, 2))
    axes = plot.subplots()
    if tree.root is not None:
        _draw_root(axes, tree.root)
    for each in tree.links:
        _draw_link(axes, each)
    for entry in tree.entries:
        _draw_entry(axes, entry)
    if tree.writers:
        _draw_legend(plot, tree)
    axes.set_yticks([])
    axes.margins(x=0.06)
    heights = [entry.at.y for entry in tree.entries] or [0]
    axes.set_ylim(min(heights) - 0.65, max(heights) + 0.65)
    axes.xaxis.set_major_locator(MaxNLocator(integer=True))
    part = f" ({len(tree.entries):,} of {len(rows):,} entries are drawn)" if len(tree.entries) < len(rows) else ""
    axes.set_xlabel(f"the entry's number (zk_id); beside each entry is the start of its hash{part}")
    bare(axes)
    return plot.state(heading or tree.heading, f"Tree of entries by the hash they follow: {tree.description}")


def _draw_root(axes: Axes, at: Position) -> None:
    axes.plot(at.x, at.y, "s", color="white", markeredgecolor=INK, markersize=10, zorder=3)
    label(axes, "empty\nchain", at, BELOW)


def _draw_link(axes: Axes, placed: _Link) -> None:
    if placed.bend is None:
        arrow(axes, placed.start, placed.end, INK, shrinkA=7, linewidth=1.2)
    else:
        arc = f"arc3,rad={-placed.bend}"
        arrow(axes, placed.start, placed.end, RED, shrinkA=7, linewidth=2.2, linestyle="--", connectionstyle=arc)


def _draw_entry(axes: Axes, entry: _Entry) -> None:
    edge_colour, edge_width = (RED, 2.5) if entry.is_wrong else ("white", 1)
    axes.plot(
        entry.at.x,
        entry.at.y,
        MARKERS[entry.writer_index % len(MARKERS)],
        color=COLOURS[entry.writer_index % len(COLOURS)],
        markersize=13,
        markeredgecolor=edge_colour,
        markeredgewidth=edge_width,
        zorder=3,
    )
    # From the mark's centre, a place beside it is as near as one below, and the hash would stand between two entries
    lower = axes.transData + ScaledTranslation(0, -points(4) / 72, axes.figure.dpi_scale_trans)
    ink = RED if entry.is_wrong else INK
    label(axes, entry.row.hash[:4], entry.at, BELOW, colour=ink, family="monospace", xycoords=lower)


def _draw_legend(plot: Plot, tree: _Tree) -> None:
    keys = []
    for index, writer in enumerate(tree.writers[:_NAMED_WRITERS]):
        keys.append(key(f"written by {writer}", MARKERS[index % len(MARKERS)], COLOURS[index % len(COLOURS)], 8))
    if unnamed := len(tree.writers[_NAMED_WRITERS:]):
        keys.append(key(f"and {count(unnamed, 'more writer')}", marker=""))
    keys.append(key("leads to an entry that is built on this one"))
    if any(entry.is_wrong for entry in tree.entries):
        meaning = "shares its number, or is not built on the number before"
        keys.append(key(meaning, "o", RED, 9, markerfacecolor="white", markeredgewidth=2))
    if any(each.bend is not None for each in tree.links):
        keys.append(Line2D([], [], color=RED, linewidth=2.2, linestyle="--", label="skips a number"))
    legend_below(plot, handles=keys, ncols=2)


# The layout of a fork tree, which draws nothing


class _Entry(NamedTuple):
    """An entry's mark. ``is_wrong``: another entry has the same number, or the link to this entry is broken."""

    row: Row
    at: Position
    writer_index: int
    is_wrong: bool


class _Link(NamedTuple):
    """An arrow to an entry from its predecessor. ``bend``: the curvature of an arrow that skips numbers, else None."""

    start: Position
    end: Position
    bend: float | None


class _Tree(NamedTuple):
    """The contents of a fork tree. x is the zk_id, and y is the height of the branch.

    ``writers``: the node_ids in the order of their colours. ``root``: the position of the empty chain, if it is shown.
    """

    writers: list[str]
    root: Position | None
    links: list[_Link]
    entries: list[_Entry]
    branch_count: int
    heading: str
    description: str


def lay_out(graph: nx.DiGraph[Row], first: int = 1, last: int | None = None, nodes: Sequence[str] = ()) -> _Tree:
    """The tree of the entries ``first`` to ``last`` of an ancestry graph. Its text describes the whole graph."""
    rows: list[Row] = sorted(graph)
    node_ids = sorted({row.node_id for row in rows})
    writers = {name: index for index, name in enumerate(dict.fromkeys([*nodes, *node_ids]))}
    claims = Counter(row.zk_id for row in rows)
    forks = {zk_id: times for zk_id, times in claims.items() if times > 1}
    strays = {row for row in rows if _is_stray(graph, row) and not _begins_a_tail(row, rows[0])}
    heights = _branch_heights(graph, rows, forks, writers)

    positions = {}
    entries = []
    for row in _between(rows, first, last):
        positions[row] = Position(row.zk_id, heights[row])
        is_wrong = row.zk_id in forks or row in strays
        entries.append(_Entry(row, positions[row], writers[row.node_id], is_wrong))
    after_root = _after_root(graph, positions) if first == 1 else []
    root = _root(after_root)
    return _Tree(
        writers=list(writers),
        root=root,
        links=_links(graph, positions, root, after_root),
        entries=entries,
        branch_count=len({at.y for at in positions.values()}),
        heading=_heading(graph, forks, strays),
        description=_description(len(rows), len(forks), len(strays)),
    )


def _description(entries: int, forks: int, strays: int) -> str:
    numbers = "number" if forks == 1 else "numbers"
    hashes = "hash" if strays == 1 else "hashes"
    return f"{counted(entries)}, {forks} repeated {numbers}, {strays} wrong {hashes}"


def _between(rows: Iterable[Row], first: int, last: int | None) -> list[Row]:
    if last is None:
        return [row for row in rows if first <= row.zk_id]
    return [row for row in rows if first <= row.zk_id <= last]


def _predecessor(graph: nx.DiGraph[Row], row: Row) -> Row | None:
    return next(graph.predecessors(row), None)


def _follows_root(row: Row) -> bool:
    """Whether the entry was made on an empty chain."""
    return link(row.zk_id, row.node_id, ROOT) == row.hash


def _is_stray(graph: nx.DiGraph[Row], row: Row) -> bool:
    """Whether the entry's hash follows neither from the previous number nor, for entry 1, from the empty chain."""
    before = _predecessor(graph, row)
    if before is None:
        return row.zk_id != 1 or not _follows_root(row)
    return bool(graph.edges[before, row]["skips"])


def _begins_a_tail(row: Row, lowest: Row) -> bool:
    """Whether the entry's link cannot be checked, because all entries before it are left out."""
    return row.zk_id == lowest.zk_id > 1 and not _follows_root(row)


def _branch_heights(
    graph: nx.DiGraph[Row], ascending: Sequence[Row], forks: Mapping[int, int], writers: Mapping[str, int]
) -> dict[Row, float]:
    """The y of each entry, which depends on the writer of its branch's first entry. An unforked chain has 0."""
    heights: dict[Row, float] = {}
    for row in ascending:
        if row.zk_id in forks:
            heights[row] = -float(writers[row.node_id])
        else:
            before = _predecessor(graph, row)
            heights[row] = 0.0 if before is None else heights[before]
    return heights


def _after_root(graph: nx.DiGraph[Row], positions: Mapping[Row, Position]) -> list[Position]:
    """The positions of the entries that follow the empty chain."""
    return [at for row, at in positions.items() if _follows_root(row) and not graph.in_degree(row)]


def _root(after_root: Sequence[Position]) -> Position | None:
    """The position of the empty chain, at the mean height of the entries that follow it. None without such entries."""
    if not after_root:
        return None
    return Position(0, sum(at.y for at in after_root) / len(after_root))


def _links(
    graph: nx.DiGraph[Row], positions: Mapping[Row, Position], root: Position | None, after_root: Sequence[Position]
) -> list[_Link]:
    """The arrows from the empty chain, then those between the shown entries."""
    numbers = [at.x for at in positions.values()]
    if not numbers:
        return []
    left = min(numbers) if root is None else root.x
    width = max(numbers) - left
    links = []
    if root is not None:
        links = [_link(root, end, width) for end in after_root]
    for before, row in graph.edges:
        if before in positions and row in positions:
            links.append(_link(positions[before], positions[row], width))
    return links


def _link(start: Position, end: Position, tree_width: float) -> _Link:
    """A straight link between adjacent columns, or otherwise an arc."""
    length = end.x - start.x
    if length == 1:
        return _Link(start, end, bend=None)
    # A long arc is flatter, so that it stays below the heading
    return _Link(start, end, bend=min(0.3, 0.07 * tree_width / max(length, 1)))


def _heading(graph: nx.DiGraph[Row], forks: Mapping[int, int], strays: set[Row]) -> str:
    """The first fork in words, or else the first broken link. ``forks``: the count of entries by forked zk_id."""
    if forks:
        zk_id = min(forks)
        return f"The chain forks, because {forks[zk_id]} entries have the number {zk_id}"
    if strays:
        return f"The chain breaks at entry {min(strays).zk_id}, {_why_stray(graph, min(strays))}"
    if graph.number_of_nodes() == 0:
        return "The chain is empty"
    if (lowest := min(graph).zk_id) > 1:
        return f"The entries before entry {lowest} are missing, but each later one is built on the one before it"
    return "The entries form one chain, in which each is built on the one before it"


def _why_stray(graph: nx.DiGraph[Row], row: Row) -> str:
    """Why the chain breaks at this row: the row skips its predecessor, or its hash follows from no entry."""
    if graph.in_degree(row) or _follows_root(row):
        return f"which was not built on entry {row.zk_id - 1}"
    return "whose hash follows from no earlier entry"
