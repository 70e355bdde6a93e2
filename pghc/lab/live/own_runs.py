"""The runs that the page starts. Each ends promptly during any fault, and gets its verdict once that is possible."""

import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from pghc.cluster.interface import Backend
from pghc.errors import BadInput, PghcError
from pghc.host.concurrency import polls
from pghc.lab.live.events import Event, Stream, make
from pghc.lab.live.observer import Observer
from pghc.lab.runs import runner
from pghc.lab.runs.crew import Crew
from pghc.lab.runs.results import Run
from pghc.lab.runs.second_verdict import judge_again

#: Seconds without progress after which the end of a run stops waiting: for answers, for a region, for a quorum.
PATIENCE = 2.0
#: Seconds for which a later verdict waits for a region that is behind, and the pause after an attempt without one.
LATER_PATIENCE = 10.0
#: Seconds that the observer may need to notice a repair.
NOTICE_SECONDS = 1.5
REPORT_SECONDS = 0.25


class OwnRuns:
    """One run at a time, with its progress and verdict in ``stream``."""

    def __init__(self, backend: Backend, stream: Stream, observer: Observer) -> None:
        self._backend, self._stream, self._observer = backend, stream, observer
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._present: _PresentRun | None = None
        self._last: Run | None = None
        self._restarts = observer.restarts  # of the cluster, when the last run began

    def close(self) -> None:
        """End the present run. One that is reserved does not begin."""
        self._closed.set()
        self.end()

    def end(self) -> None:
        """Stop the present run, and wait until it has ended."""
        self.stop()
        for _ in polls(30, 0.05):
            if not self._present:
                break

    @property
    def history(self) -> Path | None:
        """The history of the last run, if its chain is still the current one."""
        last = self._last
        return last.path if last is not None and self._is_current(last) else None  # an invalid run is false

    def reserve(self, writer: str) -> bool:
        """Reserve the next `run`. Returns False if this writer has it. Raises `BadInput` if another writer has."""
        with self._lock:
            if self._present is None:
                self._present = _PresentRun(self._stream, writer)
                return True
            if self._present.writer != writer:
                raise BadInput(f"a run of {self._present.writer} is in progress", "Stop it first.")
            return False

    def stop(self) -> None:
        """Let the clients of the present run send no more appends."""
        if present := self._present:
            present.is_ending = True

    def run(self, clients: int, seconds: int, think_seconds: float) -> None:
        """Carry out the reserved run. Raises `Unavailable` if a fault keeps it from beginning."""
        present = self._present
        assert present
        present.clients, present.seconds = clients, seconds
        try:
            self._check_start()
            restarts = self._observer.restarts
            self._stream.put(present.event("starting"))
            done = runner.run(
                self._backend,
                present.writer,
                clients=clients,
                seconds=seconds,
                think_seconds=think_seconds,
                patience=PATIENCE,
                progress=present.report,
                during=present.follow,
            )
            self._stream.put(present.event("judging", done.appends))
            if done.verdict.valid is None and not self._observer.outage():  # a region was only slow
                renewed = self._judge_again(done)
                done = done if renewed is None else renewed
            self._last, self._restarts = done, restarts
            self._finish(present.result(done))
        except BaseException as trouble:
            self._finish(
                present.event("failed" if present.crew else "refused", present.acknowledged, text=str(trouble))
            )
            raise
        if _may_change(done):
            threading.Thread(target=self._renew_verdict, args=(present, done), name="live", daemon=True).start()

    def _check_start(self) -> None:
        """Raise the reason why no run can begin. Its own attempt would name that only after long timeouts."""
        if self._closed.is_set():
            raise BadInput("the page is closed")
        for _ in polls(NOTICE_SECONDS, 0.1):
            if (obstacle := self._observer.outage().obstacle()) is None:
                return
        assert obstacle
        raise obstacle

    def _finish(self, event: Event) -> None:
        with self._lock:  # the event may lead to the next run, whose events must follow it
            self._present = None
            self._stream.put(event)

    def _is_current(self, run: Run) -> bool:
        return self._restarts == self._observer.restarts and run.chain is not None and run.chain >= self._observer.chain

    def _judge_again(self, done: Run) -> Run | None:
        with suppress(PghcError, OSError):  # another fault, a new chain, or the history was deleted
            return judge_again(self._backend, done, LATER_PATIENCE)
        return None

    def _renew_verdict(self, ended: _PresentRun, done: Run) -> None:
        """Judge the run again whenever the regions are level, until its verdict is final or a new chain begins."""
        judged = None
        while self._last is done and _may_change(done) and self._is_current(done):
            if self._closed.wait(REPORT_SECONDS):
                return
            if self._present or self._observer.stopped or not self._observer.are_level:
                continue
            ends = self._observer.ends
            if done.verdict.valid and (ends == judged or self._observer.outage()):
                continue
            renewed = self._judge_again(done)
            if renewed is None:
                self._closed.wait(LATER_PATIENCE)
                continue
            event = ended.result(renewed)
            with self._lock:
                if self._last is done and not self._present:  # a start that is refused leaves the chain as it is
                    if str(renewed.verdict) != str(done.verdict):
                        self._stream.put(event)
                    self._last = done = renewed
                    judged = ends


def _may_change(run: Run) -> bool:
    """Whether a repair may change the verdict: there is none, or appends with an unknown outcome may still arrive."""
    valid = run.verdict.valid
    return valid is None or (valid and run.unknown > 0)


class _PresentRun:
    """Reports the progress of one run, and ends its clients."""

    def __init__(self, stream: Stream, writer: str) -> None:
        self._stream, self.writer = stream, writer
        self.clients = self.seconds = self.acknowledged = 0
        self.crew: Crew | None = None
        self.is_ending = False
        self._reported = self._progressed = 0.0

    def event(self, state: str, acknowledged: int = 0, **more: Any) -> Event:
        return make("run", state=state, writer=self.writer, clients=self.clients, acknowledged=acknowledged, **more)

    def result(self, done: Run) -> Event:
        """The event with the counts and the verdict of the finished run."""
        verdict = done.verdict
        return self.event(
            "done",
            done.appends,
            failed=done.failed + done.unknown,
            seconds=round(done.seconds, 1),
            chain=done.chain,
            valid=verdict.valid,
            text=str(verdict),
            number=verdict.anomalies[0].zk_id if verdict.anomalies else None,
        )

    def follow(self, crew: Crew) -> None:
        """Stream the clients' reports."""
        crew.watch(lambda report: self._stream.put(make("clients", **report)))
        self.crew = crew

    def report(self, elapsed: float, acknowledged: int, failed: int) -> None:
        """Stream the counts. At the end, stop the clients, and give up their appends once none succeeds any more."""
        now = time.monotonic()
        if elapsed >= self.seconds:
            self.is_ending = True
        if acknowledged > self.acknowledged or not (self.crew and self.crew.ended.is_set()):
            self.acknowledged, self._progressed = acknowledged, now
        if self.crew and self.is_ending:
            self.crew.end()
            if now > self._progressed + PATIENCE:
                self.crew.give_up()
        if now >= self._reported + REPORT_SECONDS:
            self._reported = now
            more = {"failed": failed, "seconds": round(elapsed, 1), "ending": self.is_ending}
            self._stream.put(self.event("running", acknowledged, **more))
