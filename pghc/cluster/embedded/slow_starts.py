"""Tells a slow start from one that is stuck, so that a wait lasts as long as the servers make progress.

A process makes progress if it uses the processor or writes to its log. Once it listens, that is no longer enough,
because a server that waits for a lost quorum also does a little of both. It must then work hard, or else the machine
must be too busy to let it.
"""

import asyncio
import os
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from typing import NamedTuple

import psutil

from pghc.host.concurrency import polls
from pghc.host.processes import UNREADABLE, Process

#: A wait fails after so long without progress.
STALL_SECONDS = 60.0
#: A wait fails after so long, even with progress.
LIMIT_SECONDS = 1200.0
#: The share of a core with which a server works hard, as in a recovery.
HARD_WORK = 0.2
#: With so many waiting processes per core, the usual time limits are too short.
OVERLOAD = 8


class Stalled(TimeoutError):
    """A wait has failed. Its text says after how long, and why it ended."""


class _ProcessUsage(NamedTuple):
    """What a process and its children have done so far."""

    cpu_seconds: float
    log_bytes: int


class Patience:
    """The waits for the processes of one cluster. They depend on each other, so the progress of one extends all."""

    def __init__(self) -> None:
        self._last_progress = 0.0

    async def wait[T](
        self, result: Awaitable[T], process: Process | None, listens: Callable[[], bool] | None = None
    ) -> T:
        """Wait for the ``result`` that ``process`` works on, or that several servers do. Raises `Stalled`.

        ``listens``: whether the process has opened its port, if it is a server.
        """
        task = asyncio.ensure_future(result)
        began = time.monotonic()
        interval = STALL_SECONDS / 6
        before = _ProcessUsage(0.0, 0)
        try:
            while True:
                await asyncio.wait([task], timeout=interval)
                if task.done():
                    return task.result()
                if process is None:
                    progresses = is_overloaded()
                else:
                    now = _work_of(process)
                    is_starting = listens is None or not listens()
                    works_hard = now.cpu_seconds - before.cpu_seconds > HARD_WORK * interval
                    progresses = now != before and (is_starting or works_hard or is_overloaded())
                    before = now
                if progresses:
                    self._last_progress = time.monotonic()
                self._check(began)
        finally:
            task.cancel()

    def _check(self, began: float) -> None:
        """Raise `Stalled` if the wait has exceeded its total limit, or has made no progress for too long."""
        now = time.monotonic()
        if now - began > LIMIT_SECONDS:
            raise Stalled(f"after {LIMIT_SECONDS:g} s, the limit for a slow machine")
        if now - max(began, self._last_progress) > STALL_SECONDS:
            raise Stalled(f"after {STALL_SECONDS:g} s without progress")


def is_overloaded() -> bool:
    """Whether the machine has had more than `OVERLOAD` waiting processes per core in the last minute."""
    return os.getloadavg()[0] > OVERLOAD * (os.cpu_count() or 1)


def attempts() -> Iterator[None]:
    """Yield at once, and again every few seconds while the machine is overloaded, for at most `LIMIT_SECONDS`."""
    for _ in polls(LIMIT_SECONDS, 5):
        yield
        if not is_overloaded():
            return


async def until(condition: Callable[[], Awaitable[bool]]) -> None:
    """Ask until the answer is yes. The pauses grow, because each question slows down the starting servers."""
    began = time.monotonic()
    while not await condition():
        waited = time.monotonic() - began
        await asyncio.sleep(min(0.02 + waited / 20, 2))


def _work_of(process: Process) -> _ProcessUsage:
    """The CPU time of a process and its descendants, and the size of its log, as signs of progress."""
    cpu_seconds, log_bytes = 0.0, 0
    with suppress(*UNREADABLE):
        log_bytes = process.log.stat().st_size
        parent = psutil.Process(process.pid)
        for each in [parent, *parent.children(recursive=True)]:
            with suppress(*UNREADABLE):
                times = each.cpu_times()
                cpu_seconds += times.user + times.system + times.children_user + times.children_system
    return _ProcessUsage(cpu_seconds, log_bytes)
