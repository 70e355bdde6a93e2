"""What a check can do to the calls of an answer.

pauses      the answer stops after one of its calls, and others act meanwhile. Its session expires, or it crashes
losses      a change in ZooKeeper loses its request or its reply, once or many times in a row
Overtaking  a rival is quicker, many times in a row
BusyServer  every call takes longer
Pacing      nothing happens, but the pauses between the calls are measured
TimingOut   a wait ends with TimeoutError, without the minute that this takes
"""

import math
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from dataclasses import dataclass, field
from threading import Event
from typing import Any, Literal

from kazoo.exceptions import ConnectionLoss

from pghc.lab.notebook.time_limits import ends_within

#: A function that polls has no last call, so only this many are interrupted.
MOST_CALLS = 40
#: A streak ends after this many calls, or seconds, or errors that have escaped from the answer.
STREAK_CALLS, STREAK_SECONDS, STREAK_ESCAPES = 100, 5.0, 3
#: Each lost reply may leave a znode that the answer must read later, so these streaks are shorter.
LOST_REPLIES = 12
#: How often a rival overtakes, and how long it may take, because it may wait for a lock of the overtaken client.
OVERTAKINGS, OVERTAKING_SECONDS = 10, 2.0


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
    note: Callable[[str], object] = lambda _text: None

    def around[T](self, call: str, send: Callable[[], T], *, changes: bool) -> T:
        """Make a call through ``send``, and pause after it or lose it if that is due."""
        if (self.lose and not changes) or not self._count_call():
            return send()
        try:
            if self.lose == "request":
                raise ConnectionLoss
            return send()
        finally:
            self.note(self._describe(call))
            self.call = call
            self.reached.set()
            self.resumed.wait()
            if self.lose:
                raise ConnectionLoss

    def _count_call(self) -> bool:
        """Count a call, and return whether the fault hits it."""
        self._counted += 1
        return self._counted == self.at

    def _describe(self, call: str) -> str:
        if self.lose == "request":
            return f"{call} → ConnectionLoss, because the request is lost"
        return "that reply is lost, and becomes a ConnectionLoss" if self.lose else "is paused here"


@dataclass
class Streak(Interruption):
    """Also hits the calls after number ``at``. It exposes a function that gives up, and returns as if all were well."""

    length: int = STREAK_CALLS
    escapes: int = 0
    _deadline: float = float("inf")

    def _count_call(self) -> bool:
        self._counted += 1
        if self._counted == self.at + 1:  # the pause at the first call does not count
            self._deadline = time.monotonic() + STREAK_SECONDS
        is_over = self.escapes >= STREAK_ESCAPES or time.monotonic() > self._deadline
        return self.at <= self._counted < self.at + self.length and not is_over


class Overtaking(Streak):
    """Gives a new call of a rival a head start before each change in ZooKeeper."""

    def __init__(self, begin_rival: Callable[[], Future[Any]]) -> None:
        super().__init__(at=1, length=OVERTAKINGS)
        self.reached.set()  # it never pauses
        self._begin_rival = begin_rival
        self._rival: Future[Any] | None = None

    def around[T](self, call: str, send: Callable[[], T], *, changes: bool) -> T:
        if changes and self._count_call() and (self._rival is None or self._rival.done()):
            self._rival = self._begin_rival()
            ends_within(self._rival, OVERTAKING_SECONDS)
        return send()


class Pacing(Interruption):
    """Notes in ``pauses`` the seconds between each reply and the next call. A call of pg_sleep is itself a pause."""

    def __init__(self) -> None:
        super().__init__(at=1)
        self.reached.set()  # it never pauses
        self.pauses: list[float] = []
        self._replied = -math.inf

    def around[T](self, call: str, send: Callable[[], T], *, changes: bool) -> T:
        self.pauses.append(math.inf if "pg_sleep" in call.lower() else time.monotonic() - self._replied)
        try:
            return send()
        finally:
            self._replied = time.monotonic()


class BusyServer(Interruption):
    """Adds ``seconds`` to every call."""

    def __init__(self, seconds: float) -> None:
        super().__init__(at=1)
        self.reached.set()  # it never pauses
        self._seconds = seconds

    def around[T](self, call: str, send: Callable[[], T], *, changes: bool) -> T:
        time.sleep(self._seconds)
        return send()


class TimingOut(Interruption):
    """Raises TimeoutError in place of the third call, which for a function that polls is inside its loop."""

    def __init__(self) -> None:
        super().__init__(at=3)
        self.reached.set()  # it never pauses

    def around[T](self, call: str, send: Callable[[], T], *, changes: bool) -> T:
        if self._count_call():
            self.note("its wait ends with TimeoutError")
            raise TimeoutError("the entry has not arrived")
        return send()


def pauses(most: int = MOST_CALLS) -> Iterator[Interruption]:
    """A pause after the first call, one after the second, and so on, until the function ends before its pause."""
    for at in range(1, most + 1):
        yield (pause := Interruption(at))
        if not pause.call:
            return


def losses() -> Iterator[Interruption]:
    """Each of a function's changes loses its reply, and then its request. Then a streak of losses begins at each."""
    streaks = []
    for at in range(1, MOST_CALLS + 1):
        yield (loss := Interruption(at, "reply"))
        if not loss.call:
            break
        yield Interruption(at, "request")
        streaks += [Streak(at, "request"), Streak(at, "reply", length=LOST_REPLIES)]
    yield from streaks
