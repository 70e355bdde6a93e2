"""The appends and reads of an API node, without HTTP.

An append returns its entry, or raises an error that says whether it happened. Reads never go back in time. They ask the
region's replicas in turn, and then its primary.
"""

import asyncio
import logging
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from itertools import count
from typing import Any

from pghc.app.api.metrics import Metrics
from pghc.app.arguments import remaining
from pghc.app.audit import audit
from pghc.app.fold import Cursor
from pghc.app.histories.verdict import HistoryVerdict
from pghc.app.lease import Users
from pghc.app.postgres.reader import Primary, Reader
from pghc.app.writers.base import Appender
from pghc.app.writers.choosing import Submits, open_writer, writer_class
from pghc.app.zookeeper.log import Log
from pghc.core.chain import Row
from pghc.errors import Behind, ClusterError, Indefinite, PghcError, Unavailable
from pghc.host.concurrency import polls
from pghc.topology import View

#: Appends in progress at once: with a thread for each, and with a writer that needs none.
THREADS, QUEUED = 128, 4096
#: Seconds that an append waits for the writer to open; between two attempts to open it, at first and at most.
OPENING, SOON, LATER = 8.0, 0.5, 4.0
#: Seconds for requests in progress to finish after SIGTERM.
CLOSING = 2

log = logging.getLogger("pghc.api")


class Service:
    """One region's API node. ``timeout``: seconds that an append may take."""

    def __init__(self, view: View, writer: str, *, timeout: float = 10.0) -> None:
        kind = writer_class(writer, "ordering", "ordered", "exactly_once")
        self.view, self.writer, self.timeout = view, writer, timeout
        self.ordered, self.exactly_once = kind.ordered, kind.exactly_once
        self.metrics = Metrics()
        self.reads = Reads(view, self.metrics, kind.ordering)
        self._opened: Appender | None = None
        self._users: Users | None = None
        self._trouble = Unavailable(f"{view.region}: the writer is not open yet; nothing was written", "Try again")
        self._tried = asyncio.Event()  # the first attempt to open the writer has ended
        self._threads = ThreadPoolExecutor(THREADS, "append")
        self._open = 0
        self._tasks: list[asyncio.Task[None]] = []
        self._verifying = asyncio.Semaphore(2)

    async def start(self) -> None:
        self._tasks = [asyncio.create_task(work) for work in (self._open_writer(), self.reads.observe())]

    async def close(self, patience: float = 1.0) -> None:
        """Close connections and sessions. Servers that do not answer are not waited for."""
        for task in self._tasks:
            task.cancel()
        work = [threading.Thread(target=close, daemon=True) for close in (self._close_writer, self.reads.close)]
        for thread in work:
            thread.start()
        deadline = time.monotonic() + patience
        while any(thread.is_alive() for thread in work) and time.monotonic() < deadline:
            await asyncio.sleep(0.02)

    def _close_writer(self) -> None:
        for each in (self._opened, self._users):
            if each:
                each.close()
        self._threads.shutdown(wait=False, cancel_futures=True)

    async def _open_writer(self) -> None:
        """Open the writer, and retry until the servers answer. An error that no retry can mend ends the attempts."""
        loop, pause = asyncio.get_running_loop(), SOON
        while not self._opened:
            retry = False
            try:
                self._users, self._opened = await loop.run_in_executor(self._threads, self._open_users_and_writer)
                self.metrics.writer_open.set(1)
            except PghcError as error:
                retry = isinstance(error, Unavailable | Indefinite | ClusterError)
                self._note_open_failure(error.what, error.remedy)
            except Exception as error:
                log.exception("writer cannot be opened")
                self._note_open_failure(f"{type(error).__name__}: {error}", "Correct it and restart the API node")
            self._tried.set()
            if not self._opened:
                log.warning("writer not open", extra={"fields": {"error": self._trouble.what}})
                if not retry:
                    return
                await asyncio.sleep(pause)
                pause = min(2 * pause, LATER)

    def _note_open_failure(self, why: str, remedy: str) -> None:
        what = f"{self.view.region}: the writer {self.writer} is not open: {why}; nothing was written"
        self._trouble = Unavailable(what, remedy)

    def _open_users_and_writer(self) -> tuple[Users, Appender]:
        with ExitStack() as stack:
            users = stack.enter_context(Users(self.view))
            writer = open_writer(self.writer, self.view, self.metrics.step)
            users.guard(writer)
            stack.pop_all()
            return users, writer

    async def append(self, request_id: str, *, retried: bool) -> Row:
        """Append one entry. ``retried``: this id may have been used before, and then its entry is returned.

        Raises `Unavailable`, `Conflict`, `Indefinite`, and `InUse` while a run uses the chain.
        """
        began = time.monotonic()
        try:
            row = await self.reads.of_request(request_id) if retried else None
            known = row is not None
            row = row or await self._append(request_id)
        except PghcError as error:
            self.metrics.failed(error)
            raise
        self.metrics.appended(time.monotonic() - began, known=known)
        return row

    async def _append(self, request_id: str) -> Row:
        with suppress(TimeoutError):
            await asyncio.wait_for(self._tried.wait(), OPENING)
        writer = self._opened
        if not writer or not self._users:
            raise self._trouble
        self._users.check()
        if self._open >= (QUEUED if isinstance(writer, Submits) else THREADS):
            what = f"{self.view.region}: {self._open} appends are in progress, nothing was written"
            raise Unavailable(what, "Send more slowly")
        self._open += 1
        try:
            return await self._submit_and_wait(writer, request_id)
        finally:
            self._open -= 1

    async def _submit_and_wait(self, writer: Appender, request_id: str) -> Row:
        pending: Future[Any]
        if isinstance(writer, Submits):
            pending, patience = writer.submit_many([request_id], self.timeout), self.timeout
        else:  # it keeps the time itself, unless its thread hangs
            pending, patience = self._threads.submit(writer.append, request_id, self.timeout), self.timeout + 5
        done, _ = await asyncio.wait([asyncio.wrap_future(pending)], timeout=patience)
        if done:
            found = done.pop().result()
            row: Row = found[0] if isinstance(found, list) else found
            return row
        if isinstance(writer, Submits):
            raise writer.give_up(pending, self.timeout)
        raise self.unknown("did not end in time")

    def unknown(self, why: str) -> Indefinite:
        """The error for an append that may have happened."""
        return Indefinite(
            f"{self.view.region}: this append {why}; it may have happened",
            "Retry with the same key, here or at another region's node: it happens once",
        )

    async def recent(self, limit: int, after: int, position: int) -> tuple[int, list[Row]]:
        """The greatest entry that was seen, and the newest entries above number ``after``, newest first."""
        prefix = self.ordered
        mark, rows = await self.reads.read(
            lambda reader: reader.recent(limit, after=after, prefix=prefix), position if prefix else 0
        )
        return mark, rows[::-1]

    async def verify(self, last: int, position: int) -> HistoryVerdict:
        if self._verifying.locked():
            raise Unavailable(f"{self.view.region}: two verifications are in progress", "Try again in a moment")
        async with self._verifying:
            return await self.reads.verify(last, position if self.ordered else 0)

    @property
    def writable(self) -> bool:
        """Whether the writer is open, and the primary answered the last time."""
        return self._opened is not None and self.reads.cursors.get(self.reads.primary) is not None


# Reads


#: Seconds: for one query; that a replica, and the primary, may take to catch up with a position; between two looks.
READ, BRIEF, PATIENT, OBSERVE = 2.0, 0.1, 1.5, 2.0
#: Seconds that a verification may take.
VERIFY = 30.0


class NeverGiven(PghcError):
    """A read carries a position that no region has, for example that of an earlier chain."""


class Reads:
    """Reads the chain from the databases of one region. ``ordering``: how the node's writer orders the chain."""

    def __init__(self, view: View, metrics: Metrics, ordering: str) -> None:
        self.cursors: dict[str, Cursor | None] = {}  # of each server, as of the last look; None: it did not answer
        self._view, self._metrics, self._ordering = view, metrics, ordering
        self._primary = Primary(view, timeout=READ)
        self._readers = {name: Reader(view, name, timeout=READ) for name in view.topology.region(view.region).databases}
        self._threads = ThreadPoolExecutor(24, "read")
        self._turns = count()

    @property
    def primary(self) -> str:
        return self._primary.node

    @property
    def readable(self) -> bool:
        """Whether some server of the region answered the last time."""
        return any(cursor is not None for cursor in list(self.cursors.values()))  # other threads add to it

    def close(self) -> None:
        for reader in (self._primary, *self._readers.values()):
            reader.close()
        self._threads.shutdown(wait=False, cancel_futures=True)

    async def read[T](self, what: Callable[[Reader], T], position: int = 0) -> T:
        """The answer of the first server that has entry ``position``. Raises `Unavailable`, `Behind`, `NeverGiven`."""
        return await asyncio.get_running_loop().run_in_executor(self._threads, self._read, what, position)

    def _read[T](self, what: Callable[[Reader], T], position: int) -> T:
        """Run ``what`` on the first server that is available and has reached ``position``."""
        failure: PghcError | None = None
        for name in self._servers_in_turn():
            reader, wait = (self._primary, PATIENT) if name == self.primary else (self._readers[name], BRIEF)
            try:
                if position:
                    reader.reached(position, wait)
                return what(reader)
            except (Unavailable, Behind) as error:
                failure = error
                if isinstance(error, Unavailable):
                    self._record_cursor(name, None)
        assert failure
        if isinstance(failure, Behind) and self._is_nowhere(position):
            raise NeverGiven(f"no region has an entry {position}", "A new chain has begun. Read without a position")
        raise failure

    def _servers_in_turn(self) -> list[str]:
        """Replicas in turn, then the primary. Servers that did not answer the last time come last."""
        replicas = [name for name in self._readers if name != self.primary]
        turn = next(self._turns) % max(len(replicas), 1)
        names = (*replicas[turn:], *replicas[:turn], self.primary)
        return sorted(names, key=lambda name: name in self.cursors and self.cursors[name] is None)

    def _is_nowhere(self, position: int) -> bool:
        """Does no region have this entry, and will none get it from the log? False while a server does not answer."""
        deadline = time.monotonic() + 2 * READ
        with suppress(PghcError):
            with Log(self._view, timeout=READ) as sequencer:
                chain = self._primary.cursor().chain
                in_log = sequencer.ordering(chain, timeout=READ) == self._ordering == "log"
                tip = sequencer.tip(READ) if in_log else 0
            for region in self._view.topology.names:
                with Primary(self._view, region, timeout=READ, connections=1) as primary:
                    if all(primary.cursor().position < tip for _ in polls(remaining(deadline))):
                        return False
                    last = primary.last()
                    if last and last.zk_id >= position:
                        return False
            return True
        return False

    async def of_request(self, request_id: str) -> Row | None:
        """The entry of an earlier append with this id, if the chain of the region's primary has it."""
        entry = partial(self._primary.entry, request_id)
        return await asyncio.get_running_loop().run_in_executor(self._threads, entry)

    async def verify(self, last: int, position: int = 0) -> HistoryVerdict:
        """The verdict on the last entries of one server."""

        def judge(reader: Reader) -> HistoryVerdict:
            """Check that the server answers, then audit it on a separate connection with a longer timeout."""
            reader.cursor()  # does it answer at all? The reader below would wait for long
            with Reader(self._view, reader.node, timeout=VERIFY, connections=1) as patient:
                return audit(patient, last)

        return await self.read(judge, position)

    async def observe(self) -> None:
        """Look at all servers repeatedly, until cancelled."""
        loop = asyncio.get_running_loop()
        while True:
            await asyncio.gather(
                *(loop.run_in_executor(self._threads, self._poll_cursor, name) for name in self._readers)
            )
            await asyncio.sleep(OBSERVE if self.readable else BRIEF)

    def _poll_cursor(self, name: str) -> None:
        cursor = None
        try:
            cursor = (self._primary if name == self.primary else self._readers[name]).cursor()
        except PghcError:
            pass
        except Exception:  # such as a database without its schema: it may come
            log.exception("cannot be observed", extra={"fields": {"node": name}})
        self._record_cursor(name, cursor)

    def _record_cursor(self, name: str, cursor: Cursor | None) -> None:
        if (cursor is None) is not (self.cursors.get(name) is None):
            log.info("answers" if cursor else "does not answer", extra={"fields": {"node": name}})
        self.cursors[name] = cursor
        self._metrics.observed(name, cursor, self.cursors.get(self.primary))
