"""Under `causal` and `broadcast`, plain SQL finds a valid chain on every server, at every moment."""

import pytest

from pghc.lab.runs.runner import run
from tests.helpers.plain_readers import overtake, polling


@pytest.mark.usefixtures("views")
def test_plain_sql_sees_no_gap_while_one_link_is_slow(cluster):
    with polling(cluster) as reads:
        overtake(cluster)
    assert reads.wrong == []


@pytest.mark.exhaustive("repetitions under random faults")
@pytest.mark.parametrize("seed", range(20))
@pytest.mark.parametrize("writer", ["causal", "broadcast"])
def test_plain_sql_sees_no_gap_under_random_faults(cluster, writer, seed):
    run(cluster, writer, seconds=0.1)  # an earlier test may have left a broken chain
    with polling(cluster, pause=0.1) as reads:
        done = run(cluster, writer, nemesis=True, seed=seed, seconds=8, fresh=False)
    print(reads.count, "reads")
    assert done.verdict.valid, done.verdict
    assert reads.wrong == []
