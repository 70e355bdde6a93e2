"""The module that `take_home` saves.

Plain data is written as its value. Every other name gets the statements that have bound and changed it, in the order in
which they ran. Where no such statement is known, as in a script, the value must be importable or have a source.
"""

import ast
import builtins
import inspect
import math
import subprocess
import sys
from collections import Counter
from contextlib import suppress
from dataclasses import replace
from io import IOBase
from pathlib import Path
from tempfile import TemporaryDirectory
from textwrap import dedent
from types import FunctionType, ModuleType
from typing import Any

from kazoo.client import KazooClient
from psycopg import Connection

import pghc
from pghc.course.cells.cell_history import past_statements
from pghc.course.cells.statements import CellStatement, narrow_import, statements_of
from pghc.errors import BadInput
from pghc.host import processes
from pghc.host.lazy_imports import resolve_imports
from pghc.lab.database import Database
from pghc.lab.lab import Lab
from pghc.lab.notebook.shell import current_shell

#: A file that made one of these again would start servers, or write to them, whenever it is imported.
_LIVE = (Lab, Database, Connection, KazooClient, IOBase)
#: Places before and after all statements of the notebook.
_START, _END = -1, sys.maxsize
_IMPORT_SECONDS = 60
_OF_EVERY_MODULE = {*vars(ModuleType("")), "__builtins__", "__file__"}


class HomeModule:
    """The source of a module that is put together from a notebook. Its methods raise `BadInput`."""

    def __init__(self) -> None:
        self._notebook: dict[str, Any] = current_shell().user_ns if current_shell() else {}
        self._past = list(past_statements())
        self._parts: list[tuple[int, CellStatement]] = []  # each with its place among the past statements
        self._values: dict[str, object] = {}  # what each name must mean after the import
        self._given: set[str] = set()
        self._undefined: set[str] = set()
        self._visited: set[tuple[str, int]] = set()

    def add(self, value: object, name: str | None = None) -> None:
        """Add a value with all that it uses. By default, it keeps the name that it has in the notebook."""
        names = [each for each, its in self._notebook.items() if its is value and self._binding(each, _END) != _START]
        if name is None:
            name = getattr(value, "__name__", "")
            if names and name not in names:
                name = names[0]
        if name in names:
            self._add_name(name, _END)
        elif names and not _literal(value):
            self._add_name(names[0], _END)
            self._write(_END, f"{name} = {names[0]}")
        else:
            self._add_value(name, value, _START)
        self._given.add(name)

    def text(self) -> str:
        """The source, with the imports at the top."""
        parts = [part for _, part in sorted(dict.fromkeys(self._parts), key=lambda each: each[0])]
        if missing := self._undefined.difference(*map(_declared_global, parts)):
            raise BadInput(f"your code uses `{min(missing)}`, which is not defined", "Run the cell that defines it.")
        bindings: Counter[str] = Counter()
        for names in {part.code: part.defines for part in parts}.values():
            bindings.update(names)
        imports = {part.code for part in parts if part.is_import and all(bindings[name] == 1 for name in part.defines)}
        future = {past.statement.code for past in self._past if past.statement.code.startswith("from __future__ ")}
        head = sorted(future) + sorted(imports, key=lambda line: (line.startswith("from"), line))
        return "\n\n\n".join(["\n".join(head), *(part.code for part in parts if part.code not in imports)]) + "\n"

    def _binding(self, name: str, before: int) -> int:
        """The place of the last statement that has bound the name, or `_START`."""
        places = [place for place, past in enumerate(self._past[:before]) if name in past.statement.defines]
        if not places or self._past[places[-1]].statement.code.startswith("del "):
            return _START
        return places[-1]

    def _add_name(self, name: str, when: int) -> None:
        """Add what a name of the notebook has meant at the place ``when``."""
        if name in self._given or name in _OF_EVERY_MODULE or (name, when) in self._visited:
            return
        self._visited.add((name, when))
        place = self._binding(name, when)
        is_current = name in self._notebook and place == self._binding(name, _END)
        value = self._notebook.get(name)
        if name == "get_ipython" or (is_current and isinstance(value, _LIVE) and not _import_of(name, value)):
            raise _only_here(name)
        if is_current:
            self._claim(name, value)
        if is_current and (place == _START or self._past[place].is_opaque or _literal(value)):
            self._add_value(name, value, place)
        elif place == _START:
            if when == _END:
                self._add_builtin(name)
        elif self._past[place].model is not None:
            self._add_value(name, self._past[place].model, place)
        elif self._past[place].is_opaque:
            raise _only_here(name)
        elif self._past[place].statement.is_import:
            self._add_imports(name, place)
        else:
            for later in range(place, min(when, len(self._past))):
                if later == place or self._changes(later, name):
                    self._add_statement(later, when)

    def _changes(self, place: int, name: str) -> bool:
        """Whether a statement may change the named object, directly or as a decorator that registers a function."""
        statement = self._past[place].statement
        if not statement.code.startswith("@"):
            return name in statement.changes
        decorators = {self._binding(each, place) for each in statement.uses_at_once} - {_START}
        return f"@{name}." in statement.code or any(name in self._past[each].statement.uses for each in decorators)

    def _add_imports(self, name: str, place: int) -> None:
        """Add the import at ``place``, and earlier imports of the name's submodules."""
        for earlier, past in enumerate(self._past[: place + 1]):
            if past.statement.is_import and name in past.statement.defines:
                narrow = narrow_import(past.statement, set(past.statement.defines - {name}))
                if earlier == place or narrow.code.removeprefix("lazy ").startswith(f"import {name}."):
                    self._parts.append((earlier, narrow))

    def _add_statement(self, place: int, when: int) -> None:
        statement = self._past[place].statement
        self._parts.append((place, statement))
        needed_at_once = statement.uses | statement.uses_at_once
        if statement.is_cheap:
            needed_at_once = statement.uses_at_once | (statement.uses - statement.uses_later)  # with annotations
        elif statement.code.startswith(("if ", "try:")):  # it may have left a name as it was
            needed_at_once |= statement.defines
        for name in sorted(needed_at_once):
            self._add_name(name, place)
        for name in sorted(statement.uses_later):  # a function looks these up whenever it is called
            self._add_name(name, when)
            self._add_name(name, _END)
        for name in sorted(statement.uses - statement.uses_later - statement.uses_at_once):  # only in annotations
            if self._binding(name, place) == _START != self._binding(name, _END):  # it is defined further down
                self._add_name(name, _END)

    def _add_builtin(self, name: str) -> None:
        if name == "display":
            self._write(_START, "from IPython.display import display")
        elif not hasattr(builtins, name):
            self._undefined.add(name)

    def _add_value(self, name: str, value: object, place: int) -> None:
        if not name.isidentifier():
            raise BadInput(f"{value!r} has no name", "Define it with def.")
        if literal := _literal(value):
            self._write(place, f"{name} = {literal}")
        elif callable(value) and getattr(value, "__module__", None) == "__main__":
            self._add_function(name, inspect.unwrap(value), place)
        elif line := _import_of(name, value):
            self._write(place, line)
        else:
            raise _only_here(name)

    def _add_function(self, name: str, function: object, place: int) -> None:
        if not isinstance(function, FunctionType) or function.__closure__:
            raise _only_here(name)
        try:
            [definition] = statements_of(dedent(inspect.getsource(function)))
        except (OSError, ValueError) as error:
            raise BadInput(f"the source of `{name}` is unknown", "Define it in a cell, and run that cell.") from error
        resolve_imports(function)
        names = function.__globals__
        for used in sorted(definition.uses - definition.defines - self._given):
            if names is self._notebook:
                self._add_name(used, _END)
            elif used not in names:
                self._add_builtin(used)
            elif self._claim(used, names[used]):
                self._add_value(used, names[used], place)
        self._parts.append((place, definition))
        if name not in definition.defines:
            self._write(place, f"{name} = {function.__name__}")

    def _claim(self, name: str, value: object) -> bool:
        """Reserve the name for this value, and return whether it is new. A model solution has names of its own."""
        is_new = name not in self._values
        if self._values.setdefault(name, value) is not value:
            raise BadInput(f"`{name}` means different things in two of the functions", "Rename yours.")
        return is_new

    def _write(self, place: int, code: str) -> None:
        [statement] = statements_of(code)
        self._parts.append((place, replace(statement, code=code)))  # IPython would strip prompts within a string


def try_import(text: str) -> None:
    """Import a module with this text in a new Python. Raises `BadInput` if that fails."""
    search_path = [str(Path(each).absolute()) for each in sys.path]
    with TemporaryDirectory() as folder:
        Path(folder, "taken_home.py").write_text(text, encoding="utf-8")
        command = [sys.executable, "-c", f"import sys; sys.path[:] = {[folder, *search_path]}; import taken_home"]
        remedy = "Keep your functions and their constants apart from your experiments."
        try:
            processes.run(command, _IMPORT_SECONDS, None, cwd=folder).check_returncode()
        except subprocess.TimeoutExpired as error:
            raise BadInput(f"importing your code takes more than {_IMPORT_SECONDS} s", remedy) from error
        except subprocess.CalledProcessError as error:
            reason = error.stderr.strip().rpartition("\n")[2]
            raise BadInput(f"your code fails outside this notebook ({reason})", remedy) from error


def _declared_global(statement: CellStatement) -> set[str]:
    """The names that the statement's functions may define when they are called."""
    return {name for node in ast.walk(ast.parse(statement.code)) if isinstance(node, ast.Global) for name in node.names}


def _only_here(name: str) -> BadInput:
    thing = "a line with % or !" if name == "get_ipython" else f"`{name}`"
    what = f"your code depends on {thing}, which works only in this notebook"
    return BadInput(what, "Let your functions use only their arguments, imports, constants and other functions.")


def _literal(value: object) -> str | None:
    """The source of plain data, or None for any other value."""
    if type(value) is float and not math.isfinite(value):
        return f'float("{value}")'
    if type(value) is str and "\n" in value and not set(value) & set('"\\\r\0'):
        return f'"""{value}"""'
    if type(value) is set and value and (items := _literal(sorted(value, key=repr))):
        return f"set({items})"  # sorted, so that each run saves the same text
    if type(value) in (str, bytes, int, float, bool, type(None), tuple, list, dict):
        with suppress(ValueError, SyntaxError):
            if ast.literal_eval(repr(value)) == value:
                return repr(value)
    return None


def _import_of(name: str, value: object) -> str | None:
    """An import of the value as ``name`` from a public module. Its own module may be private, like that of md5."""
    if isinstance(value, ModuleType):
        return f"import {_with_alias(value.__name__, name)}"
    own_name = getattr(value, "__name__", name)
    is_ours = (getattr(value, "__module__", None) or "").startswith("pghc.")
    if is_ours and getattr(pghc, own_name, None) is value:  # its own module may move
        return f"from pghc import {_with_alias(own_name, name)}"
    for module in [getattr(value, "__module__", None) or "_", *sorted(sys.modules, key=len)]:
        if not module.startswith("_") and "._" not in module:
            for original in (name, own_name):
                if getattr(sys.modules.get(module), "__dict__", {}).get(original) is value:
                    return f"from {module} import {_with_alias(original, name)}"
    return None


def _with_alias(original: str, name: str) -> str:
    return name if original == name else f"{original} as {name}"
