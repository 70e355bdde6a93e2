"""Whoever asks is told once, and the truth, however answers, errors, timeouts and cancellations interleave."""

from concurrent.futures import TimeoutError as FutureTimeout
from types import SimpleNamespace
from typing import Any, cast
from uuid import UUID, uuid4

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from pghc.app.postgres.store import Store
from pghc.app.writers import queue
from pghc.app.writers.queue import Call, Queued
from pghc.cluster import topology_files
from pghc.core.chain import Row
from pghc.errors import Indefinite, PghcError, Unavailable
from pghc.topology import Credentials, View

VIEW = View("us-east", topology_files.load(), {}, Credentials("", "", ""))


def a_writer() -> Queued:
    writer = Queued(VIEW)
    writer.store = cast(Store, SimpleNamespace(node="us-east-primary"))
    return writer


def row(n: int = 1) -> Row:
    return Row(n, "us-east-primary", "")


def ids(count: int) -> list[str]:
    return [str(uuid4()) for _ in range(count)]


def test_who_gives_up_two_of_which_one_is_there_is_not_told_that_nothing_was_written() -> None:
    writer = a_writer()
    one, other = ids(2)
    call = cast(Call, writer.submit_many([one, other], 1))
    writer.mark_sent(writer.next_batch(0, most=1))  # the first is in the log, the second waits
    writer.answer({one: row()})
    assert isinstance(writer.give_up(call, 1), Indefinite)


def test_nor_when_the_writer_is_closed() -> None:
    writer = a_writer()
    one, other = ids(2)
    call = writer.submit_many([one, other], 1)
    writer.mark_sent(writer.next_batch(0, most=1))
    writer.answer({one: row()})
    writer.close()
    assert isinstance(call.exception(0), Indefinite)


def test_who_gives_up_while_its_answer_is_on_its_way_is_not_told_that_nothing_was_written(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """`answer` has forgotten the request, and has not resolved the call yet: another thread is on."""
    writer = a_writer()
    [request] = ids(1)
    call = writer._call([request], True, 1)
    writer.mark_sent(writer.next_batch(0))
    said: list[PghcError] = []
    resolve = Call.resolve

    def later(self: Call) -> None:
        said.append(writer.give_up(self, 1))
        resolve(self)

    monkeypatch.setattr(Call, "resolve", later)
    writer.answer({request: row()})
    assert call.result(0) == row()
    assert isinstance(said[0], Indefinite)


def test_an_answer_that_comes_at_the_moment_of_the_time_out_is_the_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    writer = a_writer()
    [request] = ids(1)

    def result(self: Call, timeout: float | None = None) -> Row:
        if not self.done():
            writer.answer({request: row()})  # by another thread, just after the wait has ended
            raise FutureTimeout
        return cast(Row, super(Call, self).result(timeout))

    monkeypatch.setattr(Call, "result", result, raising=False)
    assert writer.append(request, 0.01) == row()


def test_one_who_cancels_keeps_nobody_elses_answer() -> None:
    writer = a_writer()
    requests = ids(2)
    first, second = (writer.submit(request) for request in requests)
    writer.mark_sent(writer.next_batch(0))
    first.cancel()
    writer.answer({request: row(n) for n, request in enumerate(requests, 1)})
    assert second.result(0) == row(2)


def test_one_who_cancels_keeps_nobody_elses_error() -> None:
    writer = a_writer()
    requests = ids(2)
    first, second = (writer.submit(request) for request in requests)
    batch = writer.mark_sent(writer.next_batch(0))
    first.cancel()
    writer.fail(batch, Indefinite("no answer"))
    assert isinstance(second.exception(0), Indefinite)


def test_to_append_nothing_is_done_at_once() -> None:
    writer = a_writer()
    assert writer.submit_many([]).result(0.2) == []


def test_more_than_fit_are_refused_for_what_they_are() -> None:
    writer = a_writer()
    with pytest.raises(PghcError) as caught:
        writer.submit_many(ids(queue.MAX_IN_FLIGHT + 1), 0.1)
    assert "none ended" not in str(caught.value)


def test_given_up_and_asked_again_stands_once_in_a_batch() -> None:
    writer = a_writer()
    [request] = ids(1)
    writer.give_up(writer._call([request], True, 1), 1)
    again = writer._call([request], True, 1)
    batch = writer.next_batch(0)
    writer.fail(writer.mark_sent(batch), Unavailable("no quorum, nothing was written"))
    assert isinstance(again.exception(0), Unavailable)
    assert batch == [request]


def test_one_request_twice_in_a_call_has_one_row_for_both() -> None:
    writer = a_writer()
    [request] = ids(1)
    call = writer.submit_many([request, request], 1)
    assert writer.mark_sent(writer.next_batch(0)) == [request]
    writer.answer({request: row()})
    assert call.result(0) == [row(), row()]
    assert not writer.sent_requests(), "the primary is not asked for it any more"


def test_of_a_chain_that_is_over_all_are_told_also_what_was_sent_twice() -> None:
    writer = a_writer()
    call = writer.submit(*ids(1), 1)
    batch = writer.mark_sent(writer.next_batch(0))
    writer.put_back(batch)
    writer.mark_sent(writer.next_batch(0))
    writer.fail(writer.sent_requests(), Indefinite("the chain has ended; it may have happened"))
    assert isinstance(call.exception(0), Indefinite)
    assert not writer._calls


# Any interleaving

pool = [str(UUID(int=n)) for n in range(4)]
some = st.lists(st.sampled_from(pool), min_size=1, max_size=4)
steps = st.lists(
    st.tuples(st.just("ask"), some)
    | st.tuples(st.just("batch"), st.integers(1, 3))
    | st.tuples(st.just("answer"), some)
    | st.tuples(st.just("unavailable"), st.integers(0, 3))
    | st.tuples(st.just("indefinite"), st.integers(0, 3))
    | st.tuples(st.just("lost"), st.integers(0, 3))
    | st.tuples(st.just("give up"), st.integers(0, 5)),
    max_size=40,
)


@settings(max_examples=100, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(steps=steps, closed=st.booleans())
def test_whoever_asks_is_told_once_and_the_truth(steps: list[tuple[str, Any]], closed: bool) -> None:
    """A batch that is taken is in the log, except where it ends "unavailable"; an answer is of what is in the log."""
    writer = a_writer()
    calls: list[tuple[Call, set[str]]] = []  # and what was in the log before
    over: list[tuple[Call, PghcError]] = []
    batches: list[list[str]] = []
    unsure: set[str] = set()  # in the log, or on the way there: some attempt has not ended as unavailable
    fulfilled: dict[str, Row] = {}

    def waiting() -> list[Call]:
        return [call for call, _ in calls if not call.done() and all(call is not c for c, _ in over)]

    for step, argument in steps:
        if step == "ask":
            calls.append((cast(Call, writer.submit_many(argument, 1)), set(fulfilled)))
        elif step == "batch":
            if batch := writer.mark_sent(writer.next_batch(0, most=argument)):
                batches.append(batch)
        elif step == "answer":
            there = {r: fulfilled.setdefault(r, row(pool.index(r) + 1)) for r in argument
                     if r in fulfilled or r in unsure or any(r in b for b in batches)}  # fmt: skip
            unsure |= there.keys()
            writer.answer(there)
        elif step in ("unavailable", "indefinite", "lost") and batches:
            batch = batches.pop(argument % len(batches))
            if step == "unavailable":
                if set(batch) & fulfilled.keys():  # it was there
                    batches.append(batch)
                    continue
                writer.fail(batch, Unavailable("x"))
            elif step == "indefinite":
                unsure |= set(batch)
                writer.fail(batch, Indefinite("x"))
            else:
                unsure |= set(batch)
                writer.put_back(batch)
        elif step == "give up" and (left := waiting()):
            call = left[argument % len(left)]
            over.append((call, writer.give_up(call, 1)))
        possible = unsure | {r for b in batches for r in b}
        before = {
            id(call): known for call, known in calls
        }  # answered before it was asked for: another attempt did that
        for call, error in [*over, *((c, c.exception()) for c, _ in calls if c.done() and c.exception())]:
            if getattr(error, "checked", False):
                continue
            vars(error)["checked"] = True
            if getattr(error, "definite", False):
                assert not (possible - before[id(call)]).intersection(call.requests), "told that nothing was written"
    if closed:
        writer.close()
    else:
        rest = {r: fulfilled.setdefault(r, row(pool.index(r) + 1)) for r in pool}
        writer.answer(rest)
    for call, known in calls:
        if any(call is c for c, _ in over):
            continue
        assert call.done()
        if not call.exception():
            assert call.result() == [fulfilled[r] for r in call.requests]
        elif closed and getattr(call.exception(), "definite", False) and "closed" in str(call.exception()):
            assert not ((unsure | {r for b in batches for r in b}) - known).intersection(call.requests)
    assert not writer._calls or closed
