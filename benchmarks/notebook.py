"""Measure how long each public figure, verdict and table keeps a notebook waiting, at a usual size and ten times that.

The times are CPU seconds of this process, so they leave out the servers' share. They include showing the result, as a
notebook does. A temporary cluster is started only if a chosen call needs one.
"""

import argparse
import gc
import math
import signal
import sys
import tempfile
import time
import traceback
from array import array
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import cache, partial
from itertools import combinations, cycle, islice
from pathlib import Path
from typing import NamedTuple
from uuid import uuid4

import pandas as pd
from IPython.core.formatters import DisplayFormatter
from psycopg import sql

from benchmarks import judge
from pghc import Database, Lab, Lag, MessageTrace, Operation, Row, Run, check_history, decide, extend, verify_chain
from pghc.app.histories.history import Event
from pghc.cluster.embedded.backend import Embedded
from pghc.errors import BadInput
from pghc.lab import plots
from pghc.lab.consistency.operations import Op
from pghc.lab.election import Given, Observation
from pghc.lab.linearizability import Call
from pghc.lab.plots import Message, Plot, Rung

REGIONS = judge.REGIONS
HOME = REGIONS[0]
#: A call is stopped after this many CPU seconds.
MOST_SECONDS = 10.0


class Case(NamedTuple):
    """A public call. ``prepare(lab, size)`` makes its input, and returns the function that is timed.

    ``usual``: the usual size, counted in ``unit``. A call whose input has no size has 0, and is timed twice.
    """

    name: str
    usual: int
    unit: str
    prepare: Callable[[Lab, int], Callable[[], object]]


# Made-up data


def in_turn(size: int) -> list[str]:
    return list(islice(cycle(REGIONS), size))


def chain(size: int) -> list[Row]:
    return list(extend(None, in_turn(size)))


def forked(size: int) -> list[Row]:
    """Each region's own chain."""
    return [row for region in REGIONS for row in extend(None, [region] * (size // 3))]


def broken(size: int) -> list[Row]:
    """Entries with wrong hashes and wide gaps."""
    return [Row(1 + number * 10**9, region, f"{number:032x}") for number, region in enumerate(in_turn(size))]


def rivals(size: int) -> list[Row]:
    return [row for number in range(size) for row in extend(None, [f"node-{number}"])]


def acknowledged(rows: Sequence[Row]) -> Iterator[Event]:
    for number, row in enumerate(rows):
        yield Event(2 * number, f"client {number}", HOME, "invoke", "append", str(number))
        yield Event(2 * number + 1, f"client {number}", HOME, "ok", "append", str(number), None, row)


def writes(size: int) -> list[Message]:
    """Writes that overtake their neighbours on the way to other regions."""
    return [
        Message(str(number), origin, dict.fromkeys(REGIONS, 10.0 * number + 45) | {origin: 10.0 * number})
        for number, origin in enumerate(in_turn(size), 1)
    ]


def refused(size: int) -> list[Message]:
    return [Message(str(number), HOME, {HOME: number}, refused={REGIONS[1]: number + 40}) for number in range(size)]


def events(size: int) -> list[tuple[str, str]]:
    return [(f"e{number}", lane) for number, lane in enumerate(in_turn(size))]


def messages(size: int) -> list[tuple[str, str]]:
    return [(f"e{number}", f"e{number + 4}") for number in range(0, size - 4, 4)]


def dense(size: int) -> list[tuple[str, str]]:
    """Messages from the first of 60 events to all later ones."""
    return list(islice(combinations(dict(events(60)), 2), size))


def operations(size: int, write: Op = "append") -> list[Operation]:
    """Writes and reads in turn. The last read is stale."""
    found = []
    for number, process in enumerate(in_turn(size // 2)):
        values = (number,) if write == "write" else tuple(range(number + 1))
        found.append(Operation(process, write, values[-1:], 4 * number, 4 * number + 1))
        found.append(Operation(process, "read", values, 4 * number + 2, 4 * number + 3))
    return [*found, Operation("late", "read", (), 4 * size, 4 * size + 1)]


def register(size: int) -> list[Call]:
    """Overlapping writes and reads. The last read is stale."""
    found = []
    for number, client in enumerate(in_turn(size)):
        found.append(Call(client, "read" if number % 2 else "write", number // 2, number, number + 2.5))
    return [*found, Call("late", "read", 0, size + 3, size + 4)]


def samples(size: int) -> dict[str, list[int]]:
    return {region: [number // 2 + number % 7 for number in range(size)] for region in REGIONS}


def faults(size: int) -> list[tuple[float, float, str]]:
    return [(number, number + 0.5, f"fault {number}") for number in range(size)]


def outages(size: int) -> Lag:
    lag = Lag({})
    lag.seconds, lag.has = list(range(4 * size)), samples(4 * size)
    lag.silent = {HOME: [False, True, True, False] * size}
    return lag


def observation(size: int) -> Observation:
    given = [Given(region, 8 * number / size, number) for number, region in enumerate(in_turn(size))]
    return Observation(given, [(0, HOME), (2, None), (3, REGIONS[1])], began=1, in_force=1.5, ended=6)


def replicated(lab: Lab, size: int) -> Callable[[], Plot]:
    sent = [f"{region}-{number}" for number, region in enumerate(in_turn(size))]
    return partial(lab.plot.replicated, observation(size), "a fault", sent, dict.fromkeys(REGIONS, sent))


def repeating(lab: Lab, size: int) -> Callable[[], Plot]:
    """The figure of regions that deliver each message twice."""
    sent = [f"{region}-{number}" for number, region in enumerate(in_turn(size))]
    return partial(lab.plot.replicated, observation(30), "a fault", sent, dict.fromkeys(REGIONS, 2 * sent))


def rungs(size: int) -> list[Rung]:
    return [Rung(f"writer {number}", 10.0 * (number + 1), 5.0, valid=True) for number in range(size)]


def trace(size: int) -> MessageTrace:
    found = MessageTrace()
    for number in range(size):
        found.phase(f"round {number}")
        found.request("leader", "prepare", dict.fromkeys(REGIONS, True))
    return found


def recorded(lab: Lab, size: int) -> Run:
    """A valid run whose verdict is still to be found."""
    assert isinstance(lab.backend, Embedded)
    path = lab.backend.directory.with_name(f"{size}.jsonl")
    if not path.exists():
        judge.write(path, size)
    run = Run("causal", 3.0, path, {HOME: size}, 0, 0, 0, Counter(), {HOME: array("d", range(size))})
    run.faults.began = 0.0
    run.stopped = dict.fromkeys(REGIONS, size / 500_000)  # its clock ticks once per microsecond
    return run


# Data on real servers


@cache
def running(lab: Lab) -> Lab:
    lab.backend.up()
    return lab


@cache
def last_run(lab: Lab, seconds: int) -> Run:
    """The run whose chain the servers hold. All cases are measured at one size before the next."""
    return running(lab).run("broadcast", in_flight=100, seconds=seconds)


def after_run(lab: Lab, seconds: int) -> Lab:
    last_run(lab, seconds)
    return lab


@cache
def database(lab: Lab) -> Database:
    """The database of all cases, because the servers have room for only a few."""
    return running(lab).database()


def traced(lab: Lab, size: int) -> tuple[Database, str]:
    """A traced table with this many rows from all regions."""
    db, table = database(lab), f"note_{uuid4().hex}"
    db.alter(f"create table {table} (id int primary key)")
    db.trace(table)
    insert = sql.SQL("insert into {} select generate_series(%s::int, %s, 3)").format(sql.Identifier(table))
    for number, region in enumerate(REGIONS, 1):
        db[region].execute(insert, [number, size])
    db.settle(timeout=120)
    return db, table


def differences(lab: Lab, size: int) -> Callable[[], object]:
    """The comparison of a table that only one region has filled."""
    db = running(lab).database("create unlogged table note (id int primary key)")
    db[HOME].execute("insert into note select generate_series(1, %s)", [size])
    return db.differences


CASES = [
    Case("check_history", 10_000, "operations", lambda lab, n: partial(check_history, recorded(lab, n).events())),
    Case("check_history", 3000, "rivals", lambda _, n: partial(check_history, list(acknowledged(rivals(n))))),
    Case(
        "check_history",
        3000,
        "entries, all forks explained",
        lambda _, n: partial(check_history, list(acknowledged(forked(n))), keep=n),
    ),
    Case("verify_chain", 10_000, "entries", lambda _, n: partial(verify_chain, chain(n))),
    Case("verify_chain", 3000, "broken entries", lambda _, n: partial(verify_chain, broken(n))),
    Case("decide", 500, "operations on a list", lambda _, n: partial(decide, operations(n))),
    Case("decide", 500, "operations on a set", lambda _, n: partial(decide, operations(n, "add"), "set")),
    Case("decide", 500, "operations on a register", lambda _, n: partial(decide, operations(n, "write"), "register")),
    Case("kept.graph", 500, "operations", lambda _, n: decide(operations(n)).graph),
    Case("kept.plot", 500, "operations", lambda _, n: decide(operations(n)).plot),
    Case("kept.timeline", 500, "operations", lambda _, n: decide(operations(n)).timeline),
    Case("kept.table", 500, "operations", lambda _, n: decide(operations(n)).table),
    Case("kept.counts", 500, "operations", lambda _, n: partial(getattr, decide(operations(n)), "counts")),
    Case("MessageTrace.figure", 5, "rounds", lambda _, n: partial(trace(n).figure, REGIONS, "A protocol")),
    Case("plots.ancestry", 3000, "entries", lambda _, n: partial(plots.ancestry, forked(n))),
    Case("plots.behind_refused", 2000, "writes", lambda _, n: partial(plots.behind_refused, refused(n))),
    Case("plots.calls", 12, "operations", lambda _, n: partial(plots.calls, {"mine": decide(operations(n))})),
    Case("plots.causes", 1000, "events", lambda _, n: partial(plots.causes, events(n), messages(n))),
    Case(
        "plots.comeback",
        1000,
        "lost entries",
        lambda _, n: partial(plots.comeback, REGIONS, HOME, writes(n), {}, 20 * n, 30 * n),
    ),
    Case("plots.fork_tree", 30, "entries", lambda _, n: partial(plots.fork_tree, forked(n))),
    Case("plots.fork_tree", 30, "broken entries", lambda _, n: partial(plots.fork_tree, broken(n))),
    Case("plots.fork_tree", 1000, "entries, all drawn", lambda _, n: partial(plots.fork_tree, chain(n))),
    Case("plots.fork_tree", 5000, "entries, last 100 drawn", lambda _, n: partial(plots.fork_tree, chain(n), n - 99)),
    Case(
        "plots.fork_tree",
        100,
        "writers, 8 entries drawn",
        lambda _, n: partial(plots.fork_tree, list(extend(None, map(str, range(n)))), last=8),
    ),
    Case("plots.fork_tree", 30, "rivals", lambda _, n: partial(plots.fork_tree, rivals(n))),
    Case(
        "plots.happens_before",
        60,
        "events",
        lambda _, n: partial(plots.happens_before, REGIONS, events(n), messages(n)),
    ),
    Case(
        "plots.happens_before",
        60,
        "messages",
        lambda _, n: partial(plots.happens_before, REGIONS, events(60), dense(n)),
    ),
    Case(
        "plots.happens_before",
        5,
        "lanes",
        lambda _, n: partial(plots.happens_before, [*map(str, range(n))], [(f"e{i}", str(i)) for i in range(n)], []),
    ),
    Case("plots.inversions", 1000, "writes", lambda _, n: partial(plots.inversions, writes(n))),
    Case("plots.ladder", 5, "writers", lambda _, n: partial(plots.ladder, rungs(n))),
    Case("plots.ladders", 2, "groups", lambda _, n: partial(plots.ladders, {str(i): rungs(5) for i in range(n)})),
    Case("plots.lag", 3000, "samples", lambda _, n: partial(plots.lag, range(n), samples(n))),
    Case("plots.lag", 100, "faults", lambda _, n: partial(plots.lag, range(n), samples(n), faults=faults(n))),
    Case("plots.progress", 3000, "samples", lambda _, n: partial(plots.progress, range(n), samples(n))),
    Case(
        "plots.progress",
        3,
        "servers",
        lambda _, n: partial(plots.progress, range(100), {str(i): range(100) for i in range(n)}),
    ),
    Case("plots.shown", 1000, "writes", lambda _, n: partial(plots.shown, writes(n))),
    Case("plots.spacetime", 40, "writes", lambda _, n: partial(plots.spacetime, REGIONS, writes(n))),
    Case("plots.spacetime", 40, "refused writes", lambda _, n: partial(plots.spacetime, REGIONS, refused(n))),
    Case("plots.times_given", 1000, "numbers", lambda _, n: partial(plots.times_given, {"mine": range(1, n)})),
    Case("plots.times_given", 5000, "missing numbers", lambda _, n: partial(plots.times_given, {"mine": [-n, n + 1]})),
    Case("plots.times_given", 3, "panels", lambda _, n: partial(plots.times_given, {str(i): [1, 3] for i in range(n)})),
    Case("lab.events", 3000, "operations", lambda lab, n: partial(lab.events, recorded(lab, n))),
    Case("run.progress", 5000, "operations", lambda lab, n: partial(getattr, recorded(lab, n), "progress")),
    Case("plots.appends", 2, "runs", lambda lab, n: partial(plots.appends, [("mine", recorded(lab, 5000))] * n)),
    Case("lab.plot.appends", 5000, "operations", lambda lab, n: partial(lab.plot.appends, recorded(lab, n))),
    Case("lab.plot.deliveries", 20, "writes", lambda lab, n: partial(lab.plot.deliveries, HOME, {"mine": writes(n)})),
    Case("lab.plot.forks", 5000, "operations", lambda lab, n: partial(lab.plot.forks, recorded(lab, n), n // 2)),
    Case("lab.plot.histories", 12, "calls", lambda lab, n: partial(lab.plot.histories, {"mine": register(n)})),
    Case("lab.plot.ladder", 5000, "operations", lambda lab, n: partial(lab.plot.ladder, recorded(lab, n))),
    Case("lab.plot.progress", 50, "outages", lambda lab, n: partial(lab.plot.progress, outages(n))),
    Case("lab.plot.regions", 0, "", lambda lab, _: partial(lab.plot.regions, zookeeper=True)),
    Case("lab.plot.replicated", 300, "messages", replicated),
    Case("lab.plot.replicated", 1000, "repeated messages", repeating),
    Case("lab.plot.request_path", 0, "", lambda lab, _: partial(lab.plot.request_path, HOME)),
    Case("lab.plot.sequence", 1000, "numbers", lambda lab, n: partial(lab.plot.sequence, observation(n), "a fault")),
    Case("lab.chain", 1, "s of a run", lambda lab, n: partial(after_run(lab, n).chain, HOME, 1000 * n)),
    Case(
        "lab.plot.comeback",
        1,
        "s of a run",
        lambda lab, n: partial(lab.plot.comeback, HOME, after_run(lab, n).writes(), time.time()),
    ),
    Case(
        "lab.plot.spacetime",
        1,
        "s of a run",
        lambda lab, n: partial(lab.plot.spacetime, last_run(lab, n), entries=10 * n),
    ),
    Case("lab.positions", 0, "", lambda lab, _: running(lab).positions),
    Case("lab.round_trips", 0, "", lambda lab, _: running(lab).round_trips),
    Case("lab.sql", 10_000, "rows", lambda lab, n: partial(running(lab).sql, HOME, "select generate_series(1, %s)", n)),
    Case("lab.status", 0, "", lambda lab, _: partial(getattr, running(lab), "status")),
    Case("lab.verify", 1, "s of a run", lambda lab, n: after_run(lab, n).verify),
    Case("lab.writes", 1, "s of a run", lambda lab, n: after_run(lab, n).writes),
    Case("db.conflicts", 0, "", lambda lab, _: database(lab).conflicts),
    Case("db.differences", 3000, "rows", differences),
    Case("db.writes", 500, "rows", lambda lab, n: partial(Database.writes, *traced(lab, n))),
    Case("writes.graph", 50, "rows", lambda lab, n: Database.writes(*traced(lab, n)).graph),
    Case("writes.table", 500, "rows", lambda lab, n: Database.writes(*traced(lab, n)).table),
    Case("lab.plot.arrivals", 40, "rows", lambda lab, n: partial(lab.plot.arrivals, *traced(lab, n))),
    Case("lab.plot.replication", 40, "rows", lambda lab, n: partial(lab.plot.replication, *traced(lab, n))),
    Case("lab.plot.replication", 500, "rows", lambda lab, n: partial(lab.plot.replication, *traced(lab, n))),
]


class Timing(NamedTuple):
    """The CPU seconds of a call. ``remark``: "refused", "stopped" or "failed", if the call had no result."""

    seconds: float
    remark: str = ""


class _Stopped(BaseException):
    """The call has used up `MOST_SECONDS`. No handler of the measured code catches this."""


def _stop(*_: object) -> None:
    raise _Stopped


def show(result: object) -> None:
    """Do what a notebook does with the value of a cell. IPython's formatter would hide a figure's errors."""
    if isinstance(result, Plot):
        result._repr_mimebundle_()
    else:
        DisplayFormatter().format(result)


def measure(call: Callable[[], object]) -> Timing:
    gc.collect()
    signal.signal(signal.SIGPROF, _stop)
    remark = ""
    began = time.process_time()
    signal.setitimer(signal.ITIMER_PROF, MOST_SECONDS, 0.5)
    try:
        show(call())
    except BadInput:
        remark = "refused"
    except _Stopped:
        remark = "stopped"
    except Exception:  # the other calls are still worth their minutes
        traceback.print_exc()
        remark = "failed"
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
    return Timing(time.process_time() - began, remark)


def measure_all(cases: Sequence[Case], lab: Lab, factor: int) -> list[Timing]:
    timings = []
    for case in cases:
        timings.append(timing := measure(case.prepare(lab, factor * case.usual)))
        print(case.name, factor * case.usual, case.unit, f"{timing.seconds:.2f} s", timing.remark, file=sys.stderr)
    return timings


def report(cases: Sequence[Case], usual: Sequence[Timing], tenfold: Sequence[Timing]) -> str:
    """A table with the longest wait first."""
    lines = [f"{'call':<24}{'usual size':<38}{'usual':>7}{'tenfold':>9}{'ratio':>7}"]
    for case, small, large in sorted(zip(cases, usual, tenfold, strict=True), key=lambda row: -max(row[1:]).seconds):
        size = f"{case.usual:,} {case.unit}" if case.usual else ""
        ratio = large.seconds / small.seconds if small.seconds else math.nan
        remark = f"both {small.remark}" if small.remark and small.remark == large.remark else large.remark
        lines.append(f"{case.name:<24}{size:<38}{small.seconds:7.2f}{large.seconds:9.2f}{ratio:7.1f}  {remark}".strip())
    return "\n".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", help="Measure only the calls whose names contain one of these words.")
    names = parser.parse_args().names or [""]
    if unknown := [name for name in names if not any(name in case.name for case in CASES)]:
        parser.error(f"no call is named {unknown[0]}. Choose from {', '.join(sorted({case.name for case in CASES}))}")
    cases = [case for case in CASES if any(name in case.name for name in names)]
    for result in (plots.fork_tree(chain(3)), pd.DataFrame([1])):  # the first of each kind loads fonts and modules
        show(result)
    with tempfile.TemporaryDirectory(prefix="pghc-bench-") as directory:
        Path(directory).chmod(0o755)  # under root, the servers run as another user
        lab = Lab(Embedded(Path(directory) / "cluster", owner=True, durable=False))
        try:
            usual, tenfold = measure_all(cases, lab, 1), measure_all(cases, lab, 10)
        finally:
            lab.backend.down(purge=True)
    print(report(cases, usual, tenfold))
    if any(timing.remark == "failed" for timing in (*usual, *tenfold)):
        raise SystemExit(1)


if __name__ == "__main__":
    main()
