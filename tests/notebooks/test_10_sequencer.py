"""What lesson 10 says, its run shows."""

from lessons_run import Lesson

LESSON = "10-sequencer"


def test_each_stage_breaks_as_the_lesson_says(lesson: Lesson) -> None:
    assert "it gives a number twice" in lesson.shows("outcome")
    assert lesson.value("second.valid") is True
    assert "CompareAndSet, replies lost left out" in lesson.shows("figure")


def test_the_model_solution_passes_both_stages_and_compare_and_set_alone_does_not(lesson: Lesson) -> None:
    said = lesson.answer(lesson.solution())
    assert said.startswith("GREEN"), said
    assert "stage 2, lost replies" in said
    said = lesson.answer("MySequencer = CompareAndSet")
    assert said.startswith("RED: In stage 2"), said
