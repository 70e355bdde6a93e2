"""Keeps commands working that select tests by the marks of earlier versions, such as `-m "not slow and not kind"`.

No target or stage uses these names, and no test should carry them.
"""

from pathlib import Path

import pytest

_LINES = Path(__file__).with_name("make_test.txt").read_text().splitlines()
_LISTED = tuple(line for line in _LINES if line.startswith("tests/"))
#: How the ids of each mark's tests begin. "slow" stands for "exhaustive".
PLACES = {"browser": "tests/browser/", "kind": ("tests/kind/", "tests/image/")}
PLACES_UNLESS_EXHAUSTIVE = {
    "basic": _LISTED,
    "make_test": _LISTED,
    "essential": (*_LISTED, "tests/component/"),
    "thorough": "tests/component/",
    "root": "tests/component/host/",
    "django": "tests/integration/core/test_django.py",
}


def pytest_configure(config: pytest.Config) -> None:
    for name in ("slow", *PLACES, *PLACES_UNLESS_EXHAUSTIVE):
        if name in config.option.markexpr:
            config.addinivalue_line("markers", f"{name}: an earlier name")


def pytest_itemcollected(item: pytest.Item) -> None:
    others = {"slow": "tests/"} if item.get_closest_marker("exhaustive") else PLACES_UNLESS_EXHAUSTIVE
    for name, beginnings in (PLACES | others).items():
        if name in item.config.option.markexpr and item.nodeid.startswith(beginnings):
            item.add_marker(name)
