"""Cuts any SQL text into tokens, by Postgres' lexical rules. It never raises: the text may be wrong or unfinished."""

import re
from collections.abc import Iterator
from enum import Enum
from typing import NamedTuple


class TokenKind(Enum):
    """What a token is."""

    WORD = "word"  # a keyword, or a name without quotes
    NAME = "name"  # "Order", U&"caf\00e9"
    STRING = "string"  # 'it''s', E'it\'s', U&'caf\00e9', N'a', B'01', X'ff'
    BODY = "body"  # $$it's$$, $tag$it's$tag$
    COMMENT = "comment"
    NUMBER = "number"
    PARAMETER = "parameter"  # $1
    SYMBOL = "symbol"  # an operator, punctuation, or any other character


#: The kinds whose text may hold anything.
ENCLOSED = (TokenKind.STRING, TokenKind.NAME, TokenKind.BODY, TokenKind.COMMENT)


class Token(NamedTuple):
    """A piece of SQL. ``text`` is as it was written, and begins at the index ``start``."""

    kind: TokenKind
    text: str
    start: int
    #: False for a quote or a comment that is still open at the end of the text.
    is_closed: bool = True
    #: Whether it is a string in which a backslash begins an escape, as in E'\n'.
    has_escapes: bool = False

    @property
    def end(self) -> int:
        return self.start + len(self.text)

    @property
    def opening(self) -> str:
        """The characters that open a quote or a comment, such as ``E'`` or ``$tag$``. Empty for other tokens."""
        found = _OPENING.match(self.text)
        return found[0] if found else ""

    @property
    def content(self) -> str:
        """What it stands for: a word in lower case, and quoted text or a comment without its marks and escapes."""
        if self.kind is TokenKind.WORD:
            return self.text.lower()
        opening = self.opening
        inside = self.text[len(opening) :]
        if self.kind is TokenKind.BODY:
            return inside.removesuffix(opening)
        if self.kind is TokenKind.COMMENT:
            return inside.removesuffix("*/") if opening == "/*" and self.is_closed else inside
        if not opening:
            return self.text
        quote = opening[-1]
        inside = inside[:-1] if self.is_closed else inside
        if self.has_escapes:
            return _BACKSLASH_ESCAPE.sub(_unescape, inside)
        inside = inside.replace(quote + quote, quote)
        return _UNICODE_ESCAPE.sub(_unescape, inside) if "&" in opening else inside


_LETTER = r"(?:[a-z_]|[^\x00-\x7f\s\ufeff])"  # Postgres takes every character beyond ASCII for a letter
_OPERATOR = r"(?:(?!--|/\*)[-+*/<>=~!@\#%^&|`?]){1,63}"  # Postgres allows no longer one
#: A token, or the opening of one. A byte order mark counts as white space, because joined files have it midway.
_START = re.compile(
    rf"""(?P<string>(?:[ebxn]|u&)?')
    | (?P<name>(?:u&)?")
    | (?P<word>{_LETTER}(?:[\w$]++|{_LETTER})*+)
    | (?P<number>0[xob][0-9a-f_]+ | (?:[0-9][0-9_]*(?:\.(?!\.)[0-9_]*)? | \.[0-9][0-9_]*)(?:e[-+]?[0-9]+)?)
    | (?P<comment>--[^\n\r]* | /\*)
    | (?P<body>\$(?:{_LETTER}(?:{_LETTER}|[0-9])*+)?\$)
    | (?P<parameter>\$[0-9]+)
    | (?P<symbol>[(),;] | :: | := | \.\.
        | (?=[-+*/<>=]{{0,62}}[~!@\#%^&|`?]){_OPERATOR}
        | {_OPERATOR}(?<![-+])  # without one of those rare characters, "<-" is two operators
        | [^\s\ufeff])""",
    re.VERBOSE | re.IGNORECASE,
)
_KINDS = {kind.value: kind for kind in TokenKind}
_OPENING = re.compile(r"""(?:[ebxn]|u&)?['"]|\$[^$]*\$|--|/\*""", re.IGNORECASE)

_REST_OF_NAME = re.compile(r'(?:[^"]++|"")*+"')
_REST_OF_STRING = re.compile(r"(?:[^']++|'')*+'")
_REST_WITH_ESCAPES = re.compile(r"(?:[^'\\]++|\\.|'')*+'", re.DOTALL)
_COMMENT_MARK = re.compile(r"/\*|\*/")

_BACKSLASH_ESCAPE = re.compile(r"\\(?:[0-7]{1,3}|x[0-9a-fA-F]{1,2}|u[0-9a-fA-F]{4}|U00[0-9a-fA-F]{6}|.)|''", re.DOTALL)
_UNICODE_ESCAPE = re.compile(r"\\(?:[0-9a-fA-F]{4}|\+[0-9a-fA-F]{6}|\\)")
_CONTROLS = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t"}


def tokens(text: str, start: int = 0, *, standard_strings: bool = True) -> Iterator[Token]:
    """The tokens of ``text`` from the index ``start`` on, without the white space between them.

    ``standard_strings``: the setting standard_conforming_strings. If it is off, every string has escapes.
    """
    while found := _START.search(text, start):
        kind = _KINDS[str(found.lastgroup)]
        token = (
            _read_enclosed(kind, found, standard_strings) if kind in ENCLOSED else Token(kind, found[0], found.start())
        )
        yield token
        start = found.start() + len(token.text)


def _read_enclosed(kind: TokenKind, found: re.Match[str], standard_strings: bool) -> Token:
    """The quoted text or the comment whose opening was found."""
    text, opening = found.string, found[0]
    has_escapes = opening in ("e'", "E'") or (opening == "'" and not standard_strings)
    end: int | None = found.end()
    if kind is TokenKind.STRING:
        end = _end_of_quote(_REST_WITH_ESCAPES if has_escapes else _REST_OF_STRING, found)
    elif kind is TokenKind.NAME:
        end = _end_of_quote(_REST_OF_NAME, found)
    elif kind is TokenKind.BODY:
        closing = text.find(opening, found.end())
        end = None if closing < 0 else closing + len(opening)
    elif opening == "/*":
        end = _end_of_comment(found)
    return Token(kind, text[found.start() : end], found.start(), end is not None, has_escapes)


def _end_of_quote(rest: re.Pattern[str], opening: re.Match[str]) -> int | None:
    found = rest.match(opening.string, opening.end())
    return found.end() if found else None


def _end_of_comment(opening: re.Match[str]) -> int | None:
    depth = 0  # comments nest
    for mark in _COMMENT_MARK.finditer(opening.string, opening.start()):
        depth += 1 if mark[0] == "/*" else -1
        if depth == 0:
            return mark.end()
    return None


def _unescape(escape: re.Match[str]) -> str:
    """The character for an escape of either kind of string."""
    code = escape[0][1:]
    if len(code) <= 3 and code[0] in "01234567":
        return chr(int(code, 8))
    if len(code) == 1:
        return _CONTROLS.get(code, code)
    number = int(code.lstrip("xuU+"), 16)
    return chr(number) if number <= 0x10FFFF else "\ufffd"


def with_semicolons(text: str, delimiter: re.Pattern[str]) -> str:
    """The text with a semicolon for each delimiter outside of quotes and comments. Every line keeps its number."""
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
