"""The checks of lesson 02."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

import psycopg

from pghc.chain import ROOT, Row, extend, link, successor
from pghc.cluster.connections import Connection
from pghc.lab._course.captured_prints import new_case
from pghc.lab._course.checking import Wrong, checker
from pghc.lab._notebook.time_limits import in_threads
from pghc.lab.database import Database
from pghc.lab.lab import Lab
from pghc.lab.plots import fork_tree
from pghc.lab.race import chain_of

__all__ = ["CHAIN", "append", "append_in_turn", "wrong_entries"]

#: The table of the lesson. Its key lets forks replicate.
CHAIN = "create table chain (zk_id bigint, node_id text, hash text, primary key (zk_id, node_id))"
ANSWER_SECONDS = 30.0


@checker
def append(lab: Lab, answer: Callable[[Connection, str], int]) -> str:
    """Check that `answer` continues the chain when the regions take turns."""
    with lab.database(CHAIN) as db:
        append_in_turn(db, lambda region: answer(db[region], region), [*lab.regions, lab.regions[0]])
    return "While the regions take turns, your writer makes a valid chain."


def append_in_turn(db: Database, answer: Callable[[str], object], regions: Sequence[str]) -> None:
    """Let ``regions`` append, each after the entry before has arrived. Raises `Wrong` at the first wrong entry."""
    chain: list[Row] = []
    for region in regions:
        new_case(f"an append in {region}")
        last = chain[-1] if chain else None
        expected = successor(last, region)
        db[region].execute("update chain set hash = hash where zk_id = 1")  # a table has no order: now this row is last
        returned = in_threads({region: partial(answer, region)}, ANSWER_SECONDS)[region]
        rows = chain_of(db, region)
        where = f"In {region}, after {f'entry {last.zk_id}' if last else 'an empty chain'},"
        if mistake := _mistake([row for row in rows if row not in chain], expected, last.hash if last else ROOT):
            raise Wrong(f"{where} {mistake}.", fork_tree(rows, nodes=db.regions) if len(rows) > 1 else None)
        if returned != expected.zk_id:
            raise Wrong(f"{where} your entry is right, but you return {returned!r}. Return its zk_id as an int.")
        chain.append(expected)
        db.settle()


def _mistake(new: Sequence[Row], expected: Row, previous: str) -> str:
    """How the new rows differ from the one expected entry, or an empty string if they match."""
    if len(new) != 1:
        return f"you committed {len(new)} entries instead of one"
    [row] = new
    if row.zk_id != expected.zk_id:
        return f"your entry has the zk_id {row.zk_id}, but the next number is {expected.zk_id}"
    if row.node_id != expected.node_id:
        return f"your entry has the node_id {row.node_id!r} instead of {expected.node_id!r}"
    if row.hash != expected.hash:
        text = f"{row.zk_id}{row.node_id}{previous}"
        return f"your entry has the hash {row.hash}, but the MD5 of {text!r} is {expected.hash}"
    return ""


@checker
def wrong_entries(lab: Lab, query: str) -> str:
    """Check that the smallest zk_id that ``query`` returns is that of the first wrong entry."""
    with lab.database(CHAIN) as db:
        for name, rows, expected, because in _cases():
            found = _first_reported_id(db[lab.regions[0]], query, rows)
            if found != expected:
                table = ", ".join(f"({row.zk_id}, {row.node_id}, {row.hash[:4]}…)" for row in sorted(rows))
                said = "no entry" if found is None else f"entry {found} first"
                raise Wrong(f"In {name}, your query names {said}, but {because}. The rows were: {table}.")
    return "Your query finds the first changed entry, gap or fork, and nothing in a valid chain."


def _cases() -> list[tuple[str, list[Row], int | None, str]]:
    """The test chains, each with its description, its rows, its first wrong entry, and the reason."""
    valid = list(extend(None, ["us-east", "eu-west", "eu-west", "ap-south", "us-east"]))
    rival = successor(valid[1], "ap-south")
    skipping = Row(4, "ap-south", link(4, "ap-south", valid[1].hash))
    return [
        ("a valid chain", valid, None, "no entry is wrong. The first entry follows the empty text"),
        ("a valid chain that arrived backwards", valid[::-1], None, "the order of the chain is that of zk_id"),
        (
            "a chain with a changed node_id",
            _change_entry(valid, 3, node_id="us-east"),
            3,
            "the hash of entry 3 does not fit",
        ),
        (
            "a chain with a changed last hash",
            _change_entry(valid, 5, hash="0" * 32),
            5,
            "the hash of entry 5 does not fit",
        ),
        (
            "a chain with a changed first entry",
            _change_entry(valid, 1, node_id="eu-west"),
            1,
            "entry 1 is wrong. Mind NULL",
        ),
        ("a chain that lacks entry 3", valid[:2] + valid[3:], 4, "entry 4 has no predecessor"),
        ("a chain that skips the number 3", [*valid[:2], skipping], 4, "entry 4 must follow entry 3, not entry 2"),
        ("a chain that begins with 2", [Row(2, "us-east", link(2, "us-east", ROOT))], 2, "entry 2 has no predecessor"),
        ("a chain that forks", [*valid[:3], rival], 3, "two entries have the number 3"),
    ]


def _change_entry(rows: Sequence[Row], zk_id: int, **changes: str) -> list[Row]:
    return [Row(**row._asdict() | changes) if row.zk_id == zk_id else row for row in rows]


def _first_reported_id(connection: Connection, query: str, rows: Sequence[Row]) -> object:
    """The smallest zk_id that the query returns for a table with these rows, or None."""
    with connection.transaction(force_rollback=True):
        connection.execute("set local statement_timeout = '10s'")
        connection.cursor().executemany("insert into chain values (%s, %s, %s)", rows)
        try:
            return min((row[0] for row in connection.execute(query.encode()).fetchall()), default=None)
        except psycopg.Error as error:
            raise Wrong(f"Postgres refuses your query: {error}") from error
