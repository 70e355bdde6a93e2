"""Writer 4: take a number, wait for every preceding write, then insert. Causality holds.

    write(requests, deadline):                   appends of one process that wait together share a log entry
        position = the entry's place in the log  a quorum of ZooKeeper servers agrees on it
        wait until this region has settled every position below
        insert the rows of these appends         the same transaction moves the region's cursor to this position

A region has *settled* a position when its primary has the rows. Postgres replicates them from their writer's region.
If that writer died after taking its position, the next writer inserts the rows in its place. The log alone decides what
they are: the order of its entries, and the node_id in each. So if both writers insert a row, there is still one.

After a lost reply, the log may have a request twice. The first one counts. The second is *void*: it adds no row.

The method is total-order broadcast by consensus (Chandra and Toueg, 1996).
"""

import threading
import time
from collections.abc import Sequence

from pghc.app.entries import Entry
from pghc.app.fold import fold
from pghc.app.writers.base import Step, may_have_happened, no_step
from pghc.app.writers.batching import AHEAD_ENTRIES, GroupCommit
from pghc.core.chain import Row
from pghc.errors import Indefinite, PghcError
from pghc.topology import Topology, View

RETRY_SECONDS = 0.1


def patience(topology: Topology) -> float:
    """Seconds without progress after which a writer inserts missing rows itself: longer than the slowest link takes."""
    return 0.2 + 2 * max(topology.delays_ms.values()) / 1000


class Ended(Indefinite):
    """A new chain has begun since the position was taken. Its rows may have been in the old one."""


class Causal(GroupCommit):
    """Appends in the order of the log, and inserts each row only after all rows before it. Retries are idempotent.

    ``append`` waits in a queue, whose threads call `write` with all appends that wait.
    """

    steps = ("numbered", "waited", "inserted")

    patience: float

    def __init__(self, view: View, step: Step = no_step) -> None:
        super().__init__(view, step)
        self.patience = patience(view.topology)
        self._completing = threading.Lock()
        self._connect(stalled=self._catch_up)
        self._start()

    def write(self, requests: Sequence[str], deadline: float | None = None) -> dict[str, Row]:
        """Append ``requests`` as one log entry. Returns their rows by request id, once this region's primary has them.

        ``deadline`` is a time of the monotonic clock, by default that of the last waiting caller. Raises `Unavailable`
        or `ClusterError` if the entry is certainly not in the log. Once it may be there, every error is `Indefinite`.
        """
        deadline = self.until(requests) if deadline is None else deadline
        entry = Entry(self.node_id, tuple(requests))
        position = self.sequencer.take(entry, deadline - time.monotonic())
        with may_have_happened(self.node_id, f"log position {position} is taken"):
            self.step("numbered")
            rows: dict[str, Row] = {}
            while not rows:  # again after a fail-over, or if another writer has moved the cursor
                self._wait_for_predecessors(position, requests, deadline)
                self.step("waited")
                rows = self._insert(position, entry, deadline)
            self.step("inserted")
            return rows

    def _wait_for_predecessors(self, position: int, requests: Sequence[str], deadline: float) -> None:
        """Wait until this region has settled every position below. Insert the rows that do not arrive."""
        while True:
            cursor = self.store.wait_for(position - 1, 0)
            if cursor.position >= position - 1 or cursor.chain > position:  # or a new chain has begun
                return
            self._check_time(position, deadline)
            try:
                first = cursor.position + 1
                last = min(position - 1, cursor.position + AHEAD_ENTRIES)
                ahead = self.log.read(first, last)
                unreplicated = self._count_unreplicated(ahead, requests)
                if unreplicated:  # replication will not bring these, so do not wait for it
                    self._settle(first, ahead[:unreplicated])
                    self.store.wait_for(first + unreplicated - 1, self.patience)
                else:
                    cursor = self.store.wait_for(first, self.patience)
                    if cursor.position < first:  # their writer may be dead
                        self.complete(first, ahead)
            except PghcError:  # the primary or ZooKeeper is unreachable; the position is ours, so a retry is safe
                self.closed.wait(RETRY_SECONDS)

    def _insert(self, position: int, entry: Entry, deadline: float) -> dict[str, Row]:
        """Insert this writer's own entry. Returns the row of each request, or nothing if the caller must try again."""
        try:
            rows = self._settle(position, [entry])
            if rows:
                return rows
        except Ended:
            raise
        except PghcError:
            self.closed.wait(RETRY_SECONDS)
        self._check_time(position, deadline)
        return {}

    def complete(self, first: int, entries: Sequence[Entry]) -> None:
        """Insert the rows of these entries, which begin at log position ``first``, in place of their writers.

        Idempotent. Does nothing while another thread is in this method, or if earlier positions are not settled yet.
        Raises ``Ended`` if a new chain has begun, and the errors of ``Store.apply``.
        """
        if self._completing.acquire(blocking=False):  # one thread is enough
            try:
                self._settle(first, entries)
            finally:
                self._completing.release()

    def _catch_up(self, tip: int) -> None:
        """Insert the missing rows of a region that has stalled behind the log while no append waits there."""
        cursor = self.store.cursor()
        first = cursor.position + 1
        last = min(tip, first + AHEAD_ENTRIES - 1)
        entries: list[Entry] = self.unless_moved(cursor, lambda: self.log.read(first, last), [])
        self.complete(first, entries)

    def _settle(self, first: int, entries: Sequence[Entry]) -> dict[str, Row]:
        """Insert the rows of these entries, which begin at log position ``first``. Returns the row of each request.

        Returns nothing if positions before them are not settled yet, or if another writer has moved the cursor.
        """
        cursor, known = self.store.known(_request_ids(entries))
        if cursor.chain > first:
            raise Ended(f"{self.node_id}: log position {first} belongs to a chain that has ended", node=self.node_id)
        settled = cursor.position + 1 - first  # how many of these entries the cursor has passed
        if settled < 0:
            return {}
        new, rows, requests = fold(cursor, entries[settled:], known)
        if new != cursor:
            applied = self.store.apply(cursor, new, rows, requests)
            if not applied:
                return {}
        request_ids = [request_id for request_id, _zk_id, _position in requests]
        inserted = dict(zip(request_ids, rows, strict=True))
        return known | inserted

    def _count_unreplicated(self, entries: Sequence[Entry], requests: Sequence[str]) -> int:
        """How many of the first entries are not replicated: void ones, those of `broadcast`, our earlier attempts."""
        _, known = self.store.known(_request_ids(entries))
        known_or_ours = {*known, *requests}
        for number, entry in enumerate(entries):
            unreplicated = entry.everywhere or known_or_ours.issuperset(entry.requests)
            if entry.begins or not unreplicated:
                return number
        return len(entries)

    def _check_time(self, position: int, deadline: float) -> None:
        """Raise `Indefinite` if the deadline has passed or the writer is closed."""
        if self.closed.is_set() or time.monotonic() > deadline:
            raise Indefinite(
                f"{self.node_id}: log position {position} is taken, but entries before it have not arrived in time",
                "Its entry will be in the chain once they do. Retry with the same request id to see it",
                node=self.node_id,
            )


def _request_ids(entries: Sequence[Entry]) -> list[str]:
    request_ids: list[str] = []
    for entry in entries:
        request_ids.extend(entry.requests)
    return request_ids
