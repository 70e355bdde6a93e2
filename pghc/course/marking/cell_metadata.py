"""Repairs the metadata of a submission before nbgrader reads it. The configuration of `make course` names this step.

Students copy, paste and convert cells. nbgrader then blames an old format, and stops grading the whole class.
"""

from pathlib import Path
from typing import Any

from nbconvert.preprocessors import Preprocessor
from nbformat import NotebookNode
from nbformat.v4 import new_code_cell, new_markdown_cell
from traitlets import Bool
from traitlets.config import Config

from pghc.course.copies.lesson_files import is_unanswered
from pghc.course.marking.assignments import files_below, read_notebook
from pghc.course.marking.exchange import FILES_OF_SUBMIT


class RestoreMetadata(Preprocessor):
    """Gives each graded cell the metadata of the teacher's version, and makes all other cells ordinary ones.

    Of a cell and its copies, the last one keeps the metadata. The code of the others still counts as a draft.
    """

    enabled = Bool(True)

    def preprocess(self, nb: NotebookNode, resources: dict[str, Any]) -> tuple[NotebookNode, dict[str, Any]]:
        submission = resources["nbgrader"]
        teachers = teachers_notebook(self.config, resources)
        for repair in restore_metadata(nb, teachers):
            self.log.warning("%s of student '%s': %s", submission["notebook"], submission["student"], repair)
        others = other_documents(Path(resources["metadata"]["path"]), _source_folder(self.config, resources))
        _prevent_automatic_zeros(nb, teachers, has_other_documents=bool(others))
        return nb, resources


def restore_metadata(nb: NotebookNode, teachers: NotebookNode) -> list[str]:
    """Do the work of `RestoreMetadata`, and return a sentence about each repair."""
    originals = graded_cells(teachers)
    missing = dict(originals)
    repairs = []
    unnamed = {}
    for cell in reversed(nb.cells):
        marks = cell.metadata.pop("nbgrader", None)
        grade_id = marks.get("grade_id") if isinstance(marks, dict) else None
        if not isinstance(grade_id, str):
            unnamed[cell.get("id")] = cell
        elif grade_id in missing:
            cell.metadata.nbgrader = missing.pop(grade_id).metadata.nbgrader
        elif grade_id in originals:
            repairs.append(f"the cell {grade_id} was copied. The last copy gets the mark.")
        else:
            repairs.append(f"the cell {grade_id} belongs to another notebook. It is not graded.")
    # A cell's own id is the weaker sign, because another version of the lesson may give it to another cell
    for grade_id, original in missing.items():
        cell = unnamed.get(original.id)
        if cell and cell.cell_type == original.cell_type:
            cell.metadata.nbgrader = original.metadata.nbgrader
            repairs.append(f"the cell {grade_id} has lost its metadata. The cell with its id is graded.")
        elif original.cell_type == "code" and not original.metadata.nbgrader.get("solution"):
            _restore_check(nb, grade_id, originals)
            repairs.append(f"the cell {grade_id} is missing, and was put back.")
        else:
            if "points" in original.metadata.nbgrader:
                _restore_box(nb, original, teachers)
            repairs.append(f"the cell {grade_id} is missing. Look at this submission yourself.")
    return repairs


def teachers_notebook(config: Config, resources: dict[str, Any]) -> NotebookNode:
    """The teacher's version of the notebook that is being graded."""
    return read_notebook(_source_folder(config, resources) / f"{resources['nbgrader']['notebook']}.ipynb")


def _source_folder(config: Config, resources: dict[str, Any]) -> Path:
    """nbgrader runs in the course's directory."""
    return Path(config.CourseDirectory.get("source_directory", "source"), resources["nbgrader"]["assignment"])


def other_documents(submitted: Path, given: Path) -> list[str]:
    """The names of the student's own files that may hold a written answer."""
    own = files_below(submitted).keys() - files_below(given).keys() - {*FILES_OF_SUBMIT}
    return sorted(name for name in own if not name.endswith(".py"))


def graded_cells(notebook: NotebookNode) -> dict[str, NotebookNode]:
    """The cells that nbgrader knows, by their grade_id."""
    graded = {}
    for cell in notebook.cells:
        if grade_id := cell.metadata.get("nbgrader", {}).get("grade_id"):
            graded[grade_id] = cell
    return graded


def _restore_check(notebook: NotebookNode, grade_id: str, originals: dict[str, NotebookNode]) -> None:
    """Insert the teacher's check before the next graded cell."""
    order = list(originals)
    present = graded_cells(notebook)
    later = [present[name] for name in order[order.index(grade_id) :] if name in present]
    check = new_code_cell(originals[grade_id].source, metadata=originals[grade_id].metadata)
    notebook.cells.insert(notebook.cells.index(later[0]) if later else len(notebook.cells), check)


def _restore_box(notebook: NotebookNode, original: NotebookNode, teachers: NotebookNode) -> None:
    """Insert an empty answer before the lesson's next cell, and so below any cell that has replaced the given one."""
    places = {cell.source: place for place, cell in enumerate(notebook.cells) if "nbgrader" not in cell.metadata}
    following = teachers.cells[teachers.cells.index(original) + 1 :]
    later = [places[cell.source] for cell in following if cell.source and cell.source in places]
    source = "" if original.metadata.nbgrader.get("solution") else original.source
    box = new_code_cell(source) if original.cell_type == "code" else new_markdown_cell(source)
    box.metadata.nbgrader = original.metadata.nbgrader
    notebook.cells.insert(later[0] if later else len(notebook.cells), box)


def _prevent_automatic_zeros(notebook: NotebookNode, teachers: NotebookNode, *, has_other_documents: bool) -> None:
    """Leave an untouched written answer to the teacher, if the student may have answered in another cell or file.

    nbgrader gives 0 for the released text, but not for an empty cell.
    """
    given = {"", *(cell.source.strip() for cell in teachers.cells)}
    own = {
        place: cell
        for place, cell in enumerate(notebook.cells)
        if "nbgrader" not in cell.metadata and cell.source.strip() not in given
    }
    has_own_text = has_other_documents or any(cell.cell_type != "code" for cell in own.values())
    for place, cell in enumerate(notebook.cells):
        is_written = cell.cell_type == "markdown" and cell.metadata.get("nbgrader", {}).get("solution")
        if is_written and is_unanswered(cell) and (has_own_text or own.keys() & {place - 1, place + 1}):
            cell.source = ""
