"""Keeps the names that students choose from acting in a terminal or in a spreadsheet."""

import csv
import io
import re
from collections.abc import Iterable

#: Control characters, those that break or reverse a line, and the bytes of a file's name that are not UTF-8
_UNPRINTABLE = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff]")
#: In many countries, a spreadsheet also begins a cell after a semicolon.
_BEFORE_FORMULA = re.compile(r'(^|;)(?=[\s"]*[-=+@\uff0b\uff0d\uff1d\uff20])')


def as_line(text: str) -> str:
    """The text as one line, with Python's escape for each character that a terminal would obey."""
    return _UNPRINTABLE.sub(lambda found: ascii(found[0])[1:-1], text)


def as_csv(rows: Iterable[Iterable[object]]) -> bytes:
    """A file in which a spreadsheet finds no formula. Excel needs the byte order mark for any letter beyond ASCII."""
    table = io.StringIO()
    csv.writer(table, lineterminator="\n").writerows(map(_as_field, row) for row in rows)
    return table.getvalue().encode("ascii" if table.getvalue().isascii() else "utf-8-sig")


def _as_field(value: object) -> object:
    return _BEFORE_FORMULA.sub(r"\1'", as_line(value)) if isinstance(value, str) else value
