"""`History`: times a reader's own calls or transactions, from many threads, and hands them to `decide`."""

import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from typing import Any, Literal, overload

from pghc.cluster.faults import recent
from pghc.errors import BadInput
from pghc.lab.call_results import first_line, is_refusal, values_of, why_not_written
from pghc.lab.consistency import operations as limits
from pghc.lab.consistency.final_reads import NO_FINAL_READ, check_finals
from pghc.lab.consistency.operations import (
    WRITE,
    FinalRead,
    Kind,
    Operation,
    Value,
    check_object,
    history_is_full,
    remedy_for,
)
from pghc.lab.consistency.verdict import Failure
from pghc.lab.isolation.refusals import checked_initial
from pghc.lab.isolation.transactions import Transaction
from pghc.lab.kept import Isolation, Kept, decide
from pghc.lab.open_transactions import OpenTransaction, Transactions
from pghc.lab.transient_errors import is_transient


class History(ABC):
    """Your own transactions, or your reads and writes of one "list", "set" or "register". Many threads may record::

        history = History(initial={"n": 0})  # a TransactionHistory
        with history.transaction("Alice") as t, t.around(connection.transaction()):
            n = t.read("n", connection.execute("select n from counter").fetchone()[0])
            connection.execute("update counter set n = %s", [t.write("n", n + 1)])
        history.decide()

        history = History("set")  # an ObjectHistory
        history.write("Alice", 7, lambda: db["us-east"].execute("insert into seat values (7)"))
        history.read("Bob", lambda: db["eu-west"].execute("select id from seat"))
        history.decide()

    ``initial``: the first values by key, or the first value of a register. All else begins empty, or as None.
    A process has one call in flight at a time. A call that would pass a limit of `pghc.decide` raises `BadInput`, and
    you can still judge the history.

    An error that a fault can cause is only recorded, so that your experiment continues. Any other is also raised.
    Those of a fault are a lost connection or session, a timeout, psycopg's ``OperationalError`` (which includes a
    serialization failure), `NotCommitted`, `MaybeCommitted`, `Unavailable` and `Indefinite`. If your function retries,
    its last attempt decides.
    """

    @overload
    def __new__(
        cls, kind: Literal["transactions"] = "transactions", *, initial: Mapping[Any, Any] | None = None
    ) -> TransactionHistory: ...
    @overload
    def __new__(cls, kind: Kind, *, initial: Value | None = None) -> ObjectHistory: ...
    def __new__(cls, kind: Kind | Literal["transactions"] = "transactions", *, initial: Any = None) -> History:  # noqa: PYI034  # it chooses a subclass
        recorder = TransactionHistory if kind == "transactions" else ObjectHistory
        return object.__new__(recorder if cls is History else cls)

    @abstractmethod
    def decide(self) -> Isolation | Kept:
        """`pghc.decide` on all calls so far: an `Isolation` for transactions, and else a `Kept`.

        The verdict is unknown if no write was acknowledged, or no read has succeeded, or none of the final reads that
        were tried. Raises `BadInput` if no call has failed, and yet the history has only reads or only writes.
        """

    def fault(self, name: str) -> AbstractContextManager[None]:
        """A ``with`` block for a fault of your own, such as a paused client, which the timeline shades and names."""
        return recent.noting(str(name))


class TransactionHistory(History):
    """What ``History()`` gives: a record of transactions over many keys."""

    def __init__(
        self, kind: Literal["transactions"] = "transactions", *, initial: Mapping[Any, Any] | None = None
    ) -> None:
        self.kind = kind
        self.initial = checked_initial(initial)
        self._transactions = Transactions()

    def transaction(self, process: str, *, final: bool = False) -> AbstractContextManager[OpenTransaction]:
        """A ``with`` block for one attempt at a transaction. It gives an `OpenTransaction`, which you tell each step.

        An error that a fault can cause only ends the block, and so does kazoo's ``BadVersionError``. After a misuse,
        the history gives no verdict. ``final``: as for `ObjectHistory.read`. Such a transaction reads every key that
        was changed.
        """
        return self._transactions.transaction(process, final=final)

    @property
    def transactions(self) -> list[Transaction]:
        """All transactions so far, including failed ones. One that is in flight has an unknown outcome."""
        return self._transactions.snapshot()

    def decide(self) -> Isolation:
        """Which isolation levels the transactions so far have kept. `History.decide` says when that is unknown."""
        transactions = self.transactions
        committed = [each for each in transactions if each.outcome == "committed"]
        ops = {step.op for each in committed for step in each.steps}
        doubt = _doubt(ops, len(committed), len(transactions))
        verdict = decide(transactions, "transactions", initial=self.initial)
        verdict = replace(verdict, faults=_faults_during(transactions, transactions))
        return verdict.in_doubt(doubt) if doubt else verdict

    def __repr__(self) -> str:
        return f"<History: {len(self._transactions):,} transactions>"


class ObjectHistory(History):
    """What ``History("set")`` gives: a record of single reads and writes of one "list", "set" or "register"."""

    def __init__(self, kind: Kind, *, initial: Value | None = None) -> None:
        check_object(kind, initial)
        self.kind = kind
        self.initial = initial
        self._lock = threading.Lock()
        self._records: list[Operation | Failure] = []
        self._operations = self._values = self._finals = 0  # the limits count only what is judged, or is in flight

    def write(self, process: str, value: Value, call: Callable[[], object]) -> bool | None:
        """Time ``call()``, which commits one write of ``value``. True if it did, False if it failed, None if unknown.

        The write is done if ``call`` returns True, None, psycopg's cursor with a changed row, or an answer of kazoo. It
        has failed after False, after a cursor whose ``rowcount`` is 0, and if the server or the writer has refused it.
        After a timeout or a lost connection, it may have happened, or may still happen. Any other result raises
        `BadInput`, and the write then counts as unknown. So do a closed cursor and one with several results.

        The write is judged as unconditional. To judge its condition, as of a compare-and-set, record transactions.
        """
        place, operation = self._begin(Operation(process, WRITE[self.kind], (value,), 0, 0), call)
        try:
            result = call()
        except Exception as error:
            return self._end_with(error, place, operation)
        answered = operation._replace(answered=time.monotonic_ns())
        self._store(place, Failure(operation, "unknown", "its result is unclear", answered.answered))
        failure = why_not_written(result, f"the write of {value!r} by {process}")
        self._store(place, Failure(answered, "failed", failure) if failure else answered)
        return not failure

    def read(self, process: str, call: Callable[[], object], *, final: bool = False) -> tuple[Value, ...] | None:
        """Time ``call()``, which reads the whole object. Returns the values, or None if the read got no result.

        ``call`` returns the values, or rows of one column, such as a cursor or a DataFrame. A list must be in the order
        in which the server has appended it. For a register, ``call`` may also return the value itself, or None.

        ``final=True`` tells that no further write will reach this server: the writers have stopped, the faults have
        ended, and replication has settled. An acknowledged write that the read lacks then counts as lost.
        """
        if final:
            check_finals(self._finals + 1)
        record = FinalRead if final else Operation
        place, operation = self._begin(record(process, "read", (), 0, 0), call)
        try:
            values = values_of(call(), self.kind)
            answered = self._checked(operation._replace(values=values, answered=time.monotonic_ns()))
            self._count_values(values)
        except Exception as error:
            self._end_with(error, place, operation)
            return None
        self._store(place, answered)
        if final:
            self._finals += 1
        return values

    @property
    def operations(self) -> list[Operation]:
        """All that `decide` judges of one object: the answered reads, and the writes that may have happened."""
        return _judged(self._snapshot())

    def decide(self) -> Kept:
        """Which consistency models the calls so far have kept. `History.decide` says when that is unknown."""
        records = self._snapshot()
        operations = _judged(records)
        failures = tuple(each for each in records if isinstance(each, Failure))
        committed = [each for each in records if isinstance(each, Operation)]
        doubt = _doubt({each.op for each in committed}, len(committed), len(records))
        if operations:
            kept = decide(operations, self.kind, initial=self.initial)
        else:
            kept = Kept((), {}, {}, kind=self.kind, initial=self.initial)
        calls = [*committed, *(each.operation for each in failures)]
        kept = replace(kept, failures=failures, faults=_faults_during(calls, failures))
        if doubt:
            return kept.in_doubt(doubt)
        if kept.loss is None and any(isinstance(each, FinalRead) for each in calls):
            return kept.in_doubt(NO_FINAL_READ)
        return kept

    def __repr__(self) -> str:
        return f"<History of a {self.kind}: {len(self._records):,} operations>"

    def _begin(self, request: Operation, call: object) -> tuple[int, Operation]:
        """Record the request at once, because a read may show a write that is still in flight."""
        self._checked(request)
        if not callable(call):
            what = (
                f"the {request.op} of {request.process} was not recorded, because it had ended before it could be timed"
            )
            raise BadInput(what, "Pass a function, such as `lambda: connection.execute(...)`.")
        with self._lock:
            if self._operations >= limits.MOST_OPERATIONS:
                raise history_is_full(limits.MOST_OPERATIONS, "operations")
            self._operations += 1
            operation = request._replace(invoked=time.monotonic_ns(), answered=None)
            self._records.append(Failure(operation, "unknown", ""))
            return len(self._records) - 1, operation

    def _count_values(self, values: Sequence[Value]) -> None:
        """Raise `BadInput` if the history has no room for these values."""
        with self._lock:
            if self._values + len(values) > limits.MOST_VALUES:
                raise history_is_full(limits.MOST_VALUES, "values")
            self._values += len(values)

    def _end_with(self, error: Exception, place: int, operation: Operation) -> bool | None:
        """Record the error, and return what `write` does. Raises it unless a fault can have caused it."""
        has_failed = is_refusal(error)
        if has_failed:
            self._store(place, Failure(operation._replace(answered=time.monotonic_ns()), "failed", first_line(error)))
        else:
            self._store(place, Failure(operation, "unknown", first_line(error), time.monotonic_ns()))
        if not is_transient(error):
            raise error
        return False if has_failed else None

    def _checked(self, operation: Operation) -> Operation:
        if remedy := remedy_for(operation, self.kind):
            what = f"the {operation.op} of {operation.process!r} with the values {operation.values!r:.100}"
            raise BadInput(f"{what} cannot be judged", remedy)
        return operation

    def _store(self, place: int, record: Operation | Failure) -> None:
        with self._lock:
            self._records[place] = record
            if not _judged([record]):
                self._operations -= 1

    def _snapshot(self) -> list[Operation | Failure]:
        with self._lock:
            return self._records.copy()


def _judged(records: Iterable[Operation | Failure]) -> list[Operation]:
    operations = []
    for each in records:
        if isinstance(each, Operation):
            operations.append(each)
        elif each.outcome == "unknown" and each.operation.op != "read":
            operations.append(each.operation)
    return operations


def _doubt(ops: Collection[str], committed: int, calls: int) -> str:
    """Why a history proves nothing if only these ``ops`` have committed, or empty. Raises `BadInput` if none failed."""
    has_read = "read" in ops
    if has_read and len(ops) > 1:
        return ""
    if committed == calls:
        raise BadInput(f"the history has no {'write' if has_read else 'read'} to judge", "Record reads and writes.")
    if has_read:
        return "no write was acknowledged"
    return "no read has succeeded" if committed else "nothing has committed"


def _faults_during(
    calls: Sequence[Operation | Transaction], abandoned: Iterable[Failure | Transaction]
) -> tuple[recent.RecentFault, ...]:
    ends = [each.answered or each.invoked for each in calls] + [each.abandoned or 0 for each in abandoned]
    return recent.between(min(each.invoked for each in calls), max(ends))
