"""The operator's procedures: explain a stall, remove old numbers and entries, restore ZooKeeper, repair one region.

No rule of the order is here, so you can skip this file.
"""

import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import NamedTuple

import psycopg
from kazoo.client import KazooClient
from psycopg.pq import TransactionStatus

from .connections import name_of, query, read
from .errors import MaybeCommitted, NotCommitted, SetupError
from .guards.owners import OWNS
from .guards.paths import known_ids
from .guards.primaries import ID
from .sequencer import Sequencer
from .setup.approve import committing_on_all
from .setup.catalog import milliseconds
from .setup.change import POLL_SECONDS, ChangeTarget, not_replicated
from .setup.check import check_arguments
from .setup.report import UNCHANGED, first_line, listed
from .setup.streams import LAST_ENTRY
from .support.opening import Connect, Connection, open_connection
from .support.poolers import refuse_pooler
from .support.record import BEGINNING, statement_to_begin_at
from .support.redaction import redacted
from .support.sockets import cut_off
from .support.statements import FLUSH_AT_COMMIT, MAY_DELETE
from .verifier import verify
from .writer import Writer

Primaries = Mapping[str, Connection]

#: The sessions of the writers that own a number.
HOLDERS = """select pid, state, query from pg_locks join pg_stat_activity using (pid)
             where locktype = 'advisory' and objsubid = 2 and classid::bigint = %s and objid::bigint = %s
             and datname = current_database()"""

#: A primary has one subscription to the chain for each other primary.
PRIMARIES = "select 1 + count(*) from pg_subscription_rel where srrelid = 'public.chain'::regclass"

#: Tells one primary's chain from another's. The hash does so for a primary that has no id.
IDENTITY = f"select ({ID}), (select hash from public.chain where zk_id = %s)"  # noqa: S608

#: Without the lower bound, a late step would scan all the rows that the earlier steps have deleted.
TRIM_STEP = "delete from public.chain where zk_id >= %s and zk_id < %s"


# All regions wait: for whom?


class _NextEntry(NamedTuple):
    """How far a primary's next entry has come, and what is wrong if it stays there."""

    number: int
    stage: str
    cause: str


def waits_for(
    sequencer: Sequencer, node_id: str, connect: Connect, seconds: float = 2.0, *, timeout: float = 10.0
) -> str:
    """A sentence that says why the chain of the primary ``node_id`` does not grow, or "the chain moves".

    ``sequencer`` and ``connect`` are those of a writer. A busy chain always has an entry in flight, so this looks
    twice, ``seconds`` apart, which must be longer than a normal transaction and its replication. It writes nothing.
    Each server has ``timeout`` seconds to answer. Raises `TimeoutError` if ZooKeeper does not.
    """
    before = _look(sequencer, node_id, connect, timeout)
    time.sleep(seconds)
    after = _look(sequencer, node_id, connect, timeout)
    return after.cause if (after.number, after.stage) == (before.number, before.stage) else "the chain moves"


def _look(sequencer: Sequencer, node_id: str, connect: Connect, timeout: float) -> _NextEntry:
    try:
        with open_connection(connect, node_id, None) as db, cut_off(db, timeout):
            number = _end(db) + 1
    except psycopg.OperationalError:
        return _NextEntry(0, "no answer", f"{node_id} is not available")
    taken = sequencer.last(timeout, sync=True)  # first, because a writer may take the number at any moment
    owner = sequencer.owner(number, timeout)
    if owner is None and taken == number - 1:
        return _NextEntry(number, "not taken", f"no transaction waits: number {number} is not taken")
    if owner is None:
        return _NextEntry(number, "lost", f"{sequencer.path} in ZooKeeper lacks number {number}")
    try:
        with open_connection(connect, owner.node_id, None) as db, cut_off(db, timeout):
            owners_end = _end(db)
            holders = read(db, HOLDERS, OWNS, number)
    except psycopg.OperationalError:
        return _NextEntry(number, "no answer", f"{owner.node_id} owns number {number}, and is not available")
    stage = f"its owner has entry {min(owners_end, number)}"
    if owners_end != number - 1 and owner.node_id != node_id:
        return _NextEntry(number, stage, f"replication lags: {node_id} and {owner.node_id} end at different entries")
    sessions = listed(f"pid {pid} ({state}: {redacted(statement)})" for pid, state, statement in holders)
    return _NextEntry(number, stage, f"{owner.node_id} holds number {number}: {sessions or 'no session'}")


# Remove old numbers and entries


def forget_numbers(primaries: Primaries, sequencer: Sequencer, *, timeout: float = 60.0) -> None:
    """Delete those numbers of ``sequencer`` from ZooKeeper whose entries are on all ``primaries``. Writers may run.

    ``primaries`` has a connection for each node_id. ``timeout`` limits their answers, and each of ZooKeeper's, in
    seconds. After `NotCommitted` or `TimeoutError`, call it again later.
    """
    with _asking("forget_numbers()", primaries, timeout):
        end = min(map(_end, primaries.values()))
        ids = {node_id: _id(db) for node_id, db in primaries.items()}
    recorded = known_ids(sequencer.zookeeper, sequencer.path, timeout, new={})
    for node_id, found in ids.items():
        if recorded.get(node_id) not in (None, found):
            what = f"{sequencer.path} numbers the chain of another {node_id} than {name_of(primaries[node_id])}"
            raise SetupError(f"{what}. {UNCHANGED}. Give the sequencer and the primaries of one chain.")
    sequencer.forget(end, timeout)


def trim_chain(
    primaries: Primaries, writer: Writer, keep: int = 100_000, step: int = 5_000, *, timeout: float = 600.0
) -> int:
    """Verify the chain on all ``primaries``, delete its old entries, and return how many. Writers may run.

    ``primaries`` has a connection of the chain's owner for each node_id, and ``timeout`` limits their verification, in
    seconds. The last ``keep`` links of the slowest primary remain. It first records the new beginning for `verify`.
    Then ``writer`` deletes ``step`` entries per transaction.

    Raises `SetupError` and deletes nothing if the chain is invalid. After `NotCommitted` or `MaybeCommitted`, call it
    again later, and it continues.

    All regions wait during each step. Postgres 18 may count a harmless ``delete_origin_differs`` for a deleted entry.
    """
    if keep < 1 or step < 1:
        raise SetupError(f"keep={keep} or step={step} is too small. {UNCHANGED}. Use 1 or more.")
    with _asking("trim_chain()", primaries, timeout):
        if writer.node_id not in primaries:
            raise SetupError(f"`primaries` lacks the writer's {writer.node_id}. {UNCHANGED}. Use the same node_ids.")
        own = primaries[writer.node_id]
        [(oldest,)] = read(own, "select coalesce(min(zk_id), 1) from public.chain")
        first_kept = min(map(_end, primaries.values())) - keep  # before the check, which then covers all older entries
        if first_kept <= oldest:
            return 0
        _refuse_unless_valid(primaries)
        verified = read(own, IDENTITY, first_kept)
        _record_beginning(primaries, first_kept)
    deleted = 0
    for start in range(oldest, first_kept, step):
        with writer.transaction() as db:  # in the order, so each region deletes only after it has all earlier entries
            if query(db, IDENTITY, first_kept).fetchall() != verified:
                what = f"The writer's {writer.node_id} has another chain than the one that was verified"
                advice = "Give the writer and the primaries of one chain, and run one trim at a time"
                raise SetupError(f"{what}. {deleted} entries were deleted. {advice}.")
            query(db, MAY_DELETE)
            deleted += query(db, TRIM_STEP, start, min(start + step, first_kept)).rowcount
    return deleted


def _record_beginning(primaries: Primaries, first_kept: int) -> None:
    with committing_on_all(primaries, UNCHANGED):
        for db in primaries.values():
            [(begins,)] = query(db, f"select greatest({BEGINNING}, %s)", first_kept)
            query(db, statement_to_begin_at(begins))


def _refuse_unless_valid(primaries: Primaries) -> None:
    verdict = verify(*primaries.values())
    if verdict.valid is None:
        raise NotCommitted(f"The chain could not be verified: {verdict.reason}. {UNCHANGED}. Retry later.")
    if not verdict.valid:
        advice = "Repair that entry first. If version 0.8.0 has trimmed it away, call approve_setup()"
        raise SetupError(f"The chain is invalid: {verdict.reason}. {UNCHANGED}. {advice}.")


# Restore ZooKeeper


def restore_zookeeper(primaries: Primaries, zookeeper: KazooClient, path: str, *, timeout: float = 60.0) -> int:
    """Let ``path`` in an empty or restored ``zookeeper`` continue after the chain's last entry, and return its number.

    Stop all writers first. ``primaries`` has a connection for each node_id. They get ``timeout`` seconds to reach the
    same entry, and so does ZooKeeper for each answer. After `NotCommitted` or `TimeoutError`, call it again.
    """
    give_up = time.monotonic() + timeout
    while True:
        with _asking("restore_zookeeper()", primaries, timeout):
            ends = {node_id: _end(db) for node_id, db in primaries.items()}
        if len(set(ends.values())) == 1:
            break
        if time.monotonic() > give_up:
            what = listed(f"{node_id} at {end}" for node_id, end in ends.items())
            advice = "Stop the writers, and see whether check_setup() finds a stopped subscription"
            raise NotCommitted(f"The primaries end at different entries ({what}). {UNCHANGED}. {advice}.")
        time.sleep(POLL_SECONDS)
    end = max(ends.values())
    sequencer = Sequencer(zookeeper, path, timeout)
    if sequencer.last(timeout, sync=True) > end and sequencer.owner(end + 1, timeout) is None:
        raise SetupError(f"{path} has used up number {end + 1}, and lacks its owner. {UNCHANGED}. Use a new path.")
    sequencer.skip(end, timeout)
    return end


# A repair in one region


def only_here(connection: Connection, statement: str, *, timeout: float = 60.0) -> int:
    """Run ``statement`` in a transaction that does not replicate, and return how many rows it has changed.

    Use it only to make one primary equal to the others again. ``connection`` is a superuser's, in autocommit.
    ``timeout`` is in seconds. An error of the SQL is raised as it is, and `MaybeCommitted` if the connection ends.
    """
    if not connection.autocommit or connection.info.transaction_status != TransactionStatus.IDLE:
        what = "only_here() got a connection that is closed, in a transaction or not in autocommit"
        raise SetupError(f"{what}. {UNCHANGED}. Open it with autocommit=True.")
    primary = ChangeTarget(name_of(connection), connection)
    try:
        with cut_off(connection, timeout + 1), not_replicated(primary), connection.transaction():
            query(connection, f"set local statement_timeout = {milliseconds(timeout)}; {MAY_DELETE}", prepare=False)
            changed = query(connection, statement, prepare=False).rowcount
            query(connection, FLUSH_AT_COMMIT)
    except psycopg.Error as error:
        if not connection.closed:
            raise
        what = f"{primary.name}: the connection ended or timed out ({first_line(error)})"
        raise MaybeCommitted(f"{what}. It may have committed. Look at the rows before you retry.") from error
    return max(changed, 0)


# Reading the primaries


@contextmanager
def _asking(function: str, primaries: Primaries, timeout: float) -> Iterator[None]:
    """Surrounds the questions to all ``primaries``. Refuses to leave one out, and names one that does not answer."""
    check_arguments(function, primaries, (), timeout)
    try:
        with ExitStack() as stack:
            for node_id, db in primaries.items():
                stack.enter_context(cut_off(db, timeout))
                with db.transaction():
                    refuse_pooler(db, node_id)
            _check_none_is_left_out(function, primaries)
            yield
    except psycopg.Error as error:
        closed = listed(node_id for node_id, db in primaries.items() if db.closed)
        if not closed:
            raise
        what = f"{closed}: the connection ended or timed out ({first_line(error)})"
        raise NotCommitted(f"{what}. {UNCHANGED}. Retry with new connections.") from error


def _check_none_is_left_out(function: str, primaries: Primaries) -> None:
    different = {_id(db) or name_of(db) for db in primaries.values()}
    for node_id, db in primaries.items():
        [(expected,)] = read(db, PRIMARIES)
        if len(different) < expected:
            what = f"{node_id}: its subscriptions show {expected} primaries, but {function} got {len(different)}"
            raise SetupError(f"{what}. {UNCHANGED}. Give it every primary once. If you have, run check_setup().")


def _id(db: Connection) -> str | None:
    [(found,)] = read(db, ID)
    return str(found) if found else None


def _end(db: Connection) -> int:
    """The number of the last entry, or 0 for an empty chain."""
    [(end,)] = read(db, LAST_ENTRY)
    return int(end)
