"""Turns what a client gets into an answer that can be compared: a Python value, a command's output, or an error.

A value becomes many small pieces, so that a new token hides only itself. Joined, the pieces are readable text.
"""

import inspect
import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sized
from datetime import date, time, timedelta, tzinfo
from decimal import Decimal
from enum import Enum
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from numbers import Number
from pathlib import PurePath
from typing import Any
from uuid import UUID

import psycopg

from pghc.errors import raised
from pghc.explore.model.history import Answer, AnswerForm, AnswerPart
from pghc.explore.model.values import OPAQUE, STAMP, AnswerField, Value, pieces_of

MOST_PIECES = 200_000
MOST_LEVELS = 100

#: The names of the fields that lead to a value. An item of a list has its position.
_Path = tuple[str, ...]

#: A word keeps the signs of base64 and of a password's hash.
_BETWEEN_WORDS = r"""\s"'`,;&?<>()\[\]{}"""
_WORD = re.compile(f"[^{_BETWEEN_WORDS}]+|[{_BETWEEN_WORDS}]+")
#: Any other key may be data, such as a new UUID, and must not get into a path.
_FIELD_NAME = re.compile(r"[A-Za-z_-]{1,40}\d{0,2}")
_JSON_START = re.compile(r"^[ \t]*(?=[\[{])", re.MULTILINE)
_JSON = json.JSONDecoder(parse_float=Decimal, parse_int=Decimal)  # a float would lose digits
#: Their text shows all of them.
_PLAIN = (Number, Enum, type, UUID, PurePath, date, time, timedelta, tzinfo)
_ADDRESSES = (IPv4Address, IPv4Network, IPv6Address, IPv6Network)
#: The private helpers of these packages, such as Django's ``_state``, hold only bookkeeping and related objects.
_ORMS = ("django", "sqlalchemy")


class Unfit(Exception):
    """An answer cannot be compared. The arguments are the reason and the remedy."""


def of_value(value: object) -> Answer:
    """The answer of a function. Objects count by their fields. Raises `Unfit`."""
    if isinstance(value, psycopg.Cursor):
        value = value.fetchall() if not value.closed and value.description is not None else None
    if inspect.isawaitable(value) or isinstance(value, Iterator):
        raise Unfit(f"returns a {type(value).__name__}, which has not run yet", "Return a list or a plain value.")
    pieces = _Pieces()
    if value is not None:
        pieces.add_python(value, ())
    return pieces.answer()


def of_command(exit_code: int, output: str, http_error: int | None = None) -> Answer:
    """The answer of a command. JSON that begins a line counts by its fields, and the rest by words. Raises `Unfit`."""
    pieces = _Pieces()
    output = output.strip()
    if exit_code or http_error:
        failure = f"exit code {exit_code}" if exit_code else f"HTTP status {http_error}"
        pieces.add(f"{failure}: " if output else failure, ())
    done = 0
    for start in _JSON_START.finditer(output):
        if start.end() < done:
            continue
        try:
            document, end = _JSON.raw_decode(output, start.end())
        except ValueError, RecursionError:
            continue
        pieces.add_words(output[done : start.end()], ())
        pieces.add_json(document, ())
        done = end
    pieces.add_words(output[done:], ())
    return pieces.answer()


def of_error(error: Exception) -> Answer:
    """The answer of a transaction that has raised: the error's type and message.

    Of an error of Postgres, only the first line counts. Its detail quotes the whole row.
    """
    primary = error.diag.message_primary if isinstance(error, psycopg.Error) else None
    message = primary or raised(error).partition(": ")[2]
    fields = (AnswerField(("error",)), AnswerField(("message",)))
    return Answer(AnswerForm.ERROR, (AnswerPart(fields, (type(error).__name__, message)),))


class _Pieces:
    """Collects the pieces of one answer."""

    def __init__(self) -> None:
        self._fields: list[AnswerField] = []
        self._values: list[Value] = []
        self._counts: Counter[_Path] = Counter()
        self._open: set[int] = set()  # the ids of the containers around the present value

    def answer(self) -> Answer:
        part = AnswerPart(tuple(self._fields), tuple(self._values))
        return Answer(AnswerForm.VALUE, (part,)) if self._values else Answer()

    def add(self, value: Value, path: _Path) -> None:
        if len(self._values) == MOST_PIECES or len(path) > MOST_LEVELS:
            raise Unfit("gives an answer that is too large to compare", "Give only what the client acts on.")
        self._counts[path] += 1
        self._fields.append(AnswerField(path, self._counts[path]))
        self._values.append(value)

    def add_words(self, text: str, path: _Path) -> None:
        """Split the text into words, and add each as a piece. A time or UUID stays whole."""
        for piece in pieces_of(text):
            words = _WORD.findall(piece) if isinstance(piece, str) else [piece.text]
            for word in words:
                self.add(word, path)

    def add_json(self, value: object, path: _Path) -> None:
        if isinstance(value, dict):
            self.add("{", path)
            # The order of fields means nothing, and some languages shuffle it
            for position, key in enumerate(sorted(value, key=_field_name)):
                self._separate(position, path)
                self.add_json(key, path)
                self.add(": ", path)
                self.add_json(value[key], (*path, _field_name(key) or str(position)))
            self.add("}", path)
        elif isinstance(value, list):
            self.add("[", path)
            for position, item in enumerate(value):
                self._separate(position, path)
                self.add_json(item, (*path, str(position)))
            self.add("]", path)
        elif isinstance(value, str):
            self._add_quoted('"', json.dumps(value, ensure_ascii=False)[1:-1], path)
        else:
            self.add(str(value) if isinstance(value, Decimal) else json.dumps(value), path)

    def add_python(self, value: object, path: _Path) -> None:
        """Pieces that together read like ``repr``, but hold no memory address."""
        if isinstance(value, str):
            self._add_quoted("'", value, path)
        elif isinstance(value, bytes | bytearray | memoryview):
            self.add_words(str(bytes(value)), path)
        elif value is None or isinstance(value, (*_PLAIN, *_ADDRESSES)):
            self.add_words(str(value), path)
        elif value is OPAQUE or inspect.isroutine(value) or inspect.isawaitable(value) or isinstance(value, Iterator):
            self.add(OPAQUE, path)
        elif id(value) in self._open:
            self.add("...", path)
        else:
            self._open.add(id(value))
            self._add_compound(value, path)
            self._open.remove(id(value))

    def _add_compound(self, value: Any, path: _Path) -> None:
        """Add a collection by its items, and any object by its attributes, too."""
        kind = type(value)
        if hasattr(kind, "__array__") and hasattr(kind, "items"):  # a DataFrame or a Series
            self._add_mapping(value.items(), path)
        elif hasattr(kind, "__array__") and hasattr(kind, "tolist"):
            self.add_python(value.tolist(), path)
        elif isinstance(value, Iterable) and isinstance(value, Sized):  # also a lazy query of an ORM
            self._add_collection(value, path)
            if not _is_of_an_orm(value) and (attributes := _attributes(value)):
                self._add_mapping(attributes.items(), path)
        elif attributes := _attributes(value):
            self.add(kind.__name__, path)
            self._add_mapping(attributes.items(), path)
        else:
            self.add_words(kind.__name__ if _shows_address(value) else str(value), path)
            is_native = not hasattr(value, "__dict__")
            if is_native and not kind.__module__.startswith("pydantic_core"):  # the text of its URLs is complete
                self.add(OPAQUE, path)

    def _add_collection(self, value: Iterable[object], path: _Path) -> None:
        if isinstance(value, Mapping):
            self._add_mapping(value.items(), path)
        elif isinstance(value, set | frozenset):
            self._add_items("{}", sorted(value, key=lambda item: (STAMP.sub("", repr(item)), repr(item))), path)
        else:
            self._add_items("()" if isinstance(value, tuple) else "[]", value, path)

    def _add_mapping(self, items: Iterable[tuple[object, object]], path: _Path) -> None:
        self.add("{", path)
        for position, (key, item) in enumerate(items):
            self._separate(position, path)
            self.add_python(key, path)
            self.add(": ", path)
            self.add_python(item, (*path, _field_name(key) or str(position)))
        self.add("}", path)

    def _add_items(self, brackets: str, items: Iterable[object], path: _Path) -> None:
        self.add(brackets[0], path)
        for position, item in enumerate(items):
            self._separate(position, path)
            self.add_python(item, (*path, str(position)))
        self.add(brackets[1], path)

    def _add_quoted(self, quote: str, text: str, path: _Path) -> None:
        self.add(quote, path)
        self.add_words(text, path)
        self.add(quote, path)

    def _separate(self, position: int, path: _Path) -> None:
        """Add a comma before every item except the first."""
        if position:
            self.add(", ", path)


def _field_name(key: object) -> str:
    """The key if it looks like the name of a field, and else an empty text."""
    return key if isinstance(key, str) and _FIELD_NAME.fullmatch(key) else ""


def _shows_address(value: object) -> bool:
    """Whether the value has the default ``repr``, which shows its memory address."""
    return type(value).__repr__ is object.__repr__


def _is_of_an_orm(value: object) -> bool:
    return any(kind.__module__.partition(".")[0] in _ORMS for kind in type(value).__mro__)


def _attributes(value: object) -> dict[str, object]:
    """The attributes by which an object is compared.

    A private helper may lead to a whole connection pool, so it stays opaque.
    """
    names = set(getattr(value, "__dict__", ()))
    for kind in type(value).__mro__:
        if "__slots__" in vars(kind):
            names.update(name for name, member in vars(kind).items() if inspect.ismemberdescriptor(member))
    attributes: dict[str, object] = {"args": value.args} if isinstance(value, BaseException) else {}
    for name in sorted(names):
        attribute = getattr(value, name, None)
        if name.startswith("__"):
            if isinstance(attribute, Mapping):  # pydantic keeps a model's extra fields so
                attributes.update(attribute)
        elif not (name.startswith("_") and _shows_address(attribute)):
            attributes[name] = attribute
        elif _is_of_an_orm(attribute):
            attributes.update(getattr(attribute, "fields_cache", {}))
        elif type(attribute) is not object:
            attributes[name] = OPAQUE
    return attributes
