"""Decodes a file, whichever tool or editor has saved it."""

from __future__ import annotations

import codecs
import gzip
import re
import warnings
import zlib
from contextlib import suppress
from pathlib import Path

from pghc.errors import BadInput

#: A script is kept in memory, several times.
MOST_BYTES = 256 * 2**20

# UTF-32 is first, because its little-endian mark begins like that of UTF-16
_MARKS = {
    codecs.BOM_UTF32_LE: "utf-32",
    codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}
_DECLARED = re.compile(rb"(?im)^(?:set\s+(?:client_encoding\s*(?:=|to)|names)|\\encoding)\s*'?([\w-]+)")
#: The first bytes of what pg_dump's --compress can write besides gzip, and of other compressed files.
_COMPRESSED = {
    b"\x28\xb5\x2f\xfd": "zstd",
    b"\x04\x22\x4d\x18": "lz4",
    b"\xfd7zXZ": "xz",
    b"BZh": "bzip2",
    b"PK\3\4": "zip",
}


def text_of(path: Path, *, warn: bool = True) -> str:
    """The text of a file, which may be compressed with gzip. Raises `BadInput`."""
    data = _content(path)
    if warn and not data:
        warnings.warn(f"{path} is empty. The command that wrote it may have failed.", stacklevel=2)
    if data.startswith((b"PGDMP", b"toc.dat\0")):
        raise archive_error(path)
    for start, method in _COMPRESSED.items():
        if data.startswith(start):
            raise BadInput(f"{path} is compressed with {method}", "Unpack it, or compress it with gzip.")
    text = _decode(data, path, warn).removesuffix("\x1a")  # the end-of-file mark of DOS
    if "\n" not in text:
        return text.replace("\r", "\n")
    # In a file with both kinds of line ends, a carriage return may be part of a value
    return re.sub(r"\r+\n", "\n", text) if text.count("\r\n") == text.count("\n") else text


def archive_error(path: Path) -> BadInput:
    """The error for a pg_dump archive that was given in place of SQL."""
    return BadInput(f"{path} is an archive of pg_dump, not SQL", f"Convert it: pg_restore -f schema.sql {path}")


def _content(path: Path) -> bytes:
    """The file's bytes, decompressed if gzipped. Raises `BadInput` if the file is unreadable or too large."""
    try:
        with path.open("rb") as file:
            data = (gzip.GzipFile(fileobj=file) if file.peek(2).startswith(b"\x1f\x8b") else file).read(MOST_BYTES + 1)
    except (OSError, EOFError, zlib.error) as error:
        why = getattr(error, "strerror", None) or error
        raise BadInput(f"cannot read {path.absolute()}: {why}", "Name a file with SQL.") from error
    if len(data) > MOST_BYTES:
        raise BadInput(f"{path} has more than {MOST_BYTES >> 20} MB", "Use fewer rows, or `pg_dump --schema-only`.")
    return data


def _decode(data: bytes, path: Path, warn: bool) -> str:
    """Decode a file as Unicode, or else in the encoding that it declares, or as Windows-1252."""
    wide = _wide_encoding(data)
    try:
        return data.decode(wide or "utf-8")
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
    declared = _DECLARED.search(data)
    name = declared[1].decode().lower().replace("win", "cp") if declared else "utf8"
    with suppress(UnicodeDecodeError, LookupError):
        if not wide and name not in ("utf8", "utf-8", "sql_ascii"):
            return data.decode(name)
        # Valid UTF-8 beside the invalid bytes means that the file is damaged, or has two encodings
        if not wide and b"\0" not in data and data.decode(errors="ignore").isascii():
            text = data.decode("cp1252")
            if warn:
                warnings.warn(f"{path}, line {line} is not UTF-8, so the file is read as Windows-1252.", stacklevel=2)
            return text
    raise BadInput(f"{path}, line {line} is not valid {(wide or 'utf-8').upper()}", "Save the file as UTF-8.")


def _wide_encoding(data: bytes) -> str | None:
    """UTF-16 or UTF-32, if the data begins with such a byte order mark, or with an ASCII character in two bytes."""
    for mark, name in _MARKS.items():
        if data.startswith(mark):
            return name
    if data[:2].count(0) == 1:
        return "utf-16-le" if data[0] else "utf-16-be"
    return None
