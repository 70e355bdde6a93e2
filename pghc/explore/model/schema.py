"""The user's database as the pure stages know it: its schema, its rows, their changes, and its states."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain
from typing import NamedTuple

from pghc.explore.model import sql_text
from pghc.explore.model.transaction import Transaction
from pghc.explore.model.values import IGNORED, Column, Field, Value


@dataclass(frozen=True)
class Table:
    """One of the user's tables, with its columns and constraints.

    ``key``: the columns by which replication finds a row. ``parents``: the tables of its foreign keys.
    """

    name: str
    columns: tuple[str, ...]
    key: tuple[str, ...] = ()
    parents: tuple[str, ...] = ()
    is_logged: bool = True
    checks: tuple[str, ...] = ()  # the SQL of its check constraints
    unique: tuple[tuple[str, ...], ...] = ()  # the columns of each unique index and exclusion constraint
    references: tuple[str, ...] = ()  # the columns of its foreign keys
    acts_on_arrival: bool = False  # it has a trigger or a rule that fires for replicated rows

    def __hash__(self) -> int:
        return hash(self.name)

    @cached_property
    def fields(self) -> tuple[Column, ...]:
        return tuple(Column(self.name, column) for column in self.columns)

    def is_constrained(self, column: str) -> bool:
        """Whether Postgres compares the column's value with those of other rows."""
        return column in self.key or column in self.references or any(column in index for index in self.unique)


class SequencePosition(NamedTuple):
    """Where a sequence stands, as the arguments of ``setval``."""

    sequence: str
    value: int
    is_called: bool


@dataclass(frozen=True)
class Schema:
    """The user's tables and sequences, and the SQL behind functions, views and triggers.

    ``aliases``: for each table, its schema and name without quotes, and those of which it is a partition.

    ``unforced_policies``: for each table or partition whose policies the owner skips, the table that has them.
    ``destinations``: by a write's verb and name, and then by the schema of that name, the tables that it changes.
    A write that a view's trigger or rule replaces has none.
    """

    tables: Mapping[str, Table] = field(default_factory=dict)
    aliases: Mapping[str, Sequence[Sequence[str]]] = field(default_factory=dict)
    sequences: Mapping[str, SequencePosition] = field(default_factory=dict)
    definitions: sql_text.Definitions = field(default_factory=dict)
    unforced_policies: Mapping[str, str] = field(default_factory=dict)
    destinations: Mapping[tuple[str, str], Mapping[str, set[str]]] = field(default_factory=dict)

    def sequences_among(self, words: Iterable[str]) -> set[str]:
        return {name for name in self._named_by(words) if name in self.sequences}

    def tables_among(self, words: Iterable[str]) -> set[str]:
        return {name for name in self._named_by(words) if name in self.tables}

    def _named_by(self, words: Iterable[str]) -> Iterator[str]:
        """The full names of the sequences and tables whose unqualified name is among ``words``."""
        return chain.from_iterable(self._by_word.get(word, ()) for word in words)

    @cached_property
    def _by_word(self) -> dict[str, list[str]]:
        """The full names of all sequences and tables, indexed by their unqualified name."""
        by_word: dict[str, list[str]] = {}
        for name in chain(self.sequences, self.tables):
            by_word.setdefault(sql_text.bare_name(name), []).append(name)
        return by_word


# Rows, changes and states

#: A transaction may change so many rows, and return as many.
MOST_ROWS = 10_000

#: Gives the new value of a field.
Rewrite = Callable[[Field, Value], Value]


class TableRow(NamedTuple):
    table: Table
    values: tuple[Value, ...]

    @property
    def cells(self) -> dict[str, Value]:
        return dict(zip(self.table.columns, self.values, strict=True))

    @property
    def identity(self) -> TableRow:
        """The row with only its key, which is equal for all its versions. Without a key, that is the whole row."""
        key = self.table.key or self.table.columns
        return TableRow(self.table, tuple(value if column in key else None for column, value in self.cells.items()))

    @property
    def is_ignored(self) -> bool:
        """Whether all its columns are ignored, so that it does not even matter that the row exists."""
        return bool(self.values) and all(value == IGNORED for value in self.values)

    def fields(self) -> Iterator[tuple[Column, Value]]:
        return zip(self.table.fields, self.values, strict=True)

    def rewritten(self, rewrite: Rewrite) -> TableRow:
        return TableRow(self.table, tuple(map(rewrite, self.table.fields, self.values, strict=True)))


class Update(NamedTuple):
    old: TableRow
    new: TableRow

    @property
    def columns(self) -> list[str]:
        """The columns whose value has changed."""
        old = self.old.cells
        return [column for column, value in self.new.cells.items() if value != old[column]]


#: A row, and how many copies of it were added. Negative if they were removed. An update is one of each.
Change = tuple[TableRow, int]
#: The contents of a database, as its difference from the run's start state. So unchanged rows cost nothing.
State = frozenset[Change]
UNCHANGED: State = frozenset()


class StartState(NamedTuple):
    """The rows of all databases when a run begins, as their difference from the first rows. Removals come first."""

    changes: tuple[Change, ...] = ()
    sequences: tuple[SequencePosition, ...] = ()
    path: tuple[Transaction, ...] = ()  # the steps from the first rows to here

    def position_of(self, sequence: str, schema: Schema) -> SequencePosition:
        moved = [position for position in self.sequences if position.sequence == sequence]
        return moved[0] if moved else schema.sequences[sequence]


#: What the schema and the seed have made.
FIRST_ROWS = StartState()


def net(changes: Iterable[Change]) -> State:
    """The state that the changes add up to."""
    return frozenset(net_in_order(changes))


def net_in_order(changes: Iterable[Change]) -> list[Change]:
    """What the changes add up to: the removed rows, then the added ones in the order in which they came."""
    total: dict[TableRow, int] = {}
    for row, count in changes:
        total[row] = total.pop(row, 0) + count
    remaining = [(row, count) for row, count in total.items() if count and not row.is_ignored]
    return sorted(remaining, key=lambda change: change[1] > 0)


def tables_in(changes: Iterable[Change]) -> set[str]:
    return {row.table.name for row, _ in changes}


def only_tables(tables: Collection[str], state: State) -> State:
    """The rows of these tables, or of all if there are none."""
    return frozenset((row, count) for row, count in state if not tables or row.table.name in tables)
