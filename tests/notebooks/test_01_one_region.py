"""What lesson 01 says, its run shows."""

from lessons_run import Lesson

LESSON = "01-one-region"


def test_a_paused_replica_answers_at_once_with_old_rows_and_a_position_cures_it(lesson: Lesson) -> None:
    assert lesson.value("answers") == ["an old row, at once"] * 20
    assert lesson.shows("cure").startswith("20 of 20 reads found the write")


def test_the_figure_names_the_replica_that_fell_behind(lesson: Lesson) -> None:
    assert "us-east-replica-1 fell" in lesson.shows("figure")
