"""Which histories of transactions can be judged. A mistake in a record is refused, and not blamed on a server."""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import Any

from pghc.errors import BadInput
from pghc.lab.consistency.final_reads import check_finals
from pghc.lab.consistency.operations import MOST_OPERATIONS, MOST_VALUES, are_names, history_is_full, is_time
from pghc.lab.consistency.outcomes import OUTCOMES
from pghc.lab.consistency.values import as_text, frozen
from pghc.lab.isolation.transactions import Step, Transaction, Values, shown, shown_key

#: Limits for the steps of all transactions together, and for the transactions, including failed ones.
MOST_STEPS_TOLD, MOST_ATTEMPTS = 1_000_000, 500_000


def checked_initial(initial: object) -> Values:
    """A copy of the first values. Raises `BadInput`."""
    if initial is None:
        return {}
    if not isinstance(initial, Mapping):
        raise BadInput(f"initial={initial!r:.100} names no keys", 'Give the first values by key, as in {"n": 0}.')
    return {frozen(key): frozen(value) for key, value in initial.items()}


def checked(transactions: Iterable[Transaction], initial: Values) -> tuple[Transaction, ...]:
    """The transactions in the order in which they began. Raises `BadInput` unless they can be judged."""
    if not isinstance(transactions, Iterable):
        raise BadInput(f"{transactions!r:.100} is not a list of transactions", "For a History, call its method decide.")
    found = []
    size = Size()
    for each in map(_copy_of, transactions):
        size.add_transaction(has_failed=each.outcome == "failed", final=each.final and each.outcome == "committed")
        size.add_steps(each.steps)
        found.append(each)
    if not found:
        raise BadInput("the history has no transaction", "Give at least one. A generator can be read only once.")
    found.sort(key=lambda each: (each.invoked, each.invoked if each.answered is None else each.answered))
    _check_processes(found)
    _check_keys(found, initial)
    writes = _Writes(found, initial)
    return tuple(writes.checked(n, each) for n, each in enumerate(found))


class Size:
    """Counts what a history holds, and raises `BadInput` before it passes a limit."""

    def __init__(self) -> None:
        self._attempts = self._failed = self._finals = self._steps = self._values = 0

    def add_transaction(self, *, has_failed: bool = False, final: bool = False) -> None:
        if final:
            check_finals(self._finals + 1)
        if self._attempts == MOST_ATTEMPTS:
            raise history_is_full(MOST_ATTEMPTS, "transactions")
        if self._attempts - self._failed == MOST_OPERATIONS and not has_failed:
            raise history_is_full(MOST_OPERATIONS, "transactions that have not failed")
        self._attempts += 1
        if final:
            self._finals += 1
        if has_failed:
            self.note_failure()

    def note_failure(self) -> None:
        self._failed += 1

    def note_failed_final(self) -> None:
        self._finals -= 1

    def add_steps(self, steps: Sequence[Step]) -> None:
        values = sum([step.size for step in steps])
        if self._steps + len(steps) > MOST_STEPS_TOLD:
            raise history_is_full(MOST_STEPS_TOLD, "reads and writes")
        if self._values + values > MOST_VALUES:
            raise history_is_full(MOST_VALUES, "values")
        self._steps += len(steps)
        self._values += values


def _copy_of(given: object) -> Transaction:
    if remedy := _remedy_for(given):
        raise BadInput(f"{given!r:.200} cannot be judged", remedy)
    assert isinstance(given, Transaction)
    return given._replace(steps=tuple([Step(op, frozen(key), frozen(value)) for op, key, value in given.steps]))


def _remedy_for(transaction: object) -> str:
    """How to correct a malformed transaction. Empty for any other."""
    if not isinstance(transaction, Transaction):
        return "Give each as Transaction(process, steps, invoked, answered, outcome)."
    fields: Sequence[Any] = transaction  # a user's, of any type
    process, steps, invoked, answered, outcome, _, final, abandoned = fields
    if not are_names([process]):
        return "Name its process by a string."
    if not isinstance(steps, tuple | list) or not all(map(_is_step, steps)):
        return 'Give its steps as a list of triples, such as [("read", "n", 0), ("write", "n", 1)].'
    if outcome not in OUTCOMES:
        return 'Its outcome must be "committed", "failed" or "unknown".'
    if not is_time(invoked) or not (answered is None if outcome == "unknown" else is_time(answered)):
        return 'Give its times as finite numbers. If the outcome is "unknown", answered is None instead of a time.'
    if answered is not None and answered < invoked:
        return "It is answered before it is invoked. Take all times from one clock."
    if abandoned is not None and not (is_time(abandoned) and abandoned >= invoked):
        return "It is abandoned at a time after it is invoked, or else abandoned is None."
    if final and any(op != "read" for op, _, _ in steps):
        return "A final read only reads."
    return ""


def _is_step(step: object) -> bool:
    return isinstance(step, tuple | list) and len(step) == 3 and step[0] in ("read", "write", "append")


def _check_processes(transactions: Sequence[Transaction]) -> None:
    busy_until: dict[str, int] = {}
    for each in transactions:
        if each.invoked < busy_until.get(each.process, each.invoked):
            raise two_at_once(each.process)
        busy_until[each.process] = each.invoked if each.answered is None else each.answered


def two_at_once(process: str) -> BadInput:
    return BadInput(f"{process} has two transactions at once", "Give each concurrent client a name of its own.")


def _check_keys(transactions: Sequence[Transaction], initial: Values) -> None:
    by_text: dict[str, Hashable] = {}
    for key in dict.fromkeys([*initial, *(step.key for each in transactions for step in each.steps)]):
        if (other := by_text.setdefault(as_text(key), key)) != key:
            raise BadInput(f"the history has both the key {other!r} and the key {key!r}", "Use one type for each key.")


class _Writes:
    """The writers of each value, including transactions that failed. A read of any other value is a mistake."""

    def __init__(self, transactions: Sequence[Transaction], initial: Values) -> None:
        self._transactions, self._initial = transactions, initial
        self._written: dict[Hashable, dict[Hashable, dict[int, None]]] = defaultdict(lambda: defaultdict(dict))
        self._appended: dict[Hashable, set[Hashable]] = defaultdict(set)
        may_be_in_list = set()
        for n, each in enumerate(transactions):
            for op, key, value in each.steps:
                if op == "write":
                    self._written[key][value][n] = None
                elif op == "append":
                    if value is None or (each.outcome != "failed" and (key, value) in may_be_in_list):
                        what = (
                            f"{shown(value)} cannot be appended to {shown_key(key)}{'' if value is None else ' twice'}"
                        )
                        raise BadInput(what, "Use a new value for each append, unless the first attempt has failed.")
                    if each.outcome != "failed":
                        may_be_in_list.add((key, value))
                    self._appended[key].add(value)
        for key in self._appended:
            if key in self._written or initial.get(key) not in (None, ()):
                what = f"the list {shown_key(key)} is also written, or has a first value"
                raise BadInput(what, "Begin with an empty list, and only read it and append to it.")

    def checked(self, n: int, transaction: Transaction) -> Transaction:
        """The transaction, with a tuple for each read of a list. Raises `BadInput` for a read that nothing explains."""
        if transaction.outcome == "failed":
            return transaction
        steps = []
        written: dict[Hashable, Hashable] = {}
        appended: dict[Hashable, list[Hashable]] = defaultdict(list)
        for step in transaction.steps:
            if step.op == "write":
                written[step.key] = step.value
            elif step.op == "append":
                appended[step.key].append(step.value)
            elif step.key in self._appended:
                step = step._replace(value=() if step.value is None else step.value)
                self._check_list(transaction, step, appended.get(step.key, []))
            elif step.key in written:
                if step.value != written[step.key]:
                    raise _own_write_ignored(transaction, step)
            else:
                self._check_value(n, transaction, step)
            steps.append(step)
        return transaction._replace(steps=tuple(steps))

    def _check_list(self, transaction: Transaction, read: Step, own: list[Hashable]) -> None:
        if not isinstance(read.value, tuple):
            what = f"{transaction.process} {read}, but {shown_key(read.key)} is a list"
            raise BadInput(what, "Tell all its values, in the order in which the server has appended them.")
        if own and list(read.value[-len(own) :]) != own:
            raise _own_write_ignored(transaction, read)
        if not self._appended[read.key].issuperset(read.value):
            value = next(each for each in read.value if each not in self._appended[read.key])
            raise unwritten(transaction, read.key, value, next(iter(self._appended[read.key])))

    def _check_value(self, n: int, transaction: Transaction, read: Step) -> None:
        _, key, value = read
        first = self._initial.get(key)
        written = self._written.get(key, {})
        is_empty_list = value in (None, ()) and first in (None, ()) and not written
        if value == first or is_empty_list:
            return
        if transaction.answered is None and written:
            return  # it may be a compare-and-set that has expected this value in vain
        writer = next((self._transactions[each] for each in written.get(value, ()) if each != n), None)
        if writer and key not in self._initial and writer.invoked > (transaction.answered or writer.invoked):
            what = f"{transaction.process} {read} before any transaction began to write that"
            raise BadInput(what, "Give the key's first value in `initial`.")
        if writer:
            return
        if value in written:
            what = f"{transaction.process} {read}, which only the same transaction writes, and later"
            remedy = "If that is the key's first value, give it in `initial`. If not, tell the read of the old value."
            raise BadInput(what, remedy)
        raise unwritten(transaction, key, value, next(iter(written), None) if first is None else first)


def _own_write_ignored(transaction: Transaction, read: Step) -> BadInput:
    what = f"{transaction.process} {read}, although the same transaction had changed that key before"
    remedy = "Tell the steps in the order in which they happened. If you have, the history breaks every level."
    return BadInput(what, remedy)


def unwritten(transaction: Transaction, key: Hashable, value: Hashable, example: Hashable = None) -> BadInput:
    what = f"{transaction.process} read {value!r:.100} from {shown_key(key)}, but no transaction has written that"
    if None not in (value, example) and type(value) is not type(example):
        return BadInput(what, f"Other values of that key look like {example!r:.100}. Use one type for a key.")
    return BadInput(what, "Tell every write, and give each key's first value in `initial`.")
