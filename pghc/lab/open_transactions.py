"""Records a transaction while it runs. It has failed until its commit begins, and is unknown until that returns."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Literal

import psycopg
from kazoo.exceptions import BadVersionError
from psycopg.pq import TransactionStatus

from pghc.errors import BadInput
from pghc.lab.call_results import first_line, is_refusal, said
from pghc.lab.consistency.operations import are_names
from pghc.lab.consistency.outcomes import Outcome
from pghc.lab.consistency.values import frozen
from pghc.lab.isolation.refusals import Size, two_at_once
from pghc.lab.isolation.transactions import Step, Transaction
from pghc.lab.transient_errors import is_transient


class Transactions:
    """The transactions of one `History`. After a misuse the record may be untrue, so it is no longer handed out."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.size = Size()
        self._all: list[OpenTransaction] = []
        self._busy: set[str] = set()
        self._misuse: BadInput | None = None

    def __len__(self) -> int:
        return len(self._all)

    @contextmanager
    def transaction(self, process: str, *, final: bool) -> Iterator[OpenTransaction]:
        """See `pghc.TransactionHistory.transaction`."""
        if not are_names([process]):
            raise self.misuse(BadInput(f"{process!r:.100} is not the name of a process", "Name it by a string."))
        with self.lock:
            if process in self._busy:
                raise self.misuse(two_at_once(process))
            self.size.add_transaction(final=final)
            self._busy.add(process)
            self._all.append(transaction := OpenTransaction(self, process, final=final))
        try:
            yield transaction
        except BaseException as error:
            transaction._end_block(error)  # noqa: SLF001  # not for users
            if not (is_transient(error) or isinstance(error, BadVersionError)):
                raise
        else:
            transaction._end_block(None)  # noqa: SLF001
        finally:
            with self.lock:
                self._busy.remove(process)
                if transaction.outcome == "failed":
                    self.size.note_failure()
                if final and transaction.outcome != "committed":
                    self.size.note_failed_final()

    def misuse(self, refusal: BadInput) -> BadInput:
        """Remember the refusal, and return it."""
        self._misuse = self._misuse or refusal
        return refusal

    def snapshot(self) -> list[Transaction]:
        """All transactions so far. Raises `BadInput` after a misuse."""
        if misuse := self._misuse:
            raise BadInput(
                f"this history cannot be judged, because {misuse.what}", f"{misuse.remedy} Then record a new one."
            )
        with self.lock:
            return [each.record for each in self._all]


class OpenTransaction:
    """What `TransactionHistory.transaction` gives its block. Tell it each read and write, and let it see the commit.

    Only what you tell is judged. So also tell a row that you have looked for in vain: ``t.read("seat 7", None)``.
    For ``set n = n + 1``, add ``returning n``, and tell both a read and a write. Tell no write that a savepoint undoes.
    """

    def __init__(self, history: Transactions, process: str, *, final: bool) -> None:
        self._history = history
        self._steps: list[Step] = []
        self._is_open = True  # whether it still accepts reads and writes
        self._has_commit = False  # whether `around` or `commit` has been called
        self._record = Transaction(process, (), time.monotonic_ns(), None, "unknown", "it has not ended", final)

    def read[V](self, key: object, value: V) -> V:
        """Tell that the transaction has found this value, or None for an absent key. Returns the value.

        For a key that gets appends, it is the list of all values, in the order in which the server has appended them.
        """
        self._tell("read", key, value)
        return value

    def write[V](self, key: object, value: V) -> V:
        """Tell that the transaction gives the key this value, or None if it deletes it. Returns the value."""
        self._tell("write", key, value)
        return value

    def append[V](self, key: object, value: V) -> V:
        """Tell that the transaction appends this value, which the list has never had. Returns the value."""
        self._tell("append", key, value)
        return value

    @contextmanager
    def around(self, transaction: AbstractContextManager[Any]) -> Iterator[psycopg.Connection[Any]]:
        """Enter ``connection.transaction()`` or ``writer.transaction()``, watch its commit, and give its connection.

        To roll back, raise ``psycopg.Rollback`` in the block. Catch no error of Postgres there, and run no COMMIT.
        """
        self._begin_commit_once()
        if not isinstance(transaction, AbstractContextManager):
            raise self._misuse(f"has passed {transaction!r:.100} to `around`", "Pass `connection.transaction()`.")
        try:
            with transaction as given:
                connection = self._connection_of(given)
                yield connection
                self._check_uncommitted(connection)
                self._is_open = False
        except psycopg.Rollback:  # a writer passes it on
            pass
        except BaseException as error:
            self._end_with(error)
            raise
        if self._is_open:
            self._end("failed", "it was rolled back")
        else:
            self._end("committed")

    def commit(self, call: Callable[[], bool]) -> bool:
        """Time ``call()``, which commits the recorded writes and returns True, or does nothing and returns False.

        This is for a single statement in autocommit, and for any other client. Returns what ``call`` does. The history
        believes it, so it must wait for the commit.
        """
        self._begin_commit_once()
        given: object = call  # a user's, of any type
        if not callable(given):
            remedy = "Pass a function, such as `lambda: connection.execute(...).rowcount == 1`."
            raise self._misuse("has committed before the history could see it", remedy)
        self._is_open = False
        try:
            result = call()
        except BaseException as error:
            self._end_with(error)
            raise
        done = said(result)
        if done is None:
            remedy = "Return True or False, such as `cursor.rowcount == 1`."
            raise self._misuse(f"has a commit that returned {result!r:.100}", remedy)
        if done:
            self._end("committed")
        else:
            self._end("failed", "its function returned False")
        return done

    @property
    def outcome(self) -> Outcome:
        """After the block: "committed", "failed" or "unknown". Retry a transaction only if it has failed."""
        return self._record.outcome

    @property
    def record(self) -> Transaction:
        """The transaction as `decide` gets it."""
        return self._record._replace(steps=tuple(self._steps))

    def _tell(self, op: Literal["read", "write", "append"], key: object, value: object) -> None:
        if not self._is_open:
            raise self._misuse(f"has told a {op} after the commit began", "Tell all reads and writes before it.")
        if self._record.final and op != "read":
            raise self._misuse("has changed a key in a final read", "Use final=True only for reads.")
        try:
            step = Step(op, frozen(key), frozen(value))
        except BadInput as refusal:
            raise self._history.misuse(refusal) from None
        with self._history.lock:
            self._history.size.add_steps([step])
            self._steps.append(step)

    def _begin_commit_once(self) -> None:
        if self._has_commit or not self._is_open:
            raise self._misuse("has a second commit in one transaction", "Record each attempt as a transaction.")
        self._has_commit = True

    def _connection_of(self, given: object) -> psycopg.Connection[Any]:
        if isinstance(given, psycopg.Transaction):
            if given.savepoint_name or given.force_rollback:
                remedy = "Use a connection in autocommit that is in no other transaction."
                raise self._misuse("has a block that does not commit at its end", remedy)
            return given.connection
        if not isinstance(given, psycopg.Connection):
            remedy = "Pass `connection.transaction()` or `writer.transaction()`. For other clients, use `commit`."
            raise self._misuse(f"has passed a {type(given).__name__} to `around`", remedy)
        return given

    def _check_uncommitted(self, connection: psycopg.Connection[Any]) -> None:
        """After a caught error, Postgres would answer the COMMIT with a silent rollback."""
        if connection.info.transaction_status != TransactionStatus.INTRANS:
            remedy = "Catch no error of Postgres in the block, and run no COMMIT or ROLLBACK there."
            raise self._misuse("has a transaction that ended before its block", remedy)

    def _end_with(self, error: BaseException) -> None:
        self._end("failed" if self._is_open or is_refusal(error) else "unknown", first_line(error))

    def _end_block(self, error: BaseException | None) -> None:
        """Without a commit, a transaction that only reads ends with its block."""
        if not self._is_open:
            return
        if error:
            self._end_with(error)
        elif self._has_commit or any(step.op != "read" for step in self._steps):
            self._is_open = False
            raise self._misuse("has a commit that the history did not see", "Use `t.around(...)` or `t.commit(...)`.")
        else:
            self._end("committed")

    def _end(self, outcome: Outcome, error: str = "") -> None:
        self._is_open = False
        now = time.monotonic_ns()
        answered, abandoned = (None, now) if outcome == "unknown" else (now, None)
        with self._history.lock:
            self._record = self._record._replace(answered=answered, outcome=outcome, error=error, abandoned=abandoned)

    def _misuse(self, what: str, remedy: str) -> BadInput:
        return self._history.misuse(BadInput(f"{self._record.process} {what}", remedy))
