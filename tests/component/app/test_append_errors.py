"""What an error of an append says about whether it happened, and that it comes in time: all writers, any failure of any
call to a server. The servers are stand-ins that keep a log, a lock and a table, and fail as the adapters say they may.
"""

import gc
import socket
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from copy import copy
from dataclasses import replace
from itertools import count, cycle
from types import FrameType, SimpleNamespace
from typing import Any, NamedTuple, Self
from unittest.mock import MagicMock, Mock, patch
from uuid import UUID, uuid4

import psycopg
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from kazoo.exceptions import CancelledError, ConnectionLoss, RolledBackError

from pghc.app import arguments
from pghc.app.entries import Entry, Segment
from pghc.app.fold import Cursor
from pghc.app.postgres.reader import Reader
from pghc.app.writers import base, batching, broadcast, causal, locked, naive, numbered, queue
from pghc.app.writers.choosing import NAMES, new_request_id, writer_class
from pghc.app.writers.queue import Queued
from pghc.app.zookeeper import orderings
from pghc.app.zookeeper.mutex import Mutex, _acquire
from pghc.cluster.topology_files import load
from pghc.core.chain import Row
from pghc.errors import BadInput, Behind, ClusterError, Conflict, Indefinite, InUse, PghcError, Unavailable, WrongKind
from pghc.host.postgres_connections import BoundedConnection
from pghc.lab.runs import chains
from pghc.topology import Credentials, View
from tests.helpers.stand_ins import a_sequencer
from tests.helpers.waiting import until

VIEW = View("us-east", load(), {}, Credentials())
MODULES = {"naive": naive, "numbered": numbered, "locked": locked, "causal": causal, "broadcast": broadcast}
ALONE = NAMES[:3]  # each append in its caller's thread
BEGUN = 7  # where the chain began in the log
OTHERS = Entry("eu-west-primary", (str(UUID(int=1)),))  # an entry that its writer left behind


class Fault(NamedTuple):
    """What comes of a call, so many times: an error, before or after its effect; without an error it is slow."""

    error: Exception | None
    after: bool
    times: int


#: What each call may raise before it has had an effect. What comes after it is never said to be definite.
MAY_RAISE = {
    "cursor": [Unavailable("cursor")],
    "last": [Unavailable("last")],
    "known": [Unavailable("known")],
    "wait_for": [RuntimeError("a defect")],
    "insert": [Unavailable("insert"), Conflict("insert"), Indefinite("insert")],
    "apply": [Unavailable("apply"), Conflict("apply"), Indefinite("apply")],
    "applier": [Unavailable("applier"), Conflict("another session")],
    "connect": [Unavailable("connect")],
    "ordering": [Unavailable("ordering"), ClusterError("ordering"), WrongKind("ordering")],
    "take": [Unavailable("take"), ClusterError("take"), Indefinite("take")],
    "take_async": [ConnectionLoss(), RuntimeError("a defect"), RolledBackError()],
    "await_room": [Unavailable("the log is full")],
    "next_segment": [Unavailable("next_segment"), ClusterError("next_segment")],
    "read": [Unavailable("read"), ClusterError("read")],
    "wait_beyond": [Unavailable("wait_beyond"), ClusterError("wait_beyond")],
    "hold": [Unavailable("the lock was not had")],
    "claimed": [Unavailable("claimed")],
    "claim": [Indefinite("claim")],
}
WRITES = {"insert", "apply", "take", "take_async", "claim"}
SLOW = 0.3  # seconds: longer than the appends below wait
LOST = {"take_async": ConnectionLoss()}

faults = st.one_of(
    *(st.tuples(st.just(call), st.builds(Fault, st.sampled_from(errors), st.just(False), st.sampled_from([1, 2, 99])))
      for call, errors in MAY_RAISE.items()),
    *(st.tuples(st.just(call), st.builds(Fault, st.just(LOST.get(call, Indefinite(call))), st.just(True),
                                         st.sampled_from([1, 2, 99])))
      for call in sorted(WRITES)),
    st.tuples(st.sampled_from(["cursor", "ordering", "await_room", "next_segment"]), st.just(Fault(None, False, 1))),
)  # fmt: skip
scripts = st.lists(faults, min_size=1, max_size=4)


class Answer:
    """What `take_async` gives."""

    def __init__(self, value: Any, exception: Exception | None = None) -> None:
        self.value, self.exception = value, exception

    def get_nowait(self) -> Any:
        return self.value

    def rawlink(self, heard: Callable[[Answer], None]) -> None:
        heard(self)


class World:
    """What servers hold, and what comes of the calls to them. One object stands for each adapter."""

    segment_size = 10_000
    node = "us-east-primary"

    def __init__(
        self, script: Sequence[tuple[str, Fault]] = (), delays: Iterator[float] | None = None, begun: int = BEGUN
    ) -> None:
        self.script: dict[str, deque[Fault]] = {}
        for call, fault in script:
            self.script.setdefault(call, deque()).extend([fault] * fault.times)
        self.delays, self.now = delays, 0.0
        self.lock, self.released = threading.RLock(), threading.Event()
        self.log: list[Entry] = []
        self.rows: dict[str, Row] = {}
        self.at = Cursor(begun, 0, "", begun)
        self.claims = [0, 0]
        self.segment = Segment(1, begun)

    def holds(self, request: str) -> bool:
        """Something of this append is there: it may yet happen, or has."""
        return request in self.rows or any(request in entry.requests for entry in self.log) or self.claims[0] > 0

    def call(self, name: str, timeout: float | None, effect: Callable[[], Any]) -> Any:
        if self.delays is not None:
            limit, takes = (5.0 if timeout is None else max(timeout, 0.001)), next(self.delays)
            self.now += min(limit, takes)
            if takes > limit:
                if name in WRITES:
                    effect()
                    raise Indefinite(f"{name}: no answer in time")
                raise Unavailable(f"{name}: no answer in time")
        with self.lock:
            script = self.script.get(name)
            fault = script.popleft() if script else None
        if fault and not fault.error:
            self.released.wait(SLOW)
        with self.lock:
            if fault and fault.error and not fault.after:
                raise copy(fault.error)
            result = effect()
            if fault and fault.error:
                raise copy(fault.error)
            return result

    # The database

    def cursor(self, timeout: float | None = None) -> Cursor:
        return self.call("cursor", timeout, lambda: self.at)

    def last(self, timeout: float | None = None) -> Row | None:
        return self.call("last", timeout, lambda: max(self.rows.values(), default=None))

    def insert(self, row: Row, request: str, _chain: int, timeout: float | None = None) -> None:
        def effect() -> None:
            if any(row.zk_id == other.zk_id for other in self.rows.values()):
                raise Conflict("another row stands there")
            self.rows[request] = row

        self.call("insert", timeout, effect)

    def known(self, requests: Sequence[str], timeout: float | None = None) -> tuple[Cursor, dict[str, Row]]:
        return self.call("known", timeout, lambda: (self.at, {r: self.rows[r] for r in requests if r in self.rows}))

    def apply(
        self, old: Cursor, new: Cursor, rows: Sequence[Row], requests: Sequence[Any], timeout: float | None = None
    ) -> bool:
        def effect() -> bool:
            if self.at != old:
                return False
            if any(request in self.rows for request, _, _ in requests):
                raise Conflict("a request stands already")
            self.rows |= {request: row for (request, _, _), row in zip(requests, rows, strict=True)}
            self.at = new
            return True

        self.check_chain(old.chain)
        return self.call("apply", timeout, effect)

    def check_chain(self, chain: int) -> None:
        """A plain store checks nothing."""

    def checked_store(self, _view: object, check: Callable[[int], None]) -> World:
        self.check_chain = check
        return self

    def heard(self, within: float) -> None:
        """Nothing: so the cursor is asked for, and that can go wrong."""

    def wait_for(self, position: int, timeout: float) -> Cursor:
        if self.at.position < position and self.delays is None:
            time.sleep(min(max(timeout, 0), 0.01))
        return self.call("wait_for", timeout, lambda: self.at)

    def applier(self) -> World:
        return self.call("applier", None, lambda: self)

    # The log

    def ordering(self, _chain: int, proposed: str, timeout: float | None = None) -> str:
        return self.call("ordering", timeout, lambda: proposed)

    def take(self, entry: Entry, timeout: float | None = None) -> int:
        limit, began = (5.0 if timeout is None else timeout), self.now
        self.before_taking(limit)
        return self.call("take", limit - (self.now - began), lambda: self.append(entry))

    def take_async(self, entry: Entry) -> tuple[Segment, Answer]:
        try:
            self.call("take_async", None, lambda: self.append(entry))
        except ConnectionLoss as error:
            return self.segment, Answer(None, error)
        except RolledBackError as error:  # this segment has ended
            return self.segment, Answer([error])
        return self.segment, Answer([True, self.segment.node(self.segment.base + len(self.log))])

    def append(self, entry: Entry) -> int:
        self.log.append(entry)
        return self.segment.base + len(self.log)

    def await_room(self, _what: str, timeout: float) -> None:
        self.call("await_room", timeout, lambda: None)

    def next_segment(self, _ended: Segment, timeout: float | None = None) -> None:
        self.call("next_segment", timeout, lambda: None)

    def read(self, first: int, last: int, timeout: float | None = None) -> list[Entry]:
        base = self.segment.base
        return self.call("read", timeout, lambda: self.log[first - base - 1 : last - base])

    def wait_beyond(self, position: int, _timeout: float) -> int:
        end = self.call("wait_beyond", None, lambda: self.segment.base + len(self.log))
        if end == position:
            time.sleep(0.005)
        return max(end, position)

    def allow(self, _room: bool, _why: str = "") -> None: ...

    # The lock

    @contextmanager
    def hold(self, timeout: float) -> Iterator[None]:
        self.call("hold", timeout, lambda: None)
        yield

    def claimed(self, _chain: int, timeout: float | None = None) -> tuple[int, int]:
        number, version = self.call("claimed", timeout, lambda: self.claims)
        return number, version

    def claim(self, _chain: int, number: int, version: int, timeout: float | None = None) -> bool:
        def effect() -> bool:
            if version != self.claims[1]:
                return False
            self.claims = [number, version + 1]
            return True

        return self.call("claim", timeout, effect)

    # What else is asked of them

    client = None
    before_taking: Callable[[float], object] = staticmethod(lambda _timeout: None)

    def checked(self, _view: View, check: Callable[[float], object]) -> Self:
        """In place of `CheckedLog`."""
        self.before_taking = check
        return self

    def mark(self, _chain: int, _ordering: str, _timeout: float | None = None) -> None: ...

    def follow(self, _client: object) -> None: ...

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None: ...
    def close(self) -> None: ...


@contextmanager
def opened(name: str, world: World) -> Iterator[Any]:
    """The writer on this world."""
    module = MODULES[name]
    mutex = SimpleNamespace(hold=world.hold, read=world.claimed, claim=world.claim, client=None)
    clock = SimpleNamespace(monotonic=lambda: world.now) if world.delays is not None else time
    stands_in = {
        "Store": lambda *_: world,
        "CheckedStore": world.checked_store,
        "LoneStore": lambda *_: world,
        "CheckedLog": world.checked,
        "Log": lambda *_, **__: world,
        "Mutex": lambda *_: nullcontext(mutex),
        "Housekeeping": lambda *_: world,
        "depose": lambda _: None,
        "time": clock,
    }
    client = SimpleNamespace(end=lambda: None)
    stands_in["connect"] = lambda _, timeout: world.call("connect", timeout, lambda: client)
    stands_in["decide"] = lambda _, *of: world.ordering(*of)
    with ExitStack() as stack:
        for each in (module, arguments, base, batching, orderings, queue):
            found = {name: stand_in for name, stand_in in stands_in.items() if hasattr(each, name)}
            if found:
                stack.enter_context(patch.multiple(each, **found))
        writer = stack.enter_context(writer_class(name)(VIEW))  # type: ignore[call-arg]
        writer.patience = 0.02
        yield writer


def outcome(writer: Any, request: str, timeout: float) -> Row | BaseException:
    try:
        row: Row = writer.append(request, timeout)
    except Exception as error:
        return error
    return row


def noted(writer: Queued) -> list[str]:
    """From now on each request that the writer is about to send, as often as it does; noted under the writer's lock."""
    noted: list[str] = []
    mark = writer._sent.update

    def update(requests: Sequence[str]) -> None:
        noted.extend(requests)
        mark(requests)

    writer._sent.update = update  # type: ignore[method-assign,assignment]
    return noted


SLOWLY = Fault(None, False, 1)
#: What was found once: the caller gave up before the sender went on; a lost reply, and then a refusal; an insert that
#: is refused after its number was taken.
FOUND = [
    [("cursor", SLOWLY)],
    [("ordering", SLOWLY)],
    [("await_room", SLOWLY)],
    [
        ("apply", Fault(Unavailable("apply"), False, 99)),
        ("take_async", Fault(ConnectionLoss(), True, 1)),
        ("take_async", Fault(RolledBackError(), False, 1)),
        ("next_segment", Fault(ClusterError("the log is gone"), False, 99)),
    ],
    [("take_async", Fault(ConnectionLoss(), False, 1))],
    [("insert", Fault(Conflict("insert"), False, 99))],
    [("insert", Fault(Unavailable("insert"), False, 1))],
    [("wait_for", Fault(RuntimeError("a defect"), False, 99))],
    [("apply", Fault(Unavailable("apply"), False, 99))],
]


@pytest.mark.parametrize("name", NAMES)
def test_after_the_first_byte_that_may_have_reached_the_log_every_error_is_indefinite(name: str) -> None:
    @settings(max_examples=40)
    @given(scripts)
    def check(script: list[tuple[str, Fault]]) -> None:
        world, request = World(), str(uuid4())
        with opened(name, world) as writer:
            if writer.exactly_once:
                world.append(OTHERS)
            world.script = World(script).script
            on_the_way = noted(writer) if isinstance(writer, Queued) else []
            answer = outcome(writer, request, 0.25)
            before = len(on_the_way)
            if not isinstance(answer, Row) and any(not fault.error for _, fault in script):
                time.sleep(SLOW)
        asked = {request, *OTHERS.requests}
        assert all({*entry.requests} <= asked for entry in world.log), "what is sent again is sent as it was"
        if isinstance(answer, Row):
            assert world.rows[request] == answer
        elif world.holds(request):  # by now: it may have got there after the error
            assert isinstance(answer, Indefinite), f"{answer!r}, and it is there"
        assert request not in on_the_way[before:], "what was not on its way when the error came never gets there"

    for script in FOUND:
        check = example(script)(check)
    check()


@pytest.mark.parametrize("name", ALONE)
def test_an_append_keeps_its_time_however_slow_each_server_is(name: str) -> None:
    """By a clock of their own: each call takes a part of the timeout, or all that it is given and then fails."""

    @settings(max_examples=40)
    @given(st.lists(st.sampled_from([0, 0, 0.3, 0.6, 0.9, 9]), min_size=8, max_size=8), st.floats(0.1, 3))
    def check(parts: list[float], timeout: float) -> None:
        world = World(delays=cycle([0.0]))
        with opened(name, world) as writer:
            world.delays = cycle([part * timeout for part in parts])
            began = world.now
            answer = outcome(writer, str(uuid4()), timeout)
            assert world.now - began <= 1.1 * timeout + 0.05, answer  # a call that has no time left is given a little
        assert isinstance(answer, Row | PghcError)

    check()


@pytest.mark.parametrize("name", ["causal", "broadcast"])
@pytest.mark.parametrize("call", ["cursor", "ordering", "await_room", "take", "known", "apply", "read"])
def test_an_append_keeps_its_time_while_any_call_of_its_threads_stands_still(name: str, call: str) -> None:
    world = World()
    with opened(name, world) as writer:
        world.append(OTHERS)
        writer.append(str(uuid4()), 60)
        world.script = World([(call, Fault(None, False, 9))]).script
        with patch.dict(globals(), SLOW=60.0):
            began = time.monotonic()
            outcome(writer, str(uuid4()), 0.1)
            took = time.monotonic() - began
            world.released.set()
        assert took < 30


@pytest.mark.parametrize("name", ["causal", "broadcast"])
def test_an_append_that_is_given_up_while_there_is_no_quorum_did_not_happen_for_certain(name: str) -> None:
    """Whichever clock is first: that of who waits, or that of the thread which waits for a quorum."""
    world = World([("await_room", Fault(None, False, 9))])
    with opened(name, world) as writer, patch.dict(globals(), SLOW=8.0):
        answer = outcome(writer, str(uuid4()), 0.2)
        world.released.set()
    assert isinstance(answer, Unavailable), answer
    assert not world.log


def test_a_thread_that_cannot_append_says_nothing_of_what_another_has_put_into_the_log_meanwhile() -> None:
    """Its caller gave up and asked again, and the other thread was quicker."""
    world, request, other_has_sent, told = World(), str(uuid4()), threading.Event(), threading.Event()
    with opened("causal", world) as writer:
        admit, fail = writer.admit, writer.fail
        threads: list[int] = []

        def admit_the_second(timeout: float) -> None:
            threads.append(threading.get_ident())
            if len(threads) == 1:
                other_has_sent.wait(60)
                raise Unavailable("no quorum")
            admit(timeout)

        def note(*arguments: Any, **options: Any) -> None:
            fail(*arguments, **options)
            told.set()

        def step(name: str) -> None:
            if name == "numbered":
                other_has_sent.set()
                told.wait(60)

        writer.admit, writer.fail, writer.step = admit_the_second, note, step
        first = writer._call([request], True, 60)
        until("a thread has it", lambda: bool(threads))
        assert isinstance(writer.give_up(first, 60), Unavailable)
        assert isinstance(outcome(writer, request, 60), Row)


def test_who_joins_an_append_whose_time_runs_out_has_its_own() -> None:
    world, request = World(), str(uuid4())
    with opened("causal", world) as writer:
        admit, waits, joined = writer.admit, threading.Event(), threading.Event()

        def run_out(timeout: float) -> None:
            if not waits.is_set():
                waits.set()
                joined.wait(60)
                raise Unavailable("no quorum in time")
            admit(timeout)

        writer.admit = run_out
        writer.submit(request, 30)
        assert waits.wait(60)
        second = writer.submit(request, 60)
        joined.set()
        assert second.result(60) == world.rows[request]


@pytest.mark.parametrize("name", ["causal", "broadcast"])
def test_what_may_not_be_appended_any_more_when_its_turn_comes_is_not_sent(name: str) -> None:
    """A node's clients may not append to the chain of a run that has begun while they waited, nor decide its order."""
    world = World()
    with opened(name, world) as writer, patch.object(world, "ordering", side_effect=AssertionError):
        writer.add_condition(Mock(side_effect=InUse("the chain is in use by a run")))
        writer.add_condition(Mock())
        assert isinstance(outcome(writer, str(uuid4()), 60), InUse)
    assert not world.log


@pytest.mark.parametrize("name", ["causal", "broadcast"])
def test_nor_what_is_forbidden_while_the_writer_joins_the_chain(name: str) -> None:
    """Joining needs a quorum, and a run may begin during the wait for one."""
    world = World()
    condition = Mock()

    def begin_a_run(*_: object) -> str:
        condition.side_effect = InUse("the chain is in use by a run")
        return "log"

    with opened(name, world) as writer, patch.object(world, "ordering", begin_a_run):
        writer.add_condition(condition)
        assert isinstance(outcome(writer, str(uuid4()), 60), InUse)
    assert not world.log


@pytest.mark.parametrize("after", [False, True])
def test_what_was_lost_is_sent_again_under_the_same_request_id_and_happens_once(after: bool) -> None:
    world, requests = World(), [str(uuid4()), str(uuid4())]
    with opened("broadcast", world) as writer:
        world.script = World([("take_async", Fault(ConnectionLoss(), after, 1))]).script
        read = world.read

        def read_later(*window: int) -> list[Entry]:  # who has its answer already sends nothing again
            until("it is sent again", lambda: len(world.log) > after, seconds=60)
            return read(*window)

        with patch.object(world, "read", read_later):
            rows = writer.submit_many(requests).result(60)
    assert [row.zk_id for row in rows] == [1, 2]
    assert {entry.requests for entry in world.log} == {tuple(requests)}
    assert set(world.rows) == set(requests)


def test_an_append_whose_reply_was_lost_is_indefinite_though_its_second_attempt_is_refused() -> None:
    lost = ("take_async", Fault(ConnectionLoss(), True, 1))
    world, request = World([lost, ("apply", Fault(Unavailable("apply"), False, 9999))]), str(uuid4())

    def refuse_the_second(_timeout: float) -> None:
        if world.holds(request):
            raise ClusterError("the log does not continue here")

    with opened("broadcast", world) as writer:
        writer.add_condition(refuse_the_second)
        answer = outcome(writer, request, 60)
    assert [entry.requests for entry in world.log] == [(request,)]
    assert isinstance(answer, Indefinite), f"{answer!r}, and it is in the log"
    assert "does not continue" in str(answer), "the refusal ended it, not its timeout"


def test_a_number_that_another_took_in_the_meantime_is_no_end_for_naive() -> None:
    world = World()
    with opened("naive", world) as writer:
        world.script = World([("insert", Fault(Conflict("insert"), False, 2))]).script
        assert writer.append(str(uuid4()), 60).zk_id == 1


def test_a_sender_goes_on_after_whatever_has_failed() -> None:
    world = World()
    with patch.object(broadcast, "ENTRIES_SENT", 2), opened("broadcast", world) as writer:
        world.script = World([("take_async", Fault(RuntimeError("a defect"), False, 3))]).script
        assert writer.append(str(uuid4()), 60).zk_id == 1


def test_a_call_that_gives_up_strands_no_other_of_the_same_request() -> None:
    world, request = World(), str(uuid4())
    with opened("causal", world) as writer, ThreadPoolExecutor() as pool, patch.dict(globals(), SLOW=60.0):
        world.script = World([("known", Fault(None, False, 1))]).script
        short = writer.submit(request)
        until("it is in the log", lambda: world.log != [], seconds=60)
        long = pool.submit(outcome, writer, request, 60)
        until("another waits for it", lambda: len(writer._calls[request]) == 2, seconds=60)
        assert isinstance(writer.give_up(short, 1.5), Indefinite)
        world.released.set()
        assert long.result() == world.rows[request]
    assert len(world.log) == 1, "they shared one entry"


def test_an_append_whose_chain_ended_under_it_is_told_so_at_once() -> None:
    world = World()
    with opened("causal", world) as writer:
        take = world.take

        def end_after(entry: Entry, timeout: float | None = None) -> int:
            position = take(entry, timeout)
            world.at = Cursor(position + 1, 0, "", position + 1)
            return position

        with patch.object(world, "take", end_after):
            began = time.monotonic()
            answer = outcome(writer, str(uuid4()), 60)
    assert isinstance(answer, Indefinite)
    assert "has ended" in str(answer)
    assert time.monotonic() - began < 30


def test_after_a_fail_over_to_a_replica_that_has_less_an_append_waits_again_for_its_predecessors() -> None:
    world, request = World(), str(uuid4())
    world.append(OTHERS)

    def fail_over(step: str) -> None:
        if step == "waited" and world.at.position > BEGUN and not world.released.is_set():
            world.rows, world.at = {}, Cursor(BEGUN, 0, "", BEGUN)
            world.released.set()

    with opened("causal", world) as writer:
        writer.step = fail_over
        row = outcome(writer, request, 60)
    assert world.released.is_set()
    assert [row.zk_id for row in (world.rows[OTHERS.requests[0]], world.rows[request])] == [1, 2]
    assert row == world.rows[request]


def test_entries_that_another_writer_has_settled_meanwhile_are_not_counted_twice() -> None:
    world = World()
    entries = [Entry("eu-west-primary", (str(uuid4()),)) for _ in range(3)]
    with opened("causal", world) as writer:
        writer._settle(BEGUN + 1, entries[:1])
        writer._settle(BEGUN + 1, entries)
    assert world.at.position == BEGUN + 3
    assert sorted(row.zk_id for row in world.rows.values()) == [1, 2, 3]


@pytest.mark.parametrize("now", [Cursor(BEGUN + 5, 0, "", BEGUN + 5), Cursor(BEGUN + 1, 1, "another's", BEGUN)])
def test_a_lock_holder_that_was_overtaken_while_it_waited_claims_nothing(now: Cursor) -> None:
    world = World()
    with opened("locked", world) as writer, patch.object(world, "wait_for", lambda *_: now):
        answer = outcome(writer, str(uuid4()), 60)
    assert isinstance(answer, Conflict)
    assert world.claims == [0, 0]


def test_a_lock_holder_whose_number_another_has_claimed_inserts_nothing() -> None:
    world = World()
    with opened("locked", world) as writer:
        writer.step = lambda step: step == "waited" and world.claim(0, 1, 0)
        assert isinstance(outcome(writer, str(uuid4()), 60), Conflict)
    assert not world.rows


def test_a_lock_holder_inserts_nothing_until_the_entry_before_has_arrived() -> None:
    world = World()
    world.claims = [1, 1]
    with opened("locked", world) as writer:
        assert isinstance(outcome(writer, str(uuid4()), 1), Unavailable)
    assert not world.rows


def test_a_writer_waits_longer_than_the_slowest_link_of_its_own_topology_takes() -> None:
    for milliseconds in (1, 95, 1500):
        topology = load()
        slow = replace(topology, delays_ms=dict.fromkeys(topology.delays_ms, float(milliseconds)))
        assert causal.patience(slow) > 2 * milliseconds / 1000


# The lock


def a_mutex(lock: SimpleNamespace) -> Mutex:
    with patch("pghc.app.zookeeper.mutex.connect", return_value=Mock(Lock=lambda *_: lock)):
        return Mutex(VIEW, "test")


def a_lock(**calls: Any) -> SimpleNamespace:
    """kazoo's, as far as the mutex looks at it."""
    return SimpleNamespace(release=Mock(), client=MagicMock(), path="/lock", prefix="ours", **calls)


@pytest.mark.parametrize(
    ("answers", "had"), [([True], True), ([False], False), ([ConnectionLoss()], False), ([CancelledError()], False)]
)
def test_a_lock_is_held_only_if_it_was_had(answers: list[Any], had: bool) -> None:
    lock = a_lock(acquire=Mock(side_effect=answers), cancel=Mock())
    mutex = a_mutex(lock)
    inside = []
    with nullcontext() if had else pytest.raises(Unavailable, match="nothing was written"), mutex.hold(200):
        inside.append(True)
    assert bool(inside) == had == lock.release.called


@pytest.mark.parametrize("what", ["acquire", "release"])
def test_what_an_attempt_on_a_broken_connection_has_left_is_taken_back_once_it_is_mended(what: str) -> None:
    lock = a_lock(acquire=Mock(), cancel=Mock())
    getattr(lock, what).side_effect = ConnectionLoss()
    lock.client.sync.side_effect = [ConnectionLoss(), None]
    lock.client.get_children.return_value = ["another's-1", "ours-2"]
    mutex = a_mutex(lock)
    with suppress(Unavailable), mutex.hold(0.2):
        pass
    until("it is taken back", lambda: lock.client.delete.called, seconds=60)
    lock.client.delete.assert_called_once_with("/lock/ours-2")


def test_a_lock_that_is_had_too_late_is_given_back() -> None:
    late = threading.Event()
    lock = a_lock(acquire=lambda timeout: late.wait(60), cancel=late.set)
    mutex = a_mutex(lock)
    with pytest.raises(Unavailable), mutex.hold(0.1):
        pytest.fail("it was not had")
    until("it is given back", lambda: lock.release.called, seconds=60)


@pytest.mark.parametrize("line", range(6))
def test_a_lock_that_is_had_at_the_moment_in_which_it_is_given_up_is_given_back(line: int) -> None:
    """Whoever gives it up stands still at this line of what it does, until the attempt has ended with the lock."""
    had, attempts, lines = threading.Event(), list[threading.Thread](), count()

    def acquire(timeout: float) -> bool:
        attempts.append(threading.current_thread())
        return had.wait(60)

    def stand_still(frame: FrameType, event: str, _: object) -> Any:
        if frame.f_code is not _acquire.__code__:
            return None
        if event == "line" and attempts and next(lines) == line:
            had.set()
            attempts[0].join(60)
        return stand_still

    lock = a_lock(acquire=acquire, cancel=had.set)
    mutex = a_mutex(lock)
    before = sys.gettrace()
    sys.settrace(stand_still)
    try:
        with suppress(Unavailable), mutex.hold(0.1):
            pass
    finally:
        sys.settrace(before)
    until("it is given back", lambda: lock.release.called, seconds=20)


# The log


created = st.sampled_from(["created", "lost before", "lost after", "ended"])
trouble = st.sampled_from([None, Unavailable("no quorum"), ClusterError("the log is gone")])


@settings(max_examples=100)
@example(["created"], [None, ClusterError("the log is gone"), None, None, None, None], True)
@example(["lost after"], [None, ClusterError("the log is gone"), None, None, None, None], False)
@given(st.lists(created, min_size=1, max_size=4), st.lists(trouble, min_size=6, max_size=6), st.booleans())
def test_a_position_is_refused_for_certain_only_if_nothing_was_created(
    creations: list[str], troubles: list[PghcError | None], last: bool
) -> None:
    log, calls, errors = [], iter(creations), iter(troubles)
    segment = Segment(1, BEGUN)

    def create(_segment: Segment, data: bytes) -> Any:
        what = next(calls, "lost before")
        if what in ("created", "lost after"):
            log.append(data)
        if what.startswith("lost"):
            return SimpleNamespace(get=raising(ConnectionLoss()))
        node = segment.node(BEGUN + len(log))
        return SimpleNamespace(get=lambda timeout: [True, node] if what == "created" else [RolledBackError()])

    def meet(*_: object) -> None:
        if error := next(errors, None):
            raise copy(error)

    sequencer = a_sequencer(segment, timeout=0.01, segment_size=1 if last else 99)
    replaced = {"_create": create, "await_room": meet, "next_segment": meet, "rotate": meet}
    with patch.multiple(sequencer, **replaced):
        try:
            answer: int | PghcError = sequencer.take(OTHERS)
        except PghcError as error:
            answer = error
    assert len(set(log)) <= 1, "what is created again is the same entry, under the same request id"
    if isinstance(answer, int):
        assert answer == BEGUN + len(log)
    elif log:
        assert isinstance(answer, Indefinite), f"{answer!r}, and it is there"


def raising(error: Exception) -> Callable[..., None]:
    def get(timeout: float) -> None:
        raise error

    return get


def test_to_begin_a_chain_keeps_its_time() -> None:
    sequencer = a_sequencer(timeout=1.0)
    spent: list[float] = []

    def slow(timeout: float, answer: Any) -> Any:
        spent.append(timeout / 2)
        return answer

    with (
        patch.multiple(
            sequencer,
            tip=lambda timeout=None: slow(timeout, 0),
            rotate=lambda timeout=None, base=0: slow(timeout, Segment(2, base)),
            take=lambda entry, timeout=None: slow(timeout, 9),
        ),
        patch("pghc.app.zookeeper.log.time", SimpleNamespace(monotonic=lambda: sum(spent))),
    ):
        assert sequencer.begin_chain(5, 1.0) == 9
    assert sum(spent) <= 1.0


@pytest.mark.parametrize("error", [Unavailable("away"), ClusterError("not as it must be"), WrongKind("another kind")])
@pytest.mark.parametrize("step", ["ordering", "reset"])
def test_to_begin_a_chain_is_indefinite_once_it_has_begun_in_the_log(step: str, error: PghcError) -> None:
    log = Mock()
    log.begin_chain.return_value = 9
    with patch.object(chains, "reset") as reset:
        (log.ordering if step == "ordering" else reset).side_effect = error
        with pytest.raises(Indefinite, match=f"has begun in the log.*{error.what}"):
            chains._begin([VIEW], "log", 0, log)


@pytest.mark.parametrize("timeout", [float("nan"), float("inf"), 1e10])
@pytest.mark.parametrize("name", NAMES)
def test_a_time_out_that_cannot_be_kept_is_refused_before_anything_is_sent(name: str, timeout: float) -> None:
    world = World()
    with opened(name, world) as writer, pytest.raises(BadInput, match="nothing was sent"):
        writer.append(new_request_id(), timeout)
    assert not world.log
    assert not world.rows


# Connections


def test_an_attempt_to_connect_that_is_given_up_holds_no_place_at_a_server_that_was_only_paused() -> None:
    with socket.create_server(("127.0.0.1", 0)) as paused:
        gc.collect()
        gc.disable()
        try:
            with pytest.raises(psycopg.Error, match="timeout"):
                BoundedConnection.connect(host="127.0.0.1", port=paused.getsockname()[1], connect_timeout=2)
            server, _ = paused.accept()  # it goes on
            with server:
                server.settimeout(30)
                while server.recv(1024):  # what was asked for; then the end
                    pass
        finally:
            gc.enable()


def test_a_server_that_answers_is_behind_and_not_away_though_the_last_look_had_no_time_left() -> None:
    with patch.object(Reader, "_make_pool"):
        reader = Reader(VIEW, "us-east-replica-1")
    answers = [Cursor(zk_id=3)]

    def look(timeout: float) -> Cursor:
        if answers:
            return answers.pop()
        time.sleep(max(timeout, 0) + 0.001)
        raise Unavailable("no answer in time")

    with patch.object(reader, "cursor", look):
        with pytest.raises(Behind, match="up to 3, not yet 4"):
            reader.reached(4, 0.05)
        with pytest.raises(Unavailable):
            reader.reached(4, 0.05)


@pytest.mark.timeout(20)
def test_a_wait_for_the_entries_before_ends_with_the_time_that_it_was_given() -> None:
    """Neither ZooKeeper nor a writer brings them. The position is taken, so the entry may still come."""
    world = World([("read", Fault(Unavailable("no quorum"), False, 9999))], begun=1)
    with opened("causal", world) as writer, pytest.raises(Indefinite, match="position 9 is taken"):
        writer._wait_for_predecessors(9, [], time.monotonic() + 0.3)


@pytest.mark.parametrize("name", ["causal", "broadcast"])
def test_rows_that_the_database_did_not_take_are_no_answer(name: str) -> None:
    world, request = World(), str(uuid4())
    apply, refusals = world.apply, [False]
    world.apply = lambda *given: refusals.pop() if refusals else apply(*given)
    with opened(name, world) as writer:
        row = writer.append(request, 60)
    assert world.rows == {request: row}


@pytest.mark.parametrize("name", ["causal", "broadcast"])
def test_entries_of_the_log_are_not_inserted_into_a_chain_of_another_ordering(name: str) -> None:
    world = World()
    with opened(name, world) as writer, patch.object(world, "ordering", return_value="locked"):
        insert = {
            "causal": lambda: writer._settle(BEGUN + 1, [OTHERS]),
            "broadcast": lambda: writer._apply_entries(world, world.at, [OTHERS]),
        }
        with pytest.raises(WrongKind, match="nothing of the log is inserted"):
            insert[name]()
    assert not world.rows


def test_what_broadcast_sent_to_a_chain_that_ends_is_indefinite() -> None:
    world = World()
    with opened("broadcast", world) as writer:
        writer.append(str(uuid4()), 60)
        with patch.object(world, "read", side_effect=Unavailable("read")):
            call = writer.submit(str(uuid4()))
            until("it is in the log", lambda: len(world.log) == 2)
            world.at = Cursor(BEGUN + 3, 0, "", BEGUN + 3)
            error = call.exception(10)
    assert isinstance(error, Indefinite)
    assert "has ended" in str(error)


def test_a_region_that_did_not_answer_is_asked_nothing_more(monkeypatch: pytest.MonkeyPatch) -> None:
    reader = Mock(**{f"{name}.side_effect": Unavailable("no answer") for name in ("cursor", "rows")})
    monkeypatch.setattr(chains, "Primary", lambda _view, **_: reader)
    assert chains.catch_up([VIEW], limit=0.01).behind
    reader.rows.assert_not_called()
