"""Run each writer with the random faults of many seeds, and judge each run.

Each job has a cluster of its own. The exit code is 1 if a run of an exactly-once writer is not valid or its regions
differ at the end, or if a run of another writer is found valid. The diagnostics of such a run are kept, and their
directory is printed.
"""

import argparse
import multiprocessing
import signal
import sys
import tempfile
import time
from collections import Counter
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from queue import Empty, SimpleQueue
from threading import Thread

from pghc.app.writers.choosing import writer_class
from pghc.cluster.embedded.backend import Embedded
from pghc.errors import PghcError
from pghc.lab.runs import chains
from pghc.lab.runs.fault_trials import trial
from pghc.lab.runs.runner import assign

#: Each column of the sum, and the kinds of anomaly that it counts.
SUMS = {
    "lost": ("lost",),
    "duplicated": ("duplicate", "repeated", "shared", "excess"),
    "forked": ("fork", "diverged"),
    "reordered": ("reordered", "future-read"),
    "other anomalies": ("malformed", "link", "gap", "hole", "stale", "read-your-writes", "monotonic-reads"),
}

Task = tuple[str, int, float]
Outcome = tuple[Counter[str], str, str]  # numbers for the sum, the line of the run, and its errors


def one(backend: Embedded, writer: str, seed: int, seconds: float, path: Path) -> Outcome:
    """One run."""
    exact = all(writer_class(name).exactly_once for _, name in assign(writer, backend.topology.names))
    with suppress(PghcError):  # repairs replication that a naive run has stopped
        chains.begin_chain([backend.view(name) for name in backend.topology.names])
    backend.up()  # heals the faults of the last run
    done = trial(backend, writer, seed, seconds, clients=2, reads=0.3, history_path=path)
    run, verdict = done.run, done.verdict
    found = Counter({"runs": 1, "appends": run.appends, verdict.word: 1, "regions stuck": done.stuck})
    named = {kind for kinds in SUMS.values() for kind in kinds}
    for name, kinds in SUMS.items():
        found[name] = sum(verdict.counts.get(kind, 0) for kind in kinds)
    for kind, count in verdict.counts.items():  # such as a definite error that happened
        if kind not in named:
            found[kind] += count
    equal = "regions differ" if done.stuck else f"equal {run.caught_up_seconds:.1f} s after the end"
    faults = ", ".join(f"{times} {kind}" for kind, times in Counter(event.kind for event in done.events).items())
    line = f"{writer:16} seed {seed:4}  {run.appends:6} appends  {verdict.word:7}  {equal}; {faults}"
    right = verdict.valid is exact and not (exact and done.stuck)
    return found, line, "" if right else str(done)


def work(parent: Connection, directory: str, histories: Path) -> None:
    """The process of one cluster. It gets its tasks through the pipe, and ends with it."""
    backend = Embedded(directory, owner=True, durable=False)
    try:
        backend.up()
        while True:
            writer, seed, seconds = parent.recv()
            path = histories / f"{writer}-{seed}.jsonl"
            try:
                outcome = one(backend, writer, seed, seconds, path)
            except PghcError as error:
                what = f"{writer}, seed {seed}: no outcome: {error}"
                outcome = Counter({"runs": 1, "without outcome": 1}), f"{writer:16} seed {seed:4}  no outcome", what
            parent.send(outcome)
    except EOFError, KeyboardInterrupt:
        pass
    finally:
        backend.down(purge=True)


class Job(Thread):
    """Give a cluster's process tasks until none is left."""

    def __init__(self, tasks: SimpleQueue[Task], outcomes: list[Outcome], histories: Path | None) -> None:
        super().__init__()
        self._tasks, self._outcomes, self._histories = tasks, outcomes, histories
        self.stopped = False

    def run(self) -> None:
        spawn = multiprocessing.get_context("spawn")
        with tempfile.TemporaryDirectory(prefix="pghc-faults-") as directory:
            here, there = spawn.Pipe()
            process = spawn.Process(target=work, args=(there, directory, self._histories or Path(directory)))
            process.start()
            there.close()
            try:
                while not self.stopped:
                    here.send(self._tasks.get_nowait())
                    outcome: Outcome = here.recv()
                    self._outcomes.append(outcome)
                    print(outcome[1], *([f"  WRONG  {outcome[2]}"] if outcome[2] else []), sep="\n", flush=True)
            except Empty, EOFError, BrokenPipeError:  # no more tasks, or the process has ended
                pass
            finally:
                here.close()
                process.join()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seeds", default="0-49", help="FIRST-LAST")
    parser.add_argument("--seconds", type=float, default=20.0, help="Length of each run.")
    parser.add_argument("--writers", default="causal,broadcast,causal+broadcast", help="Separated by commas.")
    parser.add_argument("--jobs", type=int, default=1, help="Clusters, and so runs, at the same time.")
    parser.add_argument("--histories", type=Path, metavar="DIRECTORY", help="Keep the histories here.")
    arguments = parser.parse_args()
    if arguments.histories:
        arguments.histories.mkdir(parents=True, exist_ok=True)
    first, _, last = arguments.seeds.partition("-")
    tasks: SimpleQueue[Task] = SimpleQueue()
    for seed in range(int(first), int(last or first) + 1):
        for writer in arguments.writers.split(","):
            tasks.put((writer, seed, arguments.seconds))
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # like Ctrl-C: current runs end, and clusters stop
    asked, began = tasks.qsize(), time.monotonic()
    outcomes: list[Outcome] = []
    jobs = [Job(tasks, outcomes, arguments.histories) for _ in range(arguments.jobs)]
    for job in jobs:
        job.start()
    try:
        for job in jobs:
            job.join()
    except KeyboardInterrupt:  # the processes got the signal, too
        for job in jobs:
            job.stopped = True
    finally:
        for job in jobs:
            job.join()
    total = sum((found for found, _, _ in outcomes), Counter({"regions stuck": 0} | dict.fromkeys(SUMS, 0)))
    wrong = [what for _, _, what in outcomes if what]
    names = ("runs", "appends", "valid", "invalid", "unknown", *SUMS, "regions stuck")
    rest = [name for name in total if name not in names and total[name]]
    print(f"{len(outcomes)} of {asked} runs in {time.monotonic() - began:.0f} s, {len(wrong)} of them wrong")
    print("; ".join(f"{total[name]} {name}" for name in (*names, *rest)))
    print(*wrong, sep="\n")
    return 1 if wrong or len(outcomes) < asked else 0


if __name__ == "__main__":
    sys.exit(main())
