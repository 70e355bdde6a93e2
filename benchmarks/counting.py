"""Clients in all regions that each read a counter and write it back plus one, as fast as they can.

Each region is one process, and each client one thread. A lost update shows in the sum of the counters.
"""

from __future__ import annotations

import multiprocessing
import os
import signal
import threading
import time
from array import array
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from multiprocessing.pool import Pool
from statistics import median
from typing import Any, NamedTuple

import psycopg
from kazoo.client import KazooClient

from pghc import core
from pghc.core.connections import Connection
from pghc.lab.database import Database

WRITER, BATCH_WRITER, ONE_PRIMARY, PROCEDURE = WAYS = "Writer", "BatchWriter", "one primary", "stored procedure"
PATH = "/order"
APPLICATION = "pghc counting"

SCHEMA = """
create table counter (id int primary key, value int not null);
insert into counter select id, 0 from generate_series(0, 4096) id;
create procedure add_one(which int) language plpgsql as $$
declare
    seen int;
begin
    select value into seen from counter where id = which for update;
    update counter set value = seen + 1 where id = which;
end $$"""


@dataclass(frozen=True)
class Load:
    way: str
    clients: int  # per region
    contested: bool  # all clients use one row, and not each its own
    seconds: float
    warm_up: float = 4.0


class Job(NamedTuple):
    """The work of one region's process. The measurement begins at ``start``, by the wall clock."""

    load: Load
    region: str
    central: str
    addresses: dict[str, dict[str, Any]]
    zookeeper: dict[str, Any]
    start: float


class Tally(NamedTuple):
    """``latencies``: the seconds of each transaction that ended within the measurement."""

    committed: int
    refused: int
    latencies: array[float]


class Rate(NamedTuple):
    per_second: float
    slowest_region: float
    median_ms: float
    refused: int


def processes(regions: int) -> Pool:
    """One process per region, for `measure`."""
    return multiprocessing.get_context("spawn").Pool(regions, _end_with_the_parent)


def measure(db: Database, pool: Pool, load: Load, central: str, meanwhile: Callable[[], None] = lambda: None) -> Rate:
    """Run ``load`` on a database with `SCHEMA`. The one primary is in ``central``. Exits if an update is lost."""
    before = total(db[central])
    zookeepers = {region: db.zookeeper_options(region) for region in db.regions}
    start = time.time() + load.warm_up
    jobs = []
    for region in db.regions:
        addresses = {name: db.conninfo(name, client_in=region) for name in db.regions}
        jobs.append(Job(load, region, central, addresses, zookeepers[region], start))
    running = pool.map_async(_run_region, jobs, chunksize=1)
    meanwhile()
    tallies = running.get(load.warm_up + load.seconds + 180)
    everywhere = _add_up(tallies)

    db.settle(120)
    for region in db.regions:
        if (counted := total(db[region]) - before) != everywhere.committed:
            raise SystemExit(f"{load}: {region} has counted {counted} of {everywhere.committed} transactions.")
    if (verdict := core.verify(*(db[region] for region in db.regions))).valid is False:
        raise SystemExit(f"{load}: {verdict}")
    rates = [len(tally.latencies) / load.seconds for tally in tallies]
    return Rate(sum(rates), min(rates), 1000 * median(everywhere.latencies or [float("nan")]), everywhere.refused)


def total(connection: Connection) -> int:
    [(counted,)] = connection.execute("select sum(value) from counter")
    return int(counted)


def _add_up(tallies: list[Tally]) -> Tally:
    latencies = array("f")
    for tally in tallies:
        latencies.extend(tally.latencies)
    return Tally(sum(each.committed for each in tallies), sum(each.refused for each in tallies), latencies)


# In the process of a region


def _end_with_the_parent() -> None:
    def watch() -> None:
        if parent := multiprocessing.parent_process():
            parent.join()
            os._exit(1)

    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent ends the pool
    threading.Thread(target=watch, daemon=True).start()


def _run_region(job: Job) -> Tally:
    def connect(node_id: str) -> Connection:
        return psycopg.connect(**job.addresses[node_id] | {"application_name": APPLICATION}, autocommit=True)

    def client_of_one_primary(row: int) -> Tally:
        with connect(job.central) as connection:
            return _repeat(job, partial(_call if job.load.way == PROCEDURE else _one_by_one, connection, row))

    def client_of_a_writer(writer: core.Writer, row: int) -> Tally:
        return _repeat(job, partial(_in_order, writer, row))

    clients = job.load.clients
    first_row = 1 + list(job.addresses).index(job.region) * clients
    rows = [0] * clients if job.load.contested else range(first_row, first_row + clients)
    with ExitStack() as stack, ThreadPoolExecutor(clients) as threads:
        if job.load.way in (ONE_PRIMARY, PROCEDURE):
            return _add_up(list(threads.map(client_of_one_primary, rows)))
        zookeeper = KazooClient(**job.zookeeper)
        zookeeper.start(60)
        stack.callback(zookeeper.close)
        stack.callback(zookeeper.stop)
        sequencer = core.Sequencer(zookeeper, PATH)
        if job.load.way == WRITER:
            writer = core.Writer(sequencer, job.region, connect, local=[])
        else:
            writer = stack.enter_context(core.BatchWriter(sequencer, job.region, connect, local=[]))
        return _add_up(list(threads.map(partial(client_of_a_writer, writer), rows)))


def _repeat(job: Job, transaction: Callable[[], None]) -> Tally:
    end = job.start + job.load.seconds
    committed, refused, latencies = 0, 0, array("f")
    while (began := time.time()) < end or committed + refused == 0:  # a client that starts late still runs once
        try:
            transaction()
        except core.NotCommitted:
            refused += 1
            continue
        committed += 1
        if job.start <= (ended := time.time()) < end:
            latencies.append(ended - began)
    return Tally(committed, refused, latencies)


def _add_one(connection: Connection, row: int) -> None:
    [(seen,)] = connection.execute("select value from counter where id = %s for update", [row], prepare=False)
    connection.execute("update counter set value = %s where id = %s", [seen + 1, row], prepare=False)


def _in_order(writer: core.Writer, row: int) -> None:
    with writer.transaction() as connection:
        _add_one(connection, row)


def _one_by_one(connection: Connection, row: int) -> None:
    with connection.transaction():
        _add_one(connection, row)


def _call(connection: Connection, row: int) -> None:
    connection.execute("call add_one(%s)", [row])
