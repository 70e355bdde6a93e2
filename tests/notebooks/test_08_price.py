"""What lesson 08 says, its run shows. Rates are compared only where orders of magnitude lie between them."""

from lessons_run import Lesson

LESSON = "08-price"


def test_the_first_two_writers_are_wrong_and_the_others_right(lesson: Lesson) -> None:
    verdicts = lesson.value("{name: run.verdict.valid for name, run in runs.items()}")
    assert verdicts == {"naive": False, "numbered": False, "locked": True, "causal": True, "broadcast": True}


def test_batches_multiply_the_rate_and_the_figure_names_both_factors(lesson: Lesson) -> None:
    assert lesson.value("depths[5000].rate > 20 * runs['broadcast'].rate") is True
    assert "at equal load" in lesson.shows("ladder")
    assert "with batches" in lesson.shows("ladder")


def test_the_reader_s_least_time_is_below_what_is_measured(lesson: Lesson) -> None:
    lesson.run(lesson.solution())
    lesson.run(lesson.source("compare"))
    assert lesson.value("all(at_least[region] <= measured[region] + 1 for region in lab.regions)") is True
