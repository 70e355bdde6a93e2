"""Which tests the gate runs, and which suite has each of the others. `--outside-gate` leaves out those of the gate."""

from collections.abc import Iterable
from pathlib import Path

import pytest

TESTS = Path(__file__).parent


def listed(file: Path) -> list[str]:
    """The folders, files and tests in one of the lists."""
    return [line for line in file.read_text().splitlines() if line.startswith("tests/")]


def gate() -> list[str]:
    return listed(TESTS / "make_test.txt") + listed(TESTS / "gate.txt")


def suites() -> dict[str, list[str]]:
    return {file.stem: listed(file) for file in sorted(TESTS.glob("suites/*.txt"))}


def is_among(name: str, entries: Iterable[str]) -> bool:
    """Whether the file or test is one of the entries, or a part of one."""
    return any(name == entry or name.startswith((f"{entry}/", f"{entry}::", f"{entry}[")) for entry in entries)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--outside-gate", action="store_true", help="leave out the tests that the gate of .ci/run has")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not config.getoption("--outside-gate"):
        return
    entries = gate()
    inside, outside = [], []
    for item in items:
        is_inside = is_among(item.nodeid, entries) and not item.get_closest_marker("exhaustive")
        (inside if is_inside else outside).append(item)
    config.hook.pytest_deselected(items=inside)
    items[:] = outside
