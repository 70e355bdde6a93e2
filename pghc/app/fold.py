"""The state machine of each region: its state is a `Cursor`, and `fold` applies entries of the log to it. Pure."""

from collections.abc import Collection, Iterable
from itertools import takewhile
from typing import NamedTuple

from pghc.app.entries import Entry
from pghc.core.chain import ROOT, Row, link


class Cursor(NamedTuple):
    """How far a region has settled the log, and the number and hash of the last row without a gap before it.

    A log position is *settled* if its rows are here or it is void. ``chain``: the position at which this chain began.
    """

    position: int = 0
    zk_id: int = 0
    hash: str = ROOT
    chain: int = 0

    @property
    def place(self) -> tuple[int, int]:
        """A key that orders cursors by progress. A new chain begins above all positions of the one before."""
        return self.chain, self.position


class Fold(NamedTuple):
    """The result of `fold`: the new cursor, the rows to insert, and the request of each row, in the same order."""

    cursor: Cursor
    rows: list[Row]
    requests: list[tuple[str, int, int]]  # request_id, zk_id, log position


def fold(cursor: Cursor, entries: Iterable[Entry], known: Collection[str] = ()) -> Fold:
    """The rows that the log's ``entries`` after ``cursor`` add, up to the beginning of a new chain.

    Requests in ``known`` already have a row. They are void, and so are repeated ones: they add no row.
    """
    seen = set(known)
    position, zk_id, digest, chain = cursor
    rows = []
    requests = []
    for node_id, batch, _, _ in takewhile(lambda entry: not entry.begins, entries):
        position += 1
        for request in batch:
            if request not in seen:
                seen.add(request)
                zk_id += 1
                digest = link(zk_id, node_id, digest)
                rows.append(Row(zk_id, node_id, digest))
                requests.append((request, zk_id, position))
    return Fold(Cursor(position, zk_id, digest, chain), rows, requests)
