"""Seeded inputs for checks: many of rising size, texts as people type them, and chains with every kind of damage.

A check stops at the first input that fails, so it reports the smallest of them, and the same one in every run.
"""

from collections.abc import Callable, Iterable, Iterator
from random import Random

from pghc.core.chain import ROOT, Row, link
from pghc.course.checking.captured_prints import new_case


def smallest_first[T](make: Callable[[Random, int], T], sizes: Iterable[int], each: int) -> Iterator[T]:
    """Yield ``each`` results of ``make(chance, size)`` for each of the rising ``sizes``, and begin a case for each.

    Among those of one size, the shortest to print comes first. ``make`` must not depend on the order of a set.
    """
    for size in sizes:
        chance = Random(size)  # noqa: S311  # no secrets: test data
        for made in sorted((make(chance, size) for _ in range(each)), key=lambda made: len(repr(made))):
            new_case()
            yield made


# Untidy data

REGIONS = ("us-east", "eu-west", "ap-south", "us-east-2", "sa-east")

#: Each is changed or refused by some way of pasting it into SQL, or of cleaning it up.
TEXTS = (
    "Alice's cat is home",
    'She said "100%s sure"; -- really?',
    r"C:\new\table costs $$5 {each}",
    "  Two lines,\nwith spaces around them ",
    "Grüße aus 東京 🐈",
    "",
    "007",
    "NULL",
    "A long story. " * 30,
)

#: By damage to an entry, how far its number is from that of the entry before it. Its hash fits its number.
_STEPS = {"skips a number": 2, "skips ten numbers": 11, "repeats a number": 0, "forks": 0}
_DAMAGES = (*_STEPS, "starts over", "ignores the last entry", "is lost", "is renamed", "is replaced", "has a typo")


def some_chain(chance: Random, length: int, damages: int = 0, after: Row | None = None) -> list[Row]:
    """Up to ``length`` entries in ascending order, of which up to three are damaged. Later entries follow as usual.

    No two have the same number and region. A chain whose first entry repeats a number begins with 0.
    """
    damaged = chance.sample(range(length), min(damages, length))
    rows: list[Row] = []
    last = after or Row(0, "", ROOT)
    older_hash = ROOT
    for place in range(length):
        damage = chance.choice(_DAMAGES) if place in damaged else ""
        number = last.zk_id + _STEPS.get(damage, 1)
        taken = [row.node_id for row in rows[-3:] if row.zk_id == number]
        region, other = chance.sample([each for each in REGIONS if each not in taken], 2)
        previous = {"starts over": ROOT, "ignores the last entry": older_hash, "forks": older_hash}.get(
            damage, last.hash
        )
        older_hash, last = last.hash, Row(number, region, link(number, region, previous))
        if damage == "is renamed":
            rows.append(last._replace(node_id=other))
        elif damage == "is replaced":
            rows.append(Row(number, other, link(number, other, previous)))
        elif damage == "has a typo":
            last = with_typo(last)
            rows.append(last)
        elif damage != "is lost":
            rows.append(last)
    return rows


def with_typo(row: Row) -> Row:
    """The entry with another last digit in its hash."""
    return row._replace(hash=row.hash[:-1] + ("1" if row.hash.endswith("0") else "0"))


def shuffled(chance: Random, rows: list[Row]) -> list[Row]:
    return chance.sample(rows, len(rows))
