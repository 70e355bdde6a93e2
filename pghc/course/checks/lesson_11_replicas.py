"""The check of lesson 11: the reader's choice of a server, on real replicas of which one lags."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any

import psycopg

from pghc.cluster.connections import Connection, value
from pghc.course.checking.checker import checker
from pghc.course.checking.harness import CheckCase
from pghc.course.checking.watched_clients import WatchedClient, clients_of
from pghc.lab.database import Database
from pghc.lab.lab import Lab
from pghc.lab.losses import wait_for_replicas
from pghc.topology import View

Read = Callable[[Callable[[Connection], list[str]], list[Connection], Connection, str], Any]

#: The lesson's tables
SCHEMA = "create table comment (id serial primary key, body text); create table visit (page text primary key)"
_REPLAYED = "select pg_last_wal_replay_lsn()"
_POSITION_FUNCTIONS = (
    "pg_last_wal_replay_lsn",
    "pg_last_wal_receive_lsn",
    "pg_current_wal_lsn",
    "pg_current_wal_flush_lsn",
    "pg_current_wal_insert_lsn",
)
#: Just before this position, the first half had one digit less, and the second half six more.
_LATER_POSITION = "10/10"
_GOAL = "the page of the first server that has reached seen, and a position of that server that covers the page"


@checker
def replica_read(lab: Lab, read: Read) -> str:
    """Check that `read` uses the first replica that has reached a position, and returns one that covers its page."""
    view = lab.view(lab.regions[0])
    replicas = [name for name in lab.topology.region(view.region).databases if name != view.primary()][:2]
    with (
        lab.database(SCHEMA) as db,
        clients_of(db, view.primary(), *replicas, replicas[0], with_zookeeper=False) as clients,
    ):
        primary, lagging, fresh, also_lagging = clients
        primary.name = "Alice's client"  # in the steps. Each `region` here is a server
        board = _Board(db, view, replicas)
        board.post()
        cases: list[_ReadCase] = []

        def expect(server: WatchedClient, offered: Sequence[WatchedClient], seen: str, situation: str) -> None:
            cases.append(_ReadCase(situation, board, offered, primary, seen))
            cases[-1].judge(read, server)

        with db.connect(lagging.region) as report, report.transaction():  # Postgres cancels it after 30 s
            report.execute("select from visit")
            db[primary.region].execute("truncate visit")  # replay waits here until the report ends
            board.replaying = [fresh.region]
            written = board.post()
            expect(fresh, [lagging, fresh], written, "the first replica lags, and the second has reached seen")
            expect(primary, [lagging], written, "the only replica lags")
            expect(lagging, [lagging, fresh], "0/0", "the client has seen nothing yet")
            expect(lagging, [lagging], board.position_of(lagging.region), "the replica is exactly at seen")
            early = board.shorter_position(fresh.region)
            expect(fresh, [fresh], early, "the replica has passed seen, which has fewer digits than its position")
            expect(fresh, [lagging, also_lagging, fresh], written, "only the third replica has reached seen")
            expect(fresh, [lagging, fresh, also_lagging], written, "only the middle replica has reached seen")
            expect(primary, [lagging, also_lagging], written, "both replicas lag")
            # An answer that names the schema of Postgres' functions would not see the later positions
            if not any("pg_catalog" in step.text.lower() for case in cases for step in case.steps):
                with board.later(written, [client.connection for client in clients]):
                    before = board.position_of(lagging.region)
                    halves = "the log has grown long, and two positions differ in both halves"
                    expect(fresh, [lagging, fresh], _LATER_POSITION, halves)
                    expect(primary, [lagging], _LATER_POSITION, halves)
                    expect(fresh, [fresh, lagging], before, halves)
                    expect(primary, [], before, halves)
        expect(fresh, [fresh, lagging], "0/0", "the client has seen nothing yet, and prefers the other replica")
        expect(primary, [], written, "there is no replica")
        board.page_query = "select body from comment where body like '%dog%'"
        expect(fresh, [fresh, lagging], written, "the page is empty")
    return (
        "Your read chooses the first server that has reached seen, and returns a position that covers seen and the "
        "page. If it chooses a replica, it does not use the connection to the primary."
    )


class _Board:
    """The check's own access to the servers. ``replaying``: the replicas for which a post waits."""

    def __init__(self, db: Database, view: View, replaying: list[str]) -> None:
        self.replaying = replaying
        self.page_query = "select body from comment order by id"
        self.positions: dict[str, str] = {}  # by the body of each comment
        self._db = db
        self._view = view
        self._primary = view.primary()
        self._servers = [self._primary, *replaying]
        db[self._primary].execute("create schema later")
        for name in _POSITION_FUNCTIONS:
            moved = f"pg_catalog.{name}() + current_setting('later.bytes')::numeric"
            db[self._primary].execute(f"create function later.{name}() returns pg_lsn return {moved}".encode())

    def post(self) -> str:
        """Post a comment, and return its position."""
        body = f"comment {len(self.positions) + 1}"
        primary = self._db[self._primary]
        primary.execute("insert into comment (body) values (%s)", [body])
        self.positions[body] = str(value(primary, "select pg_current_wal_flush_lsn()"))
        wait_for_replicas(self._view, self.replaying)
        return self.positions[body]

    @contextmanager
    def later(self, position: str, connections: list[Connection]) -> Iterator[None]:
        """In the block, all servers report ``position`` as `_LATER_POSITION`, and all others moved just as far.

        A real log would need 64 GB to get there. So functions of the same names come first in the search path.
        """
        shift = value(self._db[self._primary], "select %s::pg_lsn - %s::pg_lsn", _LATER_POSITION, position)
        connections = [*connections, *(self._db[server] for server in self._servers)]
        for connection in connections:
            connection.execute(f"set later.bytes = {shift}; set search_path = later, pg_catalog, public".encode())
        yield
        for connection in connections:
            connection.execute("reset search_path")

    def position_of(self, server: str) -> str:
        query = "select pg_current_wal_insert_lsn()" if server == self._primary else _REPLAYED
        return str(value(self._db[server], query))

    def shorter_position(self, replica: str) -> str:
        """A position that the replica has passed, although as a string it comes after the replica's own."""
        while not (shorter := _earlier_but_greater_as_text(self.position_of(replica))):
            self.post()
        return shorter

    def is_at_least(self, position: object, other: object) -> bool:
        """Whether the LSN ``position`` is at or after ``other``. Raises `psycopg.DataError` for what is not an LSN."""
        return bool(value(self._db[self._primary], "select %s::pg_lsn >= %s::pg_lsn", str(position), str(other)))


def _earlier_but_greater_as_text(position: str) -> str | None:
    """The last position with one digit less. None if the log is within 4 kB of gaining a digit, or of a new half."""
    high, _, low = position.partition("/")
    digits = low.lstrip("0")
    if set(digits[:-3]) <= {"F"}:
        return None
    return f"{high}/{'F' * (len(digits) - 1)}"


class _ReadCase(CheckCase):
    """One call of the reader's function. A comment is posted just before it reads its page."""

    def __init__(
        self, situation: str, board: _Board, replicas: Sequence[WatchedClient], primary: WatchedClient, seen: str
    ) -> None:
        super().__init__(situation, _GOAL)
        self._board = board
        self._replicas = replicas
        self._primary = primary
        self._seen = seen
        self._names = {each.connection: f"replicas[{place}]" for place, each in enumerate(replicas)}
        self._names[primary.connection] = "primary"
        self._pages: list[tuple[Connection, list[str]]] = []

    def judge(self, read: Read, server: WatchedClient) -> None:
        """Raise `Wrong` unless the function reads from ``server`` alone, and returns a fitting position."""
        calls_before = self._primary.calls
        answer = self._call(read)
        if len(self._pages) != 1:
            raise self.wrong(f"You call page {len(self._pages)} times.", "you choose a server, and call page once")
        [(used, bodies)] = self._pages
        if used is not server.connection:
            chosen = self._names.get(used, "a connection that is not among your arguments")
            raise self.wrong(f"You read from {chosen}, but it should be {self._names[server.connection]}.")
        if not isinstance(answer, tuple | list) or len(answer) != 2 or answer[0] != bodies:
            raise self.wrong(f"You return {answer!r}.", "a pair of the page and a position")
        if server is not self._primary and self._primary.calls > calls_before:
            expected = "a read from a replica sends no query to the primary, which may be far away or cut off"
            raise self.wrong("You read from a replica, but you also query the primary.", expected)
        self._judge_position(answer[1], server, bodies)

    def _call(self, read: Read) -> object:
        clients = [*self._replicas, self._primary]
        for client in clients:
            name = self._names[client.connection]
            client.sql_prefix = f"{name}."
            self.note(f"{name} is {client.region}, at position {self._board.position_of(client.region)}.")
        replicas = [each.connection for each in self._replicas]
        label = f"read(page, replicas, primary, {self._seen!r})"
        work = partial(read, self._page, replicas, self._primary.connection, self._seen)
        answer = self.finish(self.begin(self._primary, label, work, also=self._replicas))
        for client in clients:
            self.demand_no_transaction(client)
        return answer

    def _page(self, server: Connection) -> list[str]:
        """The function ``page`` that the reader gets."""
        position = self._board.post()
        self._primary.note(f"calls page. Just before it reads, another client posts a comment at {position}")
        bodies = [body for (body,) in server.execute(self._board.page_query)]
        self._pages.append((server, list(bodies)))
        return bodies

    def _judge_position(self, position: object, server: WatchedClient, bodies: list[str]) -> None:
        try:
            covers_seen = self._board.is_at_least(position, self._seen)
        except psycopg.DataError:
            raise self.wrong(f"You return the position {position!r}, which is not an LSN such as '0/1AF0'.") from None
        if bodies and not self._board.is_at_least(position, newest := self._board.positions[bodies[-1]]):
            raise self.wrong(
                f"You return the position {position}, but your page has {bodies[-1]!r}, which was posted at {newest}. "
                "So the next read may show less."
            )
        if not covers_seen:
            raise self.wrong(f"You return the position {position}, which is before seen. The next read may show less.")
        reached = self._board.position_of(server.region)
        if not self._board.is_at_least(reached, position):
            raise self.wrong(
                f"You return the position {position}, but {self._names[server.connection]} has only reached {reached}. "
                "So the client could not read there again, although it has seen nothing newer."
            )
