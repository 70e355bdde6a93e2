"""Runs each check of a submission by itself, so that only a verdict on its own answer can cost its point.

- If an answer fails, its other drafts in the notebook are tried.
- The model solutions take the place of earlier answers that have failed.
- If this machine may have caused a failure, the model solution must pass the same check. Otherwise nothing is marked.
- A check that passes without the model solutions, as the student's Validate runs it, gets its point.
"""

from collections.abc import Iterable
from pathlib import Path

from nbformat import NotebookNode

from pghc.course.cells.statements import (
    CellStatement,
    add_missing_helpers,
    narrow_import,
    needed_for,
    select_for,
    statements_of,
)
from pghc.course.marking.assignments import without_solutions
from pghc.course.marking.attempts import Attempts, CodeEnding, NotMarked, needs_cluster
from pghc.course.marking.drafts import other_drafts

#: By the index of a cell in the submission
Outputs = dict[int, list[NotebookNode]]
#: By a check and the statements before it
_Endings = dict[tuple[str, tuple[CellStatement, ...]], CodeEnding]


def run_checks(submission: NotebookNode, teachers: NotebookNode, folder: Path, seconds: int) -> Outputs:
    """The outputs of the submission's checks, and the errors of its answers. Raises `NotMarked`."""
    attempts = Attempts(folder, seconds)
    known: _Endings = {}
    as_teacher = _Submission(submission, _TeachersLesson(teachers), attempts, known)
    outputs = as_teacher.run_checks()
    if as_teacher.failed:  # the names in a model solution can change which of the student's statements run
        as_student = _Submission(submission, _TeachersLesson(teachers, has_solutions=False), attempts, known)
        students_outputs = as_student.run_checks()
        outputs |= {index: students_outputs[index] for index in as_teacher.failed - as_student.failed}
    return outputs


def run_checks_as_student(
    submission: NotebookNode, released: NotebookNode, folder: Path, seconds: int, preamble: str = ""
) -> Outputs:
    """Like `run_checks`, without model solutions. So it cannot tell a failure of this machine from a wrong answer."""
    lesson = _TeachersLesson(released, has_solutions=False)
    return _Submission(submission, lesson, Attempts(folder, seconds, preamble), {}).run_checks()


def errors_in(outputs: Iterable[NotebookNode]) -> list[str]:
    """The text of each error among a cell's outputs. A check with an error gets no point."""
    errors = [output for output in outputs if output.output_type == "error"]
    return ["\n".join(error.traceback).removeprefix("AssertionError: ") for error in errors]


def is_check(cell: NotebookNode) -> bool:
    return cell.cell_type == "code" and bool(_nbgrader_metadata_of(cell).get("grade")) and not _is_answer(cell)


def _is_answer(cell: NotebookNode) -> bool:
    return bool(_nbgrader_metadata_of(cell).get("solution"))


def _nbgrader_metadata_of(cell: NotebookNode) -> dict[str, str]:
    return dict(cell.metadata.get("nbgrader", {}))


class _TeachersLesson:
    """The teacher's notebook as statements. Each dictionary has the grade_ids of the checks as its keys."""

    def __init__(self, notebook: NotebookNode, *, has_solutions: bool = True) -> None:
        self.has_solutions = has_solutions
        self.solved: dict[str, list[CellStatement]] = {}  # all before the check
        self.given: dict[str, list[CellStatement]] = {}  # the same without the exercises
        self.model: dict[str, list[CellStatement]] = {}  # the exercises since the previous check, with their solutions
        self.exercises: dict[str, set[str]] = {}  # the grade_ids of those exercises
        self.checked_names: set[str] = set()  # all that the checks use directly, so no helpers of a model solution
        exercises: set[str] = set()
        solved: list[CellStatement] = []
        given: list[CellStatement] = []
        model: list[CellStatement] = []
        if not has_solutions:
            notebook = without_solutions(notebook)
        for cell in notebook.cells:
            if is_check(cell):
                name = _nbgrader_metadata_of(cell)["grade_id"]
                self.solved[name], self.given[name], self.model[name] = list(solved), list(given), model
                self.exercises[name] = exercises
                model, exercises = [], set()
                for statement in statements_of(cell.source):
                    self.checked_names |= statement.uses
            if _is_answer(cell):
                exercises.add(_nbgrader_metadata_of(cell)["grade_id"])
            if cell.cell_type == "code":
                statements = _statements_to_keep(cell)
                solved += statements
                (model if _is_answer(cell) else given).extend(statements)
        self.code = {statement.code for statement in given}

    def inputs_of(self, name: str, check: str) -> set[str]:
        """The names that the lesson supplies to a check, such as its function and its test data."""
        names: set[str] = set()
        for statement in needed_for(check, self.given[name]):
            names |= statement.defines
        answers = set(self.solved[name]) - set(self.given[name])
        return names - _names_of(answers)


def _statements_to_keep(cell: NotebookNode, index: int | None = None) -> list[CellStatement]:
    """The cell's statements. A check's cell gives only its definitions.

    Later checks may need the definitions in the cell of a check, but not the check itself.
    """
    statements = statements_of(cell.source, index)
    if is_check(cell):
        return [each for each in statements if each.defines]
    # A check would take a draft with a syntax error for the newest version of the answer
    return [each for each in statements if _is_answer(cell) or not each.has_syntax_error]


def _names_of(solution: Iterable[CellStatement]) -> set[str]:
    """The names that a model solution defines, apart from its imports."""
    names: set[str] = set()
    for statement in solution:
        if not statement.is_import:
            names |= statement.defines
    return names


class _Submission:
    """Runs the checks of one student's notebook against the student's code."""

    def __init__(self, notebook: NotebookNode, lesson: _TeachersLesson, attempts: Attempts, known: _Endings) -> None:
        self.failed: set[int] = set()  # the indexes of the checks that have not passed
        self._known = known
        self._cells = notebook.cells
        self._lesson = lesson
        self._attempts = attempts

    def run_checks(self) -> Outputs:
        outputs: Outputs = {}
        statements: list[CellStatement] = []
        models: set[CellStatement] = set()
        for index, cell in enumerate(self._cells):
            if is_check(cell):
                name = _nbgrader_metadata_of(cell)["grade_id"]
                ending, draft = self._try_drafts(name, index, statements, models)
                statements += draft
                outputs[index] = ending.outputs
                if ending.kind != "success":
                    self.failed.add(index)
                if index in self.failed and self._lesson.has_solutions:
                    statements += self._lesson.model[name]
                    models.update(self._lesson.model[name])
            if cell.cell_type == "code":
                statements += _statements_to_keep(cell, index)
        for statement, failure in self._attempts.failures.items():
            if statement.cell is not None and (_is_answer(self._cells[statement.cell]) or statement.is_import):
                outputs.setdefault(statement.cell, failure.outputs)
        return outputs

    def _try_drafts(
        self, name: str, check_index: int, above: list[CellStatement], models: set[CellStatement]
    ) -> tuple[CodeEnding, list[CellStatement]]:
        """The ending that counts for a check. If another draft has passed it, also the statements of that draft."""
        check = self._cells[check_index].source
        inputs = self._lesson.inputs_of(name, check)
        below: list[CellStatement] = []
        for index in range(check_index + 1, len(self._cells)):
            narrowed = [narrow_import(each, inputs) for each in self._written_in(index)]
            below += [each for each in narrowed if not each.defines & inputs]
        completed = add_missing_helpers(check, above, below)
        first = self._best_ending(name, check, completed, models)
        if first.kind == "success":
            return first, []
        written = self._written_for(name, check_index, fixed=inputs | _names_of(models))
        for draft in other_drafts(check, completed, written, self._lesson.code):
            ending = self._best_ending(name, check, completed + draft, models)
            if ending.kind == "success":
                return ending, draft
        return first, []

    def _written_in(self, index: int) -> list[CellStatement]:
        """The student's own statements in a cell, without experiments."""
        cell = self._cells[index]
        if cell.cell_type != "code" or is_check(cell):
            return []
        statements = statements_of(cell.source, index)
        return [each for each in statements if each.is_helper and each.code not in self._lesson.code]

    def _written_for(self, name: str, check_index: int, fixed: set[str]) -> list[CellStatement]:
        """The student's statements that may be part of a draft for this check.

        One exercise never answers another one. Of the ``fixed`` names, a draft changes only those of its own answer.
        """
        of_answer = _names_of(self._lesson.model[name])
        written = []
        for index, cell in enumerate(self._cells):
            if not _is_answer(cell) or _nbgrader_metadata_of(cell)["grade_id"] in self._lesson.exercises[name]:
                written += self._written_in(index)
            elif index < check_index:
                written += [each for each in self._written_in(index) if not each.defines & of_answer]
        protected = fixed - of_answer
        narrowed = [narrow_import(each, protected) for each in written]
        return [each for each in narrowed if not (each.defines | each.changes) & protected]

    def _best_ending(
        self, name: str, check: str, statements: list[CellStatement], models: set[CellStatement]
    ) -> CodeEnding:
        """Try the student's own code. If it fails and builds on a failed answer, try it on that answer's model."""
        present = {statement.code for statement in statements if statement not in models}
        deleted = [each for each in self._lesson.given[name] if each.is_import or each.code not in present]
        own = deleted + [statement for statement in statements if statement not in models]
        ending = self._confirmed_ending(name, check, own)
        if ending.kind == "success":
            return ending
        of_failed_answers = (_names_of(models) & self._lesson.checked_names) - _names_of(self._lesson.model[name])
        on_models = deleted + [each for each in statements if not self._is_draft_of(each, of_failed_answers)]
        needed = needed_for(check, on_models)
        if any(not statement.is_import for statement in needed & models):
            with_models = self._confirmed_ending(name, check, on_models)
            if with_models.kind == "success":  # a failure could quote the model solution in the feedback
                return with_models
        return ending

    def _is_draft_of(self, statement: CellStatement, names: set[str]) -> bool:
        """Whether the student has written this outside the exercises, and it defines only some of the names."""
        if statement.cell is None or _is_answer(self._cells[statement.cell]) or statement.code in self._lesson.code:
            return False
        return bool(statement.defines) and statement.defines <= names

    def _confirmed_ending(self, name: str, check: str, statements: list[CellStatement]) -> CodeEnding:
        """The ending of the check after these statements. The pass without solutions repeats no earlier run."""
        selected = select_for(check, statements, self._lesson.code)
        key = check, tuple(selected)
        if self._lesson.has_solutions:
            self._known[key] = self._run_with_control(name, check, selected)
        elif key not in self._known:
            self._known[key] = self._attempts.run(selected, check)
        return self._known[key]

    def _run_with_control(self, name: str, check: str, selected: list[CellStatement]) -> CodeEnding:
        """The ending of the check, once this machine is ruled out as the cause of a failure."""
        ending = self._attempts.run(selected, check)
        if ending.kind == "success" or (ending.kind == "verdict" and not needs_cluster(selected)):
            return ending
        if self._lesson.model[name]:
            control = self._attempts.run(select_for(check, self._lesson.solved[name], self._lesson.code), check)
            if control.kind != "success":
                raise NotMarked(f"the model solution fails {name}, too ({control.reason})")
        elif ending.kind == "timeout":
            raise NotMarked(f"{name} needs more time than ExecutePreprocessor.timeout in nbgrader_config.py allows")
        if ending.kind in ("error", "crash"):  # the machine may have recovered before the model solution ran
            return self._attempts.run(selected, check)
        return ending
