"""What the two lessons on Kubernetes say, their runs show."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest
from lessons_run import NOTEBOOKS, Lesson
from testbook import testbook

from pghc.cluster.kubernetes.kind import Kind

REGIONS = ("us-east", "eu-west", "ap-south")


class Shown(Lesson):
    """Shell commands of a notebook write to a terminal, which ends each line with a carriage return, too."""

    def shows(self, tag: str) -> str:
        return super().shows(tag).replace("\r", "")


@pytest.fixture(scope="module", params=["15-kubernetes", "16-kubernetes-faults"])
def lesson(request: pytest.FixtureRequest, running_kind: Kind) -> Iterator[Lesson]:
    options = {"resources": {"metadata": {"path": str(NOTEBOOKS)}}, "timeout": 300, "iopub_timeout": 300}
    with testbook(NOTEBOOKS / f"{request.param}.ipynb", execute=False, **options) as client:
        client.execute()
        yield Shown(request.param, client)


@pytest.mark.parametrize("lesson", ["15-kubernetes"], indirect=True)
def test_naive_writers_fork_in_the_pods_and_causal_ones_do_not(lesson: Lesson) -> None:
    for region in REGIONS:
        assert re.search(rf"Ready .* {region}$", lesson.shows("nodes"), re.MULTILINE)
        assert re.search(rf"^{region} +primary-0 +1/1 +Running", lesson.shows("pods"), re.MULTILINE)
    n = lesson.value("n")
    entries = [re.findall(rf"^ +{n} \| .*$", lesson.shows(region), re.MULTILINE) for region in REGIONS]
    assert [len(found) for found in entries] == [1, 1, 1]
    assert len({found[0] for found in entries}) > 1
    assert lesson.value("run.verdict.counts['fork']") > 0
    assert lesson.value("ordered.verdict.word") == "valid"
    assert lesson.shows("verify").startswith("Valid: 20 entries")
    assert lesson.answer(lesson.solution()).startswith("GREEN")


@pytest.mark.parametrize("lesson", ["16-kubernetes-faults"], indirect=True)
def test_pods_are_replaced_and_a_region_is_drained_and_nothing_acknowledged_is_lost(lesson: Lesson) -> None:
    for tag in ("primary", "leader"):
        assert "\nValid: " in lesson.shows(tag)
    assert "Valid: " in lesson.shows("drain") or "Nothing else is wrong" in lesson.shows("drain")
    failed = "int({}['appends'].drop('acknowledged').sum())"
    assert lesson.value(failed.format("with_hook")) < lesson.value(failed.format("without"))
    assert "Cannot evict pod as it would violate the pod's disruption budget" in lesson.shows("budget")
    assert '"quorum" deleted' in lesson.shows("budget"), "a reader may leave the lesson after any cell"
    assert lesson.shows("repair").splitlines()[-1].startswith("Valid: ")
    assert lesson.answer(lesson.solution()).startswith("GREEN")
