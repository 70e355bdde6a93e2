"""Makes a release either whole or not at all. nbgrader deletes the old one before it tries the new one."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pghc.course.marking.assignments import files_below
from pghc.course.marking.course_folder import MARKED, content_digest
from pghc.course.marking.file_names import grade_ids
from pghc.errors import BadInput


@contextmanager
def staged_release(course: Path, name: str) -> Iterator[Path]:
    """A folder to generate into, which then replaces the release. After a failure, the gradebook is restored."""
    gradebook = course / "gradebook.db"
    before = gradebook.read_bytes() if gradebook.exists() else None
    with tempfile.TemporaryDirectory(dir=course, prefix=".release-") as temporary:
        stage = Path(temporary)
        try:
            yield stage
        except BaseException:
            if before is None:
                gradebook.unlink(missing_ok=True)
            elif gradebook.read_bytes() != before:
                gradebook.write_bytes(before)
            raise
        release = course / "release" / name
        release.parent.mkdir(exist_ok=True)
        if release.exists():
            release.rename(stage / f"{name}.old")
        (stage / name).rename(release)


def refuse_solutions(name: str, release: Path) -> None:
    """Raise `BadInput` if a file of the new ``release`` has solutions, as an editor's backup of the notebook does."""
    for file in sorted(release.rglob("*")):
        if file.is_file() and b"BEGIN SOLUTION" in file.read_bytes():
            what = f"source/{name}/{file.relative_to(release)} has solutions, so nothing was released"
            raise BadInput(what, "Move it away.")


def record_source(course: Path, name: str) -> None:
    """Remember the source of the release. Marking reads the source, which also has hidden tests and solutions."""
    (course / MARKED).mkdir(exist_ok=True)
    (course / MARKED / f"{name}.source").write_text(_digest_of_source(course, name))


def has_source_changed(course: Path, name: str) -> bool:
    """Whether the source differs from that of the release. False for a release without a record."""
    record = course / MARKED / f"{name}.source"
    return record.exists() and record.read_text() != _digest_of_source(course, name)


def _digest_of_source(course: Path, name: str) -> str:
    files = sorted(files_below(course / "source" / name).items())
    return "".join(f"{content_digest(file)} {relative}\n" for relative, file in files)


def changed_cells(course: Path, name: str) -> str:
    """The names of the graded cells that are only in the source, or only in the release."""
    ids: dict[str, set[str]] = {"source": set(), "release": set()}
    for step, found in ids.items():
        for file in (course / step / name).glob("*.ipynb"):
            found.update(grade_ids(file))
    return ", ".join(sorted(ids["source"] ^ ids["release"])) if ids["release"] else ""


def refusal_of_new_cells(course: Path, name: str) -> BadInput:
    cells = changed_cells(course, name) or "a graded cell"
    return BadInput(
        f"{name} has marks, so no exercise or question can be added, removed or renamed ({cells}). Nothing has changed",
        f'Undo that in source/{name}. To withdraw an exercise, set "points" to 0 in the metadata of its check. '
        "Put a new exercise into a new assignment.",
    )
