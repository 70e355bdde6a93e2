"""Selects the statements of a notebook that a check needs. The lesson's experiments are not among them.

One cell often has both a function that an answer may call, and an experiment. So the unit is the statement.
"""

import ast
import builtins
import re
import symtable
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import cast

from IPython.core.inputtransformer2 import TransformerManager

#: A statement that uses one of these is an experiment, unless the check needs a name that it defines.
_OF_EXPERIMENTS = frozenset({"lab", "Lab", "checks", "explore", "predict"})
_DEFINITIONS = (ast.Import, ast.ImportFrom, ast.FunctionDef, ast.AsyncFunctionDef)
#: These magics only run their cell, and would hide its names.
_WRAPPING_MAGIC = re.compile(r"\A\s*%%(time|capture|prun)\b")


@dataclass(frozen=True)
class CellStatement:
    """A statement at the top level of a cell."""

    code: str
    cell: int | None  # its cell's index in the submission. None for a statement of the teacher's notebook
    line: int = 1
    defines: frozenset[str] = frozenset()  # the global names that it binds
    changes: frozenset[str] = frozenset()  # those whose objects it may change
    uses: frozenset[str] = frozenset()  # also within its functions
    uses_at_once: frozenset[str] = frozenset()  # outside its functions, such as a decorator
    uses_later: frozenset[str] = frozenset()  # within its functions and classes
    is_import: bool = False
    is_cheap: bool = False  # it only defines a name
    has_syntax_error: bool = False

    @property
    def is_helper(self) -> bool:
        """Whether it runs without the lab and without a model solution."""
        return "or_model" not in self.uses and (self.is_cheap or not self.uses & _OF_EXPERIMENTS)


def statements_of(source: str, cell: int | None = None) -> list[CellStatement]:
    """The statements of a cell. A cell with a syntax error is one statement, which fails when it runs."""
    try:
        code = TransformerManager().transform_cell(_WRAPPING_MAGIC.sub("#", source))
        lines = code.encode().splitlines(keepends=True)
        return [_statement(lines, node, cell) for node in ast.parse(code).body]
    except SyntaxError, ValueError, RecursionError, MemoryError:  # the parser raises the last two for deep code
        return [CellStatement(source, cell, has_syntax_error=True)]


def needed_for(check: str, statements: Sequence[CellStatement]) -> set[CellStatement]:
    """The statements that define or change a name on which the check depends."""
    names: set[str] = set()
    for statement in statements_of(check):
        names |= statement.uses
    imported: set[str] = set()
    for statement in statements:
        if statement.is_import:
            imported |= statement.defines
    needed: set[CellStatement] = set()
    while found := {each for each in statements if (each.defines | (each.changes - imported)) & names} - needed:
        needed |= found
        for statement in found:
            names |= statement.uses
    return needed


def add_missing_helpers(check: str, above: list[CellStatement], below: list[CellStatement]) -> list[CellStatement]:
    """The statements above the check, and those below it that define a name which the check would otherwise lack.

    If a helper comes after the code that needs it, the statements above the check run a second time.
    """
    known = set(vars(builtins))
    for statement in above:
        known |= statement.defines
    needed = needed_for(check, above + below)
    missing = [each for each in below if each in needed and each.defines - known]
    if not missing and not _uses_a_name_too_early([each for each in above if each in needed]):
        return list(above)
    # A helper may need the code above it, and that code may need the helper
    return above + missing + [each for each in above if not each.has_syntax_error]


def _uses_a_name_too_early(statements: Sequence[CellStatement]) -> bool:
    """Whether a statement fails at its place, because only a later one defines a name that it uses."""
    known = set(vars(builtins))
    too_early: set[str] = set()
    for statement in statements:
        known |= statement.defines
        too_early |= statement.uses_at_once - known
    return bool(too_early & known)


def narrow_import(statement: CellStatement, names: set[str]) -> CellStatement:
    """An import without ``names``, if it also has others. Any other statement is returned as it is."""
    others = statement.defines - names
    if not statement.is_import or not others or others == statement.defines:
        return statement
    node = cast(ast.Import | ast.ImportFrom, ast.parse(statement.code).body[0])
    node.names = [each for each in node.names if (each.asname or each.name.split(".")[0]) in others]
    return replace(statement, code=ast.unparse(node), defines=others)


def select_for(check: str, statements: Sequence[CellStatement], lessons_code: Collection[str]) -> list[CellStatement]:
    """The statements to run before the check: all that it needs, and all others that are not experiments.

    The others run because a dependency can be hidden, for example by a magic such as ``%run``.
    """
    needed = needed_for(check, statements)
    # The lesson's own experiments also reach the lab through its functions, or through a shell command
    of_lessons_experiments = {*_OF_EXPERIMENTS, "get_ipython"}
    for statement in statements:
        if statement.uses & of_lessons_experiments:
            of_lessons_experiments |= statement.defines
    selected = []
    for statement in statements:
        of_experiments = of_lessons_experiments if statement.code in lessons_code else _OF_EXPERIMENTS
        if statement in needed or statement.is_cheap or not statement.uses & of_experiments:
            selected.append(statement)
    return selected


def _code_of(node: ast.stmt, lines: list[bytes]) -> str:
    """The statement's text. `ast.get_source_segment` would split the whole cell again for each statement."""
    own = lines[node.lineno - 1 : node.end_lineno]
    own[-1] = own[-1][: node.end_col_offset]
    own[0] = own[0][node.col_offset :]
    return b"".join(own).decode()


def _statement(lines: list[bytes], node: ast.stmt, cell: int | None) -> CellStatement:
    decorators = [f"@{ast.unparse(each)}\n" for each in getattr(node, "decorator_list", [])]
    code = "".join(decorators) + _code_of(node, lines)
    table = symtable.symtable(code, "<cell>", "exec")
    defines = frozenset(each.get_name() for each in table.get_symbols() if each.is_assigned() or each.is_imported())
    uses = frozenset(_global_names(table))
    uses_at_once = frozenset(each.get_name() for each in table.get_symbols() if each.is_referenced())
    if isinstance(node, ast.AugAssign):  # symtable counts `x += 1` only as an assignment
        uses_at_once |= defines
    is_definition = isinstance(node, _DEFINITIONS)
    has_no_effect = is_definition or isinstance(node, ast.ClassDef) or bool(uses & _OF_EXPERIMENTS)
    return CellStatement(
        code,
        cell,
        node.lineno - len(decorators),
        defines,
        changes=frozenset() if has_no_effect else frozenset(_changed_names(node)),
        uses=uses,
        uses_at_once=uses_at_once,
        uses_later=frozenset(_names_in_bodies(table)),
        is_import=isinstance(node, ast.Import | ast.ImportFrom),
        is_cheap=is_definition or (isinstance(node, ast.Assign) and not uses),
    )


def _global_names(table: symtable.SymbolTable) -> Iterator[str]:
    yield from _read_in(table)
    for inner in table.get_children():
        yield from _global_names(inner)


def _names_in_bodies(table: symtable.SymbolTable) -> Iterator[str]:
    """The global names in its functions and classes. Annotations have a scope of their own, which no call runs."""
    for inner in table.get_children():
        if inner.get_name() != "__annotate__":
            yield from _read_in(inner)
            yield from _names_in_bodies(inner)


def _read_in(scope: symtable.SymbolTable) -> list[str]:
    return [symbol.get_name() for symbol in scope.get_symbols() if symbol.is_referenced() and symbol.is_global()]


def _changed_names(statement: ast.stmt) -> Iterator[str]:
    """The names in ``name[key] = ...``, ``name.field = ...``, and ``name.method(...)`` as a statement."""
    for node in ast.walk(statement):
        target: ast.expr | None = None
        if isinstance(node, ast.Subscript | ast.Attribute) and not isinstance(node.ctx, ast.Load):
            target = node.value
        elif (
            isinstance(node, ast.Expr)
            and isinstance(node.value, ast.Call)
            and isinstance(node.value.func, ast.Attribute)
        ):
            target = node.value.func.value
        while isinstance(target, ast.Subscript | ast.Attribute):
            target = target.value
        if isinstance(target, ast.Name):
            yield target.id
