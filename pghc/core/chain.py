"""The hash chain: each entry's hash covers the entry before it, so a wrong order is visible.

MD5 is enough, because the chain proves order, not secrecy. The method is linked timestamping (Haber and Stornetta,
1991).
"""

import re
from collections.abc import Iterable, Iterator
from hashlib import md5
from typing import NamedTuple, Protocol

#: The hash "before the first entry".
ROOT = ""

#: A node_id begins with a letter, so that it stays distinct from the zk_id when both are joined as text.
NODE_ID = re.compile(r"[a-z][a-z0-9-]{0,30}")


class Row(NamedTuple):
    """One entry of the table ``chain``: its number ``zk_id``, its owner ``node_id``, and its ``hash`` from `link`."""

    zk_id: int
    node_id: str
    hash: str


#: Stands for the last entry of an empty chain.
START = Row(0, "", ROOT)


def link(zk_id: int, node_id: str, previous: str) -> str:
    """The hash (32 hexadecimal digits) of entry ``zk_id`` accepted by ``node_id`` after one hashed ``previous``."""
    return md5(f"{zk_id}{node_id}{previous}".encode(), usedforsecurity=False).hexdigest()


def successor(last: Last | None, node_id: str) -> Row:
    """The entry that ``node_id`` adds after ``last`` (None: the chain is empty). Numbers start at 1."""
    last = last or START
    zk_id = last.zk_id + 1
    return Row(zk_id, node_id, link(zk_id, node_id, last.hash))


def extend(last: Row | None, node_ids: Iterable[str]) -> Iterator[Row]:
    """The entries that follow ``last`` when ``node_ids`` append in this order."""
    for node_id in node_ids:
        last = successor(last, node_id)
        yield last


class Last(Protocol):
    """The end of a chain, for type checkers: a `Row`, or anything else with its number and hash."""

    @property
    def zk_id(self) -> int: ...
    @property
    def hash(self) -> str: ...
