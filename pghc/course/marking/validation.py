"""`pghc validate`: marks a student's saved notebook as the teacher's machine will, but without the model solutions."""

import shutil
import tempfile
from pathlib import Path

from nbformat import NotebookNode

from pghc.course.copies.lesson_files import is_unanswered
from pghc.course.marking.assignments import files_below, files_of_assignment, read_notebook
from pghc.course.marking.attempts import NotMarked
from pghc.course.marking.cell_metadata import graded_cells, restore_metadata
from pghc.course.marking.configuration import CHECK_SECONDS
from pghc.course.marking.exchange import MOST_MEGABYTES, RELEASED_ON_HUB
from pghc.course.marking.surroundings import HAND_IN, Lacking, UsedFiles
from pghc.course.marking.verdicts import errors_in, is_check, run_checks_as_student
from pghc.errors import BadInput

#: The released files that students write into. Marking replaces all others with the teacher's.
_STUDENTS_OWN = {"project-raft": ["raft.py"]}
#: nbgrader leaves these out of the folder in which it marks.
_NOT_MARKED = ("*.ipynb", "*.pyc", "__pycache__", "feedback")


def validate(lessons: Path, file: Path, handout: Path | None = None) -> tuple[bool, list[str]]:
    """Whether all is well, and the lines of a report. Raises `BadInput`.

    ``handout`` has the assignment's files. Without it or a hub, the assignment is one of the built-in ``lessons``.
    """
    submission = read_notebook(file)
    warnings = []
    is_fetched = False
    if handout is None and (RELEASED_ON_HUB / file.stem).is_dir():
        handout = RELEASED_ON_HUB / file.stem
        is_fetched = file.resolve().parent.name == file.stem
        if not is_fetched:
            warnings.append(f"Submit hands in the fetched folder {file.stem}, so copy your work there first.")
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary, "work")
        folder.mkdir()
        _copy_own_files(file.parent, folder, is_fetched=is_fetched)
        own = set(files_below(folder))
        if is_fetched and _size_to_submit(file.parent) > MOST_MEGABYTES * 1_000_000:
            warnings.append(
                f"Marking refuses a folder of more than {MOST_MEGABYTES} MB, so remove what it does not need."
            )
        _copy_assignment(lessons, file, handout, folder)
        students_own = _STUDENTS_OWN.get(file.stem, [])
        always_needed = own.intersection(students_own)
        released = set(files_below(handout)) if handout else set()
        used = UsedFiles(folder, own - released - always_needed, Path(temporary, "used"))
        original = read_notebook(folder / file.name)
        if not graded_cells(original):
            what = f"the assignment's {file.name} has no cell that is marked, so nothing was validated"
            raise BadInput(what, "Give --handout the files that your teacher has released, not the lesson's source.")
        _restore_cells(submission, original)
        code = _code_of(submission, folder, own), _code_of(original, folder, released - {*students_own})
        lacking = Lacking(folder, file.parent, *code, Path(temporary, "lacking"))
        preamble = f"{used.preamble()}\n{lacking.preamble()}"
        try:
            outputs = run_checks_as_student(submission, original, folder, CHECK_SECONDS, preamble)
        except NotMarked as error:
            raise BadInput(f"{file.name} was not validated, because {error}", "Repair that, and try again.") from error
        needed = sorted(always_needed | used.names())
        lines = [f"Marking will lack {name}, so your code did not get it here." for name in sorted(lacking.names())]
    request = "Submit will hand in" if is_fetched else HAND_IN
    lines += [f"{request} {name}, too, because your code uses it." for name in needed]
    earned = possible = 0
    for index, cell in enumerate(submission.cells):
        errors = errors_in(outputs.get(index, []))
        if is_check(cell):
            marks = cell.metadata.nbgrader
            lines += [f"{'RED' if errors else 'GREEN'}: {marks.grade_id}", *errors]
            earned += 0 if errors else marks.points
            possible += marks.points
        elif errors:
            lines += [f"Cell {index + 1} has failed:", *errors]
    answers = graded_cells(submission)
    for name, cell in graded_cells(original).items():
        if cell.cell_type == "markdown" and cell.metadata.nbgrader.solution and is_unanswered(answers.get(name)):
            warnings.append(f"{name} has no answer in its own cell.")
    checks = "your assignment" if handout else "the built-in lesson"
    summary = f"With the checks of {checks}, the code in your saved file earns {earned:g} of {possible:g} points."
    return earned == possible and not warnings, [summary, *warnings, *lines]


def _code_of(notebook: NotebookNode, folder: Path, names: set[str]) -> str:
    """The code of the notebook, and of the Python files among ``names``."""
    cells = [cell.source for cell in notebook.cells if cell.cell_type == "code"]
    modules = [(folder / name).read_text("utf-8", "replace") for name in names if name.endswith(".py")]
    return "\n".join(cells + modules)


def _size_to_submit(folder: Path) -> int:
    return sum(file.stat().st_size for name, file in files_below(folder).items() if not name.startswith("feedback/"))


def _copy_own_files(own: Path, folder: Path, *, is_fetched: bool) -> None:
    """Copy the files that marking will get: a hub hands in the whole folder, and a website only its Python files."""
    if is_fetched:
        shutil.copytree(own, folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns(*_NOT_MARKED))
    else:
        for module in own.glob("*.py"):
            shutil.copy(module, folder)


def _copy_assignment(lessons: Path, file: Path, handout: Path | None, folder: Path) -> None:
    """Add the assignment's unchanged notebook and files to ``folder``."""
    built_in = [lesson for lesson in lessons.glob("*/*.ipynb") if lesson.name == file.name]
    own = _STUDENTS_OWN.get(file.stem, [])
    if handout and (handout / file.name).is_file() and not (handout / file.name).samefile(file):
        shutil.copytree(handout, folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns(*own))
    elif built_in and not handout:
        (folder / file.name).write_bytes(files_of_assignment(built_in[0], lessons / "solutions")[file.name])
    else:
        remedy = "Keep the notebook's name. Without a hub, name a folder with the unchanged files in --handout."
        raise BadInput(f"no assignment has a notebook {file.name}, so nothing was validated", remedy)


def _restore_cells(submission: NotebookNode, original: NotebookNode) -> None:
    """Undo what nbgrader undoes before it marks: changes of a cell's metadata or type, and of a check's code."""
    restore_metadata(submission, original)
    originals = graded_cells(original)
    for name, cell in graded_cells(submission).items():
        cell.cell_type = originals[name].cell_type
        if not cell.metadata.nbgrader.solution:
            cell.source = originals[name].source
