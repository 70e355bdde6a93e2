"""Lesson 02 on Kubernetes."""

from tests.notebooks.test_02_chain import (
    LESSON,
    test_the_readers_writer_forks_and_the_usual_checker_and_figures_show_it,
    test_bobs_hash_shows_that_he_followed_alice,
    test_a_lock_helps_only_on_one_primary_and_the_query_finds_damage,
)
