"""Marks for the cases of a table whose rows have names."""

from collections.abc import Collection

import pytest


def exhaustive_except(names: Collection, in_each_run: Collection, reason: str) -> list:
    """A case for each of the names. It is marked exhaustive unless it is among ``in_each_run``."""
    unknown = set(in_each_run) - set(names)
    assert not unknown, f"there are no such cases: {unknown}"
    cases = []
    for name in names:
        marks = () if name in in_each_run else pytest.mark.exhaustive(reason)
        values = name if isinstance(name, tuple) else (name,)
        cases.append(pytest.param(*values, marks=marks))
    return cases
