"""Values, the symbols that stand for their parts, and the times and UUIDs in them.

A value is text, as Postgres writes it. The checker puts symbols in place of the parts that it does not compare.
"""

import re
import uuid
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from email.utils import parsedate_to_datetime
from functools import lru_cache
from typing import NamedTuple


class Column(NamedTuple):
    table: str
    name: str

    def __str__(self) -> str:
        return f"{self.table}.{self.name}"


class AnswerField(NamedTuple):
    """A place in an answer. In ``{"user": {"id": 7}}``, 7 is the first ``piece`` of the ``path`` user, id.

    ``origin``: the column that a query shows there, unless it has computed the value.
    """

    path: tuple[str, ...]
    piece: int = 1
    origin: Column | None = None

    def __str__(self) -> str:
        return ".".join(("answer", *self.path))


Field = Column | AnswerField


@dataclass(frozen=True)
class Symbol:
    """Stands for a part of a value. Two runs are alike if they have equal symbols in the same places."""


@dataclass(frozen=True)
class Ignored(Symbol):
    """The user has said that this value does not matter."""


@dataclass(frozen=True)
class Opaque(Symbol):
    """An object in an answer that does not show its contents."""


@dataclass(frozen=True)
class Noise(Symbol):
    """A value that varies on the same rows, but is not new in every run."""


@dataclass(frozen=True)
class Fresh(Symbol):
    """A value that is new in every run: the ``number``-th that the transaction ``maker`` has put into ``field``."""

    maker: str
    field: Field
    number: int


class NewUuid(Fresh):
    """A UUID that is new in every run. It may stand within a longer text."""


class RandomText(Fresh):
    """A long random text, such as a salt."""


@dataclass(frozen=True)
class Time(Symbol):
    """So many microseconds after the transaction ``maker`` ran. A coarse clock does not tell which one that was."""

    maker: str | None
    offset: int


#: Text with symbols in it.
Term = tuple[str | Symbol, ...]
Value = str | Term | None

IGNORED: Term = (Ignored(),)
OPAQUE: Term = (Opaque(),)
NOISE: Term = (Noise(),)


def parts_of(value: Value) -> Term:
    return (value,) if isinstance(value, str) else value or ()


def text_in(value: Value) -> str:
    """The value without its symbols."""
    return value if isinstance(value, str) else "".join(part for part in value or () if isinstance(part, str))


def only_symbol(value: Value) -> Symbol | None:
    """The symbol that stands for the whole value, if one does."""
    return value[0] if isinstance(value, tuple) and len(value) == 1 and isinstance(value[0], Symbol) else None


def is_present_time(value: Value) -> bool:
    symbol = only_symbol(value)
    return isinstance(symbol, Time) and not symbol.offset


def is_number(value: Value) -> bool:
    return isinstance(value, str) and value.lstrip("-").replace(".", "").isdigit()


# Stamps: the times and the UUIDs in a value

#: A moment is a number of microseconds since 1970.
MILLISECOND, SECOND, MINUTE = 1_000, 1_000_000, 60_000_000

STAMP = re.compile(
    r"(?P<uuid>(?i:[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}))"
    r"|(?P<iso>\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(?:\.(?P<fraction>\d+))?(?:Z|[+-]\d\d(?::?\d\d)?)?)"
    r"|(?P<http>[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d GMT)"
    r"|(?<![\w.])[12]\d{9}(?P<milliseconds>\d{3})?(?:\.(?P<decimals>\d+))?(?![\w.])"  # since 1970
)
#: Also after letters, as in the order number A1767225600000. In any value, that would cut random tokens apart.
STAMP_IN_A_KEY = re.compile(rf"{STAMP.pattern}|(?<!\d)[12]\d{{12}}(?!\d)")
#: A random UUID without its dashes. One hash in 64 looks the same, so this is not a stamp.
UUID_AS_HEX = re.compile(r"[0-9a-f]{12}4[0-9a-f]{3}[89ab][0-9a-f]{15}")
#: Parts of a time, which need not be stamps.
_SECONDS = re.compile(r"\d\d:\d\d:\d\d|\b[12]\d{9}\b")
_DAY_OR_MINUTE = re.compile(r"\d\d:\d\d|\d{4}-\d\d-\d\d|\b[12]\d{9}")


class Uuid(NamedTuple):
    text: str

    @property
    def version(self) -> int | None:
        return uuid.UUID(self.text).version


class ParsedTime(NamedTuple):
    """A time that was found in a text, with its moment and its precision.

    ``tick``: the step of its last digit, in microseconds. A time without a zone counts as UTC.
    """

    text: str
    at: int
    tick: int


Stamp = Uuid | ParsedTime


def stamps_in(value: Value) -> list[Stamp]:
    stamps: list[Stamp] = []
    for part in parts_of(value):
        if isinstance(part, str):
            stamps += [piece for piece in pieces_of(part) if not isinstance(piece, str)]
    return stamps


def with_symbols(value: Value, symbol_for: Callable[[Stamp], Symbol | None]) -> Value:
    """The value with a symbol in place of each stamp that has one."""
    if not any(map(symbol_for, stamps_in(value))):
        return value
    term: list[str | Symbol] = []
    for part in parts_of(value):
        pieces = pieces_of(part) if isinstance(part, str) else (part,)
        for piece in pieces:
            term.append(piece if isinstance(piece, str | Symbol) else symbol_for(piece) or piece.text)
    return tuple(term)


@lru_cache(maxsize=4096)  # most values are the same in all runs, and some are long
def pieces_of(text: str) -> tuple[str | Stamp, ...]:
    """Its stamps, and the text between them."""
    pieces: list[str | Stamp] = []
    done = 0
    for match in STAMP.finditer(text):
        with suppress(ValueError):  # there is no such day
            pieces += [text[done : match.start()], _stamp(match)]
            done = match.end()
    return tuple(filter(None, [*pieces, text[done:]]))


def shows_seconds(value: Value) -> bool:
    return bool(_SECONDS.search(text_in(value)))


def shows_day_or_time(value: Value) -> bool:
    return bool(_DAY_OR_MINUTE.search(text_in(value)))


def _stamp(match: re.Match[str]) -> Stamp:
    text = match[0]
    if match["uuid"]:
        return Uuid(text)
    if match["http"]:  # a web server renews its date only once per second
        return ParsedTime(text, _since_1970(parsedate_to_datetime(text)), 2 * SECOND)
    unit = MILLISECOND if match["milliseconds"] else SECOND
    digits = (match["fraction"] or match["decimals"] or "").rstrip("0")
    at = _since_1970(datetime.fromisoformat(text)) if match["iso"] else int(Decimal(text) * unit)
    return ParsedTime(text, at, SECOND if at % SECOND == 0 else max(1, unit // 10 ** len(digits)))


def _since_1970(time: datetime) -> int:
    return (time.replace(tzinfo=time.tzinfo or UTC) - datetime.fromtimestamp(0, UTC)) // timedelta(microseconds=1)
