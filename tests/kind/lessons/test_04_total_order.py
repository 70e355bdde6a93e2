"""Lesson 04 on Kubernetes."""

from tests.notebooks.test_04_total_order import (
    LESSON,
    test_a_number_alone_breaks_links_and_the_wait_mends_them,
    test_order_costs_at_least_the_round_trip_that_the_writer_of_lesson_02_saves,
    test_the_answer_comes_first_until_the_regions_deliver_in_order,
    test_the_package_repairs_the_conversation_of_lesson_01,
    test_the_conversation_has_the_fault_and_the_comments_of_lesson_01,
    test_the_readers_file_orders_writes_without_the_notebook,
    test_a_file_that_the_reader_has_changed_is_kept,
)
