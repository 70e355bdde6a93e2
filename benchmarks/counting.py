"""Clients in all regions that each read a counter and write it back plus one, as fast as they can.

Each region is one process, and each client one thread. A lost update shows in the sum of the counters.

In a mostly local load, only one write in twenty needs order. It goes to the contested row, and the others go to the
client's own row. A design with several primaries writes that row on the primary of the client's region.
"""

import math
import multiprocessing
import os
import signal
import threading
import time
from array import array
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from itertools import cycle
from multiprocessing.pool import Pool
from statistics import median
from typing import Any, NamedTuple

import psycopg
from kazoo.client import KazooClient
from psycopg.conninfo import make_conninfo

from pghc import core
from pghc.core.support.opening import Connection
from pghc.lab.database import Database
from pghc.topology import Address

from . import _durability, _forwarding

WRITER, BATCH_WRITER, ONE_PRIMARY, PROCEDURE = WAYS = "Writer", "BatchWriter", "one primary", "stored procedure"
#: One primary, and an application server beside it that gets each request.
FORWARDED = "forwarded"
#: A primary in each region. Only the requests that need order go to that application server.
HOME_REGION = "home region"
ORDERED_ONE_IN = 20
CONTESTED_ROW = 0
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
    mostly_local: bool = False  # only one write in `ORDERED_ONE_IN` uses the contested row


class Job(NamedTuple):
    """The work of one region's process. The measurement begins at ``start``, by the wall clock."""

    load: Load
    region: str
    central: str
    addresses: dict[str, dict[str, Any]]
    zookeeper: dict[str, Any]
    start: float
    application_server: Address | None = None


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
    slowest_median_ms: float = math.nan  # in the slowest region


def processes(regions: int) -> Pool:
    """One process per region, for `measure`."""
    return multiprocessing.get_context("spawn").Pool(regions, _end_with_the_parent)


def measure(
    db: Database,
    pool: Pool,
    load: Load,
    central: str,
    meanwhile: Callable[[], None] = lambda: None,
    application_server: Mapping[str, Address] | None = None,
) -> Rate:
    """Run ``load`` on a database with `SCHEMA`. The one primary is in ``central``. Exits if an update is lost.

    The ways that forward requests need the addresses of an ``application_server`` that runs `add_one`.
    """
    before = total(db[central])
    zookeepers = {region: db.zookeeper_options(region) for region in db.regions}
    start = time.time() + load.warm_up
    jobs = []
    for region in db.regions:
        addresses = {name: db.conninfo(name, client_in=region) for name in db.regions}
        server = application_server[region] if application_server else None
        jobs.append(Job(load, region, central, addresses, zookeepers[region], start, server))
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
    slowest = min(tallies, key=lambda tally: len(tally.latencies))
    per_second, in_slowest = len(everywhere.latencies) / load.seconds, len(slowest.latencies) / load.seconds
    return Rate(per_second, in_slowest, _median_ms(everywhere), everywhere.refused, _median_ms(slowest))


def add_one(connection: Connection, row: int) -> None:
    [(seen,)] = connection.execute("select value from counter where id = %s for update", [row], prepare=False)
    connection.execute("update counter set value = %s where id = %s", [seen + 1, row], prepare=False)


def total(connection: Connection) -> int:
    [(counted,)] = connection.execute("select sum(value) from counter")
    return int(counted)


def _median_ms(tally: Tally) -> float:
    return 1000 * median(tally.latencies or [math.nan])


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
    clients = job.load.clients
    first_row = 1 + list(job.addresses).index(job.region) * clients
    with ExitStack() as stack, ThreadPoolExecutor(clients) as threads:
        writer = _open_writer(job, stack) if job.load.way in (WRITER, BATCH_WRITER) else None
        return _add_up(list(threads.map(partial(_run_client, job, writer), range(first_row, first_row + clients))))


def _connect(job: Job, node_id: str) -> Connection:
    return psycopg.connect(make_conninfo(**job.addresses[node_id]), application_name=APPLICATION, autocommit=True)


def _connect_a_writer(job: Job, node_id: str) -> Connection:
    return _durability.connect_a_writer(job.addresses[node_id] | {"application_name": APPLICATION})


def _open_writer(job: Job, stack: ExitStack) -> core.Writer:
    zookeeper = KazooClient(**job.zookeeper)
    zookeeper.start(60)
    stack.callback(zookeeper.close)
    stack.callback(zookeeper.stop)
    sequencer = core.Sequencer(zookeeper, PATH)
    if job.load.way == WRITER:
        return core.Writer(sequencer, job.region, partial(_connect_a_writer, job), local=[])
    return stack.enter_context(core.BatchWriter(sequencer, job.region, partial(_connect_a_writer, job), local=[]))


def _run_client(job: Job, writer: core.Writer | None, own_row: int) -> Tally:
    with ExitStack() as stack:
        in_order = partial(_in_order, writer) if writer else _to_central_region(job, stack)
        if not job.load.mostly_local:
            return _repeat(job, partial(in_order, CONTESTED_ROW if job.load.contested else own_row))
        without_order = in_order
        if job.load.way in (WRITER, BATCH_WRITER, HOME_REGION):
            without_order = partial(_one_by_one, stack.enter_context(_connect(job, job.region)))
        writes = [partial(without_order, own_row)] * (ORDERED_ONE_IN - 1)
        writes.insert(own_row % ORDERED_ONE_IN, partial(in_order, CONTESTED_ROW))  # not all clients at the same step
        turns = cycle(writes)
        return _repeat(job, lambda: next(turns)())


def _to_central_region(job: Job, stack: ExitStack) -> Callable[[int], None]:
    """A function that adds one to a row on the central region's primary."""
    if job.load.way in (FORWARDED, HOME_REGION):
        assert job.application_server is not None
        return stack.enter_context(_forwarding.client(job.application_server))
    connection = stack.enter_context(_connect(job, job.central))
    return partial(_call if job.load.way == PROCEDURE else _one_by_one, connection)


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


def _in_order(writer: core.Writer, row: int) -> None:
    with writer.transaction() as connection:
        add_one(connection, row)


def _one_by_one(connection: Connection, row: int) -> None:
    with connection.transaction():
        add_one(connection, row)


def _call(connection: Connection, row: int) -> None:
    connection.execute("call add_one(%s)", [row])
