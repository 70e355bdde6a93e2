"""The checks of lesson 08: filling the number of another writer, and a write that is fenced."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from contextlib import ExitStack
from functools import partial
from typing import Any, TypeVar

import psycopg
from kazoo.client import KazooClient
from psycopg.pq import TransactionStatus

from pghc.core.chain import START, Row, following
from pghc.errors import raised
from pghc.lab._course.captured_prints import new_case
from pghc.lab._course.checking import Wrong, checker
from pghc.lab._notebook.time_limits import ends_within, in_thread
from pghc.lab._shared_connections import shared
from pghc.lab.database import Database
from pghc.lab.lab import Lab

__all__ = ["fenced_write", "filling"]

T = TypeVar("T")
Connection = psycopg.Connection[Any]
Fill = Callable[[Mapping[str, Connection], KazooClient, str, int], object]
Write = Callable[[Connection, int, str], object]

ANSWER_SECONDS = 20.0
_POLL_SECONDS = 0.02
KEEP_OPEN = "Leave it open for the caller. `with connection:` closes it, and `with connection.transaction():` does not."
INSERT = "insert into chain values (%s, %s, %s)"
NOTICE = "create table notice (id int primary key, body text, token bigint); insert into notice values (1, '', 0)"
#: Makes a session wait before each change of the notice, while the check holds a lock named after that session
PAUSES = """
create function pause() returns trigger language plpgsql as $$
begin
    perform pg_advisory_xact_lock(pg_backend_pid());
    return null;
end $$;
create trigger pause before insert or update or delete on notice for each statement execute function pause();
"""


@checker
def filling(lab: Lab, fill: Fill) -> str:
    """Check that ``fill`` lets the chain continue, whether the owner of the number is dead, slow or about to commit."""
    with lab.database() as db, ExitStack() as stack:
        primaries = {region: stack.enter_context(shared(db.connect(region))) for region in db.regions}

        def take(owner: str, filler: str) -> Callable[[], object]:
            """Give ``owner`` the next number. Returns the reader's call that fills it from ``filler``."""
            zk = db.zookeeper(filler)
            number = int(zk.create("/numbers/n-", owner.encode(), sequence=True, makepath=True)[-10:]) + 1
            return partial(fill, primaries, zk, filler, number)

        last = START
        for filler, owner in zip(db.regions, [*db.regions[1:], db.regions[0]], strict=True):
            last = _check_late_owner(db, following(last, owner), last, filler, take(owner, filler), primaries.values())
        filler = db.regions[0]
        owner = db.regions[-1]
        new_case("an owner that is about to commit")
        story = f"{owner} has inserted entry {last.zk_id + 1} and commits while {filler} fills it."
        with db[owner].transaction():
            db[owner].execute(INSERT, following(last, owner))
            running = in_thread(take(owner, filler))
            _wait_until_blocked(db[owner], primaries[owner], running)
        _result(running, story)
        _demand_idle(primaries.values(), story)
        _demand_next_entry(db, last, story)
    return "A dead owner stops no region, a late owner is refused, and an owner that was faster keeps its entry."


def _check_late_owner(
    db: Database, entry: Row, last: Row, filler: str, fill: Callable[[], object], used: Iterable[Connection]
) -> Row:
    """The entry that ``fill`` made after ``last``, while the owner of ``entry`` heard nothing of other regions."""
    owner = entry.node_id
    new_case(f"a late owner in {owner}")
    story = f"{owner} takes number {entry.zk_id} and stalls. {filler} fills it while replication to {owner} lags."
    with db.hold(target=owner):
        _result(in_thread(fill), story)
        _demand_idle(used, story)
        if not any(len(chain) > last.zk_id for chain in _chains(db).values()):
            raise Wrong(f"{story} No primary has entry {entry.zk_id} afterwards.")
        if db[owner].execute(f"{INSERT} on conflict do nothing", entry).rowcount:
            raise Wrong(f"{story} Then {owner} wakes up and commits, too. Which primary key could have refused it?")
    return _demand_next_entry(db, last, story)


def _demand_next_entry(db: Database, last: Row, story: str) -> Row:
    """The one entry after ``last`` that all regions have."""
    if not (arrival := db.settle()):
        raise Wrong(f"{story} Several primaries have inserted the entry, so replication has stopped: {arrival}")
    added = _chains(db)[db.regions[0]][last.zk_id :]
    if len(added) != 1 or added[0] != following(last, added[0].node_id):
        raise Wrong(f"{story} You added {added}, but the chain needs one entry that links to the hash {last.hash!r}.")
    return added[0]


def _chains(db: Database) -> dict[str, list[Row]]:
    query = "select zk_id, node_id, hash from chain order by zk_id"
    return {region: [Row(*row) for row in db[region].execute(query)] for region in db.regions}


@checker
def fenced_write(lab: Lab, write: Write) -> str:
    """Check that ``write`` refuses a token that is older than the newest one that has written, also in a race."""
    region = lab.regions[0]
    with lab.database(f"{NOTICE}; {PAUSES}") as db, shared(db.connect(region)) as connection:
        observer = db[region]
        accepted: list[int] = []
        body = ""
        for step, token in enumerate([1, 1, 5, 3, 4, 5, 12, 9]):
            new_case(f"a write with token {token}")
            story = f"After writes with the tokens {accepted} comes one with token {token}."
            text = f"write {step + 1}"
            found = _result(in_thread(partial(write, connection, token, text)), story)
            _demand_idle([connection], story)
            allowed = token >= max(accepted, default=0)
            if allowed:
                accepted.append(token)
                body = text
            _demand_outcome(observer, story, found, allowed, body)
        if observer.execute("select token from notice").fetchall() == [(0,)]:
            raise Wrong("The column token is still 0. Store the token there, because holders share no Python variable.")
        with shared(db.connect(region)) as rival:
            _check_overtaken_write(observer, connection, rival, write)
    return "A holder can write many times. Once its successor has written, its writes change nothing."


def _check_overtaken_write(observer: Connection, older: Connection, newer: Connection, write: Write) -> None:
    """The write with token 15 is paused before it changes the table. Token 20 may pass it, or wait for it."""
    new_case("two writes at once")
    story = "Token 20 writes while a write with token 15 is paused before its update."
    with observer.transaction():
        observer.execute("select pg_advisory_xact_lock(%s)", [older.info.backend_pid])
        paused = in_thread(partial(write, older, 15, "older"))
        _wait_until_blocked(observer, older, paused)
        passing = in_thread(partial(write, newer, 20, "newer"))
        if not _wait_until_blocked(observer, newer, passing):
            raise Wrong(f"{story} It waits, but not for a lock in Postgres. Real holders share no Python lock.")
        overtook = passing.done()
        if overtook:
            _result(passing, story)
            _demand_idle([newer], story)
    accepted = _result(paused, story)
    _demand_idle([older], story)
    found = _result(passing, story)
    _demand_idle([newer], story)
    _demand_outcome(observer, story, found, True, "newer")
    if overtook and accepted:
        raise Wrong(f"{story} The write with token 15 changed nothing, but you return {accepted!r} for it.")


def _demand_outcome(connection: Connection, story: str, found: object, allowed: bool, body: str) -> None:
    """Raise `Wrong` unless the write's result matches ``allowed``, and the notice has this ``body``."""
    stored = [text for (text,) in connection.execute("select body from notice")]
    if found is None or bool(found) != allowed or stored != [body]:
        should = f"It should be {'accepted' if allowed else 'refused'}, with {body!r} as the body."
        raise Wrong(f"{story} {should} You return {found!r}, and the table has {', '.join(map(repr, stored))}.")


def _wait_until_blocked(holder: Connection, waiter: Connection, running: Future[Any]) -> bool:
    """Wait until the reader's call waits for a lock, or has ended. Returns False if it does neither in time."""
    for _ in range(round(ANSWER_SECONDS / _POLL_SECONDS)):
        if ends_within(running, _POLL_SECONDS):
            break
        if holder.execute("select unnest(pg_blocking_pids(%s))", [waiter.info.backend_pid]).fetchone():
            return True
    return running.done()


def _result(running: Future[T], story: str) -> T:
    """The result of the reader's call. Raises `Wrong`, beginning with ``story``, if the call hangs or fails."""
    if not ends_within(running, ANSWER_SECONDS):
        raise Wrong(f"{story} Your function did not return within {ANSWER_SECONDS:g} s.")
    if error := running.exception():
        raise Wrong(f"{story} Your function raised {raised(error)}.") from error
    return running.result()


def _demand_idle(connections: Iterable[Connection], story: str) -> None:
    """Raise `Wrong` if the reader's function has closed a connection, or left a transaction open.

    The locks of an open transaction would block the check's own queries.
    """
    for connection in connections:
        if connection.closed and not connection.broken:
            raise Wrong(f"{story} Your function has closed a connection. {KEEP_OPEN}")
        if connection.info.transaction_status in (TransactionStatus.INTRANS, TransactionStatus.INERROR):
            raise Wrong(f"{story} Your function has left a transaction open. End it before you return.")
