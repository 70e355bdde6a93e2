"""Real clients of ZooKeeper and Postgres whose calls a check can record, pause or lose.

A reader's function names no steps. It gets subclasses of kazoo's client and of psycopg's connection, which send each
call through a `WatchedClient`.
"""

import re
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial, wraps
from inspect import signature
from string.templatelib import Template
from typing import Any, Protocol, Self, cast
from uuid import uuid4

import psycopg
from kazoo.client import KazooClient, TransactionRequest
from kazoo.exceptions import ConnectionLoss, KazooException
from kazoo.protocol.states import ZnodeStat
from psycopg import OperationalError, sql

from pghc.app.zookeeper.client import KazooThreads
from pghc.cluster.connections import Connection
from pghc.course.checking.faults import Interruption
from pghc.course.checking.steps import CaseStep, as_typed, as_written, brief
from pghc.host.postgres_connections import closing_on_failure
from pghc.lab.database import Database
from pghc.lab.shared_connections import close_between_statements

CONNECT_SECONDS = 30


class CheckOver(BaseException):
    """The check is over. A reader's ``except Exception`` does not catch this, so an endless loop ends, too."""


class WatchedClient:
    """A region's clients ``zk`` and ``connection`` for ``db``. ``traffic_bytes``: paths and data of ZooKeeper calls."""

    def __init__(self, db: Database, region: str, *, with_zookeeper: bool = True) -> None:
        self.name = self.region = region
        self.interruption: Interruption | None = None
        self.traffic_bytes = 0
        self.calls = 0
        self.changes = 0  # the calls that have tried to change ZooKeeper
        self.has_ephemeral_nodes = False
        self.note: Callable[[str], CaseStep] = CaseStep
        self.sql_prefix = ""  # names the connection, for a function that has several
        self._ended = False
        self._conninfo = db.conninfo(region)
        with ExitStack() as stack:
            self.connection = _connect_watched(self, self._conninfo)
            stack.callback(lambda: close_between_statements(self.connection))
            if with_zookeeper:
                self.zk = WatchedZooKeeper(self, **db.zookeeper_options(region))
                stack.callback(self.zk.close)
                stack.callback(self.zk.stop)
                self.zk.start(CONNECT_SECONDS)
            self.resources = stack.pop_all()

    def call[T](self, call: str, send: Callable[[], T], *, changes: bool = False) -> T:
        """The result of ``send``, unless an interruption is due."""
        if self._ended:
            raise CheckOver
        self.calls += 1
        if changes:
            self.changes += 1
        if not self.interruption:
            return send()
        try:
            return self.interruption.around(call, send, changes=changes)
        except ConnectionLoss:
            self.end_session()  # or a lock that it could not release would block its own retry
            raise

    def expire_session(self) -> None:
        """End the session as a long pause would, and begin another one."""
        self.zk.stop()
        self.zk.start(CONNECT_SECONDS)
        self.has_ephemeral_nodes = False

    def close(self) -> None:
        self._ended = True
        if self.interruption:
            self.interruption.resumed.set()
        self.resources.close()

    def watch[T](self, call: str, send: Callable[[], T], show: Callable[[T], str], *, changes: bool = False) -> T:
        """Make the call, and note it as a step. ``show`` puts its reply into words."""

        def send_and_note() -> T:
            step = self.note(f"{call} waits for its server")
            try:
                reply = send()
            except Exception as error:
                step.text = f"{call} → {type(error).__name__}"
                step.is_fault = isinstance(error, OperationalError)
                raise
            shown = show(reply)
            step.text = f"{call} → {shown}" if shown else call
            return reply

        return self.call(call, send_and_note, changes=changes)

    def end_session(self) -> None:
        """Let the session expire, if that changes anything."""
        if self.has_ephemeral_nodes and not self._ended:
            self.expire_session()
            self.note("its session expires, and ZooKeeper deletes its ephemeral znodes").is_fault = True

    def reconnect(self) -> None:
        """Replace the connection to Postgres, as the restart of a process does."""
        if self._ended:
            raise CheckOver
        close_between_statements(self.connection)
        self.connection = _connect_watched(self, self._conninfo)

    def open_connection(self) -> Connection:
        """The connection, or a new one if the answer has closed it, as ``db[region]`` gives in a lesson."""
        if self.connection.closed:
            self.reconnect()
        return self.connection


@contextmanager
def clients_of(db: Database, *regions: str, with_zookeeper: bool = True) -> Iterator[list[WatchedClient]]:
    """A client for each of ``regions``, by default for all. They open and close at the same time, which is quicker."""
    regions = regions or tuple(db.regions)
    if with_zookeeper:
        db.zookeeper(regions[0])  # creates the database's folder
    with ThreadPoolExecutor() as pool:
        opening = [pool.submit(WatchedClient, db, region, with_zookeeper=with_zookeeper) for region in regions]
        try:
            clients = [each.result() for each in opening]
            for place, client in enumerate(clients):
                if earlier := regions[:place].count(client.region):
                    client.name = f"client {earlier + 1} of {client.region}"
            yield clients
        finally:
            opened = [each.result() for each in opening if not each.exception()]
            list(pool.map(WatchedClient.close, opened))


def move_to_new_folder(db: Database, clients: list[WatchedClient], znodes: Iterable[str] = ()) -> None:
    """Give the clients a "/" in ZooKeeper that has only these ``znodes``."""
    zk = db.zookeeper(clients[0].region)
    folder = f"/{uuid4().hex}"
    with zk.transaction() as transaction:
        for path in ("", *znodes):
            transaction.create(folder + path)
    for sync in [db.zookeeper(region).sync_async("/") for region in db.regions]:
        sync.get(timeout=CONNECT_SECONDS)
    for client in clients:
        client.zk.chroot = zk.chroot + folder


# ZooKeeper


HOUR_MS = 3_600_000
#: The methods of a transaction, by the class of the operation that they add.
_OPERATIONS = {"SetData": "set_data", "Delete": "delete", "CheckVersion": "check"}
_FLAGS = {"ephemeral": 1, "sequence": 2}
_COUNTER = re.compile(r"\d{10}$")
_READS = ("get", "get_children", "exists")


class _ZooKeeperWatcher(Protocol):
    """The part of `WatchedClient` that sees the requests."""

    traffic_bytes: int
    has_ephemeral_nodes: bool

    def watch[T](self, call: str, send: Callable[[], T], show: Callable[[T], str], *, changes: bool) -> T:
        """Make a request through ``send`` under the check's control. ``changes`` marks a write."""


class _ThreadState(threading.local):
    """Tracks per thread whether requests come from kazoo itself and not from the reader's code."""

    #: kazoo builds some requests from others. The reader has not made those, and kazoo's own threads must not wait.
    is_in_kazoo = False
    #: The call of a blocking method that is under way, as the reader wrote it
    blocking_call = ""


_thread = _ThreadState()


def _run_in_kazoo[T](work: Callable[[], T]) -> T:
    """Run ``work`` with its requests marked as kazoo's own, so that the check ignores them."""
    _thread.is_in_kazoo = True
    try:
        return work()
    finally:
        _thread.is_in_kazoo = False


class _MarkingHandler(KazooThreads):
    """A kazoo handler that marks its threads as kazoo's own, so that their requests bypass the watcher."""

    def spawn(self, func: Callable[..., object], *args: Any, **kwargs: Any) -> Any:
        return super().spawn(_run_in_kazoo, partial(func, *args, **kwargs))


def _blocking[T](method: Callable[..., T]) -> Callable[..., T]:
    """A blocking method of kazoo that keeps its call for the steps, before kazoo adds the default arguments."""

    @wraps(method)
    def described(zk: KazooClient, *args: Any, **kwargs: Any) -> T:
        _thread.blocking_call = as_written(f"zk.{method.__name__}", *args, **kwargs)
        try:
            return method(zk, *args, **kwargs)
        finally:
            _thread.blocking_call = ""

    return described


def _watched(method: Callable[..., Any]) -> Callable[..., Any]:
    """An asynchronous method of kazoo whose request passes through the watcher."""
    name = method.__name__.removesuffix("_async")
    parameters = signature(method)

    @wraps(method)
    def request(zk: WatchedZooKeeper, *args: Any, **kwargs: Any) -> Any:
        if _thread.is_in_kazoo:
            return method(zk, *args, **kwargs)
        bound = parameters.bind(zk, *args, **kwargs)
        given = bound.arguments
        zk.watcher.has_ephemeral_nodes |= bool(given.get("ephemeral"))
        zk.has_counted |= bool(given.get("sequence")) and not given.get("ephemeral")
        is_tidying = name == "delete" and given["path"] in zk.counted_paths
        zk.has_named_counter |= bool(_COUNTER.search(given["path"])) and not is_tidying
        zk.watcher.traffic_bytes += _size([given["path"], given.get("value")])
        changes = name in ("create", "set", "delete")
        if name == "ensure_path":
            changes = KazooClient.exists_async(zk, given["path"]).get() is None
        call = _thread.blocking_call or as_written(f"the result of zk.{method.__name__}", *args, **kwargs)
        if is_tidying:
            given["path"] = zk.counted_paths[given["path"]]
        return zk.pass_on(call, name, partial(method, *bound.args, **bound.kwargs), changes=changes)

    return request


class WatchedZooKeeper(KazooClient):  # type: ignore[misc]  # kazoo has no types
    """A kazoo client whose requests pass through ``watcher``.

    kazoo's blocking methods and its recipes call the methods that end in ``_async``, so the check takes over there.
    Their result is ready when they return, as with a very fast server.
    """

    create, create_async = _blocking(KazooClient.create), _watched(KazooClient.create_async)
    ensure_path, ensure_path_async = _blocking(KazooClient.ensure_path), _watched(KazooClient.ensure_path_async)
    set, set_async = _blocking(KazooClient.set), _watched(KazooClient.set_async)
    delete, delete_async = _blocking(KazooClient.delete), _watched(KazooClient.delete_async)
    get, get_async = _blocking(KazooClient.get), _watched(KazooClient.get_async)
    get_children, get_children_async = _blocking(KazooClient.get_children), _watched(KazooClient.get_children_async)
    exists, exists_async = _blocking(KazooClient.exists), _watched(KazooClient.exists_async)
    sync, sync_async = _blocking(KazooClient.sync), _watched(KazooClient.sync_async)

    def __init__(self, watcher: _ZooKeeperWatcher, **options: Any) -> None:
        super().__init__(handler=_MarkingHandler(), **options)
        self.watcher = watcher
        #: A zxid. The servers share this machine's clock, so the client simulates a wrong clock for later changes.
        self.clock_set_back_after: int | None = None
        #: ZooKeeper promises no order of children, but a short list is often sorted by luck.
        self.lists_descending = False
        #: The step of a read says so if its server has not reached this zxid.
        self.lags_before_zxid = 0
        #: No check can wait for a billion znodes, so the client adds this to the counter in the reply to a `create`.
        self.counters_ahead_by = 0
        #: For each path with a counter that `create` has returned, the path that the znode really has
        self.counted_paths: dict[str, str] = {}
        #: The names of the methods whose requests have passed
        self.methods: set[str] = set()
        #: Whether a `create` has asked for a counter, other than for an ephemeral znode such as that of a lock
        self.has_counted = False
        #: Whether the path of a request has ended with a counter, other than to delete the client's own znode
        self.has_named_counter = False

    @property
    def knows_only_counters(self) -> bool:
        """Whether the counters of `create` are all that the answer has learnt. Only then is it fair to raise them."""
        reads_nothing = self.methods <= {"create", "delete", "ensure_path", "exists", "sync"}
        return bool(self.counted_paths) and reads_nothing and not self.has_named_counter

    def start(self, timeout: float = 15) -> None:
        _run_in_kazoo(partial(super().start, timeout))  # it looks for its root folder

    def transaction(self) -> TransactionRequest:
        return _WatchedTransaction(self)

    def pass_on(self, call: str, name: str, begin: Callable[[], Any], *, changes: bool) -> Any:
        """kazoo's asynchronous result of the request that ``begin`` sends, once the watcher has let it pass."""
        self.methods.add(name)

        def send() -> Any:
            answer = _run_in_kazoo(begin).get()
            if name == "create":
                answer = self._with_counter_ahead(answer)
            if self.clock_set_back_after is not None:
                answer = _with_clock_set_back(answer, self.clock_set_back_after)
            if self.lists_descending and name == "get_children" and isinstance(answer, list):
                answer.sort(reverse=True)
            self.watcher.traffic_bytes += _size(answer)
            return answer

        def show(answer: Any) -> str:
            words = _in_words(name, answer)
            if name in _READS and self.last_zxid < self.lags_before_zxid:
                return f"{words}  (its server lags, and has not applied all earlier writes yet)"
            return words

        result = self.handler.async_result()
        try:
            result.set(self.watcher.watch(call, send, show, changes=changes))
        except KazooException as error:
            result.set_exception(error)
        return result

    def _with_counter_ahead(self, answer: Any) -> Any:
        """The answer to a `create`, with `counters_ahead_by` added to the counter at the end of its path."""
        if isinstance(answer, tuple):
            return self._with_counter_ahead(answer[0]), *answer[1:]
        path = _COUNTER.sub(lambda counter: f"{int(counter[0]) + self.counters_ahead_by:010d}", answer)
        if _COUNTER.search(path):
            self.counted_paths[path] = answer
        return path


class _WatchedTransaction(TransactionRequest):  # type: ignore[misc]  # kazoo has no types
    def create(
        self, path: str, value: bytes = b"", acl: Any = None, ephemeral: bool = False, sequence: bool = False
    ) -> None:
        self.client.watcher.has_ephemeral_nodes |= ephemeral
        super().create(path, value, acl, ephemeral, sequence)

    def commit_async(self) -> Any:
        if _thread.is_in_kazoo:
            return super().commit_async()
        self.client.watcher.traffic_bytes += _size(self.operations)
        call = f"zk.transaction() with {', '.join(map(self._describe, self.operations))}"
        return self.client.pass_on(call, "commit", super().commit_async, changes=True)

    def _describe(self, operation: Any) -> str:
        name = _OPERATIONS.get(type(operation).__name__, "create")
        data = [operation.data] if getattr(operation, "data", None) else []
        options = {"version": operation.version} if getattr(operation, "version", -1) != -1 else {}
        options |= {flag: True for flag, bit in _FLAGS.items() if getattr(operation, "flags", 0) & bit}
        return as_written(name, self.client.unchroot(operation.path), *data, **options)


def _with_clock_set_back(answer: Any, zxid: int) -> Any:
    """The answer to a request, in which each change after ``zxid`` has a time stamp that is an hour earlier."""
    if isinstance(answer, ZnodeStat):
        ctime = answer.ctime - HOUR_MS if answer.czxid > zxid else answer.ctime
        mtime = answer.mtime - HOUR_MS if answer.mzxid > zxid else answer.mtime
        return answer._replace(ctime=ctime, mtime=mtime)
    if isinstance(answer, tuple | list):
        return type(answer)(_with_clock_set_back(part, zxid) for part in answer)
    return answer


def _in_words(method: str, answer: Any) -> str:
    """The result of a ZooKeeper request for the steps. Of a znode's metadata, it has only the version."""
    if method in ("sync", "ensure_path", "delete"):
        return ""
    if isinstance(answer, ZnodeStat):
        return f"ZnodeStat(version={answer.version})"
    if method == "commit":
        return f"commit() returns [{_in_words('', tuple(answer))}]"
    if isinstance(answer, tuple):
        return ", ".join(_in_words(method, part) for part in answer)
    return brief(answer)


def _size(value: object) -> int:
    """The length of all text and data in ``value``."""
    if isinstance(value, str | bytes):
        return len(value)
    return sum(map(_size, value)) if isinstance(value, list | tuple) else 0


# Postgres


SHOWN_ROWS = 4


class _PostgresWatcher(Protocol):
    """The part of `WatchedClient` that sees the statements."""

    note: Callable[[str], CaseStep]
    sql_prefix: str

    def watch[T](self, call: str, send: Callable[[], T], show: Callable[[T], str]) -> T:
        """Run a statement through ``send`` under the check's control. ``call`` describes the statement."""


def _connect_watched(watcher: _PostgresWatcher, conninfo: Mapping[str, Any]) -> psycopg.Connection[Any]:
    """A new connection in autocommit, whose statements pass through ``watcher``."""
    with closing_on_failure():
        connection = _WatchedConnection.connect(**conninfo, autocommit=True, cursor_factory=_WatchedCursor)
    connection.watcher = watcher
    return connection


class _WatchedConnection(psycopg.Connection[Any]):
    watcher: _PostgresWatcher

    @contextmanager
    def transaction(
        self, savepoint_name: str | None = None, force_rollback: bool = False
    ) -> Iterator[psycopg.Transaction]:
        is_outermost = self.info.transaction_status == psycopg.pq.TransactionStatus.IDLE
        what = "transaction()" if is_outermost else "an inner transaction()"
        self.watcher.note(f"{what} begins")
        with super().transaction(savepoint_name, force_rollback) as transaction:
            is_kept = False
            try:
                yield transaction
                is_kept = self.info.transaction_status != psycopg.pq.TransactionStatus.INERROR and not force_rollback
            finally:
                if not is_kept:
                    self.watcher.note(f"{what} rolls back")
        if is_outermost and is_kept:
            self.pass_on(f"{what} commits", lambda: None)  # it has happened, and a check may now pause after it

    def commit(self) -> None:
        self.pass_on("commit()", super().commit)

    def rollback(self) -> None:
        self.pass_on("rollback()", super().rollback)

    def tpc_commit(self, xid: psycopg.Xid | str | None = None) -> None:
        self.pass_on(f"tpc_commit('{xid}')", partial(super().tpc_commit, xid))

    def tpc_rollback(self, xid: psycopg.Xid | str | None = None) -> None:
        self.pass_on(f"tpc_rollback('{xid}')", partial(super().tpc_rollback, xid))

    def pass_on[T](self, call: str, send: Callable[[], T]) -> T:
        """The result of ``send``, once the watcher has let it pass."""
        return self.watcher.watch(self.watcher.sql_prefix + call, send, _cursor_in_words)


class _WatchedCursor(psycopg.Cursor[Any]):
    def execute(self, query: Any, params: Any = None, **options: Any) -> Self:
        return self._pass_on(super().execute, query, params, options)

    def executemany(self, query: Any, params_seq: Any, **options: Any) -> None:
        self._pass_on(super().executemany, query, params_seq, options)

    def _pass_on[T](self, method: Callable[..., T], query: Any, params: Any, options: dict[str, Any]) -> T:
        text = query.as_string(self) if isinstance(query, sql.Composable) else query
        values = [] if params is None else [params]
        if isinstance(query, Template):
            text, inserted = as_typed(query)
            values = [inserted, *values] if inserted else values
        if isinstance(text, str):
            text = " ".join(text.split())
        call = as_written(method.__name__, text, *values)
        return cast(_WatchedConnection, self.connection).pass_on(call, partial(method, query, params, **options))


def _cursor_in_words(cursor: object) -> str:
    """The first rows of a statement's result, or how many rows it has changed. The answer can still fetch them all."""
    if not isinstance(cursor, psycopg.Cursor) or cursor.rowcount < 0:
        return ""
    count = {0: "no row", 1: "1 row"}.get(cursor.rowcount, f"{cursor.rowcount} rows")
    if not cursor.description or not cursor.rowcount:
        return count
    rows = brief(cursor.fetchmany(SHOWN_ROWS))
    cursor.scroll(0, "absolute")
    return rows if cursor.rowcount <= SHOWN_ROWS else f"{count}, beginning with {rows}"
