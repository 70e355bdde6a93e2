"""`History` takes what a reader's function returns only if its meaning is clear, and hides no mistake."""

import time
from datetime import date
from decimal import Decimal
from uuid import UUID

import httpx
import numpy as np
import psycopg
import pytest
from kazoo.exceptions import BadVersionError, ConnectionLoss

from pghc import History, MaybeCommitted, NotCommitted, ObjectHistory, TransactionHistory
from pghc.errors import BadInput, Unavailable
from pghc.lab.consistency import operations
from pghc.lab.isolation import refusals


def raising(error):
    def call():
        raise error

    return call


@pytest.mark.parametrize(
    ("kind", "result", "values"),
    [
        ("list", [("b",), ("a",)], ("b", "a")),
        ("list", iter([2, 1]), (2, 1)),
        ("set", {"a"}, ("a",)),
        ("register", "tea", ("tea",)),
        ("register", 0, (0,)),
        ("register", ("tea",), ("tea",)),
        ("register", None, ()),
        ("register", [(None,)], ()),
    ],
)
def test_a_read_may_return_values_or_rows_of_one_column(kind, result, values):
    assert History(kind).read("Bob", lambda: result) == values


@pytest.mark.parametrize(
    ("kind", "result"),
    [("list", {"a"}), ("list", "ab"), ("set", None), ("set", {"a": 1}), ("register", object()), ("register", [1, 2])],
)
def test_a_result_of_no_clear_meaning_is_refused_and_is_not_judged(kind, result):
    history = History(kind)
    with pytest.raises(BadInput):
        history.read("Bob", lambda: result)
    assert history.operations == []


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (NotCommitted(), False),
        (Unavailable("no quorum"), False),
        (psycopg.errors.QueryCanceled(), False),
        (MaybeCommitted(), None),
        (TimeoutError(), None),
        (ConnectionLoss(), None),
        (psycopg.errors.AdminShutdown(), None),
    ],
)
def test_an_error_of_a_fault_is_recorded_and_says_whether_the_write_may_have_happened(error, outcome):
    history = History("list")
    assert history.write("Alice", "a", raising(error)) is outcome
    history.write("Alice", "b", lambda: True)
    history.read("Bob", lambda: ["a", "b"])
    assert bool(history.decide()) is (outcome is None)


@pytest.mark.parametrize(("error", "judged"), [(NameError(), 1), (KeyboardInterrupt(), 1), (BadVersionError(), 0)])
def test_any_other_error_is_raised_and_recorded(error, judged):
    history = History("register")
    with pytest.raises(type(error)):
        history.write("Alice", 1, raising(error))
    assert [each.answered for each in history.operations] == [None] * judged


def test_an_operation_lasts_from_before_its_call_to_after_it():
    history, moments = History("register"), []

    def call():
        moments.append(time.monotonic_ns())

    history.write("Alice", 1, call)
    history.read("Bob", call)
    for operation, moment in zip(history.operations, moments, strict=True):
        assert operation.invoked <= moment <= operation.answered


def test_a_bad_write_is_refused_before_it_runs():
    history = History("set")
    with pytest.raises(BadInput, match="single value"):
        history.write("Alice", [1], pytest.fail)
    with pytest.raises(BadInput, match="Pass a function"):
        history.write("Alice", 1, None)
    assert history.operations == []


def test_an_outage_gives_an_unknown_verdict_with_its_counts_and_its_timeline():
    history = History("set")
    history.read("Bob", raising(TimeoutError("too slow")))
    history.write("Alice", 1, raising(NotCommitted("no quorum")))
    kept = history.decide()
    assert (bool(kept), kept.strongest) == (False, "unknown")
    assert str(kept).splitlines() == [
        "The verdict is unknown, because nothing has committed.",
        "Calls: 0 committed, 1 failed and 1 unknown.",
        "The last error was “NotCommitted: no quorum”.",
    ]
    assert "1 unknown and 1 failed" in kept.plot().alt
    assert kept.table().outcome.tolist() == ["unknown", "failed"]
    assert "✓" not in kept._repr_html_()
    history.read("Bob", list)
    assert history.decide().summary == "unknown, because no write was acknowledged"


def test_a_write_without_an_answer_is_counted_once():
    history = History("set")
    history.write("Alice", 1, lambda: True)
    history.write("Alice", 2, raising(TimeoutError()))
    history.read("Bob", lambda: [1])
    assert history.decide().counts == {"committed": 2, "failed": 0, "unknown": 1}


def test_a_violation_during_an_outage_is_still_reported():
    history = History("set")
    history.write("Alice", 1, lambda: False)
    history.read("Bob", lambda: [1])
    assert history.decide().why_no_more.anomaly == "unwritten value"


@pytest.mark.parametrize(("call", "said"), [("read", "no write to judge"), ("write", "no read to judge")])
def test_a_history_that_has_not_even_tried_both_reads_and_writes_is_refused(call, said):
    history = History("set")
    history.read("Bob", list) if call == "read" else history.write("Alice", 1, lambda: True)
    with pytest.raises(BadInput, match=said):
        history.decide()


def test_no_verdict_is_true_until_one_of_the_final_reads_has_succeeded():
    history = History("set")
    history.write("Alice", 1, lambda: True)
    history.read("Bob", lambda: [1])
    history.read("Bob", raising(psycopg.OperationalError("the server is gone")), final=True)
    kept = history.decide()
    assert (bool(kept), kept.strongest, kept.lost) == (False, "unknown", None)
    assert str(kept).startswith("The verdict is unknown, because no final read has succeeded.")
    history.read("Bob", lambda: [1], final=True)
    assert history.decide()


def test_each_kind_of_history_has_a_recorder_of_its_own():
    assert (type(History()), type(History("set"))) == (TransactionHistory, ObjectHistory)
    assert isinstance(ObjectHistory("set"), History)


@pytest.mark.parametrize("value", [b"7", UUID(int=7), Decimal("7.5"), 7.5, date(2027, 1, 7), True])
@pytest.mark.parametrize("kind", ["set", "register"])
def test_ordinary_values_work(kind, value):
    history = History(kind)
    history.write("Alice", value, lambda: True)
    assert history.read("Bob", lambda: value if kind == "register" else [(value,)]) == (value,)
    assert history.decide()


@pytest.mark.parametrize("read", [b"7", "7"])
def test_the_same_value_in_another_type_is_refused(read):
    history = History("register")
    history.write("Alice", 7, lambda: True)
    history.read("Bob", lambda: read)
    with pytest.raises(BadInput, match="the same type"):
        history.decide()


@pytest.mark.parametrize(
    ("result", "done"), [(True, True), (False, False), (np.False_, False), (None, True), ("/node", True)]
)
def test_a_function_can_say_whether_it_has_written(result, done):
    history = History("set")
    assert history.write("Alice", 1, lambda: result) is done
    assert len(history.operations) == (1 if done else 0)


@pytest.mark.parametrize(
    "result", [0, 1, np.int64(1), [], (), [(1,)], (True,), "", "INSERT 0 0", {}, httpx.Response(503)]
)
def test_any_other_result_of_a_write_is_refused_and_the_write_may_have_happened(result):
    history = History("set")
    with pytest.raises(BadInput, match="return True if it has written, and False if not"):
        history.write("Alice", 1, lambda: result)
    assert [each.answered for each in history.operations] == [None]


def recorded(kind, *calls):
    """A number is a write, and a list a read. The last read is final."""
    history = History(kind)
    for place, call in enumerate(calls, 1):
        if isinstance(call, int):
            history.write("Alice", call, lambda: True)
        else:
            history.read("Bob", lambda call=call: call, final=place == len(calls))
    return history.decide()


def test_a_write_that_the_final_read_lacks_is_lost_and_one_that_arrives_late_is_not():
    lost, late = recorded("set", 1, 2, 3, [2], [2]), recorded("set", 1, 2, [], [1, 2])
    assert lost.summary == "data is lost, because the final read of Bob lacks 2 of 3 acknowledged writes"
    assert "Lost: 1 and 3" in str(lost)
    assert (lost.lost, lost.table().lost.tolist()) == (2, [True, False, True, False, False])
    assert recorded("set", 1, 2, [1]).why_no_more.anomaly == "lost write"
    assert lost.plot().heading.startswith("Data is lost")
    assert "2 lost" in lost.timeline().alt
    assert (late.lost, late.why_no_more.anomaly) == (0, "stale read")
    assert "lost" not in str(late)
    assert recorded("set", [], 1).lost is None


def test_a_register_has_lost_only_the_writes_after_its_final_value():
    assert [recorded("register", 1, 2, 3, [value]).lost for value in (None, 1, 3)] == [3, 2, 0]


def test_a_limit_is_met_while_recording_and_the_history_can_still_be_judged(monkeypatch):
    monkeypatch.setattr(operations, "MOST_OPERATIONS", 3)
    monkeypatch.setattr(operations, "MOST_VALUES", 1)
    history = History("set")
    history.write("Alice", 0, lambda: False)
    history.write("Alice", 1, lambda: True)
    history.read("Bob", lambda: [1])
    with pytest.raises(BadInput, match="more than 1 values"):
        history.read("Bob", lambda: [1])
    history.write("Alice", 2, lambda: True)
    with pytest.raises(BadInput, match="more than 3 operations"):
        history.write("Alice", 3, pytest.fail)
    assert history.decide()


def test_a_table_that_was_full_at_first_is_refused_before_it_can_fill_the_memory():
    history = History("set")
    history.write("Alice", -1, lambda: True)
    history.read("Bob", lambda: range(100_000))
    with pytest.raises(BadInput, match="100,000 values were read, but never written"):
        history.decide()


# Transactions


def add_one(history, process, n, commit=lambda: True):
    with history.transaction(process) as t:
        t.write("n", t.read("n", n) + 1)
        t.commit(commit)
    return t.outcome


@pytest.mark.parametrize(
    ("commit", "outcome"),
    [
        (lambda: False, "failed"),
        (raising(NotCommitted()), "failed"),
        (raising(BadVersionError()), "failed"),
        (raising(MaybeCommitted()), "unknown"),
    ],
)
def test_a_commit_tells_whether_its_transaction_may_have_happened(commit, outcome):
    history = History(initial={"n": 0})
    assert add_one(history, "Alice", 0, commit) == outcome
    assert add_one(history, "Alice", 1) == "committed"
    assert history.decide().anomaly == ("aborted read" if outcome == "failed" else "")


def test_a_transaction_in_flight_is_unknown_and_its_process_can_begin_no_other():
    history = History(initial={"n": 0})
    with history.transaction("Alice") as t:
        t.write("n", 1)
        add_one(history, "Bob", 1)
        assert history.decide().counts == {"committed": 1, "failed": 0, "unknown": 1}
        with pytest.raises(BadInput, match="two transactions at once"):
            add_one(history, "Alice", 2)
        t.commit(lambda: True)
    with pytest.raises(BadInput, match="cannot be judged"):
        history.decide()


def test_a_value_is_recorded_as_it_was_when_it_was_told():
    history, value = History(initial={"cart": {"seats": []}}), {"seats": []}
    with history.transaction("Alice") as t:
        t.read("cart", value)["seats"].append(np.int64(7))
        t.write("cart", value)
        t.commit(lambda: True)
    with history.transaction("auditor", final=True) as t:
        t.read("cart", {"seats": [7]})
    verdict = history.decide()
    assert (bool(verdict), verdict.lost) == (True, 0)


def test_the_limit_of_transactions_is_met_while_recording_and_does_not_count_failures(monkeypatch):
    monkeypatch.setattr(refusals, "MOST_OPERATIONS", 2)
    history = History(initial={"n": 0})
    for n, commits in [(0, False), (0, True), (1, False), (1, True)]:
        add_one(history, "Alice", n, lambda commits=commits: commits)
    with pytest.raises(BadInput, match="more than 2 transactions"):
        add_one(history, "Alice", 2, pytest.fail)
    assert history.decide()


def test_a_final_read_can_be_retried_any_number_of_times():
    history = History(initial={"n": 0})
    add_one(history, "Alice", 0)
    for attempt in range(150):
        with history.transaction("auditor", final=True) as t:
            t.read("n", 1 if attempt == 149 else raising(TimeoutError())())
    assert history.decide().lost == 0


def test_transactions_in_an_outage_get_an_unknown_verdict_with_its_counts_and_its_timeline():
    history = History(initial={"n": 0})
    add_one(history, "Alice", 0, raising(NotCommitted("no quorum")))
    with history.transaction("Bob"):
        raise TimeoutError("before the first step")
    verdict = history.decide()
    assert (bool(verdict), verdict.strongest) == (False, "unknown")
    assert str(verdict).splitlines() == [
        "The verdict is unknown, because nothing has committed.",
        "Transactions: 0 committed, 2 failed and 0 unknown.",
        "The last error was “TimeoutError: before the first step”.",
    ]
    assert "2 failed" in verdict.plot().alt
    with history.transaction("Bob") as t:
        t.read("n", 0)
    assert history.decide().summary == "The verdict is unknown, because no write was acknowledged"


@pytest.mark.parametrize(
    ("call", "said"),
    [
        (lambda: History({"n": 0}), "need their keyword"),
        (lambda: History(initial=0), "names no keys"),
        (lambda: History("sets"), "is not a kind of object"),
    ],
)
def test_the_two_kinds_of_history_are_not_mixed(call, said):
    with pytest.raises(BadInput, match=said):
        call()
