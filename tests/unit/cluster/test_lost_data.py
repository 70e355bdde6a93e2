"""Which losses no repair undoes, and how a server's log appears in an error."""

from dataclasses import replace
from unittest.mock import MagicMock, Mock

import pytest

from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.embedded.deployment import tail
from pghc.cluster.failover.promotion import TooFarBehind
from pghc.cluster.interface import NodeStatus
from pghc.cluster.kubernetes.clusters import Clusters
from pghc.cluster.kubernetes.kind import Kind
from pghc.cluster.lost_data import GONE, LostForGood, for_good, is_database
from pghc.cluster.repair import repair
from pghc.cluster.topology_files import load
from pghc.errors import BadInput

DATABASES = [node.name for node in load().nodes if is_database(node)]


@pytest.mark.parametrize(
    ("lost", "what"),
    [
        (["us-east-zookeeper", *DATABASES[1:]], None),
        (["us-east-zookeeper", "ap-south-zookeeper"], "ZooKeeper's log is lost for good"),
        (DATABASES, "the chain is lost for good"),
    ],
)
def test_data_is_lost_for_good_without_a_majority_of_zookeepers_disks_or_any_database(lost, what):
    error = for_good(load(), lost)
    assert what in str(error) if what else error is None


def test_one_of_two_zookeeper_servers_is_no_majority():
    two = replace(
        load(), regions=load().regions[:2], delays_ms={pair: 1 for pair in load().pairs if "ap-south" not in pair}
    )
    assert for_good(two, ["us-east-zookeeper"])


def test_if_all_primaries_are_lost_and_all_replicas_too_far_behind_no_replica_is_overwritten():
    backend = Mock(Embedded, topology=load(), view=lambda name: Mock(primary=lambda: f"{name}-primary"))
    backend.lacking.return_value = {region.primary: GONE for region in load().regions}
    backend.status.return_value = Mock(nodes=[])
    backend.promote.side_effect = TooFarBehind("it lacks entries")
    with pytest.raises(LostForGood, match=r"no replica has all entries.*--afresh"):
        repair(backend, print)
    backend.rebuild.assert_not_called()


@pytest.mark.parametrize(("lack", "remedy"), [("", "starts again what is missing"), (GONE, "replaces what is lost")])
def test_the_status_promises_a_replacement_only_if_a_server_has_lost_its_data(monkeypatch, lack, remedy):
    node = load().node("us-east-primary")
    known = {"name": node.name, "primary": node.name, "pid": None, "lack": lack}
    monkeypatch.setattr(
        "pghc.cluster.embedded.backend.processes", Mock(memory=lambda _: 0, memory_of_trees=lambda _: {})
    )
    backend = MagicMock(topology=load(), _lost_for_good=lambda _: None)
    backend._supervisor.ask.return_value = [known]
    backend._node_status.return_value = NodeStatus(node.name, node.region, node.role, "stopped", False)
    assert Embedded._status(backend, 1).remedy.startswith(f"`pghc up` {remedy}")


def test_the_end_of_a_log_keeps_javas_error_and_drops_its_stack_trace():
    frames = "\tat org.apache.zookeeper.server.quorum.QuorumPeer.start(QuorumPeer.java:1136)\n" * 20
    log = f"java.io.IOException: No snapshot found\n{frames}\t... 4 more\n"
    assert tail(log).strip() == "java.io.IOException: No snapshot found"


@pytest.mark.parametrize("backend", [Kind, Clusters])
def test_a_backend_that_cannot_start_afresh_says_so_and_touches_nothing(backend):
    assert not backend.can_start_afresh
    with pytest.raises(BadInput, match="cannot start afresh in one step, nothing was deleted"):
        repair(object.__new__(backend), print, afresh=True)  # any other step would miss an attribute
