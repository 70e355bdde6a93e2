"""The one helper of ``writer.py``. It keeps the time of a transaction, and calls the other guards at their moments."""

import time
from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager, closing, contextmanager

import psycopg

from ..chain import Row
from ..checks import _Numbers, check_sequencer, not_nested, still_open
from ..connections import Connect, Connection, connected, last_entry, query
from ..errors import NotCommitted
from .arguments import DEAD_SHARE_OF_PATIENCE, Limits
from .outcome import CommitProgress
from .owners import Owners, announce, claim
from .primaries import Primaries
from .tables import Tables


@contextmanager
def guarded(
    sequencer: _Numbers,
    node_id: str,
    connect: Connect,
    limits: Limits,
    *,
    local: Collection[str] | None,
    given: Connection | None,
) -> Iterator["TransactionGuard"]:
    """The guard of one transaction, on the ``given`` connection or on a new one."""
    deadline = time.monotonic() + limits.timeout
    outcome = CommitProgress(node_id)
    with (
        outcome.reported(),
        not_nested(sequencer.path),
        connected(connect, node_id, deadline, given=given) as db,
        outcome.watching(db),
        closing(
            TransactionGuard(Primaries(db, node_id, connect, sequencer, deadline), limits, local, outcome)
        ) as guard,
    ):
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
        self._hints: dict[int, str] = {}  # why each entry may be missing, for the message of a timeout
        self._listening = False
        self._taken_before = 0
        self._tables = Tables(primaries, local)

    def check(self) -> None:
        """Do all that can fail before a number is taken, because every later transaction will wait for that number."""
        self._start = self._primaries.begin(self._limits.idle_timeout)
        check_sequencer(self._sequencer, self._node_id, self._start.last.zk_id, self.seconds_left())
        others = self._primaries.check_own(self._start)
        self._tables.prepare(self._start.added_tables, others)

    def close(self) -> None:
        self._owners.close()

    def seconds_left(self) -> float:
        return max(self._deadline - time.monotonic(), 0.0)

    # Rule 1

    def before_taking(self, fill: Callable[["TransactionGuard", Row], None]) -> None:
        """Catch up with the numbers that others have taken, and show that this writer is about to own one."""
        self._taken_before = self._sequencer.last(self.seconds_left())
        self._catch_up(fill)
        announce(self.db, self._taken_before)

    def after_taking(self, *numbers: int) -> None:
        """Show the other writers that the owner of ``numbers`` is alive."""
        claim(self.db, self._taken_before, *numbers)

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
        return True

    @contextmanager
    def block(self, entry: Row) -> Iterator[None]:
        """Surrounds the user's statements, and then checks that they may commit."""
        self._owners.close()
        self._outcome.number = entry.zk_id
        with self.db.transaction(), still_open(self.db, self._node_id):  # a savepoint: psycopg.Rollback keeps the entry
            yield
        self._prepare_commit()

    def _prepare_commit(self) -> None:
        """Check that the written rows will replicate, and make the commit wait for the disk."""
        self._tables.check()
        self._outcome.prepare_commit(self.db)

    def too_late(self, number: int) -> NotCommitted:
        """The error for a writer whose ``number`` another writer has filled."""
        what = f"{self._node_id}: another writer has filled number {number}, because this one was too slow"
        return NotCommitted(f"{what}. Nothing was committed. Retry.")

    # Rule 4

    def connect_to_owner(self, entry: Row) -> AbstractContextManager[Connection]:
        return self._owners.primary(entry)

    def dead_after(self, entry: Row) -> list[Row]:
        """The entries that can be filled together with ``entry``, because their writers have died, too."""
        return self._owners.dead_after(entry)

    @contextmanager
    def owner_may_be_down(self, entry: Row) -> Iterator[None]:
        """Tolerate a failed fill of ``entry`` until the deadline, because the owner's primary may return by then."""
        hint = f"check_setup() tells whether {entry.node_id} replicates to and from {self._node_id}"
        try:
            yield
        except psycopg.OperationalError as error:
            if self.seconds_left():  # otherwise this writer has cut the connection itself
                hint = f"its owner {entry.node_id} is not available: {error}"
        self._hints[entry.zk_id] = hint
        self._check_time(entry.zk_id)

    def note_no_owner(self, number: int) -> None:
        """Record for the timeout's message that ZooKeeper lacks this number. Raise if the time is up."""
        path = self._sequencer.path
        self._hints[number] = f"{path} lacks this number: it was deleted, or another node there has used it up"
        self._check_time(number)

    def _check_time(self, missing: int) -> None:
        """Raise `TimeoutError` if no time is left to wait for the entry ``missing``."""
        if self.seconds_left() <= self._limits.margin:
            hint = self._hints.get(missing, "other transactions took too long")
            raise TimeoutError(f"entry {missing} did not arrive in time ({hint})")
