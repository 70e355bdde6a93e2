"""Observes when the transactions of a traced table become visible on a replica.

A replica fires no triggers, and keeps the commit times of its primary. So the primary notes the id of each traced
transaction in a table that its replicas get, and a thread reads that table on the replica again and again.
"""

import os
import socket
import threading
from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Any

import psycopg

from pghc.app.direct_connections import open_postgres
from pghc.cluster.connections import Connection
from pghc.errors import ClusterError
from pghc.host.postgres_connections import one_line

#: The pause between two reads, and that before another attempt to connect.
POLL_SECONDS, RECONNECT_SECONDS = 0.005, 0.02
#: For the first read, and for the thread to end. A login takes at most half of that.
START_SECONDS = 10.0
#: A paused replica answers the waiting read as soon as it resumes, which is sooner than a new connection could ask.
ANSWER_SECONDS = 600.0

#: All transactions below a snapshot's xmin have ended, so the next read can begin there.
_READ = """select array(select distinct id from pghc.arrival_commit where id >= %s),
                  pg_snapshot_xmin(pg_current_snapshot())::text::bigint,
                  1000 * extract(epoch from clock_timestamp())::float"""


def note_commits(primary: Connection) -> None:
    """Create the table in which a trace notes its transactions. Only this primary's own replicas get its rows."""
    primary.execute("create table if not exists pghc.arrival_commit (id bigint)")
    primary.execute("create index if not exists arrival_commit_id on pghc.arrival_commit (id)")


class ReplicaWatch:
    """A thread that reads one replica of ``region`` until `close`. Call `note_commits` on its primary first.

    ``visible_ms``: by transaction id, the time of the first read that found it. ``began_ms``: that of the first read.
    """

    def __init__(self, name: str, region: str, conninfo: Mapping[str, Any]) -> None:
        self.name, self.region = name, region
        self.visible_ms: dict[int, float] = {}
        self.began_ms: float | None = None
        self._conninfo = conninfo
        self._oldest_open = 0
        self._trouble = "it does not answer"
        self._socket: socket.socket | None = None
        self._has_read = threading.Condition()
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._watch, name=f"trace of {name}", daemon=True)

    def start(self) -> None:
        """Return after the first read. Raises `ClusterError`."""
        self._thread.start()
        with self._has_read:
            if not self._has_read.wait_for(lambda: self.began_ms, START_SECONDS):
                what = f"{self.name} cannot be traced: {self._trouble}"
                raise ClusterError(what, "Call trace before you pause or stop the replica.", node=self.name)

    def wait_for(self, transactions: Collection[int], seconds: float) -> bool:
        """Whether the replica shows all these transactions within ``seconds``."""
        with self._has_read:
            return self._has_read.wait_for(lambda: all(each in self.visible_ms for each in transactions), seconds)

    def close(self) -> None:
        """End the thread, even if the replica is paused."""
        self._closed.set()
        if self._socket:
            with suppress(OSError):  # its connection has ended
                self._socket.shutdown(socket.SHUT_RDWR)
        if self._thread.is_alive():
            self._thread.join(START_SECONDS)

    def _watch(self) -> None:
        while not self._closed.wait(RECONNECT_SECONDS):
            try:
                with (
                    open_postgres(self._conninfo, seconds=ANSWER_SECONDS, options="-c enable_seqscan=off") as replica,
                    socket.socket(fileno=os.dup(replica.fileno())) as self._socket,
                ):
                    while not self._closed.wait(POLL_SECONDS):
                        self._read(replica)
            except psycopg.Error as error:  # the replica is down, or has not yet replayed the table's creation
                self._trouble = one_line(error)

    def _read(self, replica: Connection) -> None:
        [(transactions, self._oldest_open, now_ms)] = replica.execute(_READ, [self._oldest_open])
        with self._has_read:
            self.began_ms = self.began_ms or now_ms
            for each in transactions:
                self.visible_ms.setdefault(each, now_ms)
            self._has_read.notify_all()
