"""The promises of `pghc.lab.consistency`, word for word as defined and by search over all orders: the tests' reference.

Nothing is shared with the module but the form of an operation. Only for tiny histories.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import cache
from itertools import product

from pghc import Operation

Before = Callable[[Operation, Operation], bool]


def real_time(one: Operation, other: Operation) -> bool:
    return one.answered is not None and one.answered < other.invoked


def process_order(one: Operation, other: Operation) -> bool:
    return one.process == other.process and real_time(one, other)


def order_exists(operations: Sequence[Operation], before: Before, kind: str) -> bool:
    """Try all orders that keep ``before``; writes without answer may be left out."""
    compared = sorted if kind == "set" else list

    @cache
    def go(left: tuple[Operation, ...], state: tuple[str, ...]) -> bool:
        if all(each.answered is None for each in left):
            return True
        for n, each in enumerate(left):
            rest = left[:n] + left[n + 1 :]
            if any(before(other, each) for other in rest):
                continue
            if each.op != "read":
                if go(rest, each.values if kind == "register" else (*state, *each.values)):
                    return True
            elif compared(each.values) == compared(state) and go(rest, state):
                return True
        return False

    return go(tuple(operations), ())


def linearizable(operations: Sequence[Operation], kind: str = "list") -> bool:
    return order_exists(operations, real_time, kind)


def sequential(operations: Sequence[Operation], kind: str = "list") -> bool:
    return order_exists(operations, process_order, kind)


def causes(operations: Sequence[Operation]) -> set[tuple[Operation, Operation]]:
    """Pairs of which the first happened before the second, closed under paths."""
    pairs = {
        (one, other)
        for one in operations
        for other in operations
        if process_order(one, other) or (one.op != "read" and other.op == "read" and {*one.values} <= {*other.values})
    }
    while True:
        more = {(a, d) for a, b in pairs for c, d in pairs if b == c} - pairs
        if not more:
            return pairs
        pairs |= more


def with_distinct_values(operations: Sequence[Operation]) -> Iterator[list[Operation]]:
    """A register's history with a value per write, in each way in which its reads may have returned those writes."""
    choices = []
    for n, each in enumerate(operations):
        writes = [m for m, other in enumerate(operations) if other.op == "write" and other.values == each.values]
        numbers = [n] if each.op == "write" else writes
        choices.append([each._replace(values=(m,)) for m in numbers] or [each])
    return map(list, product(*choices))


def causal(operations: Sequence[Operation], kind: str = "list") -> bool:
    readings = with_distinct_values(operations) if kind == "register" else [operations]
    return any(keeps_causes(each, kind) for each in readings)


def keeps_causes(operations: Sequence[Operation], kind: str) -> bool:
    pairs = causes(operations)
    if any(one == other for one, other in pairs):
        return False
    return all(
        order_exists(
            [each for each in operations if each.op != "read" or each.process == process],
            lambda one, other: (one, other) in pairs,
            kind,
        )
        for process in {each.process for each in operations}
    )


def read_your_writes(operations: Sequence[Operation]) -> bool:
    return all(
        {*one.values} <= {*other.values}
        for one in operations
        for other in operations
        if one.op != "read" and other.op == "read" and process_order(one, other)
    )


def monotonic_reads(operations: Sequence[Operation]) -> bool:
    return all(
        {*one.values} <= {*other.values}
        for one in operations
        for other in operations
        if one.op == other.op == "read" and process_order(one, other)
    )


def shown_in_order(operations: Sequence[Operation], earlier: str, later: str, kind: str) -> bool:
    """Each read that shows ``later`` shows ``earlier``: in a list, not after it."""
    return all(
        earlier in (each.values if kind == "set" else each.values[: each.values.index(later) + 1])
        for each in operations
        if each.op == "read" and later in each.values
    )


def monotonic_writes(operations: Sequence[Operation], kind: str = "list") -> bool:
    return all(
        shown_in_order(operations, one.values[0], other.values[0], kind)
        for one in operations
        for other in operations
        if one.op == other.op != "read" and process_order(one, other)
    )


def writes_follow_reads(operations: Sequence[Operation], kind: str = "list") -> bool:
    return all(
        shown_in_order(operations, value, other.values[0], kind)
        for one in operations
        for other in operations
        for value in one.values
        if one.op == "read" and other.op != "read" and process_order(one, other)
    )


def broken(operations: Sequence[Operation], kind: str = "list") -> set[str]:
    """The promises that the history breaks. The session guarantees of a register are not judged."""
    kept = {
        "linearizable": linearizable(operations, kind),
        "sequentially consistent": sequential(operations, kind),
        "causal": causal(operations, kind),
    }
    if kind != "register":
        kept["read your writes"] = read_your_writes(operations)
        kept["monotonic reads"] = monotonic_reads(operations)
        kept["monotonic writes"] = monotonic_writes(operations, kind)
        kept["writes follow reads"] = writes_follow_reads(operations, kind)
    return {promise for promise, is_kept in kept.items() if not is_kept}
