"""Tests that repeat others, and so run only with those marked exhaustive. A star stands for any text.

A test of a rare fault has the marker in its own file.
"""

#: Whole tests, by the reason.
REPETITIONS = {
    "they install the package once more; its wheel is checked, and the image runs lessons from it": (
        "integration/repository/test_package.py::test_the_packages_of_make_demo_*",
        "integration/repository/test_package.py::test_the_lab_copies_*",
        "integration/repository/test_package.py::test_the_bench_and_the_example_*",
        "integration/repository/test_package.py::test_a_released_module_*",
        "integration/repository/test_package.py::test_what_needs_the_repository_*",
    ),
    "they run a lesson, or load every page, once more": (
        "integration/repository/test_course.py::test_nbgrader_releases_the_lesson_*",
        "browser/test_site.py::test_no_page_scrolls_sideways_*",
    ),
    "they explore a second application, or compare with a product that does not change": (
        "integration/explore/executors/test_application.py::test_the_django_example_is_green",
        "integration/explore/checker/test_findings.py::test_triples_find_what_pairs_do_not",
        "integration/explore/replication/test_last_writer_wins.py::test_real_pglogical_*",
        "integration/explore/replication/test_last_writer_wins.py::test_the_comparison_fails_*",
    ),
    "they go another way to what a neighbouring test shows": (
        "integration/cli/test_commands.py::test_after_lose_promote_and_rebuild_*",
        "integration/core/test_django.py::test_django_migrations_that_cannot_run_*",
        "unit/test_public_names.py::test_mypy_knows_*",
        "unit/verify/test_promises.py::test_another_judge_*",
    ),
    "the newest release is tested in the same way": (
        "released/test_interfaces.py::*dea548e*",
        "released/test_interfaces.py::*5e271eb*",
        "released/test_interfaces.py::*997a494*",
    ),
    "today's lesson has the same code": ("released/test_lessons.py::*c40578d-0[123]-*",),
}

#: Tests that repeat one procedure on real servers for many cases. Each run of CI takes every third case.
SAMPLED = (
    "browser/test_sentences.py::test_a_fault_and_its_repair_are_explained",
    "integration/core/test_own_servers.py::test_a_migration_that_would_make_regions_differ_is_refused",
    "integration/core/test_setup_check.py::test_the_check_names_a_problem_and_its_repair_works",
    "integration/explore/analysis/test_causes.py::test_a_column_that_decides_something_is_not_offered",
    "integration/explore/checker/test_findings.py::test_with_ranges_the_order_*",
    "integration/explore/executors/test_application.py::test_a_wrong_set_up_is_refused_with_its_output",
    "integration/explore/executors/test_contract.py::test_a_pair_that_asks_for_one_winner_is_not_safe",
    "integration/explore/test_oracle.py::test_explore_agrees_with_the_model",
    "integration/lab/test_anomalies.py::test_explore_agrees_with_the_table_*",
    "notebooks/test_0[2457]_*::test_a_typical_mistake_is_red_for_its_reason",
    "notebooks/test_07_lost_replies.py::test_a_wrong_retry_is_red_for_its_reason",
    "notebooks/test_12_clocks.py::test_a_wrong_condition_is_red_for_its_reason",
    "notebooks/test_15_raft.py::test_a_typical_wrong_rule_is_red",
)
EVERY = 3
