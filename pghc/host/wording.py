"""Puts names and phrases into a sentence."""

from collections.abc import Iterable


def listed(items: Iterable[str], last: str = "and") -> str:
    """The items as "a, b and c"."""
    *others, final = list(items) or [""]
    return f"{', '.join(others)} {last} {final}" if others else final


def capitalized(text: str) -> str:
    """The text with a capital first letter. Unlike ``str.capitalize``, it leaves the other letters as they are."""
    return text[:1].upper() + text[1:]
