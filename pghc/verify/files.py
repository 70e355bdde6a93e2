"""Reads text and JSON whatever program saved it: compressed, in UTF-16, with a byte-order mark, as pretty JSON."""

from __future__ import annotations

import gzip
import os
import re
import shutil
import zlib
from codecs import BOM_UTF8
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from io import TextIOWrapper
from json import detect_encoding
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO, Literal, cast

from msgspec import DecodeError, Raw
from msgspec.json import Decoder

from pghc.errors import BadInput

StrPath = str | os.PathLike[str]

_GZIP = b"\x1f\x8b"
_OTHERS = {b"BZh": "bzip2", b"\xfd7zXZ": "xz", b"\x28\xb5\x2f\xfd": "zstd", b"PK\3\4": "zip"}

_STRING = re.compile(rb'"(?:[^"\\]++|\\.)*+"')
#: A string, or the place between two values that `cat` joined because the first file had no final newline.
_JOINT = re.compile(rb'"(?:[^"\\]++|\\.)*+"|(?<=[}\]])(?=(?:\xef\xbb\xbf)?[{\[])')
_split = Decoder(list[Raw]).decode


def text_lines(path: StrPath) -> Iterator[bytes]:
    """The lines of a text file as UTF-8. Its first bytes tell whether it is compressed and how it is encoded."""
    with open(path, "rb") as file:
        content = gzip.GzipFile(fileobj=file) if file.peek(2).startswith(_GZIP) else file
        start = content.peek(6)
        for mark, name in _OTHERS.items():
            if start.startswith(mark):
                raise BadInput(f"{path} is compressed with {name}", "Decompress it first. Only gzip is read directly.")
        encoding = detect_encoding(start) if start[:4].strip(b"\0") else "utf-8"
        if encoding != "utf-8":
            yield from (line.encode() for line in TextIOWrapper(content, encoding))
        else:
            yield from content


def _split_joined_values(lines: Iterable[tuple[int, bytes]]) -> Iterator[tuple[int, bytes]]:
    for number, line in lines:
        if b"}{" in line or b"][" in line or b"\xef\xbb\xbf" in line:
            for part in _JOINT.sub(lambda match: match[0] or b"\n", line).splitlines(keepends=True):
                yield number, part
        else:
            yield number, line


def json_values(lines: Iterable[tuple[int, bytes]]) -> Iterator[tuple[int, bytes]]:
    """Each JSON value and the line on which it begins. The elements of an array are values of their own."""
    parts: list[bytes] = []
    first = depth = 0
    for number, line in lines:
        if not parts:
            if line.startswith(b"{") and line.endswith((b"}\n", b"}\r\n", b"}")):  # one value per line, as usual
                yield number, line
                continue
            line = line.removeprefix(BOM_UTF8)  # of the second file that `cat` joined
            if line.isspace():
                continue
            first = number
        parts.append(line)
        brackets = _STRING.sub(b"", line)
        depth += sum(map(brackets.count, (b"{", b"["))) - sum(map(brackets.count, (b"}", b"]")))
        if depth <= 0:
            yield from _elements(first, b"".join(parts))
            parts, depth = [], 0
    if parts:
        yield first, b"".join(parts)


def _elements(number: int, text: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield each element of a JSON array with its line number. Any other text is yielded whole."""
    try:
        elements = _split(text) if text.lstrip().startswith(b"[") else None
    except (DecodeError, UnicodeDecodeError, RecursionError):
        elements = None
    if elements is None:
        yield number, text
        return
    start = end = 0
    for element in map(bytes, elements):
        before, start = start, text.index(element, end)
        number += text.count(b"\n", before, start)
        end = start + len(element)
        yield number, element + b"\n"


def lines(path: StrPath, joined: bool = False) -> Iterator[tuple[int, bytes]]:
    """The JSON values in a file, each with the line on which it begins. Raises `BadInput`.

    ``joined``: two values may share a line without a comma. Looking for them takes time.
    """
    number = 0
    numbered = enumerate(text_lines(path), 1)
    separate = _split_joined_values(numbered) if joined else numbered
    try:
        for number, line in json_values(separate):
            yield number, line
    except (EOFError, zlib.error) as error:
        raise BadInput(f"{path}, after line {number}: the compressed file is damaged or incomplete") from error
    except UnicodeError as error:
        raise BadInput(f"{path}, after line {number}: {error}", "Save the file as UTF-8.") from error
    except OSError as error:
        raise BadInput(f"{path} cannot be read: {error.strerror or error}") from error


def open_file(path: StrPath, mode: Literal["wb"] = "wb") -> IO[bytes]:
    """A new file, compressed if its name ends with ``.gz``. Raises `BadInput`."""
    try:
        if os.fspath(path).endswith(".gz"):
            return cast(IO[bytes], gzip.open(path, mode, compresslevel=1))
        return open(path, mode)
    except OSError as error:
        raise BadInput(f"{path} cannot be written: {error.strerror or error}") from error


@contextmanager
def replacing(path: StrPath) -> Iterator[IO[bytes]]:
    """Open a new file like `open_file`, but let it appear only when it is complete. Raises `BadInput`.

    A link stays a link, and an existing file keeps its mode. A device or a pipe is written to directly.
    """
    given, target = Path(path), Path(os.path.realpath(path))
    special = given.absolute().parent in (Path("/dev"), Path("/dev/fd"))  # /dev/stdout may lead to an open file
    try:
        replaceable = not given.exists() or (given.is_file() and os.access(given, os.W_OK))
        if special or not replaceable or not os.access(target.parent, os.W_OK):
            with open_file(path) as file:
                yield file
            return
        with TemporaryDirectory(prefix=".pghc-", dir=target.parent) as folder:
            new = Path(folder, given.name)
            with open_file(new) as file:
                yield file
            if target.exists():
                shutil.copymode(target, new)
            new.replace(target)
    except OSError as error:
        raise BadInput(f"{path} cannot be written: {error.strerror or error}") from error


@contextmanager
def text_file(out: StrPath | IO[str]) -> Iterator[IO[str]]:
    """A new text file, or the open file ``out``, which stays open."""
    if isinstance(out, str | os.PathLike):
        with replacing(out) as whole, TextIOWrapper(whole, encoding="utf-8") as file:
            yield file
    else:
        yield out
