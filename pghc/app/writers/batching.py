"""Group commit: threads that take appends from the queue, and give each batch to a method ``write``.

With at most `ENTRIES_IN_FLIGHT` unanswered appends, each is sent at once. More appends share one entry, because a small
entry takes as long as a large one.
"""

import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import Any

from pghc.app.arguments import remaining
from pghc.app.writers.base import Step, no_step
from pghc.app.writers.queue import BATCH_APPENDS, FINAL, Queued
from pghc.core.chain import Row
from pghc.topology import View

#: Of one process. More would cost time, as each hand-over between regions takes a message.
ENTRIES_IN_FLIGHT = 2
#: After so long, appends no longer wait for the entry in flight.
STALLED_SECONDS = 0.5
#: How long the next entry waits for callers that were just answered, as a share of the time that their entry took.
LINGER_SHARE = 1 / 6
#: The most entries that a transaction inserts for other writers.
AHEAD_ENTRIES = 64


class GroupCommit(Queued, ABC):
    """Writes one log entry per call of `write`. A subclass connects, and then calls `_start`."""

    entries_in_flight = ENTRIES_IN_FLIGHT  # one thread for each

    def __init__(self, view: View, step: Step = no_step) -> None:
        super().__init__(view, step)
        self._collecting = threading.Lock()
        self._in_flight: list[float] = []  # when each entry began
        self._expected = 0  # appends that are likely to come soon, because their callers were just answered
        self._linger_until = 0.0

    @abstractmethod
    def write(self, requests: Sequence[str], deadline: float) -> dict[str, Row]:
        """Append ``requests`` before ``deadline`` of the monotonic clock. Returns their rows by request id.

        An error goes to the callers that wait for these requests. It must be `Indefinite` if they may be in the log.
        """

    def _start(self) -> None:
        for number in range(self.entries_in_flight):
            thread = threading.Thread(target=self._run, name=f"append {number} {self.node_id}", daemon=True)
            thread.start()

    def _run(self) -> None:
        while not self.closed.is_set():
            with self._collecting:
                requests = self._collect()
                if not requests:
                    continue
                began = time.monotonic()
                self._in_flight.append(began)
            self._write(requests)
            with self._lock:
                self._in_flight.remove(began)

    def _collect(self) -> list[str]:
        """The requests of the next entry. Waits for the entry in flight, and then for its callers to append again."""

        def wait(ready: Callable[[], bool], until: float) -> None:
            while not ready() and not self.closed.is_set():
                left = min(until, self._send_by) - time.monotonic()
                if left <= 0:
                    return
                self._arrived.wait(left)

        def is_worth_sending() -> bool:
            few_unanswered = len(self._calls) <= ENTRIES_IN_FLIGHT
            return few_unanswered or self._is_batch(BATCH_APPENDS, parts=1)

        def expected_have_arrived() -> bool:
            return len(self._queue) >= self._expected

        with self._lock:
            woken = self._arrived.wait_for(lambda: self._queue or self.closed.is_set(), STALLED_SECONDS)
            if not woken:
                return []
            oldest_began = min(self._in_flight, default=0.0)
            wait(is_worth_sending, oldest_began + STALLED_SECONDS)
            if self._expected > ENTRIES_IN_FLIGHT:
                wait(expected_have_arrived, self._linger_until)
        return self.next_batch(0)

    def _write(self, requests: Sequence[str]) -> None:
        """Write one batch, and give its rows or its error to the callers."""
        deadline = self.until(requests)
        try:
            self.admit(remaining(deadline))
        except BaseException as error:
            retried = []
            if not isinstance(error, FINAL):
                retried = self._later(requests, deadline)
            failed = set(requests).difference(retried)
            self.fail(failed, error, sent=False)
            self.put_back(retried)
            return
        requests = self.mark_sent(requests)
        if not requests:  # no caller waits any longer
            return
        began = time.monotonic()
        deadline = self.until(requests)
        try:
            rows = self.write(requests, deadline)
        except BaseException as error:
            retried = []
            if time.monotonic() >= deadline:
                retried = self._later(requests, deadline)
            failed = set(requests).difference(retried)
            self.fail(failed, error)
            self.put_back(retried, ended=True)
            return
        now = time.monotonic()
        took = min(now - began, STALLED_SECONDS)
        self._expected = min(len(self._calls), BATCH_APPENDS)
        self._linger_until = now + LINGER_SHARE * took
        self.answer(rows)

    def _later(self, requests: Sequence[str], deadline: float) -> list[str]:
        """The requests that other callers have sent in the meantime, with later deadlines."""
        return [each for each in requests if self.until([each]) > deadline]


class Batches(GroupCommit):
    """Group commit for a writer of your own that has ``write(requests, deadline)`` and no ``append``.

    It shares that writer's connections, and closes it. If the writer has ``entries_in_flight``, so many threads call
    ``write``.
    """

    def __init__(self, writer: Any) -> None:
        super().__init__(writer.view, writer.step)
        self.writer = writer
        self.steps = writer.steps
        self.ordering = writer.ordering
        self.entries_in_flight = getattr(writer, "entries_in_flight", ENTRIES_IN_FLIGHT)
        self.store = writer.store
        self.sequencer = writer.sequencer
        self.log = writer.log
        self.store.add_check(self.check_chain)  # also if the writer has opened a plain `Store`
        self._resources.callback(writer.close)
        self._keep_house(stalled=lambda _tip: None)  # such a writer inserts only its own rows
        self._start()

    def write(self, requests: Sequence[str], deadline: float) -> dict[str, Row]:
        """Pass the batch to the wrapped writer. Returns its rows by request id, or raises its error."""
        rows: dict[str, Row] = self.writer.write(requests, deadline)
        return rows

    def join(self, view: View, chain: int, timeout: float, known: str = "nothing was sent") -> None:
        """Join the chain as `Base.join` does, and let the wrapped writer join it, too."""
        deadline = time.monotonic() + timeout
        super().join(view, chain, timeout, known)
        self.writer.join(view, chain, remaining(deadline), known)  # now, and not when it has taken a position

    def stop(self) -> None:
        """Tell the queue's threads and the wrapped writer to stop. Does not wait for them."""
        self.writer.closed.set()
        super().stop()
