"""What the checks of several lessons demand of an answer that appends an entry to the chain."""

from collections.abc import Callable, Sequence
from functools import partial
from hashlib import md5
from itertools import permutations, product

import psycopg

from pghc.cluster.connections import Connection
from pghc.core.chain import ROOT, Row, successor
from pghc.course.checking.harness import CheckCase
from pghc.course.checking.watched_clients import WatchedClient
from pghc.lab.database import Database

#: The table from lesson 04 on, where ZooKeeper gives each number once.
NUMBERED_CHAIN = "create table chain (zk_id bigint primary key, node_id text, hash text)"
INSERT_ENTRY = "insert into chain values (%s, %s, %s)"
#: Many entries in one statement. Its values are the result of `columns_of`.
ROWS = "unnest(%b::bigint[], %b::text[], %b::text[])"
#: Of a longer table, a message shows only both ends.
_SHOWN_ROWS = 14


def entries_in(connection: Connection) -> list[Row]:
    return [Row(*row) for row in connection.execute("select zk_id, node_id, hash from chain order by 1, 2")]


def replace_entries(connection: Connection, rows: Sequence[Row]) -> None:
    """Let the table hold just these rows, which arrive in this order."""
    connection.execute("delete from chain")
    insert_entries(connection, rows)


def insert_entries(connection: Connection, rows: Sequence[Row]) -> None:
    connection.execute(f"insert into chain select * from {ROWS}", columns_of(rows))  # noqa: S608  # a constant


def columns_of(rows: Sequence[Row]) -> list[object]:
    return [[row.zk_id for row in rows], [row.node_id for row in rows], [row.hash for row in rows]]


def let_arrive(case: CheckCase, connection: Connection, entry: Row) -> None:
    """Insert an entry while the answer waits. Raises `Wrong` if the answer keeps it out."""
    try:
        with connection.transaction():
            connection.execute("set local lock_timeout = '10s'")
            connection.execute(INSERT_ENTRY, entry)
    except psycopg.errors.LockNotAvailable:
        raise case.wrong(f"You hold a lock while you wait, so entry {entry.zk_id} cannot arrive.") from None


def take_turns(
    db: Database,
    turns: Sequence[WatchedClient],
    label: str,
    answer: Callable[[WatchedClient], object],
    *,
    must_stay_open: bool = False,
) -> list[Row]:
    """The chain after one append per turn. Its last entry may not have reached the other regions yet.

    ``label``: the call, with a place for the region. ``must_stay_open``: the lesson uses the connection afterwards.
    """
    chain: list[Row] = []
    for client in turns:
        if chain:
            db.settle()
        region = client.region
        entry = successor(chain[-1] if chain else None, region)
        case = CheckCase(describe_copy(region, chain), f"you commit the entry {tuple(entry)}, and return {entry.zk_id}")
        db[region].execute("update chain set hash = hash where zk_id = 1")  # a table has no order: now this row is last
        returned = case.call(client, label.format(region), partial(answer, client))
        if must_stay_open:
            demand_usable_connection(case, client)
        else:
            case.demand_no_transaction(client)
        demand_entry(case, entries_in(db[region]), entry, chain, returned)
        chain.append(entry)
    return chain


def demand_usable_connection(case: CheckCase, client: WatchedClient) -> None:
    """Raise `Wrong` if the answer has closed its connection, or left a transaction open."""
    if client.connection.closed and not client.connection.broken:
        expected = "it stays open for the caller. `close()` closes it, and so does the end of `with connection:`"
        raise case.wrong("Your function has closed the connection.", expected)
    case.demand_no_transaction(client)


def demand_entry(case: CheckCase, rows: Sequence[Row], entry: Row, before: Sequence[Row], returned: object) -> None:
    """Raise `Wrong` unless the answer has added just this entry to the rows ``before``, and returned its number."""
    if mistake := mistake_in_append(rows, entry, before):
        raise case.wrong(mistake)
    if returned != entry.zk_id:
        raise case.wrong(f"Your entry is right, but you return {returned!r}.")


def describe_copy(region: str, rows: Sequence[Row]) -> str:
    """A clause on what the region's copy of the chain holds."""
    return f"the table in {region} holds {describe_rows(rows)}"


def describe_rows(rows: Sequence[Row]) -> str:
    shown = [f"({row.zk_id}, {row.node_id}, {row.hash[:4]}…)" for row in rows]
    if len(shown) > _SHOWN_ROWS:
        shown[3:-5] = [f"{len(shown) - 8} more entries"]
    return ", ".join(shown) or "no entry"


def mistake_in_append(rows: Sequence[Row], expected: Row, before: Sequence[Row]) -> str:
    """How ``rows`` differ from those ``before`` and the one expected entry, or an empty string if they do not."""
    new = sorted(set(rows).difference(before))
    if len(new) != 1:
        return f"You committed {len(new)} entries instead of one."
    if gone := sorted(set(before).difference(rows)):
        return f"You have removed the earlier entry {tuple(gone[0])}."
    [row] = new
    if row.zk_id != expected.zk_id:
        return f"Your entry has the zk_id {row.zk_id}, but the next number is {expected.zk_id}."
    if row.node_id != expected.node_id:
        return f"Your entry has the node_id {row.node_id!r} instead of {expected.node_id!r}."
    if row.hash != expected.hash:
        return f"Your entry's hash is {_origin_of_hash(row, before)}, and not {_origin_of_hash(expected, before)}."
    return ""


def _origin_of_hash(row: Row, before: Sequence[Row]) -> str:
    """The parts whose MD5 is the row's hash, if they are among the values at hand. Otherwise only the hash."""
    previous: list[object] = [ROOT, None, 0]
    for entry in before:
        previous += [entry.hash, (entry.hash,)]
    regions = {each.node_id for each in (*before, row)}
    for values in product({0, 1, *range(row.zk_id - 5, row.zk_id + 2)}, regions, previous):
        for parts in permutations(values):
            if md5("".join(map(str, parts)).encode(), usedforsecurity=False).hexdigest() == row.hash:
                return f"link{parts}"
    return repr(row.hash)
