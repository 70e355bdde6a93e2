"""Puts a minimal violation into words, and names the well-known ones."""

from collections.abc import Container, Sequence

from pghc.lab.consistency.lists_and_sets import Guarantee, Lapse
from pghc.lab.consistency.operations import PAST_TENSE, Kind, Operation, Value, told_about
from pghc.lab.consistency.orders import Model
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
    kind: Kind,
    written: Container[Value],
    *,
    needs_order: bool = False,
) -> Contradiction:
    """The contradiction of ``those`` to the model. ``needs_order``: as a set, this list would not violate it."""
    reason = _NO_ORDER[model]
    anomaly = ""
    shown = telling(those)
    if unwritten := [value for value in values if value not in written]:
        anomaly = "unwritten value"
        reason = f"{unwritten[0]!r} was never written, unless before the history began or by a write that failed"
        if kind == "register":
            reason += ". Give a first value as `initial`"
    elif needs_order:
        reason += ". If the order of a read's values means nothing, as with `order by id`, judge them as a set"
    elif kind != "register" and _is_long_fork(those):
        anomaly = "long fork"
        reason = "each read shows a write that the other lacks, which is a long fork"
    elif _is_stale_read(shown if model == "linearizable" else those, kind):
        anomaly = "stale read"
    told = [_sentence(each, values) for each in shown]
    if len(those) > len(told):
        told.append(f"{len(those) - len(told):,} more operations")
    return Contradiction(model, tuple(those), f"{'; '.join(told)}: {reason}", tuple(values), anomaly)


def of_loss(write: Operation, final: Operation) -> Contradiction:
    """A final read that lacks an acknowledged write."""
    text = f"{write}; {_sentence(final, write.values)} in a final read"
    return Contradiction("linearizable", (write, final), text, write.values, "lost write")


def _is_long_fork(those: Sequence[Operation]) -> bool:
    if [each.op for each in those] != ["read", "read"] or those[0].process == those[1].process:
        return False
    one, other = (set(each.values) for each in those)
    return bool(one - other and other - one)


def _is_stale_read(those: Sequence[Operation], kind: Kind) -> bool:
    """Whether the last operation is a read that misses what the one before it had written or read."""
    most = 3 if kind == "register" else 2  # a register's may begin with the old value
    if not 2 <= len(those) <= most or those[-1].op != "read":
        return False
    return those[-2].before(those[-1]) and not set(those[-2].values) <= set(those[-1].values)


def of_lapse(guarantee: Guarantee, lapse: Lapse, operations: Sequence[Operation]) -> Contradiction:
    """The two or three operations that break a session guarantee."""
    earlier, later, read = operations[lapse.earlier], operations[lapse.later], operations[lapse.read]
    values = (lapse.value,) if later is read else (lapse.value, *later.values)
    verb = "" if later.op == earlier.op else f"{PAST_TENSE[later.op]} "
    text = f"{_sentence(earlier, values[:1])}, and then {verb}{told_about(later, values)}"
    if later is read:
        return Contradiction(guarantee, (earlier, read), text, values)
    those = tuple(dict.fromkeys([earlier, later, read]))
    return Contradiction(guarantee, those, f"{text}; {_sentence(read, values)}", values)


def _sentence(operation: Operation, values: Sequence[Value]) -> str:
    return f"{operation.process} {PAST_TENSE[operation.op]} {told_about(operation, values)}"
