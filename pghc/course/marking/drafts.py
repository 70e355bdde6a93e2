"""Finds the other drafts of an answer in a notebook.

A student runs cells in any order, and keeps old attempts. So the draft that was green need not be the last one above
its check.
"""

from collections.abc import Collection, Sequence
from itertools import groupby

from pghc.course.cells.statements import CellStatement, needed_for

#: Counted in cells. Each costs one or two more runs of the check.
MOST_OTHER_DRAFTS = 5


def other_drafts(
    check: str, tried: Sequence[CellStatement], written: Sequence[CellStatement], lessons_code: Collection[str]
) -> list[list[CellStatement]]:
    """For each other draft, the statements that restore it when they run after ``tried``. The lowest draft is first.

    ``written`` is the student's own code. A draft is one of its cells, either alone or after all cells above it.
    """
    needed = needed_for(check, [*tried, *written])
    needed |= {each for each in written if each.code.endswith("import *")}
    relevant = [each for each in written if each in needed]
    before = [each for each in tried if each in needed and each.cell is not None and each.code not in lessons_code]
    known = [_code_in_effect(before)]
    by_cell: dict[int | None, list[list[CellStatement]]] = {}
    from_the_top: list[CellStatement] = []
    for index, statements in groupby(relevant, key=lambda each: each.cell):
        cell = list(statements)
        from_the_top = from_the_top + cell
        for draft in (from_the_top, cell):
            in_effect = _code_in_effect(before + draft)
            if in_effect not in known:
                known.append(in_effect)
                by_cell.setdefault(index, []).append(draft)
    drafts = []
    for of_cell in list(by_cell.values())[-MOST_OTHER_DRAFTS:]:
        drafts += of_cell
    drafts.reverse()
    return drafts


def _code_in_effect(statements: Sequence[CellStatement]) -> set[str]:
    """The code of the statements, without the definitions that a later one replaces."""
    code = set()
    defined_later: set[str] = set()
    for statement in reversed(statements):
        is_replaced = statement.defines and statement.defines <= defined_later
        if not is_replaced:
            code.add(statement.code)
        defined_later |= statement.defines
    return code
