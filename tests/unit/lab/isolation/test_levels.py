"""`decide` on transactions: against a judge that tries every order, by the textbook's names, and at full size."""

import sys
from collections import Counter
from contextlib import suppress
from itertools import count, islice, pairwise, repeat
from random import Random

import networkx as nx
import pytest

from benchmarks import isolation as simulation
from pghc import Transaction, decide
from pghc.errors import BadInput
from pghc.lab.consistency import search
from pghc.lab.consistency.search import Budget, Undecided
from pghc.lab.isolation import cycles, refusals
from pghc.lab.isolation.facts import Facts
from pghc.lab.isolation.judge import Judge
from pghc.lab.isolation.levels import COMMITTED, LEVELS, SERIAL, SESSION, SNAPSHOT, STRICT, demands_of
from tests.helpers.transactions import any_history, keeps, story

MANY = pytest.mark.exhaustive("a repetition with more seeds")
ZEROS = {"x": 0, "y": 0}


def judged(text, initial=ZEROS):
    return decide(story(text), "transactions", initial=initial)


def seeded(number):
    """So many verdicts. A history that is refused has a read that no level allows."""

    def verdicts():
        for seed in count():
            initial, history = any_history(Random(seed))
            try:
                yield seed, decide(history, "transactions", initial=initial)
            except BadInput:
                certain = [each._replace(outcome="committed") if each.answered is None else each for each in history]
                assert not keeps(certain, initial, COMMITTED), seed

    return islice(verdicts(), number)


@pytest.mark.parametrize("number", [1000, pytest.param(30_000, marks=MANY)])
def test_no_level_contradicts_a_search_of_all_orders_whether_it_is_judged_alone_or_with_the_others(number):
    met = Counter()
    for seed, verdict in seeded(number):
        for level in LEVELS:
            truth = keeps(verdict.transactions, verdict.initial, level)
            assert verdict.levels[level] in (truth, None), (seed, level)
            with suppress(Undecided):
                assert Judge(Facts(verdict.transactions, verdict.initial)).keeps(level, Budget(7)) == truth, (
                    seed,
                    level,
                )
        unanswered = [step for each in verdict.transactions if each.answered is None for step in each.steps]
        assert not verdict.unknown or verdict.doubt or any(isinstance(step.value, tuple) for step in unanswered), seed
        assert verdict._repr_html_()
        met[verdict.strongest] += 1
    assert {*LEVELS, "none"} <= met.keys(), met
    assert met["unknown"] < number / 20


def test_each_cycle_is_closed_is_in_the_graph_and_fits_its_level():
    highest = {
        "write skew": [SERIAL],
        "long fork": [SNAPSHOT],
        "read skew": [SNAPSHOT],
        "stale read": [STRICT, SESSION],
    }
    for seed, verdict in seeded(400):
        why = verdict.why_no_more
        if why and len(why.dependencies) > 1:
            edges = [(each.earlier, each.later) for each in why.dependencies]
            assert edges == list(pairwise([*(earlier for earlier, _ in edges), edges[0][0]])), seed
            assert set(edges) <= set(verdict.graph(real_time=True).edges())
            assert why.promise in (*highest.get(why.anomaly, LEVELS), STRICT), seed
        if verdict.levels[SESSION]:
            assert nx.is_directed_acyclic_graph(verdict.graph(real_time=bool(verdict))) or verdict.why_no_more, seed


@pytest.mark.parametrize(
    ("text", "strongest", "anomaly"),
    [
        ("A r x 0, w x 1 | B r x 1, w x 2", STRICT, ""),
        ("A w x 1 | B r x 0", SESSION, "stale read"),
        ("A r x 1 | B w x 1", SESSION, "reordering"),
        ("A w x 1 | A r x 0", SERIAL, "stale read"),
        ("A r x 0, r y 0, w x 1; B r x 0, r y 0, w y 1", SNAPSHOT, "write skew"),
        ("A r x 0, w y 1; B r y 0, w z 1; C r z -, w x 1", SNAPSHOT, "write skew"),
        ("A r x 0, r y 0, w x 1; B r y 0, w y 1; C r x 0, r y 1", SNAPSHOT, "read-only anomaly"),
        ("B r y 0, w y 1; A r x 0, r y 0, w x 1; C r x 0, r y 1", SNAPSHOT, "read-only anomaly"),
        ("A r x 0, r y 0, w x 1; B r y 0, w y 1; C r x 0, r y 1, w z 1", SNAPSHOT, "G2-item"),
        ("A w x 1; B r x 1, w y 1; C r x 0, r y 1", COMMITTED, "G-single"),
        (
            "A a log 1, r log2; B a log2 1; C r log, a log2 2; D a log 2; E r log 2 1, r log2 1 2",
            COMMITTED,
            "G-nonadjacent",
        ),
        ("A w x 1 | B w y 1 | C r x 0, r y 1", SESSION, "stale read"),
        ("A w x 1 | B r x 1 | B r x 0", SERIAL, "stale read"),
        ("A w x 1 | A w x 2 | A r x 1 | B w x 1", SESSION, "stale read"),
        ("A w x 1 | A w x 2 | A r x 1 | A w x 1", SERIAL, "stale read"),
        ("A w x 1, w y 1; B w x 2, w y 2; C r x 1, r y 2", COMMITTED, "read skew"),
        ("A a log 1; B a log2 1, r log 1, r log2 1; C r log, a log2 2", COMMITTED, "G-single"),
        ("A a log 1, a log 2; B a log 3; C r log 1 3", "none", "intermediate read"),
        ("A a log 1, a log 2; C r log 2 1", "none", ""),
        ("A a log 1; B r log, a log 2, r log 1 2", COMMITTED, "non-repeatable read"),
        ("A r x 0, w x 1; B r x 0, w x 2", COMMITTED, "lost update"),
        ("A r x 0, w x 1; B r x 0, w x 1", COMMITTED, "lost update"),
        ("A r seat -, w seat 1; B r seat -, w seat 2", COMMITTED, "lost update"),
        ("A w x 1, w y 1; B r x 0, r y 1", COMMITTED, "read skew"),
        ("A w x 1; B r x 0, r x 1", COMMITTED, "non-repeatable read"),
        ("A w x 1; B w y 1; C r x 1, r y 0; D r x 0, r y 1", COMMITTED, "long fork"),
        ("A w x 1, r y 1; B w y 1, r x 1", "none", "circular information flow"),
        ("A w x 1 !; B r x 1", "none", "aborted read"),
        ("A w x 1, w x 2; B r x 1", "none", "intermediate read"),
        ("A a log 1, a log2 1; B a log 2, a log2 2; C r log 1 2, r log2 2 1", "none", "dirty write"),
        ("A a log 1, a log 3; B a log 2; C r log 1 2 3", "none", "dirty write"),
        ("A a log 1; B a log 2; C r log 1 2; D r log 2 1", "none", "diverging list"),
        ("A a log 1; C r log 1 1", "none", "duplicate append"),
        ("A a log 1, r log 1; B a log 2, r log 2", COMMITTED, "lost update"),
        ("A r x 3, w x 4 ? | B r x 0, w x 1", STRICT, ""),
        ("A w x 1 ? | B r x 0 | B r x 1", STRICT, ""),
        ("A w x 1 ? | B r x 1 | C r x 0", SESSION, "G-single-realtime"),
        ("A r x 0, w x 1; B r x 0, w x 2 !", STRICT, ""),
        ("A a log 1 ! | A a log 1 | B r log 1", STRICT, ""),
    ],
)
def test_the_textbooks_examples_get_their_level_and_their_name(text, strongest, anomaly):
    verdict = judged(text)
    assert (verdict.strongest, verdict.anomaly, bool(verdict)) == (strongest, anomaly, strongest == STRICT)


def test_a_reader_that_began_before_both_writes_has_no_stale_read_but_a_causal_reverse():
    reader = Transaction("Carol", [("read", "x", 0), ("read", "y", 1)], 0, 99)
    verdict = decide([reader, *story("A w x 1 | B w y 1")], "transactions", initial=ZEROS)
    assert (verdict.strongest, verdict.anomaly) == (SESSION, "causal reverse")


def test_a_cycle_is_no_read_only_anomaly_if_its_two_writers_have_write_skew_without_the_reader(monkeypatch):
    monkeypatch.setattr(cycles, "MOST_VISITS", 0)  # as in a long history, the shortest cycle is not found
    monkeypatch.setattr(cycles, "LEAST_ATTEMPTS", 1)
    why = judged("A r x 0, r y 1; B r x 0, r y 0, w y 1; C w z 1; D r x 0, r y 0, w x 1").why_no_more
    assert (why.anomaly, [each.why for each in why.dependencies]) == ("G2-item", ["rw", "rw", "wr"])


def test_a_cycle_without_a_popular_name_has_its_class_and_a_sentence_about_its_edges():
    assert str(judged("A w x 1; B r x 1, w y 1; C r x 0, r y 1")).splitlines()[:2] == [
        "The history keeps read committed, but breaks snapshot isolation: it has a cycle of the class G-single.",
        "G-single: in this cycle, exactly one transaction has missed a write of the next.",
    ]


@pytest.mark.parametrize(
    ("text", "edges"),
    [
        ("A r x 0, w x 1; B r x 0, w x 2", ["rw", "rw"]),
        ("A r x 0, w x 1; B r x 0, w x 2 | C r x 1 .", ["rw", "ww"]),
        ("A r x 0, w x 1; B r x 0, w x 2 | C r x 2 .", ["ww", "rw"]),
        ("A r x 0, w x 1 | B r x 0, w x 2", ["ww", "rw"]),
        ("A r x 0, w x 1 | B r x 0, w x 2 | C r x 1 .", ["rw", "ww"]),
        ("A r x 0, r y 1, w x 1; B r x 0, w x 2, w y 1", ["rw", "ww"]),
        ("A r log, a log 1; B r log, a log 2; C r log 2 1", ["rw", "ww"]),
        ("A r x 0, w x 1; B w x 2 | C r x 1 .", ["ww", "rw"]),
    ],
)
def test_a_lost_update_has_its_ww_edge_whenever_the_order_of_the_writes_is_known(text, edges):
    why = judged(text).why_no_more
    assert (why.anomaly, [each.why for each in why.dependencies]) == ("lost update", edges)
    assert ("Whichever write came last" in str(why)) == ("ww" not in edges)


def test_the_ww_edge_of_a_lost_update_says_in_one_line_how_its_order_is_known():
    assert "because both changed x, and T0 ended before T1 began" in str(judged("A r x 0, w x 1 | B r x 0, w x 2"))
    verdict = judged("A r x 0, r y 1, w x 1; B r x 0, w x 2, w y 1")
    assert "because both changed x, and T0 saw T1's write y = 1" in str(verdict)
    assert "T1: B read x = 0, wrote x = 2, wrote y = 1" in str(verdict)


def test_an_append_that_no_read_has_is_not_said_to_come_after_another():
    why = judged("A a log 1 | B a log 2 | C r log 2").why_no_more
    assert "changed" not in str(why)
    why = judged("A a log 1, w x 1; B r x 1, a log 2; C r log 2").why_no_more
    assert "T1 must come before T0, because a read has T1's append of 2 to log, but not T0's append of 1" in str(why)


def test_the_verdict_leads_with_a_sentence_shows_only_what_matters_and_ends_with_the_counts():
    text = "C r z -, w z 1 | A r z 1, r x 0, r y 0, w x 1; B r x 0, r y 0, w y 1 | C r z 1, w z 2 ! | C w z 3 ?"
    assert str(judged(text)).splitlines() == [
        "The history keeps snapshot isolation, but is not serializable: it has write skew.",
        "Write skew (G2-item): transactions have each changed something that another one had read.",
        "  T1: A read x = 0, read y = 0, wrote x = 1",
        "  T2: B read x = 0, read y = 0, wrote y = 1",
        "  T1 must come before T2, because T1 did not see T2's write y = 1",
        "  T2 must come before T1, because T2 did not see T1's write x = 1",
        "Transactions: 3 committed, 1 failed and 1 unknown.",
    ]
    assert judged(text).table().violates.tolist() == [False, True, True, False, False]
    assert sorted(judged(text).graph().edges(keys=True, data="item")) == [
        (0, 1, "wr", "z"),
        (1, 2, "rw", "y"),
        (2, 1, "rw", "x"),
    ]


def test_a_dirty_read_names_the_value_that_was_read():
    assert "T1 saw T0's write x = 1" in str(judged("A w x 1, w x 2; B r x 1"))
    assert "T1 saw T0's write x = 1" in str(judged("A w x 2, w x 1; B r x 0, r x 1, w x 2, r x 2"))
    assert "T0: A wrote x = 1, and failed" in str(judged("A w x 1 !; B r x 1"))


def test_long_values_that_look_alike_when_they_are_shortened_are_told_apart():
    appends = "; ".join(f"P{n} a log {n}" for n in range(1, 13))
    verdict = judged(f"{appends}; B r log 1 2 3 4 5 6 7 8 9 10 11 12; C r log 1 2 3 4 6 5 7 8 9 10 11")
    assert "Two values of log first differ in “…, 3, 4, 5, 6, 7,…” and “…, 3, 4, 6, 5, 7,…”" in str(verdict)
    old, new = (f"{'a' * 20}{n}{'b' * 20}" for n in (1, 2))
    history = [Transaction("A", [("write", "x", new)], 0, 1), Transaction("B", [("read", "x", old)], 2, 3)]
    assert "“…aaaaaaaa2bbbbbbb…” and “…aaaaaaaa1bbbbbbb…”" in str(decide(history, "transactions", initial={"x": old}))


def test_a_cycle_through_many_versions_of_a_key_is_cut_down_to_its_ends():
    updates = " | ".join(f"A r x {n}, w x {n + 1}" for n in range(30))
    verdict = judged(f"{updates} | A r x 30, w x 31, w y 1 | B r x 0, r y 1")
    assert (verdict.anomaly, list(verdict.why_no_more.transactions)) == ("read skew", [30, 31])


@pytest.mark.parametrize("seed", range(4))
def test_a_violation_that_only_the_search_finds_is_cut_down(seed):
    history = simulation.simulated(simulation.compare_and_set, 600, seed=seed)
    middle = max(each.answered for each in history) + 10
    both_win = [
        Transaction("A", [("write", "x", 1)], middle, middle + 1),
        Transaction("A", [("read", "x", 1), ("write", "x", 2)], middle + 2, middle + 5),
        Transaction("B", [("read", "x", 1), ("write", "x", 3)], middle + 2, middle + 5),
    ]
    verdict = decide(history + both_win, "transactions")
    assert verdict.why_no_more.promise == STRICT
    assert {601, 602} <= verdict.why_no_more.transactions.keys() <= {600, 601, 602}


def test_a_violation_without_a_name_has_the_reads_that_nothing_explains():
    noise = " | ".join(f"C r y {n}, w y {n + 1}" for n in range(40))
    verdict = judged(f"{noise} | A w x 1; B w x 2; C w x 1; D w x 2 | E r x 1; F r x 2")
    assert verdict.summary == "The history is serializable in each client's order, but is not strictly serializable"
    assert [each.process for each in verdict.why_no_more.transactions.values()] == list("ABCDEF")


@pytest.mark.parametrize(
    ("work", "options", "strongest"),
    [
        (simulation.lists, {"timeouts": 0.05}, STRICT),
        (simulation.read_modify_write, {"snapshots": True, "timeouts": 0.05}, SNAPSHOT),
        (simulation.bank, {}, STRICT),
        (simulation.compare_and_set, {"timeouts": 0.05}, STRICT),
    ],
)
def test_long_histories_are_decided_in_steps_that_grow_with_their_length(work, options, strongest, monkeypatch):
    monkeypatch.setattr(search, "MOST_STEPS", 0)
    verdict = decide(simulation.simulated(work, 2000, **options), "transactions")
    assert verdict.strongest == strongest
    assert len(str(verdict)) < 900


def test_a_search_that_gives_up_says_unknown_and_how_to_avoid_that(monkeypatch):
    monkeypatch.setattr(search, "MOST_STEPS", 0)
    monkeypatch.setattr(search, "STEPS_PER_CALL", 0)
    verdict = judged("A w x 1 | B r x 1")
    assert (bool(verdict), verdict.strongest, verdict.unknown) == (False, "unknown", LEVELS[:4])
    assert verdict.summary.startswith("The history keeps read committed, and it is unknown whether it is strictly")
    assert str(verdict).endswith("For a definite verdict, read each key before you write it.")


# Lost data


@pytest.mark.parametrize(
    ("text", "lost", "said"),
    [
        ("A a log 1 | A a log 2 | A a log 3 ? | B r log 1 .", 1, "lacks 1 of 2 acknowledged writes."),
        ("A a log 1 | B r log 1 . | A a log 2", 0, "no loss among 1 acknowledged write."),
        (
            "A r x 0, w x 1 | A r x 1, w x 2 | A r x 2, w x 3 | B r x 1 .",
            2,
            "Lost: x = 2 and x = 3.",
        ),
        ("A r x 0, w x 1; B r x 0, w x 1 | A r x 1, w x 2 | C r x 2 .", 1, "at least 1 of 3"),
        ("A w x 1 | B w x 2 | C r x 2 .", 0, "no loss"),
        ("A w x 1; B w x 2 | C r x 1 .", 0, "no loss"),
        ("A w x 1 | B w x 2 | C r x 1 .; D r x 2 .", 1, "the final read of C lacks"),
        ("A w x 1 ? | B w x 2 | C r x 1 .", 0, "no loss"),
        ("A w x 1 ? | B r x 1, w x 2 | B r x 2, w x 3 | C r x 1 .", 2, "at least 2 of 2"),
        ("A r x 0, w x 1 | B r x 1, w x 2 ! | C r x 2 .", 0, "aborted read"),
        ("A r x 0, w x 1; B r x 0, w x 2 | C r x 1 .; D r x 2 .", 1, "The final reads differ from each other."),
        ("A w seat 1 | C r seat - .", 1, "seat = 1"),
        ("A w x 1 | C r x 0", None, "stale read"),
        ("A w x 1 | C r x 0 ! | C r x 1", None, "strictly serializable"),
    ],
)
def test_a_final_read_counts_the_acknowledged_writes_that_it_lacks(text, lost, said):
    verdict = judged(text)
    assert verdict.lost == lost
    assert said in str(verdict)
    assert verdict.summary.startswith("Data is lost") == bool(lost)
    assert verdict.table().lost.sum() == (lost or 0)


@pytest.mark.parametrize(
    ("text", "strongest", "anomaly", "beginning"),
    [
        ("A w x 1 | B r x 0 .", "none", "lost write", "Data is lost"),
        ("A w x 1 | B w x 2 | C r x 1 .", COMMITTED, "lost write", "Data is lost"),
        ("A w x 1 | B w x 2 | C r x 1 . | A w x 1", COMMITTED, "lost write", "Data is lost"),
        ("A w x 1 | B r x 1, w x 2; C w x 3 | D r x 2 .", COMMITTED, "lost write", "Data is lost"),
        ("A w x 1, w y 1; B r y 1, w x 2 | C r x 1, r y 1 .", "none", "lost write", "Data is lost"),
        ("A w x 1, w y 1; B w x 2, w y 2 | C r x 2, r y 1 .", "none", "dirty write", "The history breaks read"),
        ("A w x 1; B w x 2 | C r x 1 .; D r x 2 .", "none", "divergence", "The copies differ for good"),
        ("A w x 1 ?; B w y 1 | C r x 0, r y 1 . | D r x 1, r y 1 .", "none", "divergence", "The copies differ"),
        ("A w x 1 ? | B r x 1 | B w x 2 | C r x 1 .", COMMITTED, "lost write", "Data is lost"),
        ("A w x 1, w y 1; B r y 1, w x 2, w y 2 | C r x 1, r y 2 .", "none", "G-single", "Data is lost"),
        ("A a log 1 | B a log 2 | C r log 2 1 .", SESSION, "reordering", "The history is serializable in"),
        ("A w x 1; B w x 2 | C r x 1 .; D r x 2 . | A w x 3", "none", "divergence", "The copies differ"),
        ("A w x 1; B w x 2 | C r x 1 .; D r x 2 .; A w x 3", "none", "G-single-realtime", "The history breaks"),
        ("A w x 1 | B r x 1 . | A w x 2 | B r x 2 .", STRICT, "", "The history is strictly"),
        ("A w x 1 | B r x 0 | C r x 1 .", SESSION, "stale read", "The history is serializable in"),
    ],
)
def test_a_final_read_is_final_at_every_level(text, strongest, anomaly, beginning):
    verdict = judged(text)
    assert (verdict.strongest, verdict.anomaly) == (strongest, anomaly)
    assert str(verdict).startswith(beginning)


def test_no_level_is_kept_until_one_of_the_final_reads_has_succeeded_but_a_broken_one_stays_broken():
    failed = Transaction("auditor", [], 90, 95, "failed", "the server is gone", final=True)
    verdict = decide([*story("A r x 0, w x 1"), failed], "transactions", initial=ZEROS)
    assert (bool(verdict), verdict.summary) == (False, "The verdict is unknown, because no final read has succeeded")
    verdict = decide([*story("A r x 0, w y 1; B r y 0, w x 1"), failed], "transactions", initial=ZEROS)
    assert list(verdict.levels.values()) == [False, False, False, None, None]
    assert verdict.summary.endswith("it has write skew, and the rest is unknown, because no final read has succeeded")


def test_no_write_is_called_lost_in_a_history_that_is_strictly_serializable():
    losses = 0
    for seed, verdict in seeded(1500):
        chance = Random(seed)
        state = dict.fromkeys("xyz") | dict(verdict.initial)
        for each in chance.sample(verdict.transactions, chance.randint(1, len(verdict.transactions))):
            for op, key, value in each.steps:
                if op != "read":
                    state[key] = value if op == "write" else (*(state[key] or ()), value)
        final = Transaction("auditor", [("read", *pair) for pair in state.items()], 100, 101, final=True)
        audited = decide([*verdict.transactions, final], "transactions", initial=verdict.initial)
        if audited.lost:
            losses += 1
            assert not keeps(audited.transactions, audited.initial, STRICT), seed
            assert audited.levels[STRICT] is not True
    assert losses > 200


# Refusals


@pytest.mark.parametrize(
    ("history", "said"),
    [
        (story("A r z 5, w z 6"), "no transaction has written that.*`initial`"),
        (story("A r x 1, w x 1"), "only the same transaction writes.*`initial`"),
        (story("A w x 1, r x 0"), "had changed that key before"),
        (story("A a log 1; B a log 2, r log 1"), "had changed that key before"),
        (story("A a log 1; B r log 1 2"), "read 2 from log"),
        (story("A a log 1; B a log 1"), "twice"),
        (story("A a x 1"), "has a first value"),
        (story("A a log 1; B w log 2"), "is also written"),
        (story("A a z 1; B r z 1"), "z is a list"),
        (story("A w x 1; A w x 2"), "two transactions at once"),
        (story("A w x 1, w y 1 | B r x 1 .; C r x 1, r y 1 ."), "read of B does not tell y"),
        (story("A r z 0, w z 1 | A r z 1, w z 0"), "before any transaction began.*`initial`"),
        (story("A r x 3, w x 4 ? | B r x 4"), "read 3 from x"),
        (story(" | ".join(["A r x 0 ."] * 101)), "more than 100 final reads"),
        (story("A w x 1 ."), "only reads"),
        ([Transaction("A", [("read", "x", (0,))], 0, 1)], "look like 0"),
        ([Transaction("A", [("read", "1", None), ("write", 1, 1)], 0, 1)], "both the key '1' and the key 1"),
        ([Transaction("A", [("write", "x", float("nan"))], 0, 1)], "cannot be compared"),
        ([Transaction("A", [("add", "x", 1)], 0, 1)], "triples"),
        ([Transaction("A", [], 0, 1, "ok")], "outcome must be"),
        ([Transaction("A", [], 0, None)], "answered is None"),
        ([Transaction("A", [], 1, 0)], "one clock"),
        ([Transaction("A", [], 1, None, "unknown", abandoned=0)], "abandoned at a time after"),
        ([Transaction(("A", 1), [], 0, 1)], "by a string"),
        ([("A", [], 0, 1)], "Give each as Transaction"),
        ([], "no transaction"),
        (repeat(Transaction("A", [], 0, 1)), "more than 50,000 transactions"),
    ],
)
def test_a_mistake_in_the_record_is_refused_and_gets_no_verdict(history, said):
    with pytest.raises(BadInput, match=said):
        decide(history, "transactions", initial=ZEROS)


@pytest.mark.parametrize("limit", ["MOST_STEPS_TOLD", "MOST_VALUES", "MOST_ATTEMPTS"])
def test_each_limit_is_refused(limit, monkeypatch):
    monkeypatch.setattr(refusals, limit, 1)
    with pytest.raises(BadInput, match="more than 1 "):
        judged("A w x 1 !; B w x 2 !")


def test_a_counter_whose_timeouts_are_retried_is_decided_in_steps_that_grow_with_its_length(monkeypatch):
    monkeypatch.setattr(search, "MOST_STEPS", 0)
    attempts = (f"A r x {n}, w x {n + 1}" for n in range(2000))
    assert judged(" | ".join(f"{each} ? | {each}" if n % 10 == 0 else each for n, each in enumerate(attempts)))


def test_a_lock_that_repeats_its_values_is_decided_without_looking_at_each_waiter_in_each_step():
    def lines_run(size):
        history, lines = simulation.with_write_skew(simulation.simulated(simulation.lock, size)), count()

        def trace(frame, *_):
            if frame.f_code.co_filename == search.__file__:
                next(lines)
                return trace
            return None

        judge, before = Judge(Facts(refusals.checked(history[:-1], {}), {})), sys.gettrace()
        sys.settrace(trace)
        try:
            assert judge._search(SERIAL, demands_of(judge.facts, SERIAL), Budget(size)).order()
        finally:
            sys.settrace(before)
        return next(lines)

    assert lines_run(800) < 5 * lines_run(200)


def test_an_append_that_has_read_nothing_is_not_said_to_have_missed_a_value():
    why = judged("A a log 1; B r log, a log 2 | C r log 1 2").why_no_more
    assert [each.why for each in why.dependencies] == ["ww", "rw"]
