"""Reading Postgres: any one server (`Reader`), or the primary of a region, whichever server that is (`Primary`).

::

    with Reader(view, "us-east-replica-1") as replica:
        watermark, rows = replica.recent(10)

Every call ends within its timeout, even if the server is paused while its kernel answers. An interrupted write is
`Indefinite`. A connection that could not be opened is `Unavailable`, and then nothing was written.
"""

import logging
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from copy import copy
from itertools import starmap
from typing import Any, NamedTuple, Self

from kazoo.exceptions import KazooException
from kazoo.handlers.threading import KazooTimeoutError
from psycopg import errors as pg
from psycopg.rows import TupleRow
from psycopg_pool import ConnectionPool, PoolClosed, PoolTimeout

from pghc.app.arguments import remaining
from pghc.app.fold import Cursor
from pghc.app.postgres.replicas import Ends
from pghc.app.zookeeper import terms
from pghc.app.zookeeper.client import Client, connect
from pghc.app.zookeeper.terms import Follower
from pghc.core.chain import Row
from pghc.errors import BadInput, Behind, Conflict, Indefinite, PghcError, Unavailable
from pghc.host.concurrency import Closing
from pghc.host.postgres_connections import BoundedConnection, libpq_options, one_line
from pghc.topology import View

CURSOR = "select position, zk_id, hash, chain from pghc.cursor"
ENTRIES = "select zk_id, node_id, hash from public.chain"

#: Without a connection for so long, a client looks for a new primary.
SUSPECT_SECONDS = 1.0
#: The timeout of that question to ZooKeeper.
LOOKUP_SECONDS = 3.0

logging.getLogger("psycopg.pool").setLevel(logging.CRITICAL)  # our errors say the same


class Offence(NamedTuple):
    """An entry whose link does not hold. ``expected`` is None if the entry before it is missing."""

    zk_id: int
    node_id: str
    found: str
    expected: str | None
    predecessor: int | None


class Reader(Closing):
    """Reads one Postgres server, primary or replica.

    ``timeout``: limit of each call in seconds. A call raises `Unavailable` if there is no answer.
    """

    node: str

    def __init__(
        self, view: View, node: str, *, timeout: float = 5.0, connections: int = 4, admin: bool = False
    ) -> None:
        self.view = view
        self.node = node
        self.timeout = timeout
        self._connections = connections
        self._admin = admin
        self._held: BoundedConnection | None = None  # the connection of a snapshot
        self._pool = self._make_pool(node)

    def close(self) -> None:
        self._pool.close(timeout=1)

    # Queries

    def rows(self, query: str, *parameters: Any, what: str = "query", timeout: float | None = None) -> list[TupleRow]:
        """The rows of one read-only statement."""
        with self.connection(what, timeout=timeout) as connection:
            return connection.execute(query.encode(), parameters).fetchall()

    def cursor(self, timeout: float | None = None) -> Cursor:
        """The progress of this server. A replica answers with its replayed state."""
        return Cursor(*self.rows(CURSOR, what="read the cursor", timeout=timeout)[0])

    def ends(self) -> Ends:
        """The progress of this primary and its replicas. All entries up to ``cursor`` are before ``end``."""
        query = f"""select position, zk_id, hash, chain, (pg_current_wal_insert_lsn() - '0/0')::bigint,
                    (pghc.replicated() - '0/0')::bigint from ({CURSOR}) c"""  # noqa: S608  # a literal
        *cursor, end, replicated = self.rows(query, what="read the cursor")[0]
        return Ends(Cursor(*cursor), end, replicated)

    def last(self, timeout: float | None = None) -> Row | None:
        """The entry with the greatest number on this server, even if entries before it are missing."""
        query = f"{ENTRIES} order by zk_id desc limit 1"
        rows = self.rows(query, what="read the last entry", timeout=timeout)
        return Row(*rows[0]) if rows else None

    def entry(self, request_id: str) -> Row | None:
        """The entry of this request, or None if this server's chain has none."""
        query = """select e.zk_id, e.node_id, e.hash from pghc.request r join public.chain e using (zk_id)
                   where r.request_id = %s"""
        rows = self.rows(query, request_id, what="look up a request")
        return Row(*rows[0]) if rows else None

    def recent(self, limit: int = 10, *, after: int = 0, prefix: bool = True) -> tuple[int, list[Row]]:
        """The watermark of this server and its newest ``limit`` entries above number ``after``, ascending.

        With ``prefix``, entries above the watermark are left out, so no entry is shown without all entries before it.
        Only a writer that calls `Store.insert` leaves such entries in the chain.
        """
        query = """
            with mark as materialized (select zk_id from pghc.cursor)
            select (select zk_id from mark), r.* from (values (true)) one
            left join lateral (
                select zk_id, node_id, hash from public.chain c
                where c.zk_id > %s and (not %s or c.zk_id <= (select zk_id from mark))
                order by c.zk_id desc limit %s) r on true
            order by r.zk_id"""
        rows = self.rows(query, after, prefix, limit, what="read the newest entries")
        return rows[0][0], [Row(*row[1:]) for row in rows if row[1] is not None]

    def reached(self, zk_id: int, timeout: float | None = None) -> int:
        """Wait until this server's watermark is at least ``zk_id``; returns it. Raises `Behind`."""
        deadline = time.monotonic() + (self.timeout if timeout is None else timeout)
        mark = -1
        pause = 0.002
        while True:
            try:
                mark = self.cursor(deadline - time.monotonic()).zk_id
            except Unavailable:
                if mark < 0 or time.monotonic() < deadline:
                    raise  # else the server does answer, and only the last query had no time left
            if mark >= zk_id:
                return mark
            if time.monotonic() + pause > deadline:
                raise Behind(
                    f"{self.node}: has entries up to {mark}, not yet {zk_id}",
                    "Retry, or ask another replica or the primary",
                    node=self.node,
                )
            time.sleep(pause)  # a server in recovery cannot notify: LISTEN is refused there
            pause = min(2 * pause, 0.05)

    def chain(self, *, after: int = 0, last: int | None = None, batch: int = 50_000) -> Iterator[Row]:
        """The entries numbered above ``after`` (or the last ``last`` ones), ascending, in one snapshot."""
        if last is not None:
            after = max((self.last() or Row(0, "", "")).zk_id - last, 0)
        query = f"{ENTRIES} where zk_id > %s order by zk_id"
        yield from starmap(Row, self._stream("read the chain", query, after, batch=batch))

    def requests(self, *, batch: int = 50_000) -> Iterator[tuple[str, int]]:
        """The request id and zk_id of every entry on this server, ascending by zk_id."""
        query = """select request_id::text, zk_id from pghc.request
                   where zk_id between 1 and (select max(zk_id) from public.chain) order by zk_id"""
        yield from self._stream("read the requests", query, batch=batch)

    def _stream(self, what: str, query: str, *parameters: Any, batch: int) -> Iterator[TupleRow]:
        with (
            self.connection(what) as connection,
            connection.transaction(),
            connection.cursor(name="stream") as cursor,
        ):
            cursor.itersize = batch
            yield from cursor.execute(query.encode(), parameters)

    def anomalies(self, last: int | None = None) -> tuple[int, int, list[Offence]]:
        """Verify the last ``last`` entries (None: all) in the database.

        Returns the number before the first of them, their count, and the offending entries. Raises `BadInput`.
        """
        if last is not None and not 0 < last < 2**63:
            raise BadInput(f"the last {last} entries cannot be verified", "Ask for 1 or more, or for all with None")
        newest = "select zk_id from public.chain order by zk_id desc limit %s"
        ends = f"select coalesce(min(zk_id), 1) - 1, count(*), max(zk_id) from ({newest})"  # noqa: S608  # literals
        with self.snapshot() as now:
            if last is None:
                [(anchor, count, top)] = now.rows("select 0, count(*), max(zk_id) from public.chain", what="verify")
            else:
                [(anchor, count, top)] = now.rows(ends, last, what="verify")
            return anchor, count, now.offences(anchor, top)

    def offences(self, anchor: int, top: int) -> list[Offence]:
        """The offending entries that are numbered above ``anchor`` up to ``top``."""
        return [Offence(*row) for row in self.rows("select * from pghc.anomalies(%s, %s)", anchor, top, what="verify")]

    # Connections

    @contextmanager
    def connection(
        self, what: str, *, writes: bool = False, timeout: float | None = None
    ) -> Iterator[BoundedConnection]:
        """A connection to do ``what``, which raises `pghc.errors`; one that ``writes`` and breaks is `Indefinite`."""
        if self._held:  # the snapshot's own block translates errors
            yield self._held
            return
        deadline = time.monotonic() + (self.timeout if timeout is None else max(timeout, 0.001))
        pool, connection = self._borrow_connection(what, deadline)
        try:
            connection.seconds = remaining(deadline)
            yield connection
        except (pg.UniqueViolation, pg.CheckViolation) as error:
            raise Conflict(f"{self.node}: {what}: refused, {one_line(error)}", node=self.node) from error
        except (pg.UndefinedTable, pg.UndefinedFunction, pg.InvalidSchemaName) as error:
            raise Unavailable(
                f"{self.node}: {what}: {error.diag.message_primary}, nothing was done",
                "`pghc status` shows whether the lab's own tables are complete",
                node=self.node,
            ) from error
        except pg.OperationalError as error:
            self._suspect()
            if not writes:
                raise Unavailable(f"{self.node}: {what}: {one_line(error)}", node=self.node) from error
            raise Indefinite(
                f"{self.node}: {what}: {one_line(error)}; it may have happened",
                "Retry with the same request id, or look it up",
                node=self.node,
            ) from error
        finally:
            pool.putconn(connection)

    @contextmanager
    def snapshot(self) -> Iterator[Self]:
        """The server as it is now: all reads of the result, in one thread, see the same state."""
        if self._held:
            yield self
            return
        with self.connection("read in one snapshot") as connection, connection.transaction():
            # The lock comes before the snapshot, because an older snapshot sees no rows after a new chain's TRUNCATE
            connection.execute(
                "set transaction isolation level repeatable read, read only;"
                "lock table public.chain, pghc.request in access share mode"
            )
            now = copy(self)
            now._held = connection  # noqa: SLF001 (a copy of self)
            yield now

    def options(self, node: str) -> dict[str, Any]:
        """The arguments with which psycopg connects to ``node``."""
        return libpq_options(self.view.conninfo(node, admin=self._admin))

    def _make_pool(self, node: str) -> ConnectionPool[BoundedConnection]:
        return ConnectionPool(
            connection_class=BoundedConnection,
            kwargs={**self.options(node), "autocommit": True, "connect_timeout": max(2, round(self.timeout))},
            min_size=0,
            max_size=self._connections,
            timeout=self.timeout,
            reconnect_timeout=self.timeout,
            name=node,
            open=True,
        )

    def _borrow_connection(
        self, what: str, deadline: float
    ) -> tuple[ConnectionPool[BoundedConnection], BoundedConnection]:
        while True:
            pool = self._pool
            left = deadline - time.monotonic()
            try:
                connection = pool.getconn(max(min(left, SUSPECT_SECONDS), 0.001))
                if not connection.was_ended:
                    return pool, connection
                connection.close()  # the pool's own check pauses after each connection that has ended
                pool.putconn(connection)
            except (PoolTimeout, PoolClosed) as error:
                self._suspect()
                if left <= SUSPECT_SECONDS or (pool.closed and pool is self._pool):
                    raise Unavailable(
                        f"{self.node}: {what}: no connection in time, nothing was done",
                        "Is the server up? See `pghc status`",
                        node=self.node,
                    ) from error

    def _suspect(self) -> None:
        """React to a server that did not answer. Does nothing here, but `Primary` looks for a successor."""


class Primary(Reader):
    """Reads the primary of a region (default: the view's own), also after a fail-over. ``node`` is the current one.

    The first is the one that ``view`` knows. After `follow`, a new primary is noticed at once; otherwise as soon as the
    old one stops answering.
    """

    def __init__(
        self,
        view: View,
        region: str | None = None,
        *,
        timeout: float = 5.0,
        connections: int = 4,
        admin: bool = False,
    ) -> None:
        self.region = region or view.region
        self._changing = threading.Lock()
        self._looking = threading.Lock()
        self._follower: Follower | None = None
        super().__init__(view, view.primary(self.region), timeout=timeout, connections=connections, admin=admin)

    def follow(self, client: Client) -> None:
        """From now on use the primary that ZooKeeper names, as long as ``client`` lives."""
        self._follower = Follower(client, self.region, lambda term: self.use(term.node))

    def use(self, node: str) -> None:
        """From now on use ``node``. Calls that wait for a connection to the old one fail as `Unavailable`."""
        with self._changing:
            if node == self.node or self._pool.closed:
                return
            before = self._pool
            pool = self._make_pool(node)
            self.node = node
            self._pool = pool
        before.close(timeout=0)

    def close(self) -> None:
        with self._changing:
            super().close()

    def options(self, node: str) -> dict[str, Any]:
        # Refuse a deposed primary that is a replica now
        return super().options(node) | {"target_session_attrs": "read-write"}

    def _suspect(self) -> None:
        """Look up the current primary in a thread, unless a watch or another lookup already does so."""
        if self._follower is None and self._looking.acquire(blocking=False):
            threading.Thread(
                target=self._look_up_primary, name=f"look for {self.region}'s primary", daemon=True
            ).start()

    def _look_up_primary(self) -> None:
        try:
            client = connect(self.view, timeout=LOOKUP_SECONDS)
            try:
                self.use(terms.current(client, self.view, self.region, LOOKUP_SECONDS).node)
            finally:
                client.end()
        except PghcError, KazooException, KazooTimeoutError:
            pass  # no quorum; the next failure looks again
        finally:
            self._looking.release()
