"""Tells whose submission a downloaded file is, and which file of the assignment."""

import filecmp
import re
import unicodedata
from collections import defaultdict
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import NamedTuple

from pghc.course.copies.notebook_files import BeyondLimit, is_too_large, read_json
from pghc.errors import BadInput

#: "Ann Lee_4711_assignsubmission_file", as a folder or before the file's name. The number tells namesakes apart.
_MOODLE = re.compile(r"(?P<name>.+)_(?P<number>\d+)_assignsubmission_file")
#: "leeann_LATE_1001_50001_", with the numbers of the student and of the file. A lowercase name may have underscores.
_CANVAS = re.compile(r"(?P<name>[^_]+?|[^\WA-Z]*?)(?P<late>_LATE|_late)?_(?P<number>\d+)_\d+_")
#: "LATE_anon_aB3dE_50001_", with the student's anonymous id
_ANONYMOUS_CANVAS = re.compile(r"(?P<late>LATE_)?(?P<name>anon)_(?P<number>[A-Za-z0-9]{5})_\d+_")
_OF_SYSTEMS = (".", "__MACOSX", "__pycache__", "Thumbs.db", "desktop.ini")
#: What Canvas and browsers add to the name of a file that they have seen before
_SECOND_ATTEMPT = re.compile(r"(-\d+| ?\(\d+\))+$")
_KEEP_ONE = "Keep only one of them, or delete the older download."
ARCHIVES = (".zip", ".gz", ".tgz", ".tar")


class Upload(NamedTuple):
    """What the path of a downloaded file says. ``prefix``: the website's part of its name. ``number``: its id there."""

    student: str
    prefix: str
    number: str = ""
    is_late: bool = False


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
    """Recognize the files in ``folder`` as versions of those in ``release``, student by student."""
    released = {file.name: grade_ids(file) for file in release.rglob("*") if file.is_file()}
    uploads = uploads_in(folder, release)
    by_student: defaultdict[str | None, list[Path]] = defaultdict(list)
    for path, upload in uploads.items():
        by_student[upload.student if upload else None].append(path)
    candidates: defaultdict[HandedIn, list[Path]] = defaultdict(list)
    problems = []
    undecided = set()
    for path, upload in uploads.items():
        relative = path.relative_to(folder)
        module = _own_module(path, upload, by_student[upload.student]) if upload else None
        file = module or _released_name(path, released)
        if path.suffix.lower() in ARCHIVES:
            problems.append(f"{relative} cannot be unpacked, so that upload was not collected. Replace or remove it.")
            undecided.add(upload.student if upload else None)
        elif not file and (refusal := _refusal_of_notebook(path)):
            problems.append(f"{refusal}, so that upload was not collected. Replace or remove it.")
            undecided.add(upload.student if upload else None)
        elif not file:
            problems.append(f"{relative} is not a file of {release.name}. Remove it, or give it the name of one.")
        elif not upload:
            problems.append(f"{relative} names no student. Rename it to STUDENT_{file}.")
        else:
            candidates[HandedIn(upload.student, file)].append(path)
    for handed_in, paths in candidates.items():
        if not all(filecmp.cmp(paths[0], other, shallow=False) for other in paths[1:]):
            names = " and ".join(str(path.relative_to(folder)) for path in paths)
            problems.append(f"{handed_in.student} was not collected, because {names} differ. {_KEEP_ONE}")
            undecided.add(handed_in.student)
    recognized = {paths[0]: each for each, paths in candidates.items() if each.student not in undecided}
    return SortedDownload(recognized, problems)


def _refusal_of_notebook(path: Path) -> str:
    """Which limit the file is beyond, if it is a notebook. Otherwise an empty string."""
    if path.suffix == ".ipynb":
        try:
            read_json(path)
        except BadInput as error:
            return error.what if isinstance(error, BeyondLimit) else ""
    return ""


def uploads_in(folder: Path, release: Path) -> dict[Path, Upload | None]:
    """For each file below ``folder``, whose it is."""
    stems = [file.stem for file in release.glob("*") if file.is_file()]
    paths = [path for path in sorted(folder.glob("*")) if not path.name.startswith(_OF_SYSTEMS)]
    by_name = [_upload_of(path.name, stems) for path in paths]
    beside = [upload for upload in by_name if upload]
    uploads: dict[Path, Upload | None] = {}
    for path, own in zip(paths, by_name, strict=True):
        inner = uploads_in(path, release) if path.is_dir() else {path: None}
        inside = [upload for upload in inner.values() if upload]
        uploads |= dict.fromkeys(inner, own) if own and _is_one_students(own, inside, beside) else inner
    return uploads


def _is_one_students(folder: Upload, inside: list[Upload], beside: list[Upload]) -> bool:
    """Whether a folder or archive is one student's. A class's can have a name of the same form, but it stands alone."""
    if not inside or _MOODLE.match(folder.prefix):
        return True
    if len({each.student for each in inside}) > 1 or _MOODLE.match(inside[0].prefix):
        return False
    stands_alone = all(other == folder or bool(other.number) != bool(folder.number) for other in beside)
    name = folder.student.removesuffix(folder.number)  # an anonymous id has capitals, but no name from Canvas does
    is_of_canvas = bool(folder.number) and name == name.lower()
    return not stands_alone or (is_of_canvas and not inside[0].number)


def _released_name(path: Path, released: Mapping[str, set[str]]) -> str | None:
    """The name of the released file of which ``path`` is a version, or None.

    A notebook is known by its graded cells. Any other file has the released name, with any ending after it.
    """
    if ids := grade_ids(path):
        return next((name for name, known in released.items() if known & ids), None)
    for name in sorted(released, key=len, reverse=True):
        stem, suffix = re.escape(Path(name).stem), re.escape(Path(name).suffix)
        if re.search(rf"(^|_){stem}([\W_].*)?{suffix}([\W_].*)?$", path.name, re.IGNORECASE):
            return name
    return None


def _own_module(path: Path, upload: Upload, theirs: Collection[Path]) -> str | None:
    """The name of a student's Python file, if another file of that student imports, runs or quotes it."""
    if path.suffix != ".py":
        return None
    beside = [other for other in theirs if other != path and other.parent == path.parent]
    neighbours = [other.read_bytes() for other in beside if not is_too_large(other)]
    stem = path.stem.removeprefix(upload.prefix)
    for module in (stem, _SECOND_ATTEMPT.sub("", stem)):
        name = re.escape(module)
        use = re.compile(rf"""(import|from|%run) [\w, ./-]{{,500}}\b{name}\b|["'](\./)?{name}(\.py)?\\?["']""".encode())
        if module and any(map(use.search, neighbours)):
            return f"{module}.py"
    return None


def _upload_of(name: str, stems: Collection[str]) -> Upload | None:
    """The upload that a file or folder names: as Moodle does, as Canvas does, or as STUDENT_FILE."""
    if found := _MOODLE.match(name):
        is_folder = name.rstrip("_") == found[0]
        return Upload(_numbered_id(found), f"{name}/" if is_folder else f"{found[0]}_", found["number"])
    student_file = re.compile(rf"(.+)_({'|'.join(map(re.escape, stems))})", re.IGNORECASE)
    found = _ANONYMOUS_CANVAS.match(name) or _CANVAS.match(name)
    if found and not student_file.match(found["name"]):  # as in ann_raft_2027_03_02.py
        return Upload(_numbered_id(found), found[0], found["number"], is_late=bool(found["late"]))
    found = student_file.match(name)
    return Upload(_as_id(found[1]), f"{found[1]}_") if found and _as_id(found[1]) else None


def is_from_canvas(upload: Upload) -> bool:
    return bool(upload.number) and not _MOODLE.match(upload.prefix)


def has_lost_characters(upload: Upload) -> bool:
    """Whether the student's id lacks more of their name than the comma of "Lee, Ann"."""
    name = unicodedata.normalize("NFC", upload.prefix).replace(",", "")
    return _as_id(name) != name


def _numbered_id(found: re.Match[str]) -> str:
    return _as_id(f"{found['name']}_{found['number']}".replace(" ", "_"))


def _as_id(name: str) -> str:
    """The student's name without the characters that nbgrader's patterns of files or its own export would misread."""
    return re.sub(r'[][*?+,"\n]', "", unicodedata.normalize("NFC", name)).lstrip(".-= ")


def grade_ids(file: Path) -> set[str]:
    try:
        cells = read_json(file)["cells"]
        return {cell["metadata"].get("nbgrader", {}).get("grade_id") for cell in cells} - {None}
    except BadInput, KeyError, TypeError, AttributeError:  # it is not a notebook
        return set()
