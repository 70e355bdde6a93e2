"""Django's transactions and migrations on primaries that `pghc.core` orders. Copy this file into your project.

Postgres replicates no DDL, so a migration commits in parts: its SQL runs on every primary, and each RunPython runs
once, through the writer. Each part records its operations in the same transaction, so no part can run twice.
"""

import inspect
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import groupby
from typing import Any, NamedTuple

import psycopg
from django.contrib.postgres.operations import NotInTransactionMixin
from django.contrib.postgres.signals import get_citext_oids, get_hstore_oids
from django.core.management import call_command
from django.core.management.sql import emit_pre_migrate_signal
from django.db import connection, transaction
from django.db.migrations import Migration, RunPython, SeparateDatabaseAndState
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ProjectState
from django.db.migrations.writer import OperationWriter
from psycopg.rows import tuple_row

from pghc.core import Report, SetupError, Writer, change_schema, check_setup  # or from your copy

Primaries = Mapping[str, psycopg.Connection[Any]]

#: The committed parts of unfinished migrations. The lock makes change_schema compare them on all primaries.
PROGRESS = """create table if not exists migration_progress (
                  migration text,
                  position int,                -- of the part's first operation
                  operations text[] not null,
                  ddl text[],                  -- null for Python code
                  entry bigint not null,       -- the chain's last entry at the commit
                  primary key (migration, position));
              lock table migration_progress in row exclusive mode"""
LAST_ENTRY = "(select coalesce(max(zk_id), 0) from public.chain)"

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
    regions.finish_last_change()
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
        error.add_note("To continue, call migrate again. SQL that you run with change_schema yourself would run twice.")
        raise


class _Record(NamedTuple):
    """A row of migration_progress."""

    migration: str
    position: int
    operations: list[str]
    ddl: list[str] | None

    def insert(self) -> str:
        return _with_values(f"insert into migration_progress values (%s, %s, %s, %s, {LAST_ENTRY})", *self)


@dataclass(frozen=True)
class _Regions:
    """The two ways to change all regions: SQL on every primary, or rows through the writer."""

    primaries: Primaries
    writer: Writer
    local: Collection[str]

    def change(self, statements: list[str]) -> None:
        [(settings,)] = _execute(SETTINGS)
        report = change_schema(self.primaries, [settings, *statements], self.local)
        get_hstore_oids.cache_clear()  # Django remembers that the types of an extension were missing
        get_citext_oids.cache_clear()
        connection.close()
        self.accept(report)

    def finish_last_change(self) -> None:
        """Complete a part that has committed on only some primaries, unless a writer has run since."""
        [(table,)] = _execute("select format('%I.migration_progress', current_schema())")
        query = f"""select last, migration, coalesce(position, -1), operations, ddl
                    from {LAST_ENTRY} chain (last) left join {table} on entry = last and ddl is not null
                    order by position desc limit 1"""
        last_entries, newest = set(), {}
        for node_id, db in self.primaries.items():
            try:
                [(last_entry, *row)] = db.cursor(row_factory=tuple_row).execute(query)
            except psycopg.errors.UndefinedTable:  # no migration has begun
                return
            last_entries.add(last_entry)
            newest[node_id] = _Record(*row)
        part = max(newest.values(), key=lambda record: record.position)
        lacking = {node_id: db for node_id, db in self.primaries.items() if newest[node_id] != part}
        if lacking and part.ddl is not None and len(last_entries) == 1:
            print(f"Finishing a part of {part.migration} on {', '.join(lacking)}")
            [(settings,)] = _execute(SETTINGS)
            change_schema(lacking, [settings, part.insert(), *part.ddl], self.local, partial=True)
            self.change([])  # refreshes the subscriptions of the other primaries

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
    """Django's plan, unless ``manage.py migrate`` would refuse it, or would apply it differently."""
    executor.loader.check_consistent_history(connection)
    if conflicts := executor.loader.detect_conflicts():
        raise _refusal(f"Migrations conflict: {conflicts}", "Run makemigrations --merge")
    plan: list[tuple[Migration, bool]] = executor.migration_plan(executor.loader.graph.leaf_nodes())
    planned = {str(migration) for migration, _ in plan}
    for (name,) in _execute("select migration from migration_progress"):
        if name not in planned:
            raise _refusal(f"{name} is half applied, but was renamed, squashed or faked", "Undo that, and finish it")
    for migration, _ in plan:
        if type(migration).apply is not Migration.apply:
            raise _refusal(f"{migration} has its own apply(), which would not run", "Use only operations")
        _check_operations(migration, migration.operations)
    return plan


def _check_operations(migration: Migration, operations: list[Operation]) -> None:
    for operation in operations:
        if isinstance(operation, NotInTransactionMixin):
            raise _refusal(f"{migration} changes an index concurrently", "Use AddIndex or RemoveIndex")
        if isinstance(operation, SeparateDatabaseAndState):
            if not all(inner.reduces_to_sql for inner in operation.database_operations):
                raise _refusal(f"{migration} has Python code inside SeparateDatabaseAndState", "Move it out")
            _check_operations(migration, operation.database_operations)


def _refusal(what: str, remedy: str) -> SetupError:
    return SetupError(f"{what}. This call started no migration. {remedy}.")


def _apply_in_parts(regions: _Regions, migration: Migration, state: ProjectState) -> None:
    """Apply the operations that are not committed yet, and bring ``state`` to the end of the migration."""
    texts = [_text_of(operation) for operation in migration.operations]
    position = _count_committed(migration, texts)
    for operation in migration.operations[:position]:
        print(f"Skipping {migration}, committed earlier: {operation.describe()}")
        operation.state_forwards(migration.app_label, state)
    for is_sql, group in groupby(migration.operations[position:], lambda operation: operation.reduces_to_sql):
        operations = list(group)
        for operation in operations:
            print(f"Applying {migration}: {operation.describe()}")
        ddl = _sql_of(migration, operations, state) if is_sql else None
        record = _Record(str(migration), position, texts[position : position + len(operations)], ddl)
        position += len(operations)
        if ddl is not None:
            regions.change([record.insert(), *ddl])
        else:
            with regions.rows_only(), connection.schema_editor() as editor:
                _execute(record.insert())
                _part(migration, operations).apply(state, editor)


def _count_committed(migration: Migration, texts: list[str]) -> int:
    """How many operations an earlier call has committed. They must still be the first of ``texts``."""
    query = "select operations from migration_progress where migration = %s order by position"
    committed: list[str] = []
    for (operations,) in _execute(query, str(migration)):
        committed += operations
    if committed != texts[: len(committed)]:
        what = f"{migration} no longer begins with the operations that are committed"
        raise SetupError("\n".join([f"{what}. Restore these, and add your change after them:", *committed]))
    return len(committed)


def _text_of(operation: Operation) -> str:
    if isinstance(operation, RunPython) and inspect.isfunction(operation.code):
        return inspect.getsource(operation.code)
    try:
        text, _imports = OperationWriter(operation).serialize()
    except ValueError:  # Django cannot write every argument
        text = operation.describe()
    return str(text)


def _sql_of(migration: Migration, operations: list[Operation], state: ProjectState) -> list[str]:
    """Django looks up constraints in the database, so an operation must see the earlier ones. They are rolled back."""
    with transaction.atomic():
        with connection.schema_editor(collect_sql=True) as editor:
            done = 0
            for operation in operations:
                for statement in editor.collected_sql[done:]:
                    block = _with_values("begin execute %s; end", statement)  # here Postgres refuses a COMMIT
                    _execute(_with_values("do %s", block))
                done = len(editor.collected_sql)
                with transaction.atomic():
                    _execute("set transaction read only")  # an operation of your own must not write here
                    _part(migration, [operation]).apply(state, editor)
        transaction.set_rollback(True)
    return list(editor.collected_sql)


def _part(migration: Migration, operations: list[Operation]) -> Migration:
    part = Migration(migration.name, migration.app_label)
    part.operations = operations
    return part


def _with_values(statement: str, *values: object) -> str:
    return str(connection.ops.compose_sql(statement, values))


def _execute(statement: str, *parameters: object) -> list[tuple[Any, ...]]:
    with connection.cursor() as cursor:
        cursor.execute(statement, parameters or None)
        return list(cursor.fetchall()) if cursor.description else []
