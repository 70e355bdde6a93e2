"""The words of a verdict on one object are true of its calls, and a final read is final."""

from collections import Counter
from itertools import combinations
from random import Random

import pytest

from pghc import History, Operation, decide
from pghc.lab.consistency.operations import FinalRead
from tests.helpers import models
from tests.helpers.operations import any_history


def is_stale(read, write, history, kind):
    """By the glossary: the read has missed a write that had ended before it began."""
    if read.op != "read" or write.op == "read" or not write.before(read) or write.values[0] in read.values:
        return False
    sources = [each for each in history if each.op != "read" and each.values == read.values and not read.before(each)]
    if len(sources) == 1 and any(each.values == read.values and each.before(write) for each in history):
        return True  # a read shows that the source had happened, whenever it was answered
    return kind != "register" or all(each.answered is not None and each.answered <= write.invoked for each in sources)


def with_final_reads(chance, history):
    """Up to two clients read again, after all others, what some read has returned."""
    reads, end = [each for each in history if each.op == "read"], max(each.answered or each.invoked for each in history)
    chosen = chance.choices(reads[-3:], k=chance.randint(0, 2)) if reads else []
    return history + [FinalRead(f"auditor {n}", "read", each.values, end + 1, end + 2) for n, each in enumerate(chosen)]


@pytest.mark.parametrize("number", [1500, pytest.param(30_000, marks=pytest.mark.exhaustive("more seeds"))])
def test_each_name_is_true_of_its_calls_and_a_final_read_follows_all_others_in_any_one_order(number):
    met = Counter()
    for seed in range(number):
        chance = Random(seed)
        kind, history = any_history(chance, 3 + seed % 5)
        history = with_final_reads(chance, list(history))
        kept = decide(history, kind)
        has_order = models.order_exists(
            history, lambda a, b: models.process_order(a, b) or (isinstance(b, FinalRead) and a.before(b)), kind
        )
        is_harmed = bool(kept.lost) or "differ" in str(kept)
        assert ("sequentially consistent" not in kept.broken) == (has_order and not is_harmed), seed
        assert sum(kept.counts.values()) == len(history)
        for why in kept.broken.values():
            met[why.anomaly] += 1
            those = why.operations
            if why.anomaly in ("stale read", "lost write"):
                assert any(is_stale(read, write, history, kind) for read in those for write in those), seed
            if why.anomaly in ("long fork", "divergence"):
                assert [one.values != other.values for one, other in combinations(those, 2)] == [True], seed
    assert {"stale read", "lost write", "long fork", "divergence"} <= met.keys()


def test_a_stale_read_shows_the_write_that_it_has_missed_and_not_an_earlier_read_of_it():
    write, seen = Operation("Alice", "add", (1,), 0, 5), Operation("Bob", "read", (1,), 1, 2)
    why = decide([write, seen, Operation("Carol", "read", (), 6, 7)], "set").why_no_more
    assert (why.anomaly, why.calls) == ("stale read", ("Alice added 1", "Carol read nothing"))
    why = decide([write, seen, Operation("Carol", "read", (), 3, 4)], "set").why_no_more
    assert (why.anomaly, why.calls) == ("", ("Bob read 1", "Carol read nothing"))


def test_copies_that_differ_for_good_are_not_sequentially_consistent_and_the_verdict_begins_with_that():
    history = History("register")
    history.write("Alice", 1, lambda: history.write("Bob", 2, lambda: True))
    history.read("Carol", lambda: 1, final=True)
    history.read("Dan", lambda: 2, final=True)
    assert str(history.decide()).splitlines()[:5] == [
        "The copies differ for good, because their final reads disagree.",
        "The history is causal, but is not sequentially consistent: it has divergence.",
        "Divergence: two final reads disagree.",
        "  Carol read 1 in a final read",
        "  Dan read 2 in a final read",
    ]


@pytest.mark.parametrize(("kind", "beginning"), [("set", "linearizable"), ("list", "the copies differ for good")])
def test_final_reads_in_different_orders_are_copies_that_differ_only_in_a_list(kind, beginning):
    history = History(kind)
    history.write("Alice", 1, lambda: history.write("Bob", 2, lambda: True))
    history.read("Carol", lambda: [1, 2], final=True)
    history.read("Dan", lambda: [2, 1], final=True)
    assert history.decide().summary.startswith(beginning)


def test_two_final_reads_with_a_write_between_them_do_not_show_that_the_copies_differ():
    history = History("register")
    for value in (1, 2):
        history.write("Alice", value, lambda: True)
        history.read("Bob", lambda value=value: value, final=True)
    assert history.decide().summary == "linearizable"


def test_a_final_value_that_no_write_explains_proves_no_loss():
    history = History("register", initial=0)
    history.write("Alice", 1, lambda: True)
    history.write("Alice", 2, lambda: False)
    history.read("Bob", lambda: 2, final=True)
    assert (history.decide().lost, history.decide().why_no_more.anomaly) == (0, "unwritten value")


def test_a_write_is_lost_if_the_final_value_was_read_before_it_although_its_writer_got_no_answer():
    calls = [("A", "write", (1,), 0, None), ("B", "read", (1,), 1, 2), ("B", "write", (2,), 3, 4)]
    assert decide([*(Operation(*each) for each in calls), FinalRead("C", "read", (1,), 5, 6)], "register").lost == 1


def test_a_violation_stays_in_the_summary_of_a_verdict_whose_final_read_has_failed():
    kept = decide([Operation("A", "add", ("",), 0, 1), Operation("B", "read", (), 2, 3)], "set").in_doubt("of this")
    assert kept.summary == "not linearizable, and otherwise unknown, because of this"
    assert kept.why_no_more.calls == ("A added ''", "B read nothing")
