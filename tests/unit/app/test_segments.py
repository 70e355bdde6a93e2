"""What a sequencer knows of the log's segments, without any server."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import Mock, patch

import pytest
from kazoo.exceptions import ConnectionLoss
from kazoo.protocol.states import KazooState

from pghc.app.entries import Entry, Segment
from pghc.app.fold import Cursor
from pghc.app.postgres.replicas import Ends
from pghc.app.postgres.store import Store
from pghc.app.writers import housekeeping
from pghc.app.writers.broadcast import Broadcast
from pghc.app.zookeeper.log import LOOK_SECONDS, Log
from pghc.app.zookeeper.terms import Term
from pghc.errors import ClusterError, PghcError, Unavailable
from tests.helpers.stand_ins import VIEW, a_sequencer


class Later:
    """An answer that one thread gets late."""

    def __init__(self, value: Any, gate: threading.Event | None = None) -> None:
        self.value, self.gate, self.awaited = value, gate, threading.Event()

    def get(self, timeout: float) -> Any:
        self.awaited.set()
        if self.gate:
            self.gate.wait(60)
        return self.value


def test_an_old_answer_that_is_worked_on_late_makes_no_segment_unknown() -> None:
    log = a_sequencer(Segment(1, 0))
    log._born = log._seen = 7
    gate, early, late = threading.Event(), SimpleNamespace(czxid=7, pzxid=8), SimpleNamespace(czxid=7, pzxid=9)
    first = Later((["s0000000001"], early), gate)
    answers = iter([first, Later((["s0000000001", "s0000000002"], late))])
    log.client = SimpleNamespace(
        get_children_async=lambda *_, **__: next(answers),
        get_async=lambda _path: Later((b'{"base": 250}', None)),
    )  # type: ignore[assignment]
    slow = threading.Thread(target=log._load, args=(time.monotonic() + 5,))
    slow.start()
    assert first.awaited.wait(60)
    log._load(time.monotonic() + 5)
    assert log._segments[-1].number == 2
    gate.set()  # the thread that asked first is on only now
    slow.join()
    assert log._segments[-1].number == 2, (
        "`tip` reads the end of segment 1 now, `check` says that ZooKeeper was emptied"
    )


def test_where_only_a_stray_node_is_named_the_last_segment_that_was_known_is_asked_for() -> None:
    """The segments were deleted by a stranger: who asks for the end of the last one learns that."""
    log = a_sequencer(Segment(1, 0))
    log._born = log._seen = 7
    answer = Later((["stray"], SimpleNamespace(czxid=7, pzxid=8)))
    log.client = SimpleNamespace(get_children_async=lambda *_, **__: answer)  # type: ignore[assignment]
    log._load(time.monotonic() + 5)
    assert log._segments == [Segment(1, 0)]


def test_a_turn_of_housekeeping_that_fails_in_whatever_way_is_told_and_followed_by_another(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Without it nothing is truncated any more, and nothing bounds the log."""
    monkeypatch.setattr(housekeeping, "EVERY_SECONDS", 0.01)
    told: list[PghcError | None] = []
    twice = threading.Event()

    def tell(trouble: PghcError | None) -> None:
        told.append(trouble)
        if len(told) > 1:
            twice.set()

    store = cast(Store, SimpleNamespace(node="us-east-primary", view=VIEW))
    keeper = housekeeping.Housekeeping(store, cast(Log, SimpleNamespace()), tell)  # which has no `term`
    try:
        assert twice.wait(60)
    finally:
        keeper.close()
    assert "us-east-primary: housekeeping: AttributeError" in str(told[0])


def test_a_look_for_new_entries_is_not_cut_short_by_the_end_of_the_wait() -> None:
    """From a truncated segment to the next it takes three round trips: from a far server more than half a second."""
    sequencer = a_sequencer()
    given: list[float] = []

    def look(position: int, timeout: float) -> int:
        given.append(timeout)
        return position + 1

    with patch.object(sequencer, "_look_beyond", look):
        assert sequencer.wait_beyond(5, 0.9 * LOOK_SECONDS) == 6
    assert given == [LOOK_SECONDS]


# Who sleeps while others truncate what its region has settled


def a_keeper(log: Log) -> housekeeping.Housekeeping:
    """Housekeeping without its thread, while nothing changes in ZooKeeper."""
    log.region, log.client = "us-east", Mock(last_zxid=1)
    with patch.object(housekeeping.threading, "Thread"):
        keeper = housekeeping.Housekeeping(Mock(), log, print)
    keeper._secured = housekeeping.Secured(0)
    return keeper


def test_a_primary_is_not_taken_for_an_old_one_when_the_log_was_truncated_after_it_was_asked() -> None:
    log, term, ends = a_sequencer(Segment(1, 0)), Term(0, "us-east-primary"), [Ends(Cursor(7), 0, None)]

    def tip(_timeout: float | None = None) -> int:
        log._segments = [Segment(3, 9)]  # meanwhile the region went on, and all have reported it
        return 12

    keeper = a_keeper(log)
    keeper._term, keeper._cursor, keeper._standstill = term, Cursor(), 0
    keeper._primary = cast(Any, SimpleNamespace(ends=lambda: ends[-1]))
    with patch.multiple(
        log, term=lambda: term, tip=tip, ordering=lambda _: "log", reports=lambda: {"us-east": 7},
        truncate=lambda _: 0, allow=lambda _: None,
    ):  # fmt: skip
        keeper._turn()
        with pytest.raises(ClusterError, match="older than what all regions had reported"):
            keeper._turn()  # now the log was known to begin there before


def test_where_a_region_stands_still_the_next_place_is_looked_at_soon_also_while_nobody_appends() -> None:
    """A look fills the place of a stranger's node. Who deletes that node first leaves one that nobody can fill."""
    log, term, looked = a_sequencer(Segment(1, 0)), Term(0, "us-east-primary"), list[int]()
    keeper = a_keeper(log)
    keeper._term, keeper._cursor, keeper._standstill = term, Cursor(), 0
    keeper._primary = cast(Any, SimpleNamespace(ends=lambda: Ends(Cursor(7), 0, None)))
    with patch.multiple(
        log, term=lambda: term, tip=lambda _: 8, ordering=lambda _: "log", reports=lambda: {"us-east": 7},
        truncate=lambda _: 0, allow=lambda _: None, read=lambda first, _last: [looked.append(first)][:0],  # type: ignore[func-returns-value]
    ):  # fmt: skip
        keeper._turn()
        assert not looked
        keeper._turn()
        keeper._turn()
        assert looked == [8, 8]


def test_housekeeping_rests_while_nothing_changes_and_works_at_the_first_change() -> None:
    log = Mock(check=Mock(return_value=7), ordering=lambda _: "log", reports=lambda: {"us-east": 7})
    keeper = a_keeper(log)
    keeper._term, keeper._primary = log.term(), Mock(ends=lambda: Ends(Cursor(7), 0, None))
    for _ in range(4):
        keeper._turn()
    assert log.truncate.call_count == 2
    log.client.last_zxid += 1
    keeper._turn()
    assert log.truncate.call_count == 3


def test_an_applier_that_slept_while_the_log_was_truncated_asks_its_region_where_to_go_on() -> None:
    truncated = Mock(side_effect=ClusterError("log position 8 has been truncated"))
    with patch.object(Broadcast, "_connect"), patch.object(Broadcast, "node_id"), patch("threading.Thread"):
        applier = Broadcast(VIEW)
    applier.log = cast(Log, SimpleNamespace(wait_beyond=truncated, read=truncated))
    applier.store = cast(Store, SimpleNamespace(cursor=lambda: Cursor(9)))
    assert applier._wait_beyond(Cursor(7), 0.5) == 7
    assert applier._read_ahead(Cursor(7), 8) == []
    for ask in (applier._wait_beyond, applier._read_ahead):
        with pytest.raises(ClusterError, match="truncated"):
            ask(Cursor(9), 10)


def test_nor_does_housekeeping_take_its_region_for_an_old_one_that_has_gone_on_since_it_was_asked() -> None:
    log, term, cursors = a_sequencer(Segment(1, 0)), Term(0, "us-east-primary"), [Cursor(7)]

    def read(*_: int) -> list[Entry]:
        cursors.append(moved)
        raise ClusterError("log position 8 has been truncated")

    keeper = a_keeper(log)
    keeper._term, keeper._cursor, keeper._standstill = term, Cursor(7), 1
    keeper._primary = cast(Any, SimpleNamespace(ends=lambda: Ends(cursors[-1], 0, None)))
    with patch.multiple(
        log, term=lambda: term, tip=lambda _: 12, ordering=lambda _: "log", reports=lambda: {"us-east": 7},
        truncate=lambda _: 0, allow=lambda _: None, read=read,
    ):  # fmt: skip
        moved = Cursor(12)
        keeper._turn()
        cursors[:], moved, keeper._cursor = [Cursor(7)], Cursor(7), Cursor(7)
        with pytest.raises(ClusterError, match="truncated"):
            keeper._turn()


def test_a_call_that_waits_for_a_quorum_ends_when_the_sequencer_is_closed() -> None:
    sequencer = a_sequencer()
    sequencer._on_state(KazooState.SUSPENDED)
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(sequencer.await_quorum, "append", 100)
        time.sleep(0.1)
        sequencer.close()
        assert isinstance(waiting.exception(10), Unavailable)
    with pytest.raises(Unavailable):
        sequencer.await_quorum("append", 100)


def test_how_a_chain_is_ordered_is_asked_again_when_the_connection_breaks_meanwhile() -> None:
    """An append has its whole time for it, as it has for its number."""
    sequencer = a_sequencer()
    answer = sequencer.client.get_async.return_value
    answer.get.side_effect = [ConnectionLoss(), (b"log", None)]
    assert sequencer.ordering(7, "naive", 5) == "log"
    answer.get.side_effect = ConnectionLoss()
    with pytest.raises(Unavailable, match="learn how the chain is ordered"):
        sequencer.ordering(7, "naive", 0.05)


def test_the_tip_is_read_after_the_server_has_caught_up_with_the_leader() -> None:
    stat = SimpleNamespace(cversion=1, numChildren=1)
    log = a_sequencer(Segment(1, 0))
    client = log.client
    client.sync_async.return_value.get = lambda timeout: vars(stat).update(cversion=2, numChildren=2)
    client.exists_async.return_value.get = lambda timeout: stat
    with patch.object(log, "_load"):
        assert log.tip() == 2
