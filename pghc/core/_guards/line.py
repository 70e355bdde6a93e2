"""The line in which the callers of a `BatchWriter` wait for their turn.

Usually, the caller who came first is next. Under overload, that would give each turn to a caller whose time is nearly
over, and no transaction would finish. So a caller who has waited for half its timeout lets later ones pass.
"""

import threading
import time
from collections.abc import Callable

#: A caller is late once it has waited for this share of its timeout.
LATE_SHARE_OF_TIMEOUT = 1 / 2


class Place:
    """One caller's place in the line. ``turn`` is set when its turn has come."""

    def __init__(self) -> None:
        self.came = time.monotonic()
        self.turn = threading.Event()


class Line:
    """Gives the turn to one place at a time. ``next_turn_is_long`` tells whether it must wait for other regions."""

    def __init__(self, timeout: float, next_turn_is_long: Callable[[], bool]) -> None:
        self._late_seconds = timeout * LATE_SHARE_OF_TIMEOUT
        self._next_turn_is_long = next_turn_is_long
        self._places: list[Place] = []  # also the one that has the turn
        self._changed = threading.Condition()

    def __len__(self) -> int:
        return len(self._places)

    def join(self, place: Place) -> None:
        with self._changed:
            if not self._places:
                place.turn.set()
            self._places.append(place)

    def leave(self, place: Place, if_last: Place | None = None) -> None:
        """Remove ``place`` if it is in line, and pass its turn on. If it was the last one, ``if_last`` joins."""
        with self._changed:
            if place not in self._places:
                return
            self._places.remove(place)
            if not self._places and if_last:
                self._places.append(if_last)
            if self._places and place.turn.is_set():
                self._choose_next().turn.set()
            self._changed.notify_all()

    def wait_until_empty(self, timeout: float) -> None:
        with self._changed:
            self._changed.wait_for(lambda: not self._places, timeout)

    def _choose_next(self) -> Place:
        oldest, newest = self._places[0], self._places[-1]
        late_before = time.monotonic() - self._late_seconds
        if oldest.came < late_before and self._next_turn_is_long():
            return newest  # all depend on it, and it has the most time
        for place in self._places:
            if place.came >= late_before:
                return place
        return newest
