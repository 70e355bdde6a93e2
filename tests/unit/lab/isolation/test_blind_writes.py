"""Writers that have not read each other's values: pruning, its proofs, the guesses, and the limit of all that."""

import gc
from collections import Counter
from contextlib import suppress
from functools import partial
from random import Random

import pytest

from benchmarks import isolation as simulation
from pghc import Transaction, decide
from pghc.errors import BadInput
from pghc.lab.isolation import guesses, pruning
from pghc.lab.isolation.judge import Judge
from tests.helpers.referee import Referee
from tests.helpers.transactions import LEVELS, SERIAL, SNAPSHOT, STRICT, keeps, story

NOTHING = dict.fromkeys(range(200))


def from_earlier_states(chance):
    """Each read takes the value of one of the last states, so that few cycles are found without pruning."""
    states, found = [dict.fromkeys("xyz")], []
    for n in range(chance.randint(4, 7)):
        state, steps = chance.choice(states[-3:]), []
        for key in chance.sample("xyz", chance.randint(2, 3)):
            state = chance.choice(states[-3:]) if chance.random() < 0.3 else state
            steps.append(("write", key, n) if n < 2 or chance.random() < 0.45 else ("read", key, state[key]))
        states.append(states[-1] | {key: value for op, key, value in steps if op == "write"})
        ending = (None, "unknown") if chance.random() < 0.1 else (4 * n + chance.randint(1, 11),)
        found.append(Transaction(f"P{n % 3}", steps, 4 * n, *ending))
    return found


def without_times(history):
    """As in a log that has only the order of each client."""
    lengths, places = Counter(each.process for each in history), Counter()
    for each in sorted(history, key=lambda each: each.invoked):
        step = 10**6 // lengths[each.process]
        yield each._replace(invoked=places[each.process] * step, answered=(places[each.process] + 1) * step - 1)
        places[each.process] += 1


@pytest.mark.parametrize("number", [600, pytest.param(10_000, marks=pytest.mark.exhaustive("more seeds"))])
def test_pruning_agrees_with_a_search_of_all_orders_and_the_steps_confirm_each_line_of_its_proofs(number, monkeypatch):
    monkeypatch.setattr(Judge, "_is_quickly_ordered", lambda *_: False)
    proven = set()
    for seed in range(number):
        with suppress(BadInput):
            verdict = decide(from_earlier_states(Random(seed)), "transactions")
            assert verdict.levels == {level: keeps(verdict.transactions, {}, level) for level in LEVELS}, seed
            if verdict.why_no_more and "more such steps" not in str(verdict):
                Referee(verdict).confirm()
                proven.add(verdict.why_no_more.premises and verdict.why_no_more.promise)
    assert proven >= set(LEVELS[:4])


def test_a_derived_edge_has_its_reason_and_its_premise():
    verdict = decide(story("A w x 1, w z 1; B r z 1, w x 2, w y 2; C r x 1, r y 2"), "transactions")
    assert str(verdict.why_no_more).splitlines()[-4:] == [
        "  T0 must come before T1, because T1 saw T0's write z = 1",
        "  With that, the following orders form a cycle",
        "  T2 must come before T1, because T2 saw T0's write x = 1, but not T1's later write x = 2",
        "  T1 must come before T2, because T2 saw T1's write y = 2",
    ]


def test_a_cycle_gets_no_popular_name_if_its_order_of_writes_rests_on_a_missed_write():
    why = decide(story("A r x -, w x 1, w y 1; B r y -, w x 2"), "transactions").why_no_more
    assert [each.why for each in why.premises] == ["rw"]
    assert (why.anomaly, [each.why for each in why.dependencies]) == ("G-single", ["ww", "rw"])


def test_an_edge_that_follows_only_from_a_derived_one_still_gives_a_cycle_and_a_name():
    verdict = decide(story("A w x 1, w y 1, w z 1; B w y 2, w z 2; C r y 1, w x 3; D r x 1, r z 2"), "transactions")
    assert (verdict.strongest, verdict.anomaly) == (SNAPSHOT, "read-only anomaly")
    Referee(verdict).confirm()


@pytest.mark.parametrize("keys", [10, 200])
@pytest.mark.parametrize("has_times", [True, False])
def test_blind_writes_at_snapshot_isolation_get_a_definite_verdict_and_a_cycle(keys, has_times):
    history = simulation.committed(partial(simulation.blind_writes, keys=keys), 1000)
    verdict = decide(history if has_times else without_times(history), "transactions", initial=NOTHING)
    assert (verdict.unknown, verdict.levels[SNAPSHOT], verdict.levels[STRICT]) == ((), True, False)
    assert verdict.why_no_more.dependencies


def test_past_the_limit_of_pruning_writes_in_real_time_still_get_a_definite_verdict(monkeypatch):
    monkeypatch.setattr(pruning, "MOST_TRANSACTIONS", 999)
    history = simulation.with_write_skew(simulation.committed(simulation.blind_writes, 1000))
    assert decide(history, "transactions").strongest == SNAPSHOT


def test_past_the_limit_of_pruning_an_unknown_verdict_names_that_limit(monkeypatch):
    monkeypatch.setattr(pruning, "MOST_TRANSACTIONS", 299)
    verdict = decide(without_times(simulation.committed(simulation.blind_writes, 300)), "transactions", initial=NOTHING)
    assert SNAPSHOT in verdict.unknown
    assert "With blind writes, the checker can order 299 transactions" in str(verdict)


def test_garbage_collection_is_as_before_after_a_verdict_and_after_a_refusal():
    decide(story("A w x 1"), "transactions")
    with pytest.raises(BadInput):
        decide([], "transactions")
    assert gc.isenabled()


def lagging(chance):
    """Thirty clients mostly write, and read from snapshots that are up to ten commits old."""
    free, calls = [0] * 30, []
    for _ in range(600):
        client = free.index(min(free))
        began = free[client] + 1
        free[client] = began + chance.randint(2, 100)
        calls.append((chance.uniform(began, free[client]), client, began, free[client]))
    states = [dict.fromkeys(range(60))]
    for n, (_, client, began, ended) in enumerate(sorted(calls)):
        state, keys = states[max(0, n - chance.randint(0, 10))], chance.sample(range(60), 3)
        steps = [("read", key, state[key]) if chance.random() < 0.3 else ("write", key, n) for key in keys]
        states.append(states[-1] | {key: value for op, key, value in steps if op == "write"})
        ending = (None, "unknown") if chance.random() < 0.05 else (ended,)
        yield Transaction(f"client {client}", steps, began, *ending)
    yield Transaction("auditor", [("read", *pair) for pair in states[-1].items()], 9000, 9001, final=True)


def test_a_guess_that_leads_nowhere_is_taken_back(monkeypatch):
    assert decide(lagging(Random(13)), "transactions").unknown == ()
    monkeypatch.setattr(guesses, "MOST_ATTEMPTS", 1)
    assert decide(lagging(Random(13)), "transactions").unknown == (SERIAL,)
