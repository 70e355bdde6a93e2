"""Measure the writers, the alternatives that an engineer might use instead, and the raw limits of this machine.

All numbers of one table come from one run, because only their ratios mean something on a busy machine. Every chain is
verified, and a writer whose chain is not valid gets no rate. The benchmark starts a cluster of its own and deletes it.
"""

import argparse
import json
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import asdict, dataclass
from itertools import cycle, groupby, islice, product
from pathlib import Path
from typing import Any
from uuid import uuid4

from psycopg import sql
from rich.table import Table
from rich.text import Text

from pghc.app.entries import Entry
from pghc.app.postgres.reader import Reader
from pghc.app.postgres.store import Store
from pghc.app.writers.choosing import open_writer
from pghc.app.zookeeper.log import Log
from pghc.cli import interrupts, terminal
from pghc.cluster.app_database.mesh import subscription, wait_for_mesh
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.topology_files import load
from pghc.core.chain import Row, extend
from pghc.errors import BadInput
from pghc.host.output_files import check_distinct, check_writable, replacing
from pghc.lab import plots
from pghc.lab.runs import chains, runner
from pghc.lab.runs.clients import RunSettings
from pghc.lab.runs.results import Run
from pghc.topology import Topology

from . import alternatives, etcd_servers, etcd_writer, transactions
from .alternatives import run_sql
from .figure_files import figure_file, save_figure


@dataclass
class Line:
    """One measurement: latencies in milliseconds, appends per second in all regions together."""

    name: str
    in_flight: str
    verdict: str
    rate: float | None = None
    p50: float | None = None
    p99: float | None = None
    by_region: dict[str, float] | None = None
    note: str = ""
    appends: dict[str, int] | None = None  # acknowledged, by region
    slowest: float | None = None  # appends per second in the region with the fewest


class Bench:
    def __init__(self, backend: Embedded, seconds: float, say: Callable[[str], None]) -> None:
        self.backend, self.seconds, self.say = backend, seconds, say
        self.topology: Topology = backend.topology
        self.views = {name: backend.view(name) for name in self.topology.names}
        self.leader = next(
            node.region for node in backend.status().nodes if node.role == "zookeeper" and node.detail == "leader"
        )

    # Raw limits

    def creates_in_turn(self, times: int = 25) -> dict[str, float]:
        """Median milliseconds of a single sequential create, from each region."""
        found = {}
        for name, view in self.views.items():
            self.say(f"raw: one create at a time from {name}")
            with Log(view) as sequencer:
                entry = Entry(f"{name}-primary", (str(uuid4()),))
                found[name] = statistics.median(timed(lambda: sequencer.take(entry)) for _ in range(times))  # noqa: B023
        return found

    def creates_pipelined(self) -> float:
        """Creates per second from the leader's region, with 256 in flight."""
        self.say("raw: creates in a pipeline")
        with Log(self.views[self.leader]) as sequencer:
            entry, began, sent, open_ = Entry("a-primary", (str(uuid4()),)), time.monotonic(), 0, []
            while time.monotonic() < began + self.seconds:
                open_.append(sequencer.take_async(entry)[1])
                sent += 1
                if len(open_) >= 256:
                    open_.pop(0).get(timeout=10)
            for answer in open_:
                answer.get(timeout=10)
            return sent / (time.monotonic() - began)

    def copy_replicated(self, rows: int = 100_000) -> float:
        """Rows per second by COPY into a plain table on one primary, until all other primaries have them."""
        self.say("raw: COPY, replicated")
        table = "create table bench_copy (zk_id bigint primary key, node_id text, hash text)"
        with ExitStack() as stack:
            readers = {
                name: stack.enter_context(Reader(view, f"{name}-primary", admin=True, timeout=120))
                for name, view in self.views.items()
            }
            for reader in readers.values():
                run_sql(reader, table, "alter publication pghc add table bench_copy")
            for name, reader in readers.items():
                for other in readers:
                    if other != name:
                        refresh = sql.SQL("alter subscription {} refresh publication with (copy_data = false)")
                        run_sql(reader, refresh.format(sql.Identifier(subscription(other))))
            first, *others = readers.values()
            text = "".join(f"{n}\ta-primary\t{'0' * 32}\n" for n in range(1, rows + 1))
            began = time.monotonic()
            with (
                first.connection("COPY", writes=True) as connection,
                connection.cursor() as cursor,
                cursor.copy("copy bench_copy from stdin") as copy,
            ):
                copy.write(text)
            for reader in others:
                while reader.rows("select count(*) from bench_copy")[0][0] < rows:
                    if time.monotonic() > began + 100:
                        raise TimeoutError("the rows of COPY did not arrive")
                    time.sleep(0.01)
            rate = rows / (time.monotonic() - began)
            for reader in readers.values():
                run_sql(reader, "drop table bench_copy")
        return rate

    def verification(self, rows: int = 1_000_000) -> float:
        """Rows per second that are verified inside the database."""
        self.say(f"verification of {rows:,} rows in the database")
        chains.begin_chain(list(self.views.values()))
        view = self.views[self.leader]
        with Store(view, timeout=300) as store, Reader(view, store.node, timeout=300, admin=True) as admin:
            node = store.node
            with admin.connection("load", writes=True) as connection, connection.transaction():
                connection.execute("select pg_replication_origin_session_setup('log')")
                with connection.cursor() as cursor, cursor.copy("copy public.chain from stdin") as copy:
                    for row in extend(None, (node for _ in range(rows))):
                        copy.write_row(row)
            run_sql(admin, "vacuum (analyze) public.chain")
            began = time.monotonic()
            _, count, anomalies = store.anomalies()
            took = time.monotonic() - began
            assert (count, anomalies) == (rows, [])
        chains.begin_chain(list(self.views.values()))
        return rows / took

    def floor_ms(self, region: str) -> float:
        """The delay of a create: from the region to the leader and back, and from there to the nearest quorum."""
        trips = sorted(self.topology.round_trip_ms(self.leader, other) for other in self.topology.names)
        return self.topology.round_trip_ms(region, self.leader) + trips[len(self.topology.names) // 2]

    def least_ms(self, region: str) -> float:
        """The delay of any design that survives the loss of a region: to the nearest other region and back."""
        return min(self.topology.round_trip_ms(region, other) for other in self.topology.names if other != region)

    # Writers

    def one_at_a_time(self, name: str, *, rounds: int | None = None) -> Line:
        """One append at a time in all regions together. The regions take turns, ``rounds`` times."""
        rounds = rounds or 10 * max(1, round(self.seconds / 5))
        self.say(f"{name}: one in flight")
        chains.begin_chain(list(self.views.values()))
        took: dict[str, list[float]] = {region: [] for region in self.views}
        with ExitStack() as stack:
            writers = {region: stack.enter_context(open_writer(name, view)) for region, view in self.views.items()}
            for writer in writers.values():
                writer.append(str(uuid4()))  # connections are made with the first
            began = time.monotonic()
            for region in islice(cycle(writers), rounds * len(writers)):
                took[region].append(timed(lambda: writers[region].append(str(uuid4()))))  # noqa: B023
            elapsed = time.monotonic() - began
            verdict = self.verdict()
        every = sorted(value for values in took.values() for value in values)
        line = Line(name, "1", verdict, by_region={r: round(statistics.median(v), 1) for r, v in took.items()})
        if verdict == "valid":
            line.rate, line.p50, line.p99 = len(every) / elapsed, statistics.median(every), every[-1]
        return line

    def loaded(self, name: str, clients: int, in_flight: int = 0) -> Line:
        """``clients`` clients per region with one append in flight each, or one client with ``in_flight`` appends."""
        self.say(f"{name}: {in_flight or clients} in flight per region")
        self.begin_chain()
        run = self.run(name, clients, in_flight)
        exact = name in ("causal", "broadcast")
        return self.line(name, in_flight or clients, run, self.verdict(run.appends + run.unknown if exact else None))

    def core(self, clients: int) -> Line:
        """`pghc.core.Writer`, with ``clients`` clients per region."""
        self.say(f"{CORE}: {clients} in flight per region")
        if clients > transactions.MOST_CLIENTS:
            return Line(CORE, f"{clients} x {len(self.views)}", "not measured", note="needs a connection per client")
        self.begin_chain()
        with transactions.database(self.backend) as db:
            run = self.run(f"{transactions.__name__}:Transactions", clients)
            return self.line(CORE, clients, run, transactions.verdict(db, run.appends))

    def batches(self, clients: int) -> Line:
        """`pghc.core.BatchWriter`, with ``clients`` clients per region."""
        self.say(f"{BATCHES}: {clients} in flight per region")
        self.begin_chain()
        with transactions.database(self.backend) as db:
            run = self.run(f"{transactions.__name__}:Batches", clients)
            return self.line(BATCHES, clients, run, transactions.verdict(db, run.appends))

    def begin_chain(self) -> None:
        chains.begin_chain(list(self.views.values()))
        wait_for_mesh(list(self.views.values()))

    def run(self, writer: str, clients: int, in_flight: int = 0) -> Run:
        """The same clients for every writer and alternative."""
        load = RunSettings(clients=clients, seconds=self.seconds, timeout=20, in_flight=in_flight)
        return runner.run(self.backend, writer, fresh=False, keep_history=False, **load)

    def line(self, name: str, many: int, run: Run, verdict: str) -> Line:
        line = Line(name, f"{many} x {len(self.views)}", verdict, note=f"{run.failed + run.unknown} errors")
        if name in ALTERNATIVES and any("the log is full" in error for error in run.errors):
            line.verdict, line.note = "not measured", "ZooKeeper's memory is full: use fewer --seconds"
        elif verdict == "valid" and run.appends == sum(run.late.values()):
            line.verdict, line.note = "not measured", "no append ended in time: use more --seconds"
        elif verdict == "valid":
            # Not `run.rate`: it includes the wait for the last appends, which is long where regions starve
            rates = [(run.acknowledged[region] - run.late[region]) / self.seconds for region in self.views]
            line.rate, line.p50, line.p99 = sum(rates), run.latency_ms(0.5), run.latency_ms(0.99)
            line.by_region = {at: round(run.latency_ms(0.5, at), 1) for at in self.views if run.acknowledged[at]}
            line.appends, line.slowest = run.acknowledged, min(rates)
            if name in WRITERS and run.caught_up_seconds is not None:
                line.note += f"; all regions equal {run.caught_up_seconds:.2f} s after the end"
        return line

    def verdict(self, most: int | None = None) -> str:
        """Verify that all regions have the same valid chain. ``most``: the maximum number of entries."""
        deadline = time.monotonic() + 10
        while time.monotonic() < deadline:
            ends: set[tuple[int, Row | None]] = set()
            for view in self.views.values():
                with Store(view, timeout=120) as store:
                    _, count, anomalies = store.anomalies()
                    ends.add((count, store.last()))
                    if anomalies:
                        return f"invalid: {len(anomalies)} entries offend"
            if len(ends) == 1:
                count = next(iter(ends))[0]
                return "valid" if most is None or count <= most else f"invalid: {count} entries of {most} appends"
            time.sleep(0.1)
        return "invalid: regions differ"

    # Alternatives

    def alternative(self, name: str, clients: int) -> Line:
        """One of `ALTERNATIVES`, with ``clients`` clients per region."""
        self.say(f"{name}: {clients} in flight per region")
        if name == ETCD and (why := etcd_servers.obstacle(self.topology)):
            return Line(name, f"{clients} x {len(self.views)}", "not measured", note=why)
        self.begin_chain()
        if name == ONE_PRIMARY:
            with alternatives.one_primary(self.views, self.topology.central):
                run = self.run(f"{alternatives.__name__}:OnePrimary", clients)
            return self.line(name, clients, run, self.verdict(run.appends + run.unknown))
        view = self.views[self.leader]
        kind = etcd_writer.Etcd if name == ETCD else alternatives.ZooKeeper
        with etcd_writer.members(view) if name == ETCD else nullcontext():
            run = self.run(f"{kind.__module__}:{kind.__name__}", clients)
            with kind(view) as stored:
                return self.line(name, clients, run, stored.verdict(run.appends))


@contextmanager
def own_cluster(topology: Topology) -> Iterator[Embedded]:
    """A running cluster that is deleted at the end. It flushes each commit to disk, as etcd does."""
    with tempfile.TemporaryDirectory(prefix="pghc-bench-") as directory:
        backend = Embedded(directory, topology, owner=True, durable=True)
        try:
            backend.up()
            yield backend
        finally:
            with interrupts.held():
                backend.down(purge=True)


def timed(work: Callable[[], object]) -> float:
    """Milliseconds that ``work`` takes."""
    began = time.perf_counter()
    work()
    return 1000 * (time.perf_counter() - began)


def options() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser("pghc bench", description=__doc__)
    parser.add_argument("--quick", action="store_true", help="Measure fewer loads, in about a minute.")
    parser.add_argument("--seconds", type=float, help="Length of each measurement. Default: 5, or 2 with --quick.")
    parser.add_argument("--topology", metavar="FILE", help="Regions and delays, as in pghc/topology.toml.")
    parser.add_argument("--json", type=Path, metavar="FILE", help="Write the numbers to this file.")
    parser.add_argument("--figure", type=Path, metavar="FILE", help="Draw the rates to this PNG or SVG file.")
    return parser


def main() -> None:
    parser = options()
    arguments = parser.parse_args()
    if arguments.seconds is not None and not 0 < arguments.seconds <= 3600:
        parser.error(f"--seconds {arguments.seconds:g}: use more than 0 and at most 3600")
    interrupts.install()
    interrupts.leaves("the cluster of the benchmark is deleted")
    try:
        check_writable(arguments.json, "benchmark report")
        picture = figure_file(arguments.figure) if arguments.figure else None
        check_distinct(arguments.json, picture)
    except BadInput as error:
        parser.error(str(error))

    def say(text: str) -> None:
        terminal.err.print(f"  {text}", style="dim", markup=False)

    began = time.monotonic()
    with own_cluster(load(arguments.topology)) as backend:
        start = {"start_s": time.monotonic() - began, "memory_mb": backend.status().memory / 2**20}
        bench = Bench(backend, arguments.seconds or (2.0 if arguments.quick else 5.0), say)
        report: dict[str, Any] = measure(bench, quick=arguments.quick) | start
    show(report)
    try:
        if arguments.json:
            with replacing(arguments.json, "benchmark report") as new:
                new.write_text(json.dumps(report, indent=1, default=asdict) + "\n")
        if picture:
            save_figure(figure(report["lines"]), picture)
    except BadInput as error:
        parser.error(str(error))


#: The writers whose chain is valid, and what an engineer might use instead.
WRITERS = ("locked", "causal", "broadcast")
ONE_PRIMARY, ETCD, ZOOKEEPER = ALTERNATIVES = ("one primary", "etcd", "ZooKeeper")
CORE, BATCHES = "pghc.core", "BatchWriter"
COMPARED = (CORE, BATCHES, *WRITERS, *ALTERNATIVES)
CLIENTS = (1, 16, 256)


def measure(bench: Bench, *, quick: bool = False) -> dict[str, Any]:
    """All numbers of one run. After an interrupt or an error, it prints the lines that it has measured."""
    limits: dict[str, Any] = {
        "leader": bench.leader,
        "floor_ms": {region: bench.floor_ms(region) for region in bench.views},
        "least_ms": {region: bench.least_ms(region) for region in bench.views},
        "create_ms": bench.creates_in_turn(5 if quick else 25),
    }
    if not quick:
        limits |= {
            "creates_pipelined": bench.creates_pipelined(),
            "copy_replicated": bench.copy_replicated(),
            "verified": bench.verification(),
        }
    lines: list[Line] = []
    try:
        for line in _lines(bench, quick=quick):
            lines.append(line)  # noqa: PERF402 (an interrupt must leave the earlier ones)
    except BaseException:
        show_lines(lines)
        raise
    return {"limits": limits, "lines": lines, "ratios": ratios(bench, limits, lines)}


def _lines(bench: Bench, *, quick: bool) -> Iterator[Line]:
    yield from (bench.one_at_a_time(name, rounds=3 if quick else None) for name in WRITERS)
    for clients in CLIENTS[1:2] if quick else CLIENTS:
        yield bench.core(clients)
        yield bench.batches(clients)
        yield from (bench.loaded(name, clients) for name in WRITERS)
        yield from (bench.alternative(name, clients) for name in ALTERNATIVES)
    yield bench.loaded("broadcast", 1, in_flight=10_000)


#: Each ratio and its target.
GOALS = {
    "causal, one in flight / (create + one-way delay from the region before), slowest region": "at most 0.8",
    "broadcast, saturated / COPY replicated": "at least 0.4",
}


def ratios(bench: Bench, limits: dict[str, Any], lines: list[Line]) -> dict[str, float | None]:
    """The ratios in `GOALS`, as far as they were measured."""
    names, create = bench.topology.names, limits["create_ms"]
    alone = next(line.by_region for line in lines if (line.name, line.in_flight) == ("causal", "1"))
    one_way = {
        name: bench.topology.delay_ms(before, name)
        for before, name in zip((names[-1], *names[:-1]), names, strict=True)
    }
    best = max((line.rate or 0.0 for line in lines if line.name == "broadcast"), default=0.0)
    values = (
        max(alone[name] / (create[name] + one_way[name]) for name in names) if alone else None,
        best / limits["copy_replicated"] if "copy_replicated" in limits else None,
    )
    return dict(zip(GOALS, values, strict=True))


def show(report: dict[str, Any]) -> None:
    """Print the comparison, then the details."""
    limits, out = report["limits"], terminal.out
    terminal.put_table(comparison(report["lines"]))
    out.print("Clients are per region. pghc.core stands for its Writer. All but it and locked use batches.")
    out.print()
    terminal.put_table(medians(report["lines"], limits))
    out.print()
    table = terminal.table("raw limits", "", "of which the links take")
    for region, value in limits["create_ms"].items():
        table.add_row(f"one ZooKeeper create from {region}", f"{value:,.1f} ms", f"{limits['floor_ms'][region]:.0f} ms")
    for name, what in (
        ("creates_pipelined", "creates in a pipeline"),
        ("copy_replicated", "rows by COPY, replicated"),
        ("verified", "rows verified in the database"),
    ):
        if name in limits:
            table.add_row(what, f"{limits[name]:,.0f} per second", "")
    terminal.put_table(table)
    show_lines(report["lines"])
    out.print()
    start, memory, leader = report["start_s"], report["memory_mb"], limits["leader"]
    out.print(f"The cluster started in {start:.1f} s and used {memory:.0f} MB. ZooKeeper's leader was in {leader}.")
    for what, value in report["ratios"].items():
        if value is not None:
            out.print(f"{value:,.2f}  {what}; target: {GOALS[what]}", markup=False)


def show_lines(measured: Sequence[Line]) -> None:
    """Print a table for each number of appends in flight."""
    for in_flight, lines in groups(measured).items():
        terminal.out.print()
        table = terminal.table(in_flight, "verdict", "appends/s", "p50 ms", "p99 ms", "note")
        for column in table.columns[2:5]:
            column.justify = "right"
        for line in lines:
            numbers = [f"{value:,.1f}" if value is not None else "-" for value in (line.rate, line.p50, line.p99)]
            table.add_row(Text(line.name, "bold"), line.verdict, *numbers, line.note)
        terminal.put_table(table)


def comparison(lines: Sequence[Line]) -> Table:
    """Appends per second of each writer and alternative. Each row has one number of clients, and names the fastest."""
    table = terminal.table("appends/s in", "clients", *COMPARED, "fastest")
    for column in table.columns[1:-1]:
        column.justify = "right"
    for (where, field), clients in product((("all regions", "rate"), ("slowest region", "slowest")), CLIENTS):
        same = {line.name: line for line in lines if line.in_flight.startswith(f"{clients} x ")}
        rates = {name: rate for name, line in same.items() if (rate := getattr(line, field)) is not None}
        if not any(rates.values()):
            continue
        cells = [f"{rates[name]:,.{0 if rates[name] >= 100 else 1}f}" if name in rates else "-" for name in COMPARED]
        first, *others = sorted(rates, key=rates.__getitem__, reverse=True)
        fastest = first
        if others and rates[others[0]]:
            factor = round(rates[first] / rates[others[0]], 1)
            fastest += f", {factor} x {others[0]}" if factor > 1 else f" and {others[0]}, a tie"
        table.add_row(where, str(clients), *cells, fastest)
    return table


def medians(lines: Sequence[Line], limits: dict[str, Any]) -> Table:
    """The median latency in each region with the fewest clients, below the two floors that the distances set."""
    regions = list(limits["floor_ms"])
    measured = [line for line in lines if "x" in line.in_flight and line.by_region]
    fewest = min((int(line.in_flight.split()[0]) for line in measured), default=0)
    rows = {
        "floor of any design that survives a region": limits.get("least_ms", {}),
        "floor with ZooKeeper": limits["floor_ms"],
        **{line.name: line.by_region or {} for line in measured if line.in_flight.startswith(f"{fewest} x ")},
    }
    table = terminal.table(f"median ms, {fewest} in flight per region", *regions)
    for column in table.columns[1:]:
        column.justify = "right"
    for name, by_region in rows.items():
        table.add_row(name, *(f"{by_region[region]:,.0f}" if region in by_region else "-" for region in regions))
    return table


def groups(lines: Sequence[Line]) -> dict[str, list[Line]]:
    """The lines for each number of appends in flight. Only these can be compared."""

    def many(line: Line) -> int:
        return int(line.in_flight.split()[0]) * ("x" in line.in_flight)  # one in all regions together comes first

    found = {}
    for number, same in groupby(sorted(lines, key=many), many):
        found[f"{number:,} in flight per region" if number else "1 in flight in all regions"] = list(same)
    return found


def figure(lines: Sequence[Line]) -> plots.Plot:
    """The rates as dots, in one panel for each number of appends in flight."""
    measured = [line for line in lines if line.verdict != "not measured"]
    return plots.ladders(
        {
            name: [plots.Rung(line.name, line.rate or 0.0, line.p50 or 0.0, line.verdict == "valid") for line in same]
            for name, same in groups(measured).items()
        }
    )


if __name__ == "__main__":
    main()
