"""Measure the time and memory of `decide` for 5,000 and 50,000 transactions of eight simulated clients.

Each history is judged in a process of its own, and no servers are needed.
"""

import argparse
import multiprocessing
import resource
import sys
import time
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Hashable
from contextlib import suppress
from functools import partial
from random import Random
from typing import Any

import networkx  # noqa: F401  # its import is not part of the measurement

from pghc import Operation, Transaction, decide
from pghc.errors import BadInput

CLIENTS = 8

Steps = list[tuple[str, Hashable, Any]]
#: Makes the steps of transaction n from a function that reads its snapshot.
Work = Callable[[Random, int, Callable[[Hashable], Any]], Steps]


def lists(chance: Random, n: int, read: Callable[[Hashable], Any]) -> Steps:
    one, other = chance.sample(range(n // 50, n // 50 + 5), 2)
    return [("read", one, read(one) or ()), ("append", other, n)]


def read_modify_write(chance: Random, n: int, read: Callable[[Hashable], Any]) -> Steps:
    one, other = chance.sample(range(20), 2)
    return [("read", one, read(one)), ("read", other, read(other)), ("write", one, n)]


def bank(chance: Random, _: int, read: Callable[[Hashable], Any]) -> Steps:
    one, other = chance.sample(range(10), 2)
    reads: Steps = [("read", one, read(one)), ("read", other, read(other))]
    return [*reads, ("write", one, (read(one) or 0) - 1), ("write", other, (read(other) or 0) + 1)]


def compare_and_set(chance: Random, _: int, read: Callable[[Hashable], Any]) -> Steps:
    reads: Steps = [("read", "x", read("x"))]
    writes: Steps = [("write", "x", chance.randrange(5))]
    return chance.choice([reads, writes, reads + writes])


def blind_writes(chance: Random, n: int, read: Callable[[Hashable], Any], keys: int = 10) -> Steps:
    """Four steps, and no transaction reads a key that it writes."""
    return [chance.choice([("read", key, read(key)), ("write", key, n)]) for key in chance.sample(range(keys), 4)]


def lock(_chance: Random, _: int, read: Callable[[Hashable], Any]) -> Steps:
    return [("read", "lock", read("lock")), ("write", "lock", "free" if read("lock") == "taken" else "taken")]


def simulated(
    work: Work, size: int, *, snapshots: bool = False, timeouts: float = 0.0, seed: int = 1
) -> list[Transaction]:
    """Each transaction takes effect at one moment. With ``snapshots``, it reads at its start, as in repeatable read."""
    chance = Random(seed)  # noqa: S311  # a history to repeat, not a secret
    clock, calls = [0] * CLIENTS, []
    for _ in range(size):
        client = clock.index(min(clock))
        invoked = clock[client] + chance.randint(1, 9)
        clock[client] = invoked + chance.randint(1, 30)
        calls.append((chance.uniform(invoked, clock[client]), client, invoked, clock[client]))
    times: dict[Hashable, list[float]] = defaultdict(lambda: [-1.0])
    values: dict[Hashable, list[Any]] = defaultdict(lambda: [None])
    found = []
    for n, (now, client, invoked, answered) in enumerate(sorted(calls)):
        start = invoked if snapshots else now

        def read(key: Hashable, start: float = start) -> Any:
            return values[key][bisect_right(times[key], start) - 1]

        steps: Any = work(chance, n, read)
        has_conflict = any(times[key][-1] > start for op, key, _ in steps if op != "read")
        has_timed_out = chance.random() < timeouts
        if not has_conflict and not (has_timed_out and chance.random() < 0.5):
            for op, key, value in steps:
                if op != "read":
                    times[key].append(now)
                    values[key].append((*(values[key][-1] or ()), value) if op == "append" else value)
        if has_timed_out:
            found.append(Transaction(f"client {client}", steps, invoked, None, "unknown"))
        else:
            found.append(
                Transaction(f"client {client}", steps, invoked, answered, "failed" if has_conflict else "committed")
            )
    return found


def committed(work: Work, size: int) -> list[Transaction]:
    """The first transactions that have committed at snapshot isolation, without the many that have failed."""
    return [each for each in simulated(work, 5 * size, snapshots=True) if each.outcome == "committed"][:size]


def with_write_skew(history: list[Transaction]) -> list[Transaction]:
    """The history with a write skew on two other keys at its end, so that the weaker levels are searched, too."""
    end = max(each.answered or each.invoked for each in history) + 1
    one: Any = [("read", "a", None), ("read", "b", None), ("write", "a", 1)]
    other: Any = [("read", "a", None), ("read", "b", None), ("write", "b", 1)]
    return [*history, Transaction("Alice", one, end, end + 1), Transaction("Bob", other, end, end + 1)]


def one_read(size: int) -> list[Transaction]:
    """One transaction appends so many values, and another reads them all."""
    appends: Any = [("append", "log", n) for n in range(size)]
    read: Any = [("read", "log", list(range(size)))]
    return [Transaction("Alice", appends, 0, 1), Transaction("Bob", read, 2, 3)]


def register(size: int) -> list[Operation]:
    """The last step of each compare-and-set."""
    found = []
    for each in simulated(compare_and_set, size):
        op, _, value = each.steps[-1]
        found.append(Operation(each.process, op, () if value is None else (value,), each.invoked, each.answered))
    return found


CASES: dict[str, Callable[[int], tuple[Any, ...]]] = {
    "lists": lambda size: (simulated(lists, size), "transactions"),
    "write skew": lambda size: (simulated(read_modify_write, size, snapshots=True), "transactions"),
    "bank with repeated balances": lambda size: (simulated(bank, size), "transactions"),
    "compare-and-set with 5 % timeouts": lambda size: (simulated(compare_and_set, size, timeouts=0.05), "transactions"),
    "lock, and one write skew": lambda size: (with_write_skew(simulated(lock, size - 2)), "transactions"),
    "bank without stamps, and one write skew": lambda size: (
        with_write_skew(simulated(bank, size - 2)),
        "transactions",
    ),
    "blind writes": lambda size: (simulated(blind_writes, size), "transactions"),
    "blind writes with snapshots, 10 keys": lambda size: (committed(blind_writes, size), "transactions"),
    "blind writes with snapshots, 1,000 keys": lambda size: (
        committed(partial(blind_writes, keys=1000), size),
        "transactions",
    ),
    "register of five values": lambda size: (register(size), "register"),
    "one read of a list, 20 times as long": lambda size: (one_read(20 * size - 1), "transactions"),
    "one read of a set that was not empty, 20 times as long": lambda size: (
        [Operation("Alice", "add", (-1,), 0, 1), Operation("Bob", "read", tuple(range(20 * size)), 2, 3)],
        "set",
    ),
}


def measure(name: str, size: int) -> str:
    arguments = CASES[name](size)
    before, began = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss, time.process_time()
    said = "refused"
    with suppress(BadInput):
        said = decide(*arguments).strongest
    seconds = time.process_time() - began
    grown = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before
    megabytes = grown / (2**20 if sys.platform == "darwin" else 2**10)
    return f"{seconds:5.2f} s {megabytes:4.0f} MB ({said})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--size", type=int, default=5000, help="of the smaller history")
    size = parser.parse_args().size
    with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as pool:
        for name in CASES:
            print(
                f"{name:55}", *(pool.apply(measure, (name, each)) for each in (size, 10 * size)), sep="  ", flush=True
            )


if __name__ == "__main__":
    main()
