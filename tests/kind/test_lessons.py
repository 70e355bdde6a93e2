"""Lesson 05 shows what its text says, and a notebook on Kubernetes shows its pods."""

import json
import re
from unittest.mock import patch

import pytest

from pghc import Lab
from tests.helpers.waiting import eventually

LESSON = "05-kubernetes"
REGIONS = ("us-east", "eu-west", "ap-south")
TALK = ["Seen my cat?", "On our roof.", "Is she safe?", "She is asleep."]


def carols_table(shown, tag):
    return re.findall(r"\) \| (.*?) +\|", shown.shows(tag))


def test_the_first_cell_says_where_the_cluster_runs(shown, running_kind):
    assert f"pods in the kind cluster {running_kind.cluster}" in shown.shows("setup")
    for region in REGIONS:
        assert re.search(rf"{region} +primary-0, replica-1, replica-2, zookeeper-0, api-", shown.shows("setup"))
        assert re.search(rf"Ready .* {region}$", shown.shows("nodes"), re.MULTILINE)


def test_the_new_pod_is_pending_while_its_node_is_cordoned(shown):
    assert re.search(r"ap-south +primary-0 +0/1 +Pending", shown.shows("away"))


def test_a_replaced_pod_gets_all_comments_but_breaks_causal_order(shown):
    assert sorted(carols_table(shown, "violation")) == sorted(TALK)
    assert carols_table(shown, "violation") != TALK
    assert "It was: no" in shown.shows("violation")


def test_carol_reads_bobs_answers_without_a_question_and_verify_names_the_missing_entry(shown):
    assert carols_table(shown, "lasting") == TALK[1::2]
    assert "Invalid: ap-south-replica-1 lacks entry 1" in shown.shows("lasting")


def test_the_deleted_pod_is_the_only_fault_of_both_runs(shown):
    for step in ("away", "ordered-talk"):
        assert re.search("cordoned\n.*primary-0.* deleted", shown.shows(step))
    for step in ("plain", "away", "talk", "violation", "ordered-talk", "compare"):
        assert not re.search("subscription|hold|faults", shown.source(step))
    assert shown.shows("ordered-talk").endswith(shown.shows("talk"))


def test_the_same_fault_leaves_the_ordered_conversation_intact(shown):
    assert carols_table(shown, "compare") == TALK
    plain, ordered = shown.shows("compare").split("Total-order broadcast:")
    assert "is delivered before its cause" in plain
    assert "held back" not in plain
    assert "each write is delivered after its causes" in ordered
    assert shown.has_figure("compare")


def test_with_the_package_and_the_same_fault_carols_page_is_late_but_right(shown):
    assert all("alter subscription {SUBSCRIPTION} disable" in shown.source(step) for step in ("lasting", "wait"))
    assert "Writer(Sequencer(" in shown.source("wait")
    assert "entry 2 waits for entry 1" in shown.shows("wait")
    assert "(0 rows)" in shown.shows("wait")
    assert carols_table(shown, "release") == TALK
    assert "Valid: every link holds from entry 1 to 4, and 4 servers have the same chain" in shown.shows("release")


def test_no_output_has_a_line_of_kubectls_own_log(shown):
    assert not re.findall(r"[EW]\d{4} \d\d:\d\d:\d\d.*", shown.everything())


def test_a_step_of_an_earlier_part_says_that_its_database_is_gone(shown):
    [line] = shown.error_of(shown.source("talk"))
    assert "lab.database" in line


@pytest.mark.parametrize(
    ("fault", "hits", "evidence"),
    [
        ('lab.faults.slow("us-east", "ap-south", 500)', "gateway pods .* from us-east to ap-south", '"delay_ms": 500'),
        ('lab.faults.pause("eu-west-replica-2")', "the pod replica-2 of eu-west", "replica-2 "),
        ('held_db.hold("us-east", "eu-west")', "the pod primary-0 of eu-west", "own_from_us_east"),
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


@pytest.mark.exhaustive("the change that the lesson invites")
def test_without_bobs_subscription_carol_reads_the_first_question(shown):
    assert "(1 row)" in shown.try_it()


@pytest.mark.exhaustive("it repeats the lesson's cells")
def test_a_student_can_stop_while_the_pod_is_away_and_run_each_step_twice(shown):
    for step in ("ordered-talk", "setup"):
        shown.rerun(step)
    for step in ("ordered-talk", "compare", "wait", "release"):
        shown.rerun(step)
        shown.rerun(step)
    assert carols_table(shown, "compare") == TALK
    assert carols_table(shown, "release") == TALK
