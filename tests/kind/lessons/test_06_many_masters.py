"""Lesson 06 on Kubernetes."""

from tests.notebooks.test_06_many_masters import (
    LESSON,
    test_each_experiment_ends_as_the_text_says,
    test_only_a_key_that_is_taken_twice_stops_replication_and_in_order_bob_is_refused,
    test_the_figures_show_a_skipped_update_concurrent_bookings_and_three_refusals,
    test_the_shop_has_pairs_that_need_no_order_causal_order_and_total_order,
    test_the_table_shows_the_unsafe_pairs_without_the_report_of_the_command,
    test_a_like_that_inserts_a_row_of_its_own_is_green,
    test_a_wrong_like_is_red_for_its_reason,
    test_the_least_list_is_green_in_any_order,
    test_a_wrong_list_is_red_for_its_reason,
)
