"""Lesson 03 on Kubernetes."""

from tests.notebooks.test_03_consensus import (
    LESSON,
    test_of_three_proposals_one_is_decided_and_all_read_it,
    test_a_minority_gets_no_number,
    test_the_numbers_pause_after_the_kill_and_continue_under_another_leader,
    test_each_experiment_shows_the_same_after_the_end_of_the_lesson,
    test_what_a_dropped_database_has_left_says_in_one_line_what_to_do,
)
