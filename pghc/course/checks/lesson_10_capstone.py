"""The check of lesson 10: a writer that depends on no other writer and on no other region's primary."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

import psycopg
from kazoo.client import KazooClient

from pghc.cluster.connections import value
from pghc.core.chain import START, Row, successor
from pghc.core.support.statements import MAY_DELETE
from pghc.course.checking.checker import Wrong, checker
from pghc.course.checking.faults import Interruption, pauses
from pghc.course.checking.numbering_trials import Trials
from pghc.course.checking.quick_links import LONG_LOG, quick_links
from pghc.course.checking.watched_clients import WatchedClient, clients_of, move_to_new_folder
from pghc.errors import BadInput
from pghc.lab.database import Database
from pghc.lab.lab import Lab
lazy from pghc.lab.plots import fork_tree

Append = Callable[[psycopg.Connection[Any], KazooClient, str, str], int]

#: The lesson shows the same statements
SKIP_COPIES = """
create function skip_copy() returns trigger language plpgsql as $$
begin
    perform pg_advisory_xact_lock(1);  -- one inserting transaction at a time
    if exists (select from public.chain where chain = new) then
        return null;
    end if;
    return new;
end $$;
create trigger skip_copy before insert on chain for each row execute function skip_copy();
alter table chain enable always trigger skip_copy;
"""

#: By what factor an append's traffic with ZooKeeper may grow between the start and the end of the check
GROWTH = 2
#: How many of the last entries the figure shows
ENTRIES_SHOWN = 8
#: Some differ only in their case, their zeros or their hyphens, and some look like the number of an entry.
SIMILAR_IDS = ("a7-b", "a7", "A7", "a-7", "007", "7", "0", "eu-west", "5f0c2b1e-9d3a-4c57-8e61-b2a4d7f09c13")
#: Within these calls, the first append has prepared ZooKeeper.
FIRST_CALLS = 10
_STAGES = ("no faults", "no replication", "retries", "pauses", "a longer chain")
_GOAL = "all regions share one valid chain with one entry per request, and your primary has the entry that you return"


@checker
def independent_writer(lab: Lab, append: Append, *, last_stage: int = 5) -> str:
    """Check that ``append`` keeps one chain with one entry per request, despite pauses, losses and no replication.

    ``last_stage``: stop after this one of the five stages.
    """
    if last_stage not in range(1, len(_STAGES) + 1):
        raise BadInput(f"there is no stage {last_stage!r}", f"Use a number from 1 to {len(_STAGES)}.")
    with lab.database() as db, clients_of(db, *db.regions, db.regions[1]) as [*clients, neighbour]:
        db.alter(SKIP_COPIES)
        trials = _WriterTrials(db, clients, append)
        with _stage(db, 1):
            early = max(_measure_traffic(trials, clients[0]))
            trials.together(rounds=2)
        with db.hold():
            if last_stage >= 2:
                with _stage(db, 2):
                    trials.in_turn(*clients, *clients)
                    trials.together(rounds=2)
            if last_stage >= 3:
                with _stage(db, 3):
                    trials.again()
                    early_retry = max(early, *_measure_retries(trials, clients[0]))
                    trials.lost()
                    with quick_links(lab):
                        trials.similar_ids()
            if last_stage >= 4:
                with _stage(db, 4):
                    trials.paused()
                    trials.paused_while_entries_arrive(clients[1], neighbour, clients[0])
                    with quick_links(lab):
                        trials.paused_while_one_entry_arrives(clients[1], clients[0])
                        _pause_first_appends(lab, append)
            if last_stage >= 5:
                with _stage(db, 5), quick_links(lab):
                    trials.far_behind(clients[1], clients[0])
        if last_stage < len(_STAGES):
            return (
                f"Your writer passes the stages up to {last_stage}, {_STAGES[last_stage - 1]}: {len(trials.answers)} "
                "requests have one entry each in one chain. The later stages were not tried."
            )
        with _stage(db, 5):
            late = min(_measure_traffic(trials, clients[0]))
            _demand_convergence(db, len(trials.answers))
            _demand_constant_cost(trials, "An append", early, late)
            for amount in _measure_retries(trials, clients[0]):
                _demand_constant_cost(trials, "An append or a retry", early_retry, amount, "a retry")
    return (
        f"All five stages are passed. {len(trials.answers)} requests have one entry each in one chain, despite "
        f"{trials.interruptions} pauses and losses. An append exchanged {early} bytes at first and {late} in the end."
    )


class _WriterTrials(Trials):
    """The trials of a function that also writes to its region's primary."""

    def __init__(self, db: Database, clients: list[WatchedClient], append: Append) -> None:
        label = "append(connection, zk, {region!r}, {request!r})"
        super().__init__(clients, self._call_append, self._examine_chain, label=label, expected=_GOAL)
        self._db = db
        self._append = append
        self._asked_in: dict[str, set[str]] = {}

    def oldest_and_newest(self) -> list[str]:
        requests = [request for request, _ in sorted(self.answers, key=lambda answer: answer[1])]
        return [requests[0], requests[-1]]

    def retry(self, client: WatchedClient, request: str) -> None:
        with self._trial("an earlier request is repeated"):
            self._ask(client, request)

    def similar_ids(self) -> None:
        """Each request is repeated at once in a region that lacks its entry."""
        for request in SIMILAR_IDS:
            with self._trial("a request whose id resembles another one is made, and repeated in another region"):
                self._ask(self._clients[0], request)
                self._ask(self._clients[-1], request)

    def first_append(self, pause: Interruption) -> None:
        self._interrupt("the very first request is paused, and others overtake it", pause)

    def far_behind(self, writer: WatchedClient, remote: WatchedClient) -> None:
        self.in_turn(*[remote] * LONG_LOG)
        with self._trial(f"a primary lacks more than {LONG_LOG} entries"):
            self._note_last_entry(writer.region)
            self._ask(writer, next(self._ids))

    def paused_while_one_entry_arrives(self, writer: WatchedClient, remote: WatchedClient) -> None:
        """Pause a writer that lacks two entries after each of its calls, while its primary gets only the next one."""
        for pause in pauses():
            with self._trial("a request is paused, while the entries that its primary lacks arrive one by one"):
                for _ in range(2):
                    self._ask(remote, next(self._ids))
                self._ask_with_pause(writer, pause, lambda: self._replicate_one_entry(remote.region, writer.region))

    def paused_while_entries_arrive(
        self, writer: WatchedClient, neighbour: WatchedClient, remote: WatchedClient
    ) -> None:
        """Pause a writer whose primary is behind after each of its calls, while that primary catches up.

        A ``neighbour`` in the same region inserts the entries. To the writer, that looks the same as replication.
        """

        def catch_up() -> None:
            self._ask(neighbour, next(self._ids))
            self._note_last_entry(writer.region)

        self.in_turn(writer)  # or the first round would have a longer backlog than all others
        for pause in pauses():
            with self._trial("a request is paused, while another writer adds entries to the same primary"):
                self._ask(remote, next(self._ids))
                self._ask_with_pause(writer, pause, catch_up)

    def _ask_with_pause(self, writer: WatchedClient, pause: Interruption, meanwhile: Callable[[], None]) -> None:
        """Make a new request, and call ``meanwhile`` during its pause. A request may end before the pause comes."""
        self._note_last_entry(writer.region)
        request = next(self._ids)
        call = self._begin(writer, request, pause)
        if call.is_interrupted:
            self.interruptions += 1
            meanwhile()
        self._finish(call, request)

    def _call_append(self, client: WatchedClient, request: str) -> object:
        self._asked_in.setdefault(request, set()).add(client.region)
        return self._append(client.connection, client.zk, client.region, request)

    def _examine_chain(self, client: WatchedClient, request: str, number: int) -> None:
        """Raise `Wrong` unless there is one chain, and the client's region has the entry that was returned."""
        if mistake := _mistake_in(_entries(self._db)):
            raise Wrong(mistake)
        _demand_entry(self._db, client.region, number, self._asked_in[request])

    def _replicate_one_entry(self, source: str, target: str) -> None:
        """Copy the next entry as replication would, unless the paused writer holds the trigger's lock."""
        connection = self._db[target]
        last = value(connection, "select max(zk_id) from chain")
        for row in self._db[source].execute("select zk_id, node_id, hash from chain where zk_id = %s + 1", [last]):
            with suppress(psycopg.errors.LockNotAvailable), connection.transaction():
                connection.execute("set local lock_timeout = '100ms'")
                connection.execute("insert into chain values (%s, %s, %s)", row)
                self.case.note(f"Entry {row[0]} arrives at the primary of {target}.")

    def _note_last_entry(self, region: str) -> None:
        last = value(self._db[region], "select max(zk_id) from chain")
        self.case.note(f"The primary of {region} now has the entries 1 to {last}.")


def _pause_first_appends(lab: Lab, append: Append) -> None:
    """Pause the first append to an empty chain after each of its calls. Each round empties the table and the folder."""
    region = lab.regions[0]
    with lab.database() as db, clients_of(db, region, region) as clients:
        db.alter(SKIP_COPIES)
        for pause in pauses(FIRST_CALLS):
            _WriterTrials(db, clients, append).first_append(pause)
            db[region].execute(f"{MAY_DELETE}; delete from chain")  # noqa: S608 (a constant)
            db.settle()
            move_to_new_folder(db, clients)


def _demand_constant_cost(trials: Trials, what: str, early: int, late: int, now: str = "it") -> None:
    if late > GROWTH * early:
        happened = f"{what} exchanged {early} bytes with ZooKeeper at first, and now {now} needs {late}."
        raise trials.case.wrong(happened, f"at most {GROWTH * early} bytes")


@contextmanager
def _stage(db: Database, number: int) -> Iterator[None]:
    """Add the stage and a figure of a broken chain to a failure."""
    try:
        yield
    except Wrong as wrong:
        rows = _entries(db)
        first = max(1, rows[-1].zk_id - ENTRIES_SHOWN + 1) if rows else 1
        wrong.picture = fork_tree(rows, first, nodes=db.regions) if _mistake_in(rows) else None
        wrong.args = (f"Stage {number}, {_STAGES[number - 1]}. {wrong}",)
        raise


def _measure_traffic(trials: Trials, client: WatchedClient) -> list[int]:
    """The bytes of two appends. One before them does not count, because it catches up, or finds an empty chain."""
    amounts = []
    for _ in range(3):
        before = client.traffic_bytes
        trials.in_turn(client)
        amounts.append(client.traffic_bytes - before)
    return amounts[1:]


def _measure_retries(trials: _WriterTrials, client: WatchedClient) -> Iterator[int]:
    """The bytes of a retry of the oldest request, and of the newest."""
    for request in trials.oldest_and_newest():
        before = client.traffic_bytes
        trials.retry(client, request)
        yield client.traffic_bytes - before


def _entries(db: Database) -> list[Row]:
    """The different entries of all regions, in order."""
    query = "select zk_id, node_id, hash from chain"
    return sorted({Row(*row) for region in db.regions for row in db[region].execute(query)})


def _mistake_in(rows: list[Row]) -> str:
    """An empty string if the rows form one chain."""
    last = START
    for row in rows:
        if row.zk_id == last.zk_id:
            both = " and ".join(f"{each.hash[:4]} of {each.node_id}" for each in (last, row))
            return f"The chain forks: number {row.zk_id} has the entries {both}."
        if row != successor(last, row.node_id):
            return f"The hash of entry {row.zk_id} does not link it to entry {row.zk_id - 1}."
        last = row
    return ""


def _demand_entry(db: Database, region: str, number: int, asked_in: set[str]) -> None:
    """Raise `Wrong` unless the region has entry ``number``, and that entry names a region in ``asked_in``."""
    found = db[region].execute("select node_id from chain where zk_id = %s", [number]).fetchone()
    if not found:
        raise Wrong(f"You returned {number} in {region}, but its primary does not have that entry.")
    if found[0] not in asked_in:
        raise Wrong(f"Entry {number} names {found[0]}, but its request was made in {' and '.join(sorted(asked_in))}.")


def _demand_convergence(db: Database, requests: int) -> None:
    """Raise `Wrong` unless the regions catch up, and the chain has as many entries as there were requests."""
    if not (arrival := db.settle()):
        raise Wrong(f"The regions do not catch up: {arrival}")
    if (entries := len(_entries(db))) != requests:
        raise Wrong(f"The chain has {entries} entries for {requests} requests.")
