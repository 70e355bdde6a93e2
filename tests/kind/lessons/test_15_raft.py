"""Lesson 15 on Kubernetes."""

from tests.notebooks.test_15_raft import (
    LESSON,
    test_the_obvious_version_of_each_rule_loses_a_committed_entry,
    test_the_log_numbers_a_valid_chain,
    test_the_chain_is_valid_while_a_region_is_cut_off_and_the_leader_is_killed,
    test_the_same_faults_fork_the_chain_if_the_longer_log_wins,
    test_after_the_leader_is_killed_a_follower_goes_through_all_three_roles,
    test_a_typical_wrong_rule_is_red,
    test_other_right_rules_are_green_and_run_in_the_servers,
)
