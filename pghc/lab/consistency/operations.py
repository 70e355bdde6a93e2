"""The record of one read or write, and which histories of them can be judged."""

import sys
from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from itertools import chain, islice
from numbers import Real
from typing import Any, Literal, NamedTuple

from pghc.errors import BadInput
from pghc.lab.consistency.values import are_single, as_text

Kind = Literal["list", "set", "register"]
Op = Literal["append", "add", "write", "read"]
Value = Hashable

#: What a write is called, by the kind of the object.
WRITE: dict[Kind, Op] = {"list": "append", "set": "add", "register": "write"}
PAST_TENSE = {"append": "appended", "add": "added", "write": "wrote", "read": "read"}

MOST_OPERATIONS = 50_000
MOST_VALUES = 25_000_000  # that all reads return together
MOST_UNWRITTEN = 1000  # different values that reads return, and no write has
MOST_VALUES_TOLD = 8


class Operation(NamedTuple):
    """A request of one process and its answer. ``invoked`` and ``answered`` are nanoseconds of one clock.

    ``op``: "read", or else "append" for a list, "add" for a set, and "write" for a register.
    ``values``: the written value, or all values that a read returned. A value is a single one, such as a string, a
    number, bytes or a UUID. A read of a list must have them in the order in which the server has appended them.
    If the client never learned the outcome of a write, ``answered`` is ``None``.
    """

    process: str
    op: Op
    values: tuple[Value, ...]
    invoked: int
    answered: int | None

    def __str__(self) -> str:
        return f"{self.process} {PAST_TENSE[self.op]} {self.told}"

    @property
    def told(self) -> str:
        """The values in words, or their number if they are many."""
        if len(self.values) > MOST_VALUES_TOLD:
            return f"({len(self.values):,} values)"
        return _words(self.values) if self.values else "nothing"

    def before(self, other: Operation) -> bool:
        """Whether it was answered before the other was invoked. Equal times give an order only within a process."""
        if self.answered == other.invoked:
            return self.process == other.process and span(self) != span(other)
        return self.answered is not None and self.answered < other.invoked

    def shows(self, append: Operation) -> bool:
        """Whether it is a read that returned the value of the write ``append``."""
        return self.op == "read" and append.op != "read" and append.values[0] in self.values


class FinalRead(Operation):
    """A read after which no write reaches its server. In any one order, it follows all that had ended before it."""

    __slots__ = ()


def told_about(operation: Operation, values: Sequence[Value]) -> str:
    """The operation's values in words. If they are many, it says only which of ``values`` are among them."""
    if len(operation.values) <= MOST_VALUES_TOLD:
        return operation.told
    shown = _words(value for value in operation.values if value in values)
    lacking = _words(value for value in values if value not in operation.values)
    if lacking:
        return f"{shown or 'other values'} but not {lacking}"
    return f"{shown} and other values" if shown else operation.told


def _words(values: Iterable[Value]) -> str:
    return " ".join(str(value) or "''" for value in islice(values, MOST_VALUES_TOLD))


def span(operation: Operation) -> tuple[int, int]:
    """When its process was certainly busy with the operation."""
    return operation.invoked, operation.invoked if operation.answered is None else operation.answered


def is_time(value: Any) -> bool:
    """Whether the value is a finite number that a float can hold. A boolean is not a time."""
    is_number: bool = isinstance(value, int | Real) and not isinstance(value, bool)
    return is_number and bool(abs(value) <= sys.float_info.max)


def are_names(values: Iterable[object]) -> bool:
    """Whether all are strings or integers, and so can name a process."""
    return all(issubclass(each, str | int) and each is not bool for each in set(map(type, values)))


def check_object(kind: object, initial: object) -> None:
    """Raise `BadInput` unless these describe an object whose histories can be judged."""
    if isinstance(kind, Mapping):
        raise BadInput("the first values need their keyword", "Write `initial={...}`.")
    if kind not in tuple(WRITE):
        raise BadInput(f"{kind!r} is not a kind of object", 'Use "list", "set", "register" or "transactions".')
    if initial is not None and kind != "register":
        raise BadInput(f"a {kind} has no initial value", "Begin with an empty one, or read only the new rows.")
    if initial is not None and not are_single([initial]):
        raise BadInput(f"a register cannot hold {initial!r}", "Use a single value, such as a string or a number.")


def history_is_full(most: int, things: str) -> BadInput:
    remedy = "Record several shorter ones. A `History` can still judge what it has."
    return BadInput(f"a history cannot have more than {most:,} {things}", remedy)


def _check_unwritten(values: Collection[Value]) -> None:
    """Raise `BadInput` if reads have returned so many values without a write that the object cannot have been empty."""
    if len(values) > MOST_UNWRITTEN:
        what = f"{len(values):,} values were read, but never written, such as {next(iter(values))!r:.100}"
        raise BadInput(what, "Begin with an empty table, or read only the new rows.")


def checked(operations: Iterable[Operation], kind: Kind, initial: Value | None) -> tuple[Operation, ...]:
    """The operations sorted by `span`, with their values as tuples. Raises `BadInput` unless they can be judged."""
    check_object(kind, initial)
    if not isinstance(operations, Iterable):
        raise BadInput(f"{operations!r:.100} is not a list of operations", "For a History, call its method decide.")
    given = list(islice(operations, MOST_OPERATIONS + 1))
    if not given:
        raise BadInput("the history has no operation", "Give at least one. A generator can be read only once.")
    if len(given) > MOST_OPERATIONS:
        raise history_is_full(MOST_OPERATIONS, "operations")
    count = 0
    for each in given:
        if remedy := remedy_for(each, kind):
            raise BadInput(f"{each!r:.200} cannot be judged", remedy)
        count += len(each.values) if each.op == "read" else 0
        if count > MOST_VALUES:
            raise history_is_full(MOST_VALUES, "values")
    found = tuple(sorted((each._replace(values=tuple(each.values)) for each in given), key=span))
    _check_values(found, kind, initial)
    _check_processes(found)
    return found


def remedy_for(operation: object, kind: Kind) -> str:
    """How to correct a malformed operation. Empty for any other."""
    if not isinstance(operation, Operation):
        return 'Give each as Operation(process, op, values, invoked, answered), or pass "transactions" as the kind.'
    fields: Sequence[Any] = operation  # a user's, of any type
    process, op, values, invoked, answered = fields
    if not are_names([process]):
        return "Name its process by a string."
    if op not in (WRITE[kind], "read"):
        others = "".join(f' For a {other}, pass "{other}" as the kind.' for other in WRITE if op == WRITE[other])
        return f'Its op must be "{WRITE[kind]}" or "read", because the object is a {kind}.{others}'
    is_ordered = isinstance(values, tuple | list)
    if not (is_ordered or (kind == "set" and isinstance(values, set | frozenset))) or not are_single(values):
        return 'Give its values as a tuple, such as ("a",). Each is a single value, and not None, NaN or a row.'
    if op != "read" and len(values) != 1:
        return "A write has exactly one value."
    if kind == "register" and len(values) > 1:
        return "A read of a register returns one value, or none. Several rows are a set or a list."
    if op == "read" and answered is None:
        return "Leave out a read that got no answer."
    if not is_time(invoked) or not (answered is None or is_time(answered)):
        return "Give its times as finite numbers. A write without an answer has answered=None."
    if answered is not None and answered < invoked:
        return "It is answered before it is invoked. Take all times from one clock."
    return ""


def _check_values(operations: Sequence[Operation], kind: Kind, initial: Value | None) -> None:
    written = Counter(each.values[0] for each in operations if each.op != "read")
    twice = [value for value, times in written.items() if times > 1]
    if twice and kind != "register":
        remedy = "Use a new value for each write, or record a write with all its retries as one operation."
        raise BadInput(f"{_words(twice)} was {PAST_TENSE[WRITE[kind]]} twice", remedy)
    possible = {*written} if initial is None else {*written, initial}
    unwritten = set(chain.from_iterable(each.values for each in operations)) - possible
    _check_unwritten(unwritten)
    by_text = {as_text(value): value for value in possible} if unwritten else {}
    for value in unwritten:
        if as_text(value) in by_text:
            what = f"a read returned {value!r}, but the written value is {by_text[as_text(value)]!r}"
            raise BadInput(what, "Give writes and reads the same type.")


def _check_processes(operations: Sequence[Operation]) -> None:
    if len({isinstance(each.process, str) for each in operations}) > 1:
        raise BadInput("some processes are strings, and others are numbers", "Name each process by a string.")
    latest: dict[str, Operation] = {}
    for each in operations:
        earlier = latest.get(each.process)
        if earlier and (each.invoked < span(earlier)[1] or span(each) == span(earlier)):
            remedy = "A process has one operation in flight. Give each concurrent client a name of its own."
            raise BadInput(f"{earlier} and {each} at the same time", remedy)
        latest[each.process] = each
