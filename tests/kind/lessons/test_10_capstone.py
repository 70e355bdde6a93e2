"""Lesson 10 on Kubernetes."""

from tests.notebooks.test_10_capstone import (
    LESSON,
    test_the_first_try_forks_although_each_append_has_its_own_number,
    test_the_check_uses_the_trigger_that_the_lesson_shows,
    test_the_model_solution_is_green,
    test_a_writer_that_needs_no_transaction_is_green,
    test_the_first_try_is_red_and_its_fork_is_drawn,
    test_a_typical_mistake_is_red_in_its_stage,
)
