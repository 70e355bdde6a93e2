"""pghc.core keeps its guarantees under random faults. `python -m benchmarks.transfers` runs more seeds."""

import pytest

from benchmarks.transfers import trial


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "seed",
    [
        1,
        pytest.param(2, marks=pytest.mark.exhaustive("a further seed")),
        pytest.param(3, marks=pytest.mark.exhaustive("a further seed")),
    ],
)
def test_transfers_under_random_faults_happen_once_and_readers_see_right_balances(cluster, seed):
    done = trial(cluster, seed)
    assert not done.complaints, done
    assert done.outcomes["acknowledged"], done
    assert done.reads, done
