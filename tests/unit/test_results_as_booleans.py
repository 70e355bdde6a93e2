"""A result after ``assert`` or ``if`` is true only if it reports success."""

from collections import Counter
from dataclasses import replace

from pghc import Contradiction, Kept, extend, verify_chain
from pghc.cluster.interface import NodeStatus, Status
from pghc.lab.runs.chains import Settled
from pghc.lab.runs.fault_trials import Trial
from pghc.lab.runs.results import Run

CHAIN = [*extend(None, ["us-east", "eu-west"])]
FORKED = [*CHAIN, *extend(CHAIN[0], ["ap-south"])]


def run_of(rows, caught_up_seconds=0.1) -> Run:
    run = Run("naive", 1.0, None, {}, 0, 0, 0, Counter(), {}, caught_up_seconds)
    run.verdict = verify_chain(rows)
    return run


def test_a_verdict_is_true_only_for_a_valid_chain() -> None:
    verdicts = [verify_chain(rows) for rows in (CHAIN, FORKED, [])]
    assert [(each.valid, bool(each)) for each in verdicts] == [(True, True), (False, False), (None, False)]


def test_a_trial_is_false_if_its_chain_is_invalid_or_its_regions_still_differ() -> None:
    runs = run_of(CHAIN), run_of(FORKED), run_of(CHAIN, caught_up_seconds=None)
    assert [bool(Trial(1, run, None)) for run in runs] == [True, False, False]


def test_a_run_is_true_only_if_its_verdict_is_valid() -> None:
    assert [bool(run_of(rows)) for rows in (CHAIN, FORKED, [])] == [True, False, False]


def test_a_status_is_false_if_a_server_does_not_answer() -> None:
    server = NodeStatus("us-east-primary", "us-east", "primary", "running", accessible=True)
    assert Status("embedded", "", True, [server], [])
    assert not Status("embedded", "", True, [replace(server, accessible=False)], [])


def test_regions_that_differ_and_a_broken_promise_are_false() -> None:
    assert Settled(0.0, {}, ())
    assert not Settled(None, {}, ())
    assert Kept((), {}, {})
    assert not Kept((), {"linearizable": Contradiction("linearizable", (), "a stale read")}, {})
