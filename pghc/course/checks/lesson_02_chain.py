"""The checks of lesson 02."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from random import Random
from typing import Any

import psycopg

from pghc.cluster.connections import Connection
from pghc.core.chain import ROOT, Row, extend, link, successor
from pghc.course.checking.chain_entries import (
    demand_entry,
    demand_usable_connection,
    describe_copy,
    describe_rows,
    entries_in,
    insert_entries,
    replace_entries,
    take_turns,
)
from pghc.course.checking.checker import Wrong, checker
from pghc.course.checking.harness import CheckCase
from pghc.course.checking.inputs import shuffled, smallest_first, some_chain
from pghc.course.checking.steps import brief
from pghc.course.checking.watched_clients import WatchedClient, clients_of
from pghc.lab.database import Database
from pghc.lab.lab import Lab

#: The table of the lesson. Its key lets forks replicate.
CHAIN = "create table chain (zk_id bigint, node_id text, hash text, primary key (zk_id, node_id))"

#: More entries than a generous `limit` takes, and a number that a smallint cannot hold
_MANY_ENTRIES, _HIGH_NUMBER = 1_030, 70_000

#: A description, the rows in the order of arrival, the first wrong entry if there is one, and the reason
_TestChain = tuple[str, list[Row], list[int], str]


@checker
def append(lab: Lab, answer: Callable[[Connection, str], int]) -> str:
    """Check that `answer` continues the chain when the regions take turns, and also a chain that is damaged."""
    label = "append(connection, {!r})"

    def append(client: WatchedClient) -> int:
        return answer(client.connection, client.region)

    with lab.database(CHAIN) as db, clients_of(db, with_zookeeper=False) as clients:
        chain = take_turns(db, [*clients, clients[0]], label, append, must_stay_open=True)
        fork = [successor(chain[-1], region) for region in ("eu-west", "ap-south")]  # as in the lesson's race
        _continue_chain(db, clients[0], label, append, chain + fork)
        for rows in smallest_first(_some_table, (2, 3, 4, 9, 12, 101), each=4):
            _continue_chain(db, clients[0], label, append, rows)
        _continue_chain(db, clients[0], label, append, _large_table())
    return "While the regions take turns, your writer makes a valid chain. It also continues a damaged one."


def _some_table(chance: Random, length: int) -> list[Row]:
    """A chain in some order of arrival. Most are damaged, many of them near their end."""
    older = some_chain(chance, length - 2, chance.randint(0, 1))
    newer = some_chain(chance, 2, chance.randint(0, 2), after=older[-1] if older else None)
    by_key = {(row.zk_id, row.node_id): row for row in older + newer}
    return shuffled(chance, list(by_key.values()))


def _large_table() -> list[Row]:
    """A long chain whose only damage is that its last entry skips to a high number."""
    rows = list(extend(None, ["us-east", "eu-west"] * (_MANY_ENTRIES // 2)))
    return [*rows, Row(_HIGH_NUMBER, "ap-south", link(_HIGH_NUMBER, "ap-south", rows[-1].hash))]


def _continue_chain(
    db: Database, client: WatchedClient, label: str, answer: Callable[[WatchedClient], object], rows: list[Row]
) -> None:
    """Raise `Wrong` unless the answer follows one of the ``rows`` that has the highest number."""
    observer = db[client.region]
    replace_entries(observer, rows)
    before = sorted(rows)
    entries = [successor(row, client.region) for row in before if row.zk_id == before[-1].zk_id]
    number = entries[0].zk_id
    which = "either entry" if len(entries) > 1 else "entry"
    expected = f"you commit one entry {number} that follows {which} {number - 1}, and return {number}"
    state = "damaged" if _first_wrong(before) else "valid"
    case = CheckCase(f"the chain is {state}, and {describe_copy(client.region, before)}", expected)
    returned = case.call(client, label.format(client.region), partial(answer, client))
    demand_usable_connection(case, client)
    after = entries_in(observer)
    demand_entry(case, after, next((entry for entry in entries if entry in after), entries[0]), before, returned)


@checker
def wrong_entries(lab: Lab, query: str) -> str:
    """Check that the smallest zk_id that ``query`` returns is that of the first wrong entry."""
    with lab.database(CHAIN) as db:
        connection = db[lab.regions[0]]
        connection.execute("set statement_timeout = '10s'")
        large = "a large table", _large_table(), [_HIGH_NUMBER], f"that entry comes after entry {_MANY_ENTRIES}"
        for name, rows, first, because in [*_cases(), *_seeded_cases(), large]:
            found = _reported_ids(connection, query, rows)
            if found[:1] != first:
                expected = f"the smallest zk_id in the result is {first[0]}" if first else "no row"
                raise Wrong(
                    f"For {name}, your query returns {brief(found) if found else 'no row'}.\n"
                    f"In the order of arrival, the table holds {describe_rows(rows)}.\n"
                    f"Expected: {expected}, because {because}."
                )
    return "Your query finds the first changed entry, gap or fork, and nothing in a valid chain."


def _cases() -> list[_TestChain]:
    valid = list(extend(None, ["us-east", "eu-west", "eu-west", "ap-south", "us-east"]))
    rival = successor(valid[1], "ap-south")
    repeating = Row(3, "us-east", link(3, "us-east", valid[2].hash))
    skipping = Row(4, "ap-south", link(4, "ap-south", valid[1].hash))
    headless = Row(2, "us-east", link(2, "us-east", ROOT))
    from_zero = Row(0, "us-east", link(0, "us-east", ROOT))
    rival_first = successor(None, "eu-west")
    long = list(extend(None, ["us-east", "eu-west", "ap-south"] * 35))
    unfit = "its hash does not fit"
    return [
        ("an empty chain", [], [], "no entry is wrong"),
        ("a valid chain", valid, [], "each hash follows the one before it, and the first follows an empty string"),
        ("a valid chain that arrived backwards", valid[::-1], [], "the order of the chain is that of zk_id"),
        ("a chain with a changed node_id", _change_entry(valid, 3, node_id="us-east"), [3], unfit),
        ("a chain with a changed last hash", _change_entry(valid, 5, hash="0" * 32), [5], unfit),
        ("a changed first entry", _change_entry(valid, 1, node_id="eu-west"), [1], f"{unfit} the previous hash ''"),
        ("a chain that lacks entry 3", valid[:2] + valid[3:], [4], "entry 4 has no predecessor"),
        ("fitting hashes that skip a number", [*valid[:2], skipping], [4], "entry 4 must follow entry 3, not entry 2"),
        ("a chain that begins with 2", [headless], [2], "entry 2 has no predecessor"),
        ("a chain that forks", [*valid[:3], rival], [3], "two entries have the number 3"),
        ("fitting hashes that repeat a number", [*valid[:3], repeating], [3], "two entries have the number 3"),
        ("a chain that forks at once", [valid[0], rival_first], [1], "two entries have the number 1"),
        ("a chain that begins with 0", [from_zero], [0], "the first row must have the number 1"),
        ("a valid chain of twelve entries", long[:12], [], "entry 10 follows entry 9"),
        ("a long chain with a changed last entry", _change_entry(long, 105, node_id="us-east"), [105], unfit),
    ]


def _seeded_cases() -> Iterator[_TestChain]:
    def some_rows(chance: Random, length: int) -> list[Row]:
        return shuffled(chance, some_chain(chance, length, chance.choice([0, 1, 1, 1, 2, 3])))

    short, long = smallest_first(some_rows, (2, 3, 5), each=16), smallest_first(some_rows, (12, 102), each=5)
    for rows in [*short, *long]:
        first, because = _first_wrong(sorted(rows)) or (None, "no entry is wrong")
        yield "a random chain", rows, [] if first is None else [first], because


def _first_wrong(rows: list[Row]) -> tuple[int, str] | None:
    """The number of the first wrong entry among the sorted rows, and the reason."""
    last = Row(0, "", ROOT)
    for row in rows:
        if row.zk_id != last.zk_id + 1:
            place = f"comes after an entry {last.zk_id}" if last.zk_id else "is the first row"
            return row.zk_id, f"an entry {row.zk_id} {place}"
        if row.hash != (fitting := link(row.zk_id, row.node_id, last.hash)):
            return row.zk_id, f"the hash of entry {row.zk_id} is {row.hash}, and not {fitting}"
        last = row
    return None


def _change_entry(rows: Sequence[Row], zk_id: int, **changes: Any) -> list[Row]:
    return [row._replace(**changes) if row.zk_id == zk_id else row for row in rows]


def _reported_ids(connection: Connection, query: str, rows: Sequence[Row]) -> list[object]:
    """The sorted first column of the query's result for a table with these rows. The NULL of ``min`` is no entry."""
    with connection.transaction(force_rollback=True):
        insert_entries(connection, rows)
        try:
            found = [row[0] for row in connection.execute(query.encode())]
            return [] if found == [None] else sorted(found, key=lambda each: (each is not None, each))
        except psycopg.Error as error:
            raise Wrong(f"Postgres refuses your query: {error}") from error
