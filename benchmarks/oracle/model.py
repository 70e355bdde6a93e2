"""Small generated programs, and their true findings. This file imports nothing of PGHC.

Three regions have a queue for each link, and every interleaving is tried. As in Postgres' own replication, an update
sends the whole row, a write of a missing row is skipped, and a duplicate insert blocks its link.
"""

import random
from collections.abc import Iterator, Sequence
from functools import cache
from itertools import permutations
from typing import NamedTuple

#: A table and the id of a row.
RowId = tuple[str, int]
#: The columns a and b of each row.
Rows = frozenset[tuple[RowId, tuple[int, int]]]

FIRST: Rows = frozenset({(("account", 1), (3, 0)), (("account", 2), (3, 0)), (("item", 1), (0, 0))})
WORST_FIRST = ["stops", "differ", "unserial", "reader", "safe"]


class Place(NamedTuple):
    """A cell. Without a key, it is the table: a read counts its rows, and an insert makes up a new key."""

    table: str
    key: int = 0
    column: str = "a"


class Operation(NamedTuple):
    """Reads x. If low <= x < high, it writes factor * x + offset. It answers x, or only whether it went ahead.

    Without a ``source``, x is 0. For a missing row, it is -1.
    """

    source: Place | None
    low: int
    high: int
    verb: str
    target: Place
    factor: int
    offset: int
    tells: bool


class Write(NamedTuple):
    verb: str
    row: RowId
    values: tuple[int, int]


class Done(NamedTuple):
    write: Write | None
    answer: int


def generate(seed: int, count: int = 5) -> list[Operation]:
    chance = random.Random(seed)  # noqa: S311
    cells = [Place("account", 1), Place("account", 1, "b"), Place("account", 2), Place("item", 1), Place("item", 2)]
    program: list[Operation] = []
    while len(program) < count:
        source = chance.choice([None, None, Place("entry"), Place("entry"), Place("item"), *cells])
        low, high = chance.choice([(-99, 99), (-99, 99), (0, 99), (1, 99), (-99, 1), (-99, 3), (-99, 5)])
        writes = [("update", chance.choice(cells)), ("insert", Place("entry"))] * 3
        verb, target = chance.choice([*writes, ("insert", Place("item", 2)), ("delete", Place("item", 1))])
        factor, offset = chance.choice([(0, 1), (0, 7), (1, 1), (1, -1)])
        operation = Operation(source, low, high, verb, target, factor, offset, tells=chance.random() < 0.2)
        if _applied(_run(operation, FIRST, 0).write, FIRST) != FIRST:  # else `explore` rightly calls it untested
            program.append(operation)
    return program


@cache
def finding(first: Operation, second: Operation, start: Rows = FIRST) -> str:
    """The worst outcome if the two run in regions 0 and 1."""
    steps = {(region, client) for region in range(3) for client in range(2)}
    return min(_outcomes((first, second), [[start]] * 3, {}, steps), key=WORST_FIRST.index)


def states_within(program: Sequence[Operation], steps: int) -> set[Rows]:
    """The states that a single database can reach. No operation reads the value of an entry, so it is left out."""
    states = {FIRST}
    for _ in range(steps):
        for state in states.copy():
            entries = sum(table == "entry" for (table, _), _ in state)
            for operation in program:
                write = _run(operation, state, client=2 + entries).write
                is_entry = write and write.row[0] == "entry"
                states.add(_applied(write._replace(values=(0, 0)) if write and is_entry else write, state))
    return states


def states_after_repeats(program: Sequence[Operation], repeats: range) -> set[Rows]:
    """The states after so many repeats of each single operation."""
    states = set()
    for operation in program:
        state = FIRST
        for step in range(1, repeats.stop):
            state = _applied(_run(operation, state, client=2 + step).write, state)
            if step in repeats:
                states.add(state)
    return states


def _outcomes(
    pair: Sequence[Operation], histories: list[list[Rows]], done: dict[int, Done], left: set[tuple[int, int]]
) -> Iterator[str]:
    is_stuck = True
    for region, client in left:
        rows = histories[region][-1]
        known = done | {client: _run(pair[client], rows, client)} if region == client else done
        if client in known and not _blocks(known[client].write, rows):
            is_stuck = False
            longer = list(histories)
            longer[region] = [*histories[region], _applied(known[client].write, rows)]
            yield from _outcomes(pair, longer, known, left - {(region, client)})
    if is_stuck:
        yield "stops" if left else _judged(pair, histories, done)


def _judged(pair: Sequence[Operation], histories: list[list[Rows]], done: dict[int, Done]) -> str:
    if len({history[-1] for history in histories}) > 1:
        return "differ"
    equivalent = []
    for order in permutations(range(2)):
        states, has_same_answers = [histories[0][0]], True
        for client in order:
            write, answer = _run(pair[client], states[-1], client)
            states.append(_applied(write, states[-1]))
            has_same_answers &= answer == done[client].answer
        if has_same_answers and states[-1] == histories[0][-1]:
            equivalent.append(states)
    if not equivalent:
        return "unserial"
    for _, between, _ in histories:  # the first and the last state are right
        if not any(between in states for states in equivalent):
            return "reader"
    return "safe"


def _run(operation: Operation, state: Rows, client: int) -> Done:
    rows, source, target, x = dict(state), operation.source, operation.target, 0
    if source and source.key:
        x = rows.get((source.table, source.key), (-1, -1))["ab".index(source.column)]
    elif source:
        x = sum(table == source.table for table, _ in rows)
    goes_ahead = operation.low <= x < operation.high
    answer = x if operation.tells else int(goes_ahead)
    row, value = (target.table, target.key or client), operation.factor * x + operation.offset
    if not goes_ahead or (row in rows) == (operation.verb == "insert"):
        return Done(None, answer)
    a, b = rows.get(row, (0, 0))
    return Done(Write(operation.verb, row, (value, b) if target.column == "a" else (a, value)), answer)


def _blocks(write: Write | None, state: Rows) -> bool:
    return write is not None and write.verb == "insert" and write.row in dict(state)


def _applied(write: Write | None, state: Rows) -> Rows:
    rows = dict(state)
    if write and write.verb == "delete":
        rows.pop(write.row, None)
    elif write and (write.verb == "insert" or write.row in rows):
        rows[write.row] = write.values
    return frozenset(rows.items())
