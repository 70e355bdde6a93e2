"""Reads a user's file as text, and parses TOML. Each reader of SQL, TOML or a history states its own limits."""

import gzip
import os
import re
import tomllib
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from io import TextIOWrapper
from json import detect_encoding
from pathlib import Path
from typing import Any

from pghc.errors import BadInput

StrPath = str | os.PathLike[str]

MB = 2**20
SAVE_AS_UTF_8 = "Save the file as UTF-8. If it is compressed with anything but gzip, unpack it."


@contextmanager
def open_text(path: StrPath, newline: str | None = None) -> Iterator[TextIOWrapper]:
    """Open a file in UTF-8, UTF-16 or UTF-32, which may be compressed with gzip. Errors of reading raise `BadInput`.

    A byte that is not UTF-8 is read as a lone surrogate, and the caller decides what it means. No code page is guessed
    from the content, because such guesses misread valid UTF-8.
    """
    try:
        with naming_lack_of_memory(path), open(path, "rb") as file:
            content = gzip.GzipFile(fileobj=file) if file.peek(2).startswith(b"\x1f\x8b") else file
            start = content.peek(4)[:4]
            if start == bytes(4):
                raise BadInput(f"{path} begins with zero bytes, so it is not text", "Check its name, or restore it.")
            encoding = detect_encoding(start)
            errors = "surrogateescape" if encoding.startswith("utf-8") else "strict"
            with TextIOWrapper(content, encoding, errors, newline) as text:
                yield text
    except UnicodeDecodeError as error:
        raise BadInput(f"{path} is not valid {error.encoding.upper()}: {error.reason}", SAVE_AS_UTF_8) from error
    except (EOFError, zlib.error, gzip.BadGzipFile) as error:
        raise BadInput(f"{path}: the compressed file is damaged or incomplete", "Copy or write it again.") from error
    except OSError as error:
        raise BadInput(f"cannot read {Path(path).absolute()}: {error.strerror or error}") from error


def read_text(path: StrPath, most: int, remedy: str) -> str:
    """The whole text, with its own line ends. Raises `BadInput`, with ``remedy`` for more than ``most`` characters."""
    with open_text(path, newline="") as file:
        pieces: list[str] = []
        length = 0
        while piece := file.read(MB):
            pieces.append(piece)
            length += len(piece)
            if length > most:
                raise BadInput(f"{path} has more than {most // MB} MB", remedy)
        text = "".join(pieces).removeprefix("\ufeff")  # an editor may have added a second mark
    if file.encoding == "utf-8-sig" and (line := undecoded_line(text)):
        raise BadInput(f"{path}, line {line} is not valid UTF-8", SAVE_AS_UTF_8)
    return text


def undecoded_line(text: str) -> int | None:
    """The number of the first line with a byte that is not UTF-8."""
    found = re.search("[\udc80-\udcff]", text)
    return text.count("\n", 0, found.start()) + 1 if found else None


@contextmanager
def naming_lack_of_memory(path: StrPath) -> Iterator[None]:
    """Raise `BadInput` with the file's name if the work on it runs out of memory."""
    try:
        yield
    except MemoryError as error:
        remedy = "Use a smaller file, or a machine with more memory."
        raise BadInput(f"{path} is too large for the free memory", remedy) from error


def is_deeper(value: object, most_levels: int) -> bool:
    """Whether lists and dictionaries are nested more than ``most_levels`` deep. It needs no recursion."""
    level = [value] if isinstance(value, dict | list) else []
    for _ in range(most_levels):
        if not level:
            break
        below = (item for outer in level for item in (outer.values() if isinstance(outer, dict) else outer))
        level = [item for item in below if isinstance(item, dict | list)]
    return bool(level)


# TOML, within limits. Beyond them, tomllib is slow, or fails with errors of other kinds.

MOST_CHARACTERS = MB
MOST_LEVELS = 20
#: A longer integer does not fit into a float.
MOST_DIGITS = 250

_PART = r"""[ \t]*+(?:[\w-]++|"(?:[^"\\\n]++|\\.)*+"|'[^'\n]*+')[ \t]*+"""
#: tomllib needs quadratic time for the parts of a dotted key. So one that is far too deep is found before parsing.
#: The first group is such a key. The other alternatives skip strings, comments, words and white space.
_DEEP_KEY = re.compile(
    rf"((?:{_PART}\.){{{2 * MOST_LEVELS}}})"
    r'|"""(?:[^\\]|\\[\s\S])*?(?:"{3,5}|\\?\Z)|"(?:[^"\\\n]++|\\.)*+"?'
    r"|'{3}[\s\S]*?(?:'{3,5}|\Z)|'[^'\n]*+'?|#.*|[\w-]++|\s++"
)
#: The remedy for a file beyond a limit.
CHECK_THE_FILE = "Settings need far less. Check that this is the right file."


def parse_toml(text: str, path: StrPath, remedy: str) -> dict[str, Any]:
    """The values in the text of the file ``path``. Raises `BadInput`, with ``remedy`` if the text is not TOML."""
    if len(text) > MOST_CHARACTERS:
        raise BadInput(f"{path} has more than {MOST_CHARACTERS // MB} MB", CHECK_THE_FILE)
    too_deep = BadInput(f"{path} is nested more than {MOST_LEVELS} levels deep", CHECK_THE_FILE)
    too_long = BadInput(f"{path} has a number of more than {MOST_DIGITS} digits", CHECK_THE_FILE)
    text = text.replace("\r\n", "\n").replace("\r", "\n")
    if line := undecoded_line(text):
        raise BadInput(f"{path}, line {line} is not UTF-8", SAVE_AS_UTF_8)
    if any(found[1] for found in _DEEP_KEY.finditer(text)):
        raise too_deep
    try:
        values = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise BadInput(f"{path} is not valid TOML: {error}", remedy) from None
    except RecursionError:
        raise too_deep from None
    except ValueError:  # Python's own limit on the digits of an integer
        raise too_long from None
    if is_deeper(values, MOST_LEVELS):
        raise too_deep
    if _has_long_number(values):
        raise too_long
    return values


def _has_long_number(value: object) -> bool:
    if isinstance(value, dict | list):
        return any(map(_has_long_number, value.values() if isinstance(value, dict) else value))
    return isinstance(value, int) and abs(value) >= 10**MOST_DIGITS
