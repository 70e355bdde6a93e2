"""Real clients of ZooKeeper and Postgres that a check can interrupt after any call.

A reader's function names no steps. It gets subclasses of kazoo's client and of psycopg's cursor, whose blocking methods
report to a `Client`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from threading import Event
from typing import Any, Literal, Self, TypeVar

import psycopg
from kazoo.client import KazooClient, TransactionRequest
from kazoo.exceptions import ConnectionLoss, KazooException

from pghc.lab._shared_connections import shared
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
        with ExitStack() as stack:
            self.connection = stack.enter_context(shared(db.connect(region)))
            self.connection.cursor_factory = _cursor_of(self)
            self.zk = _ZooKeeper(self, **db.zookeeper_options(region))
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


def _cursor_of(client: Client) -> type[psycopg.Cursor[Any]]:
    class Cursor(psycopg.Cursor[Any]):
        def execute(self, query: Any, *args: Any, **kwargs: Any) -> Self:
            client._tell_sql(_with_parameters(query, args))
            return client.call(_statement(query), partial(super().execute, query, *args, **kwargs))

        def executemany(self, query: Any, *args: Any, **kwargs: Any) -> None:
            client._tell_sql(_with_parameters(query, args))
            client.call(_statement(query), partial(super().executemany, query, *args, **kwargs))

    return Cursor


def _statement(query: object) -> str:
    words = str(query).split()
    return f'"{" ".join(words[:6])}{" ..." if words[6:] else ""}"'


def _with_parameters(query: object, args: tuple[object, ...]) -> str:
    parameters = f" with {args[0]!r}" if args and args[0] is not None else ""
    return f"Postgres gets {_statement(query)}{parameters}."


class _ZooKeeper(KazooClient):  # type: ignore[misc]  # kazoo has no types
    def __init__(self, owner: Client, **options: Any) -> None:
        super().__init__(**options)
        self.owner = owner

    def create(self, path: str, value: bytes = b"", acl: Any = None, ephemeral: bool = False, **options: Any) -> Any:
        self.owner.has_ephemeral_nodes |= ephemeral
        return self._report(super().create, path, value, acl, ephemeral, changes=True, **options)

    def set(self, path: str, value: bytes, version: int = -1) -> Any:
        return self._report(super().set, path, value, version, changes=True)

    def delete(self, path: str, *args: Any, **options: Any) -> Any:
        return self._report(super().delete, path, *args, changes=True, **options)

    def get(self, path: str, *args: Any, **options: Any) -> Any:
        return self._report(super().get, path, *args, **options)

    def get_children(self, path: str, *args: Any, **options: Any) -> Any:
        return self._report(super().get_children, path, *args, **options)

    def exists(self, path: str, *args: Any, **options: Any) -> Any:
        return self._report(super().exists, path, *args, **options)

    def sync(self, path: str) -> Any:
        return self._report(super().sync, path)

    def transaction(self) -> TransactionRequest:
        return _Transaction(self)

    def _report(self, method: Callable[..., T], path: str, *args: Any, changes: bool = False, **options: Any) -> T:
        self.owner.traffic_bytes += _size([path, args])
        call = f"zk.{method.__name__}({path!r})"

        def send() -> T:
            try:
                answer = method(path, *args, **options)
            except KazooException as error:
                self.owner._tell(f"{call} raises {type(error).__name__}.")
                raise
            self.owner._tell(f"{call} {_in_words(method.__name__, answer)}.")
            return answer

        reply = self.owner.call(call, send, changes=changes)
        self.owner.traffic_bytes += _size(reply)
        return reply


class _Transaction(TransactionRequest):  # type: ignore[misc]  # kazoo has no types
    def commit(self) -> Any:
        self.client.owner.traffic_bytes += _size(self.operations)
        return self.client.owner.call("the commit of a ZooKeeper transaction", super().commit, changes=True)


def _in_words(method: str, answer: Any) -> str:
    match method:
        case "get":
            return f"reads {answer[0]!r}"
        case "get_children":
            return f"lists {answer}"
        case "exists":
            return "finds the node" if answer else "finds no node in its own server's copy"
    return "succeeds"


def _size(value: object) -> int:
    """The length of all text and data in ``value``."""
    if isinstance(value, str | bytes):
        return len(value)
    return sum(map(_size, value)) if isinstance(value, list | tuple) else 0
