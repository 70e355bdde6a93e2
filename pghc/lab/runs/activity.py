"""What the clients of a region are doing right now, for the live page."""

import threading
import time
from collections import deque
from typing import Any

from pghc.lab.runs.clients import RegionClients

#: The first steps of writers that wait for ZooKeeper. Their servers do not record when the answer came.
FIRST_STEPS = ("numbered", "locked")
LAST_STEP = "inserted"
#: Most traces in one report.
TRACES = 200


class Activity:
    """Notes when each step of a write ended. A write runs in one thread, which may serve several appends."""

    def __init__(self) -> None:
        self.wanted = False
        self._open: dict[int, dict[str, float]] = {}  # by thread
        self._traces: deque[dict[str, float]] = deque(maxlen=TRACES)

    def step(self, name: str) -> None:
        if not self.wanted:
            return
        thread = threading.get_ident()
        if name in FIRST_STEPS:
            self._open[thread] = {}
        if thread in self._open:
            self._open[thread][name] = round(1000 * time.time(), 2)
            if name == LAST_STEP:
                self._traces.append(self._open.pop(thread))

    def report(self, clients: RegionClients) -> dict[str, Any]:
        """The counts, the unanswered appends, and the writes that ended since the last report."""
        now = time.monotonic()
        return {
            "time_ms": round(1000 * time.time(), 1),
            "region": clients.region,
            "acknowledged": clients.counts["ok"],
            "refused": clients.counts["fail"],
            "unknown": clients.counts["info"],
            "waiting": [round(1000 * (now - asked)) for asked in list(clients.unanswered.values())],
            "error": clients.last_error,
            "traces": [self._traces.popleft() for _ in range(len(self._traces))],
        }
