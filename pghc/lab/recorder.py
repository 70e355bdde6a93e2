"""`History`: times a reader's own calls or transactions, from many threads, and hands them to `decide`."""

import threading
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from typing import Any, Literal

from pghc.cluster.faults import recent
from pghc.errors import BadInput
from pghc.lab.call_results import first_line, is_refusal, values_of, why_not_written
from pghc.lab.consistency import operations as limits
from pghc.lab.consistency.checker import with_final_reads
from pghc.lab.consistency.final_reads import check_finals
from pghc.lab.consistency.operations import WRITE, Kind, Op, Operation, Value, check_object, history_is_full, remedy_for
from pghc.lab.consistency.verdict import Failure
from pghc.lab.isolation.open_transactions import OpenTransaction, Transactions
from pghc.lab.isolation.refusals import checked_initial
from pghc.lab.isolation.transactions import Transaction
from pghc.lab.kept import Isolation, Kept, decide
from pghc.lab.transient_errors import is_transient


class History:
    """Your own transactions, or your reads and writes of one "list", "set" or "register". Many threads may record::

        history = History(initial={"n": 0})
        with history.transaction("Alice") as t, t.around(connection.transaction()):
            n = t.read("n", connection.execute("select n from counter").fetchone()[0])
            connection.execute("update counter set n = %s", [t.write("n", n + 1)])
        history.decide()

        history = History("set")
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

    def __init__(self, kind: Kind | Literal["transactions"] = "transactions", *, initial: Any = None) -> None:
        if kind == "transactions":
            initial = checked_initial(initial)
        else:
            check_object(kind, initial)
        self.kind = kind
        self.initial = initial
        self._transactions = Transactions()
        self._lock = threading.Lock()
        self._records: list[Operation | Failure] = []
        self._finals: list[Operation] = []
        self._operations = self._values = 0  # those that are judged, or are in flight

    def transaction(self, process: str, *, final: bool = False) -> AbstractContextManager[OpenTransaction]:
        """A ``with`` block for one attempt at a transaction. It gives an `OpenTransaction`, which you tell each step.

        An error that a fault can cause only ends the block, and so does kazoo's ``BadVersionError``. After a misuse,
        the history gives no verdict. ``final``: as for `read`. Such a transaction reads every key that was changed.
        """
        if self.kind != "transactions":
            raise BadInput(f"the history of a {self.kind} has no transactions", "Use `History(initial={...})`.")
        return self._transactions.transaction(process, final=final)

    def write(self, process: str, value: Value, call: Callable[[], object]) -> bool | None:
        """Time ``call()``, which commits one write of ``value``. True if it did, False if it failed, None if unknown.

        If ``call`` returns, the write is done, unless the result is False, or a cursor whose ``rowcount`` is 0. It has
        also failed if the server or the writer has refused it. After a timeout or a lost connection, it may have
        happened, or may still happen. A closed cursor, several results, an unfinished call and a returned error raise
        `BadInput`, and the write then counts as unknown.

        The write is judged as unconditional. To judge its condition, as of a compare-and-set, use `transaction`.
        """
        place, operation = self._begin(process, WRITE[self._object], (value,), call)
        try:
            result = call()
        except Exception as error:
            return self._end_with(error, place, operation)
        answered = operation._replace(answered=time.monotonic_ns())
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
            check_finals(len(self._finals) + 1)
        place, operation = self._begin(process, "read", (), call)
        try:
            values = values_of(call(), self._object)
            answered = self._checked(operation._replace(values=values, answered=time.monotonic_ns()))
            self._count_values(values)
        except Exception as error:
            self._end_with(error, place, operation)
            return None
        self._store(place, answered)
        if final:
            self._finals.append(answered)
        return values

    @property
    def operations(self) -> list[Operation]:
        """All that `decide` judges of one object: the answered reads, and the writes that may have happened."""
        return _judged(self._snapshot())

    @property
    def transactions(self) -> list[Transaction]:
        """All transactions so far, including failed ones. One that is in flight has an unknown outcome."""
        return self._transactions.snapshot()

    def decide(self) -> Any:
        """`pghc.decide` on all calls so far: an `Isolation` for transactions, and else a `Kept`.

        Raises `BadInput` if there is no read or no write to judge.
        """
        return self._decide_transactions() if self.kind == "transactions" else self._decide_object()

    def __repr__(self) -> str:
        if self.kind == "transactions":
            return f"<History: {len(self._transactions):,} transactions>"
        return f"<History of a {self.kind}: {len(self._records):,} operations>"

    @property
    def _object(self) -> Kind:
        if self.kind == "transactions":
            remedy = 'Use its method `transaction`, or name the kind of your object, as in `History("set")`.'
            raise BadInput("this history has transactions, and no single reads and writes", remedy)
        return self.kind

    def _decide_transactions(self) -> Isolation:
        transactions = self.transactions
        steps = {step.op for each in transactions if each.outcome == "committed" for step in each.steps}
        errors = [each.error for each in transactions if each.error]
        if "read" not in steps or steps == {"read"}:
            lacking = "write" if steps == {"read"} else "read"
            cause = f", and {len(errors):,} transactions have not, the first with “{errors[0]}”" if errors else ""
            raise BadInput(f"no {lacking} has committed{cause}", "Tell both the reads and the writes.")
        verdict = decide(transactions, "transactions", initial=self.initial)
        return replace(verdict, faults=_faults_during(transactions))

    def _decide_object(self) -> Kept:
        finals = self._finals.copy()
        records = self._snapshot()
        operations = _judged(records)
        failures = tuple(each for each in records if isinstance(each, Failure))
        for op in ("read", WRITE[self._object]):
            if not any(each.op == op for each in operations):
                errors = [each.error for each in failures if each.operation.op == op]
                cause = f", because each has failed, the first with “{errors[0]}”" if errors else ""
                raise BadInput(f"the history has no {op} to judge{cause}", "Record both reads and writes.")
        kept = with_final_reads(decide(operations, self._object, initial=self.initial), finals)
        faults = _faults_during([*operations, *(each.operation for each in failures)])
        return replace(kept, failures=failures, faults=faults)

    def _begin(self, process: str, op: Op, values: tuple[Value, ...], call: object) -> tuple[int, Operation]:
        """Record the request at once, because a read may show a write that is still in flight."""
        self._checked(Operation(process, op, values, 0, 0))
        if not callable(call):
            what = f"the {op} of {process} was not recorded, because it had ended before it could be timed"
            raise BadInput(what, "Pass a function, such as `lambda: connection.execute(...)`.")
        with self._lock:
            if self._operations >= limits.MOST_OPERATIONS:
                raise history_is_full(limits.MOST_OPERATIONS, "operations")
            self._operations += 1
            operation = Operation(process, op, values, time.monotonic_ns(), None)
            self._records.append(Failure(operation, "no answer", ""))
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
            self._store(place, Failure(operation, "no answer", first_line(error)))
        if not is_transient(error):
            raise error
        return False if has_failed else None

    def _checked(self, operation: Operation) -> Operation:
        if remedy := remedy_for(operation, self._object):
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
        elif each.outcome == "no answer" and each.operation.op != "read":
            operations.append(each.operation)
    return operations


def _faults_during(calls: Sequence[Operation | Transaction]) -> tuple[recent.RecentFault, ...]:
    return recent.between(min(each.invoked for each in calls), max(each.answered or each.invoked for each in calls))
