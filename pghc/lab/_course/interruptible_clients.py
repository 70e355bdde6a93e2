"""Real clients of ZooKeeper and Postgres that a check can interrupt after any call.

A reader's function names no steps. It gets subclasses of kazoo's client and of psycopg's connection, which send
each call through a `Client`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from threading import Event
from typing import Literal, TypeVar

from kazoo.exceptions import ConnectionLoss

from pghc.lab._course.watched_postgres import connect_watched
from pghc.lab._course.watched_zookeeper import WatchedZooKeeper
from pghc.lab._shared_connections import close_between_statements
from pghc.lab.database import Database

__all__ = ["Client", "Interruption"]

T = TypeVar("T")

CONNECT_SECONDS = 30


class Ended(BaseException):
    """The check is over. A reader's ``except Exception`` does not catch this, so an endless loop ends, too."""


@dataclass
class Interruption:
    """Pauses a client after its call number ``at``, until ``resumed`` is set.

    With ``lose``, only changes in ZooKeeper are counted, and the call raises ConnectionLoss after the pause.
    """

    at: int
    lose: Literal["request", "reply"] | None = None
    #: The call at which the client has paused
    call: str | None = None
    reached: Event = field(default_factory=Event)
    resumed: Event = field(default_factory=Event)
    _counted: int = 0

    def around(self, call: str, send: Callable[[], T], *, changes: bool) -> T:
        """Make a call through ``send``, and pause after it or lose it if it is call number ``at``."""
        if self.lose and not changes:
            return send()
        self._counted += 1
        if self._counted != self.at:
            return send()
        try:
            if self.lose == "request":
                raise ConnectionLoss
            return send()
        finally:
            self.call = call
            self.reached.set()
            self.resumed.wait()
            if self.lose:
                raise ConnectionLoss


class Client:
    """A region's clients ``zk`` and ``connection`` for ``db``. ``traffic_bytes``: paths and data of ZooKeeper calls."""

    def __init__(self, db: Database, region: str) -> None:
        self.region = region
        self.interruption: Interruption | None = None
        self.traffic_bytes = 0
        self.changes = 0  # the calls that have tried to change ZooKeeper
        self.has_ephemeral_nodes = False
        #: Gets a sentence about each call of ZooKeeper and its answer
        self._tell: Callable[[str], None] = lambda _sentence: None
        #: Gets a sentence about each SQL statement
        self._tell_sql: Callable[[str], None] = lambda _sentence: None
        self._ended = False
        self._conninfo = db.conninfo(region)
        with ExitStack() as stack:
            self.connection = connect_watched(self, self._conninfo)
            stack.callback(self._disconnect)
            self.zk = WatchedZooKeeper(self, **db.zookeeper_options(region))
            stack.callback(self.zk.close)
            stack.callback(self.zk.stop)
            self.zk.start(CONNECT_SECONDS)
            self._resources = stack.pop_all()

    def call(self, call: str, send: Callable[[], T], *, changes: bool = False) -> T:
        """The result of ``send``, unless an interruption is due."""
        if self._ended:
            raise Ended
        if changes:
            self.changes += 1
        return self.interruption.around(call, send, changes=changes) if self.interruption else send()

    def expire_session(self) -> None:
        """End the session as a long pause would, and begin another one."""
        self.zk.stop()
        self.zk.start(CONNECT_SECONDS)
        self.has_ephemeral_nodes = False

    def close(self) -> None:
        self._ended = True
        if self.interruption:
            self.interruption.resumed.set()
        self._resources.close()

    def _disconnect(self) -> None:
        close_between_statements(self.connection)

    def _reconnect(self) -> None:
        """Replace the connection to Postgres, as the restart of a process does."""
        if self._ended:
            raise Ended
        self._disconnect()
        self.connection = connect_watched(self, self._conninfo)
