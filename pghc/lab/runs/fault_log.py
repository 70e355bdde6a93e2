"""Logs the faults of a cluster and its clients with their times, including those of any program that uses `Faults`."""

import math
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

import psutil

from pghc.cluster.faults.ledger import Ledger
from pghc.cluster.interface import Backend


class Fault(NamedTuple):
    """A fault that has happened, in seconds since the clients began. ``end``: when it was repaired, or infinity."""

    begin: float
    end: float
    name: str

    def __str__(self) -> str:
        end = "the end" if self.end == math.inf else f"{self.end:5.1f} s"
        return f"{self.begin:5.1f} s to {end}  {self.name}"


class FaultLog(list[Fault]):
    """The faults in the order in which they began.

    ``began``: the time 0, on the clock of ``time.monotonic``. ``troubles``: errors in injecting or repairing a fault.
    """

    _lock = threading.Lock()  # of the class, so that a result can be copied

    def __init__(self) -> None:
        super().__init__()
        self.began = time.monotonic()
        self.troubles: list[str] = []

    @property
    def last_repair(self) -> float:
        """The latest end of a fault that has one, or 0."""
        return max((fault.end for fault in self if fault.end < math.inf), default=0.0)

    @property
    def unrepaired(self) -> list[Fault]:
        """The faults that began after the clients, and have no end."""
        return [fault for fault in self if fault.begin > 0 and fault.end == math.inf]

    def note(self, name: str, seconds: float = math.inf) -> int:
        """Add a fault that begins now and lasts so long. Returns its index."""
        with self._lock:
            now = time.monotonic() - self.began
            self.append(Fault(now, now + seconds, name))
            return len(self) - 1

    def note_end(self, index: int) -> None:
        self[index] = self[index]._replace(end=time.monotonic() - self.began)

    @contextmanager
    def noting(self, name: str) -> Iterator[None]:
        """Add a fault that lasts as long as the block."""
        index = self.note(name)
        try:
            yield
        finally:
            self.note_end(index)

    def __str__(self) -> str:
        lines = [*map(str, self), *(f"not healed by itself: {trouble}" for trouble in self.troubles)]
        return "\n".join(lines) or "No faults."

    def _repr_pretty_(self, printer: Any, _cycle: bool) -> None:
        printer.text(str(self))


class LedgerReader:
    """Copies the faults of servers and links from the cluster's ledger to a log, whenever `look` is called."""

    def __init__(self, backend: Backend, log: FaultLog) -> None:
        self._ledger = Ledger(backend)
        self._log = log
        self._position = self._ledger.journal_end()
        self._open: dict[str, int] = {}  # by name, the index in the log
        for name in self._open_names():
            self._open[name] = len(log)
            log.append(Fault(0.0, math.inf, name))

    def look(self) -> None:
        position, self._position = self._position, self._ledger.journal_end()
        begun = [entry.fault for entry in self._ledger.entries_since(position) if entry.fault]  # also the shortest
        still_open = self._open_names()
        for name in begun + still_open:
            if name not in self._open:
                self._open[name] = self._log.note(name)
        for name in self._open.keys() - still_open:
            self._log.note_end(self._open.pop(name))

    def _open_names(self) -> list[str]:
        """The names of the open faults. The record of a killed command may outlast its fault, so it does not count."""
        return list(dict.fromkeys(str(fault) for fault in self._ledger.faults() if psutil.pid_exists(fault.pid)))
