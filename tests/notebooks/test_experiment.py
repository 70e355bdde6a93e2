"""The notebook "Your own experiment" says truthfully what it has seen. No test needs a long fork to occur."""

import re

import nbformat
import pytest

from tests.helpers.lessons_run import Lesson, path_of

LESSON = "experiment"

#: In place of a round on the servers. Its two reads return ``{}``.
ROUND = """
def one_round(db, number):
    history = History("set")
    history.write("Alice", 1, lambda: True), history.write("Bob", 2, lambda: True)
    for reader, values in zip(["Carol", "Dan"], {}):
        history.read(reader, lambda: values)
    return history.decide()
"""


def test_the_search_for_a_long_fork_leaves_no_commit_waiting_for_a_replica(lesson: Lesson):
    assert ("had a long fork" in lesson.shows("long-fork")) is lesson.value("is_fork")
    assert lesson.value("lab.sql('us-east', 'show synchronous_standby_names').iloc[0, 0] == ''") is True


def test_a_fresh_read_becomes_likelier_with_time(lesson: Lesson):
    assert lesson.value("len(curve)") >= 10
    assert lesson.value("bool(curve.measured.head(4).mean() < curve.measured.tail(4).mean())")


def test_both_writers_are_safe_and_the_figure_has_their_faults(lesson: Lesson):
    assert (
        lesson.value("[run.verdict.valid is not False and len(run.faults) > 0 for run in (mine, causal)]") == [True] * 2
    )
    assert lesson.has_figure("writer")


def test_only_the_ordered_inserts_have_one_order(lesson: Lesson):
    broken = lesson.value("{name: 'sequentially consistent' in kept.broken for name, kept in results.items()}")
    assert broken == {"plain": True, "ordered": False}
    assert lesson.value("[kept.lost for kept in results.values()]") == [0, 0]
    assert "Faults: kill " in lesson.shows("tables")


@pytest.mark.parametrize(
    ("reads", "said", "edges"),
    [([[1], [2]], "Round 1 had a long fork.", 4), ([[1], [1, 2]], "No long fork in 1 rounds.", 2)],
)
def test_it_claims_a_long_fork_only_if_it_has_one_and_shows_the_cycle(lesson: Lesson, reads, said, edges):
    lesson.run(ROUND.format(reads))
    assert said in lesson.variant("long-fork", "+ 30", "+ 0")
    assert lesson.rerun("evidence").count(" -> ") == edges


SUGGESTIONS = re.findall(r"```python\n(.*?)```", nbformat.read(path_of(LESSON), 4).cells[-1].source, re.DOTALL)
SLOW = pytest.mark.exhaustive("it repeats the notebook's experiment with other faults")


@pytest.mark.parametrize(
    ("place", "said"),
    [
        pytest.param(0, "Faults: cut from us-east to eu-west", marks=SLOW),
        pytest.param(1, "ap-south\n", marks=SLOW),
        (2, "ap-south-replica-1"),
        pytest.param(3, "Valid: ", marks=SLOW),
        (4, "it has a lost update"),
    ],
)
def test_each_suggestion_runs_as_it_is_written(lesson: Lesson, place, said):
    assert len(SUGGESTIONS) == 5
    try:
        assert said in lesson.output_of(SUGGESTIONS[place])
    finally:
        if "move_leader" in SUGGESTIONS[place]:
            lesson.rerun("setup")
