"""The run of lesson 13 shows what its text says. Rates are compared only where orders of magnitude lie between them."""

import re

import pytest

from tests.helpers.lessons_run import Lesson

LESSON = "13-price"
ON_KIND = [pytest.mark.exhaustive("each run plays lessons 03 and 05 on Kubernetes")]

BY_QUORUMS = """
from itertools import combinations

def least_ms(region, leader, regions, delay):
    quorums = combinations(regions, len(regions) // 2 + 1)
    return 2 * (delay(region, leader) + min(max(delay(leader, each) for each in quorum) for quorum in quorums))
"""


def test_regions_that_apply_one_log_are_equal_until_a_statement_reads_a_clock(lesson: Lesson) -> None:
    [balance] = lesson.value("list(set(balances.values()))")
    assert balance in {150, 160, 180, 190}  # the results of the six orders
    assert lesson.value("len(set(audited.values()))") == 3


def test_no_region_is_faster_than_the_formula(lesson: Lesson) -> None:
    assert lesson.value("bool((latency['computed'] <= latency['measured'] + 1).all())") is True


def test_all_three_writers_are_valid_and_more_appends_in_flight_multiply_the_rate(lesson: Lesson) -> None:
    assert lesson.value("[run.verdict.valid for run in [*runs.values(), *deep.values()]]") == [True] * 5
    assert lesson.value("factor") > 10
    assert lesson.has_figure("runs")
    assert lesson.has_figure("batches")


def test_right_answers_are_green(exercise: Lesson) -> None:
    assert exercise.answer("latency", exercise.solution("latency")).startswith("GREEN")
    assert exercise.answer("latency", BY_QUORUMS).startswith("GREEN")


@pytest.mark.parametrize(
    ("part", "instead", "reason"),
    [
        ("trips[needed - 1]", "trips[-1]", "is 190.0 ms, it should be 80 ms"),
        ("2 * delay(region, leader)", "delay(region, leader)", "to the leader and back takes 80 ms"),
        (" if other != leader", "", "is 0.0 ms, it should be 80 ms"),
    ],
)
def test_a_typical_mistake_is_red_for_its_reason(exercise: Lesson, part: str, instead: str, reason: str) -> None:
    assert re.match(f"RED.*{reason}", exercise.mistake("latency", part, instead))
