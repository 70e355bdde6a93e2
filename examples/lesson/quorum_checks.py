"""The checks of the lesson beside this file. Students get this file, so it tests properties and has no solution."""

from collections.abc import Callable
from itertools import combinations, product

from pghc import Wrong, checker, new_case


def all_overlap(servers: int, writers: int, readers: int) -> bool:
    pairs = product(combinations(range(servers), writers), combinations(range(servers), readers))
    return all(set(written) & set(read) for written, read in pairs)


@checker
def check_readers(readers: Callable[[int, int], int]) -> str:
    for servers in range(1, 8):
        for writers in range(1, servers + 1):
            new_case()  # a red result shows only what the answer has printed since here
            count = readers(servers, writers)
            case = f"A write reaches {writers} of {servers} servers, and you read from {count!r}"
            if count not in range(1, servers + 1) or not all_overlap(servers, writers, count):
                raise Wrong(f"{case}. That does not always find the write.")
            if all_overlap(servers, writers, count - 1):
                raise Wrong(f"{case}. Fewer would do.")
    return "Each of your reads meets each write, and asks no server too many."


@checker
def check_failures(failures: Callable[[int, int], int]) -> str:
    for servers, writers, expected in [(3, 2, 1), (5, 3, 2), (5, 4, 1), (5, 1, 0), (7, 3, 2)]:
        new_case()
        if (count := failures(servers, writers)) != expected:
            raise Wrong(f"A write needs {writers} of {servers} servers. Then {expected} may fail, and not {count!r}.")
    return "Reads and writes both continue with so many failed servers."
