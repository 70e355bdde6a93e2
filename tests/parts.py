"""Divides the exhaustive tests into parts that run alone. `.ci/run` has a stage weekly_PART for each."""

from fnmatch import fnmatch

import pytest

#: A test belongs to the first part that matches it. The last part of each table takes all other tests.
WITHOUT_KIND = {
    "old_lessons": ("released/test_lessons.py*",),
    "releases": ("released/*",),
    "course": ("notebooks/*", "unit/lab/*", "integration/repository/*"),
    "explore": ("integration/explore/*", "browser/*"),
    "others": ("*",),
}
ON_KIND = {
    "early_kind": ("notebooks/test_0*",),
    "middle_kind": ("notebooks/test_1[0-4]*",),
    "late_kind": ("notebooks/*",),
    "releases_kind": ("released/*",),
    "image_kind": ("image/test_image.py*",),
    "class_kind": ("image/*",),
    "others_kind": ("*",),
}
PARTS = [*WITHOUT_KIND, *ON_KIND]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", choices=PARTS, help="run only the tests of this part; see tests/parts.py")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if part := config.getoption("part"):
        items[:] = [item for item in items if _part_of(item) == part]


def _part_of(item: pytest.Item) -> str:
    parts = ON_KIND if item.get_closest_marker("kind") else WITHOUT_KIND
    name = item.nodeid.removeprefix("tests/")
    for part, patterns in parts.items():
        if any(fnmatch(name, pattern) for pattern in patterns):
            return part
    raise LookupError(f"No part has {name}. Add it to tests/parts.py.")
