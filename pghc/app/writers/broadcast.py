"""Writer 5: the log entry is the message. Total-order broadcast, batched and pipelined.

    append(request):  put it into the log               many appends share an entry, many entries are in flight
    apply, in each region, one session at a time:
        read the log in order
        (rows, cursor) = fold(cursor, entries)
        write rows and cursor in one transaction        if the cursor is where we left it
        answer the callers that wait here

No region waits for rows of another one: each region computes all rows from the log, and they are the same everywhere.
This is state-machine replication (Lamport, 1978; Schneider, 1990). An append takes the time of one consensus.

Batching needs no timer. An append is sent at once while few are in flight; otherwise it waits until a certain part of
all unanswered appends can go together. Without this rule entries are half as large, and ZooKeeper does twice the work.
"""

import threading
from collections.abc import Callable
from contextlib import closing
from functools import partial

from kazoo.interfaces import IAsyncResult

from pghc.app.entries import Entry, Segment, position_of
from pghc.app.fold import Cursor, fold
from pghc.app.postgres.applier import Applier, depose
from pghc.app.writers.base import Step, no_step
from pghc.app.writers.queue import FINAL, Queued
from pghc.core.chain import Row
from pghc.errors import Conflict, Indefinite, PghcError
from pghc.topology import View

ENTRIES_SENT = 16  # in flight; further appends wait and share one
BATCH_PARTS = 6  # an entry has at least one such part of the unanswered appends
READ_AHEAD_ENTRIES = 24  # the most per transaction
# Beginning a segment stalls all regions for several round trips, so it should be rare. But only ended segments are
# truncated, so a segment also ends when entries as large as the latest would take 6 MB of ZooKeeper's memory.
SEGMENT_ENTRIES = 2000
SEGMENT_APPENDS = 250_000
PATIENCE_SECONDS = 1.0  # without progress for so long, another session takes over as applier
WAIT_SECONDS = 0.5  # an idle thread then checks whether the writer was closed


class Broadcast(Queued):
    """Appends to the log, from which every region computes the same rows. Retries are idempotent.

    ``append`` waits in a queue. One thread sends the queue to the log, and another applies the log.
    """

    steps = ("queued", "sent", "applied")

    def __init__(self, view: View, step: Step = no_step) -> None:
        super().__init__(view, step)
        self._slots = threading.BoundedSemaphore(ENTRIES_SENT)
        self._ended: Segment | None = None  # the log continues in a later segment than this
        self._chain: int | None = None  # the last one seen
        self._connect(segment_size=SEGMENT_ENTRIES)
        for loop in (self._send, self._apply):
            name = f"{loop.__name__} {self.node_id}"
            thread = threading.Thread(target=self._run, args=(loop,), name=name, daemon=True)
            thread.start()
            self._resources.callback(thread.join, 5)

    def append(self, request_id: str, timeout: float = 10.0) -> Row:
        """Append one entry, and return its row once this region has applied it. Raises as `Queued.append` does."""
        row = super().append(request_id, timeout)
        self.step("applied")
        return row

    # Into the log

    def _send(self) -> None:
        """Send the next batch as one entry, without waiting for the log's answer."""
        if not self._slots.acquire(timeout=WAIT_SECONDS):
            return
        batch = self.next_batch(WAIT_SECONDS, parts=BATCH_PARTS)
        try:
            if batch:
                self.step("queued")
                self._send_batch(batch)
                return
        except FINAL as error:
            sent_before = set(self.sent_requests()).intersection(batch)  # in an earlier attempt whose reply was lost
            never_sent = [request for request in batch if request not in sent_before]
            self.fail(sent_before, Indefinite(f"{error}; it may have happened", node=self.node_id))
            self.fail(never_sent, error)
        except Exception:
            self.put_back(batch)  # this attempt sent nothing
            self._slots.release()
            raise
        self._slots.release()

    def _send_batch(self, batch: list[str]) -> None:
        self.admit(1.0)
        if self._ended:
            self.sequencer.next_segment(self._ended)
            self._ended = None
        batch = self.mark_sent(batch)
        if not batch:  # no caller waits any longer
            self._slots.release()
            return
        entry = Entry(self.node_id, tuple(batch), everywhere=True)
        segment, result = self.sequencer.take_async(entry)
        result.rawlink(lambda answer: self._sent_batch(segment, batch, answer))
        self.step("sent")

    def _sent_batch(self, segment: Segment, batch: list[str], answer: IAsyncResult) -> None:
        """Handle the log's answer, on kazoo's thread. If it was lost, send the batch again: duplicates are void."""
        self._slots.release()
        if answer.exception:
            self.put_back(batch)
            return
        position = position_of(segment, answer.get_nowait())
        if not position:  # not created: this segment has ended
            self._ended = segment
            self.put_back(batch)
            return
        entries = position - segment.base
        estimated_appends = entries * len(batch)
        if entries >= self.sequencer.segment_size or estimated_appends >= SEGMENT_APPENDS:
            self._ended = segment

    # Out of the log

    def _apply(self) -> None:
        """Apply the log while this session is the region's applier; if another one is, check its progress once."""
        try:
            applier = self.store.applier()
        except Conflict:
            self._follow()
            return
        with closing(applier):
            self._apply_log(applier)

    def _apply_log(self, applier: Applier) -> None:
        """Read the log in order, and apply it to this region's database. Every region runs this loop."""
        cursor = self._catch_up()
        while not self.closed.is_set() and applier.node == self.store.node:  # until a fail-over
            end = self._wait_for_entries(cursor)
            if end > cursor.position:
                entries = self._read_ahead(cursor, end)
                cursor = self._apply_entries(applier, cursor, entries)
            else:  # nothing new; another session may have moved the cursor
                cursor = self._catch_up()

    def _wait_for_entries(self, cursor: Cursor) -> int:
        """The position up to which the log can be read. It is the cursor's if no entry comes soon."""
        self._notice(cursor)
        end = self._wait_beyond(cursor, WAIT_SECONDS)
        self.hear(self._apply.__name__, None)  # the log answers again
        return end

    def _wait_beyond(self, cursor: Cursor, timeout: float) -> int:
        """Wait for log entries after the cursor. Returns a position to read up to, or the cursor's if none came."""
        wait = partial(self.log.wait_beyond, cursor.position, timeout)
        return self.unless_moved(cursor, wait, cursor.position)

    def _read_ahead(self, cursor: Cursor, end: int) -> list[Entry]:
        last = min(end, cursor.position + READ_AHEAD_ENTRIES)
        read = partial(self.log.read, cursor.position + 1, last)
        return self.unless_moved(cursor, read, [])

    def _apply_entries(self, applier: Applier, cursor: Cursor, entries: list[Entry]) -> Cursor:
        """Apply these entries. Returns the region's cursor, even if another session has moved it."""
        new, rows, requests = fold(cursor, entries)
        if new == cursor:  # a new chain begins here, and its first writer will move the cursor
            self.store.wait_for(cursor.position + 1, 1.0)
            return self._catch_up()
        self.check_chain(cursor.chain)
        try:
            applied = applier.apply(cursor, new, rows, requests)
        except Conflict:  # a request is in the log twice
            asked: list[str] = []
            for entry in entries:
                asked.extend(entry.requests)
            _, known = self.store.known(asked)
            new, rows, requests = fold(cursor, entries, known)
            applied = applier.apply(cursor, new, rows, requests)
        if not applied:  # a `causal` writer was faster, or this session was deposed
            return self._catch_up()
        request_ids = [request_id for request_id, _zk_id, _position in requests]
        inserted = dict(zip(request_ids, rows, strict=True))
        self.answer(inserted)
        in_log = sum(len(entry.requests) for entry in entries)
        if len(rows) < in_log:  # a void request has its row from an earlier entry
            self._answer_known()
        return new

    def _notice(self, cursor: Cursor) -> None:
        """Fail what was sent to a chain that has ended: it will not be answered."""
        before = self._chain
        self._chain = cursor.chain
        if before not in (None, cursor.chain):
            error = Indefinite(f"{self.node_id}: the chain has ended; it may have happened", node=self.node_id)
            self.fail(self.sent_requests(), error)

    def _follow(self) -> None:
        """Answer the appends that another session has applied. Depose that session if it has stalled."""
        before = self.store.cursor()
        self._notice(before)
        end = self._wait_beyond(before, PATIENCE_SECONDS)
        if end > before.position:
            after = self.store.wait_for(before.position + 1, PATIENCE_SECONDS)
            if after.place == before.place:
                depose(self.store)
        self._answer_known()

    def _catch_up(self) -> Cursor:
        """The region's cursor. Another writer may have moved it past appends that wait here, so answer those."""
        cursor = self.store.cursor()
        self._answer_known()
        return cursor

    def _answer_known(self) -> None:
        """Answer the appends in flight whose rows the primary already has."""
        asked = self.sent_requests()
        if asked:
            _, known = self.store.known(asked)
            self.answer(known)

    # Threads

    def _run(self, loop: Callable[[], None]) -> None:
        """Call ``loop`` until the writer is closed, and record its latest error."""
        while not self.closed.is_set():
            trouble = None
            try:
                loop()
            except PghcError as error:  # most often a server does not answer; appends that time out report it
                trouble = error
            except Exception as error:
                trouble = PghcError(f"{self.node_id}: {loop.__name__}: {error!r}", node=self.node_id)
            self.hear(loop.__name__, trouble)
            if trouble:
                self.closed.wait(0.1)
