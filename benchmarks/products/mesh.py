"""Three databases that a real product connects. Each transaction arrives exactly when its schedule says so.

A transaction's first row goes to a gate table, which the other regions keep locked. pgactive fires no trigger, so the
gate of `pghc explore` would not hold it.
"""

import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection
from contextlib import ExitStack, closing, suppress
from itertools import permutations, product

import psycopg
from psycopg import sql

from benchmarks.products.cases import Play
from benchmarks.products.server import USER
from benchmarks.products.tables import Tables
from pghc.errors import ClusterError
from pghc.explore.model.history import Effect, PlayedRun
from pghc.explore.model.schedule import Step
from pghc.explore.model.schema import State
from pghc.explore.model.transaction import Transaction
from pghc.host import scratch_postgres
from pghc.host.postgres_connections import BoundedConnection

REGIONS = GATES = range(3)
LINKS = tuple(permutations(REGIONS, 2))

_WAITING = """select from pg_locks where relation = %s::regclass and not granted
              and database = (select oid from pg_database where datname = current_database())"""
#: Any name would do, but pgactive parses it for its log.
_ORIGIN = "select 'pgactive_0_0_0_' || oid || '_' from pg_database where datname = current_database()"


class Mesh(ABC):
    """``clients``: a connection to each region. ``locals``: one whose writes have an origin, so they are not sent."""

    plugin: str

    def __init__(self, server: scratch_postgres.ScratchServer, connections: ExitStack) -> None:
        self._server = server
        self._connections = connections
        self._tables: dict[str, Tables] = {}
        self._turn = 0
        self.addresses = [f"host={server.folder} user={USER} dbname=r{region}" for region in REGIONS]
        postgres = self._connect("postgres")
        for region in REGIONS:
            postgres.execute(f"create database r{region}".encode())
        self.clients = [self._connect(f"r{region}") for region in REGIONS]
        self.locals = [self._connect(f"r{region}") for region in REGIONS]
        self._gates = {Step(region, gate): self._connect(f"r{region}") for region, gate in product(REGIONS, GATES)}
        self.join()
        self._wait_for_links()
        for db in self.locals:
            ((origin,),) = db.execute(_ORIGIN)
            db.execute("select pg_replication_origin_create(%s)", [origin])
            db.execute("select pg_replication_origin_session_setup(%s)", [origin])
            for gate in GATES:
                db.execute(f"create table gate_{gate} (turn int primary key)".encode())
                self.publish(db, f"gate_{gate}", has_key=True)
        for step in self._gates:
            self.close_gate(step)

    @abstractmethod
    def join(self) -> None:
        """Let each region replicate to the others."""

    @abstractmethod
    def publish(self, db: BoundedConnection, table: str, *, has_key: bool) -> None:
        """Replicate a table."""

    @abstractmethod
    def skip_all(self, source: int, target: int) -> None:
        """Restart a link that has stopped, without the transactions that wait on it."""

    def load(self, schema: str, namespaces: Collection[str]) -> None:
        for db in self.locals:
            db.execute(schema.encode())
        self._tables = {namespace: Tables(self.locals[0], namespace) for namespace in namespaces}
        for db in self.locals:
            for tables in self._tables.values():
                for relation in tables.relations:
                    if relation.is_logged:
                        self.publish(db, relation.name, has_key=relation.has_key)
            db.execute("set session_replication_role = replica")

    def play(self, play: Play) -> PlayedRun:
        """The rows after each step, up to a step that stops its link. The effects are empty."""
        schedule, tables = play.schedule, self._tables[play.namespace]
        self._turn += 1
        for db in self.locals:
            db.execute(tables.undo)
        effects: dict[int, Effect] = {}
        states: dict[Step, State] = {}
        blocked: Step | None = None
        stopped: set[tuple[int, int]] = set()
        for step in schedule.steps():  # after a stop, the other steps only empty the links
            link = (schedule.homes[step.transaction], step.region)
            if schedule.runs(step):
                if blocked is None:
                    self._run(step, play.transactions[step.transaction])
                    effects[step.transaction] = Effect()
            elif step.transaction in effects and link not in stopped and not self.let_in(step):
                blocked = blocked or step
                stopped.add(link)
            if blocked is None:
                states[step] = tables.state(self.locals[step.region])
        for source, target in stopped:
            self.skip_all(source, target)
        if stopped:
            self._wait_for_links()
        return PlayedRun(schedule, effects, states, blocked)

    def _run(self, step: Step, transaction: Transaction) -> None:
        db = self.clients[step.region]
        self.open_gate(step)
        with db.transaction():
            db.execute(sql.SQL("insert into {} values (%s)").format(_gate(step)), [self._turn])
            with suppress(psycopg.IntegrityError, psycopg.DataError), db.transaction():
                for statement in transaction.statements:
                    db.execute(statement.sql.encode())
                db.execute("set constraints all immediate")
        self.close_gate(step)

    # The gates

    def let_in(self, step: Step) -> bool:
        """False if the transaction stops its link."""
        self.wait_at_gate(step)
        self.open_gate(step)
        self.close_gate(step)  # returns when the worker's transaction has ended
        return self.has_arrived(step)

    def wait_at_gate(self, step: Step) -> None:
        db, gate = self.locals[step.region], f"gate_{step.transaction}"
        self.until("a transaction reaches its gate", lambda: db.execute(_WAITING, [gate]).rowcount)

    def open_gate(self, step: Step) -> None:
        self._gates[step].execute("rollback")

    def close_gate(self, step: Step) -> None:
        self._gates[step].execute(sql.SQL("begin; lock table {} in share mode").format(_gate(step)))

    def has_arrived(self, step: Step) -> bool:
        query = sql.SQL("select from {} where turn = %s").format(_gate(step))
        return self.locals[step.region].execute(query, [self._turn]).rowcount > 0

    # The links

    def advance(self, target: int, origin: str) -> None:
        """Move a link behind all that waits on it. That works only while its worker is not running."""

        def is_done() -> bool:
            try:
                self.locals[target].execute("select pg_replication_origin_advance(%s, pg_current_wal_lsn())", [origin])
            except psycopg.errors.ObjectInUse:
                return False
            return True

        self.until("the worker of a stopped link ends", is_done)
        self.until("the sender of a stopped link ends", lambda: self._senders() < len(LINKS))

    def _wait_for_links(self) -> None:
        self.until("all links run", lambda: self._senders() == len(LINKS))

    def _senders(self) -> int:
        query = "select from pg_stat_replication where state in ('streaming', 'catchup')"
        return self.locals[0].execute(query).rowcount

    def until(self, what: str, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + scratch_postgres.PATIENCE_SECONDS
        while not condition():
            if time.monotonic() > deadline:
                log = scratch_postgres.end_of_log(self._server)
                raise ClusterError(f"timed out before {what}, and the server's log ends with: {log}", "Try again.")
            time.sleep(0.002)

    def _connect(self, database: str) -> BoundedConnection:
        options = self._server.conninfo(database) | {"user": USER, "require_auth": "none"}
        connection = BoundedConnection.connect(**options, autocommit=True, prepare_threshold=None)
        connection.seconds = 2 * scratch_postgres.PATIENCE_SECONDS
        return self._connections.enter_context(closing(connection))


def _gate(step: Step) -> sql.Identifier:
    return sql.Identifier(f"gate_{step.transaction}")
