"""The evidence against a level: a few transactions, the dependencies between them, and the name of their anomaly."""

from collections.abc import Hashable
from typing import Literal, NamedTuple

Why = Literal["ww", "wr", "rw", "process", "real time"]

#: Each anomaly with Adya's name, and what has happened. "" is one that has no name.
MEANINGS = {
    "dirty write": ("G0", "two transactions have each written before the other"),
    "aborted read": ("G1a", "a dirty read has returned the value of a transaction that failed"),
    "intermediate read": ("G1b", "a dirty read has returned only a part of another transaction's changes to a key"),
    "circular information flow": ("G1c", "transactions have each seen the other's write"),
    "diverging list": ("", "two reads of one list disagree about its order"),
    "duplicate append": ("", "a list has a value twice that was appended once"),
    "lost update": ("", "a transaction has read a key, missed another's change to it, and changed it too"),
    "non-repeatable read": ("", "a transaction has read one key twice, and got two values"),
    "read skew": ("G-single", "a transaction has seen some effects of another, but not all"),
    "long fork": ("G-nonadjacent", "transactions have seen the same writes in different orders"),
    "write skew": ("G2-item", "transactions have each changed something that another one had read"),
    "stale read": ("", "a transaction has missed a write that had ended before it began"),
    "reordering": ("", "a transaction has taken effect before one that had ended before it began"),
    "": ("", "no order explains what these transactions have read"),
}


class Dependency(NamedTuple):
    """Transaction ``earlier`` must come before ``later``. ``key`` is None unless ``why`` is "ww", "wr" or "rw"."""

    earlier: int
    later: int
    why: Why
    key: Hashable = None


class Anomaly(NamedTuple):
    """An anomaly of `MEANINGS`. ``numbers``: its transactions, in the order of their cycle if they form one."""

    name: str
    numbers: tuple[int, ...]
    keys: tuple[Hashable, ...]
    dependencies: tuple[Dependency, ...] = ()


def of_cycle(name: str, *dependencies: Dependency) -> Anomaly:
    keys = dict.fromkeys(each.key for each in dependencies if each.why in ("ww", "wr", "rw"))
    return Anomaly(name, tuple(dict.fromkeys(each.earlier for each in dependencies)), tuple(keys), dependencies)
