"""Finds the strings of a Python function, for the SQL in branches that no run has taken.

It sees the function's literals, and the strings in its defaults and in the global and outer variables that it reads.
It misses SQL in a file, in an attribute, in an object that was made outside the function, and in another function,
which includes one behind a decorator without `functools.wraps`. It also misses SQL that an ORM builds, a table's name
that is filled in at run time, and some writes after a quoted value in an f-string.
"""

import dis
import inspect
import re
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from types import CodeType, FunctionType
from typing import Any

from pghc.host.lazy_imports import resolve_imports

#: Python splits ``f"select '{n} days'; delete ..."`` at the value, so the second piece begins inside an SQL string.
#: Any string whose first quote looks like a closing one is therefore also read from that quote on.
_CLOSING_QUOTE = re.compile(r"[^']*'(?=[\s,);:|])")


def literals(function: object) -> list[str]:
    """The string literals that stand directly in its body, without its docstring."""
    code = getattr(function, "__code__", None)
    if code is None:
        return []
    return [text for text in code.co_consts if isinstance(text, str) and text != function.__doc__]


def strings(function: object) -> list[str]:
    """Its string literals, and the strings in its variables. The functions that it calls are not read."""
    found = []
    for value in _values(function):
        # `isinstance` would evaluate a lazy object, such as Django's settings, and so run the user's code
        if not issubclass(type(value), str | bytes):
            continue
        text = value.decode(errors="replace") if isinstance(value, bytes) else value
        found.append(text)
        if quoted := _CLOSING_QUOTE.match(text):
            found.append(text[quoted.end() :])
    return found


def _values(function: object) -> Iterator[Any]:
    """The constants of a function, and the values of the variables that it takes from outside.

    Looks through a `partial`, a bound method, a callable object, and a decorator that uses `functools.wraps`.
    """
    if isinstance(function, partial):
        yield from function.args
        yield from function.keywords.values()
        yield from _values(function.func)
    elif inspect.ismethod(function):
        yield from _values(function.__func__)
    elif isinstance(function, FunctionType):
        resolve_imports(function)
        for value in _in_code(function.__code__, function.__globals__):
            if value is not function.__doc__:
                yield value
        yield from _bound_to(function)
    elif callable(function) and isinstance(type(function).__call__, FunctionType):
        yield from _values(type(function).__call__)
    wrapped = getattr(function, "__wrapped__", function)
    if wrapped is not function:
        yield from _values(wrapped)


def _in_code(constant: object, variables: dict[str, object]) -> Iterator[object]:
    """The constants, also in lists and inner functions, and the values of the global variables that they read."""
    if isinstance(constant, CodeType):
        for instruction in dis.get_instructions(constant):
            if instruction.opname == "LOAD_GLOBAL":
                yield variables.get(instruction.argval)
        yield from _in_code(constant.co_consts, variables)
    elif isinstance(constant, tuple | frozenset):  # Python compiles lists and sets of constants to these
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
