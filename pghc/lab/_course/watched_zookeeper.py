"""A real kazoo client that sends each request through a check, which can describe it, pause after it or lose it.

kazoo's blocking methods and its recipes call the methods that end in ``_async``, so only those are overridden. Their
result is ready when they return, as with a very fast server.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol, TypeVar

from kazoo.client import KazooClient, TransactionRequest
from kazoo.exceptions import KazooException
from kazoo.protocol.states import ZnodeStat

from pghc.plumbing.zookeeper import _UntracedThreads

T = TypeVar("T")

HOUR_MS = 3_600_000


class ZooKeeperWatcher(Protocol):
    """The part of `interruptible_clients.Client` that sees the requests."""

    traffic_bytes: int
    has_ephemeral_nodes: bool
    _tell: Callable[[str], None]

    def call(self, call: str, send: Callable[[], T], *, changes: bool = False) -> T:
        """Make a request through ``send`` under the check's control. ``changes`` marks a write."""


class _ThreadState(threading.local):
    """Tracks per thread whether requests come from kazoo itself and not from the reader's code."""

    #: kazoo builds some requests from others. The reader has not made those, and kazoo's own threads must not wait.
    is_in_kazoo = False


_thread = _ThreadState()


def _run_in_kazoo(work: Callable[[], T]) -> T:
    """Run ``work`` with its requests marked as kazoo's own, so that the check ignores them."""
    _thread.is_in_kazoo = True
    try:
        return work()
    finally:
        _thread.is_in_kazoo = False


class _MarkingHandler(_UntracedThreads):
    """A kazoo handler that marks its threads as kazoo's own, so that their requests bypass the watcher."""

    def spawn(self, func: Callable[..., object], *args: Any, **kwargs: Any) -> Any:
        return super().spawn(_run_in_kazoo, partial(func, *args, **kwargs))


class WatchedZooKeeper(KazooClient):  # type: ignore[misc]  # kazoo has no types
    """A kazoo client whose requests pass through ``watcher``."""

    def __init__(self, watcher: ZooKeeperWatcher, **options: Any) -> None:
        super().__init__(handler=_MarkingHandler(), **options)
        self.watcher = watcher
        #: A zxid. The servers share this machine's clock, so the client simulates a wrong clock for later changes.
        self.clock_set_back_after: int | None = None

    def create_async(
        self, path: str, value: bytes = b"", acl: Any = None, ephemeral: bool = False, *args: Any, **options: Any
    ) -> Any:
        self.watcher.has_ephemeral_nodes |= ephemeral
        return self._request(super().create_async, path, value, acl, ephemeral, *args, changes=True, **options)

    def ensure_path_async(self, path: str, acl: Any = None) -> Any:
        is_new = not _thread.is_in_kazoo and super().exists_async(path).get() is None
        return self._request(super().ensure_path_async, path, acl, changes=is_new)

    def set_async(self, path: str, value: bytes, version: int = -1) -> Any:
        return self._request(super().set_async, path, value, version, changes=True)

    def delete_async(self, path: str, version: int = -1) -> Any:
        return self._request(super().delete_async, path, version, changes=True)

    def get_async(self, path: str, watch: Any = None) -> Any:
        return self._request(super().get_async, path, watch)

    def get_children_async(self, path: str, watch: Any = None, include_data: bool = False) -> Any:
        return self._request(super().get_children_async, path, watch, include_data)

    def exists_async(self, path: str, watch: Any = None) -> Any:
        return self._request(super().exists_async, path, watch)

    def sync_async(self, path: str) -> Any:
        return self._request(super().sync_async, path)

    def transaction(self) -> TransactionRequest:
        return _WatchedTransaction(self)

    def _request(self, method: Callable[..., Any], path: str, *args: Any, changes: bool = False, **options: Any) -> Any:
        self.watcher.traffic_bytes += _size([path, args])
        name = method.__name__.removesuffix("_async")
        return self._pass_on(f"zk.{name}({path!r})", name, partial(method, path, *args, **options), changes=changes)

    def _pass_on(self, call: str, name: str, begin: Callable[[], Any], *, changes: bool) -> Any:
        """kazoo's asynchronous result of the request that ``begin`` sends, once the watcher has let it pass."""
        if _thread.is_in_kazoo:
            return begin()

        def send() -> Any:
            try:
                answer = _run_in_kazoo(begin).get()
            except KazooException as error:
                self.watcher._tell(f"{call} raises {type(error).__name__}.")
                raise
            if self.clock_set_back_after is not None:
                answer = _with_clock_set_back(answer, self.clock_set_back_after)
            self.watcher._tell(f"{call} {_in_words(name, answer)}.")
            self.watcher.traffic_bytes += _size(answer)
            return answer

        result = self.handler.async_result()
        try:
            result.set(self.watcher.call(call, send, changes=changes))
        except KazooException as error:
            result.set_exception(error)
        return result


class _WatchedTransaction(TransactionRequest):  # type: ignore[misc]  # kazoo has no types
    def create(
        self, path: str, value: bytes = b"", acl: Any = None, ephemeral: bool = False, sequence: bool = False
    ) -> None:
        self.client.watcher.has_ephemeral_nodes |= ephemeral
        super().create(path, value, acl, ephemeral, sequence)

    def commit_async(self) -> Any:
        self.client.watcher.traffic_bytes += _size(self.operations)
        return self.client._pass_on("zk.transaction().commit()", "commit", super().commit_async, changes=True)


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
    """A phrase for the result of a ZooKeeper request, such as "finds the node"."""
    match method:
        case "get":
            return f"reads {answer[0]!r}"
        case "get_children":
            return f"lists {answer}"
        case "exists":
            return "finds the node" if answer else "finds no node in its own server's copy"
        case "commit":
            return f"returns {answer}"
    return "succeeds"


def _size(value: object) -> int:
    """The length of all text and data in ``value``."""
    if isinstance(value, str | bytes):
        return len(value)
    return sum(map(_size, value)) if isinstance(value, list | tuple) else 0
