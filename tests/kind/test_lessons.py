"""The run of the lesson on Kubernetes shows what its text says."""

import re

import pytest
from lessons_run import Lesson, path_of
from testbook import testbook

LESSON = "05-kubernetes"


@pytest.fixture(scope="module")
def shown(running_kind, tmp_path_factory):
    place = {"metadata": {"path": str(tmp_path_factory.mktemp(LESSON))}}
    with testbook(path_of(LESSON), execute=True, resources=place, timeout=300, iopub_timeout=300) as client:
        yield Lesson(LESSON, client)


def test_kubectl_shows_the_regions_their_pods_and_a_manifest(shown):
    for region in ("us-east", "eu-west", "ap-south"):
        assert re.search(rf"Ready .* {region}$", shown.shows("nodes"), re.MULTILINE)
    assert re.search(r"^primary-0 +1/1 +Running", shown.shows("pods"), re.MULTILINE)
    assert "serviceName: primary" in shown.shows("manifest")


def test_psql_shows_the_answer_without_its_question(shown):
    carol = shown.shows("violation").partition("Carol:")[2]
    assert "asleep" in carol
    assert "my cat" not in carol
    assert shown.has_figure("violation")


def test_in_a_total_order_the_answer_waits_for_its_question(shown):
    during, _, afterwards = shown.shows("ordered").partition("afterwards")
    assert "(0 rows)" in during
    assert "(2 rows)" in afterwards
    assert shown.shows("zookeeper") == "{'n-0000000000': b'us-east', 'n-0000000001': b'eu-west'}"
    assert len(re.findall(r"\| t$", shown.shows("chain"), re.MULTILINE)) == 2


def test_concurrent_transactions_make_one_chain(shown):
    assert "Valid: " in shown.shows("race")
    assert shown.value("run.verdict.valid") is True
