"""The entries of a log, as all three programs compare and show them."""

from __future__ import annotations

from itertools import groupby
from typing import NamedTuple

#: In place of the request None, in messages and figures.
BLANK = "no-op"


class Entry(NamedTuple):
    term: int
    request: str


Log = tuple[Entry, ...]


def show(log: Log) -> str:
    """A log in a message, such as "[tea (term 1), coffee (term 2)]"."""
    parts = []
    for (term, request), equal in groupby(log):
        count = len(list(equal))
        times = f"{count} × " if count > 1 else ""
        parts.append(f"{times}{request} (term {term})" if request else f"{count} in a snapshot")
    return f"[{', '.join(parts)}]"
