"""The checks of lesson 08: filling the number of another writer, and a write that is fenced."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial

import psycopg
from kazoo.client import KazooClient

from pghc.cluster.connections import Connection
from pghc.core.chain import ROOT, Row, extend, link, successor
from pghc.course.checking.chain_entries import INSERT_ENTRY, insert_entries, mistake_in_append
from pghc.course.checking.checker import checker
from pghc.course.checking.faults import Interruption, pauses
from pghc.course.checking.harness import ANSWER_SECONDS, CheckCase, RunningCall
from pghc.course.checking.inputs import TEXTS
from pghc.course.checking.steps import CaseStep, brief
from pghc.course.checking.watched_clients import WatchedClient, clients_of
from pghc.lab.database import Database
from pghc.lab.lab import Lab
from pghc.lab.notebook.time_limits import ends_within
from pghc.lab.race import chain_of

Fill = Callable[[Mapping[str, Connection], KazooClient, str, int], object]
Write = Callable[[Connection, int, str], object]

_POLL_SECONDS = 0.02
#: An answer that makes more statements than this is asking for a lock again and again.
_POLLING_CALLS = 10
#: Each pause costs a round of replication.
_MOST_PAUSES = 8
#: The lesson's own table
_COMMENTS = "create table comment (author text primary key, body text)"
KEEP_OPEN = "Leave it open for the caller. `with connection:` closes it, and `with connection.transaction():` does not."
NOTICE = "create table notice (id int primary key, body text, token bigint); insert into notice values (1, '', 0)"
_WHAT_IT_SEES = (
    "A condition on the row itself would see its newest version, but an earlier query or a subquery keeps what it saw."
)
#: Makes a session wait before each change of the notice, while the check holds a lock named after that session
PAUSES = """
create function pause() returns trigger language plpgsql as $$
begin
    perform pg_advisory_xact_lock(pg_backend_pid());
    return null;
end $$;
create trigger pause before insert or update or delete on notice for each statement execute function pause();
"""
#: Keeps every version of the notice that has been committed
_HISTORY = """
create unlogged table history (body text, token bigint);
create function remember() returns trigger language plpgsql as $$
begin
    insert into history values (new.body, new.token);
    return null;
end $$;
create trigger remember after insert or update on notice for each row execute function remember();
"""
#: A successor gets only a moment to pass a paused write, because it may wait for a lock.
_SUCCESSOR_SECONDS = 1.0
#: A dying owner keeps its transaction open for so long, which outlasts a short `lock_timeout`.
_DYING_SECONDS = 2.5
#: The tokens after the races. They gain a digit, repeat, and fall behind by one or by many.
_HIGH_TOKENS = (999, 1000, 999, 1000, 1001, 2, 9999, 10_000, 9999, 0, 100_000, 99_999, 2_000_000_000, 1_999_999_999)


@checker
def filling(lab: Lab, fill: Fill) -> str:
    """Check that ``fill`` lets the chain continue, whether the owner of the number is dead, slow or about to commit."""
    with lab.database(_COMMENTS) as db, clients_of(db) as clients:
        gaps = _Gaps(db, clients, fill)
        for filler, owner in zip(clients[:-1], db.regions[1:], strict=True):
            with db.hold(target=owner):
                case = gaps.fill_for_late_owner(filler, owner, f"stalls. Replication to {owner} lags")
            gaps.demand_one_more_entry(case)
        first, last = db.regions[0], db.regions[-1]
        with db.hold():
            case = gaps.fill_for_late_owner(clients[-1], first, "stalls. All replication lags")
        gaps.demand_one_more_entry(case)
        gaps.owner_commits_during_the_insert(clients[0], last)
        gaps.demand_one_more_entry(gaps.fill_for_late_owner(clients[0], first, "stalls in the filler's own region"))
        gaps.owner_has_committed(clients[0], last)
        for pause in pauses(_MOST_PAUSES):
            gaps.owner_wakes_during_a_pause(clients[0], last, pause)
        gaps.owner_dies_during_the_insert(clients[1], first)
        gaps.several_are_silent()
    return "A dead owner stops no region, a late owner is refused, and an owner that was faster keeps its entry."


class _Gaps:
    """The cases of the check of ``fill``. Each gives the next number to an owner, and raises `Wrong`."""

    def __init__(self, db: Database, clients: list[WatchedClient], fill: Fill) -> None:
        self._db = db
        self._clients = clients
        self._fill = fill
        self._primaries = {client.region: client.connection for client in clients}
        self._chain: list[Row] = []
        self._comments: set[tuple[str, str]] = set()  # committed by owners
        for client in clients:
            client.sql_prefix = f"primaries[{client.region!r}]."

    def fill_for_late_owner(self, filler: WatchedClient, owner: str, situation: str) -> CheckCase:
        """The owner tries to write only after the function has returned. Call `demand_one_more_entry` next."""
        return self._fill_before_owner(filler, self._take_number(filler, owner), situation)

    def _fill_before_owner(self, filler: WatchedClient, entry: Row, situation: str) -> CheckCase:
        case = _case_of(entry, situation)
        self._finish(case, self._begin(case, filler, entry))
        if all(chain_of(self._db, region) == self._chain for region in self._db.regions):
            raise case.wrong(f"No primary has entry {entry.zk_id} afterwards.")
        if self._owner_commits(entry):
            case.note(f"The owner inserts {tuple(entry)} in {entry.node_id}, and commits.")
            raise case.wrong("The owner wakes up and commits, too, because its primary lacks your entry.")
        return case

    def owner_commits_during_the_insert(self, filler: WatchedClient, owner: str) -> None:
        entry = self._take_number(filler, owner)
        case = _case_of(entry, "has inserted its entry. It commits while you fill the number")
        with self._db[owner].transaction():
            comment = self._insert(entry)
            case.note(f"The owner inserts {tuple(entry)} in {owner}. No query sees that before it commits.")
            call = self._begin(case, filler, entry)
            _wait_until_blocked(self._db[owner], self._clients[self._db.regions.index(owner)], call)
            _continue_later(case, call, "The owner commits.")
        self._comments.add(comment)
        self._finish(case, call)
        self._demand_entries(case, [entry])

    def owner_dies_during_the_insert(self, filler: WatchedClient, owner: str) -> None:
        entry = self._take_number(filler, owner)
        case = _case_of(entry, "has inserted its entry. It dies while you fill the number")
        with self._db[owner].transaction(force_rollback=True):
            self._insert(entry)
            case.note(f"The owner inserts {tuple(entry)} in {owner}. No query sees that before it commits.")
            call = self._begin(case, filler, entry)
            ends_within(call.future, _DYING_SECONDS)
            _continue_later(case, call, "The owner dies, and Postgres rolls its transaction back.")
        self._finish(case, call)
        self.demand_one_more_entry(case)

    def several_are_silent(self) -> None:
        """In a long chain, the numbers 100 to 103 are taken. Two writers fill the first, and then the second."""
        regions = self._db.regions
        authors = [regions[number % len(regions)] for number in range(len(self._chain) + 1, 100)]
        owners = [regions[1], regions[-1], regions[0], regions[0]]
        with self._db.zookeeper(regions[0]).transaction() as transaction:
            for owner in authors + owners:
                transaction.create("/numbers/n-", owner.encode(), sequence=True)
        for region in regions[1:]:
            self._db.zookeeper(region).sync("/")
        written = list(extend(self._chain[-1], authors))
        insert_entries(self._db[regions[0]], written)
        self._chain += written
        self._db.settle()
        for owner in owners[:2]:
            entry = successor(self._chain[-1], owner)
            first, second = [client for client in self._clients if client.region != owner][:2]
            with self._db.hold(target=owner), self._db.hold(source=owner):
                case = self._fill_before_owner(first, entry, "stalls. The numbers up to 103 are taken, too")
                case.note("Another writer has waited too long, too.")
                self._finish(case, self._begin(case, second, entry))
            self.demand_one_more_entry(case)

    def owner_has_committed(self, filler: WatchedClient, owner: str) -> None:
        entry = self._take_number(filler, owner)
        case = _case_of(entry, "commits just before you begin")
        committed = self._overtake(case, filler, entry)
        self._finish(case, self._begin(case, filler, entry))
        self._demand_entries(case, committed)

    def owner_wakes_during_a_pause(self, filler: WatchedClient, owner: str, pause: Interruption) -> None:
        entry = self._take_number(filler, owner)
        case = _case_of(entry, "tries to write while your function is paused")
        call = self._begin(case, filler, entry, pause)
        committed = self._overtake(case, filler, entry) if call.is_interrupted else []
        self._finish(case, call)
        if committed:
            self._demand_entries(case, committed)
        else:
            self.demand_one_more_entry(case)

    def demand_one_more_entry(self, case: CheckCase) -> None:
        """Raise `Wrong` unless all regions get one more entry, which may name any region."""
        chain = self._settled_chain(case)
        last = self._chain[-1] if self._chain else Row(0, "", ROOT)
        named = chain[-1].node_id if chain else ""
        if mistake := mistake_in_append(
            chain, Row(last.zk_id + 1, named, link(last.zk_id + 1, named, last.hash)), self._chain
        ):
            raise case.wrong(mistake, f"one entry {last.zk_id + 1}, which links to the hash {last.hash!r}")
        self._chain = chain

    def _demand_entries(self, case: CheckCase, committed: list[Row]) -> None:
        """Raise `Wrong` unless the chain has grown by exactly the entries that the owner has ``committed``."""
        chain = self._settled_chain(case)
        if chain != self._chain + committed:
            theirs, found = _listed(committed), _listed(chain[len(self._chain) :])
            happened = f"The owner has committed {theirs}, but the chain now ends with {found}."
            raise case.wrong(happened, "you add no entry and change none, because the next one may link to it")
        self._chain = chain

    def _settled_chain(self, case: CheckCase) -> list[Row]:
        if not (arrival := self._db.settle()):
            raise case.wrong(f"After your function, replication has stopped: {arrival}")
        return chain_of(self._db, self._db.regions[0])

    def _take_number(self, filler: WatchedClient, owner: str) -> Row:
        """Give ``owner`` the next number, and return the entry that it would write."""
        self._create_znode(filler, owner)
        return successor(self._chain[-1] if self._chain else None, owner)

    def _create_znode(self, filler: WatchedClient, owner: str) -> None:
        """Create it through the filler's server, which then knows it, as it does once a filler has its own number."""
        self._db.zookeeper(filler.region).create("/numbers/n-", owner.encode(), sequence=True, makepath=True)

    def _overtake(self, case: CheckCase, filler: WatchedClient, entry: Row) -> list[Row]:
        """Let the owner commit its entry and the next one, and return both once they are everywhere, or else none."""
        if not self._owner_commits(entry):
            case.note(f"The owner cannot insert entry {entry.zk_id}, and gives up.")
            return []
        self._create_znode(filler, entry.node_id)
        following = successor(entry, entry.node_id)
        self._comments.add(self._insert(following))
        self._db.settle()
        case.note(f"The owner commits {_listed([entry, following])}. Both entries reach all regions.")
        return [entry, following]

    def _owner_commits(self, entry: Row) -> bool:
        """Whether the owner's transaction commits. It gives up if the paused function holds a lock."""
        connection = self._db[entry.node_id]
        try:
            with connection.transaction():
                connection.execute("set local lock_timeout = '100ms'")
                comment = self._insert(entry)
        except psycopg.errors.UniqueViolation, psycopg.errors.LockNotAvailable:
            return False
        self._comments.add(comment)
        return True

    def _insert(self, entry: Row) -> tuple[str, str]:
        """Insert the entry with a comment at the owner's primary, as the lesson does. Returns the comment."""
        connection, comment = self._db[entry.node_id], (f"the owner of {entry.zk_id}", "Hello")
        with connection.transaction():
            connection.execute(INSERT_ENTRY, entry)
            connection.execute("insert into comment values (%s, %s)", comment)
        return comment

    def _begin(
        self, case: CheckCase, filler: WatchedClient, entry: Row, pause: Interruption | None = None
    ) -> RunningCall:
        for client in self._clients:  # the function uses the connections of all
            client.interruption = pause
        work = partial(self._fill, self._primaries, filler.zk, filler.region, entry.zk_id)
        label = f"fill(primaries, zk, {filler.region!r}, {entry.zk_id})"
        return case.begin(filler, label, work, pause, also=self._clients)

    def _finish(self, case: CheckCase, call: RunningCall) -> None:
        """End the call, and raise `Wrong` if it has stored a comment."""
        _finish(case, call, self._clients)
        for region in self._db.regions:
            if invented := set(self._db[region].execute("select author, body from comment")) - self._comments:
                happened = f"Your function has stored the comment {invented.pop()} in {region}."
                raise case.wrong(happened, "a filled entry carries no comment, so you insert only the row of `chain`")


def _case_of(entry: Row, situation: str) -> CheckCase:
    expected = f"you return, and one entry {entry.zk_id} commits: either yours or the owner's"
    return CheckCase(f"{entry.node_id} owns number {entry.zk_id}, and {situation}", expected)


def _listed(entries: Iterable[Row]) -> str:
    return " and ".join(str(tuple(entry)) for entry in entries) or "the entry before"


def _continue_later(case: CheckCase, call: RunningCall, event: str) -> None:
    """Note the ``event`` for which a call waits. Its waiting statement is listed again after it, with the result."""
    own = [step for step in case.steps if step.within and step.within.who == call.client.name]
    case.note(event)
    if own and not call.future.done():
        waiting = own[-1]  # its text changes when the statement returns
        case.steps[case.steps.index(waiting)] = CaseStep(waiting.text, waiting.within)
        case.steps.append(waiting)


@checker
def fenced_write(lab: Lab, write: Write) -> str:
    """Check that ``write`` refuses a token that is older than the newest one that has written, also in a race."""
    region = lab.regions[0]
    with (
        lab.database(f"{NOTICE}; {PAUSES}; {_HISTORY}") as db,
        clients_of(db, region, region, with_zookeeper=False) as clients,
    ):
        observer = db[region]
        in_turn = _WritesInTurn(observer, clients, write)
        for step, token in enumerate([0, 1, 1, 5, 3, 4, 5, 12, 9]):
            case = in_turn.write(token, f"write {step}")
        if observer.execute("select token from notice").fetchall() == [(0,)]:
            raise case.wrong("The column token is still 0.", "it holds the token, because holders share no variable")
        _check_overtaken_write(observer, clients, write, slow=15, quick=20)
        _check_overtaken_write(observer, clients, write, slow=30, quick=25)
        for pause in pauses(_MOST_PAUSES):
            _check_paused_write(observer, clients, write, pause, slow=100 * pause.at, quick=100 * pause.at + 1)
        for pause in pauses(_MOST_PAUSES):
            _check_paused_write(observer, clients, write, pause, slow=901 + 2 * pause.at, quick=900 + 2 * pause.at)
        _check_locked_row(observer, clients[0], write, older=950, newer=951)
        in_turn = _WritesInTurn(observer, clients, write, accepted=[951], body="by 951")
        for text in TEXTS:
            in_turn.write(951, text)
        for token in _HIGH_TOKENS:
            in_turn.write(token, "the same words")
        in_turn.follow_other_process(max(_HIGH_TOKENS) + 2)
    return "A holder can write many times. Once its successor has written, its writes change nothing."


@dataclass
class _WritesInTurn:
    """Writes that do not overlap, on alternating connections. ``accepted``: the tokens that have written."""

    observer: Connection
    clients: list[WatchedClient]
    answer: Write
    accepted: list[int] = field(default_factory=list)
    body: str = ""
    steps: list[CaseStep] = field(default_factory=list)

    def write(self, token: int, text: str) -> CheckCase:
        situation = f"a write with token {token} follows writes with the tokens {self.accepted[-5:]}"
        allowed = token >= max(self.accepted, default=0)
        if allowed:
            self.accepted.append(token)
            self.body = text
        case = CheckCase(situation, f"you return {allowed}, and the body is {brief(self.body)}")
        case.steps = self.steps
        self.observer.execute("delete from history")
        before = _notice(self.observer)
        self.clients = self.clients[::-1]
        found = _finish(case, _begin_write(case, self.clients[0], self.answer, token, text))
        _demand_outcome(self.observer, case, token, found, allowed, self.body)
        if not allowed and (changed := set(self.observer.execute("table history")).difference(before)):
            happened = f"You refuse token {token}, but you have committed the body and token {changed.pop()}."
            raise case.wrong(happened, "a write that is refused changes nothing")
        return case

    def follow_other_process(self, token: int) -> None:
        """A holder that shares no Python variable with the answer writes, and then its predecessor."""
        self.body = f"by {token}"
        self.observer.execute("update notice set body = %s, token = %s", [self.body, token])
        self.accepted.append(token)
        self.steps.append(CaseStep(f"A holder in another process writes with the token {token}."))
        self.write(token - 1, "too late")


def _check_locked_row(observer: Connection, client: WatchedClient, write: Write, older: int, newer: int) -> None:
    """The predecessor has changed the row, and commits only after its successor has begun."""
    case = CheckCase(
        f"token {newer} writes while the update with token {older} has not committed yet",
        f"you return True, and the body is 'by {newer}'",
    )
    with observer.transaction():
        observer.execute("update notice set body = %s, token = %s", [f"by {older}", older])
        call = _begin_write(case, client, write, newer, f"by {newer}")
        _wait_until_blocked(observer, client, call)
        _continue_later(case, call, f"The update with token {older} commits.")
    _demand_outcome(observer, case, newer, _finish(case, call), True, f"by {newer}")


def _check_overtaken_write(
    observer: Connection, clients: list[WatchedClient], write: Write, slow: int, quick: int
) -> None:
    """The write with the token ``slow`` is paused before it changes the table. The other one may pass it, or wait."""
    older, newer = sorted([slow, quick])
    situation = f"token {quick} writes while the update with token {slow} is stalled"
    case = CheckCase(situation, f"the body is 'by {newer}' in the end, and each write returns whether it was stored")
    rows = _notice(observer)  # later, the answer may have locked the table
    with observer.transaction():
        observer.execute("select pg_advisory_xact_lock(%s)", [clients[0].connection.info.backend_pid])
        paused = _begin_write(case, clients[0], write, slow, f"by {slow}")
        _wait_until_blocked(observer, clients[0], paused)
        if not paused.future.done():
            case.note(f"That statement has begun, and stalls before it changes the row. So far it has seen {rows}.")
        passing = _begin_write(case, clients[1], write, quick, f"by {quick}")
        if not _wait_until_blocked(observer, clients[1], passing):
            raise case.wrong(f"Token {quick} waits, but not for a lock in Postgres, which is all that holders share.")
        overtook = passing.future.done()
        if overtook:
            _finish(case, passing)
        _continue_later(case, paused, f"The statement with token {slow} continues. {_WHAT_IT_SEES}")
    returned = {slow: _finish(case, paused), quick: _finish(case, passing)}
    _demand_outcome(observer, case, newer, returned[newer], True, f"by {newer}")
    if overtook and slow == older and returned[older]:
        raise case.wrong(f"The write with token {older} changed nothing, but you return {returned[older]!r} for it.")


def _check_paused_write(
    observer: Connection, clients: list[WatchedClient], write: Write, pause: Interruption, slow: int, quick: int
) -> None:
    """The write with the token ``slow`` is paused after one of its statements, and the other one writes meanwhile."""
    older, newer = sorted([slow, quick])
    situation = f"token {quick} writes while token {slow} is paused between two statements, or after its last"
    case = CheckCase(situation, f"the body is 'by {newer}' in the end, and each write returns whether it was stored")
    paused = _begin_write(case, clients[0], write, slow, f"by {slow}", pause)
    passing = _begin_write(case, clients[1], write, quick, f"by {quick}")
    ends_within(passing.future, _SUCCESSOR_SECONDS)
    returned = {slow: _finish(case, paused), quick: _finish(case, passing)}
    _demand_outcome(observer, case, newer, returned[newer], True, f"by {newer}")
    was_stored = observer.execute("select true from history where body = %s", [f"by {older}"]).fetchone() is not None
    if returned[older] != was_stored:
        effect = "stored its body" if was_stored else "changed nothing"
        raise case.wrong(f"The write with token {older} {effect}, but you return {returned[older]!r} for it.")


def _notice(observer: Connection) -> list[tuple[str, int]]:
    return observer.execute("select body, token from notice").fetchall()


def _begin_write(
    case: CheckCase, client: WatchedClient, write: Write, token: int, body: str, pause: Interruption | None = None
) -> RunningCall:
    work = partial(write, client.connection, token, body)
    return case.begin(client, f"fenced_write(connection, {token}, {brief(body)})", work, pause)


def _demand_outcome(
    connection: Connection, case: CheckCase, token: int, found: object, allowed: bool, body: str
) -> None:
    """Raise `Wrong` unless the write's result matches ``allowed``, and the notice has this ``body``."""
    rows = _notice(connection)
    if found != allowed or [text for text, _ in rows] != [body]:
        raise case.wrong(f"For token {token} you return {found!r}, and the table's body and token are {brief(rows)}.")


def _wait_until_blocked(holder: Connection, waiter: WatchedClient, call: RunningCall) -> bool:
    """Wait until the reader's call waits for a lock, keeps asking for it, or has ended. False after the time limit."""
    earlier_calls = waiter.calls
    for _ in range(round(ANSWER_SECONDS / _POLL_SECONDS)):
        if ends_within(call.future, _POLL_SECONDS):
            break
        blockers = holder.execute("select unnest(pg_blocking_pids(%s))", [waiter.connection.info.backend_pid])
        if blockers.fetchone() or waiter.calls - earlier_calls > _POLLING_CALLS:
            return True
    return call.future.done()


def _finish(case: CheckCase, call: RunningCall, also: Iterable[WatchedClient] = ()) -> object:
    """The call's result. Raises `Wrong` if it has closed a connection, or left a transaction open."""
    result = case.finish(call)
    for client in (call.client, *also):
        if client.connection.closed and not client.connection.broken:
            raise case.wrong(f"Your function has closed a connection. {KEEP_OPEN}")
        case.demand_no_transaction(client)
    return result
