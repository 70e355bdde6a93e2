"""Prints the time of each file at the end of a run."""

from collections import Counter

import pytest


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """A shared fixture, such as a process's cluster, counts for the first file that needs it."""
    seconds_of_file = Counter[str]()
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                seconds_of_file[report.fspath] += report.duration
    if seconds_of_file:
        terminalreporter.section("seconds per file, with fixtures")
    for file, seconds in seconds_of_file.most_common():
        terminalreporter.line(f"{seconds:7.1f} {file}")
