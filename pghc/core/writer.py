"""Rules 1, 2 and 4: take a number, wait for every transaction before it, write, and never leave the number empty.

The ``guard`` holds the transaction's connection, ``guard.db``. It also keeps the time, refuses mistakes and words the
errors. You need not read it to follow the rules.
"""

from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import KW_ONLY, dataclass

import psycopg

from ._guards.arguments import Limits, check_arguments
from ._guards.guard import TransactionGuard, guarded
from .chain import Row, following
from .connections import Connect, Connection, insert, last_entry
from .sequencer import Sequencer

__all__ = ["Writer"]

#: A wait gives up this much before the deadline, so that it can still name the missing entry.
MARGIN_SECONDS = 0.25


@dataclass(frozen=True)
class Writer:
    """Runs transactions on the primary ``node_id``, in one order with those of all other writers.

    ``connect(node_id)`` opens a new connection to any primary, and should set a ``connect_timeout``. Each transaction
    has its own connection, so threads can share a writer.
    """

    sequencer: Sequencer
    node_id: str
    connect: Connect
    _: KW_ONLY
    timeout: float = 30.0  # seconds for a transaction, from its first wait to its commit
    patience: float = 1.0  # seconds without a new entry, after which the next number counts as abandoned
    idle_timeout: float = 5.0  # seconds for which a transaction may pause between statements, while all regions wait
    local: Collection[str] | None = None  # the only tables that a block may write although they do not replicate

    def __post_init__(self) -> None:
        check_arguments(self.node_id, (self.timeout, self.patience, self.idle_timeout), self.local)

    @contextmanager
    def transaction(self, connection: Connection | None = None) -> Iterator[Connection]:
        """A transaction that sees all earlier ones of all regions. It commits at the end of the block.

        An exception of the block rolls it back and is raised as it is. `NotCommitted` and `MaybeCommitted` report
        faults, and `SetupError` reports a wrong set-up. An ORM passes its ``connection``, which the writer closes.
        """
        limits = self._limits()
        with guarded(self.sequencer, self.node_id, self.connect, limits, local=self.local, given=connection) as guard:
            number = self._take(guard)
            previous = self._wait(guard, number)
            with self._write(guard, following(previous, self.node_id)):
                yield guard.db

    def _take(self, guard: TransactionGuard) -> int:
        """Rule 1: take the next number from ZooKeeper."""
        guard.before_taking(self._fill)  # a primary that lags first catches up, because all would wait for it
        number = self.sequencer.take(self.node_id, guard.seconds_left())
        guard.after_taking(number)
        return number

    def _wait(self, guard: TransactionGuard, number: int) -> Row:
        """Rule 2, wait: the entry before ``number``, once it is on this primary with all earlier transactions."""
        while (last := last_entry(guard.db)).zk_id < number - 1:
            if guard.waits_in_vain(last):  # sleeps until schema.sql announces an entry, or the patience runs out
                self._fill(guard, last)  # rule 4
        if last.zk_id >= number:  # another writer has lost patience, and has filled this number
            raise guard.too_late(number)
        return last

    @contextmanager
    def _write(self, guard: TransactionGuard, entry: Row) -> Iterator[None]:
        """Rule 2, write: the entry is the first row of the transaction, so no region applies the changes without it."""
        try:
            with guard.db.transaction():
                if not insert(guard.db, entry):
                    raise guard.too_late(entry.zk_id)  # noqa: TRY301 (it must end the transaction)
                with guard.block(entry):
                    yield  # the user's statements
        except BaseException:
            with suppress(psycopg.Error):  # if this fails, too, a waiting writer fills the number
                insert(guard.db, entry)  # rule 4: the next transaction waits for this entry, unless it exists
            raise

    def _fill(self, guard: TransactionGuard, last: Row) -> None:
        """Rule 4: insert the entry after ``last`` alone, in place of its writer.

        A slow writer looks like a dead one, so both may insert the entry at once. Both do so at the owner's primary,
        whose primary key admits only one of them. If the slow writer loses, its whole transaction fails. So it is
        safe to fill a number too early, or several at once.
        """
        owner = self.sequencer.owner(last.zk_id + 1, guard.seconds_left())
        if owner is None:
            guard.note_no_owner(last.zk_id + 1)
            return
        entry = following(last, owner.node_id)
        with guard.owner_may_be_down(entry), guard.connect_to_owner(entry) as owners_primary:
            insert(owners_primary, entry, *guard.dead_after(entry))  # with those of other dead writers, for speed

    def _limits(self) -> Limits:
        return Limits(self.timeout, self.patience, self.idle_timeout, MARGIN_SECONDS)
