"""Makes the teacher's version of a lesson, from which nbgrader makes the students' version.

The tags ``exercise-NAME`` and ``check-NAME`` give nbgrader's metadata. The solutions go between nbgrader's markers,
which keeps them out of the release.
"""

import ast
import json
import re
import warnings
from collections.abc import Collection
from copy import deepcopy
from pathlib import Path

import nbformat
from nbformat import NotebookNode
from nbformat.warnings import DuplicateCellId

from pghc.course.copies.lesson_files import fold, lesson_number, nbgrader_metadata, numbered_items, with_answer_cells
from pghc.course.copies.notebook_files import damaged, out_of_memory, read_json
from pghc.course.marking.mentions import mentioned_files
from pghc.errors import BadInput

_TAG = re.compile(r"(exercise|check)-(.*)")
_NAME = re.compile(r"[A-Za-z0-9_-]+")
_NOT_FOR_STUDENTS = re.compile(r"(^|/)(solutions[/.]|answers\.md$)|\.ipynb$", re.IGNORECASE)
_SOLUTION = re.compile(r"^[^\n]*BEGIN SOLUTION.*?END SOLUTION[^\n]*", re.MULTILINE | re.DOTALL)


def files_of_assignment(lesson: Path, solutions: Path) -> dict[str, bytes]:
    """By name, the teacher's notebook and the files of its folder that it mentions. Raises `BadInput`."""
    if not _NAME.fullmatch(lesson.stem):
        raise BadInput(f"{lesson}: nbgrader cannot use this name", "Use only letters, digits and hyphens.")
    notebook = read_notebook(lesson)
    candidates = {name for name in files_below(lesson.parent) if not _NOT_FOR_STUDENTS.search(name)}
    files = mentioned_files("\n".join(cell.source for cell in notebook.cells), lesson.parent, candidates)
    _mark_exercises(notebook, lesson, solutions)
    cells = []
    for place, cell in enumerate(notebook.cells, 1):
        if cell.cell_type == "markdown":
            cell.source = _relink(re.sub(r"Compare your answers with .*answers\.md.*", "", cell.source), files)
            fold(cell)
        parts = [nbformat.from_dict(part) for part in with_answer_cells(cell, lesson_number(lesson.stem))]
        if len(parts) > 1:
            _add_model_answers(parts, f"{lesson}, cell {place}", lesson_number(lesson.stem), solutions / "answers.md")
        cells += parts
    notebook.cells = cells
    return files | {lesson.name: nbformat.writes(notebook).encode()}


def read_notebook(file: Path) -> NotebookNode:
    """The notebook in today's format. Raises `BadInput`."""
    content = read_json(file)
    try:
        with warnings.catch_warnings(action="ignore", category=DuplicateCellId):  # nbformat repairs each of them
            notebook: NotebookNode = nbformat.v4.upgrade(nbformat.reads(json.dumps(content), as_version=4))
        if not all(isinstance(cell.cell_type, str) and isinstance(cell.source, str) for cell in notebook.cells):
            raise damaged(file)
    except MemoryError as error:
        raise out_of_memory(file) from error
    except (ValueError, AssertionError, AttributeError, LookupError, TypeError, nbformat.ValidationError) as error:
        raise damaged(file) from error
    return notebook


def without_solutions(teachers: NotebookNode) -> NotebookNode:
    """A copy with only the code that students get."""
    notebook = deepcopy(teachers)
    for cell in notebook.cells:
        cell.source = _SOLUTION.sub("", cell.source)
    return notebook


def files_below(folder: Path) -> dict[str, Path]:
    """By relative name, the files in the folder and its subfolders, without those that tools have left."""
    files = {}
    for file in folder.rglob("*"):
        relative = file.relative_to(folder)
        if file.is_file() and not any(part.startswith((".", "__pycache__")) for part in relative.parts):
            files[relative.as_posix()] = file
    return files


def _mark_exercises(notebook: NotebookNode, lesson: Path, solutions: Path) -> None:
    """Give each tagged exercise and check nbgrader's metadata, and add the model solutions. Raises `BadInput`."""
    number = lesson_number(lesson.stem)
    seen: set[str] = set()
    unchecked = {}  # by name, the place of each exercise whose check has not come yet
    for place, cell in enumerate(notebook.cells, 1):
        for tag in filter(None, map(_TAG.fullmatch, cell.metadata.get("tags", []))):
            kind, name = tag.groups()
            where = f"{lesson}, cell {place} ({tag[0]})"
            if cell.cell_type != "code" or tag[0] in seen or not _NAME.fullmatch(name):
                raise BadInput(
                    f"{where}: this tag is wrong", "Use it on one code cell, with letters, digits and hyphens."
                )
            seen.add(tag[0])
            given = cell.metadata.get("nbgrader", {})
            grade_id = given.get("grade_id", f"{number}-{name}-{kind}")
            if kind == "exercise":
                unchecked[name] = where
                cell.source += _solution_block(solutions / f"{number}-{name}.py", where)
                cell.metadata.nbgrader = nbgrader_metadata(grade_id, is_answer=True)
            elif unchecked.pop(name, None):
                cell.source = _display_result(cell.source, where)
                cell.metadata.nbgrader = nbgrader_metadata(grade_id, is_answer=False, points=given.get("points", 1))
            else:
                raise BadInput(f"{where}: this check has no exercise", f"Tag an earlier cell exercise-{name}.")
    for name, where in unchecked.items():
        raise BadInput(f"{where}: this exercise has no check", f"Tag a later cell check-{name}.")


def _solution_block(file: Path, where: str) -> str:
    """The model solution in ``file``, between nbgrader's solution markers. Raises `BadInput` if it is missing."""
    if not file.is_file():
        raise BadInput(f"{where}: this exercise has no model solution", f"Write one into {file}.")
    return f"\n\n### BEGIN SOLUTION\n{file.read_text('utf-8-sig').rstrip()}\n### END SOLUTION"


def _display_result(code: str, where: str) -> str:
    """The code, with `display` around its last expression. nbgrader would read the cell's value as partial credit."""
    try:
        statements = ast.parse(code).body
    except SyntaxError as error:
        raise BadInput(f"{where}: line {error.lineno} is not Python ({error.msg})", "Correct that line.") from error
    except (RecursionError, MemoryError) as error:  # the parser raises either for deep code
        raise BadInput(f"{where}: this check is nested too deeply for Python", "Simplify it.") from error
    if not statements:
        raise BadInput(f"{where}: this check is empty, so every answer would pass", "Call the check in it.")
    last = ast.get_source_segment(code, statements[-1]) or ""
    if not isinstance(statements[-1], ast.Expr) or last.startswith(("display(", "print(")):
        return code
    lines = code.splitlines(keepends=True)
    first_line = statements[-1].lineno - 1
    return "".join(lines[:first_line]) + "".join(lines[first_line:]).replace(last, f"display({last})", 1)


def _add_model_answers(cells: list[NotebookNode], where: str, number: str, file: Path) -> None:
    """Fill the answer cells with the lesson's model answers from ``file``.

    A lesson needs no model answers. If it has some, it needs one for each question.
    """
    text = file.read_text("utf-8-sig") if file.is_file() else ""
    section = re.search(rf"^## {re.escape(number)}\b.*?(?=^## |\Z)", text, re.MULTILINE | re.DOTALL)
    if not section:
        return
    answers = numbered_items(section[0])
    answer_cells = [cell for cell in cells[1:] if "nbgrader" in cell.metadata]
    if len(answers) != len(answer_cells):
        what = f"{where}: there are {len(answer_cells)} questions, but {len(answers)} model answers"
        raise BadInput(what, f"Give each question an answer under “## {number}” in {file}.")
    for cell, answer in zip(answer_cells, answers, strict=True):
        cell.source = answer


def _relink(text: str, files: Collection[str]) -> str:
    """The text with its links to lessons pointing into the folders of their assignments.

    Each assignment has a folder of its own. A link becomes words if its target is not among the ``files``.
    """

    def link(found: re.Match[str]) -> str:
        """The replacement for one Markdown link."""
        target = Path(found["target"])
        if target.as_posix() in files:
            return found[0]
        if target.suffix != ".ipynb":
            return found["label"]
        return f"[{found['label']}](../{target.stem}/{target.name})"

    return re.sub(r"\[(?P<label>[^\[\]]*)\]\((?P<target>[\w./-]+\.(?:ipynb|md|py))(?:#[^()]*)?\)", link, text)
