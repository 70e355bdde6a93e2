"""Puts a minimal violation into words. Each well-known one has its name, its sentence and its predicate here."""

import math
from collections.abc import Container, Iterable, Sequence

from pghc.lab.consistency.lists_and_sets import Guarantee, Lapse
from pghc.lab.consistency.operations import PAST_TENSE, FinalRead, Kind, Operation, Value, told_about
from pghc.lab.consistency.orders import Model
from pghc.lab.consistency.outcomes import ENDINGS
from pghc.lab.consistency.verdict import Contradiction, telling

_NO_ORDER = {
    "linearizable": "no order that keeps real time explains this",
    "sequentially consistent": "no order that keeps the order of each process explains this",
    "causal": "no order that keeps causes before effects explains this",
}


def of_model(
    model: Model,
    those: Sequence[Operation],
    values: Sequence[Value],
    history: Sequence[Operation],
    kind: Kind,
    written: Container[Value],
    *,
    needs_order: bool = False,
) -> Contradiction:
    """The contradiction of ``those`` to the model. ``needs_order``: as a set, this list would not violate it."""
    reason = _NO_ORDER[model]
    if model == "sequentially consistent" and any(isinstance(each, FinalRead) for each in those):
        reason = "no order that keeps the order of each process, and has the final reads last, explains this"
    anomaly = ""
    shown = telling(those)
    hidden = len(those) - len(shown)
    if unwritten := [value for value in values if value not in written]:
        anomaly = "unwritten value"
        reason = f"{unwritten[0]!r} was never written, unless before the history began or by a write that failed"
        if kind == "register":
            reason += ". Give a first value as `initial`"
    elif needs_order:
        reason += ". If the order of a read's values means nothing, as with `order by id`, judge them as a set"
    elif kind != "register" and _is_long_fork(those):
        anomaly, reason = "long fork", "each read shows a write that the other lacks"
    elif stale := [read for read in shown if read.op == "read" and missed_write(read, shown, history, kind)]:
        anomaly, reason = "stale read", "a read has missed a write that had ended before it began"
        if model == "linearizable":  # a later write of the same value tells a reader nothing
            shown, hidden = [each for each in shown if not stale[-1].before(each)], 0
    calls = [_sentence(each, values) for each in shown]
    if hidden:
        calls.append(f"{hidden:,} more operations")
    return _contradiction(model, those, calls, reason, values, anomaly)


def of_loss(model: Model, write: Operation, final: Operation) -> Contradiction:
    """A final read that lacks an acknowledged write."""
    calls = [str(write), _sentence(final, write.values)]
    reason = "a final read lacks a write that was acknowledged before it began"
    return _contradiction(model, (write, final), calls, reason, write.values, "lost write")


def of_divergence(model: Model, one: Operation, other: Operation) -> Contradiction:
    """Two final reads with different values."""
    only_one = set(one.values) ^ set(other.values)
    values = [value for value in (*one.values, *other.values) if value in only_one][:2]
    if not values:  # the same values in another order
        values = next(([a, b] for a, b in zip(one.values, other.values, strict=False) if a != b), [])
    calls = [_sentence(one, values), _sentence(other, values)]
    return _contradiction(model, (one, other), calls, "two final reads disagree", values, "divergence")


def _is_long_fork(those: Sequence[Operation]) -> bool:
    if [each.op for each in those] != ["read", "read"] or those[0].process == those[1].process:
        return False
    one, other = (set(each.values) for each in those)
    return bool(one - other and other - one)


def missed_write(
    read: Operation, among: Iterable[Operation], history: Sequence[Operation], kind: Kind
) -> Operation | None:
    """A write that makes the read stale. In a register, it began after each possible source of the read had ended."""
    shown = set(read.values)
    newest_source = -math.inf
    if kind == "register":
        sources = [each for each in history if each.op != "read" and each.values == read.values]
        in_time = [each for each in sources if not read.before(each)]
        ends = (math.inf if each.answered is None else each.answered for each in in_time)
        newest_source = max(ends, default=-math.inf)
    for write in among:
        if (
            write.op != "read"
            and write.before(read)
            and write.values[0] not in shown
            and write.invoked >= newest_source
        ):
            return write
    return None


def of_lapse(guarantee: Guarantee, lapse: Lapse, operations: Sequence[Operation]) -> Contradiction:
    """The two or three operations that break a session guarantee."""
    earlier, later, read = operations[lapse.earlier], operations[lapse.later], operations[lapse.read]
    values = (lapse.value,) if later is read else (lapse.value, *later.values)
    verb = "" if later.op == earlier.op else f"{PAST_TENSE[later.op]} "
    calls = [f"{_sentence(earlier, values[:1])}, and then {verb}{told_about(later, values)}"]
    if later is not read:
        calls.append(_sentence(read, values))
    those = tuple(dict.fromkeys([earlier, later, read]))
    return Contradiction(guarantee, those, "; ".join(calls), values, "", tuple(calls), f"it breaks {guarantee}")


def _contradiction(
    model: Model, those: Sequence[Operation], calls: Sequence[str], reason: str, values: Sequence[Value], anomaly: str
) -> Contradiction:
    explanation = f"{'; '.join(calls)}: {reason}"
    return Contradiction(model, tuple(those), explanation, tuple(values), anomaly, tuple(calls), reason)


def _sentence(operation: Operation, values: Sequence[Value]) -> str:
    text = f"{operation.process} {PAST_TENSE[operation.op]} {told_about(operation, values)}"
    if isinstance(operation, FinalRead):
        return f"{text} in a final read"
    return text + ENDINGS["unknown"] if operation.answered is None else text
