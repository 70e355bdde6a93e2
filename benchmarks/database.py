"""Measure `lab.reset`, and creating and closing a database of your own, in the cluster of PGHC_DIR or PGHC_BACKEND."""

import statistics
import time

from pghc import Lab

TURNS = 7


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


if __name__ == "__main__":
    main()
