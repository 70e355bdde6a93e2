"""Decides whether the report may offer to ignore a column. It must look like bookkeeping, and decide nothing.

``last_seen`` and ``deleted_at`` both get the present time. Only what the operations do with them tells them apart.
"""

from collections.abc import Collection, Sequence
from itertools import chain

from pghc.explore.checker.ignored_columns import net_without
from pghc.explore.checker.serializability import Check
from pghc.explore.checker.survey import Survey
from pghc.explore.model import sql_text
from pghc.explore.model.history import Effect, effects_of
from pghc.explore.model.values import Column, Value, is_number, is_present_time

#: A column without times may be bookkeeping if this share of the operations writes it, and at least so many do.
BUSY_SHARE, BUSY_OPERATIONS = 2 / 3, 4


def decides_nothing(column: Column, surveys: Sequence[Survey]) -> bool:
    """Whether the column looks like bookkeeping, and no condition or operation seems to depend on its value."""
    for survey in surveys:
        if survey.evidence.why_incomplete:  # the missing runs might show what it decides
            return False
        checks = [check for check in survey.checks if _is_written(column, check)]
        if not _looks_like_bookkeeping(column, checks, len(survey.behaviours)) or _is_in_a_condition(column, survey):
            return False
        overwriters = set()
        for behaviour in survey.behaviours:
            changes = chain.from_iterable(_changes(column, effect) for effect in behaviour.effects)
            if any(old is not None for old, _ in changes):
                overwriters.add(behaviour.name)
        if any(_steers(column, check, overwriters) or _absence_is_disputed(column, check) for check in checks):
            return False
    return True


def _looks_like_bookkeeping(column: Column, checks: Sequence[Check], operations: int) -> bool:
    """Whether the column only gets the present time, or a text that most operations leave besides their own work."""
    values: set[Value] = set()
    writers: set[str] = set()
    for check in checks:
        for number, name in enumerate(check.trial.names):
            own: set[Value] = set()
            for run in check.serial:
                effect = run.effects[number]
                own.update(new for _, new in _changes(column, effect))
                if own and (net_without([column], effect.changes) or effect.reads.tables - {column.table}):
                    writers.add(name)
            if len(own) > 1:  # it builds on what another transaction has written, as a counter does
                return False
            values |= own
    is_text = not any(value is None or is_number(value) or value in ("t", "f") for value in values)
    return all(map(is_present_time, values)) or (
        is_text and len(writers) >= max(BUSY_OPERATIONS, BUSY_SHARE * operations)
    )


def _is_in_a_condition(column: Column, survey: Survey) -> bool:
    """Whether a constraint tests the column, or a statement, view or function that an operation has used does."""
    table, word = survey.evidence.schema.tables[column.table], column.name.lower()
    if table.is_constrained(column.name) or word in sql_text.all_words(table.checks):
        return True
    names = {"new", "old"} | {
        name.lower() for _, name in survey.evidence.schema.aliases[column.table]
    }  # or in a trigger
    for statement in set[str]().union(*(behaviour.sql for behaviour in survey.behaviours)):
        words = sql_text.words(statement)
        if word in words and names & words and word in sql_text.deciding_words(statement):
            return True
    return False


def _steers(column: Column, check: Check, overwriters: Collection[str]) -> bool:
    """Whether the application's own code may act on the column: a transaction does something else after its writer.

    The ``overwriters`` write it also if it has a value, so they do not ask whether it is null.
    """
    for run in check.serial:
        writer, *later = run.schedule.orders[0]
        changes = _changes(column, run.effects[writer])
        if not changes:
            continue
        for reader in later:
            effects = [serial.effects[reader] for serial in check.serial]
            may_test_null = any(old is None for old, _ in changes) and check.trial.names[reader] not in overwriters
            if may_test_null and any(_changes(column, effect) for effect in effects):
                return True  # only the first one sets it
            if not any(column.table in effect.reads.tables for effect in effects):
                continue
            if may_test_null and len({effect.result for effect in effects}) > 1:
                return True
            if not _has_other_reason(column, run.effects[writer], effects) and _reacts(column, check, reader):
                return True
    return False


def _has_other_reason(column: Column, writer: Effect, reader: Sequence[Effect]) -> bool:
    """Whether the reader can have seen another change of the writer."""
    words = sql_text.all_words(chain.from_iterable(effect.sql for effect in reader))
    for row, _ in writer.changes:
        update = writer.updates.get(row.identity)
        if update and row.table.name == column.table:
            if any(name.lower() in words for name in update.columns if name != column.name):
                return True
        elif any(row.table.name in effect.reads.tables or row.identity in effect.updates for effect in reader):
            return True
    return False


def _reacts(column: Column, check: Check, transaction: int) -> bool:
    """Whether the transaction's result depends on the order, apart from the column itself."""
    serial = Check(check.trial, check.ignored | {column}).serial
    return len({run.effects[transaction].result for run in serial}) > 1


def _absence_is_disputed(column: Column, check: Check) -> bool:
    """Whether a region ends with null in a row in which a transaction has set the column."""
    for run in check.trial.runs.replicated:
        if run.blocked:
            continue
        for effect in run.effects.values():
            for identity, (old, new) in effect.updates.items():
                if identity.table.name != column.table or old.cells[column.name] is not None:
                    continue
                if new.cells[column.name] is None:
                    continue
                for end in run.ends:
                    versions = [(row.cells[column.name], count) for row, count in end if row.identity == identity]
                    if not versions or (None, 1) in versions:
                        return True
    return False


def _is_written(column: Column, check: Check) -> bool:
    return any(_changes(column, effect) for effect in effects_of(check.serial))


def _changes(column: Column, effect: Effect) -> list[tuple[Value, Value]]:
    """The old and the new value, for each row in which the transaction has changed the column."""
    changes = []
    for update in effect.updates.values():
        if update.new.table.name == column.table and column.name in update.columns:
            changes.append((update.old.cells[column.name], update.new.cells[column.name]))
    return changes
