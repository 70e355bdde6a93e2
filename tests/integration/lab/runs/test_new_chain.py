"""A new chain may begin under the clients of a run."""

import pytest

from pghc.cluster.embedded.backend import Embedded
from pghc.lab.runs import runner
from pghc.lab.runs.crew import Crew
from tests.helpers.waiting import until


@pytest.mark.parametrize("writer", ["causal", "broadcast"])
def test_a_chain_that_is_begun_during_a_run_is_judged_alone(cluster: Embedded, writer: str) -> None:
    spans: list[tuple[int, int]] = []

    def during(crew: Crew) -> None:
        until("the old chain has entries", lambda: crew.counts["ok"] > 5)
        assert crew.begun() == []
        crew.begin_chain()
        spans.extend(crew.begun())
        before = crew.counts["ok"]
        until("the new chain has entries", lambda: crew.counts["ok"] > before + 20)
        crew.end()

    run = runner.run(cluster, writer, seconds=120, during=during)
    [(started, ended)] = spans
    assert run.verdict.valid, str(run.verdict)
    answered = [event for event in run.events() if event.type == "ok"]
    assert started < ended < min(event.time for event in answered)
    assert 0 < run.verdict.checked["entries"] < run.appends
