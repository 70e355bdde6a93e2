"""The checks of lesson 04."""

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial, wraps
from itertools import product
from random import Random

import psycopg
from kazoo.client import KazooClient

from pghc.cluster.connections import Connection
from pghc.core.chain import ROOT, Row, extend, link, successor
from pghc.course.checking.chain_entries import (
    INSERT_ENTRY,
    NUMBERED_CHAIN,
    ROWS,
    columns_of,
    demand_entry,
    demand_usable_connection,
    describe_copy,
    describe_rows,
    entries_in,
    insert_entries,
    let_arrive,
    replace_entries,
    take_turns,
)
from pghc.course.checking.checker import Wrong, checker
from pghc.course.checking.faults import BusyServer, Interruption, Pacing
from pghc.course.checking.harness import CheckCase, RunningCall
from pghc.course.checking.inputs import REGIONS, smallest_first, some_chain
from pghc.course.checking.watched_clients import WatchedClient, clients_of
from pghc.lab.database import Database
from pghc.lab.lab import Lab
from pghc.lab.notebook.time_limits import ends_within, is_set_within

Wait = Callable[[Connection, int, float], str]
#: The entries that a region has, and those that may arrive next
_Arrivals = tuple[list[Row], list[Row]]

#: An entry that is late arrives after this time. It is longer than a fixed pause that a reader would try.
LATE_SECONDS = 2.2
#: The timeout for an entry that never arrives, and how much later a busy machine may report it.
TIMEOUT_SECONDS = 0.9
SLACK_SECONDS = 5.0
#: The timeout for an entry that does arrive.
_PATIENT_SECONDS = 30.0
#: On a busy server, one query takes the whole timeout. An answer that adds up its pauses as its clock makes many more.
_QUERY_SECONDS, _MOST_BUSY_QUERIES = 0.15, 12
#: An answer must pause this long at least once in so many queries. A busy machine only makes its pauses longer.
_SHORTEST_PAUSE, _QUERIES_PER_PAUSE = 0.0005, 10
#: "At once" is measured in the check's own rounds of a query and a pause, which a busy machine slows down as well.
_PROMPT_ROUNDS, _PAUSE_SECONDS = 60, 0.005
#: Other entries arrive at this interval while the answer waits.
_ARRIVAL_SECONDS = 0.1
_OTHERS_ARRIVE = "From now on, entries with higher numbers arrive one by one."

_SQL = {True: "true", False: "false", None: "NULL"}


@checker
def numbered_append(lab: Lab, answer: Callable[[Connection, KazooClient, str], int]) -> str:
    """Check that `answer` continues the chain with numbers from ZooKeeper."""
    label = "append(connection, zk, {!r})"

    def append(client: WatchedClient) -> int:
        return answer(client.open_connection(), client.zk, client.region)

    with lab.database(NUMBERED_CHAIN) as db, clients_of(db) as clients:
        turns = [*clients[2:], *clients[:2]]  # the last one is usually next to the leader, which saves time
        chain = take_turns(db, turns, label, append)
        overtaken = _Overtaken(db, turns[-1], label.format(turns[-1].region), partial(append, turns[-1]))
        chain.append(overtaken.by_late_entry(chain))
        overtaken.by_prompt_entry(chain)
        if turns[-1].zk.knows_only_counters:
            overtaken.by_many_entries(chain[-1].zk_id + 2)
    return (
        "Your writer takes its number from ZooKeeper, and then follows the last entry of its region. "
        "While the regions take turns, that makes a valid chain."
    )


@dataclass
class _Overtaken:
    """The cases of `numbered_append` in which another writer has taken the next number. Each raises `Wrong`."""

    db: Database
    client: WatchedClient
    label: str
    work: Callable[[], int]

    def by_late_entry(self, chain: list[Row]) -> Row:
        """The other writer's entry does not arrive. Returns the answer's entry."""
        other = self._take_number(chain)
        entry = self._entry(other.zk_id + 1, chain[-1])
        case = CheckCase(
            f"{describe_copy(self.client.region, chain)}. Another writer has taken number {other.zk_id}, "
            "and its entry is late",
            f"you get number {entry.zk_id} from ZooKeeper, and at once commit an entry that follows {chain[-1].zk_id}",
        )
        call = case.begin(self.client, self.label, self.work)
        if not ends_within(call.future, SLACK_SECONDS) or isinstance(call.future.exception(), TimeoutError):
            raise case.wrong(
                f"Your function has no result after {SLACK_SECONDS:g} s. It must not wait in this exercise."
            )
        self._finish(case, call, entry, chain)
        return entry

    def by_prompt_entry(self, chain: list[Row]) -> None:
        """The other writer's entry arrives right after the answer's first call."""
        other = self._take_number(chain)
        case = CheckCase(
            f"{describe_copy(self.client.region, chain)}. Another writer has taken number {other.zk_id}, "
            "and its entry arrives during your call",
            f"you take your number before you read the table, so that your entry follows entry {other.zk_id}",
        )
        call = case.begin(self.client, self.label, self.work, Interruption(at=1))
        observer = self.db[self.client.region]
        try:
            with observer.transaction():
                observer.execute("set local lock_timeout = '200ms'")
                observer.execute(INSERT_ENTRY, other)
        except psycopg.errors.LockNotAvailable:  # the answer has locked the table, so no entry can arrive
            case.finish(call)
            return
        case.note(f"Entry {other.zk_id} arrives.")
        self._finish(case, call, self._entry(other.zk_id + 1, other), [*chain, other])

    def by_many_entries(self, last_number: int) -> None:
        """Others take the numbers from ``last_number`` to 103. Most of their entries arrive, in any order."""
        self.client.zk.counters_ahead_by = 103 - last_number
        rows = [row for row in extend(None, REGIONS * 21) if row.zk_id not in (50, 100, 103, 104, 105)]
        replace_entries(self.db[self.client.region], rows[1::2] + rows[::2][::-1])
        case = CheckCase(
            f"{describe_copy(self.client.region, rows)}. They have arrived in another order, and some are missing",
            f"you get number 104 from ZooKeeper, and commit an entry that follows {rows[-1].zk_id}",
        )
        self._finish(case, case.begin(self.client, self.label, self.work), self._entry(104, rows[-1]), rows)

    def _take_number(self, chain: list[Row]) -> Row:
        """Take the next number for another writer, and return the entry that it will write."""
        self.client.zk.create("/numbers/n-", sequence=True, makepath=True)
        return successor(chain[-1], self.db.regions[0])

    def _entry(self, number: int, previous: Row) -> Row:
        return Row(number, self.client.region, link(number, self.client.region, previous.hash))

    def _finish(self, case: CheckCase, call: RunningCall, entry: Row, before: list[Row]) -> None:
        returned = case.finish(call)
        case.demand_no_transaction(self.client)
        demand_entry(case, entries_in(self.db[self.client.region]), entry, before, returned)


@checker
def wait_for(lab: Lab, answer: Wait) -> str:
    """Check that `answer` returns the hash of exactly that entry as soon as it is there, or raises `TimeoutError`."""
    far = lab.regions[0]
    here = lab.regions[-1]
    first, second, third, *later = extend(None, [far, far, far, *[here, far] * 100])
    with lab.database(NUMBERED_CHAIN) as db, clients_of(db, here, with_zookeeper=False) as [client]:
        waits = _Waits(db[here], client, answer, iter([]))
        waits.present(0, ROOT)
        waits.late(first, _ARRIVAL_SECONDS)
        db[here].execute(INSERT_ENTRY, second)
        for number, expected in [(0, ROOT), (2, second.hash), (1, first.hash)]:
            waits.present(number, expected)
        waits.missing_on_busy_server(3)
        waits.others = iter(later)
        waits.missing(3, TIMEOUT_SECONDS)
        waits.missing(3, 0)
        waits.late(third, LATE_SECONDS)
        client.reconnect()  # as for another database
        with_gaps = [row for row in extend(None, [here] * 100) if row.zk_id in (1, 9, 10, 100)]
        replace_entries(db[here], with_gaps[::-1])
        for row in with_gaps:
            waits.present(row.zk_id, row.hash)
    return "You wait for exactly that entry, and you give up with an error if it does not come."


def _slow_only_twice[**P](trial: Callable[P, Wrong | None]) -> Callable[P, None]:
    """Repeat a case that returns a complaint of slowness, because the machine may have stalled. Raise the second."""

    @wraps(trial)
    def confirm(*args: P.args, **kwargs: P.kwargs) -> None:
        if trial(*args, **kwargs) and (slow := trial(*args, **kwargs)):
            raise slow

    return confirm


@dataclass
class _Waits:
    """The cases of `wait_for`. Each raises `Wrong`. ``others``: the entries that arrive while the answer waits."""

    observer: Connection
    client: WatchedClient
    answer: Wait
    others: Iterator[Row]

    @_slow_only_twice
    def present(self, number: int, expected: str) -> Wrong | None:
        case, call = self._begin(number, 1.0, f"you return {expected!r} at once")
        is_prompt = self._ends_promptly(case, call)
        self._demand_result(case, call, expected)
        return None if is_prompt else case.wrong("Your result is right, but you have waited for it without need.")

    @_slow_only_twice
    def late(self, entry: Row, delay: float) -> Wrong | None:
        self.observer.execute("delete from chain where zk_id = %s", [entry.zk_id])
        expected = f"you wait for entry {entry.zk_id}, and return its hash {entry.hash!r} as soon as it arrives"
        case, call = self._begin(entry.zk_id, _PATIENT_SECONDS, expected)
        began = time.monotonic()
        if self._ends_within(case, call, delay):
            case.note(f"Only {time.monotonic() - began:.1f} s have passed.")
            raise case.wrong(f"{call.label} returned {case.finish(call)!r} before the entry arrived.")
        self.client.interruption = next_query = Interruption(at=1)
        next_query.resumed.set()
        is_set_within(next_query.reached, 1.0)  # a whole pause of the answer follows
        case.note(f"After {time.monotonic() - began:.1f} s, the check begins to insert entry {entry.zk_id}.")
        let_arrive(case, self.observer, entry)
        is_prompt = self._ends_promptly(case, call)
        self._demand_result(case, call, entry.hash)
        return None if is_prompt else case.wrong("Your result is right, but comes long after the entry has arrived.")

    @_slow_only_twice
    def missing(self, number: int, timeout: float) -> Wrong | None:
        began = time.monotonic()
        case, call = self._begin(number, timeout, _giving_up(number, timeout), pacing := Pacing())
        is_prompt = self._ends_within(case, call, timeout) or self._ends_promptly(case, call)
        self._demand_timeout(case, call)
        if (waited := time.monotonic() - began) < 0.8 * timeout:
            raise case.wrong(f"You gave up after only {waited:.1f} s.")
        pauses = [pause for pause in pacing.pauses if pause >= _SHORTEST_PAUSE]
        if len(pacing.pauses) > _QUERIES_PER_PAUSE * (len(pauses) + 1):
            what = f"You made {len(pacing.pauses):,} queries in {waited:.1f} s, which only keeps the server busy."
            raise case.wrong(what, "you pause between two queries, with `time.sleep(0.005)`")
        return None if is_prompt else case.wrong(f"You gave up only after {waited:.1f} s.")

    def missing_on_busy_server(self, number: int) -> None:
        earlier_calls = self.client.calls
        case, call = self._begin(number, _QUERY_SECONDS, _giving_up(number, _QUERY_SECONDS), BusyServer(_QUERY_SECONDS))
        ends_within(call.future, SLACK_SECONDS)
        if (queries := self.client.calls - earlier_calls) > _MOST_BUSY_QUERIES:
            raise case.wrong(
                f"After {queries - 1} queries, you still waited. The server was busy: each took {_QUERY_SECONDS} s. "
                "Only the clock, `time.monotonic()`, tells you how long you have waited."
            )
        self._demand_timeout(case, call)

    def _demand_result(self, case: CheckCase, call: RunningCall, expected: str) -> None:
        if (found := case.finish(call)) != expected:
            raise case.wrong(f"{call.label} returned {found!r}.")
        demand_usable_connection(case, self.client)

    def _demand_timeout(self, case: CheckCase, call: RunningCall) -> None:
        if not ends_within(call.future, SLACK_SECONDS):
            raise case.wrong(f"More than {SLACK_SECONDS:g} s after the timeout, you still waited.")
        if not isinstance(call.future.exception(), TimeoutError):
            raise case.wrong(f"{call.label} returned {case.finish(call)!r}, so its writer would break the chain.")
        self.client.interruption = None
        demand_usable_connection(case, self.client)

    def _ends_within(self, case: CheckCase, call: RunningCall, seconds: float) -> bool:
        deadline = time.monotonic() + seconds
        while (left := deadline - time.monotonic()) > 0:
            if ends_within(call.future, min(left, _ARRIVAL_SECONDS)):
                return True
            self._let_another_arrive(case)
        return False

    def _ends_promptly(self, case: CheckCase, call: RunningCall) -> bool:
        for round_number in range(1, _PROMPT_ROUNDS + 1):
            if ends_within(call.future, _PAUSE_SECONDS):
                return True
            self.observer.execute("select")
            if round_number % round(_ARRIVAL_SECONDS / _PAUSE_SECONDS) == 0:
                self._let_another_arrive(case)
        return False

    def _let_another_arrive(self, case: CheckCase) -> None:
        if entry := next(self.others, None):
            if all(step.text != _OTHERS_ARRIVE for step in case.steps):
                case.note(_OTHERS_ARRIVE)
            let_arrive(case, self.observer, entry)

    def _begin(
        self, number: int, timeout: float, expected: str, fault: Interruption | None = None
    ) -> tuple[CheckCase, RunningCall]:
        case = CheckCase(describe_copy(self.client.region, entries_in(self.observer)), expected)
        work = partial(self.answer, self.client.open_connection(), number, timeout)
        return case, case.begin(self.client, f"wait_for(connection, {number}, {timeout})", work, fault)


def _giving_up(number: int, timeout: float) -> str:
    return f"you raise TimeoutError after {timeout:g} s, because entry {number} never arrives"


@checker
def may_deliver(lab: Lab, condition: str) -> str:
    """Check that the SQL ``condition`` is true exactly if the entry ``new`` is first, or its predecessor is there."""
    if condition.rstrip().endswith(";"):
        raise Wrong("Leave out the final semicolon. The trigger puts your condition inside `if (...) then`.")
    function = f"""create function may_deliver(new chain) returns boolean language plpgsql
                   as $lesson$ begin return ({condition}\n); end $lesson$"""
    named = [(0, 1), (0, 2), (1, 2), (1, 3), (3, 4), (3, 6)]
    cases: list[_Arrivals] = []
    for origin, (length, number) in product(["eu-west", "us-east"], named):
        chain = list(extend(None, [*["us-east"] * (number - 1), origin]))
        cases.append((chain[:length], chain[-1:]))
    cases += smallest_first(_some_arrivals, (0, 1, 2, 5, 9, 10, 11, 99, 100), each=2)
    with lab.database(NUMBERED_CHAIN) as db:
        connection = db[lab.regions[0]]
        connection.execute("set statement_timeout = '10s'")
        try:
            connection.execute(function.encode())
            for there, arriving in cases:
                _try_condition(connection, there, arriving)
        except psycopg.Error as error:
            raise Wrong(f"Postgres refuses your condition: {error.diag.message_primary}") from error
    return "Your condition lets the first entry in at once, and a later one only if its predecessor is there."


def _some_arrivals(chance: Random, length: int) -> _Arrivals:
    """A chain without a gap, because the trigger allows no other, and its next entries."""
    chain = some_chain(chance, length + 12)
    there = chain[:length]
    return there, [*(successor(there[-1] if there else None, region) for region in REGIONS), *chain[length + 1 :]]


def _try_condition(connection: Connection, there: list[Row], arriving: list[Row]) -> None:
    """Raise `Wrong` unless the condition is right for each of the ``arriving`` entries, if it is the next to arrive."""
    with connection.transaction(force_rollback=True):
        insert_entries(connection, there)
        query = f"select may_deliver((n, region, hash)) from {ROWS} as new (n, region, hash)"  # noqa: S608  # a constant
        values = connection.execute(query, columns_of(arriving)).fetchall()
    for new, (found,) in zip(arriving, values, strict=True):
        expected = new.zk_id == len(there) + 1
        if bool(found) != expected:
            verb, state = ("hold it back", "there") if expected else ("let it in", "missing")
            because = f"entry {new.zk_id - 1} is {state}" if new.zk_id > 1 else "the first entry has no predecessor"
            raise Wrong(
                f"A region has {describe_rows(there)}, and entry {new.zk_id} arrives from {new.node_id}. "
                f"Your condition is {_SQL[found]}, so you {verb}.\nExpected: {_SQL[expected]}, because {because}."
            )
