"""A part of a migration that its tool applies as a unit."""

from __future__ import annotations

import re
from dataclasses import dataclass

from pghc._sql.tokens import tokens

__all__ = ["Section", "with_semicolons"]


@dataclass(frozen=True)
class Section:
    """SQL that begins in ``line`` of its file."""

    text: str
    line: int = 1
    #: Whether its tool runs it in a transaction. None if no tool is known.
    in_transaction: bool | None = None
    #: An SQL expression. The section is skipped unless it is true.
    condition: str = ""
    #: Whether its tool would replace ``${name}`` by a value from its configuration.
    has_placeholders: bool = False
    #: SQL that its tool runs afterwards, which matters only if the section has set search_path.
    path_repair: str = ""


def with_semicolons(text: str, delimiter: re.Pattern[str]) -> str:
    """``text`` with a semicolon for each delimiter outside of quotes and comments. Every line keeps its number."""
    pieces = []
    copied = at = 0
    found = delimiter.search(text)
    while found:
        token = next(tokens(text, at), None)
        if token and token.start < found.start():
            at = token.end
        else:
            pieces += [text[copied : found.start()], ";" + "\n" * found[0].count("\n")]
            copied = at = found.end()
        if found.start() < at:
            found = delimiter.search(text, at)
    return "".join(pieces) + text[copied:]
