"""What lesson 07 says, its run shows."""

from lessons_run import Lesson

LESSON = "07-failures"


def test_a_death_leaves_a_gap_with_numbers_alone_and_none_where_others_complete_the_entry(lesson: Lesson) -> None:
    assert "gap" in lesson.value("dict(numbered.verdict.counts)")
    assert "other writers insert its entry" in lesson.shows("outcome")


def test_a_retry_with_the_same_id_is_the_same_entry_also_where_replies_are_lost(lesson: Lesson) -> None:
    assert lesson.value("first == again")
    assert lesson.value("lossy.verdict.valid and lossy.appends > 0") is True


def test_a_region_that_is_cut_off_says_nothing_wrong_and_catches_up(lesson: Lesson) -> None:
    assert lesson.value("parted.verdict.valid") is True
    assert lesson.shows("partition-figure").startswith("us-east alone: us-east-primary got ")
    assert lesson.value("min(values[-1] for values in lag.has.values())") > 0
