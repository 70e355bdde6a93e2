"""Django's transactions and migrations on primaries that `pghc.core` orders. Copy this file into your project.

Postgres replicates no DDL, so a migration commits in parts: its SQL runs on every primary, and each RunPython runs
once, through the writer. Each part records its operations in the same transaction, so no part can run twice.
"""

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import groupby
from typing import Any

import psycopg
from django.contrib.postgres.operations import NotInTransactionMixin
from django.core.management import call_command
from django.core.management.sql import emit_pre_migrate_signal
from django.db import connection, transaction
from django.db.migrations import Migration
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ProjectState
from django.db.migrations.writer import OperationWriter

from pghc.core import MaybeCommitted, Report, SetupError, Writer, change_schema, check_setup  # or from your copy

Primaries = Mapping[str, psycopg.Connection[Any]]

#: The committed operations of unfinished migrations. The lock makes change_schema compare them on all primaries.
PROGRESS = """create table if not exists migration_progress (
                  migration text, position int, operation text not null, primary key (migration, position));
              lock table migration_progress in row exclusive mode"""

#: Returns SQL that gives another session the settings of this one. They decide on converted times, schemas and owners.
SETTINGS = """select format('select set_config(''search_path'', %L, true); set local time zone %L; set local role %I',
                            current_setting('search_path'), current_setting('timezone'), current_user)"""

#: Returns a row if this transaction has run DDL.
CHANGED_CATALOGS = """select relname from pg_stat_xact_sys_tables
    where schemaname = 'pg_catalog' and relname !~ '^pg_statistic' and n_tup_ins + n_tup_upd + n_tup_del > 0"""


@contextmanager
def ordered(writer: Writer) -> Iterator[None]:
    transaction.set_autocommit(False)  # so that atomic() uses savepoints
    try:
        with connection.wrap_database_errors, writer.transaction(connection.connection), transaction.atomic():
            yield
        callbacks = connection.run_on_commit
    finally:
        connection.close()  # Django opens another for the next query
    connection.run_on_commit = callbacks
    connection.run_and_clear_commit_hooks()


def migrate(primaries: Primaries, writer: Writer, local: Collection[str] = ()) -> None:
    """Apply all migrations on all ``primaries``, which are as for `change_schema`. Stop the other writers first."""
    regions = _Regions(primaries, writer, local)
    regions.accept(check_setup(primaries, local=local))
    regions.change([PROGRESS])  # this also waits until Django's primary has all rows of django_migrations
    executor = MigrationExecutor(connection)
    loader = executor.loader
    plan = _checked_plan(executor)
    try:
        if not executor.recorder.has_table():
            with connection.schema_editor(collect_sql=True) as editor:
                editor.create_model(executor.recorder.Migration)
            regions.change(editor.collected_sql)
        state = loader.project_state([key for key in loader.applied_migrations if key in loader.graph])
        apps = state.clone().apps
        with regions.rows_only():  # adds operations that rename the content type of a renamed model
            emit_pre_migrate_signal(0, False, connection.alias, plan=plan, apps=apps)
        for migration, _ in plan:
            _apply_in_parts(regions, migration, state)
            with ordered(writer):
                executor.record_migration(migration)
                _execute("delete from migration_progress where migration = %s", str(migration))
        with regions.rows_only():
            call_command("migrate")  # no migration is left, so it only adds content types and permissions
        regions.accept(check_setup(primaries, local=local))  # loaddata and django.contrib.sites reset sequences
    except BaseException as error:
        error.add_note("This concerns the last step. Earlier steps stay committed, and the next migrate skips them.")
        raise


@dataclass(frozen=True)
class _Regions:
    """The two ways to change all regions: SQL on every primary, or rows through the writer."""

    primaries: Primaries
    writer: Writer
    local: Collection[str]

    def change(self, statements: list[str]) -> None:
        [(settings,)] = _execute(SETTINGS)
        ddl = [settings, *statements]
        try:
            report = change_schema(self.primaries, ddl, self.local)
        except (MaybeCommitted, KeyboardInterrupt) as error:
            error.add_note(f"The ddl was {ddl!r}")
            raise
        self.accept(report)

    def accept(self, report: Report) -> None:
        """Give each region its own keys, and stop at any other problem."""
        if any(problem.kind != "sequence" for problem in report.problems):
            raise SetupError(str(report))
        for problem in report.problems:
            for statement in problem.repair:
                self.primaries[problem.node].execute(statement)

    @contextmanager
    def rows_only(self) -> Iterator[None]:
        with ordered(self.writer):
            yield
            if _execute(CHANGED_CATALOGS):
                what = f"{self.writer.node_id}: Python code has run DDL, which the other primaries would not get"
                raise SetupError(f"{what}. It was rolled back. Move that statement to a RunSQL.")


def _checked_plan(executor: MigrationExecutor) -> list[tuple[Migration, bool]]:
    """Django's plan, after the checks that ``manage.py migrate`` makes."""
    executor.loader.check_consistent_history(connection)
    if conflicts := executor.loader.detect_conflicts():
        raise SetupError(f"Migrations conflict: {conflicts}. None was applied. Run makemigrations --merge.")
    plan: list[tuple[Migration, bool]] = executor.migration_plan(executor.loader.graph.leaf_nodes())
    for migration, _ in plan:
        if any(isinstance(operation, NotInTransactionMixin) for operation in migration.operations):
            what = f"{migration} changes an index concurrently, which cannot run in a transaction"
            raise SetupError(f"{what}. No migration was applied. Use AddIndex or RemoveIndex.")
    return plan


def _apply_in_parts(regions: _Regions, migration: Migration, state: ProjectState) -> None:
    """Apply the operations that are not committed yet, and bring ``state`` to the end of the migration."""
    texts = [_text_of(operation) for operation in migration.operations]
    position = _count_committed(migration, texts)
    for operation in migration.operations[:position]:
        print(f"Skipping {migration}, committed earlier: {operation.describe()}")
        operation.state_forwards(migration.app_label, state)
    for is_sql, group in groupby(migration.operations[position:], lambda operation: operation.reduces_to_sql):
        operations = list(group)
        records = []
        for operation in operations:
            print(f"Applying {migration}: {operation.describe()}")
            row = [str(migration), position, texts[position]]
            records.append(connection.ops.compose_sql("insert into migration_progress values (%s, %s, %s)", row))
            position += 1
        if is_sql:
            regions.change([*records, *_sql_of(migration, operations, state)])
        else:
            with regions.rows_only(), connection.schema_editor() as editor:
                _execute("; ".join(records))
                _part(migration, operations).apply(state, editor)


def _count_committed(migration: Migration, texts: list[str]) -> int:
    """How many operations an earlier call has committed. They must still be the first of ``texts``."""
    rows = _execute("select operation from migration_progress where migration = %s order by position", str(migration))
    committed = [text for (text,) in rows]
    if committed != texts[: len(committed)]:
        what = f"{migration} was edited after its first operations had been committed"
        raise SetupError("\n".join([f"{what}. Restore these, and add your change after them:", *committed]))
    return len(committed)


def _text_of(operation: Operation) -> str:
    try:
        text, _imports = OperationWriter(operation).serialize()
    except ValueError:  # Django cannot write a lambda
        text = operation.describe()
    return str(text)


def _sql_of(migration: Migration, operations: list[Operation], state: ProjectState) -> list[str]:
    """Django looks up constraints in the database, so an operation must see the earlier ones. They are rolled back."""
    with transaction.atomic():
        with connection.schema_editor(collect_sql=True) as editor:
            done = 0
            for operation in operations:
                for statement in editor.collected_sql[done:]:
                    _execute(statement)
                done = len(editor.collected_sql)
                with transaction.atomic():
                    _execute("set transaction read only")  # a nested RunPython must not write
                    _part(migration, [operation]).apply(state, editor)
        transaction.set_rollback(True)
    return list(editor.collected_sql)


def _part(migration: Migration, operations: list[Operation]) -> Migration:
    part = Migration(migration.name, migration.app_label)
    part.operations = operations
    return part


def _execute(statement: str, *parameters: object) -> list[tuple[Any, ...]]:
    with connection.cursor() as cursor:
        cursor.execute(statement, parameters or None)
        return list(cursor.fetchall()) if cursor.description else []
