"""A database of one's own and pghc.core work on Kubernetes, too."""

import pytest

from benchmarks.transfers import trial


@pytest.mark.exhaustive("other tests have these faults on the embedded cluster")
def test_transfers_under_random_faults_happen_once_and_readers_see_right_balances(kind):
    done = trial(kind, seed=4)
    assert not done.complaints, done
    assert done.outcomes["acknowledged"], done
