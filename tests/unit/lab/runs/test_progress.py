"""Progress is yes, no or unknown, and the figures say the same."""

import math
import time
from array import array
from collections import Counter
from itertools import combinations
from types import SimpleNamespace

import pytest

from pghc import extend, verify_chain
from pghc.app.histories.history import Event
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.faults.ledger import Ledger, OpenFault
from pghc.errors import BadInput
from pghc.lab import plots
from pghc.lab.plots.colours import GREY, RED
from pghc.lab.runs.fault_log import Fault, FaultLog, LedgerReader
from pghc.lab.runs.progress import Shift, appends_by_region
from pghc.lab.runs.results import Run, by_name

CUT = (2.0, 5.0, "cut from us to eu")


def answered(until, *, then_waits=False):
    """Appends of half a second each, as (begin, end). None is an end without an acknowledgement."""
    return [(step / 2, step / 2 + 0.49) for step in range(int(2 * until))] + [(until, None)] * then_waits


def run_of(stopped, *faults, name="mine:Mine", troubles=(), **regions):
    events = []
    for region, appends in regions.items():
        for begin, end in appends:
            events.append(Event(int(1e9 * begin), region, region, "invoke", "append", f"{region} {begin}"))
            if end:
                events.append(Event(int(1e9 * end), region, region, "ok", "append", f"{region} {begin}"))
    log = FaultLog()
    log += [Fault(*fault) for fault in faults]
    log.troubles += troubles
    counts = {region: sum(end is not None for _, end in appends) for region, appends in regions.items()}
    latencies = {region: array("d", [490]) for region in regions}
    stops = dict.fromkeys(regions, stopped)
    run = Run(name, stopped, None, counts, 0, 0, 0, Counter(), latencies, faults=log, stopped=stops, recovery=20)
    run.over_time = appends_by_region(sorted(events, key=lambda event: event.time), 0.0, stops)
    run.verdict = verify_chain([*extend(None, ["us", "eu"])])
    return run


def test_regions_that_append_after_the_last_fault_make_progress():
    progress = run_of(10, CUT, us=answered(10), eu=[*answered(2, then_waits=True), (19, 19.5)]).progress
    assert progress
    assert str(progress) == "Progress: us and eu made appends after the last fault had ended at 5.0 s."


@pytest.mark.parametrize("faults", [(), (CUT,)])
def test_one_region_that_dies_is_named_with_its_time_even_after_the_last_fault(faults):
    progress = run_of(28, *faults, us=answered(10), eu=answered(7, then_waits=True)).progress
    assert (progress.live, bool(progress), list(progress.silent)) == (False, False, ["eu"])
    assert str(progress).startswith("No progress: eu has been silent since 7.0 s.")
    assert "<b>No progress</b>" in progress._repr_html_()


def test_a_region_without_any_append_has_no_progress():
    assert "eu made no append" in run_of(21, us=answered(3), eu=[(0, None)]).progress.reason


@pytest.mark.parametrize(
    ("run", "why"),
    [
        (run_of(24, CUT, us=answered(1, then_waits=True)), "stopped before they had had 20 s"),
        (run_of(26, CUT, us=answered(7, then_waits=True)), "stopped before"),
        (run_of(6, CUT, us=[(4.9, 5.5)]), "stopped before"),
        (run_of(30, (2, 31, "kill it"), us=answered(1, then_waits=True)), "“kill it” lasted"),
        (run_of(10, (2, math.inf, "kill it"), us=answered(10)), "“kill it” lasted"),
        (run_of(30, (0, math.inf, "slow"), us=answered(1, then_waits=True)), "“slow” lasted"),
        (run_of(30, CUT, troubles=["no restart"], us=answered(1, then_waits=True)), "no restart"),
    ],
)
def test_progress_is_unknown_without_a_fair_chance(run, why):
    assert (run.progress.live, bool(run.progress)) == (None, False)
    assert why in str(run.progress)


@pytest.mark.parametrize("fault", [(0, math.inf, "around the run"), (11, 12, "after the run")])
def test_a_fault_around_or_after_the_run_does_not_hide_progress(fault):
    assert run_of(10, fault, us=answered(10)).progress


def test_an_append_begins_with_its_first_attempt_and_a_read_is_no_append():
    steps = [("invoke", "append"), ("info", "append"), ("invoke", "append"), ("ok", "append"), ("invoke", "read")]
    events = [Event(10**9 * second, "us/1", "us", *step, "id") for second, step in enumerate(steps)]
    made = appends_by_region(events, 0.0, {"us": 5})["us"]
    assert (made.asked, list(made.times), made.is_silent) == (0, [3], False)


def test_a_late_answer_to_an_append_from_before_the_fault_does_not_hide_progress():
    assert run_of(10, CUT, us=[(1, 9), (6, 7)]).progress


def test_clients_that_fall_silent_before_their_end_get_the_whole_recovery_from_their_last_answer(monkeypatch):
    now = 100
    monkeypatch.setattr("pghc.lab.runs.progress.time", SimpleNamespace(monotonic=lambda: now))
    shift = Shift(recovery=20)
    shift.begin(10)
    now = 107
    shift.acknowledged(106)
    now = 126
    assert not shift.is_over
    now = 128
    assert shift.is_over


def test_clients_stop_only_after_an_append_that_began_after_the_last_fault():
    shift = Shift(recovery=1000)
    shift.begin(0)
    shift.calm = math.inf
    shift.acknowledged(before := time.monotonic())
    assert not shift.is_over
    assert not shift.is_proving
    shift.calm = before + 1
    assert shift.is_proving
    assert not shift.is_over
    shift.acknowledged(before + 1)
    assert shift.is_over


def test_clients_that_are_stopped_do_not_wait_for_a_recovery():
    shift = Shift(recovery=1000)
    shift.stop()
    shift.begin(1000)
    assert shift.is_over


# The log of faults


@pytest.fixture
def backend(tmp_path, monkeypatch):
    """A cluster that does not run, and has an empty ledger."""
    monkeypatch.setattr("pghc.host.directories.cache", lambda: tmp_path / "cache")
    return Embedded(tmp_path / "cluster")


def test_a_fault_from_before_the_run_begins_at_zero_and_does_not_end_the_clients_early(backend):
    Ledger(backend).add(OpenFault("cut", ["us", "eu"], "program"))
    LedgerReader(backend, log := FaultLog()).look()
    assert (log, log.unrepaired) == ([(0, math.inf, "cut from us to eu")], [])


def test_a_fault_between_two_looks_is_logged_once(backend):
    reader = LedgerReader(backend, log := FaultLog())
    Ledger(backend).add(fault := OpenFault("cut", ["us", "eu"], "program"))
    Ledger(backend).remove(fault)
    reader.look()
    reader.look()
    assert ([each.name for each in log], log.unrepaired) == (["cut from us to eu"], [])


def test_the_record_of_a_killed_command_is_no_fault(backend):
    Ledger(backend).add(OpenFault("cut", ["us", "eu"], "command", pid=2**30))  # no process has so high an id
    LedgerReader(backend, log := FaultLog()).look()
    assert log == []


# Figures

LIVE = run_of(10, CUT, name="causal", us=answered(10), eu=answered(10))
DEAD = run_of(25, CUT, us=answered(1.5, then_waits=True), eu=answered(10))
SILENT = run_of(10, CUT, us=answered(1.5, then_waits=True), eu=answered(10))


@pytest.mark.parametrize(("run", "words"), [(DEAD, "Mine stalled"), (SILENT, "Mine fell silent")])
def test_no_ladder_calls_a_dead_writer_slow(run, words):
    rungs = [plots.Rung.of(*each) for each in by_name([LIVE, run], {})]
    faster = plots.Rung("broadcast", 8, 1, True)
    for plot in (plots.ladder(rungs), plots.ladder([*rungs, faster]), plots.ladders({"all": rungs})):
        assert words in plot.heading
        assert "as Mine" not in plot.alt
        assert f"{run.rate:.1f} per second" not in plot.alt
    assert plots.ladder(rungs[1:]).heading == plots.ladders({"all": rungs[1:]}).heading == words


def test_a_ladder_marks_a_dead_writer_and_keeps_the_rate_of_one_that_appended_under_a_lasting_fault():
    busy = run_of(10, (2, math.inf, "slow"), us=answered(10))
    [axes] = plots.ladder([plots.Rung.of("busy", busy), plots.Rung.of("dead", DEAD)]).axes
    assert [(text.get_text(), text.get_color() == RED) for text in axes.texts] == [
        ("2.0 per second, median 490 ms, valid", False),
        ("STALLED, valid", True),
    ]


def test_the_heading_of_appends_names_an_invalid_run_and_invents_no_fault():
    run = run_of(10, us=answered(10))
    run.verdict = verify_chain([*extend(None, ["us"]), *extend(None, ["eu"])])
    assert plots.appends([("mine", run)]).heading == "mine (invalid) made appends until the end"


def test_the_figure_of_appends_has_a_panel_per_run_and_says_which_stalled():
    plot = plots.appends(by_name([LIVE, DEAD], {"short": SILENT}))
    assert len(plot.axes) == 3
    assert plot.heading == ("Mine stalled; causal made appends after the last fault; the progress of short is unknown")
    assert "us has been silent since 1.5 s" in plot.alt
    assert "cut from us to eu at 2.0 s" in plot.alt
    assert [line.get_ydata()[-1] for line in plot.axes[1].lines] == [3, 3, 20, 11]  # us, its cross, eu, its dot
    assert [axes.lines[1].get_color() for axes in plot.axes[1:]] == [RED, GREY]


def test_the_names_of_ten_faults_neither_overlap_nor_leave_their_panel():
    faults = [(at, at + 2, f"partition between ap-south and eu-west {at}") for at in (1, 1.1, 1.2, *range(3, 10))]
    plot = plots.appends([("mine", run_of(12, *faults, us=answered(12)))])
    plot.draw_without_rendering()
    [axes] = plot.axes
    boxes = [text.get_window_extent() for text in axes.texts]
    assert len(boxes) == 10
    assert not any(one.overlaps(other) for one, other in combinations(boxes, 2))
    assert all(axes.bbox.contains(*corner) for box in boxes for corner in box.corners())


def test_a_figure_refuses_a_list_in_place_of_runs():
    with pytest.raises(BadInput, match="needs runs"):
        by_name([[LIVE, DEAD]], {})
