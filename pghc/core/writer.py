"""Rules 2 and 4: take a number, wait for every transaction before it, write, and never leave the number empty."""

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import KW_ONLY, dataclass

import psycopg

from .chain import NODE_ID, Row, following
from .checks import check_sequencer, not_nested, still_open
from .connections import Connect, Connection, connected, insert, last_entry, name_of, query
from .errors import MaybeCommitted, NotCommitted, SetupError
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

    def __post_init__(self) -> None:
        if not NODE_ID.fullmatch(self.node_id):
            raise SetupError(f"The node_id {self.node_id!r} is not valid. Use a name that matches {NODE_ID.pattern}.")
        if not all(0.001 <= seconds <= 86_400 for seconds in (self.timeout, self.patience, self.idle_timeout)):
            raise SetupError("A limit is out of range. Use 0.001 to 86,400 s for timeout, patience and idle_timeout.")

    @contextmanager
    def transaction(self) -> Iterator[Connection]:
        """A transaction that sees all earlier ones of all regions. It commits at the end of the block.

        An exception of the block rolls it back and is raised as it is. `NotCommitted` and `MaybeCommitted` report
        faults, and `SetupError` reports a wrong set-up.
        """
        deadline = time.monotonic() + self.timeout
        with not_nested(self.sequencer.path), ExitStack() as stack:
            try:
                db = stack.enter_context(connected(self.connect, self.node_id, deadline))
                self._prepare(db, deadline)
                self._clear_backlog(db, deadline - self.timeout / 2)
                number = self.sequencer.take(self.node_id, _left(deadline))
                previous = self._wait(db, number, deadline)
            except (TimeoutError, psycopg.OperationalError) as error:
                raise NotCommitted(f"{self.node_id}: {error}. Nothing was committed. Retry later.") from error
            with self._write(db, following(previous, self.node_id)):
                yield db

    def _wait(self, db: Connection, number: int, deadline: float) -> Row:
        """Rule 2: the entry before ``number``, once it is on this primary with its transaction and all earlier ones."""
        hint = "other transactions took too long"
        while (last := last_entry(db)).zk_id < number - 1:
            if not self._notified(db, deadline):
                _check_time(deadline, last, hint)
                hint = self._fill(db, last, deadline)
                _check_time(deadline, last, hint)
        if last.zk_id >= number:
            raise self._too_late(number)
        return last

    @contextmanager
    def _write(self, db: Connection, entry: Row) -> Iterator[None]:
        """Rule 2: the entry is the first row of the transaction, so no region applies the changes without it."""
        committing = False
        try:
            with db.transaction():
                if not insert(db, entry):
                    raise self._too_late(entry.zk_id)  # noqa: TRY301 (it must end the transaction)
                with db.transaction(), still_open(db, self.node_id):  # a savepoint: psycopg.Rollback keeps the entry
                    yield
                committing = True
        except BaseException as error:
            with suppress(psycopg.Error):  # if this fails, a waiting writer fills the number
                insert(db, entry)  # rule 4: the next transaction waits for this entry
            if not (db.closed and isinstance(error, psycopg.Error | psycopg.Rollback)):
                raise  # the server has rolled back, or the exception is the user's own
            what = f"{self.node_id}: the connection ended or timed out in transaction {entry.zk_id} ({error})"
            if committing:
                raise MaybeCommitted(f"{what}. It may have committed. Retry only if it is idempotent.") from error
            raise NotCommitted(f"{what}. Nothing was committed. Retry.") from error

    def _fill(self, db: Connection, last: Row, deadline: float) -> str:
        """Rule 4: insert the entry after ``last`` alone, in place of its writer. Returns a hint for a later time-out.

        A slow writer looks like a dead one, so both may insert the entry at once. Both do so at the owner's primary,
        whose primary key admits only one of them. If the slow writer loses, its whole transaction fails.
        """
        owner = self.sequencer.owner(last.zk_id + 1, _left(deadline))
        if owner is None:
            return f"{self.sequencer.path} lacks this number: it was deleted, or the path belongs to another chain"
        try:
            with connected(self.connect, owner.node_id, deadline) as there:
                if owner.node_id != self.node_id and name_of(there) == name_of(db):
                    what = f"connect() leads {self.node_id} and {owner.node_id} to {name_of(db)}"
                    raise SetupError(f"{what}. Nothing was committed. Lead each node_id to its own primary.")
                insert(there, following(last, owner.node_id))
        except psycopg.OperationalError as error:
            if _left(deadline):
                return f"its owner {owner.node_id} is not available: {error}"
        return f"see whether {owner.node_id} runs, and replicates the table chain to and from {self.node_id}"

    def _clear_backlog(self, db: Connection, deadline: float) -> None:
        """Take no number while an old one is empty: fill those first, without patience.

        Otherwise each retry during an outage would abandon one more number, faster than they are filled afterwards.
        This step gets half of the time-out. So a writer that has timed out leaves a number of at least that age.
        """
        taken = self.sequencer.last(_left(deadline))
        while (last := last_entry(db)).zk_id < taken:
            owner = self.sequencer.owner(last.zk_id + 1, _left(deadline))
            if owner and owner.age < self.timeout / 2:
                break
            hint = self._fill(db, last, deadline)
            self._notified(db, deadline)
            _check_time(deadline, last, hint)

    def _prepare(self, db: Connection, deadline: float) -> None:
        """Do all that can fail before a number is taken, because every later transaction will wait for that number."""
        check_sequencer(self.sequencer, self.node_id, last_entry(db).zk_id, _left(deadline))
        db.execute("listen chain")
        # The server must end the transaction of a paused or dead client, because its entry would block rule 4
        query(db, "select set_config('idle_in_transaction_session_timeout', %s, false)", f"{self.idle_timeout:f}s")

    def _notified(self, db: Connection, deadline: float) -> bool:
        """Whether a new entry is announced within ``patience``."""
        seconds = min(self.patience, _left(deadline - MARGIN_SECONDS))
        return seconds > 0 and bool(list(db.notifies(timeout=seconds, stop_after=1)))

    def _too_late(self, number: int) -> NotCommitted:
        what = f"{self.node_id}: another writer has filled number {number}, because this one was too slow"
        return NotCommitted(f"{what}. Nothing was committed. Retry.")


def _check_time(deadline: float, last: Row, hint: str) -> None:
    if not _left(deadline - MARGIN_SECONDS):
        raise TimeoutError(f"entry {last.zk_id + 1} did not arrive in time ({hint})")


def _left(deadline: float) -> float:
    return max(deadline - time.monotonic(), 0.0)
