"""Lesson 16 on Kubernetes."""

from tests.notebooks.test_16_simulation import (
    LESSON,
    test_only_the_simulation_catches_a_forgotten_vote,
    test_a_repeated_vote_breaks_the_obvious_five_servers,
    test_a_deposed_leader_breaks_the_obvious_read,
    test_the_extended_server_orders_the_real_chain,
    test_behind_a_real_cut_a_read_is_stale_or_gets_no_answer,
    test_a_model_in_place_of_an_answer_stays_grey,
    test_the_model_solution_is_green,
    test_a_typical_mistake_is_red_for_its_reason,
    test_a_server_in_a_file_runs_on_the_real_servers_in_its_newest_version,
)
