"""What lesson 18 says, its run shows."""

from lessons_run import Lesson

LESSON = "18-old-leader"


def test_a_holder_that_slept_past_its_session_is_refused_by_the_version_and_by_nothing_else(lesson: Lesson) -> None:
    assert lesson.value("[claimed, fenced, unfenced]") == [True, False, True]


def test_no_region_reads_what_a_deposed_primary_committed(lesson: Lesson) -> None:
    assert "the old primary answers: committed" in lesson.shows("paused")
    assert {*lesson.value("{region: int(lab.sql(region, query)['rows'][0]) for region in lab.regions}").values()} == {0}
