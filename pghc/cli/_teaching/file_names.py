"""Tells whose submission a downloaded file is, and which file of the assignment."""

from __future__ import annotations

import json
import re
import unicodedata
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

#: "Ann Lee_4711_assignsubmission_file", as a folder or before the file's name. The number tells namesakes apart.
_MOODLE = re.compile(r"(?P<name>.+)_(?P<number>\d+)_assignsubmission_file")
#: "leeann_LATE_1001_50001_", with the numbers of the student and of the file
_CANVAS = re.compile(r"(?P<name>[^_]+?)(?:_LATE|_late)?_(?P<number>\d+)_\d+_")
_OF_SYSTEMS = (".", "__MACOSX", "__pycache__", "Thumbs.db", "desktop.ini")


class HandedIn(NamedTuple):
    """The student and the file of the assignment that a downloaded file stands for."""

    student: str
    file: str  # its name in the release


class SortedDownload(NamedTuple):
    """The files of a download, matched with their students and the assignment's files.

    ``problems`` has a sentence for each file that is not among the ``recognized`` ones.
    """

    recognized: dict[Path, HandedIn]
    problems: list[str]


def sort_download(folder: Path, release: Path) -> SortedDownload:
    """Recognize the files in ``folder`` as versions of those in ``release``."""
    released = {file.name: _grade_ids(file) for file in release.glob("*") if file.is_file()}
    candidates: defaultdict[HandedIn, list[Path]] = defaultdict(list)
    problems = []
    for path in sorted(folder.rglob("*")):
        relative = path.relative_to(folder)
        if not path.is_file() or any(part.startswith(_OF_SYSTEMS) for part in relative.parts):
            continue
        file = _released_name(path, released) or _own_module(path, folder)
        student = _student_of(relative, file) if file else None
        if not file:
            problems.append(f"{relative} is not a file of {release.name}. Remove it, or give it the name of one.")
        elif not student:
            problems.append(f"{relative} names no student. Rename it to STUDENT_{file}.")
        else:
            candidates[HandedIn(student, file)].append(path)
    undecided = set()
    for handed_in, paths in candidates.items():
        if len({path.read_bytes() for path in paths}) > 1:
            names = " and ".join(str(path.relative_to(folder)) for path in paths)
            problems.append(f"{handed_in.student} was not collected, because {names} differ. Keep only one of them.")
            undecided.add(handed_in.student)
    recognized = {paths[0]: each for each, paths in candidates.items() if each.student not in undecided}
    return SortedDownload(recognized, problems)


def _released_name(path: Path, released: Mapping[str, set[str]]) -> str | None:
    """The name of the released file of which ``path`` is a version, or None.

    A notebook is known by its graded cells. Any other file has the released name, with any ending after it.
    """
    if grade_ids := _grade_ids(path):
        return next((name for name, known in released.items() if known & grade_ids), None)
    for name in sorted(released, key=len, reverse=True):
        stem, suffix = re.escape(Path(name).stem), re.escape(Path(name).suffix)
        if re.search(rf"(^|_){stem}([\W_].*)?{suffix}([\W_].*)?$", path.name, re.IGNORECASE):
            return name
    return None


def _own_module(path: Path, folder: Path) -> str | None:
    """The name of a student's own Python file, if another file of that student imports or runs it."""
    if path.suffix != ".py":
        return None
    prefix = _MOODLE.match(path.name) or _CANVAS.match(path.name)
    name = path.name[prefix.end() :].lstrip("_") if prefix else path.name
    student = _student_of(path.relative_to(folder), name)
    use = re.compile(rf"(import|from|%run) [\w, -]*\b{re.escape(Path(name).stem)}\b".encode())
    for other in path.parent.iterdir():
        is_theirs = other != path and other.is_file() and _student_of(other.relative_to(folder), name) == student
        if student and is_theirs and use.search(other.read_bytes()):
            return name
    return None


def _student_of(path: Path, file: str) -> str | None:
    for part in path.parts:
        if found := _MOODLE.match(part) or _CANVAS.match(part):
            return _as_id(f"{found['name']}_{found['number']}".replace(" ", "_"))
    found = re.match(rf"(.+)_{re.escape(Path(file).stem)}", path.name, re.IGNORECASE)
    return _as_id(found[1]) if found else None


def _as_id(name: str) -> str:
    """The student's name without the characters that are unsafe in an id.

    nbgrader uses an id in patterns of files, and writes it to its CSV file without quotes.
    """
    return re.sub(r'[][*?+,"\n]', "", unicodedata.normalize("NFC", name)).lstrip(".-= ")


def _grade_ids(file: Path) -> set[str]:
    try:
        cells = json.loads(file.read_bytes())["cells"]
        return {cell["metadata"].get("nbgrader", {}).get("grade_id") for cell in cells} - {None}
    except (ValueError, KeyError, TypeError, AttributeError):  # it is not a notebook
        return set()
