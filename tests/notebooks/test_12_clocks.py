"""The run of lesson 12 shows what its text says."""

import re

import pytest
from lessons_run import Lesson

LESSON = "12-clocks"

COUNTERS = """
from collections import Counter

def merge(a, b):
    return dict(Counter(a) | Counter(b))

def compare(a, b):
    more, less = Counter(a) - Counter(b), Counter(b) - Counter(a)
    return "concurrent" if more and less else "after" if more else "before" if less else "same"
"""
KNOWN = "all(count <= b.get(region, 0) for region, count in a.items())"


def test_last_writer_wins_drops_an_acknowledged_sale_everywhere(lesson: Lesson) -> None:
    assert "to alice: committed, rows changed: 1" in lesson.shows("sell-twice")
    assert lesson.shows("sell-twice").count("'bob'") == 3


def test_a_fast_wall_clock_beats_a_later_write_and_a_lamport_clock_does_not(lesson: Lesson) -> None:
    assert lesson.value("list(by_wall_clock.values())") == ["bob"] * 3
    assert "to carol: committed, rows changed: 0" in lesson.shows("hand-over")
    assert lesson.value("list(by_lamport_clock.values())") == ["carol"] * 3


def test_only_vector_clocks_find_the_concurrent_pairs_of_the_figure(lesson: Lesson) -> None:
    pairs = lesson.value("pairs.to_dict()")
    concurrent = {pair for pair, said in pairs["vector clock"].items() if said == "concurrent"}
    assert concurrent == {"Ben and Cleo", "Cleo and Dan"}
    assert "2 are concurrent" in lesson.shows("run")
    assert pairs["wall clock"]["Cleo and Eve"] == "after"
    assert pairs["Lamport clock"]["Cleo and Dan"] == "before"
    for pair in pairs["vector clock"].keys() - concurrent:
        assert pairs["vector clock"][pair] == pairs["Lamport clock"][pair] == "before"


def test_the_counter_loses_nothing_and_a_region_with_whole_links_has_all_counts(lesson: Lesson) -> None:
    assert lesson.value("counted.values.tolist()") == [[3, 2, 5], [5, 5, 5]]


def test_right_answers_are_green(exercise: Lesson) -> None:
    assert exercise.answer("vectors", exercise.solution("vectors")).startswith("GREEN")
    assert exercise.answer("vectors", COUNTERS).startswith("GREEN")


@pytest.mark.parametrize(
    ("part", "instead", "reason"),
    [
        ("max(a.get(region, 0), b.get(region, 0))", "a.get(region, 0) + b.get(region, 0)", "take the larger count"),
        ("a.keys() | b.keys()", "a", "does not name counts 0"),
        (KNOWN, "sum(a.values()) <= sum(b.values())", "the sums do not matter"),
        ("count <= b", "count < b", "it should be 'before'"),
        ("def merge(a, b):", "def merge(a, b):\n    a.update(b)", "changes its arguments"),
    ],
)
def test_a_typical_mistake_is_red_for_its_reason(exercise: Lesson, part: str, instead: str, reason: str) -> None:
    assert re.match(f"RED.*{reason}", exercise.mistake("vectors", part, instead))
