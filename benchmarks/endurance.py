"""Whether `pghc.core.BatchWriter` stays level under full load: its rate, its memory and its nodes in ZooKeeper.

Once a minute, the numbers that every primary has are forgotten, as the manual prescribes.
"""

import argparse
import multiprocessing
import time

import psutil

from pghc import core
from pghc.cli import interrupts
from pghc.cluster.topology_files import load
from pghc.core.connections import last_entry
from pghc.lab.database import Database

from . import counting
from .ladder import own_cluster

#: The server's process for each writer. The benchmark's own connections have another name.
SERVER_PROCESSES = "select pid from pg_stat_activity where datname = current_database() and application_name = %s"


def _watch(db: Database, central: str, minutes: int) -> None:
    """Forget and print one line each minute."""
    sequencer = core.Sequencer(db.zookeeper(central), counting.PATH)
    print("minute  per second  nodes before forget  MB of the clients  MB of their connections", flush=True)
    began, counted_before = time.monotonic(), 0
    for minute in range(1, minutes + 1):
        time.sleep(max(began + 60 * minute - time.monotonic(), 0))
        counted = counting.total(db[central])
        nodes = sequencer.zookeeper.exists_async(counting.PATH).get(timeout=20).numChildren
        clients = _megabytes([process.pid for process in multiprocessing.active_children()])
        servers = []
        for region in db.regions:
            servers += [pid for (pid,) in db[region].execute(SERVER_PROCESSES, [counting.APPLICATION])]
        rate, counted_before = (counted - counted_before) / 60, counted
        print(f"{minute:6}{rate:12.1f}{nodes:21,}{clients:19.1f}{_megabytes(servers):25.1f}", flush=True)
        sequencer.forget(min(last_entry(db[region]).zk_id for region in db.regions))


def _megabytes(pids: list[int | None]) -> float:
    """The memory that only these processes use."""
    return float(sum(psutil.Process(pid).memory_full_info().uss for pid in pids)) / 2**20


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=10)
    parser.add_argument("--clients", type=int, default=256, help="Per region.")
    arguments = parser.parse_args()
    if not (1 <= arguments.minutes <= 600 and 1 <= arguments.clients <= 1000):
        parser.error("use 1 to 600 minutes, and 1 to 1,000 clients")
    interrupts.install()
    interrupts.leaves("the cluster of the benchmark is deleted")
    work = counting.Load(counting.BATCH_WRITER, arguments.clients, contested=True, seconds=60 * arguments.minutes)
    with (
        own_cluster(load()) as backend,
        Database(backend, counting.SCHEMA) as db,
        counting.processes(len(db.regions)) as pool,
    ):
        central = backend.topology.central
        rate = counting.measure(db, pool, work, central, meanwhile=lambda: _watch(db, central, arguments.minutes))
    print(f"{rate.per_second:.1f} per second, and {rate.slowest_region:.1f} in the slowest region.")
    print(f"{rate.refused} transactions were refused. No update was lost, and the chain is valid.")


if __name__ == "__main__":
    main()
