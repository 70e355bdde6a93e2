"""Each student's work on an assignment: its folders, the files that its mark is for, and its name on a website.

The name that a course website has given is kept, so that feedback and marks can go back under it.
"""

import zipfile
from collections.abc import Iterable, Mapping
from hashlib import sha256
from pathlib import Path

import msgspec

from pghc.course.copies.notebook_files import BeyondLimit, check_size, read_json
from pghc.course.marking.assignments import read_notebook
from pghc.course.marking.cell_metadata import graded_cells
from pghc.course.marking.course_folder import MARKED
from pghc.course.marking.file_names import Upload, grade_ids
from pghc.errors import BadInput


class Submissions:
    """The submissions of one assignment.

    A student's record has the digest of the files that were marked. It is empty while the mark is withdrawn.
    """

    def __init__(self, course: Path, assignment: str) -> None:
        self.course = course
        self.assignment = assignment

    def students_in(self, step: str) -> list[str]:
        """The students who have this assignment in the folder of an nbgrader step, such as "submitted"."""
        return sorted(folder.parent.name for folder in self.course.glob(f"{step}/*/{self.assignment}"))

    def folder(self, step: str, student: str) -> Path:
        return self.course / step / student / self.assignment

    def is_from_download(self, student: str) -> bool:
        """Whether the student has a collected submission that did not come from the hub, which adds a timestamp."""
        folder = self.folder("submitted", student)
        return folder.is_dir() and not (folder / "timestamp.txt").exists()

    def digest_for(self, student: str) -> str:
        """The digest of all files that the student's mark depends on."""
        return _digest(self.folder("submitted", student)) + _digest(self.course / "release" / self.assignment)

    def refusal_for(self, student: str) -> str:
        """Which of the student's files is beyond a limit, so that nbgrader must not read it. Empty if none is."""
        for file in sorted(filter(Path.is_file, self.folder("submitted", student).rglob("*"))):
            try:
                check_size(file)
                if file.suffix == ".ipynb" and (self.course / "release" / self.assignment / file.name).exists():
                    read_json(file)
            except BadInput as error:
                if isinstance(error, BeyondLimit):  # nbgrader's log says more about a damaged notebook
                    return error.what
        return ""

    def record_of(self, student: str) -> Path:
        return self.course / MARKED / self.assignment / student

    def is_marked(self, student: str) -> bool:
        record = self.record_of(student)
        was_interrupted = record.exists() and not record.read_text()
        return self.folder("autograded", student).is_dir() and not was_interrupted

    def notebooks_of(self, student: str) -> list[Path]:
        """The student's marked notebooks."""
        released = sorted((self.course / "release" / self.assignment).glob("*.ipynb"))
        marked = [self.folder("autograded", student) / file.name for file in released]
        return list(filter(Path.exists, marked))

    def lacks_a_box(self, student: str) -> bool:
        """Whether a cell with points is missing from their marked work. Up to 0.7.0, marking did not restore all."""
        for file in self.notebooks_of(student):
            released = graded_cells(read_notebook(self.course / "release" / self.assignment / file.name))
            if any("points" in released[name].metadata.nbgrader for name in released.keys() - grade_ids(file)):
                return True
        return False

    def withdraw_mark(self, student: str) -> None:
        record = self.record_of(student)
        record.parent.mkdir(parents=True, exist_ok=True)
        record.write_text("")

    def withdraw_outdated_marks(self, before: dict[str, str]) -> None:
        """Empty the record of each student whose files have changed, so that no export has their old mark.

        ``before`` has the digests before collecting. It stands for the record that `nbgrader autograde` does not write.
        """
        for student in before.keys() & self.students_in("submitted"):
            record = self.record_of(student)
            marked = record.read_text() if record.exists() else before[student]
            if marked != self.digest_for(student):
                self.withdraw_mark(student)


def _digest(folder: Path) -> str:
    digest = sha256()
    for file in sorted(folder.rglob("*")):
        if file.is_file():
            digest.update(bytes(file.relative_to(folder)))
            with file.open("rb") as opened:
                while part := opened.read(1 << 20):
                    digest.update(part)
    return digest.hexdigest()


# Uploads to a course website


def known_uploads(course: Path, assignment: str) -> dict[str, Upload]:
    """By student, the newest upload of all downloads so far."""
    file = course / MARKED / f"{assignment}.json"
    return msgspec.json.decode(file.read_bytes(), type=dict[str, Upload]) if file.exists() else {}


def remember_uploads(course: Path, assignment: str, uploads: Mapping[str, Upload]) -> None:
    record = msgspec.json.encode({**known_uploads(course, assignment), **uploads})
    (course / MARKED).mkdir(exist_ok=True)
    (course / MARKED / f"{assignment}.json").write_bytes(record)


def later_uploads(course: Path, assignment: str) -> set[str]:
    """The students whose files are not those of the first download."""
    file = course / MARKED / f"{assignment}.later"
    return set(file.read_text().splitlines()) if file.exists() else set()


def remember_later_upload(course: Path, assignment: str, student: str) -> None:
    with (course / MARKED / f"{assignment}.later").open("a") as file:
        file.write(f"{student}\n")


def zip_feedback(course: Path, assignment: str, students: Iterable[str]) -> Path | None:
    """One archive with the pages of those ``students`` who came from a download. None if it has no page."""
    uploads = known_uploads(course, assignment)
    if not uploads:
        return None
    file = course / "feedback" / f"{assignment}.zip"
    file.parent.mkdir(exist_ok=True)
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
        for student in sorted(uploads.keys() & students):
            for page in (course / "feedback" / student / assignment).glob("*.html"):
                archive.write(page, uploads[student].prefix + page.name)
        return file if archive.namelist() else None
