"""The queue in which the appends of one process wait, until a thread of the writer sends many in one log entry.

A caller makes a `Call`. A thread takes requests with `next_batch`, asks `admit`, announces them with `mark_sent`, and
sends them. It then calls `answer`, `fail` or `put_back`. A caller that times out calls `give_up`.

Invariants:

1. One lock guards ``_calls``, ``_queue``, ``_sent`` and ``_doubtful``. No thread holds it while it waits for a server,
   or while it resolves a call that has requests.
2. A request is in ``_calls`` exactly as long as a caller waits for it. Only the thread that removes a call from there
   may resolve it, so no call is resolved twice.
3. A request passes `mark_sent` before its first byte leaves the process, and `mark_sent` passes only requests in
   ``_calls``. So an append that was given up before that moment never reaches the log.
4. An unanswered request that may be in the log is in ``_sent`` while a caller waits, and in ``_doubtful`` after that.
   ``_doubtful`` keeps the latest `DOUBTFUL_APPENDS`.
5. A call gets a definite error only if none of its requests has a row, or is in ``_sent`` or ``_doubtful``.
6. ``_queue`` may have a request twice, or one without a caller. `next_batch` skips those. The log may get a request
   twice, too, and then its second position is void.
"""

import math
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Future
from concurrent.futures import TimeoutError as FutureTimeout
from contextlib import ExitStack, suppress
from functools import partial
from typing import Any

from pghc.app.arguments import canonical, deadline_after, remaining
from pghc.app.fold import Cursor
from pghc.app.writers.base import Base, Step, no_step
from pghc.app.writers.checked_connections import CheckedStore
from pghc.app.writers.housekeeping import Housekeeping
from pghc.app.zookeeper.log import SEGMENT_SIZE, Log
from pghc.core.chain import Row
from pghc.errors import BadInput, ClusterError, Indefinite, PghcError, Unavailable, WrongKind
from pghc.topology import View

#: Appends without an answer. Beyond it, `append` blocks.
MAX_IN_FLIGHT = 20_000
#: The most in one log entry, whose node then has about 22 kB.
BATCH_APPENDS = 1000
#: So many appends with an unknown outcome are remembered after their callers gave up.
DOUBTFUL_APPENDS = 100_000
#: For so long, the region's last known cursor is used without asking for it again.
RECENT_SECONDS = 1.0

#: Errors that a retry cannot cure.
FINAL = (WrongKind, ClusterError)

#: Gets the seconds that it may take, and raises an error to refuse appends.
Condition = Callable[[float], object]


class Call(Future[Any]):
    """The future of one call's appends. Guarded by the writer's lock until it is resolved.

    With ``one`` its result is a single row, otherwise a list in the order of ``requests``. It cannot be cancelled.
    """

    def __init__(self, requests: Sequence[str], one: bool, deadline: float) -> None:
        super().__init__()
        self.requests = requests
        self.one = one
        self.deadline = deadline
        self.rows: dict[str, Row] = {}
        self.different = len(set(requests))
        self.set_running_or_notify_cancel()  # a caller cannot cancel it
        if not requests:
            self.resolve()

    def resolve(self) -> None:
        """Set the future's result. Every request must have its row in ``rows``."""
        rows = [self.rows[request] for request in self.requests]
        self.set_result(rows[0] if self.one else rows)


class Queued(Base):
    """A writer whose appends wait in a queue, from which threads take many at a time.

    Calls with the same request id share one append. Each keeps its own timeout.
    """

    ordered = True
    exactly_once = True
    uses_log = True
    ordering = "log"
    _has_sequencer = True

    def __init__(self, view: View, step: Step = no_step) -> None:
        super().__init__(step=step)
        self.view = view
        self._resources = ExitStack()
        self._lock = threading.Lock()
        self._room = threading.Condition(self._lock)
        self._arrived = threading.Condition(self._lock)
        self._calls: dict[str, list[Call]] = {}  # by request id
        self._sent: Counter[str] = Counter()  # requests that may be in the log, and by how many attempts
        self._doubtful: dict[str, None] = {}  # requests of callers that gave up without an answer; newest last
        self._queue: deque[str] = deque()
        self._send_by = math.inf  # no append waits for others for more than a tenth of its timeout
        self._troubles: dict[str, PghcError] = {}  # the current error of each thread, by the thread's name
        self._conditions: list[Condition] = []

    def add_condition(self, condition: Condition) -> None:
        """Make `admit` call ``condition`` before each batch. If it raises an error, the batch is not sent."""
        self._conditions.append(condition)

    def _connect(self, segment_size: int = SEGMENT_SIZE, stalled: Callable[[int], None] = lambda _tip: None) -> None:
        """Open the region's connections, and start `Housekeeping`, which calls ``stalled``."""
        with ExitStack() as stack:
            self.store = stack.enter_context(CheckedStore(self.view, self.check_chain))
            # Two sessions: ZooKeeper answers each in order, and reads would wait for entries that are being created
            self.sequencer = stack.enter_context(Log(self.view, segment_size=segment_size))
            self.log = stack.enter_context(Log(self.view, segment_size=segment_size))
            self.store.follow(self.log.client)
            self._resources = stack.pop_all()
        self._keep_house(stalled)

    def _keep_house(self, stalled: Callable[[int], None]) -> None:
        """Start the log's `Housekeeping` thread, which ends when the writer closes."""
        hear = partial(self.hear, "housekeeping")
        housekeeping = Housekeeping(self.store, self.sequencer, hear, stalled)
        self._resources.callback(housekeeping.close)

    # The callers' side

    def append(self, request_id: str, timeout: float = 10.0) -> Row:
        """Append one entry, and return its row once this region's primary has it. Idempotent by ``request_id``.

        After ``timeout`` seconds it raises `Unavailable` if the request was never sent, and `Indefinite` if it may be
        in the log. Its other errors are those of `Appender.append`, and `ClusterError` if the log is missing.
        """
        call = self._call([request_id], True, timeout)
        try:
            row: Row = call.result(remaining(call.deadline))
        except FutureTimeout:
            if not call.done():
                raise self.give_up(call, timeout) from None
            row = call.result()  # the answer came at the last moment
        return row

    def submit(self, request_id: str, timeout: float = 10.0) -> Future[Row]:
        """Queue one append. Returns a future of its row. Blocks while too many appends are in flight.

        Raises `Unavailable` if that lasts for ``timeout`` seconds or the writer is closed, and `BadInput` for a wrong
        argument. Nothing was written in these cases. The future has no timeout and cannot be cancelled: use `give_up`.
        """
        return self._call([request_id], True, timeout)

    def submit_many(self, request_ids: Sequence[str], timeout: float = 10.0) -> Future[list[Row]]:
        """Queue several appends, which is cheaper than one by one. Returns a future of their rows, in the given order.

        The chain may have them in another order. Blocks and raises as `submit` does.
        """
        return self._call(request_ids, False, timeout)

    def _call(self, request_ids: Sequence[str], one: bool, timeout: float) -> Call:
        """Wait for room, register a new call, and queue those of its requests for which no other call waits."""
        requests = [canonical(each) for each in request_ids]
        if len(requests) > MAX_IN_FLIGHT:
            remedy = f"Send at most {MAX_IN_FLIGHT:,}."
            raise BadInput(f"{len(requests)} appends in one call, nothing was sent", remedy)
        call = Call(requests, one, deadline_after(timeout))
        with self._room:
            most = MAX_IN_FLIGHT - len(requests)
            has_room = self._room.wait_for(lambda: len(self._calls) <= most, timeout)
            if not has_room:
                raise Unavailable(
                    f"{self.node_id}: {MAX_IN_FLIGHT} appends in flight, none ended in {timeout:g} s, "
                    "nothing was written",
                    "Send more slowly, or see `pghc status`",
                    node=self.node_id,
                )
            if self.closed.is_set():
                raise Unavailable(f"{self.node_id}: the writer is closed, nothing was written", node=self.node_id)
            for request in dict.fromkeys(requests):  # without duplicates
                if request not in self._calls:
                    self._queue.append(request)
                self._calls.setdefault(request, []).append(call)
            if self._queue:
                self._send_by = min(self._send_by, call.deadline - 0.9 * timeout)
            self._arrived.notify()
        return call

    def give_up(self, call: Call, timeout: float) -> PghcError:
        """Stop waiting for ``call``. Returns an error for the caller to raise, whose message names ``timeout``.

        The error is `Indefinite` if one of the appends may be in the log, and otherwise `Unavailable`.
        """
        with self._room:
            sent = self._may_be_there(call)
            for request in call.requests:
                self._forget(request, call)
            self._room.notify_all()
            self._arrived.notify()
        seconds = f"{round(timeout, 1):g} s"
        why = self.trouble
        trouble = f" ({why.what})" if why else ""
        if sent:
            return Indefinite(
                f"{self.node_id}: in the log or on the way there, but not settled here within {seconds}{trouble}; "
                "it may have happened",
                "Retry with the same request id: it happens once, however often it is tried",
                node=self.node_id,
            )
        remedy = "Do the primary and a quorum of ZooKeeper servers answer? See `pghc status`"
        if why and why.remedy:
            remedy = why.remedy
        return Unavailable(
            f"{self.node_id}: not put into the log within {seconds}{trouble}, nothing was written",
            remedy,
            node=self.node_id,
        )

    def _forget(self, request: str, call: Call) -> None:
        """Remove ``call`` from the calls that wait for ``request``. Needs the lock."""
        calls = self._calls.get(request, [])
        if call in calls:
            calls.remove(call)
        may_be_in_log = request in call.rows
        if not calls and request in self._calls:  # this was the last call
            del self._calls[request]
            attempts = self._sent.pop(request, 0)
            if attempts > 0:
                may_be_in_log = True
        if may_be_in_log:  # a retry must not get a definite error
            self._doubtful[request] = None
            if len(self._doubtful) > DOUBTFUL_APPENDS:
                oldest = next(iter(self._doubtful))
                del self._doubtful[oldest]

    def _may_be_there(self, call: Call) -> bool:
        """Whether any request of ``call`` may be in the log. Needs the lock."""
        if call.rows:
            return True
        return any(request in self._sent or request in self._doubtful for request in call.requests)

    # The threads' side

    def next_batch(self, timeout: float, most: int = BATCH_APPENDS, parts: int = MAX_IN_FLIGHT) -> list[str]:
        """Remove up to ``most`` requests from the queue, and return them. The list may be empty.

        First waits at most ``timeout`` seconds until ``most`` requests are queued, or 1 / ``parts`` of all unanswered
        ones. Waiting pays, because the requests in flight will be answered soon.
        """
        batch: dict[str, None] = {}  # a request that was given up and retried is in the queue twice
        with self._lock:
            self._arrived.wait_for(lambda: self.closed.is_set() or self._is_batch(most, parts), timeout)
            while self._queue and len(batch) < most:
                request = self._queue.popleft()
                if request in self._calls:  # else it was given up or answered
                    batch[request] = None
            if self._queue:
                self._arrived.notify()
            else:
                self._send_by = math.inf
        return list(batch)

    def _is_batch(self, most: int, parts: int) -> bool:
        """Whether enough requests are queued: ``most``, or 1 / ``parts`` of the unanswered ones. Needs the lock."""
        share = len(self._calls) // parts
        enough = max(1, min(most, share))
        return len(self._queue) >= enough

    def mark_sent(self, requests: Iterable[str]) -> list[str]:
        """Note that these may be in the log from now on. Returns the ones with a waiting caller: send only these."""
        with self._lock:
            wanted = [request for request in requests if request in self._calls]
            self._sent.update(wanted)
        return wanted

    def put_back(self, requests: Sequence[str], *, ended: bool = False) -> None:
        """Put ``requests`` at the front of the queue, for a retry.

        ``ended``: the attempt that had sent them has ended without an answer, so they may be in the log.
        """
        with self._lock:
            if ended:
                for request in requests:
                    self._end_attempt(request)
                    self._doubtful[request] = None
            self._queue.extendleft(reversed(requests))
            self._arrived.notify()

    def until(self, requests: Iterable[str]) -> float:
        """The latest deadline of the callers that wait for any of these; 0 if there are none."""
        deadlines = []
        with self._lock:
            for request in requests:
                for call in self._calls.get(request, ()):
                    deadlines.append(call.deadline)
        return max(deadlines, default=0.0)

    def sent_requests(self) -> list[str]:
        """The ids of the requests in flight: `mark_sent` has noted them, and no answer or error has ended them."""
        with self._lock:
            return list(self._sent)

    def answer(self, rows: Mapping[str, Row]) -> None:
        """Give ``rows``, by request id, to the waiting calls, and resolve each call that now has all its rows.

        Requests for which no call waits here are ignored.
        """
        done = []
        with self._room:
            for request, row in rows.items():
                calls = self._calls.pop(request, None)
                if not calls:
                    continue
                self._sent.pop(request, 0)
                self._doubtful.pop(request, None)
                for call in calls:
                    call.rows[request] = row
                    if len(call.rows) == call.different:
                        done.append(call)
            self._room.notify_all()
            self._arrived.notify()  # the rest may be enough for a batch now
        for call in done:
            call.resolve()

    def fail(self, requests: Iterable[str], error: BaseException, *, sent: bool = True) -> None:
        """Fail the calls that wait for any of ``requests``, because one attempt to write them failed.

        The error becomes indefinite for a call if other requests of it, or other attempts, may be in the log. With
        ``sent=False`` the attempt had sent nothing: requests that another attempt has sent or queued are left alone.
        """
        failed: dict[Call, BaseException] = {}
        with self._room:
            asked = set(requests)
            if not sent:
                asked = asked.difference(self._sent, self._queue)
            for request in asked:
                self._end_attempt(request)
                for call in self._calls.get(request, ()):
                    failed[call] = error
            is_definite = getattr(error, "definite", False)
            for call in failed:
                if not is_definite:
                    may_be_in_log = asked.intersection(call.requests, self._calls)
                    self._sent.update(may_be_in_log)  # `_forget` moves them to ``_doubtful``
                elif self._may_be_there(call):
                    failed[call] = Indefinite(f"{error}; others of these appends may have happened", node=self.node_id)
                for request in call.requests:
                    self._forget(request, call)
            self._room.notify_all()
            self._arrived.notify()
        for call, its_error in failed.items():
            call.set_exception(its_error)

    def _end_attempt(self, request: str) -> None:
        self._sent[request] -= 1
        if self._sent[request] <= 0:
            del self._sent[request]

    def admit(self, timeout: float) -> None:
        """Wait until a batch may be sent, and join the current chain. Sends no request to the log.

        Raises `Unavailable` without a quorum, a primary or room in the log, an error of `FINAL`, or the error of a
        condition. This wait comes before `mark_sent`, so callers that give up in the meantime get a definite error.
        """
        deadline = time.monotonic() + timeout
        for trouble in list(self._troubles.values()):  # a copy, because other threads change them
            if isinstance(trouble, FINAL):
                raise trouble
        self.sequencer.await_room("append to the log", timeout)
        joined = self._joined
        self._check_conditions(deadline)  # before joining, which may decide a new chain's ordering
        self._join_current(remaining(deadline))
        if self._joined != joined:  # joining a new chain may have taken long
            self._check_conditions(deadline)

    def _check_conditions(self, deadline: float) -> None:
        """Call each condition from `add_condition`. A condition raises an error to refuse the batch."""
        for condition in self._conditions:
            condition(remaining(deadline))

    def _join_current(self, timeout: float) -> None:
        """Make sure that the current chain has this writer's ordering, using a recent cursor if possible."""
        cached = self.store.heard(RECENT_SECONDS)
        if cached:
            with suppress(WrongKind):  # it may concern a chain that has ended
                self.join(self.view, cached.chain, timeout)
                return
        cursor = self.store.cursor(timeout)
        self.join(self.view, cursor.chain, timeout)

    def unless_moved[T](self, cursor: Cursor, ask: Callable[[], T], nothing: T) -> T:
        """The result of ``ask``, a read of the log after ``cursor``.

        If ``ask`` raises `ClusterError` and the region's cursor has moved meanwhile, the result is ``nothing``: the log
        may have been truncated behind the new cursor. All other errors are raised.
        """
        try:
            return ask()
        except ClusterError:
            if self.store.cursor().place == cursor.place:
                raise
            return nothing

    @property
    def trouble(self) -> PghcError | None:
        """The current error of one of the writer's threads, which may explain a timeout. None if no thread has one."""
        troubles = list(self._troubles.values())
        return troubles[0] if troubles else None

    def hear(self, thread: str, trouble: PghcError | None) -> None:
        """Record the current error of the thread called ``thread``. None clears it after the thread has recovered."""
        if trouble:
            self._troubles[thread] = trouble
        else:
            self._troubles.pop(thread, None)

    def stop(self) -> None:
        """Refuse new appends, and tell the writer's threads to end. Does not wait for them."""
        self.closed.set()
        with self._lock:
            self._arrived.notify_all()

    def close(self) -> None:
        """Stop the threads, close the connections, and fail the calls that still wait.

        A call gets `Indefinite` if one of its appends may be in the log, and otherwise `Unavailable`.
        """
        self.stop()
        super().close()
        waiting: set[Call] = set()
        with self._lock:
            for calls in self._calls.values():
                waiting.update(calls)
            sent = {call for call in waiting if self._may_be_there(call)}
            self._calls.clear()
        for call in waiting:
            node = self.node_id
            if call in sent:
                call.set_exception(Indefinite(f"{node}: the writer was closed first; it may have happened", node=node))
            else:
                call.set_exception(Unavailable(f"{node}: the writer was closed, nothing was written", node=node))
