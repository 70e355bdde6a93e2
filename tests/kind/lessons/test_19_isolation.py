"""Lesson 19 on Kubernetes."""

from tests.notebooks.test_19_isolation import (
    LESSON,
    test_each_level_of_one_primary_allows_what_the_text_says,
    test_three_serializable_primaries_sell_the_seat_three_times_and_the_writer_once,
    test_write_sets_give_write_skew_and_read_sets_do_not_and_all_regions_agree,
    test_all_methods_are_serializable_and_certification_aborts_most_attempts_on_one_key,
)
