"""Tells a student which checks are green, and where to continue: on the start page, and in a terminal.

The start page gets its section when Jupyter reads it, and loses it when Jupyter saves it. So the file never has it.

The colours come from the saved notebooks. Nothing is run, and no file is changed. A notebook is recognized by the ids
of its checks, so the student may rename it, or move it to another folder.
"""

import os
import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from hashlib import sha256
from pathlib import Path
from typing import Any
from urllib.parse import quote

from pghc.course.copies import kept_versions, student_copy
from pghc.course.copies.lesson_files import is_unanswered, originals
from pghc.course.copies.notebook_files import BeyondLimit, read_json
from pghc.errors import BadInput

NO_MARKS = "This counts the checks that are green in your saved files. These are not marks."
IN_A_BEGUN_LESSON = (
    "In a begun lesson, click the cell where you stopped, and choose *Run, Run All Above Selected Cell*."
)
#: The titles of the lessons that need Docker begin with this number.
ON_KUBERNETES = "05"
#: The title of the project begins with this word.
PROJECT = "Project"
#: The start page names this many kept versions.
NEWEST_KEPT = 5

_PART = "<!-- PGHC adds this part, so write your notes elsewhere: {digest} -->\n\n{section}<!-- End of the part -->\n\n"
#: JupyterLab gives all lines the endings that the file has.
_PATTERN = _PART.replace("\n", r"\r?\n").format(digest=r"(?P<digest>\w+)", section="(?P<section>.*?)")
_ADDED = re.compile(_PATTERN, re.DOTALL)


def is_start_page(path: Path) -> bool:
    """Whether this is the start page of a student's copy, or its new version beside a changed one."""
    is_page = path.name == student_copy.START or path.match("README.*.md")
    return is_page and (path.parent / student_copy.RECORD).exists()


def with_progress(page: str, directory: Path) -> str:
    """The start page with a section on the progress in ``directory``, above its first section."""
    section = _section(_read_progress(directory, originals()))
    heading = re.search("^## ", page, re.MULTILINE)
    place = heading.start() if heading else 0
    return page[:place] + _PART.format(digest=_digest(section), section=section) + page[place:]


def without_progress(page: str) -> str:
    """The page without the section of `with_progress`. If the student has typed into it, it stays."""
    return _ADDED.sub(lambda added: "" if _digest(added["section"]) == added["digest"] else added[0], page)


def progress_lines(directory: Path) -> list[str]:
    """The progress for a terminal. Empty if there is nothing to report."""
    progress = _read_progress(directory, originals())

    def with_file(lesson: _LessonProgress) -> str:
        return f"{lesson.title} ({_file_name(progress, lesson)})"

    lines = []
    if any(lesson.is_begun for lesson in progress.lessons):
        width = max(len(lesson.title) for lesson in progress.lessons)
        lines.append(NO_MARKS)
        lines += [f"  {lesson.title:{width}}  {_state(lesson)}" for lesson in progress.lessons]
        lines.append(_where_to_continue(progress, with_file))
    return lines + _kept_versions(directory, str) + _damaged_files(progress, str)


def _section(progress: _CourseProgress) -> str:
    """The progress in Markdown. Lessons that are not begun get no row, so that the section stays short."""

    def link(lesson: _LessonProgress) -> str:
        return f"[{lesson.title}]({quote(os.fsencode(_file_name(progress, lesson)))})"

    def link_to_file(name: str) -> str:
        return f"[{_as_plain_text(name)}]({quote(os.fsencode(name))})"

    paragraphs = ["## Your progress", *_kept_versions(progress.directory, link_to_file)]
    if begun := [lesson for lesson in progress.lessons if lesson.is_begun]:
        paragraphs.append(f"**{_where_to_continue(progress, link)}** {IN_A_BEGUN_LESSON}")
        rows = [f"| {link(lesson)} | {_state(lesson)} |" for lesson in begun]
        paragraphs.append("\n".join(["| lesson that you have begun | green checks |", "|---|---|", *rows]))
        paragraphs.append(NO_MARKS)
    else:
        paragraphs.append("You have not begun a lesson yet. From then on, this page counts your green checks.")
    paragraphs += _damaged_files(progress, _as_plain_text)
    return "".join(f"{paragraph}\n\n" for paragraph in paragraphs)


def _state(lesson: _LessonProgress) -> str:
    if lesson.file is None:
        return "no readable file"
    if not lesson.is_begun:
        return "not begun"
    return f"{lesson.green} of {lesson.checks}{' ✓' if lesson.is_solved else ''}"


def _where_to_continue(progress: _CourseProgress, name: Callable[[_LessonProgress], str]) -> str:
    lessons = progress.open_lessons()
    if not lessons:
        return "All checks in your files are green."
    sentence = f"Continue with {name(lessons[0])}."
    without_docker = [lesson for lesson in lessons if not lesson.title.startswith(ON_KUBERNETES)]
    if without_docker and without_docker[0] is not lessons[0]:
        sentence += f" It needs Docker. Without it, continue with {name(without_docker[0])}."
    return sentence


def _kept_versions(directory: Path, shown: Callable[[str], str]) -> list[str]:
    if not (names := kept_versions.kept_in(directory)):
        return []
    listed = ", ".join(map(shown, names[:NEWEST_KEPT]))
    more = f", and {len(names) - NEWEST_KEPT} older ones" if len(names) > NEWEST_KEPT else ""
    remedy = "If any of your work is missing, copy it from there. Then delete the kept file."
    return [f"A file was changed in two places, so the lab has kept the other version: {listed}{more}. {remedy}"]


def _damaged_files(progress: _CourseProgress, shown: Callable[[str], str]) -> list[str]:
    remedy = "For a fresh copy of a lesson, move that file elsewhere, and start the lab again."
    names = [shown(path.relative_to(progress.directory).as_posix()) for path in progress.damaged]
    lines = [f"{name} cannot be read as a notebook, and is not counted. {remedy}" for name in names]
    return lines + [f"{shown(error.what)}, and is not counted. {error.remedy}" for error in progress.refused]


def _file_name(progress: _CourseProgress, lesson: _LessonProgress) -> str:
    return lesson.file.path.relative_to(progress.directory).as_posix() if lesson.file else ""


def _as_plain_text(name: str) -> str:
    """A file's name, in which Markdown finds no mark-up."""
    return re.sub(r"[^A-Za-z0-9 ./-]", lambda found: f"&#{ord(found[0])};", name)


def _digest(section: str) -> str:
    return sha256(section.replace("\r", "").encode()).hexdigest()[:8]


# Reading the colours of the checks

#: Where the lessons may be in the copy. A deeper search could enter a whole Python environment.
PLACES = ("*.ipynb", "*/*.ipynb", "*/*/*.ipynb")
#: The errors of `_read` for a damaged notebook.
_DAMAGED = (BadInput, OSError, LookupError, TypeError, AttributeError)
#: Jupyter empties a file before it writes it, which takes less time than this.
SAVE_SECONDS = 0.2
#: In the metadata of the note that JupyterLab adds to a green check whose next run could not judge the answer.
WAS_GREEN = "pghc_was_green"


@dataclass(frozen=True)
class _SavedNotebook:
    """One file. ``colours``: of each check by its id. ``has_work``: a cell has run, or an answer is written."""

    path: Path
    title: str
    colours: Mapping[str, str | None]
    has_work: bool
    saved_at: float


@dataclass(frozen=True)
class _LessonProgress:
    """How many of a lesson's ``checks`` are ``green`` in ``file``, the student's best notebook for it."""

    title: str
    checks: int
    green: int
    file: _SavedNotebook | None

    @property
    def is_begun(self) -> bool:
        return self.file is not None and self.file.has_work

    @property
    def is_solved(self) -> bool:
        return self.green == self.checks


@dataclass(frozen=True)
class _CourseProgress:
    """The lessons in their order, and the notebooks in ``directory`` that are damaged or beyond a limit."""

    directory: Path
    lessons: Sequence[_LessonProgress]
    damaged: Sequence[Path]
    refused: Sequence[BeyondLimit]

    def open_lessons(self) -> list[_LessonProgress]:
        """The unsolved lessons that have a file, beginning at the one on which the student worked last."""
        lessons = list(self.lessons)
        begun = [(each.file.saved_at, place) for place, each in enumerate(lessons) if each.file and each.is_begun]
        _, last = max(begun, default=(0, 0))
        unsolved = [each for each in lessons[last:] + lessons[:last] if each.file and not each.is_solved]
        # The project builds on several lessons, so suggest it last until the student has started it
        return sorted(unsolved, key=lambda each: each.title.startswith(PROJECT) and not each.is_begun)


def _read_progress(directory: Path, originals: Path) -> _CourseProgress:
    """The progress in the student's ``directory``, for each lesson in ``originals``."""
    saved = []
    refused = []

    def is_damaged(path: Path) -> bool:
        """Add the file to one of the two lists, if it can be read."""
        try:
            saved.append(_read_or_restore(path))
        except BeyondLimit as error:
            refused.append(BeyondLimit(error.what, error.remedy))  # the error's frames hold the file's content
        except _DAMAGED:
            return path.exists()
        return False

    if damaged := list(filter(is_damaged, _notebooks_in(directory))):
        time.sleep(SAVE_SECONDS)  # a new file has no backup, and that of another may have gone just now
        damaged = list(filter(is_damaged, damaged))
    lessons = [_progress_in(_read(path), saved) for path in sorted(originals.glob("*/*.ipynb"))]
    return _CourseProgress(directory, lessons, damaged, refused)


def colour_of(cell: Mapping[str, Any]) -> str | None:
    """The colour that the student saw last in this cell, or None if it has no saved result."""
    for output in reversed(cell.get("outputs", [])):
        if output.get("metadata", {}).get(WAS_GREEN):
            return "green"
        if output["output_type"] == "error":
            return "an error"
        text = "".join(output.get("data", {}).get("text/plain", ""))  # a file has either a text or its lines
        if found := re.match("(GREEN|RED|GREY): ", text):
            return found[1].lower()
    return None


def _notebooks_in(directory: Path) -> Iterator[Path]:
    for place in PLACES:
        for path in sorted(directory.glob(place)):
            is_hidden = any(part.startswith(".") for part in path.relative_to(directory).parts)
            if path.is_file() and not is_hidden and path.parent != directory / kept_versions.FOLDER:
                yield path


def _read_or_restore(path: Path) -> _SavedNotebook:
    """Jupyter keeps a backup during a save. If that save is cut short, it restores the backup at the next opening."""
    try:
        return _read(path)
    except BeyondLimit:
        raise
    except _DAMAGED:
        return replace(_read(path.with_name(f".~{path.name}")), path=path)


def _read(path: Path) -> _SavedNotebook:
    cells = read_json(path)["cells"]
    colours = {}
    for cell in cells:  # of a check and its copies the last one counts, as in the marking
        marks = cell.get("metadata", {}).get("nbgrader", {})
        if cell["cell_type"] == "code" and marks.get("grade"):
            colours[marks["grade_id"]] = colour_of(cell)
    heading = "".join(cells[0]["source"]).partition("\n")[0] if cells else ""
    title = heading.removeprefix("# ").partition(":")[0]
    has_work = any(cell.get("execution_count") or _is_written_answer(cell) for cell in cells)
    return _SavedNotebook(path, title, colours, has_work, path.stat().st_mtime)


def _is_written_answer(cell: Mapping[str, Any]) -> bool:
    is_answer = cell["cell_type"] == "markdown" and cell.get("metadata", {}).get("nbgrader", {}).get("solution")
    return bool(is_answer) and not is_unanswered({"source": "".join(cell["source"])})


def _progress_in(original: _SavedNotebook, saved: Sequence[_SavedNotebook]) -> _LessonProgress:
    """An update puts a new version beside a changed file. Of such files, the one with the most work counts."""

    def green_in(file: _SavedNotebook) -> int:
        return sum(1 for check in original.colours if file.colours.get(check) == "green")

    files = [file for file in saved if file.colours.keys() & original.colours.keys()]
    best = max(files, key=lambda file: (green_in(file), file.has_work, file.saved_at), default=None)
    return _LessonProgress(original.title, len(original.colours), green_in(best) if best else 0, best)
