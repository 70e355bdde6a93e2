"""The checks of lesson 04."""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial

import psycopg
from kazoo.client import KazooClient

from pghc.chain import ROOT, Row, extend, link, successor
from pghc.cluster.connections import Connection
from pghc.lab._course.captured_prints import new_case
from pghc.lab._course.checking import Wrong, checker
from pghc.lab._notebook.time_limits import Stuck, ends_within, in_thread, in_threads
from pghc.lab.checks.chain import ANSWER_SECONDS, CHAIN, append_in_turn
from pghc.lab.database import Database
from pghc.lab.lab import Lab
from pghc.lab.plots import fork_tree
from pghc.lab.race import chain_of

__all__ = ["may_deliver", "numbered_append", "wait_for"]

Wait = Callable[[Connection, int, float], str]

#: An entry that is late arrives after this time. It is longer than a fixed pause that a reader would try.
LATE_SECONDS = 2.5
#: The timeout for an entry that never arrives, and how much later a busy machine may report it.
TIMEOUT_SECONDS = 1.0
SLACK_SECONDS = 5.0

_INSERT = "insert into chain values (%s, %s, %s)"


@checker
def numbered_append(lab: Lab, answer: Callable[[Connection, KazooClient, str], int]) -> str:
    """Check that `answer` continues the chain with numbers from ZooKeeper."""
    with lab.database(CHAIN) as db:
        clients = {region: db.zookeeper(region) for region in lab.regions}
        append_in_turn(db, lambda region: answer(db[region], clients[region], region), lab.regions)
        region = lab.regions[-1]
        clients[region].create("/numbers/n-", sequence=True, makepath=True)  # a writer whose entry is on its way
        expected = len(lab.regions) + 2
        found = _append_without_predecessor(db, region, partial(answer, db[region], clients[region], region))
        written = chain_of(db, region)[-1].zk_id
        if not found == written == expected:
            raise Wrong(
                f"Another writer took the number {expected - 1}, and its entry is on its way. Your number is "
                f"{expected}, but you wrote entry {written} and returned {found}, so your numbers are not from "
                "ZooKeeper. Use the result of take_number(zk)."
            )
    return "While the regions take turns, your writer makes a valid chain with ZooKeeper's numbers."


def _append_without_predecessor(db: Database, region: str, append: Callable[[], int]) -> int:
    """What ``append`` returns while the entry before its own is missing. Raises `Wrong` if it waits for that entry."""
    new_case("an append while another entry is on its way")
    missing = successor(chain_of(db, region)[-1], db.regions[0])
    appending = in_thread(append)
    if ends_within(appending, SLACK_SECONDS) and not isinstance(appending.exception(), TimeoutError):
        return appending.result()
    db[missing.node_id].execute(_INSERT, missing)  # ends the wait
    if not ends_within(appending, ANSWER_SECONDS):
        raise Stuck(f"your function has not returned in {region}", "To stop it, restart the kernel.")
    raise Wrong(
        "You wait for the previous entry, so you are one step ahead: that is the next exercise. "
        "Keep that code, and leave the wait out here. The next experiment needs a writer without it."
    )


@checker
def wait_for(lab: Lab, answer: Wait) -> str:
    """Check that `answer` returns the hash of exactly that entry as soon as it is there, or raises `TimeoutError`."""
    far = lab.regions[0]
    here = lab.regions[-1]
    chain = list(extend(None, [far, far, far, here]))
    with lab.database(CHAIN) as db:
        _check_present_entry(db, here, answer, 0, ROOT, "an empty chain")
        db[far].cursor().executemany(_INSERT, chain[:2])
        db.settle()
        _check_present_entry(db, here, answer, 0, ROOT, "entries 1 and 2")
        _check_present_entry(db, here, answer, 2, chain[1].hash, "entries 1 and 2")
        _check_present_entry(db, here, answer, 1, chain[0].hash, "entries 1 and 2")
        with db.hold(far, here):
            db[far].execute(_INSERT, chain[2])
            late = max(LATE_SECONDS, _check_missing_entry(db, here, answer) + 1)  # longer than any fixed timeout
            db[here].execute(_INSERT, chain[3])
            new_case("an entry that arrives late")
            waiting = in_thread(partial(answer, db.connect(here), 3, ANSWER_SECONDS))
            if ends_within(waiting, late):
                what = f"{here} had the entries 1, 2 and 4, and you were to wait {ANSWER_SECONDS:g} s for entry 3"
                what += f". But you {_describe_outcome(waiting)} before it arrived"
                raise Wrong(f"{what}. Wait for exactly that entry.") from waiting.exception()
        db.settle()
        if not ends_within(waiting, SLACK_SECONDS):
            raise Wrong(f"Entry 3 arrived late, and {SLACK_SECONDS:g} s later you still waited. Look again more often.")
        if waiting.exception() or waiting.result() != chain[2].hash:
            what = f"Entry 3 arrived late with the hash {chain[2].hash}"
            raise Wrong(f"{what}, and you {_describe_outcome(waiting)}.") from waiting.exception()
    return "You wait for exactly that entry, and you give up with an error if it does not come."


def _check_present_entry(db: Database, region: str, answer: Wait, number: int, expected: str, there: str) -> None:
    """Raise `Wrong` unless the answer returns the hash ``expected`` when it has nothing to wait for."""
    new_case("an entry that is there")
    asked = f"With {there}, wait_for(connection, {number}, {TIMEOUT_SECONDS:g})"
    try:
        found = in_threads({region: partial(answer, db[region], number, TIMEOUT_SECONDS)}, ANSWER_SECONDS)[region]
    except TimeoutError as error:
        raise Wrong(f"{asked} timed out. It has nothing to wait for, and must return {expected!r}.") from error
    if found != expected:
        raise Wrong(f"{asked} returned {found!r}. It must return {expected!r}.")


def _check_missing_entry(db: Database, region: str, answer: Wait) -> float:
    """Raise `Wrong` unless the wait for the missing entry 3 raises `TimeoutError` on time. Returns its seconds."""
    new_case("an entry that never arrives")
    what = f"A cut link kept entry 3 from {region}, and the writer of entry 4 had a timeout of {TIMEOUT_SECONDS:g} s"
    began = time.monotonic()
    waiting = in_thread(partial(answer, db[region], 3, TIMEOUT_SECONDS))
    if not ends_within(waiting, TIMEOUT_SECONDS + SLACK_SECONDS):
        raise Wrong(f"{what}. After {TIMEOUT_SECONDS + SLACK_SECONDS:g} s you still waited. Raise TimeoutError.")
    if isinstance(waiting.exception(), TimeoutError):
        if (waited := time.monotonic() - began) < 0.8 * TIMEOUT_SECONDS:
            raise Wrong(f"{what}. You gave up after only {waited:.1f} s.")
        return min(waited, TIMEOUT_SECONDS + SLACK_SECONDS)  # a longer wait included a breakpoint
    if waiting.exception():
        raise Wrong(f"{what}. You {_describe_outcome(waiting)}. Raise TimeoutError.") from waiting.exception()
    db[region].execute(_INSERT, Row(4, region, link(4, region, waiting.result() or ROOT)))
    rows = {row for each in db.regions for row in chain_of(db, each)}
    raise Wrong(
        f"{what}. You {_describe_outcome(waiting)}, so the writer continued and broke the chain. "
        "Raise TimeoutError instead.",
        fork_tree(rows, nodes=db.regions),
    )


def _describe_outcome(call: Future[str]) -> str:
    error = call.exception()
    return f"raised {error!r}" if error else f"returned {call.result()!r}"


@checker
def may_deliver(lab: Lab, condition: str) -> str:
    """Check that the SQL ``condition`` is true exactly if the entry ``new`` is first, or its predecessor is there."""
    if condition.rstrip().endswith(";"):
        raise Wrong("Leave out the final semicolon. The trigger puts your condition inside `if (...) then`.")
    function = f"""create function may_deliver(new chain) returns boolean language plpgsql
                   as $lesson$ begin if ({condition}\n) then return true; end if; return false; end $lesson$"""
    cases = [
        ([], 1, True, "the first entry has no predecessor"),
        ([], 2, False, "entry 1 is missing"),
        ([1], 2, True, "entry 1 is there"),
        ([1], 3, False, "entry 2 is missing"),
        ([1, 2, 3], 4, True, "entry 3 is there"),
        ([1, 2, 3], 6, False, "entries 4 and 5 are missing"),
    ]
    with lab.database(CHAIN) as db:
        for there, number, expected, because in cases:
            if _delivers(db[lab.regions[0]], function, there, number) != expected:
                state = f"the entries {there}" if there else "no entry"
                verb = "hold it back" if expected else "let it in"
                raise Wrong(f"A region has {state}, and entry {number} arrives. You {verb}, but {because}.")
    return "Your condition lets each entry in as soon as its predecessor is there, and never earlier."


def _delivers(connection: Connection, function: str, there: list[int], number: int) -> bool:
    """Whether the reader's ``may_deliver`` accepts entry ``number`` when the chain has the entries ``there``."""
    with connection.transaction(force_rollback=True):
        connection.execute("set local statement_timeout = '10s'")
        connection.execute("insert into chain select unnest(%s::bigint[]), 'us-east', ''", [there])
        try:
            connection.execute(function.encode())
            return connection.execute("select may_deliver((%s, 'eu-west', ''))", [number]).fetchall() == [(True,)]
        except psycopg.Error as error:
            raise Wrong(f"Postgres refuses your condition: {error.diag.message_primary}") from error
