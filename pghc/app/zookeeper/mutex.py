"""A distributed lock, by kazoo's recipe."""

import threading
from collections.abc import Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager
from typing import NamedTuple

from kazoo import exceptions as zk
from kazoo.recipe.lock import Lock

from pghc.app.zookeeper.client import LOST, connect, create_if_missing
from pghc.errors import Indefinite, Unavailable
from pghc.host.concurrency import Closing, polls
from pghc.topology import View


class _LockOutcome(NamedTuple):
    """The outcome of an attempt on the lock."""

    held: bool
    error: Exception | None


#: How long a client tries to withdraw an attempt on the lock.
WITHDRAW_SECONDS = 60.0
#: The outcome of an attempt on the lock that its caller has given up.
GIVEN_UP = _LockOutcome(held=False, error=None)


class Mutex(Closing):
    """A lock that only one client in all regions can hold (kazoo's), and the last number that was claimed under it.

    A holder whose session ends loses the lock without noticing it. `claim` detects that.
    """

    def __init__(self, view: View, name: str, *, timeout: float = 10.0) -> None:
        self.region = view.region
        self.timeout = timeout
        self._path = f"/pghc/mutex/{name}"
        self._number = f"{self._path}-number"
        self.client = connect(view, timeout=timeout)
        try:
            self.client.ensure_path(self._path)
            create_if_missing(self.client, self._number, b"0 0", timeout)
        except LOST as error:
            self.close()
            raise Unavailable(f"{self.region}: open the lock: connection lost, nothing was written") from error

    def close(self) -> None:
        """End the ZooKeeper session, which also releases the lock."""
        self.client.end()

    @contextmanager
    def hold(self, timeout: float) -> Iterator[None]:
        """Hold the lock during the block. Raises `Unavailable` if that is impossible within ``timeout`` seconds."""
        lock = self.client.Lock(self._path, self.region)
        outcome = _acquire(lock, timeout)
        if not outcome.held:
            raise Unavailable(
                f"{self.region}: could not get the lock within {timeout:g} s, nothing was written",
                "If its holder has died, its session will end by itself. Try again",
            ) from outcome.error
        try:
            yield
        finally:  # in a thread, as kazoo's wait has no timeout; at worst the session's end releases it
            release = threading.Thread(target=_release, args=(lock,), daemon=True)
            release.start()
            release.join(timeout / 20)

    def read(self, chain: int, timeout: float | None = None) -> tuple[int, int]:
        """The last number claimed in ``chain`` (0 if none), and the version for the next claim. For the lock's holder.

        Raises `Unavailable`. No `sync` is needed: this server has seen the previous holder leave, and so also its
        claims before that.
        """
        try:
            data, stat = self.client.get_async(self._number).get(timeout=timeout or self.timeout)
        except LOST as error:
            raise Unavailable(f"{self.region}: read the last number: connection lost, nothing was written") from error
        claimed_in, number = map(int, data.split())
        if claimed_in != chain:
            number = 0
        return number, stat.version

    def claim(self, chain: int, number: int, version: int, timeout: float | None = None) -> bool:
        """Claim ``number`` of ``chain``. False if another client has claimed since `read`. Raises `Indefinite`."""
        try:
            answer = self.client.set_async(self._number, f"{chain} {number}".encode(), version)
            answer.get(timeout=timeout or self.timeout)
        except zk.BadVersionError:
            return False
        except LOST as error:
            raise Indefinite(f"{self.region}: claim number {number}: no answer; it may have been claimed") from error
        return True


def _acquire(lock: Lock, timeout: float) -> _LockOutcome:
    """Try to acquire the lock in a thread, because kazoo's own timeout does not cover a server that is silent.

    Either the thread delivers its outcome, or the caller cancels the future. A lock that comes too late is released.
    """
    outcome: Future[_LockOutcome] = Future()

    def acquire() -> None:
        held = False
        failure: Exception | None = None
        try:
            held = bool(lock.acquire(timeout=timeout))  # False: it was cancelled
        except (zk.LockTimeout, zk.CancelledError, *LOST) as error:  # cancelled: below
            failure = error
        in_time = outcome.set_running_or_notify_cancel()
        if in_time:
            outcome.set_result(_LockOutcome(held, failure))
        if not held:
            _withdraw(lock)
        elif not in_time:
            _release(lock)

    threading.Thread(target=acquire, daemon=True).start()
    wait([outcome], timeout)
    if outcome.cancel():  # fails once the thread has an outcome
        lock.cancel()
        return GIVEN_UP
    return outcome.result()


def _release(lock: Lock) -> None:
    try:
        lock.release()
    except LOST:
        _withdraw(lock)


def _withdraw(lock: Lock) -> None:
    """Delete the node that an attempt has left. As long as this session lives, all other clients would wait for it.

    kazoo tries only once, and fails if the reply to the node's creation was lost with the connection.
    """
    for _ in polls(WITHDRAW_SECONDS, 0.1):
        try:
            lock.client.sync(lock.path)
            for child in lock.client.get_children(lock.path):
                if child.startswith(lock.prefix):
                    lock.client.delete(f"{lock.path}/{child}")
        except zk.NoNodeError, zk.ConnectionClosedError, zk.SessionExpiredError:  # gone with its session
            return
        except LOST:
            continue
        return
