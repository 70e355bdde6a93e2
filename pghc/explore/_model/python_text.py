"""Finds the strings of a Python function, for the SQL in branches that no run has taken."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from types import CodeType, FunctionType

#: How the rest of an f-string begins after ``'{value}``: its first quote ends an SQL string.
_CLOSING_QUOTE = re.compile(r"[^']*'(?=[\s,);:])")


def strings(function: object) -> list[str]:
    """The strings in its code, and those that it names. A function that it only calls is not read."""
    found = []
    for value in _values(function):
        text = value.decode(errors="replace") if isinstance(value, bytes) else value
        if not isinstance(text, str):
            continue
        found.append(text)
        if quoted := _CLOSING_QUOTE.match(text):
            found.append(text[quoted.end() :])
    return found


def _values(function: object) -> Iterator[object]:
    """Looks through a `partial`, a bound method, and a decorator that uses `functools.wraps`."""
    if isinstance(function, partial):
        yield from function.args
        yield from function.keywords.values()
        yield from _values(function.func)
    elif inspect.ismethod(function):
        yield from _values(function.__func__)
    elif isinstance(function, FunctionType):
        for value in _in_code(function.__code__, function.__globals__):
            if value is not function.__doc__:
                yield value
        yield from _bound_to(function)
    if wrapped := getattr(function, "__wrapped__", None):
        yield from _values(wrapped)


def _in_code(constant: object, variables: dict[str, object]) -> Iterator[object]:
    """The constants, also in lists and inner functions, and the values of the global variables that they name."""
    if isinstance(constant, CodeType):
        yield from (variables.get(name) for name in constant.co_names)
        yield from _in_code(constant.co_consts, variables)
    elif isinstance(constant, tuple | frozenset):  # Python compiles a list of constants to a tuple
        for item in constant:
            yield from _in_code(item, variables)
    else:
        yield constant


def _bound_to(function: FunctionType) -> Iterator[object]:
    """Its default arguments, and the variables that it takes from an outer function."""
    yield from function.__defaults__ or ()
    yield from (function.__kwdefaults__ or {}).values()
    for cell in function.__closure__ or ():
        with suppress(ValueError):  # the variable has no value yet
            yield cell.cell_contents
