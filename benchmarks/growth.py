"""Measure rates, latency, verification, disk and memory as the chain grows to millions of entries.

The entries are added by COPY in every region, with request ids but without entries in ZooKeeper's log. At each length,
the benchmark runs `broadcast` at saturation and `causal` with one client per region, and verifies the last 100,000
entries. Raw replicated COPY shows how fast the machine was at that time.
"""

import argparse
import json
import statistics
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import psutil

from benchmarks.ladder import Bench
from pghc.app.audit import audit
from pghc.app.postgres.reader import Primary
from pghc.app.postgres.store import Store
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.topology_files import load
from pghc.core.chain import Row, extend
from pghc.host import processes
from pghc.host.output_files import check_writable, replacing
from pghc.lab.runs import chains, runner

BATCH = 20_000  # entries that are added in one transaction
VERIFIED = 100_000
IN_FLIGHT = 10_000  # per region; more do not increase the rate


def lengthen(backend: Embedded, entries: int) -> float:
    """Extend the chain to so many entries in every region. Returns entries per second."""
    views = [backend.view(name) for name in backend.topology.names]
    with Store(views[0]) as store:
        begin, after = store.cursor(), store.last()
    seed = uuid4().int
    node = views[0].primary()
    began = time.monotonic()

    def request(zk_id: int) -> str:
        """Request ids that are as random as those of clients, but equal in all regions."""
        return str(UUID(int=(seed ^ (zk_id * 0x9E3779B97F4A7C15F39CC0605CEDC835)) % 2**128))

    def fill(number: int) -> None:
        with Store(views[number]) as store:
            applier, cursor = store.applier(), begin
            rows: Iterator[Row] = extend(after, iter(lambda: node, ""))
            while cursor.zk_id < entries:
                batch = list(islice(rows, min(BATCH, entries - cursor.zk_id)))
                new = cursor._replace(zk_id=batch[-1].zk_id, hash=batch[-1].hash)
                requests = [(request(row.zk_id), row.zk_id, begin.position) for row in batch]
                assert applier.apply(cursor, new, batch, requests)
                cursor = new
            applier.close()

    with ThreadPoolExecutor(len(views)) as pool:
        list(pool.map(fill, range(len(views))))
    return (entries - begin.zk_id) / (time.monotonic() - began)


def disk(backend: Embedded, entries: int) -> dict[str, float]:
    """Bytes per entry on one server, by table, with indexes."""
    view = backend.view(backend.topology.names[0])
    with Primary(view, admin=True, timeout=60) as reader:
        sizes = reader.rows("select pg_total_relation_size('public.chain'), pg_total_relation_size('pghc.request')")[0]
    return {name: round(size / max(entries, 1), 1) for name, size in zip(("chain", "request"), sizes, strict=True)}


def memory(backend: Embedded) -> dict[str, float]:
    """Megabytes (proportional set size) of the servers, by role."""
    found: dict[str, float] = {}
    for node in backend.status().nodes:
        if node.pid:
            tree = [psutil.Process(node.pid), *psutil.Process(node.pid).children(recursive=True)]
            size = sum(processes.memory(process.pid) for process in tree) / 2**20
            found[node.role] = round(found.get(node.role, 0.0) + size, 1)
    return found


def measure(backend: Embedded, entries: int, seconds: float) -> dict[str, Any]:
    bench = Bench(backend, seconds, lambda _text: None)
    views = [backend.view(name) for name in backend.topology.names]
    with Store(views[0], timeout=120) as store:
        began = time.monotonic()
        verdict = audit(store, min(VERIFIED, max(entries, 1)))
        verified = verdict.checked.get("entries", 0) / (time.monotonic() - began)
    before = bench.copy_replicated()
    saturated = runner.run(backend, "broadcast", seconds=seconds, in_flight=IN_FLIGHT, fresh=False, keep_history=False)
    alone = runner.run(backend, "causal", clients=1, seconds=seconds, fresh=False, keep_history=False)
    copied = statistics.mean([before, bench.copy_replicated()])
    return {
        "entries": entries,
        "broadcast_per_second": round(saturated.rate),
        "copy_per_second": round(copied),
        "broadcast_to_copy": round(saturated.rate / copied, 2),
        "causal_alone_ms": round(statistics.median(ms for each in alone.latencies_ms.values() for ms in each), 1),
        "verified_per_second": round(verified),
        "bytes_an_entry": disk(backend, entries) if entries else {},
        "memory_mb": memory(backend),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--entries", default="0,1000000,10000000")
    parser.add_argument("--topology", help="Regions and delays, such as benchmarks/five-regions.toml.")
    parser.add_argument("--seconds", type=float, default=8.0)
    parser.add_argument("--json", type=Path)
    arguments = parser.parse_args()
    check_writable(arguments.json, "growth report")
    lengths: Sequence[int] = [int(each) for each in arguments.entries.split(",")]
    report = []
    with tempfile.TemporaryDirectory(prefix="pghc-bench-") as directory:
        backend = Embedded(
            directory, load(arguments.topology) if arguments.topology else None, owner=True, durable=False
        )
        try:
            backend.up()
            chains.begin_chain([backend.view(name) for name in backend.topology.names], "log")
            for entries in lengths:
                if entries:
                    print(f"{entries:,} entries: made at {lengthen(backend, entries):,.0f} a second", flush=True)
                report.append(measure(backend, entries, arguments.seconds))
                print(json.dumps(report[-1]), flush=True)
        finally:
            backend.down(purge=True)
    if arguments.json:
        with replacing(arguments.json, "growth report") as new:
            new.write_text(json.dumps(report, indent=1) + "\n")


if __name__ == "__main__":
    main()
