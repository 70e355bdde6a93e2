"""Lesson 13 on Kubernetes."""

from tests.notebooks.test_13_price import (
    LESSON,
    test_the_simple_version_keeps_one_order_but_pays_twice_after_a_lost_reply,
    test_all_regions_deliver_one_sequence_although_the_leader_and_a_primary_are_killed,
    test_all_regions_decide_on_one_proposal,
    test_a_command_that_reads_the_clock_makes_the_regions_differ,
    test_no_broadcast_is_faster_than_its_distance,
    test_batches_need_fewer_entries_but_no_entry_is_faster_than_its_distance,
)
