"""Verdicts that depend on cases which random histories seldom have: unanswered twins, final reads, and misuse."""

import psycopg
import pytest

from pghc import History, Operation, Transaction, decide
from pghc.errors import BadInput
from pghc.lab.isolation.levels import COMMITTED, LEVELS, SESSION, STRICT
from tests.helpers.transactions import keeps, story

ZEROS = {"x": 0, "y": 0}


def judged(text):
    return decide(story(text), "transactions", initial=ZEROS)


def raising(error):
    def call():
        raise error

    return call


# Values with several possible sources


def test_an_unanswered_transaction_may_have_read_from_another_unanswered_one():
    text = "A r x 0, w x 1 ? | B r x 1, w x 2 ?; C r x 1, w x 2 ? | D r x 2"
    assert judged(text).strongest == STRICT


def test_a_transaction_that_writes_again_what_it_has_read_may_have_read_it_from_either_other_writer():
    assert judged("A r x 1, w x 1, w y 1; B r y 1, w x 1; C w x 1").strongest == STRICT


def test_no_level_is_called_kept_if_only_unanswered_transactions_with_an_impossible_list_explain_a_read():
    verdict = judged("A a log 1; B a log 2; C r log 1 2; D r log 2 1, w x 1 ?; E r log 2 1, w x 1 ?; F r x 1")
    assert not keeps(verdict.transactions, ZEROS, COMMITTED)
    assert not any(verdict.levels[level] for level in LEVELS)


def test_an_unanswered_transaction_with_two_keys_may_take_effect_long_before_its_reader():
    assert judged("A w x 1, w y 1 ?; B w x 1, w y 3 ?; C w y 2; D r x 1, r y 2").strongest == STRICT


def test_in_each_clients_order_the_later_of_two_equal_unanswered_transactions_may_come_first():
    assert judged("A w y 1 | A w x 1 ? | B w x 1 ? | C r x 1, r y 0").strongest == SESSION


def test_of_two_equal_unanswered_transactions_that_begin_together_either_may_come_first():
    history = [
        Transaction("A", [("write", "y", 1)], 0, 5),
        Transaction("A", [("write", "x", 1)], 5, None, "unknown"),
        Transaction("B", [("write", "x", 1)], 5, None, "unknown"),
        Transaction("C", [("read", "x", 1), ("read", "y", 0)], 0, 9),
    ]
    assert decide(history, "transactions", initial=ZEROS).strongest == STRICT


def test_of_two_equal_unanswered_writes_of_a_register_that_begin_together_either_may_come_first():
    history = [
        Operation("A", "write", (2,), 0, 5),
        Operation("A", "write", (1,), 5, None),
        Operation("B", "write", (1,), 5, None),
        Operation("C", "read", (1,), 0, 6),
        Operation("C", "read", (2,), 7, 8),
    ]
    assert decide(history, "register").strongest == "linearizable"


# Lost data


def test_a_final_read_need_not_tell_a_key_that_is_first_changed_after_it():
    assert judged("A w x 1 | B r x 1 . | A w y 1").lost == 0


@pytest.mark.parametrize("outcome", ["failed", "unknown"])
def test_a_final_read_that_has_not_committed_proves_no_loss(outcome):
    final = Transaction("B", [("read", "x", 0)], 10, 15 if outcome == "failed" else None, outcome, final=True)
    assert decide([*story("A w x 1"), final], "transactions", initial=ZEROS).lost is None


@pytest.mark.parametrize("reads", ["r x 1, r x 0", "r x 0, r x 1"])
def test_a_write_is_not_lost_if_the_next_writer_has_read_it_beside_an_older_value(reads):
    assert judged(f"A w x 1 | B {reads}, w x 2 | C r x 2 .").lost == 0


def test_a_write_is_lost_also_after_its_key_has_returned_to_the_first_value():
    assert judged("A r x 0, w x 1 | A r x 1, w x 0 | B r x 0, w x 2 | C r x 0 .").lost == 1


def test_values_that_only_explain_each_other_prove_no_loss():
    verdict = judged("A r x 2, w x 1; B r x 1, w x 2; C w x 3 | D r x 1 .")
    assert (verdict.lost, verdict.strongest) == (0, "none")


def test_a_failed_write_after_the_final_reads_does_not_hide_that_the_copies_differ():
    verdict = judged("A w x 1; B w x 2 | C r x 1 .; D r x 2 . | A w x 3 !")
    assert verdict.summary.startswith("The copies differ for good")
    assert verdict.anomaly == "divergence"


def test_each_write_is_lost_that_began_after_a_read_of_the_final_value_although_its_writer_got_no_answer():
    verdict = judged("A w x 1 ? | B r x 1 | B w x 2 | B w x 3 | C r x 1 .")
    assert verdict.lost == 2
    assert "Lost: x = 2 and x = 3." in str(verdict)


def test_a_register_has_lost_nothing_if_an_unanswered_write_may_have_come_last():
    history = History("register")
    history.write("Alice", 1, raising(TimeoutError()))
    history.write("Bob", 2, lambda: True)
    history.read("Carol", lambda: 1, final=True)
    kept = history.decide()
    assert (kept.strongest, kept.lost) == ("linearizable", 0)


def test_a_write_after_the_final_read_of_a_set_and_one_without_an_answer_are_not_lost():
    history = History("set")
    history.write("Alice", 1, lambda: True)
    history.write("Alice", 2, raising(TimeoutError()))
    history.read("Bob", lambda: [1], final=True)
    history.write("Alice", 3, lambda: True)
    kept = history.decide()
    assert (kept.strongest, kept.lost) == ("linearizable", 0)


# Recording


@pytest.mark.parametrize("state", ["08006", "58030", "40003"])
def test_a_write_may_have_happened_after_an_error_that_can_follow_a_commit(state):
    assert History("set").write("Alice", 1, raising(psycopg.errors.lookup(state)())) is None


def test_a_write_may_have_happened_after_an_internal_error_of_postgres():
    history = History("set")
    with pytest.raises(psycopg.errors.InternalError_):
        history.write("Alice", 1, raising(psycopg.errors.InternalError_()))
    assert [each.answered for each in history.operations] == [None]


def test_a_transaction_that_an_error_ends_before_its_commit_has_failed():
    with History().transaction("Alice") as t:
        t.write("x", 1)
        raise TimeoutError
    assert t.outcome == "failed"


def test_a_second_commit_is_refused_before_it_runs_and_an_unknown_outcome_stays_unknown():
    with History().transaction("Alice") as t:
        t.write("x", 1)
        with pytest.raises(TimeoutError):
            t.commit(raising(TimeoutError()))
        with pytest.raises(BadInput, match="second commit"):
            t.commit(pytest.fail)
    assert t.outcome == "unknown"


def test_a_write_in_a_final_read_is_refused_at_once():
    with History().transaction("auditor", final=True) as t, pytest.raises(BadInput, match="in a final read"):
        t.write("x", 1)


def test_a_buffer_is_recorded_as_the_bytes_that_it_had_when_it_was_told():
    history, buffer = History(), bytearray(b"old")
    with history.transaction("Alice") as t:
        t.read("x", buffer)[:] = b"new"
    assert history.transactions[0].steps == (("read", "x", b"old"),)
