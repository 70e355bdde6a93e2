"""`History`: times a reader's own reads and writes, from many threads, and hands them to `decide`."""

import threading
import time
from collections.abc import Awaitable, Callable, Generator, Iterable, Mapping
from concurrent.futures import Future
from dataclasses import replace
from typing import Any

import psycopg
from kazoo.exceptions import BadVersionError, NodeExistsError, NoNodeError
from kazoo.interfaces import IAsyncResult
from psycopg.pq import TransactionStatus

from pghc.core import NotCommitted
from pghc.errors import BadInput, Conflict, Unavailable
from pghc.lab.consistency.operations import WRITE, Kind, Op, Operation, Value, check_object, remedy_for
from pghc.lab.consistency.verdict import Failure
from pghc.lab.kept import Kept, decide
from pghc.lab.transient_errors import is_transient

#: After these errors, nothing was written.
_REFUSALS = (NotCommitted, Unavailable, Conflict, BadVersionError, NodeExistsError, NoNodeError)
#: Postgres' classes of errors that can also follow a commit: connections, shutdowns, system and internal errors.
_DOUBTFUL_STATES = ("08", "57P", "58", "XX", "40003")
#: Iterating over these types does not give the values of a read.
_NOT_ROWS = (str, bytes, bytearray, memoryview, Mapping)


class History:
    """Your own reads and writes of one "list", "set" or "register". Many threads may record at once::

        history = History("set")
        history.write("Alice", 7, lambda: db["us-east"].execute("insert into seat values (7)"))
        history.read("Bob", lambda: db["eu-west"].execute("select id from seat"))
        history.decide()

    The object begins empty, or a register with the value ``initial``. A process has one call in flight at a time.
    An error that a fault can cause is only recorded, so that your experiment continues. Any other is also raised.

    Those of a fault are a lost connection or session, a timeout, psycopg's ``OperationalError``, `NotCommitted`,
    `MaybeCommitted`, `Unavailable` and `Indefinite`. If your function retries, its last attempt decides.
    """

    def __init__(self, kind: Kind, *, initial: Value | None = None) -> None:
        check_object(kind, initial)
        self.kind = kind
        self.initial = initial
        self._lock = threading.Lock()
        self._records: list[Operation | Failure] = []

    def write(self, process: str, value: Value, call: Callable[[], object]) -> bool | None:
        """Time ``call()``, which commits one write of ``value``. True if it did, False if it failed, None if unknown.

        A write has failed if the server or the writer has refused it, or if the cursor that ``call`` returns has
        changed no row. After a timeout or a lost connection, it may have happened, or may still happen.
        """
        place, operation = self._begin(process, WRITE[self.kind], (value,), call)
        try:
            result = call()
        except Exception as error:
            return self._end_with(error, place, operation)
        answered = operation._replace(answered=time.monotonic_ns())
        if isinstance(result, Awaitable | Generator | Future | IAsyncResult):
            what = f"{process} has not waited for the write of {value!r}, so its outcome is unknown"
            raise BadInput(what, f"Use a function that waits for its {type(result).__name__} before it returns.")
        if isinstance(result, psycopg.Cursor):
            if result.connection.info.transaction_status == TransactionStatus.INTRANS:
                what = f"{process} has not committed the write of {value!r}, so its outcome is unknown"
                raise BadInput(what, "Use autocommit, or a function that commits before it returns.")
            if result.statusmessage in ("INSERT 0 0", "UPDATE 0", "MERGE 0"):
                self._store(place, Failure(answered, "failed", "no row was changed"))
                return False
        self._store(place, answered)
        return True

    def read(self, process: str, call: Callable[[], object]) -> tuple[Value, ...] | None:
        """Time ``call()``, which reads the whole object. Returns the values, or None if the read got no result.

        ``call`` returns the values, or rows of one column, such as a cursor or a DataFrame. A list must be in the order
        in which the server has appended it. For a register, ``call`` may also return the value itself, or None.
        """
        place, operation = self._begin(process, "read", (), call)
        try:
            values = self._values_of(call())
        except Exception as error:
            self._end_with(error, place, operation)
            return None
        self._store(place, self._checked(operation._replace(values=values, answered=time.monotonic_ns())))
        return values

    @property
    def operations(self) -> list[Operation]:
        """All that `decide` judges: the reads that were answered, and the writes that may have happened."""
        return _judged(self._snapshot())

    def decide(self) -> Kept:
        """`pghc.decide` on all operations so far. Raises `BadInput` if there is no read or no write to judge."""
        records = self._snapshot()
        operations = _judged(records)
        failures = tuple(each for each in records if isinstance(each, Failure))
        for op in ("read", WRITE[self.kind]):
            if not any(each.op == op for each in operations):
                errors = [each.error for each in failures if each.operation.op == op]
                cause = f", because each has failed, the first with “{errors[0]}”" if errors else ""
                raise BadInput(f"the history has no {op} to judge{cause}", "Record both reads and writes.")
        return replace(decide(operations, self.kind, initial=self.initial), failures=failures)

    def __repr__(self) -> str:
        return f"<History of a {self.kind}: {len(self._records):,} operations>"

    def _begin(self, process: str, op: Op, values: tuple[Value, ...], call: object) -> tuple[int, Operation]:
        """Record the request at once, because a read may show a write that is still in flight."""
        if not callable(call):
            what = f"the {op} of {process} was not recorded, because it had ended before it could be timed"
            raise BadInput(what, "Pass a function, such as `lambda: connection.execute(...)`.")
        self._checked(Operation(process, op, values, 0, 0))
        with self._lock:
            operation = Operation(process, op, values, time.monotonic_ns(), None)
            self._records.append(Failure(operation, "no answer", ""))
            return len(self._records) - 1, operation

    def _end_with(self, error: Exception, place: int, operation: Operation) -> bool | None:
        """Record the error, and return what `write` does. Raises it unless a fault can have caused it."""
        first_line = str(error).partition("\n")[0]
        text = f"{type(error).__name__}: {first_line}"
        has_failed = _is_refusal(error)
        if has_failed:
            self._store(place, Failure(operation._replace(answered=time.monotonic_ns()), "failed", text))
        else:
            self._store(place, Failure(operation, "no answer", text))
        if not is_transient(error):
            raise error
        return False if has_failed else None

    def _values_of(self, result: object) -> tuple[Any, ...]:
        if hasattr(result, "itertuples"):  # a DataFrame would yield the names of its columns
            result = list(result.itertuples(index=False, name=None))
        elif hasattr(result, "tolist") and not isinstance(result, _NOT_ROWS):  # NumPy's numbers become Python's
            result = result.tolist()
        is_register = self.kind == "register"
        if is_register and (result is None or isinstance(result, str | int)):
            result = [result]
        is_unordered = isinstance(result, set | frozenset) and self.kind == "list"
        if not isinstance(result, Iterable) or isinstance(result, _NOT_ROWS) or is_unordered:
            what = f"a read of a {self.kind} has returned {result!r:.100}"
            raise BadInput(what, "Return a list of the values, or the cursor of a query with one column.")
        rows = result.fetchall() if isinstance(result, psycopg.Cursor) else result
        values = tuple([row[0] if isinstance(row, tuple) and len(row) == 1 else row for row in rows])
        if values and isinstance(values[0], tuple):
            raise BadInput(f"a read has returned rows of {len(values[0])} columns", "Select only the column of values.")
        return () if is_register and values == (None,) else values

    def _checked(self, operation: Operation) -> Operation:
        if remedy := remedy_for(operation, self.kind):
            what = f"the {operation.op} of {operation.process!r} with the values {operation.values!r:.100}"
            raise BadInput(f"{what} cannot be judged", remedy)
        return operation

    def _store(self, place: int, record: Operation | Failure) -> None:
        with self._lock:
            self._records[place] = record

    def _snapshot(self) -> list[Operation | Failure]:
        with self._lock:
            return self._records.copy()


def _is_refusal(error: Exception) -> bool:
    """Whether the error proves that nothing was written."""
    if isinstance(error, psycopg.Error):
        return bool(error.sqlstate and not error.sqlstate.startswith(_DOUBTFUL_STATES))
    return isinstance(error, _REFUSALS)


def _judged(records: Iterable[Operation | Failure]) -> list[Operation]:
    operations = []
    for each in records:
        if isinstance(each, Operation):
            operations.append(each)
        elif each.outcome == "no answer" and each.operation.op != "read":
            operations.append(each.operation)
    return operations
