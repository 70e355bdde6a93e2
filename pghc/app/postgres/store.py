"""Writing to a region's primary: insert an entry, apply entries of the log, wait for the entries before.

::

    with Store(view) as store:
        before = store.wait_for(position - 1, timeout=10)
        store.insert(successor(before, store.node), request_id, before.chain)

Larger statements are functions in ``schema.sql``.
"""

import threading
import time
from collections.abc import Callable, Sequence
from uuid import UUID

import psycopg

from pghc.app.arguments import remaining
from pghc.app.direct_connections import open_postgres
from pghc.app.fold import Cursor
from pghc.app.postgres.applier import Applier
from pghc.app.postgres.reader import CURSOR, Primary
from pghc.core.chain import Row
from pghc.errors import Conflict, PghcError
from pghc.topology import View


class Store(Primary):
    """Reads and writes the primary of a region, and waits for entries there."""

    def __init__(self, view: View, *, timeout: float = 5.0, connections: int = 8) -> None:
        super().__init__(view, timeout=timeout, connections=connections)
        self._listener = _CursorListener(self)
        self._checks: list[Callable[[int], object]] = []

    def add_check(self, check: Callable[[int], object]) -> None:
        """Make `apply` call ``check`` with the position where the chain began. If it raises, nothing is written."""
        self._checks.append(check)

    def close(self) -> None:
        """Stop listening for the cursor, and close the pool of connections."""
        self._listener.close()
        super().close()

    def wait_for(self, position: int, timeout: float) -> Cursor:
        """Wait until every log position up to ``position`` is settled in this region; woken by NOTIFY, no polling.

        Returns the cursor. It may be beyond ``position``, in a later chain, or after a timeout before ``position``.
        """
        return self._listener.wait_for(position, timeout)

    def heard(self, within: float) -> Cursor | None:
        """The cursor, if the server has sent it in the last ``within`` seconds; else None. Sends no query."""
        return self._listener.heard(within)

    def known(self, requests: Sequence[str], timeout: float | None = None) -> tuple[Cursor, dict[str, Row]]:
        """The cursor, and by request id the rows of those ``requests`` that are settled here. Both from one snapshot.

        A row above the cursor is left out. Raises `Unavailable`.
        """
        query = """select c.position, c.zk_id, c.hash, c.chain, r.request_id::text, e.zk_id, e.node_id, e.hash
                   from pghc.cursor c left join (pghc.request r join public.chain e using (zk_id))
                   on r.request_id = any(%b::text[]::uuid[]) and r.zk_id <= c.zk_id"""
        found = self.rows(query, list(requests), what="look up requests", timeout=timeout)
        position, watermark, watermark_hash, chain, *_ = found[0]  # each result row repeats the cursor
        rows = {}
        for *_, request_id, zk_id, node_id, digest in found:
            if request_id:  # null if the left join has found no request
                rows[request_id] = Row(zk_id, node_id, digest)
        return Cursor(position, watermark, watermark_hash, chain), rows

    def insert(self, row: Row, request_id: str, chain: int, timeout: float | None = None) -> None:
        """Insert ``row`` as it is into the chain that began at log position ``chain``.

        Raises `Conflict` if its number or request id is taken or that chain has ended, and `Unavailable` without a
        connection. Nothing was written in these cases. Raises `Indefinite` if the answer was lost.
        """
        what = f"insert entry {row.zk_id}"
        with self.connection(what, writes=True, timeout=timeout) as connection:
            query = "select pghc.insert(%s, %s, %s, %s, %s)"
            inserted = connection.execute(query, (*row, request_id, chain)).fetchone()
        if inserted != (True,):
            raise Conflict(
                f"{self.node}: {what}: the chain that this writer knows has ended, nothing was written",
                "Append again: the entry will be in the new chain",
                node=self.node,
            )

    def apply(
        self,
        old: Cursor,
        new: Cursor,
        rows: Sequence[Row],
        requests: Sequence[tuple[str, int, int]],
        timeout: float | None = None,
    ) -> bool:
        """Move the cursor from ``old`` to ``new`` and add ``rows``, in one transaction.

        ``requests``: (request_id, zk_id, position) of each row. Returns False, and changes nothing, if the cursor is no
        longer at ``old``. Rows that have already arrived by replication are accepted if they are the same. Raises
        `Conflict` when a different row or request is there, `Unavailable`, or `Indefinite` when the answer was lost.
        """
        for check in self._checks:
            check(old.chain)
        what = f"apply log positions {old.position + 1} to {new.position}"
        zk_ids = [zk_id for zk_id, _, _ in rows]
        node_ids = [node_id for _, node_id, _ in rows]
        hashes = [digest for _, _, digest in rows]
        request_ids = [request_id for request_id, _, _ in requests]
        positions = [position for _, _, position in requests]
        with self.connection(what, writes=True, timeout=timeout) as connection:
            query = """select pghc.apply(%s, %s, %s, %s, %s, %s,
                                         %b::bigint[], %b::text[], %b::text[], %b::text[]::uuid[], %b::bigint[])"""
            old_cursor = (old.chain, old.position, old.zk_id)
            new_cursor = (new.position, new.zk_id, new.hash)
            columns = (zk_ids, node_ids, hashes, request_ids, positions)
            applied = connection.execute(query, (*old_cursor, *new_cursor, *columns)).fetchone()
        return applied == (True,)

    def applier(self) -> Applier:
        """Open the region's only session that applies the log in bulk. The caller closes it.

        Raises `Conflict` while another applier is open, and `Unavailable` without a connection.
        """
        return Applier(self)

    # A chain's *mark* is a row of pghc.request with zk_id 0. Its request id is 4 zero bytes, 4 bytes of the chain's
    # position, and the first 8 bytes of the ordering's name. Only the next two methods know this format. A table would
    # be plainer, but each existing cluster would have to add it to every primary, publication and subscription before
    # its next append, with all regions reachable.

    def mark(self, chain: int, ordering: str, timeout: float | None = None) -> None:
        """Store the chain's agreed ordering in the primary, so that a region without a quorum can read it, too.

        The mark is replicated as requests are, and is deleted with its chain. Idempotent. Writes nothing if the primary
        has another chain. Raises `Unavailable`.
        """
        chain_bytes = (chain % 2**32).to_bytes(4)
        ordering_bytes = ordering.encode()[:8].ljust(8, b"\0")
        request_id = UUID(bytes=bytes(4) + chain_bytes + ordering_bytes)
        # With the cursor's lock, so that neither a new chain nor the same mark from another region comes between
        query = """insert into pghc.request (request_id, zk_id, position)
                   select %s, 0, chain from pghc.cursor where chain = %s for update on conflict do nothing"""
        with self.connection("mark the chain's ordering", timeout=timeout) as connection:
            connection.execute(query, (request_id, chain))

    def marked(self, chain: int, timeout: float | None = None) -> str:
        """The first 8 bytes of the chain's ordering, as `mark` stored them; empty if none. Raises `Unavailable`."""
        query = """select request_id from pghc.request
                   where request_id < '00000001-0000-0000-0000-000000000000' and zk_id = 0 and position = %s"""
        marks = self.rows(query, chain, what="read the chain's ordering", timeout=timeout)
        if not marks:
            return ""
        request_id: UUID = marks[0][0]
        ordering_bytes = request_id.bytes[8:].rstrip(b"\0")
        return ordering_bytes.decode(errors="replace")


# Waiting for the cursor without polling: the primary notifies a listener whenever the cursor moves.

CHANNEL = "pghc"


class _CursorListener:
    """Watches a primary's cursor by LISTEN on one connection, for any number of waiting threads."""

    def __init__(self, store: Primary) -> None:
        self._store = store
        self._node = store.node
        self._cursor: Cursor | None = None  # not known yet
        self._heard = 0.0  # when it was read last
        self._moved = threading.Condition()
        self._stop = threading.Event()
        self._thread: threading.Thread | None = None

    def close(self) -> None:
        self._stop.set()
        if self._thread:
            self._thread.join(timeout=2)

    def wait_for(self, position: int, timeout: float) -> Cursor:
        with self._moved:
            self._start_listener()
            deadline = time.monotonic() + timeout
            self._moved.wait_for(lambda: self._cursor, timeout)
            if self._cursor is None:
                return Cursor()
            end = self._cursor.chain, position
            self._moved.wait_for(lambda: self._cursor and self._cursor.place >= end, remaining(deadline))
            reached: Cursor | None = self._cursor  # None after a fail-over
            return reached or Cursor()

    def heard(self, within: float) -> Cursor | None:
        """The cursor, if it was read in the last ``within`` seconds; else None."""
        with self._moved:
            self._start_listener()
            return self._cursor if time.monotonic() - self._heard <= within else None

    def _start_listener(self) -> None:
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, name=f"listen {self._store.node}", daemon=True)
            self._thread.start()

    def _run(self) -> None:
        while not self._stop.is_set():
            try:
                self._listen()
            except psycopg.Error, PghcError:
                self._stop.wait(0.2)  # the server does not answer; pause before the next attempt

    def _listen(self) -> None:
        node = self._store.node
        with open_postgres(self._store.options(node)) as connection:
            connection.execute(t"listen {CHANNEL:i}")
            while not self._stop.is_set() and node == self._store.node:
                # The notification itself is not trusted, as every client can send one
                asked = time.monotonic()
                current = connection.execute(CURSOR).fetchone()
                self._update_cursor(node, Cursor(*current or ()), asked)
                while not self._stop.is_set() and node == self._store.node:
                    if list(connection.notifies(timeout=0.5, stop_after=1)):
                        break

    def _update_cursor(self, node: str, cursor: Cursor, asked: float) -> None:
        with self._moved:
            self._heard = asked
            if node != self._node:  # after a fail-over the new primary may have less
                self._node = node
                self._cursor = None
            if self._cursor is None or cursor.place > self._cursor.place:
                self._cursor = cursor
                self._moved.notify_all()
