"""The workbench: the one database that the application sees.

For each step of a schedule, it gets the rows of that step's region. Then the operation runs, and the rows that it has
changed are committed in the region. From there on, they replicate like those of any transaction.

An operation is refused if it does something on the workbench that no region could repeat.
"""

import re
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from itertools import chain
from pathlib import Path

import psycopg

from pghc.errors import BadInput, ClusterError
from pghc.explore.executors.application import observation
from pghc.explore.executors.application.commands import Application
from pghc.explore.executors.application.observation import BackgroundWork, LoggedActivity, StatementLog, Uses, WalReader
from pghc.explore.executors.contract import (
    Unreplicated,
    complete_from_sql,
    kind_of_ddl,
    missing_key_remedy,
    now,
    with_hidden_sql,
)
from pghc.explore.model import sql_text
from pghc.explore.model.evidence import Request, UnrepeatableWork
from pghc.explore.model.history import Effect, ReadSet, TransactionTimes
from pghc.explore.model.schema import FIRST_ROWS, SequencePosition, StartState, net, net_in_order, tables_in
from pghc.explore.model.transaction import Transaction
from pghc.explore.postgres import row_sql
from pghc.explore.postgres.catalog import Catalog
from pghc.explore.postgres.database import RUNS_PER_VACUUM, ScratchDatabase
from pghc.explore.postgres.pgoutput import Decoder, RowChange
from pghc.explore.postgres.template import OWNER, SCHEMA, Scratch
from pghc.explore.wording import printable
from pghc.host.postgres_connections import BoundedConnection
from pghc.host.scratch_postgres import ServerLog

_COMMITS = "select relation, count(distinct xid) from _explore.log where number > %s group by relation"
_SESSION_LOCK = re.compile(r"pg_(try_)?advisory_lock(_shared)?")


@contextmanager
def opened(application: Application, scratch: Scratch, catalog: Catalog) -> Iterator[Workbench]:
    """A copy of the first rows, with the application's server running on it. Raises `BadInput`, `ClusterError`."""
    _check_contrib(scratch)
    scratch.copy(SCHEMA, {})
    with closing(scratch.connect(SCHEMA)) as admin, closing(scratch.connect(SCHEMA)) as decoding:
        database = ScratchDatabase(SCHEMA, admin, catalog)
        admin.execute("select set_config('lock_timeout', %s, false)", [f"{scratch.timeout:.3f}s"])
        admin.execute("alter function _explore.note set auto_explain.log_min_duration = -1")
        _give_settings(scratch)
        workbench = Workbench(application, database, catalog, Decoder(decoding, "workbench"), scratch.server.log)
        workbench.restart_server()
        yield workbench


def _check_contrib(scratch: Scratch) -> None:
    """Raise `ClusterError` if Postgres lacks a contrib module that the workbench needs.

    Without auto_explain, the server would refuse every connection of the application.
    """
    with scratch.connect("postgres") as admin:
        for module in (observation.LOG_SETTINGS["session_preload_libraries"], "pg_walinspect"):
            try:
                admin.execute(t"load {module:l}")
            except psycopg.errors.UndefinedFile as error:
                what = f"the Postgres in {scratch.server.programs} lacks the module {module}, so nothing was judged"
                package = f"postgresql{admin.info.server_version // 10_000}-contrib"
                raise ClusterError(what, f"Install its contrib package, which is {package} on Red Hat.") from error


def _give_settings(scratch: Scratch) -> None:
    """Give the application's database the settings for the statement log, and those of the user's schema.

    They hold for new connections. ``from current`` takes a list, such as a search path, as it is.
    """
    with scratch.connect("postgres") as admin:
        for name, value in observation.LOG_SETTINGS.items():
            admin.execute(t"alter database {SCHEMA:i} set {name:i} = {value:l}")
        for name, value in scratch.settings.items():
            if name not in observation.LOG_SETTINGS:
                with admin.transaction():
                    admin.execute("select set_config(%s, %s, true)", [name, value])
                    admin.execute(t"alter role {OWNER:i} in database {SCHEMA:i} set {name:i} from current")


class ApplicationExecutor:
    """The `Executor` of operations. ``writer``: a connection of the superuser to ``home``, whose writes replicate."""

    def __init__(self, workbench: Workbench, home: ScratchDatabase, writer: BoundedConnection) -> None:
        self.database = workbench.database
        self._workbench = workbench
        self._home = home
        self._writer = writer

    def run(self, number: int, transaction: Transaction) -> Effect:
        effect = self._workbench.operate(self._home.snapshot(), transaction, transaction.client or number + 1)
        return self.commit(number, transaction, effect)

    def commit(self, number: int, transaction: Transaction, effect: Effect) -> Effect:
        """Make the writes of an effect in the home, which must have the rows on which the operation has run."""
        catalog, what = self._workbench.catalog, f"operation {transaction.name!r}"
        writes, positions = self._workbench.sent[effect.clock]
        unlogged = [(row, count) for row, count in effect.changes if not row.table.is_logged]  # no decoder sees them
        with self._writer.transaction():
            self._writer.execute("insert into _explore.marker values (%s)", [number])
            # Only now, because the gate is a replica trigger of the marker
            self._writer.execute("set local session_replication_role = replica")
            row_sql.repeat(self._writer, catalog, writes)
            row_sql.put(self._writer, catalog, net_in_order(unlogged))
        self._home.set_positions(positions)
        changes = self._home.read_changes(what)
        if net(changes) != net(effect.changes):
            remedy = "It may update an identity column, or a timer of the application may have written."
            raise BadInput(f"{what} cannot be judged, because its writes could not be repeated exactly", remedy)
        return replace(effect, changes=changes)

    def can_watch(self, table: str) -> bool:
        """Whether the table can get a policy: the application has never held it in a transaction left open."""
        return table not in self._workbench.ever_held


class Workbench:
    """Runs an operation on given rows, in the one database that the application sees. All methods raise `BadInput`.

    ``ever_held``: the tables that the application has read in a transaction that it left open, as some ORMs do. Such a
    transaction keeps its locks, and its last plan is logged only with its next statement.
    """

    def __init__(
        self, application: Application, database: ScratchDatabase, catalog: Catalog, decoder: Decoder, log: Path
    ) -> None:
        self.application = application
        self.database = database
        self.catalog = catalog
        self.observations = UnrepeatableWork(password=application.variables["PGPASSWORD"])
        #: For the clock of each effect: its writes as replication would send them, and where it has left its sequences.
        self.sent: dict[TransactionTimes, tuple[list[RowChange], list[SequencePosition]]] = {}
        self._is_new_server = False
        self.ever_held: set[str] = set()
        self._admin = database.admin
        self._decoder = decoder
        self._wal = WalReader(self._admin, catalog)
        self._guard = _ApplicationGuard(self._admin, application, catalog)
        self._log = StatementLog(ServerLog(log), catalog.schema)
        self._background = BackgroundWork()
        self._held: frozenset[str] = frozenset()
        self._tables_of_timers: set[str] = set()

    def operate(
        self, start: StartState, transaction: Transaction, client: int, *, all_in_order: bool = False
    ) -> Effect:
        """Run an operation on these rows."""
        assert transaction.operation
        name, what = transaction.name, f"operation {transaction.name!r}"
        self._load(start, all_in_order=all_in_order)
        began = now()
        effect = self.application.operate(name, transaction.operation, client)
        answered = now()
        observation.wait_until_idle(self._admin, self.application, what)
        self._background.wait((name, effect.failed, not start.changes), self._uses)
        observation.wait_until_idle(self._admin, self.application, what)
        self.application.check_server(what, effect)  # only now, because a dying server's port stays open for a moment
        with self._locked():
            commits = self.database.read_commits(what)
            draws = self._draws(start)
            writes = list(chain.from_iterable(self._decoder.commits()))
        held_before, self._held = self._held, self.catalog.names_of(observation.held_tables(self._admin))
        self.ever_held |= self._held
        activity = self._log.take()
        self._guard.check(what, activity)

        has_dead_connection = effect.failed and not activity.statements
        is_comparable = not (start.changes or activity.errors or has_dead_connection or held_before or self._held)
        scanned = frozenset(activity.scanned) if is_comparable else None
        self._observe(
            name, Request(client, [commit.changes for commit in commits], scanned, self._is_new_server), activity
        )
        ended = max([answered, *(commit.ended for commit in commits)])
        clock = TransactionTimes(commits[0].began if commits else began, began, ended)
        changes = tuple(chain.from_iterable(commit.changes for commit in commits))
        self.sent[clock] = writes, draws
        sequences = frozenset(position.sequence for position in draws)
        return self._with_activity(replace(effect, changes=changes, clock=clock, draws=sequences), activity)

    @contextmanager
    def noting_in(self, others: UnrepeatableWork) -> Iterator[None]:
        """Keep the observations on later states apart, because they must not fail a run."""
        observations, self.observations = self.observations, others
        try:
            yield
        finally:
            self.observations = observations

    def watch_timers(self, seconds: float) -> None:
        """Note what the application does while no operation runs. No later operation waits for those tables."""
        time.sleep(seconds)
        self._load(FIRST_ROWS)
        self._tables_of_timers = self.observations.stray_reads | tables_in(chain(*self.observations.stray_commits))

    def restart_server(self) -> None:
        """Start the server on the first rows. What it writes while it starts is undone."""
        self.application.stop_server()
        self._load(FIRST_ROWS)
        with self._guard.allowing_ddl():
            self.application.start_server()
            observation.wait_until_idle(self._admin, self.application, "the start of `serve`")
        with self._locked():
            self._wal.used_sequences()
            self._decoder.commits()
            self.database.skip_commits()
        self.observations.read_at_start |= self._unasked_reads()
        self._is_new_server = True

    def _load(self, start: StartState, *, all_in_order: bool = False) -> None:
        """Reset the database to ``start``, and record the application's reads and writes between operations."""
        if len(self.sent) % RUNS_PER_VACUUM == 0:
            self._admin.execute("vacuum (truncate off, skip_locked) _explore.log")
        with self._locked():
            self.database.drawn |= self._wal.used_sequences()
            if stray := self.database.read_commits("the application"):
                self.observations.stray_commits += [commit.changes for commit in stray]
                self._decoder.commits()
            self.database.load(start)
            self.database.arrange(all_tables=all_in_order)
        self.observations.stray_reads |= self._unasked_reads() - self._held
        self._wal.second_databases.clear()

    def _unasked_reads(self) -> set[str]:
        """Take from the log the tables that the application has read while no operation ran."""
        activity = self._log.take()
        self.observations.statements |= activity.examples
        return activity.scanned

    @contextmanager
    def _locked(self) -> Iterator[None]:
        """A transaction during which no timer of the application can commit a write."""
        try:
            with self._admin.transaction():
                self._admin.execute("lock table _explore.log in exclusive mode")
                yield
        except psycopg.errors.LockNotAvailable, psycopg.errors.DeadlockDetected:
            remedy = "Let each operation end its transaction, and turn timers off."
            raise self.application.refusal("the application holds a lock between two operations", remedy) from None

    def _draws(self, start: StartState) -> list[SequencePosition]:
        """The positions of the sequences that have moved since the start state."""
        positions = self.database.positions(self._wal.used_sequences())
        return [at for at in positions if at != start.position_of(at.sequence, self.catalog.schema)]

    def _uses(self) -> Uses:
        """How often the running operation has used each table so far."""
        uses = self._log.peek().uses
        for relation, count in self._admin.execute(_COMMITS, [self.database.last_entry]):
            uses[self.catalog.names[relation]] += count
        for table in self._tables_of_timers:
            del uses[table]
        return uses

    def _observe(self, name: str, request: Request, activity: LoggedActivity) -> None:
        """Record one run of an operation for the later warnings. Keep the output of its first run only."""
        self.observations.requests.setdefault(name, []).append(request)
        self.observations.second_databases |= self._wal.second_databases
        self._is_new_server = False
        if name not in self.observations.outputs:
            error = f"\nPostgres refused a statement:\n    {printable(activity.errors[-1])}" if activity.errors else ""
            self.observations.outputs[name] = self.application.outputs() + error

    def _with_activity(self, effect: Effect, activity: LoggedActivity) -> Effect:
        """The effect, completed from the server's log with its reads, target tables, SQL, randomness and locks."""
        reads = ReadSet(self._held | activity.scanned, is_complete=not activity.errors)
        targets = frozenset(activity.targets - self._tables_of_timers)
        effect = replace(effect, reads=reads, targets=targets, sql=frozenset(activity.statements))
        effect = with_hidden_sql(effect, self.catalog.schema)
        words = sql_text.all_words(effect.sql)  # its connection may be gone, so only its SQL can tell the rest
        unlocks = any(word.startswith("pg_advisory_unlock") for word in words)
        keeps_lock = any(map(_SESSION_LOCK.fullmatch, words)) and not unlocks
        return complete_from_sql(replace(effect, used_random="random" in words, keeps_lock=keeps_lock))


#: Both values change with each such write. ``client.sql`` advances the sequence when it refuses DDL.
_UNREPLICATED = """
    select (select last_value + is_called::int from _explore.ddl),
        (select array[count(*), sum(xmin::text::bigint)] from (
            select xmin from pg_largeobject union all select xmin from pg_largeobject_metadata) _)"""
_TABLES = """
    select attrelid, attname, atttypid from pg_attribute join pg_class c on c.oid = attrelid
    where c.oid >= 16384 and relkind = 'r' and relpersistence <> 't' and attnum > 0 order by attrelid, attnum"""
_FOREIGN_TABLES = "select relname::text from pg_class where relkind = 'f'"
_NO_REPLICA_IDENTITY = "because it does not have a replica identity"


class _ApplicationGuard:
    """Detects work of the application that Postgres would not replicate. All methods raise `BadInput`."""

    def __init__(self, admin: BoundedConnection, application: Application, catalog: Catalog) -> None:
        self._catalog = catalog
        self._admin = admin
        self._application = application
        self._foreign_tables = {name for (name,) in admin.execute(_FOREIGN_TABLES)}
        ((self._ddl, self._large_objects),) = admin.execute(_UNREPLICATED)

    def check(self, what: str, seen: LoggedActivity) -> None:
        """Refuse the operation that has just run, if no region could repeat its work. ``what``: that operation."""
        ((ddl, large_objects),) = self._admin.execute(_UNREPLICATED)
        uses = {
            Unreplicated.DDL: ddl != self._ddl,
            Unreplicated.LARGE_OBJECT: large_objects != self._large_objects,
            Unreplicated.FOREIGN_TABLE: bool(self._foreign_tables & seen.relations),
        }
        self._ddl, self._large_objects = ddl, large_objects
        for feature, is_used in uses.items():
            if is_used:
                used = kind_of_ddl(seen.statements, self._catalog.schema) if feature is Unreplicated.DDL else feature
                self._refuse(what, f"it uses {used.what}", used.remedy)
        for error in seen.errors:
            if _NO_REPLICA_IDENTITY in error:
                self._refuse(what, f"Postgres {error}", missing_key_remedy(self._catalog))

    @contextmanager
    def allowing_ddl(self) -> Iterator[None]:
        """Allow DDL while a server starts, because it may repeat its migrations. The tables must stay as they are."""
        tables = self._admin.execute(_TABLES).fetchall()
        self._admin.execute("alter event trigger refuse_ddl disable; alter event trigger refuse_drop disable")
        yield
        self._admin.execute("alter event trigger refuse_ddl enable; alter event trigger refuse_drop enable")
        if self._admin.execute(_TABLES).fetchall() != tables:
            what = "`serve` has created, changed or dropped a table while it started"
            raise self._application.refusal(what, "Let `migrate` make the whole schema, and let the server keep it.")

    def _refuse(self, what: str, why: str, remedy: str) -> None:
        raise self._application.refusal(f"{what} cannot run on several regions, because {why}", remedy)
