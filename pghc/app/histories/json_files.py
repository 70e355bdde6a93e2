"""Reads the JSON values of a history, however a program has laid them out, and writes files whole."""

import gzip
import os
import re
from codecs import BOM_UTF8
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from io import TextIOWrapper
from typing import IO, Literal, cast

from msgspec import DecodeError, Raw
from msgspec.json import Decoder

from pghc.errors import BadInput
from pghc.host.input_files import MB, SAVE_AS_UTF_8, StrPath, open_text
from pghc.host.output_files import replacing

#: A whole history, and one line or JSON value in it. A value is kept in memory, several times.
MOST_BYTES, MOST_BYTES_OF_A_VALUE = 16 * 1024 * MB, 256 * MB
MOST_LEVELS = 100
#: What to do with a file that is not a history.
MAKE_ONE = "`pghc run --history FILE` writes a history. docs/lab/verdicts.md describes the format."

#: A string that is cut off counts, too. Otherwise each quote in it would begin another search to the end of the line.
_STRING = re.compile(rb'"(?:[^"\\]++|\\.)*+"?')
#: A string, or the place between two values that `cat` joined because the first file had no final newline.
_JOINT = re.compile(_STRING.pattern + rb"|(?<=[}\]])(?=(?:\xef\xbb\xbf)?[{\[])")
_split = Decoder(list[Raw]).decode

Numbered = tuple[int, bytes]


def lines(path: StrPath, joined: bool = False) -> Iterator[Numbered]:
    """The JSON values in a file, as UTF-8, each with the line on which it begins. Raises `BadInput`.

    The elements of an array are values of their own. ``joined``: two values may share a line without a comma. Looking
    for them takes time.
    """
    with open_text(path) as file:
        numbered = _numbered_lines(file, path)
        yield from _values(_split_joined_values(numbered) if joined else numbered, path)


def not_json(source: str, text: bytes, error: Exception) -> BadInput:
    """The error for a text that could not be decoded."""
    if isinstance(error, RecursionError):
        return too_deep(source)
    is_cut_off = "truncated" in str(error)  # perhaps within a character
    if not is_cut_off and text.decode(errors="ignore").encode() != text:
        return BadInput(f"{source}: not UTF-8", SAVE_AS_UTF_8)
    if text.endswith((b"\0", b"\0\n")):
        remedy = "A crash can leave them at the end of a file. Remove them to judge the events before them."
        return BadInput(f"{source}: zero bytes instead of an event", remedy)
    if is_cut_off:
        remedy = "The program that wrote the file was interrupted. Remove the incomplete event to judge the others."
        return BadInput(f"{source}: the file ends within this event", remedy)
    return BadInput(f"{source}: not JSON: {str(error).removeprefix('JSON is malformed: ')}", MAKE_ONE)


def too_deep(source: str) -> BadInput:
    return BadInput(f"{source}: the event is nested more than {MOST_LEVELS} levels deep", MAKE_ONE)


def _numbered_lines(file: TextIOWrapper, path: StrPath) -> Iterator[Numbered]:
    too_large = BadInput(f"{path} has more than {MOST_BYTES // 1024 // MB} GB", "Record a shorter run.")
    if os.fstat(file.fileno()).st_size > MOST_BYTES:
        raise too_large
    number = size = 0
    while line := file.readline(MOST_BYTES_OF_A_VALUE + 1):
        number += 1
        size += len(line)
        if len(line) > MOST_BYTES_OF_A_VALUE:
            raise _too_long(path, number)
        if size > MOST_BYTES:  # a pipe, or a compressed file
            raise too_large
        yield number, line.encode(errors="surrogateescape")


def _too_long(path: StrPath, number: int) -> BadInput:
    what = f"{path}, line {number}: a line or a JSON value has more than {MOST_BYTES_OF_A_VALUE // MB} MB"
    return BadInput(what, "Write one event per line. `jq -c '.[]'` does that for an array.")


def _split_joined_values(lines: Iterable[Numbered]) -> Iterator[Numbered]:
    for number, line in lines:
        if b"}{" in line or b"][" in line or BOM_UTF8 in line:
            for part in _JOINT.sub(lambda match: match[0] or b"\n", line).splitlines(keepends=True):
                yield number, part
        else:
            yield number, line


def _values(lines: Iterable[Numbered], path: StrPath) -> Iterator[Numbered]:
    value = bytearray()
    first = depth = 0
    for number, line in lines:
        if not value:
            if line.startswith(b"{") and line.endswith((b"}\n", b"}")):  # one value per line, as usual
                yield number, line
                continue
            line = line.removeprefix(BOM_UTF8)  # of the second file that `cat` joined
            if line.isspace():
                continue
            first = number
        value += line
        if len(value) > MOST_BYTES_OF_A_VALUE:
            raise _too_long(path, first)
        brackets = _STRING.sub(b"", line)
        depth += sum(map(brackets.count, (b"{", b"["))) - sum(map(brackets.count, (b"}", b"]")))
        if depth <= 0:
            yield from _elements(first, bytes(value), path)
            value, depth = bytearray(), 0
    if value:
        yield from _elements(first, bytes(value), path)


def _elements(number: int, text: bytes, path: StrPath) -> Iterator[Numbered]:
    """Yield each element of a JSON array with its line number. Any other text is yielded whole."""
    if not text.lstrip().startswith(b"["):
        yield number, text
        return
    try:
        elements = _split(text)
    except (DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise not_json(f"{path}, line {number}", text, error) from error
    start = end = 0
    for element in map(bytes, elements):
        before, start = start, text.index(element, end)
        number += text.count(b"\n", before, start)
        end = start + len(element)
        yield number, element + b"\n"


def open_file(path: StrPath, mode: Literal["wb"] = "wb") -> IO[bytes]:
    """A new file, compressed if its name ends with ``.gz``. Raises `BadInput`. A user's path needs `replacing`."""
    try:
        if os.fspath(path).endswith(".gz"):
            return cast(IO[bytes], gzip.open(path, mode, compresslevel=1))
        return open(path, mode)
    except OSError as error:
        raise BadInput(f"{path} cannot be written: {error.strerror or error}") from error


@contextmanager
def text_file(out: StrPath | IO[str], kind: str) -> Iterator[IO[str]]:
    """A new text file that `replacing` writes, or the open file ``out``, which stays open."""
    if isinstance(out, str | os.PathLike):
        with replacing(out, kind) as new, TextIOWrapper(open_file(new), encoding="utf-8") as file:
            yield file
    else:
        yield out
