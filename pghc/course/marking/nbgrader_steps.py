"""The steps of `nbgrader autograde` and `nbgrader export` that the course's configuration replaces."""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from nbformat import NotebookNode
from nbgrader.api import Gradebook, SubmittedAssignment
from nbgrader.plugins import ExportPlugin
from nbgrader.preprocessors import Execute, SaveAutoGrades
from traitlets import Bool, Unicode

from pghc.course.copies.lesson_files import is_unanswered
from pghc.course.marking.assignments import read_notebook
from pghc.course.marking.attempts import NotMarked
from pghc.course.marking.cell_metadata import teachers_notebook
from pghc.course.marking.container import run_checks_in
from pghc.course.marking.course_folder import MARKED
from pghc.course.marking.harmless_names import as_csv
from pghc.course.marking.submissions import known_uploads
from pghc.course.marking.verdicts import is_check, run_checks

#: In place of a timeout that the teacher has turned off
_LONGEST_CHECK_SECONDS = 3600
_AWAIT_TEACHER = (
    "%s: mark the written answers of %s in `make formgrader`. "
    "Until then, these students have no row in grades.csv and get no feedback."
)
_COLUMNS = (
    *("assignment", "duedate", "timestamp", "student_id", "last_name", "first_name", "email"),
    *("raw_score", "late_submission_penalty", "score", "max_score", "website_number"),
)


class RunChecks(Execute):  # type: ignore[misc]  # nbgrader has no types
    """Runs only the checks of a lesson. nbgrader then gives the points, or names the student if this step fails."""

    image = Unicode(help="Run each submission in a container of this image.").tag(config=True)
    trusted = Bool(help="Run each submission in a plain process, with a cluster of its own.").tag(config=True)

    def preprocess(self, nb: NotebookNode, resources: dict[str, Any]) -> tuple[NotebookNode, dict[str, Any]]:
        teachers = teachers_notebook(self.config, resources)
        is_own_job = bool(self.image) or self.trusted  # as under `make mark`
        if not is_own_job and not _is_lesson(teachers):
            super().preprocess(nb, resources)
            return nb, resources
        seconds = self.timeout if self.timeout and self.timeout > 0 else _LONGEST_CHECK_SECONDS
        job = nb, teachers, Path(resources["metadata"]["path"]), seconds
        try:
            outputs = run_checks_in(self.image or None, *job) if is_own_job else run_checks(*job)
        except NotMarked as error:
            student = resources["nbgrader"]["student"]
            self.log.error("%s is not marked, because %s. Repair that, and mark again.", student, error)  # noqa: TRY400
            raise
        for index, cell in enumerate(nb.cells):
            if cell.cell_type == "code":
                cell.outputs = outputs.get(index, [])
        return nb, resources


def _is_lesson(notebook: NotebookNode) -> bool:
    """Whether all its checks have a lesson's tags. The tests of another assignment may need the whole notebook."""
    for cell in filter(is_check, notebook.cells):
        if not any(tag.startswith(("check-", "stage-")) for tag in cell.metadata.get("tags", [])):
            return False
    return any(map(is_check, notebook.cells))


class SaveMarks(SaveAutoGrades):  # type: ignore[misc]  # nbgrader has no types
    """Lets a manual mark stand while its answer stays the same. nbgrader would ask for each one again."""

    earlier = Unicode(help="A folder with the student's notebooks as they were last marked.").tag(config=True)

    def preprocess(self, nb: NotebookNode, resources: dict[str, Any]) -> tuple[NotebookNode, dict[str, Any]]:
        names = [resources["nbgrader"][part] for part in ("notebook", "assignment", "student")]
        file = Path(self.earlier, f"{names[0]}.ipynb")
        before = _marked_work(read_notebook(file)) if self.earlier and file.exists() else {}
        unchanged = {name for name, work in _marked_work(nb).items() if before.get(name) == work}
        with Gradebook(resources["nbgrader"]["db_url"]) as gradebook:
            grades = gradebook.find_submission_notebook(*names).grades
            settled = [grade.name for grade in grades if grade.name in unchanged and not grade.needs_manual_grade]
        super().preprocess(nb, resources)
        with Gradebook(resources["nbgrader"]["db_url"]) as gradebook:
            for name in settled:
                grade = gradebook.find_grade(name, *names)
                if grade.manual_score is not None:
                    grade.needs_manual_grade = False
            gradebook.db.commit()
        return nb, resources


def _marked_work(notebook: NotebookNode) -> dict[str, object]:
    """By graded cell, what a manual mark is for: the points that it can earn, and the student's work.

    A written answer may continue in the cells around it. One that is not in its own cell may be in any other.
    """
    everything = [(cell.source, cell.get("attachments")) for cell in notebook.cells]
    code = [cell.source for cell in notebook.cells if cell.cell_type == "code"]
    places = [place for place, cell in enumerate(notebook.cells) if cell.metadata.get("nbgrader", {}).get("grade_id")]
    work: dict[str, object] = {}
    for above, place, below in zip([-1, *places], places, [*places[1:], None], strict=False):
        cell = notebook.cells[place]
        marks = cell.metadata.nbgrader
        is_in_place = marks.get("solution") and not is_unanswered(cell)
        text = everything[above + 1 : below] if is_in_place else everything
        work[marks.grade_id] = marks.get("points"), code if is_check(cell) else text
    return work


class ExportMarked(ExportPlugin):  # type: ignore[misc]  # nbgrader has no types
    """Writes nbgrader's table, without all work that is not wholly marked. nbgrader would give 0, or an old mark."""

    by_record = Bool(help="Trust the record of `make mark`.").tag(config=True)

    def export(self, gradebook: Gradebook) -> None:
        rows: list[list[object]] = [list(_COLUMNS)]
        for assignment in gradebook.assignments:
            if self.assignment and assignment.name not in map(str, self.assignment):
                continue
            uploads = known_uploads(Path(self.parent.coursedir.root), assignment.name)
            waiting = []
            for submission in sorted(assignment.submissions, key=lambda each: each.student_id):
                student = submission.student_id
                if self.student and student not in map(str, self.student):
                    continue
                if self._is_unmarked(student, assignment.name, submission.score):
                    self.log.warning("%s has no marked work for %s, and was left out.", student, assignment.name)
                elif _awaits_teacher(submission):
                    waiting.append(student)
                else:
                    rows.append([*_row_of(submission), uploads[student].number if student in uploads else ""])
                for sentence in _overridden_checks(submission):
                    self.log.warning("%s: %s", assignment.name, sentence)
            if waiting:
                self.log.warning(_AWAIT_TEACHER, assignment.name, ", ".join(waiting))
        Path(self.to or "grades.csv").write_bytes(as_csv(rows))

    def _is_unmarked(self, student: str, assignment: str, points: float) -> bool:
        course = self.parent.coursedir
        record = Path(course.root, MARKED, assignment, student)
        if self.by_record and record.exists():
            return not record.read_text()
        if Path(course.format_path(course.autograded_directory, student, assignment)).exists():
            return False
        return points == 0


class ListWaiting(ExportPlugin):  # type: ignore[misc]  # nbgrader has no types
    """Prints a line of JSON for each submission that awaits the teacher: its assignment and its student."""

    def export(self, gradebook: Gradebook) -> None:
        for assignment in gradebook.assignments:
            for submission in filter(_awaits_teacher, assignment.submissions):
                sys.stdout.write(f"{json.dumps([assignment.name, submission.student_id])}\n")


def _row_of(submission: SubmittedAssignment) -> list[object]:
    assignment, student, penalty = submission.assignment, submission.student, submission.late_submission_penalty
    return [
        *(assignment.name, assignment.duedate, submission.timestamp),
        *(student.id, student.last_name, student.first_name, student.email),
        *(submission.score, penalty, max(0.0, submission.score - penalty), assignment.max_score),
    ]


def _awaits_teacher(submission: SubmittedAssignment) -> bool:
    """Whether a manual mark is missing, or was given for another answer or for other points."""
    grades = [grade for notebook in submission.notebooks for grade in notebook.grades]
    return any(grade.needs_manual_grade and (grade.max_score or grade.manual_score) for grade in grades)


def _overridden_checks(submission: SubmittedAssignment) -> Iterator[str]:
    """A sentence for each check whose manual mark differs from its verdict. Such a mark outlasts a new submission."""
    for notebook in submission.notebooks:
        for grade in notebook.grades:
            if grade.manual_score is None or grade.auto_score is None:
                continue
            if grade.manual_score != grade.auto_score and grade.cell_type == "code":
                yield (
                    f"{submission.student_id} keeps your manual mark of {grade.manual_score:g} for {grade.name}, "
                    f"although the check gives {grade.auto_score:g}. You can change it in Formgrader."
                )
