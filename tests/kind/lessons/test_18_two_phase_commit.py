"""Lesson 18 on Kubernetes."""

from tests.notebooks.test_18_two_phase_commit import (
    LESSON,
    test_two_commits_create_money_and_two_phases_do_not,
    test_the_lock_of_a_prepared_transaction_survives_a_restart,
    test_each_guess_is_wrong_in_one_run,
    test_the_transfer_happens_exactly_if_the_coordinator_has_stored_its_decision,
)
