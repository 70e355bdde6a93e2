"""A database of your own on every primary, for plain psycopg::

    with lab.database("create table account (id int primary key, balance int)") as db:
        with db.hold("us-east", "ap-south"):
            db["us-east"].execute("insert into account values (1, 100)")
            db.settle()
            db["eu-west"].execute("update account set balance = 50")
            db.settle()
        db.settle()
        print(db.differences())

Inserts, updates and deletes replicate from each primary to all others. Nothing orders them, unless you use `writer`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, NamedTuple, Self

import psycopg
from kazoo.client import KazooClient
from psycopg import sql

from pghc.cluster import Backend, arrival, databases
from pghc.cluster.arrival import Arrival
from pghc.cluster.connections import Connection
from pghc.core import Sequencer, Writer
from pghc.errors import BadInput, ClusterError, PghcError
from pghc.lab import tracing
from pghc.lab.writes import Message
from pghc.plumbing.connections import closing_on_failure, libpq_options
from pghc.plumbing.zookeeper import connect as connect_to_zookeeper
from pghc.plumbing.zookeeper import create_if_missing
from pghc.topology import Pair, View

__all__ = ["Arrival", "Database", "Difference"]

ZOOKEEPER_SECONDS = 20.0


class Difference(NamedTuple):
    """A row that only some regions have. ``regions`` names those, and repeats a region for each duplicate."""

    table: str
    row: dict[str, Any]
    regions: tuple[str, ...]


class Database:
    """A new database with the tables of ``schema`` on every primary. `close` drops it, as does the end of a ``with``.

    It also has the table ``chain`` of `pghc.core`, unless ``schema`` makes one. Raises `BadInput`, `ClusterError`.
    """

    def __init__(self, backend: Backend, schema: str = "") -> None:
        self._backend = backend
        self._connections: dict[str, Connection] = {}
        self._sequencers: dict[str, Sequencer] = {}
        self._zookeepers: dict[str, KazooClient] = {}
        self._resources = ExitStack()
        self._holds: Counter[Pair] = Counter()  # how many blocks hold each link
        self._closed = False
        self.regions = backend.topology.names
        self.name = databases.create(self._views(), schema)
        try:
            self.settle()  # until the subscriptions have connected
        except BaseException:
            with suppress(PghcError):
                self.close()
            raise

    # Connections

    def __getitem__(self, where: str) -> Connection:
        """A connection in autocommit to a region's primary, or to a server such as "us-east-replica-1".

        The database keeps it, and opens another if it has broken.
        """
        kept = self._connections.get(where)
        if kept and kept.info.transaction_status == psycopg.pq.TransactionStatus.IDLE:
            with suppress(psycopg.OperationalError):
                kept.execute("")  # only a statement reveals that the server has restarted
        if not kept or kept.closed:
            kept = self._connections[where] = self.connect(where)
        return kept

    def connect(self, where: str, *, client_in: str | None = None) -> Connection:
        """A new connection in autocommit, which you close. ``client_in``: see `conninfo`."""
        return _connect(**self.conninfo(where, client_in=client_in), autocommit=True)

    def conninfo(self, where: str, *, client_in: str | None = None) -> dict[str, Any]:
        """The arguments of ``psycopg.connect`` for a region's primary or for a server.

        ``client_in``: the client's region, whose delays and faults apply. Default: the server's own region.
        """
        region = where if where in self.regions else self._backend.topology.node(where).region
        view = self._view(client_in or region)
        node = view.primary(where) if where in self.regions else where
        if node not in view.topology.region(region).databases:
            raise BadInput(
                f"{node} is not a Postgres server", f"Use a region, or a server such as {view.primary(region)}."
            )
        return libpq_options(view.conninfo(node) | {"dbname": self.name})

    def zookeeper(self, region: str) -> KazooClient:
        """A started kazoo client in ``region``, which the database keeps. Its "/" is this database's own folder."""
        if region not in self._zookeepers:
            client = connect_to_zookeeper(self._view(region))
            self._resources.callback(client.end)
            create_if_missing(client, databases.folder_path(self.name), b"", ZOOKEEPER_SECONDS)
            client.chroot = databases.folder_path(self.name)
            self._zookeepers[region] = client
        return self._zookeepers[region]

    def zookeeper_options(self, region: str) -> dict[str, Any]:
        """The arguments of ``KazooClient`` for a client like that of `zookeeper`, which you start and stop."""
        kept = self.zookeeper(region)
        return {
            "hosts": self._view(region).zookeeper_hosts + kept.chroot,
            "randomize_hosts": False,  # the region's own server is the first
            "auth_data": list(kept.auth_data),
            "default_acl": kept.default_acl,
        }

    def writer(self, region: str, **limits: float) -> Writer:
        """A `pghc.core.Writer` for clients in ``region``. Its node_id is the region's name. ``limits``: its seconds."""
        if region not in self._sequencers:
            zookeeper = connect_to_zookeeper(self._view(region))
            self._resources.callback(zookeeper.end)
            self._sequencers[region] = Sequencer(zookeeper, databases.order_path(self.name))
        addresses = {name: self.conninfo(name, client_in=region) for name in self.regions}
        return Writer(self._sequencers[region], region, lambda name: _connect(**addresses[name]), **limits)

    def alter(self, statements: str) -> None:
        """Run DDL on every primary, because Postgres does not replicate it. New tables replicate from now on."""
        if not (arrived := self.settle()):
            raise BadInput(f"the schema was not changed, because {arrived}", "Change it while all links work.")
        databases.change(self._views(), self.name, statements)

    # Replication

    @contextmanager
    def hold(self, source: str | None = None, target: str | None = None) -> Iterator[None]:
        """Hold the replication from ``source`` to ``target`` during the block. None stands for every region.

        This includes earlier transactions that have not arrived yet, so call `settle` first. All else stays connected.
        """
        for region in filter(None, (source, target)):
            self._backend.topology.region(region)
        if source and source == target:
            raise BadInput(f"{source} does not replicate to itself", "Name two different regions.")
        with ExitStack() as stack:
            for one, other in self._backend.topology.pairs:
                if source in (None, one) and target in (None, other):
                    stack.enter_context(self._held(one, other))
            yield

    def settle(self, timeout: float = 30.0) -> Arrival:
        """Wait until all committed transactions have arrived on all primaries, as far as their links let them.

        The result is true if all have. Otherwise it names the links that are held or have stopped. Raises
        `ClusterError` after ``timeout`` seconds, or if a primary does not answer.
        """
        with self._primaries() as primaries:
            for region, connection in primaries.items():
                self._release(connection, region)
            return arrival.wait(self.name, primaries, timeout)

    def trace(self, table: str) -> None:
        """Record from now on when each primary inserts a row into ``table``. See `writes`."""
        for region in self.regions:
            with self.connect(region) as connection:
                tracing.trace(connection, table)

    def writes(self, table: str) -> list[Message]:
        """When each row of a traced table was written, and when it arrived elsewhere. Call `settle` first."""
        with self._primaries() as primaries:
            return tracing.writes(primaries, table)

    def conflicts(self) -> dict[str, int]:
        """The conflicts that Postgres 18 has counted in all regions, such as ``{"confl_update_missing": 1}``.

        A primary publishes its counts up to a second after the conflict.
        """
        total: Counter[str] = Counter()
        with self._primaries() as primaries:
            for source, target in self._backend.topology.pairs:
                total.update(arrival.conflicts(primaries[target], source))
        return dict(total)

    def differences(self) -> list[Difference]:
        """The rows in which the primaries differ now. Empty if all are equal. Call `settle` first."""
        with self._primaries() as primaries:
            contents = {region: _rows(connection) for region, connection in primaries.items()}
        rows = {key: row for content in contents.values() for key, row in content}
        counts = {region: Counter(key for key, _ in content) for region, content in contents.items()}
        return [
            Difference(key[0], rows[key], tuple(region for region in counts for _ in range(counts[region][key])))
            for key in sorted(rows)
            if len({count[key] for count in counts.values()}) > 1
        ]

    def close(self) -> None:
        """Drop the database everywhere. If that fails, another call or the next database drops the rest."""
        if self._closed:
            return
        self._resources.close()
        for connection in self._connections.values():
            connection.close()
        databases.drop(self._views(), self.name)
        self._closed = True

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<Database {self.name} in {', '.join(self.regions)}>"

    @contextmanager
    def _held(self, source: str, target: str) -> Iterator[None]:
        self._holds[source, target] += 1
        try:
            with databases.opened(self._view(target), self.name) as connection:
                if databases.subscription(source) not in databases.subscriptions(connection):
                    what = f"your database no longer replicates from {source} to {target}"
                    raise ClusterError(what, "Close it and create a new one.")
                databases.stop(connection, databases.subscription(source))
            yield
        finally:
            self._holds[source, target] -= 1
            # If that primary is down, the next `settle` releases the link
            with suppress(PghcError), databases.opened(self._view(target), self.name) as connection:
                self._release(connection, target)

    def _release(self, connection: Connection, target: str) -> None:
        """Enable the subscriptions of ``target`` that no block holds."""
        enabled = databases.subscriptions(connection)
        for source in self.regions:
            name = databases.subscription(source)
            if enabled.get(name) is False and not self._holds[source, target]:
                connection.execute(sql.SQL("alter subscription {} enable").format(sql.Identifier(name)))

    @contextmanager
    def _primaries(self) -> Iterator[dict[str, Connection]]:
        with ExitStack() as stack:
            yield {view.region: stack.enter_context(databases.opened(view, self.name)) for view in self._views()}

    def _views(self) -> list[View]:
        return [self._view(region) for region in self.regions]

    def _view(self, region: str) -> View:
        if self._closed:
            raise BadInput("this database is closed, and its data is dropped", "Create a new one.")
        return self._backend.view(self._backend.topology.region(region).name)


def _rows(connection: Connection) -> list[tuple[tuple[str, str], dict[str, Any]]]:
    """All rows of one snapshot. The key of each is its table and its text, which every type has."""
    tables = """select oid::regclass::text from pg_class join pg_stat_user_tables on relid = oid
                where relkind = 'r' and relpersistence <> 't' and relid::regclass::text <> 'pghc.arrival'"""
    rows = []
    with connection.transaction():
        connection.execute("set transaction isolation level repeatable read")
        for (table,) in connection.execute(tables).fetchall():
            cursor = connection.execute(f"select row(t.*)::text, t.* from only {table} t".encode())
            columns = [column.name for column in cursor.description or ()][1:]
            try:
                found = [(text, dict(zip(columns, values, strict=True))) for text, *values in cursor]
            except psycopg.DataError:  # Python has no such value, as for the date 'infinity'
                found = cursor.execute(f"select row(t.*)::text, to_jsonb(t.*) from only {table} t".encode()).fetchall()
            rows += [((table, text), row) for text, row in found]
    return rows


def _connect(**arguments: Any) -> Connection:
    with closing_on_failure():
        return psycopg.connect(**arguments)
