"""Where the ordering core was broken once, it holds: each test is a kind of case, on real servers."""

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from typing import Any
from uuid import uuid4

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st
from kazoo.exceptions import ConnectionLoss
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.interfaces import IAsyncResult

from pghc.app.entries import Entry, Segment, position_of
from pghc.app.fold import Cursor
from pghc.app.histories.hashchain import verify_chain
from pghc.app.postgres.reader import Reader
from pghc.app.postgres.store import Store
from pghc.app.writers import batching, housekeeping
from pghc.app.writers.broadcast import Broadcast
from pghc.app.writers.causal import Causal
from pghc.app.writers.choosing import NAMES, open_writer
from pghc.app.writers.queue import Queued
from pghc.app.zookeeper.log import Log
from pghc.cluster.failover import joining
from pghc.cluster.faults.injection import Faults
from pghc.cluster.interface import Backend
from pghc.core.chain import Row, successor
from pghc.errors import BadInput, ClusterError, Conflict, Indefinite, PghcError, Unavailable, WrongKind
from pghc.lab.runs import chains
from pghc.topology import View
from tests.helpers.clusters import leader
from tests.helpers.waiting import Stalls
from tests.integration.app.test_invariants import (
    around_the_leader,
    empty_the_log,
    settled_chains,
    the_chain,
    until,
    until_there,
)

LOG = ("causal", "broadcast")


def new_id() -> str:
    return str(uuid4())


# 1  Writers mixed on one chain


def test_an_early_row_of_the_mesh_blocks_no_applier(cluster: Backend, views: dict[str, View], stack: ExitStack) -> None:
    one, middle, far = around_the_leader(cluster, views)
    stack.enter_context(Faults(cluster).kill(f"{far}-api"))  # its writer would bring the region forward after 10 s
    with Faults(cluster).cut(one, far):
        with open_writer("causal", views[one]) as first, open_writer("causal", views[middle]) as second:
            rows = [first.append(new_id())]
            until_there(views[middle], rows[0])  # if it came late, the second writer would bring it, and everywhere
            rows.append(second.append(new_id()))
        with Reader(views[far], f"{far}-primary", admin=True) as reader:
            until(lambda: reader.rows("select zk_id from pghc.early") == [(2,)])  # the second came, the first did not
        writers = [stack.enter_context(open_writer("broadcast", view)) for view in views.values()]
        rows += [writer.append(new_id()) for writer in writers]
    rows += [writer.append(new_id()) for writer in writers]
    assert the_chain(views) == rows


def test_causal_and_broadcast_share_a_chain(views: dict[str, View], stack: ExitStack) -> None:
    writers = [stack.enter_context(open_writer(name, view)) for view in views.values() for name in LOG]
    with ThreadPoolExecutor() as pool:
        rows = [row for _ in range(5) for row in pool.map(lambda each: each.append(new_id()), writers)]
    chain = the_chain(views)
    assert sorted(rows) == chain
    assert verify_chain(chain).valid


def test_a_broadcast_append_that_a_causal_writer_inserted_is_answered(views, stack, monkeypatch):
    causal, broadcast = (stack.enter_context(open_writer(name, views["us-east"])) for name in ("causal", "broadcast"))
    broadcast.append(new_id(), 30)
    stopped, go, read = threading.Event(), threading.Event(), broadcast.store.cursor
    stack.callback(go.set)

    def read_late(*arguments, **options):
        if threading.current_thread().name.startswith("_apply"):
            stopped.set()
            go.wait(60)
        return read(*arguments, **options)

    monkeypatch.setattr(broadcast.store, "cursor", read_late)
    assert stopped.wait(30)
    tip = causal.sequencer.tip()
    call = broadcast.submit_many([new_id()], 60)
    until(lambda: causal.sequencer.tip() > tip)
    assert causal.append(new_id(), 30).zk_id == 3
    go.set()
    assert [row.zk_id for row in call.result(20)] == [2]


@pytest.mark.parametrize(("first", "second"), [("naive", "causal"), ("causal", "naive"), ("numbered", "locked")])
def test_a_chain_is_ordered_in_one_way_and_another_writer_is_refused_before_it_sends_anything(
    views: dict[str, View], stack: ExitStack, first: str, second: str
) -> None:
    us, eu = list(views.values())[:2]
    row = stack.enter_context(open_writer(first, us)).append(new_id())
    until(lambda: last(eu) == row)
    other = stack.enter_context(open_writer(second, eu))
    with Log(us) as sequencer:
        before = sequencer.tip()
        with pytest.raises(WrongKind, match="nothing was sent") as raised:
            other.append(new_id())
        assert raised.value.definite
        assert f"{(first if second == 'naive' else second).replace('causal', 'log')!r}" in str(raised.value)
        assert sequencer.tip() == before
    assert last(eu) == row


def test_naive_appends_without_a_quorum_and_not_to_a_chain_that_others_have_ordered(
    cluster: Backend, views: dict[str, View], stack: ExitStack
) -> None:
    alone, *others = views
    writer = stack.enter_context(open_writer("naive", views[alone]))
    with ExitStack() as cuts:
        for other in others:
            cuts.enter_context(Faults(cluster).cut(alone, other))
        assert [writer.append(new_id()).zk_id for _ in range(3)] == [1, 2, 3]
        assert stack.enter_context(open_writer("naive", views[alone])).append(new_id()).zk_id == 4
    chains.begin_chain(list(views.values()))
    row = stack.enter_context(open_writer("causal", views[others[0]])).append(new_id())
    until(lambda: last(views[alone]) == row)
    with ExitStack() as cuts:
        for other in others:
            cuts.enter_context(Faults(cluster).cut(alone, other))
        with pytest.raises(WrongKind, match=r"order it by 'log'.*nothing was sent"):
            writer.append(new_id())


def test_a_students_writer_of_twenty_lines_gets_the_queue_and_the_guard_of_the_others(
    views: dict[str, View], stack: ExitStack
) -> None:
    writers = [stack.enter_context(open_writer("tests.helpers.own_writers:Mine", view)) for view in views.values()]
    requests = [[new_id() for _ in range(20)] for _ in writers]
    asked = [writer.submit_many(ids, 30) for writer, ids in zip(writers, requests, strict=True)]  # type: ignore[attr-defined]
    rows = [row for answer in asked for row in answer.result(30)]
    assert the_chain(views) == sorted(rows)
    assert verify_chain(sorted(rows)).valid
    assert isinstance(told(stack.enter_context(open_writer("causal", next(iter(views.values()))))), WrongKind)


def test_a_students_writer_inserts_nothing_of_the_log_into_a_chain_of_another_kind(
    views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    view = next(iter(views.values()))
    store = stack.enter_context(Store(view))
    stack.enter_context(Log(view)).ordering(store.cursor().chain, "numbered", 60)
    late = stack.enter_context(open_writer("tests.helpers.own_writers:Mine", view))
    monkeypatch.setattr(late, "admit", lambda _: None)  # it was admitted to the chain before
    with pytest.raises(Indefinite, match="nothing of the log is inserted"):
        late.append(new_id(), 60)
    assert store.last() is None


def test_waiting_appends_share_the_next_entry_with_the_callers_that_were_just_answered(
    views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(batching, "STALLED_SECONDS", 100)  # no pause of a busy machine ends a wait
    monkeypatch.setattr(batching, "LINGER_SHARE", 100)
    numbered, proceed = threading.Event(), threading.Event()
    writer = stack.enter_context(Causal(views["eu-west"], lambda _step: (numbered.set(), proceed.wait(60))))
    first = writer.submit_many([new_id() for _ in range(3)], 20)
    assert numbered.wait(30)
    writer.submit(new_id(), 1000)
    time.sleep(2)  # a tenth of the first timeout, which must not hurry later appends
    proceed.set()
    first.result(30)
    time.sleep(0.2)
    writer.submit_many([new_id() for _ in range(3)], 1000).result(30)
    sizes = "select count(*) from pghc.request where zk_id > 0 group by position order by position"
    assert writer.store.rows(sizes) == [(3,), (4,)]
    until(lambda: not writer._in_flight, 20)


@pytest.mark.parametrize(("limit", "timeout"), [(batching.STALLED_SECONDS, 1000), (1000, 20)])
def test_an_append_waits_for_a_stalled_entry_neither_long_nor_for_much_of_its_time(
    views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch, limit: float, timeout: float
) -> None:
    monkeypatch.setattr(batching, "STALLED_SECONDS", limit)
    stalled, over = threading.Event(), threading.Event()

    def stall_once(_step: str) -> None:
        if not stalled.is_set():
            stalled.set()
            over.wait(90)

    writer = stack.enter_context(Causal(views["eu-west"], stall_once))
    stack.callback(over.set)
    writer.submit_many([new_id() for _ in range(5)], 90)
    assert stalled.wait(30)
    assert writer.submit(new_id(), timeout).result(30).zk_id == 6


def test_idle_writers_write_nothing_to_zookeeper(views: dict[str, View], stack: ExitStack) -> None:
    writer = stack.enter_context(Causal(views["eu-west"]))
    writer.append(new_id())

    def last_change(after: float) -> int:
        time.sleep(after)
        writer.log.tip()
        return writer.log.client.last_zxid

    until(lambda: last_change(0) == last_change(2 * housekeeping.EVERY_SECONDS), 60)


def last(view: View) -> object:
    with Store(view) as store:
        return store.last()


def test_of_two_kinds_of_writer_that_are_first_at_once_one_is(views: dict[str, View], stack: ExitStack) -> None:
    for _ in range(3):
        chains.begin_chain(list(views.values()))
        pairs = zip(NAMES[1:], (*views.values(), *views.values()), strict=False)  # naive agrees with nobody
        writers = [stack.enter_context(open_writer(name, view)) for name, view in pairs]
        with ThreadPoolExecutor() as pool:
            answers = list(pool.map(told, writers))
        accepted = {w.ordering for w, answer in zip(writers, answers, strict=True) if not isinstance(answer, WrongKind)}
        assert len(accepted) == 1, answers


@pytest.mark.parametrize(("writer", "other"), [("causal", "numbered"), ("broadcast", "naive")])
def test_what_comes_into_the_log_of_a_chain_of_another_kind_becomes_no_row(
    views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch, writer: str, other: str
) -> None:
    us, eu = list(views.values())[:2]
    late = stack.enter_context(open_writer(writer, eu))
    late.append(new_id())
    chains.begin_chain(list(views.values()))
    with Store(us) as store, Log(us) as sequencer:
        sequencer.ordering(store.cursor().chain, other)
    with monkeypatch.context() as stopped:  # between its look at the chain before and its entry in the log
        stopped.setattr(late, "admit", lambda _: None)
        assert isinstance(told(late, 2.0), Indefinite)
    assert isinstance(told(late), WrongKind)
    rows = [stack.enter_context(open_writer(other, us)).append(new_id())]
    assert the_chain(views) == rows


def outcome(writer: object, timeout: float = 5.0) -> object:
    try:
        return writer.append(new_id(), timeout)  # type: ignore[attr-defined]
    except PghcError as error:
        return error


def told(writer: object, timeout: float = 5.0) -> object:
    """The outcome once servers have answered in time: before that nothing was sent, and nothing is known."""
    deadline = time.monotonic() + 60
    while isinstance(answer := outcome(writer, timeout), Unavailable) and time.monotonic() < deadline:
        pass
    return answer


# 2  False certainty


def test_a_lost_reply_followed_by_a_lost_quorum_is_indefinite(
    views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    view = next(iter(views.values()))
    sequencer, other = stack.enter_context(Log(view)), stack.enter_context(Log(view))
    create, calls = sequencer._create, []

    def lose(segment: Segment, data: bytes) -> IAsyncResult:
        answer = create(segment, data)
        calls.append(answer.get(timeout=10))
        if len(calls) == 1:  # it is in the log, and its reply is lost; then somebody begins another segment
            other.rotate()
            raise ConnectionLoss
        return answer

    def no_quorum(_segment: Segment, timeout: float) -> None:
        time.sleep(timeout)
        raise Unavailable("no quorum")

    monkeypatch.setattr(sequencer, "_create", lose)
    monkeypatch.setattr(sequencer, "next_segment", no_quorum)
    with pytest.raises(Indefinite, match="may have happened"):
        sequencer.take(Entry(f"{view.region}-primary", (new_id(),)), 10)
    assert len(calls) == 2


# 3  Poison


@pytest.mark.parametrize("writer", ["locked", "causal"])
def test_a_request_id_that_is_none_is_refused_and_a_known_one_in_another_form_is_the_same(
    views: dict[str, View], stack: ExitStack, writer: str
) -> None:
    view = next(iter(views.values()))
    opened = stack.enter_context(open_writer(writer, view))
    with pytest.raises(BadInput, match="hello"):
        opened.append("hello")
    request = new_id()
    row = opened.append(request)
    if opened.exactly_once:
        assert opened.append(request.upper()) == row
    assert opened.append(new_id()).zk_id == 2


@pytest.mark.parametrize("writer", LOG)
def test_what_stands_in_the_log_whoever_wrote_it_stops_nobody(
    views: dict[str, View], stack: ExitStack, writer: str
) -> None:
    writers = [stack.enter_context(open_writer(writer, view)) for view in views.values()]
    rows = [writers[0].append(new_id())]
    sequencer = stack.enter_context(Log(next(iter(views.values()))))
    request = new_id()
    for data in (
        b"hello",
        b"",
        b"\xff\x00",
        b"[" * 50_000,
        b'{"node_id": "us-east-primary", "requests": ["hello"]}',
        b'{"node_id": "us-east-primary", "requests": "%s"}' % request.encode(),
        b'{"node_id": "us-east-primary", "requests": ["%s"]}' % request.upper().encode(),
        b'{"node_id": "US East", "requests": ["%s"]}' % request.encode(),
        b'{"node_id": 7, "requests": [["x"]]}',
    ):
        assert sequencer._create(sequencer._segments[-1], data).get(timeout=10)
        rows += [each.append(new_id()) for each in writers]
    assert the_chain(views) == rows


# 4  A full log


def test_a_full_log_refuses_appends_and_names_the_region_that_is_behind(
    cluster: Backend, views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    us, eu = list(views)[:2]
    monkeypatch.setattr(housekeeping, "LOG_BYTES", 100_000)
    monkeypatch.setattr(housekeeping, "SMALL_LOG_ENTRIES", 5)
    writers = [stack.enter_context(open_writer("broadcast", view)) for view in views.values()]
    assert writers[1].append(new_id()).zk_id == 1
    answered, log = 1, stack.enter_context(Log(views[eu]))
    before = log.size(20)  # earlier tests' entries are there, too
    with Faults(cluster).pause(f"{us}-primary"):
        error = None
        deadline = time.monotonic() + 60
        # For a moment another region may be farther behind
        while not (isinstance(error, Unavailable) and f"it waits for {us}" in str(error)):
            assert time.monotonic() < deadline, f"the log takes without end: {error}"
            try:
                answered += len(writers[1].submit_many([new_id() for _ in range(500)]).result(4))  # type: ignore[attr-defined]
            except TimeoutError:
                error = outcome(writers[1], 2)
        assert "nothing was written" in str(error)
        assert log.size(20) - before < 1_000_000
    deadline = time.monotonic() + 60
    while isinstance(outcome(writers[1], 3), PghcError):
        assert time.monotonic() < deadline, "it goes on when the region is back"
    assert len(the_chain(views)) > answered


def test_a_log_that_is_filled_by_numbers_alone_refuses_more(
    views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refused() -> bool:
        answer = outcome(writer, 1)
        return isinstance(answer, Unavailable) and "full, nothing was written" in str(answer)

    writer = stack.enter_context(open_writer("numbered", views["us-east"]))
    writer.append(new_id())
    monkeypatch.setattr(housekeeping, "LOG_BYTES", 1)
    until(refused)
    monkeypatch.undo()
    until(lambda: not refused())


# 5  A dead client


def test_a_client_whose_loop_ends_for_whatever_reason_begins_another(
    views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    sequencer = stack.enter_context(Log(next(iter(views.values()))))
    connection, failed = sequencer.client._connection, []
    read = connection._read_socket

    def fail_once(timeout: float) -> object:
        if not failed:
            failed.append(True)
            raise ValueError("a defect")
        return read(timeout)

    monkeypatch.setattr(connection, "_read_socket", fail_once)
    position = sequencer.take(Entry("us-east-primary", (new_id(),)))
    assert failed
    assert sequencer.take(Entry("us-east-primary", (new_id(),))) == position + 1


# 6  Timeouts are kept


@pytest.mark.timing
def test_an_append_keeps_its_time_while_the_cursor_creeps(views: dict[str, View], stack: ExitStack) -> None:
    us = next(iter(views.values()))
    writer, store = stack.enter_context(open_writer("causal", us)), stack.enter_context(Store(us))
    writer.patience = 20.0  # else it completes the rows whenever the cursor rests for as long as a link takes
    writer.append(new_id())  # so that the next one is soon in the log
    others = stack.enter_context(Log(us))
    requests = [new_id() for _ in range(40)]
    taken = [others.take_async(Entry(store.node, (request,))) for request in requests]
    first = min(position_of(segment, answer.get(timeout=20)) for segment, answer in taken)
    stop = threading.Event()

    def creep() -> None:
        for number, request in enumerate(requests):
            cursor = store.cursor()
            if stop.wait(0.25) or cursor.position >= first + number:
                return
            row = successor(cursor, store.node)
            new = Cursor(first + number, row.zk_id, row.hash, cursor.chain)
            store.apply(cursor, new, [row], [(request, row.zk_id, new.position)])

    thread = threading.Thread(target=creep)
    thread.start()
    began = time.monotonic()
    with pytest.raises(Indefinite):
        writer.append(new_id(), 2.0)
    took = time.monotonic() - began
    stop.set()
    thread.join()
    assert took < 8, "the cursor creeps for 10 s"


SLACK = 0.5  # seconds: a busy machine's


@pytest.mark.parametrize(
    ("writer", "slow"),
    [("causal", "primary"), ("broadcast", "primary"), ("causal", "zookeeper"), ("locked", "zookeeper")],
)
@pytest.mark.timing
def test_an_append_keeps_its_time_while_a_server_is_silent(
    cluster: Backend, views: dict[str, View], stack: ExitStack, writer: str, slow: str
) -> None:
    us = next(iter(views))
    opened = stack.enter_context(open_writer(writer, views[us]))
    opened.append(new_id())
    with Faults(cluster).pause(f"{us}-{slow}"):

        @given(st.floats(0.2, 1.5))
        @settings(
            max_examples=3,
            deadline=None,
            suppress_health_check=list(HealthCheck),
            derandomize=True,
            phases=[Phase.generate],  # shrinking a failure would take five minutes
        )
        def check(timeout: float) -> None:
            with Stalls() as stalls:
                began = time.monotonic()
                with suppress(PghcError):
                    opened.append(new_id(), timeout)
                took = time.monotonic() - began
            assert took - stalls.lost < 1.1 * timeout + SLACK

        check()


# 7  Stale segments


# 8  Void positions


def test_void_positions_are_learned_from_the_log_by_all_at_once(views: dict[str, View], stack: ExitStack) -> None:
    us, eu = list(views.values())[:2]
    one, other = stack.enter_context(Causal(us)), stack.enter_context(Causal(eu))
    one.patience = other.patience = 8.0
    request = new_id()
    row = one.append(request)
    until(lambda: last(eu) == row)
    for _ in range(3):
        with Log(us) as sequencer:
            for entry in (Entry(one.node_id, (request,)), Entry(one.node_id, ())):  # a lost reply's, and an empty one
                sequencer.take(entry)
        row = other.append(new_id(), 7.5)  # it does not wait for rows that will never come: its patience is longer
        until(lambda r=row: last(us) == r)
    assert len(the_chain(views)) == 4


def test_the_entries_of_broadcast_are_not_waited_for(views: dict[str, View], stack: ExitStack) -> None:
    us, eu = list(views.values())[:2]
    with open_writer("broadcast", us) as one:
        row = one.append(new_id())
    other = stack.enter_context(Causal(eu))
    other.patience = 8.0
    assert other.append(new_id(), 7.5).zk_id == row.zk_id + 1


# 9  A chain begun while another is in use


def test_two_that_begin_a_chain_at_once_begin_one_after_the_other(views: dict[str, View], stack: ExitStack) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda _: chains.begin_chain(list(views.values())), range(3)))
    begun = {store_cursor(view) for view in views.values()}
    assert len(begun) == 1
    rows = [stack.enter_context(open_writer("causal", view)).append(new_id()) for view in views.values()]
    assert the_chain(views) == rows


def store_cursor(view: View) -> Cursor:
    with Store(view) as store:
        return store.cursor()


@pytest.mark.parametrize("writer", LOG)
def test_who_writes_to_a_chain_that_another_follows_is_refused_or_indefinite(
    views: dict[str, View], stack: ExitStack, writer: str
) -> None:
    writers = [stack.enter_context(open_writer(writer, view)) for view in views.values()]
    stop = threading.Event()
    stack.callback(stop.set)  # whatever fails
    answers: list[tuple[int, float, object]] = []  # of which writer, and when the append began

    def client(number: int) -> None:
        while not stop.is_set():
            began = time.monotonic()
            answers.append((number, began, outcome(writers[number], 3)))

    threads = [threading.Thread(target=client, args=(number,)) for number in range(len(writers))]
    for thread in threads:
        thread.start()
    time.sleep(1)
    chains.begin_chain(list(views.values()), writers[0].ordering)
    begun = time.monotonic()

    def rows(number: int) -> set[Row]:
        """Of that writer's appends that began after the chain did, whenever their answers were looked at."""
        return {row for n, began, row in answers.copy() if n == number and began > begun and isinstance(row, Row)}

    numbers = range(len(writers))
    time.sleep(1.5)
    while not all(map(rows, numbers)) and time.monotonic() < begun + (60 if writer in LOG else 20):
        time.sleep(0.1)
    stop.set()
    for thread in threads:
        thread.join()
    errors = [answer for _, _, answer in answers if isinstance(answer, Exception)]
    assert all(isinstance(error, Conflict | Indefinite | Unavailable) for error in errors), errors
    if writer in LOG:
        chain = the_chain(views)
        assert all(map(rows, numbers)), "each writer goes on with the new chain"
        assert set().union(*map(rows, numbers)) <= set(chain)
        assert verify_chain(chain, whole=True).valid


# 10  Older disks


def test_a_log_that_is_not_that_of_the_databases_is_noticed_at_once(views: dict[str, View], stack: ExitStack) -> None:
    view = next(iter(views.values()))
    writer = stack.enter_context(open_writer("causal", view))
    writer.append(new_id())
    empty_the_log(view)
    said = [str(outcome(writer, 5)) for _ in range(2)]
    assert any("was deleted" in each for each in said), f"by the first append or the second: {said}"
    with Log(view):  # somebody makes the log anew: it is not that of the databases
        until(lambda: "older than the database" in str(outcome(writer, 5)))
    assert isinstance(outcome(writer, 5), ClusterError)
    chains.begin_chain(list(views.values()))
    until(lambda: not isinstance(outcome(writer), PghcError))
    assert settled_chains(views)[view.region]


def test_a_log_that_is_deleted_while_its_tip_is_read_is_called_deleted(views, stack, monkeypatch):
    view = next(iter(views.values()))
    stack.callback(chains.begin_chain, list(views.values()))
    sequencer = stack.enter_context(Log(view))
    read_end = sequencer._end

    def delete_and_read_end(segment, deadline):
        empty_the_log(view)
        return read_end(segment, deadline)

    monkeypatch.setattr(sequencer, "_end", delete_and_read_end)
    with pytest.raises(ClusterError, match="was deleted"):
        sequencer.tip(180)


def test_a_log_is_never_without_a_segment(views: dict[str, View], stack: ExitStack) -> None:
    view = next(iter(views.values()))
    sequencer = stack.enter_context(Log(view))
    empty_the_log(view)
    with Log(view) as maker:
        log, first = (sequencer.client.exists(path) for path in ("/pghc/log", maker._segments[0].path))
        assert log.czxid == first.czxid, "one transaction made both"
    sequencer.client.delete(first_path := maker._segments[0].path)
    for ask in (sequencer.tip, sequencer.rotate, lambda: Log(view)):  # as amid a deletion
        with pytest.raises(ClusterError, match="was deleted"):
            ask()
    sequencer.client.create(first_path, b'{"base": 0}')
    chains.begin_chain(list(views.values()))


def test_a_primary_that_is_older_than_the_log_is_noticed(views: dict[str, View], stack: ExitStack) -> None:
    view = next(iter(views.values()))
    sequencer = stack.enter_context(Log(view))
    sequencer.take(Entry("us-east-primary", ()))
    sequencer.rotate()
    first = sequencer.tip()
    sequencer.truncate(first)
    sequencer.check("us-east-primary", first)
    with pytest.raises(ClusterError, match=r"us-east-primary.*older than what all regions had reported"):
        sequencer.check("us-east-primary", first - 1)
    with pytest.raises(ClusterError, match="older than the database"):
        sequencer.check("us-east-primary", first + 1)


# What waits for a message to ZooKeeper's leader, and what need not


def far_from_the_leader(cluster: Backend, views: dict[str, View]) -> str:
    """A region whose ZooKeeper server is a follower; its links to the others take 150 ms from now on."""
    near = leader(cluster).region
    far = next(name for name in views if name != near)
    for other in views:
        if other != far:
            cluster.set_link(far, other, delay_ms=150)
            cluster.set_link(other, far, delay_ms=150)
    return far


@pytest.mark.parametrize("name", ["causal"])
def test_reading_the_log_waits_for_no_housekeeping(
    cluster: Backend, views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    """Were they of one session, a read would be answered after the report that was sent before it, and not during it.

    Counted, not timed: on a busy machine each may be slow, and there are some twenty reads to a report.
    """
    report = Log._report
    reads: list[tuple[float, float]] = []  # when they began and ended
    during: list[int] = []  # of each report, how many reads did both in its time

    def watched(self: Log, *arguments: Any) -> None:
        began = time.monotonic()
        report(self, *arguments)
        ended = time.monotonic()
        during.append(sum(began < first and last < ended for first, last in reads.copy()))

    writer = stack.enter_context(open_writer(name, views[far_from_the_leader(cluster, views)]))
    assert isinstance(writer, Queued)
    position = writer.append(new_id(), 20) and writer.store.cursor().position
    monkeypatch.setattr(Log, "_report", watched)  # a message to the leader and back: 0.3 s
    monkeypatch.setattr(Log, "reports", lambda *_: dict.fromkeys(views, 0))  # so each turn has progress to report
    deadline = time.monotonic() + 120
    while sum(count >= 5 for count in during) < 3:
        assert time.monotonic() < deadline, f"reads during each report: {during}"
        began = time.monotonic()
        writer.log.read(position, position)
        reads.append((began, time.monotonic()))
        time.sleep(0.01)


class Slow:
    """A question to ZooKeeper whose answer comes 20 ms after it is waited for."""

    def __init__(self, ask: Callable[[str], IAsyncResult], path: str) -> None:
        self._answer = ask(path)

    def get(self, timeout: float) -> object:
        time.sleep(min(timeout, 0.02))
        if timeout <= 0.02:
            raise KazooTimeoutError
        return self._answer.get(timeout=timeout - 0.02)


def test_an_applier_goes_on_where_its_region_is_when_others_have_moved_it(
    cluster: Backend, views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    us, eu = list(views)[:2]
    stack.enter_context(Faults(cluster).kill(f"{us}-api"))  # its writer would bring the region forward after 10 s
    near, far = (stack.enter_context(open_writer("broadcast", views[name])) for name in (us, eu))
    assert isinstance(near, Broadcast)
    near.append(new_id())
    unseen = near.log.tip() + 1
    beyond = near.log.wait_beyond

    def short_sighted(position: int, timeout: float) -> int:
        if position >= unseen:
            return beyond(position, timeout)
        time.sleep(timeout)
        return position

    monkeypatch.setattr(near.log, "wait_beyond", short_sighted)
    time.sleep(0.6)  # the look that was under way
    far.append(new_id())
    joining.insert_missing(views[us])
    assert near.store.cursor().position == unseen
    far.append(new_id())
    until(lambda: near.store.cursor().position > unseen)


def test_who_lived_through_the_loss_of_the_log_reads_the_one_that_was_begun_after_it(
    views: dict[str, View], stack: ExitStack
) -> None:
    view = next(iter(views.values()))
    empty_the_log(view)  # so that both logs count their segments from one
    old = stack.enter_context(Log(view))
    old.rotate()
    old.take(Entry("us-east-primary", ()))
    after = old.tip() + 5000
    old.client.delete("/pghc/log", recursive=True)  # as when the data of all ZooKeeper's servers is gone
    new = stack.enter_context(Log(view))
    begun = new.begin_chain(after)
    assert begun > after
    assert old.tip() == begun
    assert old.take(Entry("us-east-primary", ())) == begun + 1
    chains.begin_chain(list(views.values()))
