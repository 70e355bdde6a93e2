"""`pghc.database` with connections: to any server (`Reader`), or to a region's primary (`Primary`, `Store`).

Every call ends within its time-out, even if the server is paused while its kernel answers. An interrupted write is
`Indefinite`. A connection that could not be opened is `Unavailable`, and then nothing was written.
"""

from __future__ import annotations

import logging
import select
import threading
import time
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from copy import copy
from typing import Any, NamedTuple, Self
from uuid import UUID

import psycopg
from kazoo.exceptions import KazooException
from kazoo.handlers.threading import KazooTimeoutError
from psycopg import errors as pg
from psycopg import pq, sql
from psycopg.rows import TupleRow
from psycopg_pool import ConnectionPool, PoolClosed, PoolTimeout

from pghc import terms
from pghc.chain import Row
from pghc.database import CURSOR, ENTRIES, Database, Offence, Region
from pghc.database import Cursor as Cursor  # which other modules import from here
from pghc.errors import Behind, Conflict, Indefinite, PghcError, Unavailable, WrongKind
from pghc.terms import Follower
from pghc.topology import View
from pghc.zookeeper import Client, connect

CHANNEL = "pghc"
SUSPECT = 1.0  # seconds without a connection, after which a new primary is looked for
LOOK = 3.0  # seconds to ask ZooKeeper for the primary
APPLIER = "pghc applier"  # the application_name of the session that applies the log


logging.getLogger("psycopg.pool").setLevel(logging.CRITICAL)  # our errors say the same


#: Options that have an environment variable, but no default that libpq would accept as a value.
_NEUTRAL = {"sslcertmode": "disable", "min_protocol_version": "3.0", "max_protocol_version": "3.0"}


def complete(conninfo: Mapping[str, str | int]) -> dict[str, Any]:
    """Arguments for psycopg, in which libpq's defaults replace its environment variables.

    ``PGSERVICE`` and the variables for session parameters cannot be overridden like this:
    `pghc.cluster.surroundings.prepare` removes them.
    """
    options = {each.keyword.decode(): each.compiled for each in pq.Conninfo.get_defaults() if each.envvar}
    del options["service"]
    return {name: _NEUTRAL.get(name, (value or b"").decode()) for name, value in options.items()} | dict(conninfo)


class Ends(NamedTuple):
    """A primary's cursor, the end of its write-ahead log, and how much of that is on a replica's disk (in bytes).

    ``replicated`` is None if the primary has no connected replica.
    """

    cursor: Cursor
    end: int
    replicated: int | None


class BoundedConnection(psycopg.Connection[TupleRow]):
    """A connection whose every wait ends after ``seconds``; psycopg's own have no end while a server is paused."""

    seconds = 10.0

    @classmethod
    def connect(cls, *arguments: Any, **more: Any) -> Self:
        """Connect as psycopg does, and close the socket of a failed attempt at once.

        The exception's frames would keep it open until the next garbage collection. A server that was only paused
        keeps one of its places for each open socket, for a minute.
        """
        try:
            return super().connect(*arguments, **more)
        except psycopg.Error as error:
            traceback.clear_frames(error.__traceback__)
            raise

    def wait(self, gen: Any, interval: float = 0.05, timeout: float | None = None) -> Any:
        if timeout is not None:  # the caller's own limit: only versions of psycopg that have this parameter pass it
            return super().wait(gen, interval, timeout)
        return super().wait(self._limited(gen), min(interval, self.seconds))

    def _limited(self, gen: Any) -> Any:
        """``gen``, which psycopg resumes after every interval, until the time is over."""
        deadline = time.monotonic() + self.seconds
        try:
            waits_for = next(gen)
            while True:
                ready = yield waits_for
                if not ready and time.monotonic() >= deadline:
                    self.pgconn.finish()  # in an unknown state: the answer may still come
                    raise pg.OperationalError(f"no answer within {self.seconds:g} s")
                waits_for = gen.send(ready)
        except StopIteration as end:
            return end.value

    @property
    def was_ended(self) -> bool:
        """Has the server ended this idle connection? It says why before it closes, and says nothing else to it."""
        if self.closed:
            return True
        poll = select.poll()
        poll.register(self.pgconn.socket, select.POLLIN)
        return bool(poll.poll(0))


class Reader(Database):
    """Reads one Postgres server, primary or replica. ``timeout``: limit of each call in seconds."""

    _held: BoundedConnection | None = None
    _share = 200_000

    def __init__(
        self, view: View, node: str, *, timeout: float = 5.0, connections: int = 4, admin: bool = False
    ) -> None:
        self.view, self.node, self.timeout = view, node, timeout
        self._connections, self._admin = connections, admin
        self._pool = self._make_pool(node)

    def _make_pool(self, node: str) -> ConnectionPool[BoundedConnection]:
        return ConnectionPool(
            connection_class=BoundedConnection,
            kwargs={**self._conninfo(node), "autocommit": True, "connect_timeout": max(2, round(self.timeout))},
            min_size=0,
            max_size=self._connections,
            timeout=self.timeout,
            reconnect_timeout=self.timeout,
            name=node,
            open=True,
        )

    def _conninfo(self, node: str) -> dict[str, Any]:
        return complete(self.view.conninfo(node, admin=self._admin))

    def _suspect(self) -> None:
        """The server did not answer."""

    def close(self) -> None:
        self._pool.close(timeout=1)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @contextmanager
    def connection(
        self, what: str, *, writes: bool = False, timeout: float | None = None
    ) -> Iterator[BoundedConnection]:
        if self._held:  # the snapshot's own block translates errors
            yield self._held
            return
        deadline = time.monotonic() + (self.timeout if timeout is None else max(timeout, 0.001))
        pool, connection = self._get(what, deadline)
        try:
            connection.seconds = max(deadline - time.monotonic(), 0.001)
            yield connection
        except (pg.UniqueViolation, pg.CheckViolation) as error:
            raise Conflict(f"{self.node}: {what}: refused, {_message(error)}", node=self.node) from error
        except (pg.UndefinedTable, pg.UndefinedFunction, pg.InvalidSchemaName) as error:
            raise Unavailable(
                f"{self.node}: {what}: {error.diag.message_primary}, nothing was done",
                "`pghc status` shows whether the lab's own tables are complete",
                node=self.node,
            ) from error
        except pg.OperationalError as error:
            self._suspect()
            if not writes:
                raise Unavailable(f"{self.node}: {what}: {_message(error)}", node=self.node) from error
            raise Indefinite(
                f"{self.node}: {what}: {_message(error)}; it may have happened",
                "Retry with the same request id, or look it up",
                node=self.node,
            ) from error
        finally:
            pool.putconn(connection)

    def _get(self, what: str, deadline: float) -> tuple[ConnectionPool[BoundedConnection], BoundedConnection]:
        while True:
            pool, left = self._pool, deadline - time.monotonic()
            try:
                connection = pool.getconn(max(min(left, SUSPECT), 0.001))
                if not connection.was_ended:
                    return pool, connection
                connection.close()  # the pool's own check pauses after each connection that has ended
                pool.putconn(connection)
            except (PoolTimeout, PoolClosed) as error:
                self._suspect()
                if left <= SUSPECT or (pool.closed and pool is self._pool):
                    raise Unavailable(
                        f"{self.node}: {what}: no connection in time, nothing was done",
                        "Is the server up? See `pghc status`",
                        node=self.node,
                    ) from error

    @contextmanager
    def snapshot(self) -> Iterator[Self]:
        if self._held:
            yield self
            return
        with self.connection("read in one snapshot") as connection, connection.transaction():
            # The lock comes before the snapshot, because an older snapshot sees no rows after a new chain's TRUNCATE
            connection.execute(
                "set transaction isolation level repeatable read, read only;"
                "lock table public.chain, pghc.request in access share mode"
            )
            yield self._holding(connection)

    def _holding(self, connection: BoundedConnection | None) -> Self:
        other = copy(self)
        other._held = connection
        return other

    def ends(self) -> Ends:
        """The progress of this primary and its replicas. All entries up to ``cursor`` are before ``end``."""
        query = f"""select position, zk_id, hash, chain, (pg_current_wal_insert_lsn() - '0/0')::bigint,
                    (pghc.replicated() - '0/0')::bigint from ({CURSOR}) c"""  # noqa: S608  # a literal
        *cursor, end, replicated = self.rows(query, what="read the cursor")[0]
        return Ends(Cursor(*cursor), end, replicated)

    def entry(self, request_id: str, *, prefix: bool = False) -> Row | None:
        """The entry of this request, or None if this server has none.

        With ``prefix``, an entry above the watermark is left out, as in `recent`.
        """
        query = """select e.zk_id, e.node_id, e.hash from pghc.request r join public.chain e using (zk_id)
                   where r.request_id = %s and (not %s or r.zk_id <= (select zk_id from pghc.cursor))"""
        rows = self.rows(query, request_id, prefix, what="look up a request")
        return Row(*rows[0]) if rows else None

    def recent(self, limit: int = 10, *, after: int = 0, prefix: bool = True) -> tuple[int, list[Row]]:
        """The watermark of this server and its newest ``limit`` entries above number ``after``, ascending.

        With ``prefix``, entries above the watermark are left out, so no entry is shown without all entries before it.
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
        mark, pause = -1, 0.002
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

    def requests(self, *, batch: int = 50_000) -> Iterator[tuple[str, int]]:
        """The request id and zk_id of every entry on this server, ascending by zk_id."""
        query = "select request_id::text, zk_id from pghc.request where zk_id > 0 order by zk_id"
        yield from self._stream("read the requests", query, batch=batch)

    def anomalies(self, last: int | None = None, *, share: int = 200_000) -> tuple[int, int, list[Offence]]:
        self._share = share
        return super().anomalies(last)

    def offences(self, anchor: int, top: int, count: int) -> list[Offence]:
        """Two sessions share more than ``share`` entries, on one snapshot: Postgres computes a window on one core."""
        if count <= self._share:
            return super().offences(anchor, top, count)
        # The last entry of the first half: the second session compares the next one with it
        [(seam,)] = self.rows("select max(zk_id) from public.chain where zk_id <= %s", (anchor + top) // 2)
        [(snapshot,)] = self.rows("select pg_export_snapshot()")
        other = self._holding(None)

        def second() -> list[Offence]:
            with other.connection("verify") as connection, connection.transaction():
                connection.execute("set transaction isolation level repeatable read, read only")
                connection.execute(sql.SQL("set transaction snapshot {}").format(snapshot))
                return Database.offences(other._holding(connection), seam or anchor, top, count)

        with ThreadPoolExecutor(1) as pool:
            rest = pool.submit(second)
            return super().offences(anchor, seam or anchor, count) + rest.result()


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
        self._changing, self._looking = threading.Lock(), threading.Lock()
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
            before, self.node, self._pool = self._pool, node, self._make_pool(node)
        before.close(timeout=0)

    def close(self) -> None:
        with self._changing:
            super().close()

    def _conninfo(self, node: str) -> dict[str, Any]:
        return super()._conninfo(node) | {
            "target_session_attrs": "read-write"
        }  # refuse a deposed primary that is a replica now

    def _suspect(self) -> None:
        if self._follower is None and self._looking.acquire(blocking=False):
            threading.Thread(target=self._look, name=f"look for {self.region}'s primary", daemon=True).start()

    def _look(self) -> None:
        try:
            client = connect(self.view, timeout=LOOK)
            try:
                self.use(terms.current(client, self.view, self.region, LOOK).node)
            finally:
                client.end()
        except (PghcError, KazooException, KazooTimeoutError):
            pass  # no quorum; the next failure looks again
        finally:
            self._looking.release()


class Store(Primary, Region):
    """Reads and writes the primary of a region, and waits for entries there."""

    def __init__(self, view: View, *, timeout: float = 5.0, connections: int = 8) -> None:
        super().__init__(view, timeout=timeout, connections=connections)
        self._progress = Progress(self)
        #: Insert only into chains about whose order writers have not agreed, as far as this region knows.
        self.alone = False
        self._free: int | None = None  # a chain without such an agreement: its first entry prevents a later one
        #: Raises an error if the log may not be applied to the chain that began at this position.
        self.check_chain: Callable[[int], object] = lambda _chain: None

    def close(self) -> None:
        self._progress.close()
        super().close()

    def insert(self, row: Row, request_id: str, chain: int, timeout: float | None = None) -> None:
        if self.alone and chain != self._free:
            if ordering := self._agreed(chain, timeout):
                raise WrongKind(
                    f"{self.node}: the writers of this chain have agreed to order it by {ordering!r}, and this writer "
                    "does without an agreement; nothing was sent",
                    "Begin a new chain, as `pghc run` does, or use a writer with that ordering",
                    node=self.node,
                )
            self._free = chain
        super().insert(row, request_id, chain, timeout)

    def apply(
        self,
        old: Cursor,
        new: Cursor,
        rows: Sequence[Row],
        requests: Sequence[tuple[str, int, int]],
        timeout: float | None = None,
    ) -> bool:
        self.check_chain(old.chain)
        return super().apply(old, new, rows, requests, timeout)

    def mark(self, chain: int, ordering: str, timeout: float | None = None) -> None:
        """Let every region know how writers have agreed to order this chain, also a region without a quorum.

        The mark is a request of entry 0 whose id spells the ordering. So it is replicated as requests are, and is
        deleted with its chain. Raises `Unavailable`.
        """
        name = UUID(bytes=bytes(4) + (chain % 2**32).to_bytes(4) + ordering.encode()[:8].ljust(8, b"\0"))
        # With the cursor's lock, so that neither a new chain nor the same mark from another region comes between
        query = """insert into pghc.request (request_id, zk_id, position)
                   select %s, 0, chain from pghc.cursor where chain = %s for update on conflict do nothing"""
        with self.connection("mark the chain's ordering", timeout=timeout) as connection:
            connection.execute(query, (name, chain))

    def _agreed(self, chain: int, timeout: float | None) -> str:
        """The ordering in the mark of this chain; empty if there is none."""
        query = """select request_id from pghc.request
                   where request_id < '00000001-0000-0000-0000-000000000000' and zk_id = 0 and position = %s"""
        marks = self.rows(query, chain, what="read the chain's ordering", timeout=timeout)
        return str(marks[0][0].bytes[8:].rstrip(b"\0").decode(errors="replace")) if marks else ""

    def wait_for(self, position: int, timeout: float) -> Cursor:
        return self._progress.wait_for(position, timeout)

    def heard(self, within: float) -> Cursor | None:
        """The cursor, if the server has sent it in the last ``within`` seconds; else None. Sends no query."""
        return self._progress.heard(within)

    def applier(self) -> Applier:
        """The right to apply the log in this region. Raises `Conflict` while another session has it."""
        return Applier(self)


class Applier:
    """The only session that applies the log in a region: rows in bulk, under the replication origin ``log``.

    Other regions apply the same rows from the log, so replication between regions (``origin = none``) leaves them out.
    Postgres gives an origin to one session at a time, so a second applier is refused. A deposed one finds its
    connection closed, or the cursor moved.
    """

    def __init__(self, store: Store) -> None:
        self.node, self._timeout = store.node, store.timeout
        what = "begin to apply the log"
        try:
            arguments = {**store._conninfo(self.node), "application_name": APPLIER}
            self._connection = BoundedConnection.connect(**arguments, autocommit=True)
            self._connection.seconds = store.timeout
            self._connection.execute("select pg_replication_origin_session_setup('log')")
        except pg.ObjectInUse as error:
            self._connection.close()
            raise Conflict(f"{self.node}: {what}: another session does already", node=self.node) from error
        except psycopg.Error as error:
            raise Unavailable(f"{self.node}: {what}: {_message(error)}", node=self.node) from error

    def close(self) -> None:
        self._connection.close()

    def apply(self, old: Cursor, new: Cursor, rows: Sequence[Row], requests: Sequence[tuple[str, int, int]]) -> bool:
        """Move the cursor from ``old`` to ``new`` and add ``rows``, in one transaction.

        As `Store.apply`, with COPY. Raises `Conflict`, and changes nothing, also for a request id that is known.
        Raises `Indefinite` if the answer was lost; then the cursor tells whether it happened.
        """
        what = f"apply log positions {old.position + 1} to {new.position}"
        connection = self._connection
        try:
            with connection.transaction(), connection.cursor() as cursor:
                cursor.execute(
                    "update pghc.cursor set position = %s, zk_id = %s, hash = %s "
                    "where position = %s and zk_id = %s and chain = %s",
                    (*new[:3], old.position, old.zk_id, old.chain),
                )
                if cursor.rowcount != 1:
                    return False
                early = self._early(cursor, new.zk_id, rows, requests)
                with cursor.copy("copy public.chain (zk_id, node_id, hash) from stdin") as copy:
                    copy.write("".join([f"{n}\t{node}\t{h}\n" for n, node, h in rows if n not in early]))
                with cursor.copy("copy pghc.request (request_id, zk_id, position) from stdin") as copy:
                    copy.write("".join([f"{request}\t{n}\t{at}\n" for request, n, at in requests if n not in early]))
                cursor.execute("select pghc.move(c) from pghc.cursor c")  # over entries that have arrived early
        except pg.UniqueViolation as error:
            raise Conflict(f"{self.node}: {what}: {_message(error)}", node=self.node) from error
        except psycopg.Error as error:
            raise Indefinite(f"{self.node}: {what}: {_message(error)}", node=self.node) from error
        return True

    def _early(
        self, cursor: psycopg.Cursor[TupleRow], upto: int, rows: Sequence[Row], requests: Sequence[tuple[str, int, int]]
    ) -> set[int]:
        """The numbers up to ``upto`` whose rows have already arrived by replication, out of order.

        Both rows and requests are compared. An applier that has missed an earlier duplicate of a request would number
        all later requests wrongly, and often still compute the same rows.
        """
        cursor.execute("delete from pghc.early where zk_id <= %s returning zk_id", (upto,))
        early = {zk_id for (zk_id,) in cursor.fetchall()}
        if early:
            cursor.execute(f"{ENTRIES} where zk_id = any(%s)", (list(early),))
            if others := {Row(*row) for row in cursor.fetchall()} - set(rows):
                raise pg.UniqueViolation(f"the chain has another row than the log: {min(others)}")
            expected = {(request, zk_id) for request, zk_id, _ in requests if zk_id in early}
            query = "select request_id::text, zk_id from pghc.request where request_id = any(%s::uuid[])"
            cursor.execute(query, ([request for request, _ in expected],))
            if missing := expected.difference(cursor.fetchall()):
                raise pg.UniqueViolation(f"the chain has another request than the log: {min(missing)} is missing")
        return early


def depose(store: Store) -> None:
    """End the session that applies the log in this region, because it has not progressed for too long."""
    query = """select pg_terminate_backend(pid) from pg_stat_activity
               where application_name = %s and usename = current_user and datname = current_database()"""
    store.rows(query, APPLIER, what="depose the applier")


class Progress:
    """Watches a primary's cursor by LISTEN on one connection, for any number of waiting threads."""

    def __init__(self, store: Store) -> None:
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
            self._begin()
            deadline = time.monotonic() + timeout
            self._moved.wait_for(lambda: self._cursor, timeout)
            if self._cursor is None:
                return Cursor()
            end = self._cursor.chain, position
            self._moved.wait_for(lambda: self._cursor and self._cursor.place >= end, deadline - time.monotonic())
            reached: Cursor | None = self._cursor  # None after a fail-over
            return reached or Cursor()

    def heard(self, within: float) -> Cursor | None:
        with self._moved:
            self._begin()
            return self._cursor if time.monotonic() - self._heard <= within else None

    def _begin(self) -> None:
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, name=f"listen {self._store.node}", daemon=True)
            self._thread.start()

    def _run(self) -> None:
        while not self._stop.is_set():
            try:
                self._listen()
            except (psycopg.Error, PghcError):
                self._stop.wait(0.2)  # the server does not answer; pause before the next attempt

    def _listen(self) -> None:
        node = self._store.node
        with BoundedConnection.connect(**self._store._conninfo(node), autocommit=True) as connection:
            connection.execute(sql.SQL("listen {}").format(sql.Identifier(CHANNEL)))
            while not self._stop.is_set() and node == self._store.node:
                # The notification itself is not trusted, as every client can send one
                asked = time.monotonic()
                current = connection.execute(CURSOR).fetchone()
                self._set(node, Cursor(*current or ()), asked)
                while not self._stop.is_set() and node == self._store.node:
                    if list(connection.notifies(timeout=0.5, stop_after=1)):
                        break

    def _set(self, node: str, cursor: Cursor, asked: float) -> None:
        with self._moved:
            self._heard = asked
            if node != self._node:  # after a fail-over the new primary may have less
                self._node, self._cursor = node, None
            if self._cursor is None or cursor.place > self._cursor.place:
                self._cursor = cursor
                self._moved.notify_all()


def _message(error: psycopg.Error) -> str:
    return " ".join(str(error).split()) or type(error).__name__
