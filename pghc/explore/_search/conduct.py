"""How a transaction behaves on one state, coarsely enough that counters and new ids are nothing new."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping
from typing import Literal, NamedTuple

from pghc.explore._checker.ignored_columns import without
from pghc.explore._model.history import Effect
from pghc.explore._model.rows import Row, StartState, net
from pghc.explore._model.times_and_uuids import Moment, with_symbols
from pghc.explore._model.values import Column, Field, Time, Value

#: A column, the path of a field in the answer, or a table for its number of rows. None stands for the set of places.
Place = Column | tuple[str, ...] | str | None


class Conduct(NamedTuple):
    """``writes``: each table with its kinds of write. ``contested``: its rows that another transaction changes, too."""

    failed: bool
    has_answer: bool
    writes: frozenset[tuple[str, Literal["insert", "update", "delete"]]]
    contested: frozenset[Row]


class Sample(NamedTuple):
    """One transaction on one state. ``values``: what it has written and answered. ``after``: the next state."""

    conduct: Conduct
    values: Mapping[Place, frozenset[Value]]
    effect: Effect
    after: StartState
    moves_on: bool  # it has changed more than a time, if only in an ignored column

    def equal_places(self, other: Sample) -> set[Place]:
        return {place for place, values in self.values.items() if other.values.get(place) == values}


def sample_of(effect: Effect, after: StartState, ignored: Collection[Column], contested: set[Row]) -> Sample:
    """All times count as equal, so that the search takes the same steps however fast it runs."""

    def timeless(where: Field, value: Value) -> Value:
        return with_symbols(value, lambda stamp: Time(None, 0) if isinstance(stamp, Moment) else None)

    changes = net((row.rewritten(timeless), count) for row, count in effect.changes)
    seen = Effect(tuple(without(ignored, changes)), effect.answer.rewritten(timeless))
    writes: set[tuple[str, Literal["insert", "update", "delete"]]] = set()
    values: dict[Place, set[Value]] = defaultdict(set)
    for row in seen.removed:
        writes.add((row.table.name, "update" if row.identity in seen.updates else "delete"))
    for row in seen.added:
        update = seen.updates.get(row.identity)
        writes.add((row.table.name, "update" if update else "insert"))
        for name in update.columns if update else row.table.columns:
            values[Column(row.table.name, name)].add(row.cells[name])
    for where, value in seen.answer.fields():
        values[where.path].add(value)
    values[None] = {".".join(name for name in place or () if not name.isdigit()) for place in values}
    for table, rows in Counter(row.table.name for row, _ in effect.changes).items():
        values[table].add(str(rows))
    replaced = {row.identity for row in effect.removed}
    conduct = Conduct(effect.failed, bool(effect.answer), frozenset(writes), frozenset(contested & replaced))
    return Sample(conduct, {place: frozenset(found) for place, found in values.items()}, effect, after, bool(changes))
