"""What else may stand in the log's folder and in the log, and what a chain that ends leaves behind, on real servers."""

import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest
from kazoo.protocol.states import KazooState

from pghc.app.entries import VOID, Entry, Segment
from pghc.app.writers import housekeeping
from pghc.app.writers.base import Appender
from pghc.app.writers.broadcast import Broadcast
from pghc.app.writers.causal import Causal
from pghc.app.writers.choosing import open_writer
from pghc.app.zookeeper.log import Log
from pghc.app.zookeeper.truncation import APPLIED
from pghc.cluster.faults.injection import Faults
from pghc.cluster.interface import Backend
from pghc.core.chain import Row
from pghc.errors import ClusterError, Indefinite, PghcError
from pghc.lab.runs import chains
from pghc.topology import View
from tests.integration.app.test_invariants import empty_the_log, new_id, settled_chains, until


@pytest.fixture
def kept(cluster: Backend, views: dict[str, View]) -> Iterator[None]:
    """Nothing is truncated during the test: the log keeps what no replica of a region has."""
    region = cluster.topology.regions[-1]
    with ExitStack() as paused:
        for replica in {*region.databases} - {views[region.name].primary()}:
            paused.enter_context(Faults(cluster).pause(replica))
        yield


def outcome(writer: Appender, timeout: float = 9.0) -> Row | PghcError:
    try:
        return writer.append(new_id(), timeout)
    except PghcError as error:
        return error


@pytest.mark.exhaustive("other programs rarely write into the log")
@pytest.mark.parametrize("kind", [Causal])
def test_what_somebody_put_beside_the_segments_stops_nobody(
    views: dict[str, View], stack: ExitStack, kind: type[Causal | Broadcast]
) -> None:
    view = next(iter(views.values()))
    writer = stack.enter_context(kind(view))
    writer.append(new_id())
    writer.sequencer.client.create("/pghc/log/notes", b"a student's")
    try:
        time.sleep(2.5)  # two turns of housekeeping
        assert [each for each in threading.enumerate() if each.name == f"housekeeping {writer.node_id}"]
        assert isinstance(outcome(writer), Row)
        with Log(view) as another:
            assert another.tip() > 0
    finally:
        writer.sequencer.client.delete("/pghc/log/notes")


@pytest.mark.exhaustive("other programs rarely write into the log")
def test_what_somebody_put_among_the_entries_does_not_hold_up_truncation(
    views: dict[str, View], stack: ExitStack
) -> None:
    """A log that is not truncated gets full."""
    sequencer = stack.enter_context(Log(next(iter(views.values()))))
    segment = sequencer.rotate()
    sequencer.client.create(f"{segment.path}/notes/of/mine", b"a student's", makepath=True)
    sequencer.rotate()
    sequencer.truncate(sequencer.tip())
    assert not sequencer.client.exists(segment.path)
    chains.begin_chain(list(views.values()))


@pytest.mark.exhaustive("other programs rarely write into the log")
def test_what_somebody_wrote_over_a_region_s_report_is_replaced_by_its_next_one(views: dict[str, View]) -> None:
    """Meanwhile the region counts as one that needs all of the log."""
    with Log(next(iter(views.values()))) as sequencer:
        before = sequencer.report(1, term := sequencer.term())[sequencer.region]
        path = f"{APPLIED}/{sequencer.region}"
        for scribble in (b"a student's", b"", "²".encode(), b"9" * 5000):
            sequencer.client.set(path, scribble)
            now = sequencer.reports()[sequencer.region]
            assert now == 0 or now >= before, "a writer may have been quicker"
            assert sequencer.report(before, term)[sequencer.region] >= before


@pytest.mark.parametrize("kinds", [("causal", "broadcast", "causal")])
def test_what_somebody_put_among_the_entries_is_void_for_everybody(
    views: dict[str, View], kept: None, stack: ExitStack, kinds: tuple[str, ...]
) -> None:
    """It takes a number, and no entry ever has that number."""
    pairs = zip(kinds, views.values(), strict=True)
    first, *others = [stack.enter_context(open_writer(kind, view)) for kind, view in pairs]
    rows = [first.append(new_id())]
    sequencer = stack.enter_context(Log(next(iter(views.values()))))
    segment, tip = sequencer._segments[-1], sequencer.tip()
    for name in ("notes/of/mine", "todo"):
        sequencer.client.create(f"{segment.path}/{name}", b"a student's", makepath=True)
    rows += [each.append(new_id()) for each in (*others, first)]
    assert [row.zk_id for row in rows] == [1, 2, 3, 4]
    assert len(set(map(tuple, settled_chains(views).values()))) == 1
    assert sequencer.read(tip + 1, tip + 1) == [VOID]
    end = sequencer.tip()
    assert sequencer.read(end + 1, end + 2) == [], "what is to come is not void"
    assert sequencer.take(Entry("us-east-primary", ())) == end + 1


@pytest.mark.exhaustive("other programs rarely write into the log")
@pytest.mark.parametrize("kind", ["causal"])
def test_what_somebody_named_like_an_entry_to_come_is_none_for_whoever_reads_it_late(
    views: dict[str, View], stack: ExitStack, kind: str
) -> None:
    """No entry can have that name any more, so the log goes on in another segment."""
    one, other, _ = views.values()
    sequencer = stack.enter_context(Log(one))
    segment = sequencer.rotate()  # one from which nothing was deleted
    first = stack.enter_context(open_writer("broadcast", one))
    first.append(new_id())
    tip = sequencer.tip()
    sequencer.client.create(segment.node(tip + 2), b"a student's")
    said = [outcome(first) for _ in range(3)]
    said.append(outcome(stack.enter_context(open_writer(kind, other))))
    assert [each.zk_id for each in said if isinstance(each, Row)] == [2, 3, 4, 5]
    assert len(set(map(tuple, settled_chains({"one": one, "other": other}).values()))) == 1


@pytest.mark.exhaustive("other programs rarely write into the log")
def test_what_somebody_put_into_a_segment_after_its_end_has_no_position(
    views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Who rotates has read where it ends; before the next one begins, another reads the log."""
    one, other, late = (stack.enter_context(Log(view)) for view in views.values())
    old, tip, end, rotate = one._segments[-1], one.tip(), other._end, one.rotate
    ended, go = threading.Event(), threading.Event()

    def slow(segment: Segment, deadline: float) -> int:
        found = end(segment, deadline)
        if not ended.is_set():
            one.client.create(f"{segment.path}/notes", b"a student's")
            ended.set()
            go.wait(20)
        return found

    def overtaken(*given: Any) -> Segment:
        go.set()
        rotating.join()
        return rotate(*given)

    monkeypatch.setattr(other, "_end", slow)
    monkeypatch.setattr(one, "rotate", overtaken)
    rotating = threading.Thread(target=other.rotate, args=(old, 30))
    rotating.start()
    assert ended.wait(20)
    assert one.read(tip + 1, tip + 1) == []
    entry = Entry("us-east-primary", (new_id(),))
    assert other.take(entry) == late.tip() == tip + 1
    assert late.read(tip, tip + 1)[1:] == late.read(tip + 1, tip + 1) == [entry]
    chains.begin_chain(list(views.values()))


def test_an_entry_that_somebody_deleted_is_not_taken_for_void(views: dict[str, View], stack: ExitStack) -> None:
    """Others may have read it."""
    sequencer = stack.enter_context(Log(next(iter(views.values()))))
    sequencer.rotate()
    entry = Entry("us-east-primary", (new_id(),))
    first, *_ = [sequencer.take(entry) for _ in range(3)]
    sequencer.client.delete(sequencer._segments[-1].node(first + 1))
    assert sequencer.read(first, first + 2) == [entry]
    sequencer.rotate()
    chains.begin_chain(list(views.values()))


@pytest.mark.exhaustive("other programs rarely write into the log")
@pytest.mark.parametrize("kind", [Causal])
def test_where_an_entry_was_deleted_before_all_had_it_an_append_is_refused_and_says_why(
    views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch, kind: type[Causal | Broadcast]
) -> None:
    monkeypatch.setattr(housekeeping, "STALLED_TURNS", 2)
    writer = stack.enter_context(kind(next(iter(views.values()))))
    writer.append(new_id())
    lost, segment = writer.sequencer.tip() + 1, writer.sequencer._segments[-1]
    both = writer.sequencer.client.transaction()  # so that nobody reads it in between
    both.create(f"{segment.path}/n-", Entry("us-east-primary", (new_id(),)).encode(), sequence=True)
    both.delete(segment.node(lost))
    assert both.commit() == [segment.node(lost), True]
    until(lambda: isinstance(writer.trouble, ClusterError))
    said = outcome(writer)
    assert isinstance(said, ClusterError)
    assert f"position {lost} lacks its entry" in str(said)
    chains.begin_chain(list(views.values()))
    until(lambda: writer.trouble is None)
    assert isinstance(outcome(writer), Row)


@pytest.mark.exhaustive("other programs rarely write into the log")
def test_regions_make_the_same_of_an_entry_however_deep_it_is_nested(views: dict[str, View], stack: ExitStack) -> None:
    kinds = zip(["causal", "broadcast", "causal"], views.values(), strict=True)
    writers = [stack.enter_context(open_writer(name, view)) for name, view in kinds]
    assert all(isinstance(outcome(each), Row) for each in writers)
    sequencer = stack.enter_context(Log(next(iter(views.values()))))
    for deep in range(972, 994):
        entry = Entry("us-east-primary", (new_id(),), everywhere=True).encode()
        data = entry[:-1] + b', "x": ' + b"[" * deep + b"]" * deep + b"}"
        sequencer._create(sequencer._segments[-1], data).get(timeout=10)
    said = [outcome(each) for each in writers]
    assert all(isinstance(each, Row) for each in said), said
    assert [len(set(map(tuple, settled_chains(views).values())))] == [1]


def test_a_number_of_one_chain_is_not_that_of_the_next(views: dict[str, View], stack: ExitStack) -> None:
    """Two threads of one `Numbered`, and a chain begins while one of them has just taken its number."""
    at, go = threading.Event(), threading.Event()

    def step(name: str) -> None:
        if name == "numbered" and threading.current_thread().name == "slow":
            at.set()
            go.wait(20)

    writer = stack.enter_context(open_writer("numbered", next(iter(views.values())), step))
    for _ in range(3):
        writer.append(new_id())
    said: list[object] = []
    slow = threading.Thread(target=lambda: said.append(outcome(writer, 20)), name="slow")
    slow.start()
    assert at.wait(10)
    chains.begin_chain(list(views.values()))
    assert writer.append(new_id()).zk_id == 1
    go.set()
    slow.join()
    assert isinstance(said[0], PghcError), "its chain has ended"
    assert all([row.zk_id for row in chain] == [1] for chain in settled_chains(views).values())


def test_who_outlives_the_log_gets_its_positions_by_the_new_ones_numbers(
    views: dict[str, View], stack: ExitStack
) -> None:
    """Where ZooKeeper's data was emptied all sessions end; who appends before it looks must look first."""
    view = next(iter(views.values()))
    empty_the_log(view)  # so that both logs count their segments from one
    old = stack.enter_context(Log(view))
    old.rotate()
    old.take(Entry("us-east-primary", ()))
    after = old.tip() + 5000
    old.client.delete("/pghc/log", recursive=True)
    try:
        new = stack.enter_context(Log(list(views.values())[1]))
        while new._segments[-1].number < old._segments[-1].number - 1:
            new.rotate()
        begun = new.begin_chain(after)
        old.client.sync("/pghc/log")  # its server has heard of it, it has not
        for state in (KazooState.LOST, KazooState.CONNECTED):
            old._on_state(state)
        assert old.take(Entry("us-east-primary", ())) == begun + 1
    finally:
        chains.begin_chain(list(views.values()))


def test_a_chain_begins_above_what_any_region_has_settled_also_when_another_rotates_with_less(
    views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    one, other = (stack.enter_context(Log(view)) for view in list(views.values())[:2])
    tip, segment, rotate = one.tip(), one._segments[-1], one.rotate
    overtaken: list[int] = []

    def late(_segment: object = None, timeout: float | None = None, base: int = 0) -> Segment:
        if overtaken:
            return rotate(None, timeout, base)
        overtaken.append(other.rotate(base=tip + 5).base)
        return rotate(segment, timeout, base)  # which it had looked up before

    monkeypatch.setattr(one, "rotate", late)
    assert one.begin_chain(tip + 5000) == tip + 5001
    assert overtaken == [tip + 5]
    chains.begin_chain(list(views.values()))


def test_who_rotates_a_segment_of_an_older_log_goes_by_what_stands_there(
    views: dict[str, View], stack: ExitStack
) -> None:
    sequencer = stack.enter_context(Log(next(iter(views.values()))))
    current, tip = sequencer.rotate(), sequencer.tip()
    assert sequencer.rotate(Segment(current.number, current.base + 7000)).base == tip
    chains.begin_chain(list(views.values()))


def test_what_was_submitted_to_a_chain_that_ends_is_resolved(
    views: dict[str, View], stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    writer = stack.enter_context(Broadcast(next(iter(views.values()))))
    writer.append(new_id())
    read, go, apply = threading.Event(), threading.Event(), writer._apply_entries
    monkeypatch.setattr(writer, "_apply_entries", lambda *given: (read.set(), go.wait(60), apply(*given))[2])
    future = writer.submit(new_id())
    assert read.wait(20), "it is in the log"
    chains.begin_chain(list(views.values()))
    go.set()
    monkeypatch.undo()
    assert isinstance(future.exception(30), Indefinite)
    assert isinstance(outcome(writer), Row)
    assert not writer._calls


def test_of_what_was_put_into_the_log_in_part_nobody_is_told_that_nothing_was_written(
    views: dict[str, View], stack: ExitStack
) -> None:
    """The API gathers the appends of many clients in one call, and gives it up when its time is over."""

    def full(name: str) -> None:
        if name == "sent":  # from now on there is no room
            writer.sequencer.allow(False, "full")

    writer = stack.enter_context(Broadcast(next(iter(views.values())), full))
    requests = [new_id() for _ in range(2500)]
    call = writer._call(requests, False, 5)
    until(lambda: call.rows)
    assert isinstance(writer.give_up(call, 5), Indefinite)
