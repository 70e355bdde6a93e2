"""What the package asks of Postgres: read the chain, insert an entry, apply entries of the log. In plain SQL.

Larger statements are functions in ``schema.sql``. `pghc.store` adds the connections, with time-outs, reconnecting and
fail-over. You do not need those to follow a writer.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager
from importlib import import_module
from itertools import starmap
from typing import Any, NamedTuple, Self, cast

from psycopg import Connection
from psycopg.rows import TupleRow

from pghc.chain import ROOT, Row
from pghc.errors import BadInput, Conflict
from pghc.topology import View

CURSOR = "select position, zk_id, hash, chain from pghc.cursor"
ENTRIES = "select zk_id, node_id, hash from public.chain"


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
        """For comparisons. It never falls: a new chain begins above all positions of the one before."""
        return self.chain, self.position


class Offence(NamedTuple):
    """An entry whose link does not hold. ``expected`` is None if the entry before it is missing."""

    zk_id: int
    node_id: str
    found: str
    expected: str | None
    predecessor: int | None


class Database(ABC):
    """One Postgres server. Each call ends within ``timeout`` seconds and raises `Unavailable` if there is no answer."""

    node: str

    @abstractmethod
    def connection(
        self, what: str, *, writes: bool = False, timeout: float | None = None
    ) -> AbstractContextManager[Connection[TupleRow]]:
        """A connection to do ``what``, which raises `pghc.errors`; one that ``writes`` and breaks is `Indefinite`."""

    @abstractmethod
    def snapshot(self) -> AbstractContextManager[Self]:
        """The server as it is now: all reads of the result, in one thread, see the same state."""

    def rows(self, query: str, *parameters: Any, what: str = "query", timeout: float | None = None) -> list[TupleRow]:
        """The rows of one read-only statement."""
        with self.connection(what, timeout=timeout) as connection:
            return connection.execute(query.encode(), parameters).fetchall()

    def cursor(self, timeout: float | None = None) -> Cursor:
        """The progress of this server. A replica answers with its replayed state."""
        return Cursor(*self.rows(CURSOR, what="read the cursor", timeout=timeout)[0])

    def last(self, timeout: float | None = None) -> Row | None:
        """The entry with the greatest number on this server, even if entries before it are missing."""
        query = f"{ENTRIES} order by zk_id desc limit 1"
        rows = self.rows(query, what="read the last entry", timeout=timeout)
        return Row(*rows[0]) if rows else None

    def chain(self, *, after: int = 0, last: int | None = None, batch: int = 50_000) -> Iterator[Row]:
        """The entries numbered above ``after`` (or the last ``last`` ones), ascending, in one snapshot."""
        if last is not None:
            after = max((self.last() or Row(0, "", "")).zk_id - last, 0)
        query = f"{ENTRIES} where zk_id > %s order by zk_id"
        yield from starmap(Row, self._stream("read the chain", query, after, batch=batch))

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
            return anchor, count, now.offences(anchor, top, count)

    def offences(self, anchor: int, top: int, _count: int) -> list[Offence]:
        """The offending entries of those numbered above ``anchor`` up to ``top``."""
        return [Offence(*row) for row in self.rows("select * from pghc.anomalies(%s, %s)", anchor, top, what="verify")]


class Region(Database):
    """The database of a region, in which its writers insert: the region's primary, whichever server that is."""

    @abstractmethod
    def wait_for(self, position: int, timeout: float) -> Cursor:
        """Wait until every log position up to ``position`` is settled in this region; woken by NOTIFY, no polling.

        Returns the cursor. It may be beyond ``position``, in a later chain, or after a time-out before ``position``.
        """

    def known(self, requests: Sequence[str], timeout: float | None = None) -> tuple[Cursor, dict[str, Row]]:
        """The cursor, and the rows of those ``requests`` that have one up to there. In one snapshot."""
        query = """select c.position, c.zk_id, c.hash, c.chain, r.request_id::text, e.zk_id, e.node_id, e.hash
                   from pghc.cursor c left join (pghc.request r join public.chain e using (zk_id))
                   on r.request_id = any(%b::text[]::uuid[]) and r.zk_id <= c.zk_id"""
        found = self.rows(query, list(requests), what="look up requests", timeout=timeout)
        return Cursor(*found[0][:4]), {row[4]: Row(*row[5:]) for row in found if row[4]}

    def insert(self, row: Row, request_id: str, chain: int, timeout: float | None = None) -> None:
        """Insert ``row`` as it is into the chain that began at log position ``chain``.

        Raises `Conflict` when its place is taken or that chain has ended, `Unavailable`, or `Indefinite`.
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
        what = f"apply log positions {old.position + 1} to {new.position}"
        zk_ids, node_ids, hashes = zip(*rows, strict=True) if rows else ((), (), ())
        ids, _, positions = zip(*requests, strict=True) if requests else ((), (), ())
        with self.connection(what, writes=True, timeout=timeout) as connection:
            query = """select pghc.apply(%s, %s, %s, %s, %s, %s,
                                         %b::bigint[], %b::text[], %b::text[], %b::text[]::uuid[], %b::bigint[])"""
            columns = [list(column) for column in (zk_ids, node_ids, hashes, ids, positions)]
            applied = connection.execute(query, (old.chain, old.position, old.zk_id, *new[:3], *columns)).fetchone()
        return applied == (True,)


def open_primary(view: View, *, timeout: float = 5.0) -> AbstractContextManager[Database]:
    """The primary of the view's region, whichever server that is. Its connections are `pghc.store`'s."""
    return cast("AbstractContextManager[Database]", import_module("pghc.store").Primary(view, timeout=timeout))
