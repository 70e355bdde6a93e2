"""The one helper of ``writer.py``. It keeps the time of a transaction, and calls the other guards at their moments."""

import time
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, closing, contextmanager

import psycopg
from psycopg.adapt import AdaptersMap

from ..chain import Row
from ..checks import _Numbers, check_sequencer, not_nested, still_open
from ..connections import Connect, Connection, connected, last_entry, query
from ..errors import NotCommitted
from .arguments import DEAD_SHARE_OF_PATIENCE, Limits
from .outcome import CommitProgress
from .owners import Owners, announce, claim, not_replicated
from .primaries import Primaries
from .stalls import log
from .tables import Tables


@contextmanager
def guarded(
    sequencer: _Numbers,
    outcome: CommitProgress,
    connect: Connect,
    limits: Limits,
    *,
    local: Collection[str] | None,
    given: Connection | None,
) -> Iterator["TransactionGuard"]:
    """The guard of one transaction, on the ``given`` connection or on a new one."""
    deadline = time.monotonic() + limits.timeout
    node_id = outcome.node_id
    with outcome.reported(), not_nested(sequencer.path), ExitStack() as stack:
        with outcome.connecting():
            db = stack.enter_context(connected(connect, node_id, deadline, given=given))
        guard = TransactionGuard(Primaries(db, node_id, connect, sequencer, deadline), limits, local, outcome)
        with outcome.watching(db), closing(guard):
            guard.check()
            yield guard


class TransactionGuard:
    """Keeps the deadline of one transaction, runs its checks and words its errors. ``db`` is its connection."""

    def __init__(
        self, primaries: Primaries, limits: Limits, local: Collection[str] | None, outcome: CommitProgress
    ) -> None:
        self.db = primaries.db
        self._primaries = primaries
        self._node_id = primaries.node_id
        self._sequencer = primaries.sequencer
        self._deadline = primaries.deadline
        self._limits = limits
        self._outcome = outcome
        self._owners = Owners(self._sequencer, primaries.open, self._deadline)
        self._stalls = outcome.stalls
        self._listening = False
        self._taken_before = 0
        self._tables = Tables(primaries, local)

    def check(self) -> None:
        """Do all that can fail before a number is taken, because every later transaction will wait for that number."""
        self._start = self._primaries.begin(self._limits.idle_timeout)
        self._waits_for_zookeeper()
        check_sequencer(self._sequencer, self._node_id, self._start.last.zk_id, self.seconds_left())
        others = self._primaries.check_own(self._start)
        self._stalls.end_wait(self._outcome)
        self._tables.prepare(self._start.added_tables, others)

    def close(self) -> None:
        if self._outcome.number is not None:  # otherwise the error will name the wait
            self._stalls.end_wait(self._outcome)
        self._owners.close()

    def seconds_left(self) -> float:
        return max(self._deadline - time.monotonic(), 0.0)

    # Rule 1

    def before_taking(self, fill: Callable[["TransactionGuard", Row], None]) -> None:
        """Catch up with the numbers that others have taken, and show that this writer is about to own one."""
        self._waits_for_zookeeper()
        self._taken_before = self._sequencer.last(self.seconds_left())
        self._catch_up(fill)
        self._stalls.end_wait(self._outcome)
        announce(self.db, self._taken_before)
        self._waits_for_zookeeper()

    def after_taking(self, *numbers: int) -> None:
        """Show the other writers that the owner of ``numbers`` is alive."""
        self._stalls.end_wait(self._outcome)
        claim(self.db, self._taken_before, *numbers)

    def _waits_for_zookeeper(self) -> None:
        self._stalls.wait(self._outcome, "ZooKeeper", "it has not answered. Check that the client reaches a quorum")

    def _catch_up(self, fill: Callable[["TransactionGuard", Row], None]) -> None:
        """Wait while this primary lags. So a retry during an outage does not abandon one more number, either."""
        usual_age = min(self._limits.patience, self._limits.old_age)
        last = self._start.last
        while last.zk_id < self._taken_before:
            owner = self._sequencer.owner(last.zk_id + 1, self.seconds_left())
            if owner and owner.age < usual_age and self._start.receiving:
                return  # the entry is on its way, so this primary does not lag
            is_old = owner is None or owner.age > self._limits.old_age
            if self.waits_in_vain(last, self._limits.patience_when_old if is_old else None):
                fill(self, last)
            last = last_entry(self.db)

    # Rule 2

    def waits_in_vain(self, last: Row, patience: float | None = None) -> bool:
        """Wait for the entry after ``last``. True if the patience has run out, and False if it may have arrived."""
        self._waits_for_entry(last.zk_id + 1, "the cause is not known yet")
        if not self._listening:  # a writer that never waits does not pay for this
            query(self.db, "listen chain")
            self._listening = True
            return False
        patience = patience or self._limits.patience
        if self._owners.dead(last.zk_id + 1):
            patience *= DEAD_SHARE_OF_PATIENCE
        seconds = min(patience, self.seconds_left() - self._limits.margin)
        if seconds > 0 and list(self.db.notifies(timeout=seconds, stop_after=1)):
            return False
        self._check_time(last.zk_id + 1)
        self._waits_for_entry(last.zk_id + 1, "ZooKeeper has not named its owner yet")
        return True

    def _waits_for_entry(self, number: int, so_far: str) -> None:
        self._stalls.wait(self._outcome, f"entry {number}", so_far)

    @contextmanager
    def block(self, entry: Row) -> Iterator[None]:
        """Surrounds the user's statements, and then checks that they may commit."""
        self._owners.close()
        self._outcome.number = entry.zk_id
        self._note_block(entry.zk_id)
        # This is a savepoint, so psycopg.Rollback keeps the entry
        with self.db.transaction(), still_open(self.db, self._node_id), _own_adapters(self.db):
            yield
        self._prepare_commit()

    def _note_block(self, number: int) -> None:
        self._stalls.continues(self._outcome, number)

    def _prepare_commit(self) -> None:
        """Check that the written rows will replicate, and make the commit wait for the disk."""
        self._tables.check()
        self._outcome.prepare_commit(self.db)

    def too_late(self, number: int) -> NotCommitted:
        """The error for a writer whose ``number`` another writer has filled."""
        what = f"{self._node_id}: another writer has filled number {number}, because this one was too slow"
        return NotCommitted(f"{what}. Nothing was committed. Retry.")

    # Rule 4

    @contextmanager
    def connect_to_owner(self, entry: Row) -> Iterator[Connection]:
        """A connection to the owner's primary. The cause is recorded first, because an insert there may block."""
        self._waits_for_entry(entry.zk_id, f"its owner {entry.node_id} has not answered")
        with self._owners.primary(entry) as there:
            has_just_arrived = self._owners.cause == not_replicated(self._node_id)
            if self._owners.cause and not has_just_arrived:
                self._stalls.found_cause(self._outcome, self._owners.cause)
            yield there

    def note_filled(self, entry: Row, *more: Row) -> None:
        numbers = f"the numbers {entry.zk_id} to {more[-1].zk_id}" if more else f"number {entry.zk_id}"
        log.warning("%s has filled %s, which %s had left empty.", self._node_id, numbers, entry.node_id)
        if self._owners.cause and entry.node_id != self._node_id:
            self._stalls.found_cause(self._outcome, not_replicated(entry.node_id))

    def dead_after(self, entry: Row) -> list[Row]:
        """The entries that can be filled together with ``entry``, because their writers have died, too."""
        return self._owners.dead_after(entry)

    @contextmanager
    def owner_may_be_down(self, entry: Row) -> Iterator[None]:
        """Tolerate a failed fill of ``entry`` until the deadline, because the owner's primary may return by then."""
        try:
            yield
        except (psycopg.errors.QueryCanceled, psycopg.errors.LockNotAvailable):
            pass  # a timeout that connect() has set, so the owner has answered
        except psycopg.OperationalError as error:
            if self.seconds_left():  # otherwise this writer has cut the connection itself
                self._stalls.found_cause(self._outcome, f"its owner {entry.node_id} is not available ({error})")
        self._check_time(entry.zk_id)

    def note_no_owner(self, number: int) -> None:
        """Record that ZooKeeper lacks this number. Raise if the time is up."""
        cause = f"{self._sequencer.path} lacks this number: it was deleted, or another node there has used it up"
        self._waits_for_entry(number, cause)
        self._stalls.found_cause(self._outcome, cause)
        self._check_time(number)

    def _check_time(self, missing: int) -> None:
        """Raise `TimeoutError` if no time is left to wait for the entry ``missing``."""
        if self.seconds_left() <= self._limits.margin:
            raise TimeoutError(f"entry {missing} did not arrive in time")


@contextmanager
def _own_adapters(db: Connection) -> Iterator[None]:
    """Undo the adapters that a block registers. psycopg has no public way to do that."""
    kept = db.adapters
    db._adapters = AdaptersMap(kept)
    try:
        yield
    finally:
        db._adapters = kept
