"""Lesson 09 on Kubernetes."""

from tests.notebooks.test_09_paxos import (
    LESSON,
    test_promises_stop_a_slow_leader,
    test_a_decision_survives_its_leader_only_with_the_rule_of_the_exercise,
    test_two_impatient_leaders_decide_nothing_until_one_is_left_alone,
    test_a_new_leader_of_zookeeper_has_a_larger_epoch_and_the_old_decisions,
    test_right_answers_are_green,
    test_a_wrong_choice_is_red_with_a_run_that_breaks_consensus,
)
