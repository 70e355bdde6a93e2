"""The classes, functions and modules that a reader's answer uses."""

from __future__ import annotations

import dis
from collections.abc import Iterator
from functools import partial
from types import CodeType, FunctionType, ModuleType

from pghc.errors import _OURS

_OUR_FOLDERS = tuple(f"{folder}/" for folder in _OURS)


def is_readers(file: str) -> bool:
    """False for a file of this package, of a library or of Python."""
    return not file.startswith(_OUR_FOLDERS) and "-packages/" not in file


def parts_of(answer: object) -> list[object]:
    """The answer, and all code that it inherits or names, directly or not. Libraries are not searched."""
    parts = [answer]
    known = {id(answer)}
    for part in parts:  # the list grows
        for used in _used_by(part):
            if isinstance(used, type | FunctionType | ModuleType) and id(used) not in known:
                known.add(id(used))
                parts.append(used)
    return parts


def _used_by(part: object) -> Iterator[object]:
    if isinstance(part, type):
        yield from part.__bases__
        yield from vars(part).values()
    elif isinstance(part, partial):
        yield part.func
    elif isinstance(part, FunctionType) and is_readers(part.__code__.co_filename):
        for name in global_names(part.__code__):
            yield part.__globals__.get(name)


def global_names(code: CodeType) -> list[str]:
    """The global names that this code reads, also in its inner functions."""
    names: list[str] = []
    codes = [code]
    for each in codes:  # the list grows
        names += [step.argval for step in dis.get_instructions(each) if step.opname in ("LOAD_GLOBAL", "LOAD_NAME")]
        codes += [constant for constant in each.co_consts if isinstance(constant, CodeType)]
    return names
