"""The values that a history can hold: those that are equal to a copy of themselves, and never change."""

from collections.abc import Collection, Hashable, Mapping, Sequence
from enum import Enum
from types import NoneType
from typing import Any, TypeGuard

from pghc.errors import BadInput

_PLAIN = {str, int, bool, bytes, NoneType}


def frozen(value: object) -> Hashable:
    """A copy of a user's value that cannot change. A list or a row becomes a tuple. Raises `BadInput`."""
    if type(value) in _PLAIN:
        return value
    if isinstance(value, bytearray | memoryview):
        return bytes(value)
    if hasattr(value, "tolist"):  # NumPy's numbers become Python's
        return frozen(value.tolist())
    if isinstance(value, Mapping):
        return frozendict({key: frozen(each) for key, each in value.items()})
    if isinstance(value, set | frozenset):
        return frozenset(map(frozen, value))
    if is_row(value):
        return tuple(value) if _PLAIN.issuperset(map(type, value)) else tuple(map(frozen, value))
    if not _has_equal_copies(value):
        remedy = "Give a value such as a number, a string or a tuple of these. From a cursor, fetch it first."
        raise BadInput(f"{value!r:.100} cannot be compared with other values", remedy)
    return value


def is_row(value: object) -> TypeGuard[Sequence[object]]:
    """Whether the value is a sequence of others, and not a text."""
    return isinstance(value, Sequence) and not isinstance(value, str | bytes | bytearray | memoryview)


def are_single(values: Collection[object]) -> bool:
    """Whether each is one value, such as a number, a string, bytes or a UUID, and neither None nor a collection."""
    return (_PLAIN - {NoneType}).issuperset(map(type, values)) or all(map(_is_single, values))


def _is_single(value: object) -> bool:
    is_collection = isinstance(value, Collection) and not isinstance(value, str | bytes)
    return value is not None and not is_collection and _has_equal_copies(value)


def _has_equal_copies(value: Any) -> bool:
    """False for NaN, and for an object that equals only itself, such as a cursor."""
    equality: object = type(value).__eq__
    if equality is object.__eq__:
        return isinstance(value, Enum)
    try:
        hash(value)
        return bool(value == value)
    except TypeError, ValueError, ArithmeticError:
        return False


def as_text(value: object) -> str:
    """The same text for 7, "7" and b"7", which a user may have confused."""
    return value.decode(errors="replace") if isinstance(value, bytes) else str(value)
