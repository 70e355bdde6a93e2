"""What lesson 06 says, its run shows."""

import re

from lessons_run import Lesson

LESSON = "06-total-order"


def test_numbers_alone_give_no_forks_but_hashes_of_the_wrong_entry(lesson: Lesson) -> None:
    assert "hashes that follow the wrong entry" in lesson.shows("outcome")
    assert "fork" not in lesson.value("dict(numbered.verdict.counts)")
    assert "breaks" in lesson.shows("forks-numbered")


def test_the_figure_shows_an_entry_that_was_written_before_the_one_below_it_arrived(lesson: Lesson) -> None:
    assert re.match(r"\d+ ms too early|\S+ wrote entry \d+ as if", lesson.shows("spacetime-numbered"))


def test_number_and_wait_is_valid_and_costs_time(lesson: Lesson) -> None:
    assert lesson.value("causal.verdict.valid") is True
    assert lesson.value("causal.latency_ms() > 1.3 * numbered.latency_ms(0)")  # load raises a median, hardly a minimum


def test_the_model_solution_is_green_and_no_wait_is_red(lesson: Lesson) -> None:
    said = lesson.answer(lesson.solution())
    assert said.startswith("GREEN"), said
    said = lesson.answer(lesson.source("exercise").replace("        ...", "        self.waited = True"))
    assert said.startswith("RED")
    assert re.search(r"entry \d+ of ", said)
