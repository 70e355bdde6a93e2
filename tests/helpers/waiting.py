"""Waiting for what comes by itself, on a machine that may be busy."""

import threading
import time
from collections.abc import Callable
from typing import Self

import psutil

#: Seconds that a claim of recovery allows: new pods on two busy cores.
RECOVERY = 240.0


def eventually(condition: Callable[[], bool], seconds: float = 60.0) -> bool:
    """Ask again and again, for so long at most; whether there was a yes."""
    asked = time.monotonic()
    deadline = asked + seconds
    while not condition():
        if (now := time.monotonic()) > deadline:
            return False
        time.sleep(min(max(now - asked, 0.1), 1.0))  # a costly question must not take the processor from the servers
        asked = time.monotonic()
    return True


def until(what: str, condition: Callable[[], bool], seconds: float = RECOVERY) -> None:
    """The same; without a yes the test fails, and says ``what`` has not come."""
    assert eventually(condition, seconds), what


def lives(process: psutil.Process) -> bool:
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:  # a zombie goes at any moment
        return False


class Stalls:
    """Sums in ``lost`` for how long this process stood still: by how much its sleeps of 20 ms took more than 50."""

    def __init__(self) -> None:
        self.lost = 0.0
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._beat)

    def _beat(self) -> None:
        before = time.monotonic()
        while not self._stop.is_set():
            time.sleep(0.02)  # to its end, whoever stops it: what was lost last counts, too
            now = time.monotonic()
            self.lost += max(now - before - 0.05, 0.0)
            before = now

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()
