"""Measure the time and memory of `pghc check` for a history of a million operations in three regions.

The history is about a gigabyte. It is judged in a separate process, and no servers are needed.
"""

import argparse
import json
import multiprocessing
import random
import resource
import sys
import tempfile
import time
from contextlib import ExitStack
from itertools import count
from pathlib import Path

from pghc.app.histories.checker import check_history
from pghc.app.histories.history import Read, Recorder, read_history
from pghc.core.chain import Row, extend
from pghc.host.output_files import check_writable, replacing

REGIONS = ("us-east", "eu-west", "ap-south")
CLIENTS = 30


def write(path: Path, operations: int, reads: float = 0.1, seed: int = 1) -> None:
    """Write a valid history. A share of its operations are reads of the ten newest entries."""
    chance = random.Random(seed)  # noqa: S311 - a history to repeat, not a secret
    ticks = count(0, 1000)
    appends = operations - int(operations * reads)
    rows = list(extend(None, (f"{chance.choice(REGIONS)}-primary" for _ in range(appends))))
    with Recorder(path, clock=lambda: next(ticks)) as record:
        pending: list[tuple[str, str, Row]] = []
        for row in rows:
            region = row.node_id.removesuffix("-primary")
            process = f"{region}/{row.zk_id % CLIENTS}"
            request = f"{chance.getrandbits(128):032x}"
            record.invoke(process, region, "append", request, row.node_id)
            pending.append((process, request, row))
            if len(pending) == CLIENTS:
                top = row.zk_id
                chance.shuffle(pending)
                for process, request, row in pending:
                    region = process.split("/")[0]
                    record.ok(process, region, "append", request, row.node_id, row)
                pending.clear()
                for _ in range(round(CLIENTS * reads / (1 - reads))):
                    region = chance.choice(REGIONS)
                    process = f"{region}/{chance.randrange(CLIENTS)}"
                    record.invoke(process, region, "read", None, f"{region}-replica-1")
                    newest = tuple(rows[max(0, top - 10) : top])
                    record.ok(process, region, "read", None, f"{region}-replica-1", Read(0, top, newest))
        for process, request, row in pending:
            record.ok(process, process.split("/")[0], "append", request, row.node_id, row)
        for region in REGIONS:
            record.final(region, f"{region}-primary", rows)


def judge(path: Path) -> dict[str, object]:
    """Measure one check in this process."""
    start, work = time.perf_counter(), time.process_time()
    verdict = check_history(read_history(path))
    seconds, work = time.perf_counter() - start, time.process_time() - work
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / (1 << 20 if sys.platform == "darwin" else 1 << 10)
    return {
        "seconds": round(seconds, 1),
        "cpu_seconds": round(work, 1),
        "peak_mib": round(peak),
        "file_mib": path.stat().st_size >> 20,
        "verdict": str(verdict),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--operations", type=int, default=1_000_000)
    parser.add_argument("--keep", type=Path, help="Keep the history in this file.")
    options = parser.parse_args()
    check_writable(options.keep, "history")
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        path = Path(directory) / "history.jsonl"
        if options.keep:
            path = stack.enter_context(replacing(options.keep, "history"))
        spawn = multiprocessing.get_context("spawn")  # the peak of a fresh process is the checker's alone
        writer = spawn.Process(target=write, args=(path, options.operations))
        writer.start()
        writer.join()
        with spawn.Pool(1) as pool:
            print(json.dumps({"operations": options.operations} | pool.apply(judge, (path,)), indent=2))


if __name__ == "__main__":
    main()
