"""What lesson 19 says, its run shows."""

from lessons_run import Lesson

LESSON = "19-counting"


def test_regions_that_do_not_hear_of_each_other_lose_no_count(lesson: Lesson) -> None:
    assert lesson.value("list(apart['value'])")[:2] == [3, 2]
    assert lesson.value("list(tally.table()['value'])") == [5, 5, 5]
