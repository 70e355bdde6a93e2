"""Lesson 14 on Kubernetes."""

from tests.notebooks.test_14_lost_disks import (
    LESSON,
    test_acknowledged_payments_are_lost_with_the_disk,
    test_a_synchronous_commit_waits_for_a_replica_but_not_for_another_region,
    test_logged_payments_come_back_only_where_restore_runs,
    test_a_lost_region_loses_no_acknowledged_entry,
    test_it_leaves_every_server_running_in_its_first_role,
)
