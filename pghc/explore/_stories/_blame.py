"""Says which columns and tables are to blame for one run that is not safe.

The judge has decided that the run is wrong. These rules only name the cause, so no mistake here can make a run safe.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import combinations, permutations
from typing import NamedTuple

from pghc.explore._judging._judge import Judge, JudgedRun
from pghc.explore._runs import Effect, Place, Row, Run, State, Table, net
from pghc.explore._stories._visible import without

_TAKEN_KEY = re.compile(r"conflict=|duplicate|unique|is taken")
#: The name of a transaction's own time, without an offset such as "+ 30 days".
_NOW = re.compile(r"<about now>|<time of (?:(?! [+-] \d).)*>")


class Blame(NamedTuple):
    """One reason why a run is wrong. ``kind`` and ``subject`` give its name, and ``how`` and ``detail`` its advice.

    ``tables``: those that its story shows, or all if there are none. ``places``: the columns that it spoils.
    """

    kind: str
    subject: str
    how: str = ""
    detail: str = ""
    tables: frozenset[str] = frozenset()
    places: frozenset[Place] = frozenset()


class Update(NamedTuple):
    old: Row
    new: Row

    @property
    def columns(self) -> list[str]:
        """The columns whose value has changed."""
        old = self.old.cells
        return [column for column, value in self.new.cells.items() if value != old[column]]


def blames(judge: Judge, verdict: JudgedRun, names: Sequence[str]) -> list[Blame]:
    """The most evident reasons for the verdict. They may hide others. ``names``: those of the transactions."""
    if verdict.finding == "unknown":
        return list(_doubts(judge, verdict, names))
    if refused := list(_refusals(verdict.raw)):
        return refused
    if verdict.finding == "reader":
        return list(_overtaken(verdict.run))
    for rule in (_unlogged, _spoiled_columns, _replaced_rows, _differing_rows, _orphans, _claims, _stale_reads):
        if found := list(rule(judge, verdict)):
            return found
    return []


def updates(effect: Effect) -> dict[Row, Update]:
    """The rows that the transaction has updated, by their identity."""
    old: dict[Row, Row] = {}
    found: dict[Row, Update] = {}
    for row, count in effect.changes:
        if count < 0:
            old.setdefault(row.identity, row)
    for row, count in effect.changes:
        if count > 0 and row.identity in old:
            found[row.identity] = Update(old[row.identity], row)
    return found


# The rules. Each has one example in its docstring.


def _doubts(judge: Judge, verdict: JudgedRun, names: Sequence[str]) -> Iterator[Blame]:
    """A transaction picks a row with ``order by random()``."""
    for doubt in judge.doubts(verdict.run):
        if doubt.kind == "unmatched":
            yield Blame("emulation", ", ".join(sorted(_written(verdict.raw))), detail=verdict.raw.unmatched)
        elif doubt.kind == "count":
            for table in sorted(_written_twice(verdict.raw)):
                yield Blame("row count", table)
        elif doubt.transaction is not None and doubt.kind == "chance":
            columns = ", ".join(map(".".join, judge.varying_columns(doubt.transaction)))
            yield Blame("chance", names[doubt.transaction], doubt.kind, columns)
        elif doubt.transaction is not None:
            yield Blame("random value", names[doubt.transaction], doubt.kind)


def _refusals(raw: Run) -> Iterator[Blame]:
    """Two regions insert the same e-mail address, so a link stops, or Spock discards the second transaction."""
    if raw.blocked:
        written = sorted(raw.effects[raw.blocked.transaction].writes)
        named = [table for table in written if table.rpartition(".")[2].strip('"') in raw.error]
        table = max(named or written, key=len, default="")
        how = "policy" if "row-level security" in raw.error else ""
        yield Blame(_kind_of(raw.error), table, how, tables=frozenset([table]))
    for losses in raw.losses.values():
        for loss in losses:
            if loss.kind == "discarded" and loss.row:
                kind = "row" if "is missing" in loss.why else _kind_of(loss.why)
                yield Blame(kind, loss.row.table.name, "discarded")


def _kind_of(error: str) -> str:
    return "key" if _TAKEN_KEY.search(error) else "constraint"


def _unlogged(judge: Judge, verdict: JudgedRun) -> Iterator[Blame]:
    """A transaction writes an unlogged table, which no other region ever sees."""
    for table in _differing_tables(judge, verdict):
        if not table.is_logged:
            yield _whole_table("unlogged", table)


def _replaced_rows(judge: Judge, verdict: JudgedRun) -> Iterator[Blame]:
    """Under last-writer-wins, two regions insert the same key, and one of the two rows disappears."""
    for losses in verdict.raw.losses.values():
        for loss in losses:
            if loss.row and loss.kind in ("older", "overwritten") and loss.write == "insert":
                blame = _whole_table("key", loss.row.table, "replaced")
                if not blame.places <= judge.ignored:
                    yield blame


def _spoiled_columns(judge: Judge, verdict: JudgedRun) -> Iterator[Blame]:
    """Two transactions update one row, and a column ends with a value that no single database gives."""
    for one, other, mine, theirs in _shared_rows(verdict.raw):
        table, identity = mine.new.table, mine.new.identity
        for column in dict.fromkeys(mine.columns + theirs.columns):
            if (table.name, column) in judge.ignored or not _is_spoiled(judge, verdict, identity, column):
                continue
            writer = one if column in mine.columns else other
            how = _nature(judge, writer, identity, column)
            if column in mine.columns and column in theirs.columns:
                if how == "value":
                    how = _nature(judge, other, identity, column)
                yield _column("column", table, column, how)
            else:
                undoing = theirs if writer == one else mine
                yield _column("undone", table, column, how, ", ".join(undoing.columns))


def _differing_rows(judge: Judge, verdict: JudgedRun) -> Iterator[Blame]:
    """An update overtakes the insert of its row, so one region skips it."""
    kinds_of_loss: set[str] = set()
    for losses in verdict.raw.losses.values():
        kinds_of_loss.update(loss.kind for loss in losses)
    for table in _differing_tables(judge, verdict):
        yield _whole_table("row", table, "truncate" if "truncate" in kinds_of_loss else "")


def _orphans(judge: Judge, verdict: JudgedRun) -> Iterator[Blame]:
    """One region deletes an item, while another inserts a review of it."""
    for deleting, inserting in permutations(verdict.run.effects.values(), 2):
        kept = {row.identity for row, count in deleting.changes if count > 0}
        deleted = [row for row, count in deleting.changes if count < 0 and row.identity not in kept]
        children = [row for row, count in inserting.changes if count > 0]
        for parent in deleted:
            key = {parent.cells[column] for column in parent.table.key}
            for child in children:
                if parent.table.name in child.table.parents and key <= set(child.values):
                    tables = frozenset([child.table.name, parent.table.name])
                    places = _places(child.table) | _places(parent.table)
                    yield Blame("foreign key", child.table.name, "", parent.table.name, tables, places)


def _claims(judge: Judge, verdict: JudgedRun) -> Iterator[Blame]:
    """Two workers set one job to 'running'. On one database, the second would not have written that value."""
    for one, other, mine, theirs in _shared_rows(verdict.run):
        identity = mine.new.identity
        for column in mine.columns:
            if column not in theirs.columns:
                continue
            for transaction in (one, other):
                if len(_serial_values(judge, transaction, identity, column)) > 1:
                    is_counter = _nature(judge, transaction, identity, column) == "counter"
                    yield _column("column", identity.table, column, "counter" if is_counter else "claim")


def _stale_reads(judge: Judge, verdict: JudgedRun) -> Iterator[Blame]:
    """Two regions count the taken seats, and each books the last one."""
    run = verdict.run
    for writer, reader in permutations(run.effects, 2):
        if writer in run.schedule.seen_by(reader):
            continue
        informed = [serial for serial in judge.serial if writer in serial.schedule.seen_by(reader)]
        if any(_outcome(serial.effects[reader]) == _outcome(run.effects[reader]) for serial in informed):
            continue
        for table in sorted(_changed(run.effects[writer]) & _searched(run.effects[reader])):
            yield Blame("stale read", table)


def _overtaken(run: Run) -> Iterator[Blame]:
    """An answer arrives in a region before its question."""
    schedule = run.schedule
    found: set[str] = set()
    for later in run.effects:
        for earlier in schedule.seen_by(later):
            if any(order.index(later) < order.index(earlier) for order in schedule.orders):
                written = _changed(run.effects[earlier])
                found |= (written & (run.effects[later].reads | run.effects[later].writes)) or written
    if not found:  # no cause was overtaken: a region shows a write that it must not show without a concurrent one
        for writer, reader in permutations(run.effects.values(), 2):
            found |= _changed(writer) & reader.reads
    for table in sorted(found):
        yield Blame("reader", table)


# What the rules ask about a run


def _column(kind: str, table: Table, column: str, how: str, detail: str = "") -> Blame:
    return Blame(
        kind, f"{table.name}.{column}", how, detail, frozenset([table.name]), frozenset([(table.name, column)])
    )


def _whole_table(kind: str, table: Table, how: str = "") -> Blame:
    return Blame(kind, table.name, how, "", frozenset([table.name]), _places(table))


def _places(table: Table) -> frozenset[Place]:
    return frozenset((table.name, column) for column in table.columns)


def _shared_rows(run: Run) -> Iterator[tuple[int, int, Update, Update]]:
    """Two transactions that the regions see in different orders, with their updates of one row."""
    for one, other in combinations(sorted(run.effects), 2):
        if run.schedule.agrees_on([one, other]):
            continue
        theirs = updates(run.effects[other])
        for identity, mine in updates(run.effects[one]).items():
            if identity in theirs:
                yield one, other, mine, theirs[identity]


def _is_spoiled(judge: Judge, verdict: JudgedRun, identity: Row, column: str) -> bool:
    """Whether the regions end with different values in this cell, or with one that no serial order gives."""
    if len({_cell(end, identity, column) for end in verdict.raw.ends}) > 1:
        return True
    serial = {_cell(run.ends[0], identity, column) for run in judge.serial}
    return _cell(verdict.run.ends[0], identity, column) not in serial


def _cell(state: State, identity: Row, column: str) -> State:
    """The state's change of one cell. It is empty if the cell has its first value."""
    table = Table(identity.table.name, (column,))
    return net((Row(table, (row.cells[column],)), count) for row, count in state if row.identity == identity)


def _serial_values(judge: Judge, transaction: int, identity: Row, column: str) -> set[tuple[str | None, ...]]:
    """What the transaction leaves in a cell in each serial order. The empty tuple: it does not update the row."""
    values: set[tuple[str | None, ...]] = set()
    for run in judge.serial:
        update = updates(run.effects[transaction]).get(identity)
        values.add((update.new.cells[column],) if update else ())
    return values


def _nature(judge: Judge, transaction: int, identity: Row, column: str) -> str:
    """Whether the transaction writes its "time", a "counter" that depends on earlier writes, or another "value"."""
    values = [written[0] or "" for written in _serial_values(judge, transaction, identity, column) if written]
    if any(_NOW.fullmatch(value) for value in values):
        return "time"
    numbers = [value for value in values if value.lstrip("-").replace(".", "").isdigit()]
    hits_a_limit = any(run.effects[transaction].failed for run in judge.serial)
    return "counter" if len(numbers) > 1 or (numbers and hits_a_limit) else "value"


def _differing_tables(judge: Judge, verdict: JudgedRun) -> list[Table]:
    ends = [without(judge.ignored, end) for end in verdict.raw.ends]
    disputed = frozenset.union(*ends) - frozenset.intersection(*ends)
    return sorted({row.table for row, _ in disputed}, key=lambda table: table.name)


def _changed(effect: Effect) -> set[str]:
    """The tables in which the transaction has changed a value that the judge sees."""
    return {row.table.name for row, _ in net(effect.changes)}


def _searched(effect: Effect) -> set[str]:
    """The tables that the transaction has read, or has tried to write other than by an insert."""
    removed = {row.table.name for row, count in effect.changes if count < 0}
    return {*effect.reads, *removed, *(effect.targets - effect.writes)}


def _outcome(effect: Effect) -> tuple[State, tuple[Row, ...]]:
    return net(effect.changes), effect.answer


def _written(run: Run) -> set[str]:
    return set().union(*(effect.writes for effect in run.effects.values()))


def _written_twice(run: Run) -> set[str]:
    return {mine.new.table.name for _, _, mine, _ in _shared_rows(run)} or _written(run)
