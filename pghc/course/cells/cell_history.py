"""Remembers the cells that a notebook has run since it imported this module: their statements, and what they defined.

A kernel sees a cell only when it runs. So an edit that has not been run is not noticed.
"""

import re
import sys
import traceback
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from pghc.course.cells.statements import CellStatement, statements_of
from pghc.lab.notebook.shell import current_shell

_OR_MODEL = re.compile(r"(?P<name>\w+) *= *(pghc\.)?or_model\(\s*(?P<answer>\w+),\s*['\"](?P<exercise>[^'\"]+)")
#: A line that defines a name. A cell with a syntax error cannot be parsed. `x = or_model(x)` defines nothing.
_DEFINITION = re.compile(r"^(?:def|class) +(\w+)|^(\w+) *(?::[^=\n]+)?=(?!=)(?! *\w+\(\2\b)", re.MULTILINE)
#: Such a cell defines nothing, also inside another magic.
_WRITES_FILE = re.compile(r"\s*(%%.*\n\s*)*%%writefile")


class PastStatement(NamedTuple):
    """A statement that has run. ``model``: the model solution that it has assigned, if any."""

    statement: CellStatement
    model: object = None
    is_opaque: bool = False  # a file cannot repeat it, as with %run or an experiment


class DefinitionOrigin(NamedTuple):
    """The cell and the text that have defined a value.

    It keeps ``value`` alive, so that no other object gets its id. ``cell``: None if the client sends no ids.
    """

    value: object
    name: str
    cell: str | None
    text: str


@dataclass
class _CellRun:
    text: str = ""
    before: dict[str, object] = field(default_factory=dict)  # the notebook's values, kept only while the cell runs
    rebound: frozenset[str] | None = None  # None while the cell runs
    has_succeeded: bool = False
    last_line: int = sys.maxsize  # where an error has ended the cell
    models: dict[str, object] = field(default_factory=dict)  # by exercise

    def rebound_so_far(self) -> frozenset[str]:
        if self.rebound is not None:
            return self.rebound
        now = current_shell().user_ns.copy()
        return frozenset(name for name in now if name not in self.before or self.before[name] is not now[name])


_runs = [_CellRun()]  # the cell that imports this module has begun already
#: By the id of each cell, the text with which it ran last.
_texts: dict[str | None, str] = {}
#: By the id of their value.
_origins: dict[int, DefinitionOrigin] = {}
#: The ids of the values that a failed cell was about to replace.
_not_replaced: set[int] = set()


def note_model(exercise: str, model: object) -> None:
    """Record that `or_model` has given the running cell a model solution."""
    _runs[-1].models[exercise] = model


def origin_of(value: object) -> DefinitionOrigin | None:
    return _origins.get(id(value))


def is_outdated(origin: DefinitionOrigin) -> bool:
    """Whether the cell has since run with another text, or a failed cell was about to replace the value."""
    return _texts.get(origin.cell, origin.text) != origin.text or id(origin.value) in _not_replaced


def past_statements() -> Iterator[PastStatement]:
    """All statements so far, including those of the running cell. There are none outside a notebook."""
    if current_shell():
        for run in _runs:
            yield from _statements_in(run)


def _statements_in(run: _CellRun) -> Iterator[PastStatement]:
    statements = [each for each in statements_of(run.text) if each.line <= run.last_line]
    rebound = run.rebound_so_far()
    while statements and not run.has_succeeded and not statements[-1].defines & rebound:
        statements.pop()  # nothing shows that the cell has come this far
    unexplained = rebound.difference(*(each.defines for each in statements))
    for each in statements:
        if call := _OR_MODEL.match(each.code):
            model = run.models.get(call["exercise"])
            if model is not None or call["name"] != call["answer"]:
                [assignment] = statements_of(f"{call['name']} = {call['answer']}")
                yield PastStatement(assignment, model)
        elif _is_opaque(each):
            yield PastStatement(replace(each, defines=each.defines | unexplained), is_opaque=True)
        else:
            yield PastStatement(each)


def _is_opaque(statement: CellStatement) -> bool:
    if statement.is_import:
        return not statement.defines  # import *
    return statement.code.startswith("if __name__") or bool(statement.uses_at_once & {"get_ipython", "exec", "lab"})


def _begin_cell(cell: Any) -> None:
    if _runs[-1].rebound is None:  # a magic such as %%capture runs its body as a cell
        _runs.pop()
    _runs.append(_CellRun(cell.raw_cell, current_shell().user_ns.copy()))
    if cell.cell_id:
        _texts[cell.cell_id] = cell.raw_cell


def _end_cell(result: Any) -> None:
    run = _runs[-1]
    if result is not None:  # an interrupted cell may have no result
        _note_origins(result, run.before)
    if run.rebound is None:
        run.rebound = run.rebound_so_far()
        run.before.clear()
        if result is not None:
            run.text, run.has_succeeded = result.info.raw_cell, result.success
            for frame, line in traceback.walk_tb(getattr(result.error_in_exec, "__traceback__", None)):
                if frame.f_globals is current_shell().user_ns and not run.text.lstrip().startswith("%%"):
                    run.last_line = line
                    break


def _note_origins(result: Any, before: dict[str, object]) -> None:
    """Record which values the cell has defined, also if it has failed."""
    text = result.info.raw_cell
    if _WRITES_FILE.match(text):
        return
    values = current_shell().user_ns
    older = set(map(id, before.values()))
    for defined, assigned in _DEFINITION.findall(text):
        name = defined or assigned
        value = values.get(name)
        is_notebooks_code = callable(value) and getattr(value, "__module__", None) == "__main__"
        if not (is_notebooks_code or isinstance(value, str | list | tuple | set)):
            continue
        origin = origin_of(value)
        if id(value) not in older:
            _origins[id(value)] = DefinitionOrigin(value, name, result.info.cell_id, text)
        elif origin and origin.name == name and result.success and not is_notebooks_code:  # an equal constant
            _origins[id(value)] = DefinitionOrigin(value, name, result.info.cell_id, text)
            _not_replaced.discard(id(value))
        elif origin and origin.name == name and origin.text != text:
            _not_replaced.add(id(value))


# The first cell of each lesson imports this module, so it sees all cells with answers
if shell := current_shell():
    shell.events.register("pre_run_cell", _begin_cell)
    shell.events.register("post_run_cell", _end_cell)
