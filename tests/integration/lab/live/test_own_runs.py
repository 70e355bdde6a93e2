"""A run of the page ends within seconds during any fault, and gets a true verdict after the repair."""

import json
from contextlib import closing

import pytest

from pghc.cluster.connections import connected
from pghc.errors import ClusterError
from pghc.lab.live import show
from pghc.lab.live.events import field
from pghc.lab.runs import runner
from pghc.lab.runs.second_verdict import judge_again
from tests.helpers.clusters import begun
from tests.helpers.waiting import until

HEAL = {"do": "heal"}
#: The orders that begin each fault, and the one that ends it.
FAULTS = {
    "quorum": ([{"do": "kill", "node": f"{name}-zookeeper"} for name in ("us-east", "eu-west")], HEAL),
    "killed": ([{"do": "kill", "node": "eu-west-primary"}], HEAL),
    "paused": ([{"do": "pause", "node": "eu-west-primary"}], HEAL),
    "apart": ([{"do": "partition", "source": "us-east", "target": name} for name in ("eu-west", "ap-south")], HEAL),
    "lost": ([{"do": "lose", "name": "us-east"}], {"do": "rebuild", "name": "us-east"}),
}
FURTHER = pytest.mark.exhaustive("a further fault or writer")


def events(shown, kind, **wanted):
    found = [event for event in json.loads(b"[" + shown.stream.since(0)[1] + b"]") if event["k"] == kind]
    return [event for event in found if all(field(event, name) == value for name, value in wanted.items())]


@pytest.mark.timing
@pytest.mark.parametrize(
    ("writer", "fault"),
    [
        ("causal", "apart"),
        *(pytest.param("causal", fault, marks=FURTHER) for fault in ("quorum", "killed", "paused", "lost")),
        *(pytest.param("broadcast", fault, marks=FURTHER) for fault in ("killed", "apart", "lost")),
        *(pytest.param("locked", fault, marks=FURTHER) for fault in ("quorum", "killed")),
    ],
)
def test_a_run_whose_time_is_over_during_a_fault_ends_within_seconds_and_is_valid_after_the_repair(
    cluster, writer, fault
):
    orders, repair = FAULTS[fault]
    with closing(show.watch(cluster)) as shown:
        shown.do({"do": "run", "writer": writer, "clients": 2, "seconds": 5})
        until("appends succeed", lambda: any(field(event, "acknowledged") for event in events(shown, "run")))
        for order in orders:
            shown.do(order)
        until("the run has ended", lambda: events(shown, "did", name="run"))
        [done] = events(shown, "run", state="done")
        over = events(shown, "run", state="running", ending=True)[0]
        assert done["t"] - over["t"] < 12_000
        assert field(done, "acknowledged")
        assert field(done, "valid") is not False

        shown.do({"do": "run", "writer": "naive", "clients": 1, "seconds": 1})
        until("the next run is refused", lambda: events(shown, "run", state="refused"), 5)
        shown.do(repair)
        until("the repair has ended", lambda: events(shown, "did", name=repair["do"]))
        until("there is a verdict", lambda: field(events(shown, "run", state="done")[-1], "valid") is not None, 60)
        assert field(events(shown, "run", state="done")[-1], "valid")


def test_a_second_verdict_finds_an_entry_that_was_changed_meanwhile_and_refuses_a_new_chain(cluster):
    run = runner.run(cluster, "causal", seconds=0.5)
    assert judge_again(cluster, run, 30).verdict.valid
    view = cluster.view("eu-west")
    with connected(view, view.primary()) as connection:
        connection.execute("set session_replication_role = replica")
        connection.execute("update public.chain set node_id = 'another' where zk_id = 1")
    assert judge_again(cluster, run, 30).verdict.valid is False
    begun(cluster)
    with pytest.raises(ClusterError, match="has begun a new chain"):
        judge_again(cluster, run, 30)
