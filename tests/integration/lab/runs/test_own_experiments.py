"""A reader's class, function or block meets faults, and the result says whether the appends resumed."""

import re
import threading

import pytest

from pghc import Causal, Lab, Unavailable, link
from pghc.errors import ClusterError
from pghc.lab import race
from tests.helpers import ROOT
from tests.helpers.waiting import until

#: In five seconds, this seed slows a link and kills a region's clients.
SEED = 97


@pytest.fixture
def lab(cluster):
    return Lab(cluster)


def cell(source, **variables):
    """The variables after a notebook has run this cell."""
    names = {"__name__": "__main__", **variables}
    exec(source, names)  # noqa: S102  # as a kernel does
    return names


def is_healed(cluster):
    return all(link.state == "open" and link.delay_ms <= link.nominal_ms for link in cluster.links())


def test_the_manuals_writer_in_a_notebook_is_killed_without_steps_and_stays_valid(lab):
    source = re.search(r"```python\n(.*?)```", (ROOT / "docs/lab/writers.md").read_text(), re.DOTALL)[1]
    run = lab.run(cell(source)["MyWriter"], nemesis=True, seed=SEED, seconds=5, timeout=5, recovery=1)
    assert [event.kind for event in run.schedule] == ["slow", "kill-clients"]
    assert sorted(fault.name.split()[0] for fault in run.faults) == ["kill", "slow"]
    assert run.verdict.valid is not False, str(run.verdict)
    assert min(run.stopped.values()) > max(fault.end for fault in run.faults)
    assert is_healed(lab.backend)


DYING = """
class Parent(Causal):
    def append(self, request_id, timeout=10.0):
        if self.view.region == REFUSING:
            raise Unavailable("never again")
        return super().append(request_id, timeout)

class Child(Parent):
    pass
"""


def test_a_writer_that_is_dead_in_one_region_without_any_fault_is_valid_and_has_no_progress(lab):
    names = cell(DYING, Causal=Causal, Unavailable=Unavailable, REFUSING="eu-west")
    run = lab.run(names["Child"], clients=1, seconds=0.5, recovery=3)
    assert run.verdict, str(run.verdict)
    assert (run.progress.live, run.progress.silent, run.faults) == (False, {"eu-west": 0.0}, [])


def test_a_writer_whose_constructor_raises_is_told_its_line(lab):
    class Broken(Causal):
        def __init__(self, *_):
            raise KeyError("typo")

    with pytest.raises(ClusterError, match=r"KeyError: 'typo', in line \d+: raise KeyError.*Correct the writer"):
        lab.run(Broken)


def append_alone(db, region):
    number, previous = db[region].execute("select zk_id, hash from chain order by 1 desc").fetchone() or (0, "")
    db[region].execute(
        "insert into chain values (%s, %s, %s)", [number + 1, region, link(number + 1, region, previous)]
    )
    return number + 1


def test_a_race_meets_the_faults_of_the_same_seed_and_those_of_during(lab):
    def briefly(_clients):
        with lab.faults.cut("eu-west", "ap-south"):
            pass

    with lab.database() as db:
        options = {"nemesis": True, "seed": SEED, "seconds": 5, "during": briefly, "regions": ["us-east"]}
        run = lab.race(db, lambda region: append_alone(db, region), **options)
    assert sorted(fault.name.split()[0] for fault in run.faults) == ["cut", "slow"]
    assert run.verdict, str(run.verdict)
    assert run.progress, str(run.progress)


def test_a_fault_that_waits_for_the_end_of_a_race_leaves_its_progress_unknown(lab):
    def during(clients):
        with lab.faults.cut("eu-west", "ap-south"):
            assert clients.wait(600)
            has_ended.set()
            until("the append has returned", lambda: clients.clients[0].stopped)

    def append(region):
        assert has_ended.wait(40)
        return append_alone(db, region)

    has_ended = threading.Event()
    with lab.database() as db:
        run = lab.race(db, append, seconds=0.2, during=during, regions=["us-east"])
    assert run.progress.live is None
    assert "cut from eu-west to ap-south" in str(run.progress)


def test_a_function_that_always_times_out_has_no_progress_unless_a_hold_may_be_the_cause(lab, monkeypatch):
    def append(_region):
        raise TimeoutError

    monkeypatch.setattr(race, "RECOVERY_SECONDS", 2)
    with lab.database() as db:
        run = lab.race(db, append, seconds=0.1, regions=["us-east"])
        with db.hold("eu-west"):
            held = lab.race(db, append, seconds=0.1, regions=["us-east"])
    assert (run.progress.live, held.progress.live) == (False, None), str(run.progress)


def test_ctrl_c_in_a_block_heals_its_faults_and_the_list_has_their_times(lab):
    with pytest.raises(KeyboardInterrupt), lab.nemesis(seconds=600, seed=SEED) as faults:  # noqa: PT012  # the block
        until("a fault has begun", lambda: faults)
        raise KeyboardInterrupt
    assert all(0 < fault.begin <= fault.end < 600 for fault in faults)
    assert is_healed(lab.backend)
