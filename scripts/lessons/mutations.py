"""Makes the mutants of a model solution: copies with one small change in the Python or in its SQL."""

import ast
import copy
import difflib
import re
from collections.abc import Iterator
from typing import NamedTuple

from lessons.sql_mutations import is_sql, sql_mutants

OTHER_COMPARISONS: dict[type[ast.cmpop], list[type[ast.cmpop]]] = {
    ast.Lt: [ast.LtE, ast.Gt],
    ast.LtE: [ast.Lt, ast.Eq],
    ast.Gt: [ast.GtE, ast.Lt],
    ast.GtE: [ast.Gt, ast.Eq],
    ast.Eq: [ast.NotEq, ast.LtE, ast.GtE],
    ast.NotEq: [ast.Eq, ast.Lt, ast.Gt],
    ast.Is: [ast.IsNot],
    ast.IsNot: [ast.Is],
    ast.In: [ast.NotIn],
    ast.NotIn: [ast.In],
}
OTHER_OPERATORS: dict[type[ast.operator], type[ast.operator]] = {
    ast.Add: ast.Sub,
    ast.Sub: ast.Add,
    ast.Mult: ast.Add,
    ast.Div: ast.FloorDiv,
    ast.BitOr: ast.BitAnd,
}
OTHER_FUNCTIONS = {"min": "max", "max": "min", "any": "all", "all": "any", "sorted": "list", "reversed": "list"}
DEFINITIONS = (ast.Import, ast.ImportFrom, ast.FunctionDef, ast.ClassDef)


class Mutant(NamedTuple):
    """``change`` names the mutant: its removed and added lines, as in a diff."""

    code: str
    change: str


def mutants_of(solution: str) -> list[Mutant]:
    """All mutants that compile, each once."""
    tree = _tidied(ast.parse(solution))
    original = ast.unparse(tree)
    found: dict[str, Mutant] = {}
    for node in ast.walk(tree):
        for replacement in _replacements(node):
            # The memo makes deepcopy put the replacement in the node's place
            code = ast.unparse(copy.deepcopy(tree, memo={id(node): replacement}))
            if code != original and _compiles(code):
                found.setdefault(code, Mutant(code, _difference(original, code)))
    return list(found.values())


def _tidied(tree: ast.Module) -> ast.Module:
    """The tree without docstrings, and with each SQL text on one line."""
    for node in ast.walk(tree):
        if isinstance(node, ast.FunctionDef | ast.ClassDef) and ast.get_docstring(node):
            node.body = node.body[1:]
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and is_sql(node.value):
            node.value = re.sub(r"\s+", " ", node.value).strip()
    return tree


def _replacements(node: ast.AST) -> Iterator[ast.AST]:
    if isinstance(node, ast.expr):
        yield from _other_expressions(node)
    if isinstance(node, ast.If | ast.IfExp):
        yield _with(node, test=ast.Constant(value=True))
    if isinstance(node, ast.IfExp):
        yield node.orelse
    if isinstance(node, ast.With) and len(node.items) > 1:
        for items in _each_without_one(node.items):
            yield _with(node, items=items)
    for field in ("body", "orelse"):
        block = getattr(node, field, None)
        if isinstance(block, list) and isinstance(node, ast.stmt | ast.ExceptHandler):
            for other in _other_blocks(block):
                if other or not isinstance(node, ast.FunctionDef):  # an empty function counts as no answer
                    yield _with(node, **{field: other or [ast.Pass()]})


def _other_expressions(node: ast.expr) -> Iterator[ast.AST]:
    match node:
        case ast.Compare(ops=[comparison]):
            for other in OTHER_COMPARISONS[type(comparison)]:
                yield _with(node, ops=[other()])
        case ast.BoolOp(op=operator, values=values):
            yield _with(node, op=ast.Or() if isinstance(operator, ast.And) else ast.And())
            yield from values
        case ast.UnaryOp(operand=operand):
            yield operand
        case ast.BinOp(op=operator) if type(operator) in OTHER_OPERATORS:
            yield _with(node, op=OTHER_OPERATORS[type(operator)]())
        case ast.Name(id=name) if name in OTHER_FUNCTIONS:
            yield _with(node, id=OTHER_FUNCTIONS[name])
        case ast.Call(keywords=keywords):
            for fewer in _each_without_one(keywords):
                yield _with(node, keywords=fewer)
        case ast.List(elts=elements) if all(isinstance(each, ast.Constant) for each in elements):
            for shorter in _each_without_one(elements):
                yield _with(node, elts=shorter)
        case ast.Constant(value=value):
            for other_value in _other_values(value):
                yield ast.Constant(value=other_value)


def _other_values(value: object) -> list[bool | int | str]:
    if isinstance(value, bool):
        return [not value]
    if isinstance(value, int):
        return [value + 1, value - 1]
    if value == "":
        return ["x"]
    if isinstance(value, str) and is_sql(value):
        return list(sql_mutants(value))
    return []


def _other_blocks(block: list[ast.stmt]) -> Iterator[list[ast.stmt]]:
    """The block with a statement dropped, a `with` removed around its body, or two neighbours swapped."""
    for place, statement in enumerate(block):
        before, after = block[:place], block[place + 1 :]
        if isinstance(statement, DEFINITIONS):
            continue
        yield before + after
        if isinstance(statement, ast.With):
            yield before + statement.body + after
        if after and _can_matter_in_order(statement) and _can_matter_in_order(after[0]):
            yield [*before, after[0], statement, *after[1:]]


def _can_matter_in_order(statement: ast.stmt) -> bool:
    """Moving a definition or a simple assignment changes nothing, or only causes a NameError."""
    if isinstance(statement, ast.Assign):
        return any(_is_method_call(node) for node in ast.walk(statement))
    return not isinstance(statement, DEFINITIONS)


def _is_method_call(node: ast.AST) -> bool:
    return isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute)


def _each_without_one[T](items: list[T]) -> Iterator[list[T]]:
    for place in range(len(items)):
        yield items[:place] + items[place + 1 :]


def _with(node: ast.AST, **fields: object) -> ast.AST:
    """A copy of the node with other fields."""
    changed = copy.copy(node)
    vars(changed).update(fields)
    return changed


def _compiles(code: str) -> bool:
    try:
        compile(code, "<mutant>", "exec")
    except SyntaxError:
        return False
    return True


def _difference(original: str, code: str) -> str:
    lines = difflib.unified_diff(original.splitlines(), code.splitlines(), n=0, lineterm="")
    changed = [line for line in list(lines)[2:] if not line.startswith("@@")]
    return "\n".join(f"{line[0]} {line[1:].strip()}" for line in changed)
