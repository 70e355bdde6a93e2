"""Measure `lab.reset`, `lab.database` and `approve_setup`, in the cluster of PGHC_DIR or PGHC_BACKEND."""

import statistics
import time
from contextlib import ExitStack

from pghc import Lab
from pghc.core import approve_setup, only_here

TURNS = 7
ROWS = 1_000_000


def measure_resets(lab: Lab) -> None:
    lab.reset()
    for is_used in (False, True):
        seconds = []
        for _ in range(TURNS):
            if is_used:
                lab.append(lab.regions[0])
            began = time.monotonic()
            lab.reset()
            seconds.append(time.monotonic() - began)
        print(f"reset of {'a used' if is_used else 'an unused'} chain: {statistics.median(seconds):.2f} s")


def measure_approvals(lab: Lab) -> None:
    """The first approval compares the rows of a large table, and the second finds it in the record."""
    fill = f"insert into event select n, n, md5(n::text) from generate_series(1, {ROWS}) n"  # noqa: S608 (a constant)
    with lab.database("create table event (id int primary key, amount int, note text)") as db, ExitStack() as stack:
        primaries = {region: stack.enter_context(db.connect(region, admin=True)) for region in db.regions}
        for primary in primaries.values():
            only_here(primary, fill)
            primary.execute("comment on column chain.hash is null")  # the record, which covers the table already
        for turn in ("first", "second"):
            began = time.monotonic()
            approve_setup(primaries)
            print(f"{turn} approval of {ROWS:,} rows: {time.monotonic() - began:.2f} s")


def main() -> None:
    lab = Lab.attach()
    measure_resets(lab)
    for has_writer in (False, True):
        creating, closing = [], []
        for _ in range(TURNS):
            began = time.monotonic()
            with lab.database("create table account (id int primary key, balance int)") as db:
                creating.append(time.monotonic() - began)
                for region in db.regions if has_writer else ():
                    db.writer(region)
                began = time.monotonic()
            closing.append(time.monotonic() - began)
        kind = "with a writer per region" if has_writer else "without ZooKeeper"
        print(f"{kind}: create {statistics.median(creating):.2f} s, close {statistics.median(closing):.2f} s")
    measure_approvals(lab)


if __name__ == "__main__":
    main()
