"""Prints the slowest tests and the time of each file at the end of a run, if PGHC_TEST_TIMES is set."""

import os
from collections import Counter

import pytest


def pytest_configure(config: pytest.Config) -> None:
    if os.environ.get("PGHC_TEST_TIMES") and config.option.durations is None:
        config.option.durations = 10


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """A shared fixture, such as a process's cluster, counts for the first file that needs it."""
    if not os.environ.get("PGHC_TEST_TIMES"):
        return
    seconds_of_file = Counter[str]()
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                seconds_of_file[report.fspath] += report.duration
    if seconds_of_file:
        terminalreporter.section("seconds per file, with fixtures")
    for file, seconds in seconds_of_file.most_common():
        terminalreporter.line(f"{seconds:7.1f} {file}")
