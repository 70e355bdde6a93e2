"""Puts several names into a sentence."""

from collections.abc import Iterable


def listed(items: Iterable[str], last: str = "and") -> str:
    """The items as "a, b and c"."""
    *others, final = list(items) or [""]
    return f"{', '.join(others)} {last} {final}" if others else final
