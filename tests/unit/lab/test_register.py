"""The search for a linearization, which judges the exercises of lesson 17, and its figure."""

import math
import runpy
from itertools import combinations, repeat
from random import Random

import pytest

from pghc import Operation
from pghc.course.checks.lesson_17_quorums.linearizability import generate_histories, random_history
from pghc.errors import BadInput
from pghc.lab.consistency import search
from pghc.lab.linearizability import Call, checked_history, contradicting_reads, linearization
from pghc.lab.plots.colours import RED
from pghc.lab.plots.histories import histories
from tests.helpers import ROOT
from tests.helpers.judging import build_for_lists

TEA = Call("Alice", "write", "tea", 1, 2)
COFFEE = Call("Alice", "write", "coffee", 3, 10)
NEW = Call("Bob", "read", "coffee", 4, 5)
OLD = Call("Carol", "read", "tea", 6, 7)


def model_solution():
    return runpy.run_path(ROOT / "notebooks/solutions/17-linearizable.py")["linearizable"]


def test_either_read_may_overlap_the_write_but_the_old_value_cannot_follow_the_new_one():
    assert linearization([TEA, COFFEE, NEW]) == [TEA, COFFEE, NEW]
    assert linearization([TEA, COFFEE, OLD]) == [TEA, OLD, COFFEE]
    assert linearization([TEA, COFFEE, NEW, OLD]) is None


def test_a_write_without_an_answer_may_take_effect_late_but_not_before_its_start():
    unanswered = COFFEE._replace(end=math.inf)
    assert linearization([TEA, unanswered, OLD, NEW._replace(start=100, end=101)]) is not None
    assert linearization([unanswered, NEW._replace(start=0, end=1)]) is None


def test_only_the_reads_that_contradict_each_other_are_named_and_red():
    innocent = Call("Dan", "read", "coffee", 11, 12)
    history = [TEA, COFFEE, NEW, OLD, innocent]
    assert contradicting_reads(history) == [NEW, OLD]
    plot = histories({"run": history})
    red = [text.get_text() for text in plot.axes[0].texts if text.get_color() == RED]
    assert (plot.heading, red) == ("The history is not linearizable", ["reads 'coffee'", "reads 'tea'"])


def test_the_dots_of_the_figure_rise_and_lie_inside_their_bars():
    [axes] = histories({"run": [TEA, COFFEE, OLD]}).axes
    [dots] = [line.get_xdata() for line in axes.lines if line.get_marker() == "o"]
    tea, coffee, old = (line.get_xdata() for line in axes.lines[:3])
    assert tea[0] < dots[0] < tea[1] < old[0] < dots[1] < old[1]
    assert dots[1] < dots[2] < coffee[1]


def test_the_generated_histories_are_as_the_task_describes_them():
    for history in generate_histories():
        times = [time for call in history for time in (call.start, call.end) if time < math.inf]
        assert len(history) <= 7
        assert len(set(times)) == len(times)
        assert all(call.is_answered for call in history if call.kind == "read")
        for one, other in combinations(history, 2):
            assert one.client != other.client or one.end < other.start or other.end < one.start


def as_operation(call):
    values = () if call.value is None else (call.value,)
    return Operation(call.client, call.kind, values, call.start, call.end if call.is_answered else None)


def test_a_figure_takes_the_records_of_decide():
    calls = [TEA, COFFEE._replace(end=math.inf), Call("Dan", "read", None, 0, 1), NEW]
    assert checked_history("mine", map(as_operation, calls)) == calls


def test_a_figure_of_too_many_calls_is_refused_and_the_remedy_draws_few():
    with pytest.raises(BadInput, match=r"more than 500 calls.*decide"):
        checked_history("mine", repeat(TEA))


def test_a_figure_claims_nothing_if_the_search_gives_up(monkeypatch):
    monkeypatch.setattr(search, "MOST_STEPS", 1)
    monkeypatch.setattr(search, "STEPS_PER_CALL", 0)
    with pytest.raises(BadInput, match="unknown whether"):
        histories({"run": [TEA, COFFEE._replace(value="tea"), OLD]})


@pytest.mark.exhaustive("Go must compile the other judge")
def test_the_model_solution_and_the_checks_own_search_agree_with_porcupine(tmp_path):
    chance = Random(18)
    many = [*generate_histories(), *(random_history(chance, 7) for _ in range(10_000))]
    verdicts = build_for_lists(tmp_path)([list(map(as_operation, history)) for history in many])
    assert verdicts == [linearization(history) is not None for history in many]
    assert verdicts == list(map(model_solution(), many))
    assert len(many) / 10 < verdicts.count(False) < len(many) / 2
