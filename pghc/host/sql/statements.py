"""Splits a script where psql would split it: into statements, the rows of their COPY, and backslash commands."""

import re
from collections.abc import Generator, Iterator
from dataclasses import dataclass

from pghc.errors import BadInput
from pghc.host.sql.tokens import ENCLOSED, Token, TokenKind, tokens

_COMMAND = re.compile(
    r"""\\(?:copy\b[^\n]*|[^\s\\]*(?:'(?:[^'\\\n]|\\.)*'|"[^"\n]*"|[^\\\n])*)(?:\\\\)?""", re.IGNORECASE
)
_ROUTINE = re.compile(r"\s*create\s+(or\s+replace\s+)?(function|procedure)\b", re.IGNORECASE)
_HAS_ROWS = re.compile(r"\\?copy\b[^(]*(\([^)]*\)\s*)?\bfrom\s+stdin\b", re.IGNORECASE)
_IS_CSV = re.compile(r"(?>.*?\bstdin\b).*\bcsv\b", re.IGNORECASE | re.DOTALL)
_END_OF_ROWS = re.compile(r"^\\\.\r?$", re.MULTILINE)
_STRINGS = re.compile(r"set\s+standard_conforming_strings\s*(?:=|to)\s*'?(\w+)", re.IGNORECASE)


@dataclass(frozen=True)
class Statement:
    """SQL without its semicolon, a backslash command, or SQL that a command such as gset ends."""

    file: str
    line: int
    sql: str = ""
    #: ``sql`` with spaces for comments and underscores for quoted text, so that patterns match only keywords.
    shape: str = ""
    command: str = ""
    #: The lines that follow a COPY from stdin.
    rows: str | None = None
    #: Whether pg_dump has written it.
    is_dumped: bool = False
    #: Whether it comes from a folder, a plan or a changelog.
    is_migration: bool = False
    #: Whether the script goes on if it fails.
    may_fail: bool = False


@dataclass(frozen=True)
class Comment:
    """A comment outside of all parentheses. ``is_inside``: a statement has begun before it, and has not ended."""

    token: Token
    line: int
    is_inside: bool


def place(file: str, line: int) -> str:
    """The file and the line, as a message names them."""
    return f"{file}, line {line}" if file else f"line {line}"


def place_in(text: str, index: int, file: str) -> str:
    """The file and line of the character at ``index``, for a message."""
    return place(file, text.count("\n", 0, index) + 1)


def split(text: str, file: str, first_line: int = 1) -> Iterator[Statement]:
    """The statements of ``text``, which begins in ``first_line`` of ``file``. Raises `BadInput`."""
    if "\0" in text:
        where = place(file, first_line + text.count("\n", 0, text.index("\0")))
        raise BadInput(f"{where} has a zero byte, so this is not SQL", "Give SQL as plain text.")
    return (part for part in parts(text, file, first_line) if isinstance(part, Statement))


def parts(text: str, file: str, line: int, start: int = 0) -> Iterator[Statement | Comment]:
    """The statements from the index ``start`` on, which is in ``line``, each after the comments before and in it.

    It reads no further than to the part that it yields. Raises `BadInput`.
    """
    return _Splitter(text, file, line, start).parts()


class _Splitter:
    """Reads a text from its start to its end, one statement at a time."""

    def __init__(self, text: str, file: str, line: int, start: int) -> None:
        self.text = text
        self.file = file
        self.at = start  # where the next statement begins
        self.line = line  # the line of that position
        self.standard_strings = True  # old dumps turn this off
        # psql runs the rest of a COPY's line after the rows. Until then, these are the rows that it has read ahead.
        self.rows_ahead = range(0)

    def parts(self) -> Iterator[Statement | Comment]:
        while self.at < len(self.text):
            statement = self._statement((yield from self._shape()))
            if setting := _STRINGS.match(statement.sql):
                self.standard_strings = setting[1].lower() not in ("off", "false")
            if statement.sql or statement.command:
                yield statement

    def _statement(self, padded: str) -> Statement:
        """Go past the next statement, whose shape with the white space around it is ``padded``."""
        end = self.at + len(padded)
        self._advance(end - len(padded.lstrip()))
        line, shape = self.line, padded.strip()
        sql = self.text[self.at : self.at + len(shape)]
        if self.rows_ahead and end == self.rows_ahead.start:
            if sql:
                what = f"{place(self.file, line)}: a statement begins before the rows of a COPY, and does not end there"
                raise BadInput(what, "Move it below the rows.")
            self._advance(self.rows_ahead.stop)
            self.rows_ahead = range(0)
            return Statement(self.file, line)
        command, end = _read_terminator(self.text, end)
        rows = self._rows(sql or command, end) if _HAS_ROWS.match(shape or command) else None
        self._advance(end)
        return Statement(self.file, line, sql, shape, command, rows)

    def _shape(self) -> Generator[Comment, None, str]:
        """Yield the comments up to the semicolon or backslash that ends the next SQL, and return that text's shape."""
        text, copied = self.text, self.at
        end = self.rows_ahead.start if self.rows_ahead else len(text)
        pieces: list[str] = []
        parentheses = blocks = 0
        has_begun, line, counted = False, self.line, self.at
        for token in tokens(text, self.at, standard_strings=self.standard_strings):
            if token.start >= end:
                break
            if token.kind is TokenKind.SYMBOL:
                if token.text == "\\" or (token.text == ";" and not parentheses and not blocks):
                    end = token.start
                    break
                if token.text == "(":
                    parentheses += 1
                elif token.text == ")" and parentheses:
                    parentheses -= 1
            elif token.kind is TokenKind.WORD and not parentheses:
                # The body of BEGIN ATOMIC has semicolons, and a CASE in it has an END of its own
                word = token.content
                if blocks and word in ("begin", "case", "end"):
                    blocks += -1 if word == "end" else 1
                elif word == "begin" and _ROUTINE.match(_join_shape(pieces, text[copied : token.start])):
                    blocks = 1
            elif token.kind in ENCLOSED:
                if not token.is_closed or token.end > end:
                    what = f"{self._place(token.start)}: the {token.opening} is never closed"
                    raise BadInput(what, "Close it. The file may also be incomplete.")
                pieces += [text[copied : token.start], _mask_token(token)]
                copied = token.end
            if token.kind is not TokenKind.COMMENT:
                has_begun = True
            elif not parentheses:
                line, counted = line + text.count("\n", counted, token.start), token.start
                yield Comment(token, line, has_begun)
        return _join_shape(pieces, text[copied:end])

    def _rows(self, copy: str, end_of_copy: int) -> str:
        """Read the rows of a COPY ahead. They begin on the next line, or after those of an earlier COPY in its line."""
        after = self.rows_ahead.stop if self.rows_ahead else end_of_copy
        start = self.text.find("\n", after) + 1 or len(self.text)
        if not (last_line := _END_OF_ROWS.search(self.text, start)):
            what = f"{self._place(self.at)}: the rows of this COPY never end"
            raise BadInput(what, "End them with \\. The file may also be incomplete.")
        self.rows_ahead = range(self.rows_ahead.start or start, last_line.end())
        rows = self.text[start : last_line.start()]
        # COPY refuses mixed line ends. Only in CSV can a line end be part of a value.
        return rows if _IS_CSV.match(copy) else rows.replace("\r\n", "\n")

    def _advance(self, position: int) -> None:
        self.line += self.text.count("\n", self.at, position)
        self.at = position

    def _place(self, position: int) -> str:
        """The file and line of the character at ``position``, for a message."""
        return place(self.file, self.line + self.text.count("\n", self.at, position))


def _join_shape(pieces: list[str], last: str) -> str:
    """Join the pieces of SQL whose comments and quoted text are masked. A byte order mark becomes a space."""
    return "".join([*pieces, last]).replace("\ufeff", " ")


def _mask_token(token: Token) -> str:
    """The token's text for a shape: spaces for a comment, and underscores for quoted text."""
    if token.kind is TokenKind.COMMENT:
        return " " * len(token.text)
    quote = '"' if token.kind is TokenKind.NAME else "'"
    return quote + "_" * (len(token.text) - 2) + quote


def _read_terminator(text: str, at: int) -> tuple[str, int]:
    """The backslash command at ``at``, which is empty for a semicolon, and the position after either."""
    if text.startswith("\\;", at):
        return "", at + 2
    if found := _COMMAND.match(text, at):
        return found[0].removesuffix("\\\\").strip(), found.end()
    return "", at + 1
