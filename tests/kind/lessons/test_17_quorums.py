"""Lesson 17 on Kubernetes."""

from tests.notebooks.test_17_quorums import (
    LESSON,
    test_a_read_finds_a_write_that_has_ended_although_its_own_server_lacks_it,
    test_a_later_read_returns_an_older_value_until_reads_repair,
    test_the_worked_history_has_the_order_of_the_text_until_bob_reads,
    test_overlapping_calls_stay_linearizable_with_a_slow_link_and_a_killed_server,
    test_a_linearizable_register_gives_a_number_twice_and_no_claim_wins,
    test_the_history_of_a_red_check_can_be_pasted_into_a_cell,
)
