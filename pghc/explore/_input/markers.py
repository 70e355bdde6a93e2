"""Finds the lines `-- name: NAME` and `-- ordered`. A missed name would merge two transactions, or make one schema."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from pghc._sql import rules
from pghc._sql.decoding import text_of
from pghc._sql.statements import place, split
from pghc.errors import BadInput

_NAME = re.compile(r"^[ \t]*--[ \t]*name[ \t]*:(.*)$", re.MULTILINE)
_ORDERED = re.compile(r"^[ \t]*--[ \t]*ordered[ \t\r]*$", re.MULTILINE | re.IGNORECASE)
#: sqlc and aiosql write the kind of a query after its name.
_SUFFIX = re.compile(r"\s+:\w+$|(?<=\w)(\([\w\s,]*\))?(<!|\*!|[!^$#])?$")
#: A comment of any kind that begins with one of the two words, and the rest of its line. pg_dump writes "Type:".
_SUSPECT = re.compile(r"(?i)(?:--|/\*\s*|#|//)[^\w\n]*+(n[ame]{2,4}|ordered)\b(?!.*Type:)(.*?)(?:\*/|\n|\Z)")
#: Comments such as "name of the customer" or "name must be unique".
_PROSE = re.compile(
    r"(?i)\s+(of|the|an?|and|or|in|for|to|from|as|on|by|with|it)\b|.*\b(is|are|was|be|has|must|can|may|should|not)\b"
)
_LONGEST_NAME = 4  # words
#: No transaction begins like this.
_DEFINITION = r"(?:create|alter|drop|comment|grant|revoke)\b"


def sections(text: str, file: str) -> Iterator[tuple[str, str]]:
    """The schema, then each name with its SQL. Empty lines stand for the text before, so line numbers stay right."""
    name, start, lines = "", 0, 0
    for marker in _NAME.finditer(text):
        body = text[start : marker.start()]
        if not _is_closed(body):
            continue  # the line is inside a string, a comment or parentheses
        yield name, "\n" * lines + body
        lines += body.count("\n")
        name, start = _SUFFIX.sub("", marker[1].strip()), marker.end()
        if not name or "--" in name:
            what = f"{place(file, lines + 1)}: {marker[0].strip()!r} is not a name"
            raise BadInput(what, "Write `-- name: NAME`, and `-- ordered` on a line of its own.")
    yield name, "\n" * lines + text[start:]


def _is_closed(text: str) -> bool:
    """Whether the text ends outside all strings, block comments and parentheses."""
    try:
        shapes = "".join(statement.shape for statement in split(text, ""))
    except BadInput:
        return False
    return shapes.count("(") <= shapes.count(")")


def without_name(text: str) -> str:
    """The SQL of a transaction that is named elsewhere, without a name on its first line."""
    return _NAME.sub("", text, count=1) if _NAME.match(text.lstrip()) else text


def ordered_lines(text: str) -> list[int]:
    """The numbers of the lines `-- ordered` that are not inside a string, a comment or parentheses."""
    lines: list[int] = []
    for mark in _ORDERED.finditer(text):
        before = text[: mark.start()]
        if _is_closed(before):
            lines.append(before.count("\n") + 1)
    return lines


def check_spelling(text: str, file: str, *, has_name: bool = False) -> None:
    """Refuse a comment between two statements that was probably meant as a marker, such as ``-- name buy``.

    ``has_name``: the text is a transaction. No comment before its first statement can then hide another one.
    """
    for comment in _SUSPECT.finditer(text):
        before, word, rest = text[: comment.start()], comment[1], comment[2]
        line_start = before.rfind("\n") + 1
        if _ORDERED.match(text, line_start) or not _looks_like_a_marker(word, rest) or not _ends_a_statement(before):
            continue
        following = next(split(text[comment.start() :], file), None)
        if following and rules.matches(_DEFINITION, following):
            continue
        where = place(file, before.count("\n") + 1)
        if word.lower() == "ordered":
            what = f"{where} looks like a mark, but would order nothing"
            raise BadInput(what, "Write `-- ordered` on a line of its own, or reword the comment.")
        if not has_name or any(split(before, file)):
            what = f"{where} looks like a name, but would not begin a transaction"
            raise BadInput(what, "Write `-- name: NAME` on a line of its own, or reword the comment.")


def has_transaction(file: Path) -> bool:
    return file.is_file() and len(list(sections(text_of(file, warn=False).removeprefix("\ufeff"), str(file)))) > 1


def check_unread(files: Iterable[Path]) -> None:
    """Refuse transactions in files that are not searched for them."""
    for file in sorted(files):
        if has_transaction(file):
            what = f"{file} has a transaction, which would not be explored"
            raise BadInput(what, "Give this file by its own name, in place of its folder or a line that includes it.")


def _looks_like_a_marker(word: str, rest: str) -> bool:
    """Whether a comment's first word and its rest look like a marker, and not like prose.

    ``name buy`` and ``ordered = yes`` do. ``name, email``, ``name of the buyer`` and ``ordered by price`` do not.
    """
    if rest.lstrip().startswith((":", "=")):
        return True
    words = re.findall(r"[\w-]*\w", rest.lower())
    if word.lower() == "ordered":
        return set(words) <= {"true", "false", "yes", "no"}
    is_heading = word == "Name" and len(words) > 1 and ":" not in rest  # such as "Name uniqueness check"
    is_prose = is_heading or "," in rest or _PROSE.match(rest)
    return word.lower() == "name" and 0 < len(words) <= _LONGEST_NAME and not is_prose


def _ends_a_statement(text: str) -> bool:
    """Whether a word after the text would begin a statement."""
    try:
        return [statement.sql for statement in split(f"{text}x", "")][-1:] == ["x"]
    except BadInput:  # the text ends in a string or in a comment
        return False
