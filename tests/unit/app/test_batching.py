"""Which appends go together: decided by what waits, and by nothing that a clock says."""

import time
from concurrent.futures import Future, ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any, cast
from uuid import uuid4

import pytest

from pghc.app.fold import Cursor
from pghc.app.postgres.store import Store
from pghc.app.writers import queue
from pghc.app.writers.batching import GroupCommit
from pghc.app.writers.queue import Call, Queued
from pghc.app.zookeeper.log import Log
from pghc.cluster import topology_files
from pghc.core.chain import Row
from pghc.errors import Indefinite, PghcError, Unavailable, WrongKind
from pghc.topology import Credentials, View
from tests.unit.app.test_queue_answers import a_writer

TOPOLOGY = topology_files.load()
VIEW = View("us-east", TOPOLOGY, {}, Credentials("", "", ""))
#: Seconds that somebody waits who is not woken, and in which who is woken has gone on, also on a busy machine.
LONG, SOON = 100, 30


def submit(writer: Queued, count: int) -> tuple[list[str], Future[Any]]:
    requests = [str(uuid4()) for _ in range(count)]
    return requests, writer.submit_many(requests, LONG)


# An append that is asked for again


def writer_with_one_sent() -> tuple[Queued, str]:
    """And the request that it has sent and whose caller waits no longer."""
    writer, request = a_writer(), str(uuid4())
    first = writer._call([request], True, 1)
    assert writer.mark_sent(writer.next_batch(0)) == [request]
    assert isinstance(writer.give_up(first, 1), Indefinite)
    return writer, request


def test_who_asks_again_for_what_may_have_happened_is_not_told_by_a_time_out_that_it_did_not() -> None:
    writer, request = writer_with_one_sent()
    again = writer._call([request], True, 1)
    assert isinstance(writer.give_up(again, 1), Indefinite), "it waits in the queue, and the first attempt is under way"
    assert isinstance(writer.give_up(writer._call([request], True, 1), 1), Indefinite)


@pytest.mark.parametrize("marked", [False, True])
def test_nor_by_the_end_of_the_first_attempt(marked: bool) -> None:
    writer, request = writer_with_one_sent()
    again, other = writer._call([request], True, 1), writer._call([str(uuid4())], True, 1)
    if marked:
        writer.mark_sent(writer.next_batch(0))
    writer.fail([request], Unavailable("no quorum, nothing was written"))
    assert isinstance(again.exception(0), Indefinite)
    assert isinstance(writer.give_up(other, 1), Indefinite if marked else Unavailable)


def test_an_attempt_that_sent_nothing_takes_nothing_back_of_another_that_has_sent() -> None:
    """Given up while the first thread waits to be admitted, and asked for again: another thread has sent it."""
    writer, request = a_writer(), str(uuid4())
    first = writer._call([request], True, 1)
    slow = writer.next_batch(0)
    assert isinstance(writer.give_up(first, 1), Unavailable)
    again = writer._call([request], True, 1)
    assert writer.mark_sent(writer.next_batch(0)) == slow == [request]
    writer.fail(slow, Unavailable("no quorum, nothing was written"), sent=False)
    assert not again.done(), "the one that has sent it will tell"
    assert isinstance(writer.give_up(again, 1), Indefinite)


def test_what_is_there_and_was_told_with_others_that_failed_is_still_known_to_be_there() -> None:
    """Asked for again alone it is told at once, and not that nothing was written."""
    writer, one, other = a_writer(), str(uuid4()), str(uuid4())
    writer._call([one, other], False, 1)
    batch = writer.mark_sent(writer.next_batch(0))
    writer.answer({one: Row(1, "us-east-primary", "")})  # by another attempt
    writer.fail(batch, Indefinite("no answer"))
    again = writer._call([one], True, 1)
    writer.fail(writer.next_batch(0), Unavailable("no quorum, nothing was written"), sent=False)
    assert isinstance(again.exception(0), Indefinite)


def test_who_asks_again_in_time_is_not_refused_by_the_end_of_an_older_attempt() -> None:
    writer, request = a_writer(), str(uuid4())
    writer.give_up(writer._call([request], True, 1), 1)
    writer._call([request], True, 1)
    old = writer.next_batch(0)
    writer.give_up(writer._calls[request][0], 1)
    again = writer._call([request], True, 1)
    writer.fail(old, Unavailable("no quorum, nothing was written"), sent=False)
    assert not again.done()
    assert writer.next_batch(0) == [request]


def test_a_request_whose_first_attempt_has_ended_gets_the_error_of_the_next_one() -> None:
    """Its first caller waits for a moment, the second for longer."""

    class Alone(GroupCommit):
        node_id = "us-east-primary"

        def write(self, requests: list[str], deadline: float) -> dict[str, Row]:
            calls.append(self._call(requests, True, LONG))
            time.sleep(max(deadline - time.monotonic(), 0))
            raise Indefinite("no answer")

        def admit(self, timeout: float) -> None:
            if calls:
                raise Unavailable("no quorum, nothing was written")

    calls: list[Call] = []
    writer = Alone(VIEW)
    first = writer._call([str(uuid4())], True, 0.1)
    writer._write(writer.next_batch(0))
    [again] = calls
    again.deadline = 0.0  # its time is over
    writer._write(writer.next_batch(0))
    assert all(isinstance(call.exception(0), Indefinite) for call in (first, again))


def test_an_attempt_that_sent_nothing_and_is_the_only_one_says_so() -> None:
    writer = a_writer()
    calls = [writer._call([str(uuid4())], True, 1) for _ in range(2)]
    writer.fail(writer.mark_sent(writer.next_batch(0)), Unavailable("no quorum, nothing was written"))
    errors = [cast(PghcError, call.exception(0)) for call in calls]
    assert [error.definite for error in errors] == [True, True]


def test_an_attempt_that_ends_without_an_answer_is_remembered_by_whoever_asks_again() -> None:
    writer, request = a_writer(), str(uuid4())
    writer._call([request], True, 1)
    writer.fail(writer.mark_sent(writer.next_batch(0)), Indefinite("no answer"))
    again = writer._call([request], True, 1)
    writer.fail(writer.mark_sent(writer.next_batch(0)), Unavailable("no quorum, nothing was written"))
    assert isinstance(again.exception(0), Indefinite)


def test_what_two_attempts_have_sent_may_be_there_when_one_of_them_has_failed() -> None:
    writer, request = a_writer(), str(uuid4())
    call = writer._call([request], True, 1)
    for _ in range(2):
        writer.mark_sent([request])
    writer.fail([request], Unavailable("no quorum, nothing was written"))
    assert isinstance(call.exception(0), Indefinite)


def test_of_so_many_that_were_given_up_it_is_remembered_that_they_may_be_there_and_no_more(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(queue, "DOUBTFUL_APPENDS", 2)
    writer = a_writer()
    calls = [writer._call([str(uuid4())], True, 1) for _ in range(3)]
    writer.mark_sent(writer.next_batch(0))
    for call in calls:
        writer.give_up(call, 1)
    assert [*writer._doubtful] == [call.requests[0] for call in calls[1:]]


# What is refused


def test_nobody_is_refused_for_the_kind_of_a_chain_that_has_ended_since() -> None:
    """What was heard of the region may be a moment old."""
    kinds, now = {7: "naive", 9: "log", 12: "naive"}, [Cursor(chain=9)]
    writer = a_writer()
    store = SimpleNamespace(heard=lambda _: Cursor(chain=7), cursor=lambda _: now[-1], mark=lambda *_: None, node="x")
    writer.store = cast(Store, store)
    writer.sequencer = cast(Log, SimpleNamespace(await_room=lambda *_: None, ordering=lambda chain, *_: kinds[chain]))
    writer.admit(1.0)
    now.append(Cursor(chain=12))
    with pytest.raises(WrongKind):
        writer.admit(1.0)


# Who waits is woken


def test_an_answer_makes_room_for_who_waits_for_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(queue, "MAX_IN_FLIGHT", 1)
    writer = Queued(VIEW)
    requests, _ = submit(writer, 1)
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(submit, writer, 1)
        time.sleep(0.05)
        writer.answer({requests[0]: Row(1, "us-east-primary", "")})
        waiting.result(SOON)


def test_an_answer_may_be_what_makes_those_that_wait_enough_for_a_batch() -> None:
    writer = Queued(VIEW)
    sent, _ = submit(writer, 20)
    writer.next_batch(0)
    requests, _ = submit(writer, 2)
    with ThreadPoolExecutor(1) as pool:
        batch = pool.submit(writer.next_batch, LONG, parts=4)
        time.sleep(0.05)
        assert not batch.done()
        writer.answer({request: Row(1, "us-east-primary", "") for request in sent})
        assert batch.result(SOON) == requests
