"""Repairs the metadata of a submission before nbgrader reads it. The configuration of `make course` names this step.

Students copy, paste and convert cells. nbgrader then blames an old format, and stops grading the whole class.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import nbformat
from nbconvert.preprocessors import Preprocessor
from nbformat import NotebookNode
from traitlets import Bool


class RestoreMetadata(Preprocessor):
    """Gives each graded cell the metadata of the teacher's version, and makes all other cells ordinary ones.

    Of a cell and its copies, the last one is graded, because its definitions are the ones that count when it runs.
    """

    enabled = Bool(True)

    def preprocess(self, nb: NotebookNode, resources: dict[str, Any]) -> tuple[NotebookNode, dict[str, Any]]:
        submission = resources["nbgrader"]
        originals = self._graded_cells(submission["assignment"], submission["notebook"])
        missing = dict(originals)

        def warn(what: str) -> None:
            self.log.warning("%s of student '%s': %s", submission["notebook"], submission["student"], what)

        unnamed = {}
        for cell in reversed(nb.cells):
            marks = cell.metadata.pop("nbgrader", None)
            grade_id = marks.get("grade_id") if isinstance(marks, dict) else None
            if not isinstance(grade_id, str):
                unnamed[cell.get("id")] = cell
            elif grade_id in missing:
                cell.metadata.nbgrader = missing.pop(grade_id).metadata.nbgrader
            elif grade_id in originals:
                warn(f"the cell {grade_id} was copied. Only the last copy is graded.")
            else:
                warn(f"the cell {grade_id} belongs to another notebook. It is not graded.")
        # A cell's own id is the weaker sign, because another version of the lesson may give it to another cell
        for grade_id, original in missing.items():
            cell = unnamed.get(original.id)
            if cell and cell.cell_type == original.cell_type:
                cell.metadata.nbgrader = original.metadata.nbgrader
                warn(f"the cell {grade_id} has lost its metadata. The cell with its id is graded.")
            else:
                warn(f"the cell {grade_id} is missing. Look at this submission yourself.")
        return nb, resources

    def _graded_cells(self, assignment: str, notebook: str) -> dict[str, NotebookNode]:
        """The teacher's cells that nbgrader knows, by their grade_id. nbgrader runs in the course's directory."""
        source = self.config.CourseDirectory.get("source_directory", "source")
        cells = nbformat.read(Path(source, assignment, f"{notebook}.ipynb"), as_version=4).cells
        graded = {}
        for cell in cells:
            if grade_id := cell.metadata.get("nbgrader", {}).get("grade_id"):
                graded[grade_id] = cell
        return graded
