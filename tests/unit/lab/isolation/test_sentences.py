"""Each sentence of a verdict is true of the transactions under it, in histories of simulated databases."""

from collections import Counter
from contextlib import suppress
from itertools import count, islice
from random import Random

import pytest

from pghc import decide
from pghc.errors import BadInput
from tests.helpers.databases import SINGLE_SERVERS, WORKLOADS, simulated, some_history
from tests.helpers.referee import Referee
from tests.helpers.transactions import COMMITTED, LEVELS, keeps

MANY = pytest.mark.exhaustive("a repetition with more seeds")
COMMON = {
    *("aborted read", "diverging list", "divergence", "dirty write", "circular information flow", "nameless"),
    *("non-repeatable read", "lost update", "lost write", "read skew", "write skew", "G-single"),
    *("stale read", "reordering", "G-single-realtime"),
}
RARE = {
    "causal reverse",
    "intermediate read",
    "long fork",
    "read-only anomaly",
    "G-nonadjacent",
    "G2-item",
    "G-single-process",
}


def seeded(number, most=7):
    def verdicts():
        for seed in count():
            initial, history = some_history(Random(seed), most)
            with suppress(BadInput):
                yield seed, decide(history, "transactions", initial=initial)

    return islice(verdicts(), number)


def confirmed(seed, verdict):
    try:
        return Referee(verdict).confirm()
    except Exception as error:
        error.add_note("\n".join([f"Seed {seed}: {verdict}", *map(repr, verdict.transactions)]))
        raise


@pytest.mark.parametrize(("number", "names"), [(2000, COMMON), pytest.param(30_000, COMMON | RARE, marks=MANY)])
def test_the_steps_confirm_each_sentence_and_edge_and_a_search_of_all_orders_each_level(number, names):
    met = Counter()
    for seed, verdict in seeded(number):
        if verdict.why_no_more:
            met[confirmed(seed, verdict)] += 1
        assert verdict.lost or verdict.anomaly != "lost write", seed
        for level in LEVELS:
            is_excluded = "differ" in str(verdict) or (verdict.lost and level != COMMITTED)
            truth = keeps(verdict.transactions, verdict.initial, level) and not is_excluded
            assert verdict.levels[level] in (truth, None), (seed, level)
        met["undecided"] += bool(verdict.unknown and not verdict.summary.endswith(("committed", "succeeded")))
    assert names <= met.keys(), met
    assert met["undecided"] < number / 100


@pytest.mark.parametrize("number", [150, pytest.param(3000, marks=MANY)])
def test_the_steps_also_confirm_the_verdicts_on_longer_histories(number):
    with_premises = 0
    for seed, verdict in seeded(number, most=40):
        if verdict.why_no_more and "more such steps" not in str(verdict):
            confirmed(seed, verdict)
            with_premises += "With that" in str(verdict)
    assert with_premises > number / 100


@pytest.mark.parametrize("workload", WORKLOADS)
@pytest.mark.parametrize("level", SINGLE_SERVERS)
def test_one_server_keeps_its_level_has_no_stale_read_and_loses_nothing_above_read_committed(level, workload):
    for seed in range(20):
        initial, history = simulated(Random(seed), level, workload, 15)
        verdict = decide(history, "transactions", initial=initial)
        assert verdict.levels[level] is not False, seed
        assert verdict.anomaly not in ("stale read", "divergence"), seed
        assert level == COMMITTED or not verdict.lost, seed
