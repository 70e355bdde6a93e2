"""`pghc.core` beside one primary in the central region: the rate under load, and the latency of long transactions.

Every write is acknowledged once a second server has it. `pghc.core` waits for that itself, and all other commits wait
for a synchronous standby. Each client of the one primary keeps a connection open. It sends BEGIN, each statement and
COMMIT one by one, or calls a stored procedure once, or forwards its request to an application server beside it.

Under load, each client reads a row and writes it back. The clients share one row, or have one each. In the mostly local
load, only one write in twenty goes to the shared row and needs order. There, "home region" is one more rival: it has a
primary in each region, and forwards only that write. For the latency, one client at a time runs 1, 5 and 20 statements,
each of which needs the result of the one before it.

`pghc bench` uses `Transactions` and `Batches` from here, for which each append is an empty transaction.
"""

import argparse
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from statistics import median

import psycopg

from pghc import core
from pghc.app.writers.base import Base, Step, no_step
from pghc.app.zookeeper.log import Log
from pghc.cli import interrupts, terminal
from pghc.cluster.databases.lifecycle import order_path
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.interface import Backend
from pghc.cluster.topology_files import load
from pghc.core.chain import Row
from pghc.core.connections import last_entry
from pghc.core.support.opening import Connect, Connection
from pghc.errors import Indefinite, Unavailable
from pghc.host.postgres_connections import libpq_options
from pghc.lab.database import Database, _stock_client
from pghc.topology import Topology, View

from . import _forwarding, counting
from ._durability import connect_a_writer, synchronous_standbys
from .counting import BATCH_WRITER, FORWARDED, HOME_REGION, ONE_PRIMARY, PROCEDURE, WAYS, WRITER

__all__ = ["MOST_CLIENTS", "Batches", "Transactions", "database", "verdict"]

#: Per region. Each client needs a connection, and the lab's servers accept 60.
MOST_CLIENTS = 16
MOST_CONNECTIONS = 48  # of all regions to one server
#: The node in ZooKeeper that tells the clients' processes the database's name.
NAME = "/pghc/bench-database"

LENGTHS = (1, 5, 20)
#: The clients per region, and whether they contest one row.
LOADS = ((1, True), (16, True), (16, False), (256, True))
#: The clients per region in the mostly local loads.
MOSTLY_LOCAL = (1, 16)
COMPARED = (*WAYS, FORWARDED)

#: Each way has its own counter, and each statement adds one to it.
SCHEMA = f"""
create table counter (way text primary key, value int not null);
insert into counter select unnest(array{list(COMPARED)}), 0;
create procedure count_up(statements int) language plpgsql as $$
declare
    seen int;
begin
    for i in 1..statements loop
        update counter set value = coalesce(seen, value) + 1 where way = '{PROCEDURE}' returning value into seen;
    end loop;
end $$"""  # noqa: S608 (constants)
STEP = "update counter set value = coalesce(%s::int, value) + 1 where way = %s returning value"


@contextmanager
def database(backend: Backend) -> Iterator[Database]:
    with Database(backend) as db, Log(backend.view(db.regions[0])) as session:
        session.client.ensure_path_async(NAME).get(timeout=20)
        session.client.set_async(NAME, db.name.encode()).get(timeout=20)
        for region in db.regions:  # the first transaction of a primary records its id, once in the life of a chain
            with db.writer(region).transaction():
                pass
        db.settle()
        yield db


def verdict(db: Database, acknowledged: int) -> str:
    db.settle()
    if not (found := core.verify(*(db[region] for region in db.regions))):
        return f"invalid: {found.reason}"
    expected = len(db.regions) + acknowledged  # `database` has added one entry per region
    whole = all(last_entry(db[region]).zk_id >= expected for region in db.regions)
    return "valid" if whole else "invalid: acknowledged appends are missing"


class Transactions(Base):
    """Use it within `database`."""

    alone = True  # it leaves the lab's own chain alone

    def __init__(self, view: View, step: Step = no_step) -> None:
        super().__init__(view, step)
        zookeeper = _stock_client(view)
        self._resources.callback(zookeeper.close)
        self._resources.callback(zookeeper.stop)
        zookeeper.sync_async(NAME).get(timeout=20)
        self._name = zookeeper.get_async(NAME).get(timeout=20)[0].decode()
        self._writer = self._open_writer(core.Sequencer(zookeeper, order_path(self._name)))

    def _open_writer(self, sequencer: core.Sequencer) -> core.Writer:
        return core.Writer(sequencer, self.view.region, self._connect)

    def _connect(self, region: str) -> psycopg.Connection:
        address = self.view.conninfo(self.view.primary(region))
        return psycopg.connect(**libpq_options(address | {"dbname": self._name}))

    def append(self, request_id: str, timeout: float = 10.0) -> Row:
        try:
            with self._writer.transaction() as db:
                return last_entry(db)
        except core.NotCommitted as error:
            raise Unavailable(str(error)) from error
        except core.MaybeCommitted as error:
            raise Indefinite(str(error)) from error


class Batches(Transactions):
    """The same with `pghc.core.BatchWriter`."""

    def _open_writer(self, sequencer: core.Sequencer) -> core.Writer:
        return self._resources.enter_context(core.BatchWriter(sequencer, self.view.region, self._connect))


def _count_up(connection: Connection, way: str, statements: int) -> None:
    seen = None
    for _ in range(statements):
        [(seen,)] = connection.execute(STEP, [seen, way], prepare=False)  # preparing would add a round trip


def _connect_from(db: Database, region: str) -> Connect:
    addresses = {name: db.conninfo(name, client_in=region) for name in db.regions}
    return lambda node_id: connect_a_writer(addresses[node_id])


def _in_order(writer: core.Writer, way: str, statements: int) -> None:
    with writer.transaction() as connection:
        _count_up(connection, way, statements)


def _one_by_one(home: Connection, statements: int) -> None:
    with home.transaction():
        _count_up(home, ONE_PRIMARY, statements)


def _in_application_server(connection: Connection, statements: int) -> None:
    _count_up(connection, FORWARDED, statements)


def _by_procedure(home: Connection, statements: int) -> None:
    home.execute("call count_up(%s)", [statements], prepare=False)


def _measure(backend: Backend, rounds: int) -> dict[tuple[str, int, str], float]:
    """The median milliseconds by region, length and way. The ways take turns, so a change of load affects all alike."""
    times = defaultdict(list)
    with Database(backend, SCHEMA) as db, synchronous_standbys(db, backend.topology), ExitStack() as stack:
        server = stack.enter_context(_forwarding.application_server(db, backend.topology, _in_application_server))
        ways: dict[str, dict[str, Callable[[int], None]]] = {}
        for region in db.regions:
            home = stack.enter_context(db.connect(backend.topology.central, client_in=region))
            arguments = db.writer(region).sequencer, region, _connect_from(db, region)
            ways[region] = {
                WRITER: partial(_in_order, core.Writer(*arguments), WRITER),
                BATCH_WRITER: partial(_in_order, stack.enter_context(core.BatchWriter(*arguments)), BATCH_WRITER),
                ONE_PRIMARY: partial(_one_by_one, home),
                PROCEDURE: partial(_by_procedure, home),
                FORWARDED: stack.enter_context(_forwarding.client(server[region])),
            }
            for run in ways[region].values():
                run(0)  # the first call makes one-time checks
        for _ in range(rounds):
            for region in db.regions:
                db.settle()  # so that no transaction waits for one of the region before
                for statements in LENGTHS:
                    for way, run in ways[region].items():
                        began = time.perf_counter()
                        run(statements)
                        times[region, statements, way].append(1000 * (time.perf_counter() - began))
        db.settle()
        expected = dict.fromkeys(COMPARED, rounds * len(db.regions) * sum(LENGTHS))
        for region in db.regions:
            if (counted := dict(db[region].execute("select way, value from counter").fetchall())) != expected:
                raise SystemExit(f"{region} has counted {counted}, not {expected}. The times are not valid.")
    return {key: median(each) for key, each in times.items()}


def _loads(regions: int, seconds: float, warm_up: float) -> Iterator[counting.Load]:
    """Each way under each load, unless its clients would need more connections than a server accepts."""
    loads = []
    for clients, contested in LOADS:
        loads += [counting.Load(way, clients, contested, seconds, warm_up) for way in COMPARED]
    for clients in MOSTLY_LOCAL:
        for way in (*COMPARED, HOME_REGION):
            loads.append(counting.Load(way, clients, True, seconds, warm_up, mostly_local=True))
    for work in loads:
        on_one_server = work.clients * regions if work.way in (ONE_PRIMARY, PROCEDURE) else work.clients
        if work.way in (BATCH_WRITER, FORWARDED) or on_one_server <= MOST_CONNECTIONS:
            yield work


def _measure_rates(backend: Backend, seconds: float, warm_up: float = 4.0) -> dict[counting.Load, counting.Rate]:
    rates = {}
    topology = backend.topology
    with (
        Database(backend, counting.SCHEMA) as db,
        synchronous_standbys(db, topology),
        counting.processes(len(db.regions)) as pool,
    ):
        for work in _loads(len(db.regions), seconds, warm_up):
            with ExitStack() as stack:
                server = None
                if work.way in (FORWARDED, HOME_REGION):  # the other ways need the connections that its pool holds
                    server = stack.enter_context(_forwarding.application_server(db, topology, counting.add_one))
                rates[work] = counting.measure(db, pool, work, topology.central, application_server=server)
    return rates


def _show_rates(rates: dict[counting.Load, counting.Rate]) -> None:
    terminal.say("Transactions per second. A way is left out where it needs more connections than a server accepts.")
    headings = "clients per region", "all regions", "median ms", "slowest region", "median ms there", "refused"
    table = terminal.table("way", "rows", *headings)
    for column in table.columns[2:]:
        column.justify = "right"
    for work, rate in rates.items():
        rows = "one" if work.contested else "separate"
        if work.mostly_local:
            rows = "mostly local"
        figures = rate.per_second, rate.median_ms, rate.slowest_region, rate.slowest_median_ms
        table.add_row(work.way, rows, str(work.clients), *[f"{each:,.1f}" for each in figures], str(rate.refused))
    terminal.put_table(table)


def _show_latencies(medians: dict[tuple[str, int, str], float], topology: Topology, rounds: int) -> None:
    terminal.say(f"Milliseconds per transaction, median of {rounds}. The one primary is in {topology.central}.")
    table = terminal.table("client in", "statements", *COMPARED, f"{FORWARDED} / {BATCH_WRITER}")
    for column in table.columns[1:]:
        column.justify = "right"
    for region in topology.names:
        for statements in LENGTHS:
            row = {way: medians[region, statements, way] for way in COMPARED}
            cells = [f"{each:,.{0 if each >= 10 else 1}f}" for each in row.values()]
            table.add_row(region, str(statements), *cells, f"{row[FORWARDED] / row[BATCH_WRITER]:.2f}")
    terminal.put_table(table)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5, help="Transactions per latency. A round takes about 13 s.")
    parser.add_argument("--seconds", type=float, default=10, help="Length of each measurement of a rate.")
    parser.add_argument("--warm-up", type=float, default=4, help="Seconds of load before each such measurement.")
    parser.add_argument("--durable", action=argparse.BooleanOptionalAction, default=True, help="Flush each commit.")
    parser.add_argument("--topology", help="Regions and delays, such as benchmarks/five-regions.toml.")
    arguments = parser.parse_args()
    if not 1 <= arguments.rounds <= 100:
        parser.error(f"--rounds {arguments.rounds}: use 1 to 100")
    if not 1 <= arguments.seconds <= 600:
        parser.error(f"--seconds {arguments.seconds:g}: use 1 to 600")
    if not 0 <= arguments.warm_up <= 600:
        parser.error(f"--warm-up {arguments.warm_up:g}: use 0 to 600")
    interrupts.install()
    interrupts.leaves("the cluster of the benchmark is deleted")
    topology = load(arguments.topology)
    with tempfile.TemporaryDirectory(prefix="pghc-bench-") as directory:
        backend = Embedded(directory, topology, owner=True)
        backend.durable = arguments.durable
        try:
            backend.up()
            _show_latencies(_measure(backend, arguments.rounds), topology, arguments.rounds)
            _show_rates(_measure_rates(backend, arguments.seconds, arguments.warm_up))
        finally:
            with interrupts.held():
                backend.down(purge=True)


if __name__ == "__main__":
    main()
