"""Waits for what an operation does after its answer, such as a background task.

To watch every run would take too long. So each branch of an operation is watched once. Its later runs wait only until
they have done as much.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Hashable
from typing import NamedTuple

#: A branch is watched until it has done nothing for so long.
WATCH_SECONDS = 0.3
#: Activity that has not paused by then comes from a timer.
LONGEST_WATCH_SECONDS = 3.0

#: For each table, how many statements and commits have used it so far.
Progress = Counter[str]


class _Rest(NamedTuple):
    """A run gets up to ``seconds`` to reach the ``goal``."""

    goal: Progress
    seconds: float


class Patience:
    """Runs count as one branch if they begin alike, and have made the same progress at their answer."""

    def __init__(self) -> None:
        self._rests: dict[Hashable, _Rest] = {}

    def wait(self, beginning: Hashable, measure: Callable[[], Progress]) -> None:
        progress = measure()
        branch = (beginning, frozenset(progress.items()))
        if branch not in self._rests:
            self._rests[branch] = _watch(progress, measure)
            return
        goal, seconds = self._rests[branch]
        deadline = time.monotonic() + seconds
        while goal - progress and time.monotonic() < deadline:
            time.sleep(0.005)
            progress = measure()


def _watch(progress: Progress, measure: Callable[[], Progress]) -> _Rest:
    answered = latest = time.monotonic()
    while time.monotonic() < latest + WATCH_SECONDS:
        if latest > answered + LONGEST_WATCH_SECONDS:
            return _Rest(Progress(), 0)
        time.sleep(0.02)
        if (now := measure()) != progress:
            progress, latest = now, time.monotonic()
    return _Rest(progress, 2 * (latest - answered) + WATCH_SECONDS)
