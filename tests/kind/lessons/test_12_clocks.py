"""Lesson 12 on Kubernetes."""

from tests.notebooks.test_12_clocks import (
    LESSON,
    test_last_writer_wins_drops_an_acknowledged_sale_everywhere,
    test_a_fast_wall_clock_beats_a_later_write_and_a_lamport_clock_does_not,
    test_the_servers_find_the_timestamps_that_the_text_works_out,
    test_only_vector_clocks_find_the_concurrent_pairs_of_the_figure,
    test_only_the_right_merge_counts_all_four_sales_in_every_order,
    test_the_answer_waits_for_its_question_without_zookeeper,
    test_a_region_that_is_cut_off_writes_only_in_causal_order_and_all_regions_catch_up,
    test_concurrent_entries_fork_the_chain_in_causal_order,
    test_with_concurrent_clients_no_page_lacks_a_cause_and_the_clock_counts_every_write,
)
