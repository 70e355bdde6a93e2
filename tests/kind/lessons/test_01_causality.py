"""Lesson 01 on Kubernetes."""

from tests.notebooks.test_01_causality import (
    LESSON,
    test_carol_sees_the_answer_first_only_over_the_slow_link_and_without_the_filter,
    test_the_first_cell_draws_the_regions,
    test_a_click_is_a_prediction,
)
