"""A holder of a lock whose process is paused for longer than its session lives."""

from __future__ import annotations

from multiprocessing import get_context
from multiprocessing.connection import Connection
from typing import Any, Self

from pghc.errors import ClusterError
from pghc.plumbing.mutex import Mutex
from pghc.topology import View
from pghc.workload.client_faults import await_renewal, stop_all_threads

#: Seconds until it has the lock, and until its client has a new session after the pause.
START, REJOIN = 90.0, 15.0

#: ZooKeeper accepts this instead of any version.
ANY = -1


def hold_and_sleep(view: View, name: str, chain: int, seconds: float, report: Connection) -> None:
    """Take the lock, read the last number, sleep, and continue as if nothing had happened."""
    with Mutex(view, name) as mutex, mutex.hold(timeout=10):
        number, version = mutex.read(chain)
        sessions = {mutex.client: mutex.client.client_id}
        report.send(number)
        stop_all_threads(seconds)
        await_renewal(sessions, REJOIN)
        # It still believes that it holds the lock
        report.send(mutex.claim(chain, number + 1, version))
        report.send(mutex.claim(chain, number + 1, ANY))


class Sleeper:
    """A process that runs `hold_and_sleep`. When its ``with`` block begins, it has the lock and sleeps.

    ``number``: the last number that it read. Raises `ClusterError` when it does not get the lock in time.
    """

    def __init__(self, view: View, name: str, chain: int, seconds: float) -> None:
        context = get_context("spawn")  # a fork would share the notebook's connections
        self._report, there = context.Pipe(duplex=False)
        self._seconds = seconds
        self._process = context.Process(target=hold_and_sleep, args=(view, name, chain, seconds, there), daemon=True)
        self._process.start()
        there.close()

    def __enter__(self) -> Self:
        try:
            self.number: int = self._hear(START)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.join()
        self._report.close()

    def claims(self) -> tuple[bool, bool]:
        """Whether its claims succeeded after it woke up: with the version that it had read, and with any version."""
        patience = self._seconds + REJOIN + START
        return self._hear(patience), self._hear(patience)

    def _hear(self, timeout: float) -> Any:
        try:
            if self._report.poll(timeout):
                return self._report.recv()
        except EOFError:
            pass
        raise ClusterError("the process that holds the lock does not answer", "See `pghc status`")
