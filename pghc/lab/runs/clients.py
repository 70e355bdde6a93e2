"""The clients of one region: they append and read, and record both.

After an indefinite error, a client retries with the same request id if the writer makes this safe.
"""

import random
import threading
import time
from array import array
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import Future
from contextlib import ExitStack
from dataclasses import dataclass, field
from itertools import cycle, takewhile
from typing import Any, TypedDict

from pghc.app.histories.history import Read, Recorder
from pghc.app.postgres.reader import Reader
from pghc.app.writers.base import Appender
from pghc.app.writers.choosing import Submits, new_request_id
from pghc.core.chain import Row
from pghc.errors import BadInput, PghcError, WrongKind
from pghc.lab.runs.own_writers import WriterCode
from pghc.lab.runs.progress import Shift
from pghc.topology import View

#: Latencies kept per region. Beyond this number, each append replaces a random one.
LATENCIES = 100_000

#: Appends that a client with many in flight submits together.
GROUP = 100

#: Seconds beyond its timeouts after which an append counts as hung.
HUNG_SECONDS = 5.0

#: The counts in a job's result. "late": those of "ok" that were acknowledged after the run's time was over.
COUNTS = ("ok", "fail", "info", "reads", "late")


class RunSettings(TypedDict, total=False):
    """The settings of a run's clients, such as ``clients``, ``seconds``, ``timeout`` and ``seed``.

    - ``clients``: per region, 2 by default
    - ``seconds``: length of the run, 5 by default, and 15 with random faults
    - ``reads``: for each append, from the region's replicas in turn
    - ``look``: read the region's primary after each acknowledged append, without waiting
    - ``timeout``: of one append, 10 seconds by default
    - ``in_flight``: instead of clients that wait for each answer, one client with so many appends in flight
    - ``think_seconds``: a client's pause between two appends, none by default
    - ``seed``: of the random faults, and of the clients' random choices
    - ``recovery``: seconds for which a silent region keeps trying after the last fault, ``timeout`` + 10 by default
    - ``segment_size``: entries per segment of the log, by default what the writer chooses
    """

    clients: int
    seconds: float
    reads: float
    look: bool
    timeout: float
    in_flight: int
    think_seconds: float
    seed: int
    recovery: float
    segment_size: int | None


@dataclass(frozen=True)
class Job:
    """The work of one process: the clients of one region and writer. `RunSettings` explains most fields."""

    view: View
    writer: str
    clients: int
    seconds: float
    reads: float
    timeout: float
    path: str | None  # of the history, with a place for ``life``
    in_flight: int
    seed: int
    life: int = 1  # 2 for the process that replaces the first after it was killed
    careful: bool = False  # flush each line of the history, because the process may be killed
    name: str = ""  # prefix of the clients' names, if the region has several jobs
    segment_size: int | None = None
    look: bool = False
    think_seconds: float = 0.0
    recovery: float = 0.0
    code: WriterCode = field(default_factory=WriterCode, repr=False)
    steps: tuple[str, ...] = ()  # of the writer

    @property
    def suffix(self) -> str:
        """Suffix of the clients' names. After a restart they are new clients."""
        return f".{self.life}" if self.life > 1 else ""


class RegionClients:
    """The clients of one region, as threads of this process."""

    def __init__(self, job: Job, writer: Appender, recorder: Recorder | None) -> None:
        self.job, self.writer, self.recorder = job, writer, recorder
        self.region = job.view.region
        self.counts: Counter[str] = Counter()
        self.errors: Counter[str] = Counter()
        self.last_error = ""
        self.unanswered: dict[str, float] = {}  # when each waiting client first sent its append
        self.latencies = array("d")
        self.lock = threading.Lock()
        self.shift = Shift(job.recovery)
        self.gives_up = False  # whether to stop waiting for answers once the shift is over
        self.stopped = 0.0  # when `run` ended, on the monotonic clock
        self.random = random.Random(f"{job.seed} {self.region} {job.life}")  # noqa: S311  # no secrets: ids, samples
        region = job.view.topology.region(self.region)
        servers = region.databases if job.reads or job.look else ()
        self.readers: dict[str, Reader] = {}
        with ExitStack() as stack:
            for name in servers:
                self.readers[name] = stack.enter_context(Reader(job.view, name, timeout=min(job.timeout, 5.0)))
            self._opened = stack.pop_all()

    @property
    def node(self) -> str:
        """The region's primary, as the writer knows it."""
        return getattr(self.writer, "node_id", None) or self.job.view.primary()

    def run(self) -> float:
        """Run all clients. Returns the seconds from the first request to the last answer."""
        began = time.monotonic()
        self.shift.begin(self.job.seconds)
        if self.job.in_flight:
            Pipeline(self).run()
        else:
            job = self.job
            names = [f"{self.region}/{job.name}{number}{job.suffix}" for number in range(1, job.clients + 1)]
            threads = [
                threading.Thread(target=self._run_client, args=(each,), name=each, daemon=True) for each in names
            ]
            for thread in threads:
                thread.start()
            self._await_clients(threads)
        self.stopped = time.monotonic()
        return self.stopped - began

    @property
    def _tries(self) -> int:
        return 3 if self.writer.exactly_once else 1

    def _await_clients(self, threads: Sequence[threading.Thread]) -> None:
        """Wait until each client has ended, hangs or gives up. An append without an answer is indefinite."""
        limit = self._tries * self.job.timeout + HUNG_SECONDS

        def hangs(thread: threading.Thread) -> bool:
            now = time.monotonic()
            return now - self.unanswered.get(thread.name, now) > limit

        while alive := [thread for thread in threads if thread.is_alive()]:
            if self.shift.is_over and (self.gives_up or all(map(hangs, alive))):
                self.shift.stop()
                when = "by the end of the run" if self.gives_up else f"within {limit:g} s"
                with self.lock:
                    unanswered = len(self.unanswered)
                    self.counts["info"] += unanswered
                    self.errors += Counter({f"append has not returned {when}": unanswered})
                return
            alive[0].join(0.1)

    def _run_client(self, process: str) -> None:
        chance = random.Random(f"{self.job.seed} {process}")  # noqa: S311  # no secrets: ids, turns
        turns = cycle(name for name in self.readers if name != self.node)
        seen = 0
        while not self.shift.is_over:
            self.unanswered[process] = time.monotonic()
            seen = self._append(process, new_request_id(), seen)
            del self.unanswered[process]
            reads = self.job.reads
            while reads > 0 and (reads >= 1 or chance.random() < reads):
                seen = self._read(process, next(turns, self.node), seen)
                reads -= 1
            if self.job.think_seconds:
                time.sleep(self.job.think_seconds)

    def _append(self, process: str, request_id: str, seen: int) -> int:
        """Append one entry and record each attempt. Returns the entry's number, or ``seen`` after a failure."""
        asked = time.monotonic()
        for attempt in range(1, self._tries + 1):
            if self.recorder:
                self.recorder.invoke(process, self.region, "append", request_id, self.node)
                if self.job.careful:
                    self.recorder.flush()
            try:
                row = self.writer.append(request_id, self.job.timeout)
            except PghcError as error:
                if self.stopped:  # the run has given this append up
                    break
                kind = "fail" if error.definite and attempt == 1 else "info"
                self.failed(kind, process, [request_id], error)
                time.sleep(0.05)  # a server is unavailable: do not overload it
                if kind == "fail":
                    return seen
            else:
                if self.stopped:
                    break
                if not isinstance(row, Row):
                    raise TypeError(f"append returned {row!r}, and not the Row that it has inserted")
                if self.recorder:
                    self.recorder.ok(process, self.region, "append", request_id, self.node, row)
                    if self.job.careful:
                        self.recorder.flush()
                self.acknowledged(asked)
                if self.job.look:
                    self._read_server(process, self.node)
                return row.zk_id  # the newest entry that the client has seen
        return seen

    def _read(self, process: str, node: str, seen: int) -> int:
        """Read the newest entries from ``node``, or from the primary if that server is down or behind."""
        ordered = self.writer.ordered
        for name in dict.fromkeys((node, self.node)):
            mark = self._read_server(process, name, seen if ordered else 0, prefix=ordered)
            if mark is not None:
                return max(seen, mark) if ordered else seen
        return seen

    def _read_server(self, process: str, name: str, position: int = 0, *, prefix: bool = True) -> int | None:
        """Read the newest entries from a server that has reached ``position``. Returns its watermark, or None."""
        if self.recorder:
            self.recorder.invoke(process, self.region, "read", None, name)
        try:
            if position:
                self.readers[name].reached(position, 1.0)
            mark, rows = self.readers[name].recent(10, prefix=prefix)
        except PghcError as error:
            if self.recorder:
                self.recorder.fail(process, self.region, "read", None, name, error.what)
            return None
        if self.recorder:
            self.recorder.ok(process, self.region, "read", None, name, Read(position, mark, tuple(rows)))
        with self.lock:
            self.counts["reads"] += 1
        return mark

    def acknowledged(self, asked: float, times: int = 1) -> None:
        """Count appends that were first sent at ``asked``. Their latency includes all retries."""
        took = 1000 * (time.monotonic() - asked)
        self.shift.acknowledged(asked)
        with self.lock:
            self.counts["ok"] += times
            if time.monotonic() > self.shift.end:
                self.counts["late"] += times
            if len(self.latencies) < LATENCIES:
                self.latencies.append(took)
            elif (place := self.random.randrange(self.counts["ok"])) < LATENCIES:
                self.latencies[place] = took

    def failed(self, kind: str, process: str, requests: Sequence[str], error: BaseException) -> None:
        """Count and record appends without an entry. ``kind``: "fail" if this is definite, else "info"."""
        why = getattr(error, "what", repr(error))
        if isinstance(error, WrongKind):  # the chain belongs to other writers
            self.shift.skip_recovery()
        if self.recorder:
            record = self.recorder.fail if kind == "fail" else self.recorder.info
            for request in requests:
                record(process, self.region, "append", request, self.node, why)
        with self.lock:
            self.counts[kind] += len(requests)
            self.errors[why] += len(requests)
            self.last_error = why

    def result(self, seconds: float) -> dict[str, Any]:
        """The numbers of the clients, which have run for so long."""
        return {
            **{name: self.counts[name] for name in COUNTS},
            "seconds": seconds,
            "stopped": self.stopped,
            "errors": dict(self.errors.most_common(20)),
            "latencies_ms": list(self.latencies),
        }

    def close(self) -> None:
        self._opened.close()


class Pipeline:
    """One client with many appends in flight, in groups, like a bulk load."""

    def __init__(self, clients: RegionClients) -> None:
        job, writer = clients.job, clients.writer
        if not isinstance(writer, Submits):
            raise BadInput(f"the writer {job.writer} does not support several appends in flight per client")
        self.clients, self.job, self.writer = clients, job, writer
        self.process = f"{clients.region}/{job.name}1{job.suffix}"
        self.group = max(1, min(GROUP, job.in_flight // 10))
        self.groups = max(1, job.in_flight // self.group)
        self.room = threading.Semaphore(self.groups)
        self.pending: dict[Future[list[Row]], tuple[float, Sequence[str]]] = {}  # the oldest first
        self.refused = threading.Event()
        self.trouble: Exception | None = None

    def run(self) -> None:
        while not self.clients.shift.is_over and not self.trouble:
            self._give_up_late()
            if self.refused.is_set():
                self.refused.clear()
                time.sleep(0.05)  # a server is unavailable: do not overload it
            if self.room.acquire(timeout=0.1):
                self._submit_group([new_request_id() for _ in range(self.group)])
        for _ in range(self.groups):  # the run ends when all appends are answered and recorded
            while not self.room.acquire(timeout=0.02):
                self._give_up_late()
        if self.trouble:
            raise self.trouble

    def _submit_group(self, requests: Sequence[str]) -> None:
        clients, recorder, started = self.clients, self.clients.recorder, time.monotonic()
        if recorder:
            for request in requests:
                recorder.invoke(self.process, clients.region, "append", request, clients.node)
            if self.job.careful:
                recorder.flush()
        try:
            future = self.writer.submit_many(requests, self.job.timeout)
        except PghcError as error:
            self._record(started, requests, error)
        else:
            with clients.lock:
                self.pending[future] = started, requests
            future.add_done_callback(self._finish_group)

    def _give_up_late(self) -> None:
        """Give up the pending groups of appends that are older than the job's timeout."""
        late = time.monotonic() - self.job.timeout
        with self.clients.lock:
            given_up = list(takewhile(lambda future: self.pending[future][0] < late, self.pending))
        for future in given_up:
            self._finish_group(future, self.writer.give_up(future, self.job.timeout))

    def _finish_group(self, future: Future[list[Row]], error: PghcError | None = None) -> None:
        """Record the answer, or the ``error`` with which the append was given up, whichever is first."""
        with self.clients.lock:
            started, requests = self.pending.pop(future, (0.0, ()))
        if requests:
            self._record(started, requests, error or future.exception() or future.result())

    def _record(self, started: float, requests: Sequence[str], said: list[Row] | BaseException) -> None:
        clients, recorder = self.clients, self.clients.recorder
        try:
            if isinstance(said, BaseException):
                kind = "fail" if getattr(said, "definite", False) else "info"
                clients.failed(kind, self.process, requests, said)
                self.refused.set()
            else:
                if recorder:
                    for request, row in zip(requests, said, strict=True):
                        recorder.ok(self.process, clients.region, "append", request, clients.node, row)
                clients.acknowledged(started, len(requests))
            if recorder and self.job.careful:
                recorder.flush()
        except Exception as error:  # usually of the recorder; it must end the run, not only a thread of the writer
            self.trouble = error
        finally:
            self.room.release()
