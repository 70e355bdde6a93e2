"""Lesson 17's calls on a register that holds None at first, as input for the judge of `pghc.lab.consistency`."""

import math
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from pghc.errors import BadInput
from pghc.lab.consistency.checker import minimal
from pghc.lab.consistency.operations import Operation, is_time, remedy_for
from pghc.lab.consistency.registers import Register
from pghc.lab.consistency.search import Undecided

MOST_CALLS = 500


class Call(NamedTuple):
    """One client's read or write of the register, with the times of its start and end.

    ``kind``: "read" or "write". ``end`` is infinite for a write that got no answer.
    """

    client: str
    kind: str
    value: object
    start: float
    end: float

    @property
    def words(self) -> str:
        """The call as a phrase, such as "A writes 1"."""
        return f"{self.client} {self.kind}s {self.value!r}"

    @property
    def is_answered(self) -> bool:
        return math.isfinite(self.end)


def checked_history(name: str, given: Iterable[Call | Operation]) -> list[Call]:
    """A user's tuples as calls. Raises `BadInput` for a history on which `linearization` would give no true verdict."""
    if not isinstance(given, Iterable):
        raise BadInput(f"{name}: {given!r:.100} is not a list of calls", "For a History, use `decide().plot()`.")
    history: list[Call] = []
    for call in given:
        if remedy := remedy_for(call, "register") if isinstance(call, Operation) else _remedy_for(call):
            raise BadInput(f"{name}: {call!r} cannot be judged", remedy)
        if len(history) == MOST_CALLS:
            remedy = 'Use `decide(operations, "register").plot()`, which draws only the calls that matter.'
            raise BadInput(f"{name}: the history has more than {MOST_CALLS} calls", remedy)
        history.append(_as_call(call) if isinstance(call, Operation) else Call(*call))
    if not history:
        raise BadInput(f"{name}: the history has no call", "Give at least one. A generator can be read only once.")
    return history


def _as_call(operation: Operation) -> Call:
    process, op, values, invoked, answered = operation
    return Call(process, op, values[0] if values else None, invoked, math.inf if answered is None else answered)


def _remedy_for(call: object) -> str:
    """How to correct a malformed call. Empty for any other."""
    if not isinstance(call, tuple | list) or len(call) != len(Call._fields) or not isinstance(call[0], str | int):
        return 'Give each call as (client, "read" or "write", value, start, end).'
    _client, kind, value, start, end = call
    if kind not in ("read", "write"):
        return 'Its kind must be "read" or "write", because the object is a register.'
    if not _equals_itself(value):
        return "No read can equal NaN, NA or an array. The empty register holds None."
    if kind == "read" and end in (None, math.inf):
        return "Leave out a read that got no answer."
    if not is_time(start) or not (is_time(end) or end == math.inf):
        return 'Give its times as finite numbers. A write without an answer ends at float("inf").'
    if end < start:
        return "It ends before it starts. Take all times from one clock."
    return ""


def _equals_itself(value: object) -> bool:
    try:
        return bool(value == value)
    except TypeError, ValueError:
        return False


def _judge(history: Sequence[Call]) -> Register:
    """The judge of these calls. Their values may be of any type, so it gets a number for each."""
    values = [None, *(call.value for call in history)]
    operations = []
    for call in history:
        end = call.end if math.isfinite(call.end) else None
        fields: list[Any] = [call.client, call.kind, (values.index(call.value),), call.start, end]
        operations.append(Operation(*fields))
    return Register(operations, initial=0)


def linearization(history: Sequence[Call]) -> list[Call] | None:
    """An order of the calls that keeps real time, and in which each read returns the last value written, or None.

    Raises `BadInput` if so many overlapping calls repeat a value that the search gives up.
    """
    try:
        order = _judge(history).order("linearizable", range(len(history)))
    except Undecided:
        what = "it is unknown whether the history is linearizable, because the search gave up"
        raise BadInput(what, "Give each write a value of its own, which needs no search.") from None
    return None if order is None else [history[n] for n in order]


def contradicting_reads(history: Sequence[Call]) -> list[Call]:
    """Of a history that is not linearizable, reads that no order explains together. Each of them is needed."""
    judge = _judge(history)
    writes = [n for n, call in enumerate(history) if call.kind == "write"]
    reads = sorted(set(range(len(history))) - set(writes), key=lambda n: history[n].start)
    return [history[n] for n in minimal(reads, lambda some: not judge.keeps("linearizable", sorted(writes + some)))]


def explanation(history: Sequence[Call]) -> str:
    """Why the history is linearizable or not, as a sentence without its full stop."""
    order = linearization(history)
    if order is not None:
        return f"This order fits: {', '.join(call.words for call in order) or 'no call at all'}"
    return f"No order explains that {' and that '.join(call.words for call in contradicting_reads(history))}"
