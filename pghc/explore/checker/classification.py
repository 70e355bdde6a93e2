"""Says which kind of anomaly a wrong run shows, and in which column or table. Each rule has an example."""

from collections.abc import Iterator
from itertools import chain, combinations, permutations

from pghc.explore.checker.ignored_columns import net_without
from pghc.explore.checker.serializability import RunVerdict
from pghc.explore.model.findings import AnomalyKind, RunAnomaly, Variant
from pghc.explore.model.history import Effect, PlayedRun, Refusal
from pghc.explore.model.schedule import Step
from pghc.explore.model.schema import State, Table, TableRow, Update, net, tables_in
from pghc.explore.model.values import Column, Value, is_number, is_present_time


def anomalies_of(verdict: RunVerdict) -> list[RunAnomaly]:
    """The most evident anomalies of a run, which may hide others. Empty if no rule fits."""
    if not verdict.is_counterexample:
        return list(verdict.doubts)
    at_the_end = [_unlogged_writes, _spoiled_columns, _replaced_rows, _differing_rows, _orphans, _claims, _stale_reads]
    rules = [_misled_readers, _missed_rows] if verdict.finding == "reader" else at_the_end
    for rule in [_refusals, *rules]:
        if found := list(dict.fromkeys(rule(verdict))):
            return found
    return []


def _refusals(verdict: RunVerdict) -> Iterator[RunAnomaly]:
    """Find the transactions that a region has refused to apply.

    For example, two regions insert the same e-mail address, so a link stops, or Spock discards the second transaction.
    """
    run = verdict.raw
    if run.blocked and (refusal := run.refusal):
        anomaly = _of_refusal(run, run.blocked, refusal, Variant.PLAIN)
        yield anomaly._replace(tables=frozenset([refusal.table]))
    for step, losses in run.losses.items():
        for loss in losses:
            if loss.refusal:
                yield _of_refusal(run, step, loss.refusal, Variant.DISCARDED)


def _of_refusal(run: PlayedRun, step: Step, refusal: Refusal, of_a_conflict: Variant) -> RunAnomaly:
    """The anomaly of a transaction that a region has refused.

    If the region has just the rows on which the transaction ran, no other transaction is to blame.
    """
    kinds = {
        "key": AnomalyKind.KEY,
        "missing row": AnomalyKind.ROW,
        "policy": AnomalyKind.CONSTRAINT,
        "constraint": AnomalyKind.CONSTRAINT,
    }
    kind, home = kinds[refusal.reason], Step(run.schedule.homes[step.transaction], step.transaction)
    if refusal.reason == "policy":
        return RunAnomaly(kind, refusal.table, Variant.POLICY)
    if run.before(step) == run.before(home):
        return RunAnomaly(kind, refusal.table, Variant.ALONE, related=(refusal.message,))
    return RunAnomaly(kind, refusal.table, of_a_conflict)


def _unlogged_writes(verdict: RunVerdict) -> Iterator[RunAnomaly]:
    """Find the unlogged tables in which the regions differ. No other region ever sees a write to such a table."""
    for table in _differing_tables(verdict):
        if not table.is_logged:
            yield _of_table(AnomalyKind.UNLOGGED, table)


def _spoiled_columns(verdict: RunVerdict) -> Iterator[RunAnomaly]:
    """Find the columns that end with a value that no single database gives, after two updates of one row."""
    for one, other, mine, theirs in _shared_rows(verdict.raw):
        identity = mine.new.identity
        for name in dict.fromkeys(mine.columns + theirs.columns):
            column = Column(identity.table.name, name)
            if column in verdict.ignored or not _is_spoiled(verdict, identity, name):
                continue
            writer = one if name in mine.columns else other
            variant = _variant_of_write(verdict, writer, identity, name)
            if name in mine.columns and name in theirs.columns:
                if variant is Variant.PLAIN:
                    variant = _variant_of_write(verdict, other, identity, name)
                yield _of_column(AnomalyKind.COLUMN, column, variant)
            else:
                undoing = theirs if writer == one else mine
                yield _of_column(AnomalyKind.UNDONE, column, variant)._replace(related=tuple(undoing.columns))


def _replaced_rows(verdict: RunVerdict) -> Iterator[RunAnomaly]:
    """Find the tables that have lost an inserted row.

    For example, under last-writer-wins, two regions insert the same key, and one of the two rows disappears.
    """
    for loss in verdict.run.all_losses:
        if loss.kind in ("older", "overwritten") and loss.write == "insert" and not loss.row.is_ignored:
            yield _of_table(AnomalyKind.KEY, loss.row.table, Variant.REPLACED)


def _differing_rows(verdict: RunVerdict) -> Iterator[RunAnomaly]:
    """Find the tables in which the regions end with different rows.

    For example, an update overtakes the insert of its row, so one region skips it.
    """
    truncated = {loss.row.table for loss in verdict.raw.all_losses if loss.kind == "truncate"}
    for table in _differing_tables(verdict):
        yield _of_table(AnomalyKind.ROW, table, Variant.TRUNCATE if table in truncated else Variant.PLAIN)


def _orphans(verdict: RunVerdict) -> Iterator[RunAnomaly]:
    """Find the new rows whose parent another transaction has deleted.

    For example, one region deletes an item, while another inserts a review of it.
    """
    for deleting, inserting in permutations(verdict.run.effects.values(), 2):
        deleted = [row for row in deleting.removed if row.identity not in deleting.updates and not row.is_ignored]
        for parent in deleted:
            key = {parent.cells[column] for column in parent.table.key}
            for child in inserting.added:
                if parent.table.name in child.table.parents and key <= set(child.values):
                    yield RunAnomaly(
                        AnomalyKind.FOREIGN_KEY,
                        child.table.name,
                        related=(parent.table.name,),
                        tables=frozenset([child.table.name, parent.table.name]),
                        spoiled=frozenset(child.table.fields + parent.table.fields),
                    )


def _claims(verdict: RunVerdict) -> Iterator[RunAnomaly]:
    """Find the columns that two transactions change in one row, where a serial write depends on the order.

    For example, two workers set one job to 'running'. On one database, the second would not have written that value.
    """
    for one, other, mine, theirs in _shared_rows(verdict.run):
        identity = mine.new.identity
        for name in [name for name in mine.columns if name in theirs.columns]:
            for transaction in (one, other):
                if len(_serial_values(verdict, transaction, identity, name)) > 1:
                    is_counter = _variant_of_write(verdict, transaction, identity, name) is Variant.COUNTER
                    variant = Variant.COUNTER if is_counter else Variant.CLAIM
                    yield _of_column(AnomalyKind.COLUMN, Column(identity.table.name, name), variant)


def _stale_reads(verdict: RunVerdict) -> Iterator[RunAnomaly]:
    """Find the tables in which a transaction has missed a write that would have changed its result.

    For example, two regions count the taken seats, and each books the last one.
    """
    run = verdict.run
    for writer, reader in permutations(run.effects, 2):
        if writer in run.schedule.seen_by(reader):
            continue
        informed = [serial for serial in verdict.serial if writer in serial.schedule.seen_by(reader)]
        if all(serial.effects[reader].result != run.effects[reader].result for serial in informed):
            for table in sorted(_changed_tables(run.effects[writer]) & run.effects[reader].searched):
                yield RunAnomaly(AnomalyKind.STALE_READ, table)


def _misled_readers(verdict: RunVerdict) -> Iterator[RunAnomaly]:
    """Find the tables whose writes arrive in an order that misleads a reader.

    For example, an answer arrives in a region before its question.
    """
    effects, schedule = verdict.run.effects, verdict.run.schedule
    overtaken: set[str] = set()
    needed: set[str] = set()  # an insert needs no other row of its table
    for later, effect in effects.items():
        for earlier in schedule.seen_by(later):
            if any(order.index(later) < order.index(earlier) for order in schedule.orders):
                written = _changed_tables(effects[earlier])
                overtaken |= (written & (effect.reads.tables | effect.writes)) or written
                needed |= written & effect.searched
    missed: set[str] = set()  # by a concurrent transaction, which must then come first
    for writer, reader in permutations(effects.values(), 2):
        missed |= _changed_tables(writer) & reader.reads.tables
    for table in sorted(needed or overtaken or missed):
        yield RunAnomaly(AnomalyKind.READER, table, Variant.PLAIN if overtaken else Variant.CONCURRENT)


def _missed_rows(verdict: RunVerdict) -> Iterator[RunAnomaly]:
    """Find the tables that one transaction changes and another searches, if only for rows to write.

    For example, an update of all open purchases misses a new one, which a reader has already seen.
    """
    for writer, reader in permutations(verdict.run.effects.values(), 2):
        for table in sorted(_changed_tables(writer) & reader.searched):
            yield RunAnomaly(AnomalyKind.READER, table, Variant.CONCURRENT)


# What the rules ask about a run


def _of_column(kind: AnomalyKind, column: Column, variant: Variant) -> RunAnomaly:
    """An anomaly that spoils only this column."""
    return RunAnomaly(kind, column, variant, tables=frozenset([column.table]), spoiled=frozenset([column]))


def _of_table(kind: AnomalyKind, table: Table, variant: Variant = Variant.PLAIN) -> RunAnomaly:
    """An anomaly that spoils all columns of this table."""
    return RunAnomaly(kind, table.name, variant, tables=frozenset([table.name]), spoiled=frozenset(table.fields))


def _shared_rows(run: PlayedRun) -> Iterator[tuple[int, int, Update, Update]]:
    """Two transactions that the regions see in different orders, with their updates of one row."""
    for one, other in combinations(sorted(run.effects), 2):
        if run.schedule.agrees_on([one, other]):
            continue
        for identity, mine in run.effects[one].updates.items():
            if theirs := run.effects[other].updates.get(identity):
                yield one, other, mine, theirs


def _is_spoiled(verdict: RunVerdict, identity: TableRow, column: str) -> bool:
    """Whether the regions end with different values in this cell, or with one that no serial order gives."""
    if len({_cell(end, identity, column) for end in verdict.raw.ends}) > 1:
        return True
    serial = {_cell(run.ends[0], identity, column) for run in verdict.serial}
    return _cell(verdict.run.ends[0], identity, column) not in serial


def _cell(state: State, identity: TableRow, column: str) -> State:
    """The state's change of one cell. It is empty if the cell has its first value."""
    table = Table(identity.table.name, (column,))
    return net((TableRow(table, (row.cells[column],)), count) for row, count in state if row.identity == identity)


def _serial_values(verdict: RunVerdict, transaction: int, identity: TableRow, column: str) -> set[tuple[Value, ...]]:
    """What the transaction leaves in a cell in each serial order. The empty tuple: it does not update the row."""
    updates = [run.effects[transaction].updates.get(identity) for run in verdict.serial]
    return {(update.new.cells[column],) if update else () for update in updates}


def _variant_of_write(verdict: RunVerdict, transaction: int, identity: TableRow, column: str) -> Variant:
    """Classify the transaction's write of a cell as the present time, a counter or a plain value."""
    values = list(chain.from_iterable(_serial_values(verdict, transaction, identity, column)))
    if any(map(is_present_time, values)):
        return Variant.TIME
    numbers = list(filter(is_number, values))
    hits_a_limit = any(run.effects[transaction].failed for run in verdict.serial)
    return Variant.COUNTER if len(numbers) > 1 or (numbers and hits_a_limit) else Variant.PLAIN


def _differing_tables(verdict: RunVerdict) -> list[Table]:
    ends = [net_without(verdict.ignored, end) for end in verdict.raw.ends]
    disputed = frozenset.union(*ends) - frozenset.intersection(*ends)
    return sorted({row.table for row, _ in disputed}, key=lambda table: table.name)


def _changed_tables(effect: Effect) -> set[str]:
    """The tables in which the transaction has changed a value that is compared."""
    return tables_in(net(effect.changes))
