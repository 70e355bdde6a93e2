"""How a run of the page ends and gets its verdict. Mocks stand for the clients and the cluster."""

import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from pghc.errors import ClusterError
from pghc.lab.live import own_runs
from pghc.lab.live.events import Stream, field
from pghc.lab.live.outage import Outage
from pghc.lab.live.own_runs import PATIENCE, OwnRuns
from tests.helpers.lecturing import REGIONS, events_in
from tests.helpers.waiting import until

HISTORY = Path("run.jsonl")


def finished(*, valid: bool | None) -> Mock:
    verdict = Mock(valid=valid, anomalies=[])
    return Mock(verdict=verdict, path=HISTORY, chain=7, appends=3, failed=0, unknown=0, seconds=1)


class Page:
    """The runs of a page. ``workload`` and ``judge`` stand for the run and for its second verdict."""

    def __init__(self) -> None:
        self.workload = Mock(return_value=finished(valid=None))
        self.judge = Mock(return_value=finished(valid=True))
        self.observer = Mock(chain=7, stopped=False, are_level=False)
        self.observer.outage.return_value = Outage(REGIONS, {}, (), ())
        self.stream = Stream()
        self.runs = OwnRuns(Mock(), self.stream, self.observer)

    def run(self) -> None:
        assert self.runs.reserve("causal")
        self.runs.run(1, 10, 0)

    def verdicts(self) -> list[bool | None]:
        return [field(event, "valid") for event in events_in(self.stream) if field(event, "state") == "done"]


@pytest.fixture
def page(monkeypatch: pytest.MonkeyPatch) -> Iterator[Page]:
    page = Page()
    monkeypatch.setattr(own_runs.runner, "run", page.workload)
    monkeypatch.setattr(own_runs, "judge_again", page.judge)
    monkeypatch.setattr(own_runs, "REPORT_SECONDS", 0.01)
    with closing(page.runs):
        yield page


def test_the_history_of_a_run_is_offered_only_until_a_new_chain_begins(page: Page) -> None:
    page.run()
    assert page.runs.history == HISTORY
    page.observer.chain += 1
    assert page.runs.history is None


def test_a_run_is_not_called_unknown_if_a_region_was_only_slow(page: Page) -> None:
    page.run()
    assert page.verdicts() == [True]


@pytest.mark.parametrize(("voters", "cuts"), [(["eu-west"], []), ([], [("us-east", "eu-west")])], ids=["voter", "cut"])
def test_during_a_fault_a_run_ends_without_a_verdict_and_gets_one_when_the_regions_are_level(
    page: Page, voters: list[str], cuts: list[tuple[str, str]]
) -> None:
    page.observer.outage.return_value = Outage(REGIONS, {}, voters, cuts)
    page.run()
    assert page.verdicts() == [None]
    page.observer.are_level = True
    until("the verdict is renewed", lambda: page.verdicts() == [None, True])


def test_a_valid_run_is_judged_again_when_its_unanswered_appends_arrive(page: Page) -> None:
    def valid(entries: int) -> Mock:
        run = finished(valid=True)
        run.unknown, run.verdict.__str__ = 2, lambda _: f"{entries} entries"
        return run

    page.workload.return_value = valid(44)
    page.observer.ends = 44
    page.judge.side_effect = lambda *_: valid(page.observer.ends)
    page.observer.are_level = True
    page.run()
    until("the chains are read again", lambda: page.judge.called)
    page.observer.ends = 46
    until("the verdict is renewed", lambda: len(page.verdicts()) == 2)
    assert field(events_in(page.stream)[-1], "text") == "46 entries"


def test_a_late_verdict_is_not_reported_once_the_next_run_has_been_ordered(page: Page) -> None:
    judges: list[threading.Thread] = []

    def judge(*_: Any) -> Mock:
        page.runs.reserve("naive")
        page.observer.chain += 1
        judges.append(threading.current_thread())
        return finished(valid=True)

    page.judge.side_effect = judge
    page.observer.outage.return_value = Outage(REGIONS, {}, ["eu-west"], ())
    page.run()
    page.observer.are_level = True
    until("the second verdict has ended", lambda: judges and not judges[0].is_alive())
    page.workload.return_value = finished(valid=False)
    page.runs.run(1, 10, 0)
    assert page.verdicts() == [None, False]


def test_a_run_that_breaks_after_its_clients_began_has_failed_and_keeps_its_count(page: Page) -> None:
    def workload(*_: Any, progress: Any, during: Any, **__: Any) -> None:
        during(Mock())
        progress(1, 85, 0)
        raise ClusterError("a process has died")

    page.workload.side_effect = workload
    with pytest.raises(ClusterError):
        page.run()
    last = events_in(page.stream)[-1]
    assert (field(last, "state"), field(last, "acknowledged")) == ("failed", 85)


def test_a_stopped_run_gives_up_its_appends_only_when_none_succeeds_any_more(
    page: Page, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock, crew = Mock(), Mock(ended=threading.Event())
    crew.end.side_effect = crew.ended.set
    monkeypatch.setattr(own_runs, "time", SimpleNamespace(monotonic=clock))
    given_up = []

    def workload(*_: Any, progress: Any, during: Any, **__: Any) -> Mock:
        during(crew)
        page.runs.stop()
        for waited, acknowledged in ((5, 0), (5.9, 0), (6.8, 1), (7.7, 1), (7.9, 1)):
            clock.return_value = waited * PATIENCE
            progress(1, acknowledged, 0)
            given_up.append(crew.give_up.called)
        return finished(valid=True)

    page.workload.side_effect = workload
    page.run()
    assert given_up == [False, False, False, False, True]
