"""How long `pghc explore` takes: for the shop under each replication, and for one order as the table grows."""

import argparse
import statistics
import subprocess
import sys
import time

from pghc.explore import exploration
from pghc.explore.input import sources
from pghc.explore.model.products import POSTGRES, REPLICATIONS
from pghc.explore.model.schedule import in_turn
from pghc.explore.model.schema import FIRST_ROWS

SIZES = (5, 50_000, 500_000)
TABLE = """create table item_{0} (id int primary key, stock int, price int);
           insert into item_{0} select id, 9, 10 from generate_series(1, {0}) id; analyze item_{0};"""
PAIR = {
    "buy": "update item_{0} set stock = stock - 1 where id = 1",
    "reprice": "update item_{0} set price = 12 where id = 1",
}


def shop(rounds: int) -> dict[str, float]:
    """The median seconds of the whole command, with the server's start and removal. The replications take turns."""
    seconds: dict[str, list[float]] = {replication: [] for replication in REPLICATIONS}
    for _ in range(rounds):
        for replication in REPLICATIONS:
            command = [sys.executable, "-m", "pghc", "explore", "--replication", replication]
            began = time.monotonic()
            done = subprocess.run(command, capture_output=True, text=True)
            if done.returncode != 1 or not done.stdout:  # the shop has findings
                raise SystemExit(done.stderr)
            seconds[replication].append(time.monotonic() - began)
    return {replication: statistics.median(times) for replication, times in seconds.items()}


def orders(rounds: int) -> dict[int, float]:
    """The median seconds of one order, by the table's rows. The sizes take turns on one server."""
    pairs = {}
    for size in SIZES:
        texts = {name: sql.format(size) for name, sql in PAIR.items()}
        pairs[size] = sources.read([texts]).transactions
    tables = [TABLE.format(size) for size in SIZES]
    schema = sources.read([*tables, PAIR]).schema
    seconds: dict[int, list[float]] = {size: [] for size in SIZES}
    with exploration.started(schema, 60, lambda _: None) as regions:
        for schedule in in_turn(2) * rounds:
            for size, pair in pairs.items():
                began = time.monotonic()
                regions.play(FIRST_ROWS, pair, schedule, {})
                seconds[size].append(time.monotonic() - began)
    return {size: statistics.median(times) for size, times in seconds.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5, help="how often to repeat each measurement")
    rounds = parser.parse_args().rounds
    shops = shop(rounds)
    for replication, median in shops.items():
        ratio = median / shops[POSTGRES]
        print(f"the shop under {replication:<9}, with the server's start: {median:5.1f} s, {ratio:.2f} times the first")
    medians = orders(4 * rounds)
    for size, median in medians.items():
        ratio = median / medians[SIZES[0]]
        print(f"one order with {size:>7,} rows: {1000 * median:5.1f} ms, {ratio:.2f} times the first")


if __name__ == "__main__":
    main()
