"""The turns of a BatchWriter, in the races and faults that real servers seldom show on demand."""

import asyncio
import threading
import time
from contextlib import ExitStack, nullcontext
from unittest.mock import Mock

import psycopg
import pytest

from pghc.core import NotCommitted, SetupError
from pghc.core.guards import timers
from pghc.core.guards.arguments import Limits
from pghc.core.guards.awaiting import in_own_thread
from pghc.core.guards.batch import Arguments, Batch, BatchGuard
from pghc.core.guards.line import PlaceInLine
from pghc.core.guards.scheduler import TurnScheduler
from pghc.core.guards.stalls import Stalls
from tests.helpers.waiting import until

US = "us-east"


def living_session():
    return Mock(db=Mock(closed=False), has_ended=lambda: False)


@pytest.fixture
def open_session(monkeypatch):
    monkeypatch.setattr("pghc.core.guards.batch.WriterSession", opener := Mock(return_value=living_session()))
    monkeypatch.setattr(BatchGuard, "check", Mock())
    monkeypatch.setattr("pghc.core.guards.batch.server_of", lambda _: "server")
    monkeypatch.setattr("pghc.core.guards.observer.Observer.ask", Mock())
    monkeypatch.setattr("pghc.core.guards.second_copy.Receipt.confirm", Mock())
    monkeypatch.setattr("pghc.core.guards.line.OVERDUE_SECONDS", 60)  # a stall of the machine must not end a turn
    return opener


@pytest.fixture
def session(open_session):
    return open_session.return_value


def new_turns(timeout=60, give_up=None):
    return TurnScheduler(
        Arguments(Mock(), US, Mock(), Limits(timeout, 1, 5, 0.25), [], Stalls(US, 1), give_up or Mock())
    )


def take_a_turn(turns):
    with turns.wait_in_line():
        pass


def use_one_of_three(batch):
    batch.replace(range(1, 4))
    batch.use_up_to(1)


def freeze(session):
    """The primary does not answer a reset. Returns an event that is set when the writer hangs up."""

    def reset(*_, **__):
        hung_up.wait(20)
        session.is_reusable = False

    hung_up = threading.Event()
    session.reset, session.hang_up = reset, hung_up.set
    return hung_up


# Numbers


def test_the_time_of_each_batch_runs_from_its_first_transaction():
    use_one_of_three(batch := Batch())
    batch.replace(range(7, 10))
    batch.use_up_to(6)
    assert batch.began is None
    batch.use_up_to(7)
    began = batch.began
    batch.use_up_to(8)
    assert batch.began == began


def test_a_batch_that_still_waits_for_earlier_entries_keeps_all_its_numbers():
    batch = Batch()
    batch.replace(range(7, 10))
    batch.use_up_to(5)
    assert batch.unused == range(7, 10)


def test_a_caller_whose_time_is_nearly_over_takes_no_numbers_for_the_others(session, monkeypatch):
    monkeypatch.setattr("pghc.core.guards.guard.TransactionGuard.catching_up", lambda _: nullcontext())
    with new_turns().wait_in_line() as guard:
        guard.seconds_left = lambda: 0.5
        with guard.catching_up():
            pass  # alone, it may try
        guard.line.join(PlaceInLine())
        with pytest.raises(TimeoutError, match="too little time"), guard.catching_up():
            pass


# The line


def test_a_caller_who_gets_no_turn_is_told_for_which_entry_the_line_waits(session):
    turns = new_turns(timeout=0.01)
    turns._line.join(PlaceInLine())
    turns._shared.batch.awaited = 7
    with pytest.raises(NotCommitted, match="waits for entry 7"):
        take_a_turn(turns)


def test_a_caller_has_little_patience_with_an_entry_for_which_the_line_has_waited_long(session, monkeypatch):
    monkeypatch.setattr("pghc.core.guards.guard.TransactionGuard.wait_for_entry", Mock())
    turns = new_turns(timeout=4)
    with turns.wait_in_line() as first:
        first.wait_for_entry(1)
        assert first._patience_with(1) == 1
        first.batch.awaited_since -= 2.1
    with turns.wait_in_line() as second:
        second.wait_for_entry(1)
        assert second._patience_with(1) == 0.5


def test_a_caller_who_times_out_before_its_block_keeps_the_turn_while_it_may_change_the_batch(session):
    hung_up = freeze(session)
    with new_turns(timeout=0.01).wait_in_line() as guard:
        guard.line.join(waiting := PlaceInLine())
        assert hung_up.wait(20)
        assert not waiting.turn.wait(0.1)
    assert waiting.turn.is_set()


def test_a_forked_child_neither_uses_nor_closes_the_connection_of_its_parent(session, monkeypatch):
    take_a_turn(turns := new_turns())
    session.reset_mock()
    monkeypatch.setattr("pghc.core.guards.scheduler.os", Mock(getpid=lambda: -1))
    with pytest.raises(SetupError, match="after the fork"):
        take_a_turn(turns)
    turns.close()
    assert not session.mock_calls


def test_a_caller_whose_time_a_frozen_primary_has_used_up_does_not_connect_again(session, open_session):
    take_a_turn(turns := new_turns())
    freeze(session)
    with pytest.raises(TimeoutError, match="did not answer"), turns._shared.turn(time.monotonic(), Mock(), Mock()):
        pass
    open_session.assert_called_once()


# After the last turn


@pytest.mark.parametrize("error", [psycopg.OperationalError, TimeoutError, SetupError])
def test_a_failure_to_fill_the_numbers_left_over_abandons_them_and_does_not_fail_the_last_caller(session, error):
    with new_turns(give_up=(give_up := Mock(side_effect=error))).wait_in_line() as guard:
        use_one_of_three(guard.batch)
    give_up.assert_called_once()
    assert not guard.batch.unused


def test_the_last_caller_does_not_wait_for_a_new_connection_to_fill_the_numbers_left_over(session):
    fillers = []
    turns = new_turns(give_up=lambda *_: fillers.append(threading.current_thread()))
    with turns.wait_in_line() as guard:
        use_one_of_three(guard.batch)
        session.is_reusable = False
    turns.close()
    [filler] = fillers
    assert filler is not threading.current_thread()


def test_a_primary_that_freezes_after_the_commit_does_not_hold_the_last_caller(session):
    with new_turns(timeout=0.1).wait_in_line():
        hung_up = freeze(session)
    assert hung_up.is_set()


# Timers


def test_the_watchdog_leaves_the_session_alone_after_the_turn(session):
    with timers.Watchdog().watching(session, time.monotonic() + 60):
        pass
    session.has_ended = lambda: True
    time.sleep(3 * timers.WATCH_SECONDS)
    session.hang_up.assert_not_called()


def test_a_stuck_caller_who_returns_does_not_end_the_watch_of_the_next_turn(session):
    watchdog, overtaken, ended = timers.Watchdog(), threading.Event(), threading.Event()
    with ExitStack() as next_turn:
        with watchdog.watching(living_session(), 0, overtaken.set):
            assert overtaken.wait(20)
            next_turn.enter_context(watchdog.watching(session, time.monotonic() + 60, ended.set))
        session.has_ended = lambda: True
        assert ended.wait(20)


def test_no_heartbeat_runs_once_the_wait_is_over(monkeypatch):
    def slow_beat(*_, **__):
        sent.set()
        time.sleep(0.05)
        events.append("beat")

    sent, events = threading.Event(), []
    monkeypatch.setattr(timers, "HEARTBEAT_SECONDS", 0.001)
    monkeypatch.setattr(timers, "query", slow_beat)
    with timers.heartbeat(Mock()):
        assert sent.wait(20)
    events.append("over")
    time.sleep(0.15)
    assert events[-1] == "over"


def test_a_cancelled_task_leaves_the_line_while_another_caller_keeps_the_turn(session):
    async def cancel_in_line():
        task = asyncio.create_task(in_own_thread(US, turns.wait_in_line(), function))
        await asyncio.to_thread(until, "the task waits", lambda: len(turns._line) == 2)
        task.cancel()
        await asyncio.wait([task])

    turns, function = new_turns(timeout=600), Mock()
    turns._line.join(holder := PlaceInLine())
    asyncio.run(cancel_in_line())
    until("the task has left", lambda: len(turns._line) == 1, 20)
    assert turns._line.holder is holder
    function.assert_not_called()
