"""What was seen while transactions ran: answers, effects, whole runs, and the tables that each has used."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from functools import cache, cached_property
from itertools import chain
from typing import Literal, NamedTuple

from pghc.explore.model import sql_text
from pghc.explore.model.schedule import Schedule, Step
from pghc.explore.model.schema import UNCHANGED, Change, Rewrite, Schema, State, TableRow, Update, net, tables_in
from pghc.explore.model.values import AnswerField, Field, Value


class AnswerForm(Enum):
    """The shape of a transaction's answer: rows, a value or an error."""

    ROWS = auto()  # of SQL statements, with one part for each row
    VALUE = auto()  # of a function or a command, with one part of small pieces
    ERROR = auto()  # with one part: its kind and its message


class AnswerPart(NamedTuple):
    """One row, returned value or error in an answer.

    ``position``: that of a row's statement, and of the row if the query sorts. Else rows come in any order.
    """

    fields: tuple[AnswerField, ...]
    values: tuple[Value, ...]
    position: tuple[int, int] = (0, 0)


@dataclass(frozen=True)
class Answer:
    """What a client gets. False if that is nothing."""

    form: AnswerForm = AnswerForm.ROWS
    parts: tuple[AnswerPart, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.parts)

    def fields(self) -> Iterator[tuple[AnswerField, Value]]:
        for part in self.parts:
            yield from zip(part.fields, part.values, strict=True)

    def rewritten(self, rewrite: Rewrite) -> Answer:
        parts = [
            part._replace(values=tuple(map(rewrite, part.fields, part.values, strict=True))) for part in self.parts
        ]
        if len(parts) > 1:
            parts.sort(key=lambda part: (part.position, repr(part.values)))
        return Answer(self.form, tuple(parts))


@dataclass(frozen=True)
class ReadSet:
    """The ``tables`` that a transaction has read. Unless it ``is_complete``, it may have read any other, too.

    ``rows``: all that it has looked at in the ``watched`` tables.
    """

    tables: frozenset[str] = frozenset()
    is_complete: bool = True
    watched: frozenset[str] = frozenset()
    rows: frozenset[TableRow] = frozenset()

    def may_include(self, table: str) -> bool:
        return table in self.tables or not self.is_complete


class TransactionTimes(NamedTuple):
    """A transaction's ``now()``, and the moments between which its code can have read any other clock."""

    now: int = 0
    began: int = 0
    ended: int = 0


@dataclass(frozen=True)
class Effect:
    """What a transaction did in its home."""

    changes: tuple[Change, ...] = ()
    answer: Answer = field(default_factory=Answer)
    failed: bool = False
    clock: TransactionTimes = field(default_factory=TransactionTimes)
    reads: ReadSet = field(default_factory=ReadSet)
    draws: frozenset[str] = frozenset()  # sequences
    targets: frozenset[str] = frozenset()  # tables that it has tried to write
    sql: frozenset[str] = frozenset()  # its statements, with those of the functions, views and triggers that they use
    used_random: bool = False  # of Postgres
    chose: bool = False  # by chance, as its SQL or Python's module random shows
    keeps_lock: bool = False  # it still holds an advisory lock after its end
    queries: frozenset[int] = frozenset()  # of a transaction in SQL: the positions of the statements that return rows

    @property
    def writes(self) -> set[str]:
        return tables_in(self.changes)

    @property
    def added(self) -> list[TableRow]:
        return [row for row, count in self.changes if count > 0]

    @property
    def removed(self) -> list[TableRow]:
        return [row for row, count in self.changes if count < 0]

    @property
    def searched(self) -> set[str]:
        """The tables that it has read, or has tried to write other than by an insert."""
        return {*self.reads.tables, *(row.table.name for row in self.removed), *(self.targets - self.writes)}

    @cached_property
    def updates(self) -> dict[TableRow, Update]:
        """The rows that it has updated, by their identity."""
        first_versions = {row.identity: row for row in reversed(self.removed)}
        updates = {}
        for row in self.added:
            if old := first_versions.get(row.identity):
                updates[row.identity] = Update(old, row)
        return updates

    @property
    def result(self) -> tuple[State, Answer]:
        """All that others can see of it."""
        return net(self.changes), self.answer

    @property
    def outline(self) -> tuple[bool, list[str]]:
        """A coarse view of the effect, which is equal for two runs that have taken the same branch."""
        return self.failed, sorted(row.table.name for row, _ in self.changes)

    def fields(self) -> Iterator[tuple[Field, Value]]:
        """The values of its new rows and of its answer."""
        for row in self.added:
            yield from row.fields()
        yield from self.answer.fields()

    def table_named_in(self, error: str) -> str:
        """The written table that an error of Postgres is about."""
        named = [table for table in self.writes if table.rpartition(".")[2].strip('"') in error]
        return max(sorted(named or self.writes), key=len, default="")

    def new_values(self) -> set[Value]:
        """The values that it has written, and that the rows did not have before."""
        written = set(chain.from_iterable(row.values for row in self.added))
        return written.difference(*(row.values for row in self.removed))


class Refusal(NamedTuple):
    """Why a region cannot apply a transaction. ``message`` is that of the server. ``key``: as ``(id)=(7)``."""

    reason: Literal["key", "policy", "missing row", "constraint"]
    table: str
    message: str
    key: str = ""


class Loss(NamedTuple):
    """A write that last-writer-wins has dropped when a transaction arrived.

    ``row``: the write, as far as it is known. ``rival``: the transaction that wrote the other version, if any.
    """

    kind: Literal["older", "overwritten", "missing", "discarded", "truncate"]
    row: TableRow
    write: Literal["insert", "update", "delete", "truncate"]
    rival: int | None = None
    refusal: Refusal | None = None  # for which a whole transaction was discarded


@dataclass(frozen=True)
class PlayedRun:
    """The record of one played schedule: each transaction's effect, and each region's states.

    ``states``: the region's rows after each step. The run ends early at the ``refusal`` of step ``blocked``.
    """

    schedule: Schedule
    effects: Mapping[int, Effect]  # in the order of the commits
    states: Mapping[Step, State]
    blocked: Step | None = None
    refusal: Refusal | None = None
    losses: Mapping[Step, tuple[Loss, ...]] = field(default_factory=dict)
    unmatched: str = ""  # why the emulation of a product may differ from the product in this run
    is_replay: bool = False  # it has the effects of another run, and only their arrivals differ

    def history(self, region: int) -> list[State]:
        """All that a reader in the region could see, in order."""
        return [UNCHANGED, *(state for step, state in self.states.items() if step.region == region)]

    def before(self, step: Step) -> State:
        """The state of the step's region before the step."""
        return self.history(step.region)[len(self.schedule.before(step))]

    @cached_property
    def ends(self) -> list[State]:
        """The last state of each region."""
        return [self.history(region)[-1] for region in range(len(self.schedule.orders))]

    @property
    def answers(self) -> dict[int, Answer]:
        return {transaction: effect.answer for transaction, effect in self.effects.items()}

    @property
    def all_losses(self) -> list[Loss]:
        return list(chain.from_iterable(self.losses.values()))

    def rows(self) -> dict[TableRow, int]:
        """Every row of the run, with the first transaction that wrote it or removed it."""
        rows: dict[TableRow, int] = {}
        for transaction, effect in self.effects.items():
            for row, _ in effect.changes:
                rows.setdefault(row, transaction)
        for step, state in self.states.items():  # a replica trigger may write other rows
            for row, _ in state:
                rows.setdefault(row, step.transaction)
        return rows

    def rewritten(self, rewrite: Rewrite) -> PlayedRun:
        """The run with other values in all its rows and answers."""
        new_row = cache(lambda row: row.rewritten(rewrite))
        new_state = cache(lambda state: net((new_row(row), count) for row, count in state))
        effects: dict[int, Effect] = {}
        for transaction, effect in self.effects.items():
            changes = tuple((new_row(row), count) for row, count in effect.changes)
            reads = replace(effect.reads, rows=frozenset(map(new_row, effect.reads.rows)))
            effects[transaction] = replace(
                effect, changes=changes, answer=effect.answer.rewritten(rewrite), reads=reads
            )
        losses: dict[Step, tuple[Loss, ...]] = {}
        for step, lost in self.losses.items():
            losses[step] = tuple(loss._replace(row=new_row(loss.row)) for loss in lost)
        states = {step: new_state(state) for step, state in self.states.items()}
        return replace(self, effects=effects, states=states, losses=losses)


def effects_of(runs: Iterable[PlayedRun]) -> Iterator[Effect]:
    return chain.from_iterable(run.effects.values() for run in runs)


@dataclass
class Usage:
    """The tables that a transaction has read and written, over all its runs.

    ``reads``: with the tables in which it looks for a row to write. ``writes``: also if it has found none.

    They tell which other transactions it could meet with other rows.
    """

    reads: set[str] = field(default_factory=set)
    writes: set[str] = field(default_factory=set)

    def add(self, effect: Effect, schema: Schema) -> None:
        self.writes |= effect.writes | effect.targets
        self.reads |= effect.searched
        for table in effect.writes:
            self.reads.update(schema.tables[table].parents)
        if not effect.reads.is_complete:
            for table in schema.tables_among(sql_text.all_words(effect.sql)):
                self.reads.update([table, *schema.tables[table].parents])

    @property
    def tables(self) -> set[str]:
        return self.reads | self.writes

    def meets(self, other: Usage) -> set[str]:
        """The tables that either transaction writes and the other uses."""
        return (self.writes & other.tables) | (other.writes & self.tables)
