"""Proves the order by recomputation: every hash must follow from the entry before it, and all regions must agree."""

from bisect import bisect_left
from dataclasses import dataclass

import psycopg

from .chain import START, Row, following
from .connections import Connection, last_entry, name_of, query
from .errors import SetupError

__all__ = ["Verdict", "verify"]

BATCH_ROWS = 10_000


@dataclass(frozen=True)
class Verdict:
    """The result of `verify` for the table ``chain``. The lab's class of this name judges a whole history instead.

    ``valid`` is None for an empty chain, which proves nothing. ``reason`` says what was checked or what is wrong.
    ``zk_id`` is the first wrong entry, if any.
    """

    valid: bool | None
    reason: str
    zk_id: int | None = None

    def __bool__(self) -> bool:
        return self.valid is True

    def __str__(self) -> str:
        word = {True: "Valid", False: "Invalid", None: "Unknown"}[self.valid]
        return f"{word}: {self.reason}"


def verify(connection: Connection, *others: Connection, last: int | None = None) -> Verdict:
    """The verdict on the ``last`` entries (default: all) of each server. A server may lag, but must not differ.

    ``connection`` and the ``others`` are psycopg connections, one to each server.
    """
    if last is not None and last < 1:
        raise SetupError(f"last={last} verifies nothing. Use 1 or more.")
    ends = {db: _last_number(db) for db in (connection, *others)}
    longest = max(ends, key=lambda db: ends[db])
    for db, end in ends.items():
        with db.transaction():
            if (wrong := _first_wrong(db, max(end - (last or end), 0), end)) is not None:
                return wrong
    for db, end in ends.items():
        with db.transaction(), longest.transaction():
            if (wrong := _first_difference(db, longest, end)) is not None:
                return wrong
    end = ends[longest]
    if not end:
        return Verdict(None, "the chain is empty")
    reason = f"every link holds from entry {max(end - (last or end), 0) + 1} to {end}"
    if others:
        reason += f", and {len(ends)} servers agree up to entry {min(ends.values())}"
    return Verdict(True, reason)


def _first_wrong(db: Connection, after: int, end: int) -> Verdict | None:
    """Recompute the entries after number ``after`` up to ``end``."""
    previous = _entry(db, after) if after else START
    if previous is None:
        return Verdict(False, f"{name_of(db)} lacks entry {after}", after)
    batch = "select zk_id, node_id, hash from public.chain where zk_id > %s and zk_id <= %s order by zk_id limit %s"
    while rows := query(db, batch, previous.zk_id, end, BATCH_ROWS).fetchall():
        for row in map(Row._make, rows):
            expected = following(previous, row.node_id)
            if row.zk_id != expected.zk_id:
                return Verdict(False, f"{name_of(db)} lacks entry {expected.zk_id}", expected.zk_id)
            if row != expected:
                reason = f"entry {row.zk_id} on {name_of(db)} has hash {row.hash}, not {expected.hash}"
                return Verdict(False, reason, row.zk_id)
            previous = row
    return None


def _first_difference(db: Connection, other: Connection, end: int) -> Verdict | None:
    """Find a fork up to entry ``end``. All hashes differ after a fork, so a binary search finds its beginning."""

    def differ(number: int) -> bool:
        return _entry(db, number) != _entry(other, number)

    if not differ(end):
        return None
    fork = bisect_left(range(end), True, lo=1, key=differ)
    return Verdict(False, f"{name_of(db)} and {name_of(other)} differ from entry {fork} on", fork)


def _entry(db: Connection, number: int) -> Row | None:
    """The chain's row with this number, or None if the database lacks it."""
    row = query(db, "select zk_id, node_id, hash from public.chain where zk_id = %s", number).fetchone()
    return Row(*row) if row else None


def _last_number(db: Connection) -> int:
    try:
        with db.transaction():
            return last_entry(db).zk_id
    except (psycopg.errors.UndefinedTable, psycopg.errors.UndefinedColumn) as error:
        raise SetupError(f'{name_of(db)} has no table "chain" to verify. Call install() on each primary.') from error
