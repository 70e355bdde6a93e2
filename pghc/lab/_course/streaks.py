"""The same bad luck many times in a row. It exposes a function that gives up after some attempts, and still returns."""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, TypeVar

from kazoo.exceptions import ConnectionLoss

from pghc.lab._course.interruptible_clients import Interruption
from pghc.lab._notebook.time_limits import ends_within

T = TypeVar("T")

STREAK_LENGTH = 10
#: A function that waits longer after each failure must still end in time.
STREAK_SECONDS = 3.0


class Streak(Interruption):
    """Calls ``hinder`` before each of a client's next changes in ZooKeeper, with the description of that change."""

    def __init__(self, hinder: Callable[[str], None]) -> None:
        super().__init__(at=0)
        self._hinder = hinder
        self._deadline = time.monotonic() + STREAK_SECONDS

    def around(self, call: str, send: Callable[[], T], *, changes: bool) -> T:
        """Send a call. While the streak lasts, first hinder each call that changes data."""
        if changes and self._counted < STREAK_LENGTH and time.monotonic() < self._deadline:
            self._counted += 1
            self._hinder(call)
        return send()


def lost_requests(note: Callable[[str], None]) -> Streak:
    """A streak in which no change reaches ZooKeeper. ``note`` gets a sentence about each."""

    def lose(call: str) -> None:
        note(f"The request of {call} is lost, so kazoo raises ConnectionLoss.")
        raise ConnectionLoss

    return Streak(lose)


def overtaken_by(begin_rival: Callable[[], Future[Any]], seconds: float) -> Streak:
    """A streak in which a new call of a rival gets a head start of up to ``seconds`` before each change."""
    rival: Future[Any] | None = None

    def overtake(_call: str) -> None:
        nonlocal rival
        if rival is None or rival.done():  # otherwise it waits for a lock of the hindered client
            rival = begin_rival()
            ends_within(rival, seconds)

    return Streak(overtake)
