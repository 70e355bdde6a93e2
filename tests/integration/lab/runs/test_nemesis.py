"""Randomised faults: the exact writers stand them, the others are caught. `benchmarks.faults` tries many seeds."""

import pytest

from pghc.cluster.interface import Backend
from pghc.lab.runs.fault_trials import trial
from tests.helpers.waiting import RECOVERY

SECONDS = 12.0


@pytest.mark.parametrize(
    ("writer", "seed"),
    [
        ("causal", 0),
        ("broadcast", 1),
        pytest.param("causal+broadcast", 2, marks=pytest.mark.exhaustive("a mix of both writers")),
        pytest.param("causal/broadcast", 3, marks=pytest.mark.exhaustive("a mix of both writers")),
    ],
)
def test_exact_writers_lose_double_and_reorder_nothing_under_random_faults(
    cluster: Backend, writer: str, seed: int
) -> None:
    done = trial(cluster, writer, seed, SECONDS, clients=2, reads=0.3, recovery=RECOVERY)
    assert done.run.appends > 0, str(done)
    assert done.verdict.valid, str(done)
    assert not done.stuck, f"regions differ after the run\n{done}"
    assert done.run.progress.live is not False, str(done)


@pytest.mark.exhaustive("this writer gives no guarantee")
def test_numbers_alone_are_caught_under_the_same_faults(cluster: Backend) -> None:
    done = trial(cluster, "numbered", 0, SECONDS, clients=2, reads=0.3)
    assert done.verdict.valid is False, str(done)
