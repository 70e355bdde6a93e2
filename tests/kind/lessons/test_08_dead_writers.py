"""Lesson 08 on Kubernetes."""

from tests.notebooks.test_08_dead_writers import (
    LESSON,
    test_an_empty_number_stops_every_region,
    test_filling_at_ones_own_primary_strands_the_comment_of_a_slow_writer,
    test_filling_at_the_owners_primary_refuses_the_slow_writer,
    test_the_paused_holder_overwrites_its_successor_whose_token_is_larger,
    test_a_token_favours_the_latest_holder_and_a_version_the_first_writer,
    test_the_model_solution_is_green,
    test_a_fill_that_overwrites_the_entry_of_a_faster_owner_is_red,
    test_a_wrong_fill_is_red_for_its_reason,
    test_refusing_the_same_holder_is_red,
    test_forgetting_the_token_is_red,
    test_a_comparison_between_two_statements_is_red,
    test_refusing_the_latest_holder_because_an_earlier_one_was_quicker_is_red,
    test_a_token_in_a_python_variable_is_red,
    test_a_write_that_keeps_its_lock_is_red_and_does_not_block_the_check,
    test_a_transaction_that_stays_open_only_in_the_race_is_named,
    test_a_write_that_closes_its_connection_is_told_so,
)
