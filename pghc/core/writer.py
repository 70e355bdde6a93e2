"""Rules 1, 2 and 4: take a number, wait for every transaction before it, write, and never leave the number empty.

The ``guard`` holds the transaction's connection, ``guard.db``. It also keeps the time, refuses mistakes and words the
errors. You need not read it to follow the rules.
"""

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import KW_ONLY, dataclass, field
from functools import cached_property

import psycopg

from .chain import Row, successor
from .connections import insert, last_entry
from .guards.awaiting import in_own_thread
from .guards.guard import Guards, TransactionGuard
from .sequencer import Sequencer
from .support.opening import Connect, Connection

#: A wait gives up this much before the deadline, so that it can still name the missing entry.
MARGIN_SECONDS = 0.25


@dataclass(frozen=True)
class Writer:
    """Runs transactions on the primary ``node_id``, in one order with those of all other writers.

    Each transaction has its own connection, so threads can share a writer.

    - ``sequencer``: gives out the numbers. All writers of a chain must use the same path.
    - ``node_id``: the name under which `approve_setup` has approved the primary.
    - ``connect(node_id)``: opens a new connection to any primary. It should set a ``connect_timeout``.
    - ``timeout``: seconds for a transaction, from its first wait until a second server has it.
    - ``patience``: seconds without a new entry, after which the next number counts as abandoned.
    - ``idle_timeout``: seconds for which a transaction may pause between statements, while all regions wait.
    - ``local``: tables and sequences of this region alone. A block may change no others that would not replicate.
    """

    sequencer: Sequencer
    node_id: str
    connect: Connect = field(repr=False)  # its text may show a password
    _: KW_ONLY
    timeout: float = 30.0
    patience: float = 1.0
    idle_timeout: float = 5.0
    local: Collection[str] | None = None

    def __post_init__(self) -> None:
        self._guards.check_arguments()

    @contextmanager
    def transaction(self, connection: Connection | None = None) -> Iterator[Connection]:
        """A transaction that sees all earlier ones of all regions. It commits at the end of the block.

        It then waits for a second server to flush it, so that it survives a lost disk. The next one need not wait.
        An exception of the block rolls it back and is raised as it is. `NotCommitted` and `MaybeCommitted` report
        faults, and `SetupError` reports a wrong set-up. The writer uses and closes a given ``connection``.
        """
        with self._guards.transaction(connection) as guard:
            number = self._take(guard)
            previous = self._wait(guard, number)
            with guard.second_copy(), self._write(guard, successor(previous, self.node_id)):
                yield guard.db

    async def run[Result](self, function: Callable[[Connection], Result]) -> Result:
        """For asyncio: call the plain ``function(connection)`` in a `transaction`, and return its result.

        If a cancellation reaches this call before the function returns, nothing commits. After that, it may.
        """
        return await in_own_thread(self.node_id, self.transaction(), function)

    def _take(self, guard: TransactionGuard) -> int:
        """Rule 1: take the next number from ZooKeeper."""
        self._catch_up(guard)
        guard.announce()  # this and claim() show the other writers that the number's writer is alive
        number = self.sequencer.take(self.node_id, guard.seconds_left())
        guard.claim(number)
        return number

    def _catch_up(self, guard: TransactionGuard) -> None:
        """Wait as in rule 2 while this primary lags. If it took a number now, all regions would wait for it."""
        with guard.catching_up() as last:
            while guard.lags(last):
                if not guard.wait_for_entry(last.zk_id + 1):
                    self._fill(guard, last)
                last = last_entry(guard.db)

    def _wait(self, guard: TransactionGuard, number: int) -> Row:
        """Rule 2, wait: the entry before ``number``, once it is on this primary with all earlier transactions."""
        while (last := last_entry(guard.db)).zk_id < number - 1:
            if not guard.wait_for_entry(last.zk_id + 1):  # until schema.sql announces it, or the patience runs out
                self._fill(guard, last)  # rule 4
        if last.zk_id >= number:  # another writer has lost patience, and has filled this number
            raise guard.too_late(number)
        return last

    @contextmanager
    def _write(self, guard: TransactionGuard, entry: Row) -> Iterator[None]:
        """Rule 2, write: the entry is the first row of the transaction, so no region applies the changes without it."""
        try:
            with guard.transaction():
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
        entry = successor(last, owner.node_id)
        with guard.owner_may_be_down(entry), guard.connect_to_owner(entry) as owners_primary:
            more = guard.dead_after(entry)  # the entries of other dead writers, for speed
            if insert(owners_primary, entry, *more):
                guard.note_filled(entry, *more)

    @cached_property
    def _guards(self) -> Guards:
        return Guards(self, MARGIN_SECONDS)
