"""How much of the log a region has on a replica, and would therefore keep if its primary were lost. Pure."""

from collections import deque
from typing import NamedTuple

from pghc.app.fold import Cursor

#: A replica that lags by more looks than these has its progress reported later.
REMEMBERED_LOOKS = 60


class Ends(NamedTuple):
    """A primary's cursor, the end of its write-ahead log, and how much of that is on a replica's disk (in bytes).

    ``replicated`` is None if the primary has no connected replica.
    """

    cursor: Cursor
    end: int
    replicated: int | None


class Secured:
    """The log position up to which a region has all entries on its primary and on one replica.

    In a region without ``replicas`` only the primary counts.
    """

    def __init__(self, replicas: int) -> None:
        self.position = 0
        self._replicas = replicas
        self._ends: deque[tuple[int, int]] = deque()  # positions, and where the write-ahead log ended beyond them

    def look(self, now: Ends) -> int:
        """Update the position from the primary's progress, and return it. It never falls; 0 while it is unknown."""
        if not self._replicas:
            self.position = now.cursor.position
        elif len(self._ends) < REMEMBERED_LOOKS:
            self._ends.append((now.cursor.position, now.end))
        while self._ends and now.replicated is not None and self._ends[0][1] <= now.replicated:
            self.position = self._ends.popleft()[0]
        return self.position
