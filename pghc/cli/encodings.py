"""Output for terminals and pipes that do not take UTF-8."""

from __future__ import annotations

import codecs
import io
import sys

__all__ = ["adapt"]

_IN_ASCII = {"→": "->", "×": "x", "·": ".", "…": "...", "–": "-", "µ": "u", "─": "-", "═": "=", "▶": ">"}


def adapt() -> None:
    """From now on, print a substitute for each character that the output's encoding lacks."""
    codecs.register_error("pghc", _substitute)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) and codecs.lookup(stream.encoding).name != "utf-8":
            stream.reconfigure(errors="pghc")


def _substitute(error: UnicodeError) -> tuple[str, int]:
    """A codec error handler that replaces an unencodable character with its ASCII stand-in or "?"."""
    if not isinstance(error, UnicodeEncodeError):
        raise error
    return _IN_ASCII.get(error.object[error.start], "?"), error.start + 1
