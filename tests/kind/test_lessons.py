"""The run of the lesson on Kubernetes shows what its text says, and a notebook there shows its pods."""

import json
import re
import time
from unittest.mock import patch

import pytest
from testbook import testbook

from pghc import Lab
from tests.helpers.lessons_run import Lesson, path_of
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.kind

LESSON = "05-kubernetes"
REGIONS = ("us-east", "eu-west", "ap-south")
TALK = ["Seen my cat?", "On our roof.", "Is she safe?", "She is asleep."]


@pytest.fixture(scope="module")
def shown(running_kind, tmp_path_factory):
    place = {"metadata": {"path": str(tmp_path_factory.mktemp(LESSON))}}
    try:
        with testbook(path_of(LESSON), execute=True, resources=place, timeout=300, iopub_timeout=300) as client:
            yield Lesson(LESSON, client)
    finally:
        if not running_kind.status().healthy:  # a kernel that was killed has left a node cordoned
            running_kind.up()


def carols_table(shown, tag):
    return re.findall(r"\) \| (.*?) +\|", shown.shows(tag))


def test_the_first_cell_says_where_the_cluster_runs(shown, running_kind):
    assert f"pods in the kind cluster {running_kind.cluster}" in shown.shows("setup")
    for region in REGIONS:
        assert re.search(rf"{region} +primary-0, replica-1, replica-2, zookeeper-0, api-", shown.shows("setup"))
        assert re.search(rf"Ready .* {region}$", shown.shows("nodes"), re.MULTILINE)


def test_the_statefulset_shows_all_that_the_prediction_needs(shown):
    for line in ("replicas: 1", "template:", "nodeSelector:", "region: ap-south", "volumeClaimTemplates:"):
        assert line in shown.shows("statefulset")
    assert "It was: a new pod waits" in shown.shows("pending")


def test_a_replaced_pod_gets_all_comments_but_breaks_causal_order(shown):
    assert carols_table(shown, "back") == TALK[1::2]
    assert carols_table(shown, "violation") == TALK[1::2] + TALK[0::2]


def test_both_runs_have_the_same_fault(shown):
    fault = "ALTER SUBSCRIPTION\n.*cordoned\n.*primary-0.* deleted"
    assert re.search(fault, shown.shows("away"), re.DOTALL)
    assert shown.shows("away").split() == shown.shows("ordered-away").split()[-len(shown.shows("away").split()) :]
    assert shown.shows("talk").split() == shown.shows("ordered-talk").split()


def test_the_student_sees_the_numbers_the_wait_and_the_delivery(shown):
    assert re.findall(r"taken by (\S+)", shown.shows("zookeeper")) == ["us-east", "eu-west"] * 2
    assert "entry 2 waits for entry 1" in shown.shows("wait")
    assert "(0 rows)" in shown.shows("wait")
    assert carols_table(shown, "compare") == TALK


def test_the_figure_shows_the_fault_beside_its_repair(shown):
    assert "Plain replication: “On our roof.” is delivered before its cause" in shown.shows("compare")
    assert "Total-order broadcast: each write is delivered after its causes" in shown.shows("compare")
    plain, ordered = shown.shows("compare").split("Total-order broadcast:")
    assert "held back" not in plain
    assert "“On our roof.” arrives before “Seen my cat?” is delivered, and is held back" in ordered
    assert shown.value("ordered_writes[1].arrived['ap-south'] + 9000 < ordered_writes[0].arrived['ap-south']")
    assert shown.has_figure("compare")


def test_concurrent_writers_fork_the_chain(shown):
    assert shown.value("naive.verdict.anomalies[0].kind") == "fork"
    assert len(set(re.findall(r"has \d+ \| .*", shown.shows("broken")))) > 1


def test_the_package_keeps_one_chain_while_the_other_pods_elect_a_leader(shown):
    old_leader, said = shown.value("leader"), shown.shows("leader")
    assert f"'{old_leader}': 'away'" in said
    [new_leader] = re.findall(r"'([\w-]+)': 'leader'", said)
    assert "It was: the writes pause, then continue" in said
    assert re.search(r"Valid: every link holds from entry 1 to \d+, and 3 servers agree", said)
    parts = dict(re.findall(r"^(\S+) +LOOKING, then (LEADING|FOLLOWING)", shown.shows("election"), re.MULTILINE))
    assert parts == dict.fromkeys(REGIONS, "FOLLOWING") | {new_leader: "LEADING"}


def test_every_acknowledged_comment_is_in_every_region(shown):
    acknowledged = {f"Comment {number}" for number in shown.value("[given.number for given in seen.given]")}
    shown.run("db.settle()")
    for region in REGIONS:
        assert acknowledged <= set(shown.value(f"[body for body, _ in db['{region}'].execute('table comment')]"))


def test_a_replica_confirms_the_hashes_and_an_api_pod_appends(shown):
    assert shown.shows("replica").count("| t\n") == 5
    assert shown.value("entry")["node_id"] == "us-east-primary"


def test_no_output_has_a_line_of_kubectls_own_log(shown):
    assert not re.findall(r"[EW]\d{4} \d\d:\d\d:\d\d.*", shown.everything())


@pytest.mark.parametrize("step", ["talk", "ordered-talk", "wait"])
def test_a_step_out_of_turn_says_where_to_begin_and_shows_no_result(shown, step):
    assert re.search("AssertionError.*Begin .* again", shown.error_of(shown.source(step))[-1])


@pytest.mark.parametrize(
    ("fault", "hits", "evidence"),
    [
        ('lab.faults.slow("us-east", "ap-south", 500)', "gateway pods .* from us-east to ap-south", '"delay_ms": 500'),
        ('lab.faults.pause("eu-west-replica-2")', "the pod replica-2 of eu-west", "replica-2 "),
        ('db.hold("us-east", "eu-west")', "the pod primary-0 of eu-west", "own_from_us_east"),
    ],
    ids=["link", "server", "subscription"],
)
def test_a_fault_names_its_pod_once_per_cell_and_the_command_shows_it(shown, fault, hits, evidence):
    said = shown.output_of(f"for _ in range(2):\n    with {fault}:\n        pass")
    assert len(re.findall(hits, said)) == 1
    [command] = re.findall(r"!kubectl .*", said)
    assert evidence in shown.output_of(command)


def test_the_lessons_kubectl_fits_the_cluster(shown):
    versions = json.loads(shown.output_of("!kubectl version -o json | cat").replace("\n", ""))
    client, server = (int(versions[side]["minor"].rstrip("+")) for side in ("clientVersion", "serverVersion"))
    assert abs(client - server) <= 1


def test_the_first_cell_ends_a_maintenance_even_if_all_servers_answer(shown, running_kind):
    running_kind.kubectl("cordon", "-l", "topology.kubernetes.io/region=ap-south")
    shown.rerun("setup")
    assert "SchedulingDisabled" not in shown.rerun("nodes")


def test_a_reset_of_a_healthy_cluster_asks_kubernetes_once(running_kind):
    lab = Lab(running_kind)
    lab.reset()

    def asks_once():  # a pod of the previous test may not be Ready yet
        with patch.object(running_kind.access, "kubectl", wraps=running_kind.access.kubectl) as kubectl:
            lab.reset()
        return kubectl.call_count == 1

    assert eventually(asks_once)


@pytest.mark.exhaustive(reason="each run has the figure without a pause, after replication has retried")
@pytest.mark.parametrize("seconds", [3, 11, 30])
def test_the_figure_is_the_same_after_a_pause(shown, seconds):
    for step in ("ordered-away", "ordered-talk", "wait"):
        shown.rerun(step)
    time.sleep(seconds)
    shown.rerun("compare")
    test_the_figure_shows_the_fault_beside_its_repair(shown)


@pytest.mark.exhaustive("it repeats the lesson's cells")
def test_a_student_can_stop_while_the_pod_is_away_and_run_each_step_twice(shown):
    for step in ("ordered-away", "ordered-talk", "setup"):
        shown.rerun(step)
    for step in ("ordered-away", "ordered-talk", "wait", "compare", "roles", "leader", "election", "replica"):
        shown.rerun(step)
        shown.rerun(step)
    assert carols_table(shown, "compare") == TALK
    test_the_package_keeps_one_chain_while_the_other_pods_elect_a_leader(shown)
