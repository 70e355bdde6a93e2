"""Lesson 11 on Kubernetes."""

from tests.notebooks.test_11_replicas import (
    LESSON,
    test_a_report_on_a_replica_makes_it_lag,
    test_a_position_gives_alice_her_own_write,
    test_bob_sees_the_news_disappear,
    test_each_way_of_reading_keeps_what_the_text_says,
)
