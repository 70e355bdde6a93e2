"""How a transaction behaves on one state, coarsely enough that counters and new ids are nothing new."""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping
from functools import partial
from itertools import chain
from typing import Literal, NamedTuple

from pghc.explore.checker.ignored_columns import net_without
from pghc.explore.checker.present_time import exact_offsets, in_days
from pghc.explore.model.history import Effect
from pghc.explore.model.schema import StartState, TableRow, net
from pghc.explore.model.values import STAMP, Column, Field, Value, text_in, with_symbols

#: A column, the path of a field in the answer, a table for its number of rows, or "now()" for the offsets from it.
#: None stands for the set of places.
Place = Column | tuple[str, ...] | str | None
#: A place and the number of a word in it, or 0 for the whole value. In "Order 17: free", only some words are constant.
Part = tuple[Place, int]
WriteKind = Literal["insert", "update", "delete"]

MOST_WORDS = 100
#: Every run must load its start state, so a walk ends once it has changed so many rows, or letters in them.
MOST_CHANGES, MOST_LETTERS = 2_000, 500_000
#: Random tokens contain none of these separators, so they do not change the numbers of the other words.
_WORD = re.compile(r'[^\s,"]+')


class Conduct(NamedTuple):
    """The coarse behaviour of a transaction on one state, without the values that it writes and answers.

    ``writes``: each table with its kinds of write. ``contested``: its rows that another transaction changes, too.
    """

    failed: bool
    has_answer: bool
    writes: frozenset[tuple[str, WriteKind]]
    contested: frozenset[TableRow]


class Sample(NamedTuple):
    """One transaction on one state. ``values``: what it has written and answered. ``after``: the next state."""

    conduct: Conduct
    values: Mapping[Part, set[Value]]
    effect: Effect
    after: StartState
    moves_on: bool  # it has changed more than a reading of the clock, if only in an ignored column

    @property
    def is_too_large(self) -> bool:
        values = chain.from_iterable(row.values for row, _ in self.after.changes)
        return len(self.after.changes) > MOST_CHANGES or sum(map(len, map(text_in, values))) > MOST_LETTERS

    @property
    def can_go_on(self) -> bool:
        """Whether a walk may continue from the next state."""
        return self.moves_on and not self.is_too_large

    def equal_parts(self, other: Sample) -> set[Part]:
        return {part for part, values in self.values.items() if other.values.get(part) == values}


def sample_of(effect: Effect, after: StartState, ignored: Collection[Column], contested: set[TableRow]) -> Sample:
    """Summarize an effect as its conduct and its values, with coarse times and without ignored columns."""

    def coarse(where: Field, value: Value) -> Value:
        """Replace the times that may come from a clock with their whole days from now."""
        return with_symbols(value, partial(in_days, clock=effect.clock))

    changes = net((row.rewritten(coarse), count) for row, count in effect.changes)
    seen = Effect(tuple(net_without(ignored, changes)), effect.answer.rewritten(coarse))
    values = _values(seen)
    for table, rows in Counter(row.table.name for row, _ in effect.changes).items():
        values[table] = {str(rows)}
    values["now()"] = {str(sorted(exact_offsets(effect)))}
    replaced = {row.identity for row in effect.removed}
    conduct = Conduct(effect.failed, bool(effect.answer), frozenset(_writes(seen)), frozenset(contested & replaced))
    return Sample(conduct, _by_part(values), effect, after, bool(changes))


def _writes(effect: Effect) -> Iterator[tuple[str, WriteKind]]:
    for row in effect.removed:
        yield row.table.name, "update" if row.identity in effect.updates else "delete"
    for row in effect.added:
        yield row.table.name, "update" if row.identity in effect.updates else "insert"


def _values(effect: Effect) -> dict[Place, set[Value]]:
    """The values that a transaction writes or returns, by column or by field of the answer."""
    values: dict[Place, set[Value]] = defaultdict(set)
    for row in effect.added:
        update = effect.updates.get(row.identity)
        written = update.columns if update else row.table.columns
        for name in written:
            values[Column(row.table.name, name)].add(row.cells[name])
    for where, value in effect.answer.fields():
        values[where.path].add(value)
    values[None] = {".".join(name for name in place or () if not name.isdigit()) for place in values}
    return values


def _by_part(values: Mapping[Place, set[Value]]) -> dict[Part, set[Value]]:
    """Group the values by place and word number, where 0 stands for the whole value."""
    parts: dict[Part, set[Value]] = defaultdict(set)
    for place, found in values.items():
        for value in found:
            words = _WORD.findall(STAMP.sub(" ", text_in(value)))
            for number, part in enumerate([value, *words[:MOST_WORDS]]):
                parts[place, number].add(part)
    return parts
