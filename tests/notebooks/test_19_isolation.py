"""Lesson 19 shows what its text says, and its checks tell right answers from wrong ones."""

import pytest

from tests.helpers.lessons_run import Lesson

LESSON = "19-isolation"

#: It keeps the whole log, and tests both sets.
WITH_A_LOG = """
def certify_reads(entry, position, memory):
    later = [keys for at, keys in memory.items() if at > entry["snapshot"]]
    if entry["writes"] and any(keys & {*entry["reads"], *entry["writes"]} for keys in later):
        return False
    memory[position] = set(entry["writes"])
    return True
"""
NOTE = '    for key in entry["writes"]:\n        memory[key] = position\n'


def test_each_level_of_one_primary_allows_what_the_text_says(lesson: Lesson):
    assert "('standing', 6)" in lesson.shows("lost-update")
    assert "it has a lost update" in lesson.shows("lost-update")
    assert lesson.value("outcomes.values.tolist()") == [
        ["lost update", "write skew"],
        ["Alice fails", "write skew"],
        ["Alice fails", "Alice fails"],
    ]
    assert lesson.has_figure("levels")


def test_three_serializable_primaries_sell_the_seat_three_times_and_the_writer_once(lesson: Lesson):
    assert "It was: three" in lesson.shows("primaries")
    assert "it has a lost update" in lesson.shows("primaries")
    assert lesson.shows("ordered").count(", 7)") == 1
    assert "The history is strictly serializable" in lesson.shows("ordered")


def test_write_sets_give_write_skew_and_read_sets_do_not_and_all_regions_agree(lesson: Lesson):
    assert lesson.shows("write-sets").count("[('seated', 5), ('standing', 6)]") == 3
    assert "it has write skew" in lesson.shows("write-sets")
    assert lesson.shows("read-sets").count("[('seated', 4), ('standing', 6)]") == 3
    assert "strictly serializable.\nTransactions: 1 committed, 1 failed" in lesson.shows("read-sets")


def test_all_methods_are_serializable_and_certification_aborts_most_attempts_on_one_key(lesson: Lesson):
    assert lesson.value("list(results.verdict)") == ["strictly serializable"] * 9
    failed = lesson.value("results.failed['certification'].tolist()")
    assert failed[2] > failed[0]
    assert lesson.has_figure("price")


@pytest.mark.parametrize("name", ["writes", "reads"])
def test_the_model_solution_is_green(exercise: Lesson, name):
    assert exercise.answer(name, exercise.solution(name)).startswith("GREEN")


def test_another_right_answer_is_green(exercise: Lesson):
    assert exercise.answer("reads", WITH_A_LOG).startswith("GREEN")


@pytest.mark.parametrize(
    ("name", "part", "instead", "said"),
    [
        ("writes", NOTE, "", "it has a lost update"),
        ("writes", "> entry", ">= entry", "You abort entry 1"),
        ("writes", "= position", '= entry["snapshot"] + 1', "You commit entry"),
        (
            "writes",
            "        return False",
            "        memory.update(dict.fromkeys(entry['writes'], position)); return False",
            "You abort",
        ),
        ("writes", 'for key in entry["writes"]):', 'for key in entry["reads"]):', "a key that it writes"),
        ("writes", "    return True", "", "returns None"),
        ("reads", '> entry["snapshot"]', '> max(entry["snapshot"], position - 1000)', "You commit entry 1501"),
        ("writes", "memory):\n", "_, memory={}):\n", "decide differently"),
        ("reads", 'for key in entry["reads"]):', 'for key in entry["writes"]):', "it has write skew"),
        ("reads", 'for key in entry["writes"]:', 'for key in [*entry["reads"], *entry["writes"]]:', "You abort"),
    ],
)
def test_a_typical_mistake_is_red_with_its_reason(exercise: Lesson, name, part, instead, said):
    result = exercise.mistake(name, part, instead)
    assert result.startswith("RED")
    assert said in result


def test_a_mistake_in_the_rule_shows_at_once_in_the_experiment(lesson: Lesson):
    assert "ZeroDivisionError" in lesson.error_of("certified(lambda *_: 1 / 0, 'standing', 'seated')")[-1]
