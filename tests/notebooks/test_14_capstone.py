"""A run of lesson 14 shows what its text says. Its judge accepts the model solution and finds typical mistakes."""

import pytest
from lessons_run import Lesson

LESSON = "14-capstone"

#: Part of the model solution, its replacement, and the kinds of complaint that this can cause.
WRONG = {
    "no other writer completes the claim of a dead one": (
        "self.complete(last, deadline)  # its author may have died",
        "self.store.wait_for(chain + number, left(deadline))",
        ("standstill",),
    ),
    "a retry appends again": (
        "if request_id in known:",
        "if False:",
        ("exactly-once", "shared", "mismatch", "standstill", "repeated", "diverged", "gap", "aborted-read"),
    ),
}

NAIVE = """from pghc.writers.naive import Naive


class MyWriter(Naive):
    def append(self, request_id, timeout=10.0):
        return super().append(request_id, timeout)
"""


def test_the_lease_alone_is_right_while_nothing_fails_and_wrong_amid_the_faults(lesson: Lesson) -> None:
    assert lesson.value("alone.verdict.valid") is True
    assert lesson.value("hurt.verdict.valid") is False
    assert lesson.has_figure("answers")


@pytest.mark.slow
def test_the_model_solution_passes_both_stages(exercise: Lesson) -> None:
    said = exercise.answer(exercise.solution())
    assert said.startswith("GREEN"), said
    assert "Both stages are passed" in said


@pytest.mark.parametrize("name", WRONG)
@pytest.mark.slow
def test_a_typical_mistake_is_red_for_its_reason(exercise: Lesson, name: str) -> None:
    part, instead, kinds = WRONG[name]
    assert exercise.solution().count(part) == 1
    said = exercise.answer(exercise.solution().replace(part, instead))
    assert said.startswith(tuple(f"RED: {kind}:" for kind in kinds)), said


@pytest.mark.slow
def test_a_fork_without_any_fault_is_found_in_stage_1(exercise: Lesson) -> None:
    said = exercise.answer(NAIVE)
    assert said.startswith("RED: fork:"), said
    assert "This was stage 1" in said


@pytest.mark.slow
def test_a_cell_that_needs_the_imports_of_another_is_told_so(exercise: Lesson) -> None:
    said = exercise.answer(exercise.solution().replace("from pghc.lab.leases import Leased, left\n", ""))
    assert said.startswith("RED")
    assert "import all that it uses" in said


@pytest.mark.slow
def test_an_append_that_lacks_an_import_is_told_its_own_error_and_line(exercise: Lesson) -> None:
    said = exercise.answer(exercise.solution().replace("import time\n", ""))
    assert said.startswith("RED: Your answer raised NameError: name 'time' is not defined, in line "), said
    assert "deadline = time.monotonic() + timeout" in said
