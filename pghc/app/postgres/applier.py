"""The one session per region that applies the log in bulk for `broadcast`, and how another session deposes it."""

from collections.abc import Sequence

import psycopg
from psycopg import errors as pg
from psycopg.rows import TupleRow

from pghc.app.direct_connections import open_postgres
from pghc.app.fold import Cursor
from pghc.app.postgres.reader import ENTRIES, Primary
from pghc.core.chain import Row
from pghc.errors import Conflict, Indefinite, Unavailable
from pghc.host.postgres_connections import one_line

APPLIER = "pghc applier"  # the session's application_name


class Applier:
    """The only session that applies the log in a region: rows in bulk, under the replication origin ``log``.

    Other regions apply the same rows from the log, so replication between regions (``origin = none``) leaves them out.
    Postgres gives an origin to one session at a time, so a second applier is refused. A deposed one finds its
    connection closed, or the cursor moved.
    """

    def __init__(self, store: Primary) -> None:
        self.node = store.node
        self._timeout = store.timeout
        what = "begin to apply the log"
        try:
            self._connection = open_postgres(store.options(self.node), seconds=store.timeout, application_name=APPLIER)
            self._connection.execute("select pg_replication_origin_session_setup('log')")
        except pg.ObjectInUse as error:
            self._connection.close()
            raise Conflict(f"{self.node}: {what}: another session does already", node=self.node) from error
        except psycopg.Error as error:
            raise Unavailable(f"{self.node}: {what}: {one_line(error)}", node=self.node) from error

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
                early = self._take_early_arrivals(cursor, new.zk_id, rows, requests)
                with cursor.copy("copy public.chain (zk_id, node_id, hash) from stdin") as copy:
                    copy.write("".join([f"{n}\t{node}\t{h}\n" for n, node, h in rows if n not in early]))
                with cursor.copy("copy pghc.request (request_id, zk_id, position) from stdin") as copy:
                    copy.write("".join([f"{request}\t{n}\t{at}\n" for request, n, at in requests if n not in early]))
                cursor.execute("select pghc.move(c) from pghc.cursor c")  # over entries that have arrived early
        except pg.UniqueViolation as error:
            raise Conflict(f"{self.node}: {what}: {one_line(error)}", node=self.node) from error
        except psycopg.Error as error:
            raise Indefinite(f"{self.node}: {what}: {one_line(error)}", node=self.node) from error
        return True

    def _take_early_arrivals(
        self, cursor: psycopg.Cursor[TupleRow], upto: int, rows: Sequence[Row], requests: Sequence[tuple[str, int, int]]
    ) -> set[int]:
        """The numbers up to ``upto`` whose rows have already arrived by replication. They now enter the chain.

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


def depose(store: Primary) -> None:
    """End the session that applies the log in this region, because it has not progressed for too long."""
    query = """select pg_terminate_backend(pid) from pg_stat_activity
               where application_name = %s and usename = current_user and datname = current_database()"""
    store.rows(query, APPLIER, what="depose the applier")
