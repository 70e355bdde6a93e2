"""The second check of lesson 17: the reader's read, among slow writes and other reads, in many schedules.

A schedule is a list of steps, and says which servers each message reaches. A read runs further steps while it waits for
a quorum, so writes and other reads overlap it without any thread.
"""

import math
import threading
from bdb import BdbQuit
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import count
from random import Random
from typing import Any, NamedTuple

from psycopg import sql

from pghc.cluster.connections import Connection
from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Wrong, checker
from pghc.course.checking.steps import CaseStep, counterexample
from pghc.errors import raised
from pghc.lab.lab import Lab
from pghc.lab.linearizability import Call, explanation, linearization
lazy from pghc.lab.plots.histories import histories

REGIONS = ("us-east", "eu-west", "ap-south")
SCHEDULES = 10_000
#: The first ones begin with an empty register, and have plain values.
TIDY = 8000
STEPS = 14
#: Only so many schedules delay the statements of other threads, because an answer may also wait for its thread.
WITH_DELAY = 20


@checker
def quorum_read(lab: Lab, read: Read) -> str:
    """Check that ``read`` returns in every schedule, and leaves a linearizable history."""
    chance = Random(17)  # noqa: S311 (no secret)
    with lab.database() as db:
        servers = _RegisterCopies(db[db.regions[0]], REGIONS)
        for number in range(1, SCHEDULES + 1):
            new_case(f"schedule {number:,} of {SCHEDULES:,}")
            make = _random_schedule if number <= TIDY else _untidy_schedule
            schedule = make(chance, REGIONS, STEPS)
            run = (
                _RegisterRun(servers, read, schedule)
                if number <= WITH_DELAY
                else _RegisterRun(servers, read, schedule, delay=0)
            )
            if failure := run.play():
                raise _shrink_failure(servers, read, schedule, _wrong(failure, run))
    return (
        f"In {SCHEDULES:,} schedules of slow and lost messages, every read returned, and every history is linearizable."
    )


def _shrink_failure(servers: _RegisterCopies, read: Read, schedule: list[_RegisterStep], first: Wrong) -> Wrong:
    """The failure of the schedule without its needless steps. ``first``: for an answer that fails only by chance."""
    place = 0
    while place < len(schedule):
        shorter = schedule[:place] + schedule[place + 1 :]
        if _RegisterRun(servers, read, shorter).play():
            schedule, place = shorter, 0
        else:
            place += 1
    new_case()
    run = _RegisterRun(servers, read, schedule)
    failure = run.play()
    return _wrong(failure, run) if failure else first


def _wrong(failure: str, run: _RegisterRun) -> Wrong:
    """The error for a failed run, with its steps, and with a figure if its history is wrong."""
    wrong = counterexample(failure, "each read returns, and the history is linearizable", map(CaseStep, run.sentences))
    wrong.picture = histories({"The calls of this run": run.history}) if run.history_is_wrong else None
    wrong.__cause__ = run.exception  # for %debug
    return wrong


# Schedules

Row = tuple[Any, ...]
Read = Callable[[Callable[..., list[Row | None]]], object]

#: Neither list follows the alphabet, so only the timestamp tells the newest value.
WRITERS = ("Dan", "Alice", "O'Neil", "Aaron")
VALUES = ("tea", "coffee", "water")
UNTIDY_VALUES = ("", "Ann's 5 % tea", "None")
#: A past ends with one of these counters, so that the next ones gain a digit.
PAST_COUNTERS = (8, 98)
READERS = ("Bob", "Carol", "Frank", "Grace", "Heidi", "Ivan")
MOST_STATEMENTS = 12


class _RegisterStep(NamedTuple):
    """One step of a schedule, which begins or continues a write or a read.

    ``servers``: the two answering servers, in the order of their answers. The third server is slow.

    write    a write begins: it asks both servers for their timestamps, and ``value`` reaches the first
    past     earlier writes have ended, and both servers hold the last one, with ``value`` and ``counter``
    arrive   the oldest write that has not ended reaches one more server, the first if possible
    read     a read begins, and both servers answer its first statement
    answer   both servers answer the next statement of the read that began last
    """

    kind: str
    servers: tuple[str, str]
    value: str
    counter: int = 0


def _untidy_schedule(chance: Random, regions: Sequence[str], length: int) -> list[_RegisterStep]:
    """A schedule with a past, and with values that are easily taken for SQL or for no value."""
    first, *steps = _random_schedule(chance, regions, 1 + length, UNTIDY_VALUES)
    return [first._replace(kind="past", counter=chance.choice(PAST_COUNTERS)), *steps]


def _random_schedule(
    chance: Random, regions: Sequence[str], length: int, values: Sequence[str] = VALUES
) -> list[_RegisterStep]:
    steps = []
    for _ in range(length):
        kind = chance.choice(["write", "write", "arrive", "arrive", "read", "read", "answer"])
        one, other = chance.sample(regions, 2)
        steps.append(_RegisterStep(kind, (one, other), chance.choice(values)))
    return steps


@dataclass
class _PendingWrite:
    """A write that has not yet reached two servers. ``index``: its place in the history."""

    row: Row
    index: int
    reached: list[str] = field(default_factory=list)


@dataclass
class _PendingRead:
    client: str
    servers: tuple[str, str]
    statements: int = 0
    returned: threading.Event = field(default_factory=threading.Event)


class _RegisterRun:
    """Plays one schedule with the reader's read, and judges its history.

    After `play`, ``history`` has the calls, and ``sentences`` tell each step.

    ``delay``: the seconds that a statement from another thread takes. A read that does not wait returns meanwhile.
    """

    def __init__(
        self, servers: _RegisterCopies, read: Read, schedule: Sequence[_RegisterStep], delay: float = 0.1
    ) -> None:
        self.history: list[Call] = []
        self.sentences: list[str] = []
        self.exception: BaseException | None = None  # of the reader's function
        self._servers = servers
        self._delay = delay
        self._read_function = read
        self._steps = deque(schedule)
        self._clock = count(1)
        self._writers = deque(WRITERS)
        self._readers = deque(READERS)
        self._unfinished: list[_PendingWrite] = []
        self._thread = threading.current_thread()

    def play(self) -> str:
        """Play the schedule, and return its failure in words.

        The text is empty if all reads have returned, and the history is linearizable.
        """
        self._servers.clear()
        try:
            while self._steps:
                self._take(self._steps.popleft())
            if not self.history_is_wrong:
                self._read_on_another_computer()
        except WrongRead as failure:
            self.exception = failure.__cause__
            return str(failure)
        if self.history_is_wrong:
            return f"This history is not linearizable. {explanation(self.history)}."
        return ""

    @property
    def history_is_wrong(self) -> bool:
        return linearization(self.history) is None

    def _take(self, step: _RegisterStep) -> None:
        """Play one step of the schedule, if possible: begin a write, deliver a write to a server, or read."""
        if step.kind == "past":
            row = (step.counter, "Peggy", step.value)
            self._servers.rows |= dict.fromkeys(step.servers, row)
            self.sentences.append(f"Peggy has written {row} to {' and '.join(step.servers)}.")
            self.history.append(Call("Peggy", "write", step.value, next(self._clock), next(self._clock)))
        elif step.kind == "write" and self._writers:
            self._begin_write(step.servers, step.value)
        elif step.kind == "arrive" and self._unfinished:
            write = self._unfinished[0]
            self._deliver(write, next(server for server in step.servers if server not in write.reached))
        elif step.kind == "read" and self._readers:
            self._read(_PendingRead(self._readers.popleft(), step.servers))

    def _begin_write(self, servers: tuple[str, str], value: str) -> None:
        writer = self._writers.popleft()
        counter = 1 + max(self._servers.rows[server][0] for server in servers)
        write = _PendingWrite((counter, writer, value), len(self.history))
        self.sentences.append(f"{writer} begins to write {write.row}, and the write reaches {servers[0]}.")
        self.history.append(Call(writer, "write", value, next(self._clock), math.inf))
        self._unfinished.append(write)
        self._deliver(write, servers[0])

    def _deliver(self, write: _PendingWrite, server: str) -> None:
        if write.row[:2] > self._servers.rows[server][:2]:
            self._servers.rows[server] = write.row
        write.reached.append(server)
        if len(write.reached) == 1:
            return
        self.sentences.append(f"{self.history[write.index].client}'s write also reaches {server}, and ends.")
        self.history[write.index] = self.history[write.index]._replace(end=next(self._clock))
        self._unfinished.remove(write)

    def _read(self, read: _PendingRead) -> None:
        def quorum(statement: str | bytes | sql.Composable, values: Any = ()) -> list[Row | None]:
            """Run a statement of the reader's read on a quorum, and return the servers' answers."""
            if isinstance(statement, sql.Composable):
                statement = statement.as_string()
            if isinstance(statement, bytes):
                statement = statement.decode()
            return self._ask_quorum(read, statement, values)

        self.sentences.append(f"{read.client} calls your read.")
        start = next(self._clock)
        try:
            value = self._read_function(quorum)
        except NotImplementedError, BdbQuit:
            raise
        except Exception as error:
            raise WrongRead(f"{read.client}'s read raised {raised(error)}.") from error
        finally:
            read.returned.set()
        self.sentences.append(f"{read.client}'s read returns {value!r}.")
        written = [call.value for call in self.history if call.kind == "write"]
        if value not in [None, *written]:
            advice = "Return only the value, and take it from the servers' answers."
            raise WrongRead(f"{read.client}'s read returns {value!r}, which no client has written. {advice}")
        self.history.append(Call(read.client, "read", value, start, next(self._clock)))

    def _ask_quorum(self, read: _PendingRead, statement: str, values: Any) -> list[Row | None]:
        """Send a read's statement to two servers, and return their answers. Other clients may take steps first."""
        if threading.current_thread() is not self._thread and read.returned.wait(self._delay):
            return [None, None]
        if read.statements == MOST_STATEMENTS:
            what = f"{read.client}'s read has sent {MOST_STATEMENTS} statements, and has not returned."
            raise WrongRead(f"{what} It must not wait for the third server or for a writer, which may be dead.")
        if read.statements:
            read.servers = self._steps_until_answer() or read.servers
        read.statements += 1
        answers = [self._servers.execute(server, statement, values) for server in read.servers]
        self.sentences.append(self._describe_statement(read, statement, answers))
        return answers

    def _steps_until_answer(self) -> tuple[str, str] | None:
        """Let the other clients continue. Returns the servers that answer next, or None at the schedule's end."""
        while self._steps:
            step = self._steps.popleft()
            if step.kind == "answer":
                return step.servers
            self._take(step)
        return None

    def _describe_statement(self, read: _PendingRead, statement: str, answers: Sequence[Row | None]) -> str:
        one, other = read.servers
        reaches = f"{read.client}'s “{statement.split()[0]}” reaches {one} and {other}"
        if any(answers):
            return f"{reaches}, which answer {answers[0]} and {answers[1]}."
        return f"{reaches}, which then hold {self._servers.rows[one]} and {self._servers.rows[other]}."

    def _read_on_another_computer(self) -> None:
        """Add a last read to the history, by a new client that asks the two most outdated servers.

        The reader's reads share Python's variables here. Real clients know only what their quorum answers.
        """
        rows = self._servers.rows
        one, other, _ = sorted(rows, key=lambda server: rows[server][:2])
        value = rows[other][2]
        self.sentences.append(f"Last, Zoe asks {one} and {other}, and returns their newest value, {value!r}.")
        self.history.append(Call("Zoe", "read", value, next(self._clock), next(self._clock)))


# The register's three copies


TABLE = "create table register (counter int, writer text, value text); set statement_timeout = '5s'"
EMPTY = (0, "", None)
LOAD = "select counter, writer, value from register"


class WrongRead(BaseException):
    """The reader's read is wrong. An ``except Exception`` in that function does not catch this."""


class _StatementEffect(NamedTuple):
    """The register's row after a statement, and the first row that the statement returned."""

    row: Row
    answer: Row | None


class _RegisterCopies:
    """Simulates the register's servers on one Postgres connection.

    ``rows``: by region, the row that its server holds.

    A check plays thousands of schedules, but a server's whole state is one row. So Postgres has to run each statement
    only once per row, and the result is reused.
    """

    def __init__(self, connection: Connection, regions: Sequence[str]) -> None:
        self.rows: dict[str, Row] = dict.fromkeys(regions, EMPTY)
        self._connection = connection
        self._effects: dict[tuple[Row, str, str], _StatementEffect] = {}
        connection.execute(TABLE)

    def clear(self) -> None:
        self.rows = dict.fromkeys(self.rows, EMPTY)

    def execute(self, region: str, statement: str, values: Any) -> Row | None:
        """The server's answer to the statement. Raises Postgres' error, or `WrongRead`."""
        key = (self.rows[region], statement, repr(values))
        if key not in self._effects:
            self._effects[key] = self._ask_postgres(self.rows[region], statement, values)
        self.rows[region], answer = self._effects[key]
        return answer

    def _ask_postgres(self, row: Row, statement: str, values: Any) -> _StatementEffect:
        """The effect of the statement on a register that holds ``row``, in a transaction that is rolled back."""
        with self._connection.transaction(force_rollback=True):
            self._connection.execute("insert into register values (%s, %s, %s)", row)
            cursor = self._connection.execute(statement.encode(), values or None)
            answer = cursor.fetchone() if cursor.description else None
            rows = self._connection.execute(LOAD).fetchall()
        if len(rows) != 1 or None in rows[0][:2]:
            raise WrongRead(f"After your statement, the table holds {rows}. It must keep one row with a timestamp.")
        return _StatementEffect(rows[0], answer)
