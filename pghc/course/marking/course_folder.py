"""Makes and updates the directory of an nbgrader course. It keeps what the teacher has changed or released."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from hashlib import file_digest, sha256
from pathlib import Path
from typing import Any

from pghc.course.copies.notebook_files import read_json
from pghc.course.marking.assignments import files_below
from pghc.course.marking.teachers_edits import set_aside
from pghc.errors import BadInput

#: By assignment and file, the digest of the version that was put there last.
RECORD = ".pghc-course.json"
#: By assignment and student, the digest of the marked files. The record is empty until marking has succeeded.
MARKED = ".pghc-marked"


def update_assignments(course: Path, assignments: Mapping[str, Mapping[str, bytes]]) -> Iterator[str]:
    """Put the files of each assignment into ``source``, and give a message about each one that is not up to date."""
    record: dict[str, dict[str, str]] = {}
    with suppress(FileNotFoundError, ValueError):
        record = json.loads((course / RECORD).read_text())
    made = updated = 0
    for name, files in assignments.items():
        folder = course / "source" / name
        new = {file: _digest_of_new(file, content) for file, content in files.items()}
        ours = {*files, *record.get(name, {})}
        now = {file: content_digest(folder / file) for file in ours if (folder / file).exists()}
        for file in sorted(files_below(folder).keys() - ours):
            yield f"source/{name}/{file} is not from its lesson. Move it away, unless the students should get it."
        if now and now != new and (reason := _reason_to_keep(course, name, now, record.get(name))):
            yield f"{name} differs from its lesson, and was kept. {reason}"
            continue
        if now != new:
            for dropped in sorted(now.keys() - new.keys()):  # it may be the teacher's last copy
                aside = set_aside(course, folder / dropped, Path(name, dropped))
                yield f"{name} no longer has {dropped}, because its lesson does not. The file is now {aside}"
            for file, content in files.items():
                (folder / file).parent.mkdir(parents=True, exist_ok=True)
                (folder / file).write_bytes(content)
            if now:
                updated += 1
            else:
                made += 1
        record[name] = new
        (course / RECORD).write_text(json.dumps(record, indent=1))
    yield f"Made {made} assignments in {course}, and updated {updated}."


def _reason_to_keep(course: Path, name: str, now: Mapping[str, str], recorded: Mapping[str, str] | None) -> str:
    """Why an assignment's source must not be overwritten, and what to do. Empty if it may be overwritten."""
    remedy = f"To get the new version, move source/{name} away and run this command again."
    if (course / "release" / name).exists():
        return f"It is released, and its marks depend on it. {remedy} Once it has marks, its exercises must stay."
    if recorded is None:
        return f"There is no record of whether you have changed it. {remedy}"
    return "" if now.items() <= recorded.items() else f"You have changed it. {remedy}"


def content_digest(file: Path) -> str:
    """A hash of the file. Running and saving a notebook does not change it."""
    if file.suffix == ".ipynb":
        with suppress(BadInput, AttributeError, KeyError, TypeError):
            return _digest_of_cells(read_json(file))
    with file.open("rb") as opened:
        return file_digest(opened, "sha256").hexdigest()


def _digest_of_new(name: str, content: bytes) -> str:
    """The `content_digest` of a file that we have made, and not written yet."""
    return _digest_of_cells(json.loads(content)) if name.endswith(".ipynb") else sha256(content).hexdigest()


def _digest_of_cells(notebook: Mapping[str, Any]) -> str:
    cells = []
    for cell in notebook["cells"]:
        cells.append(["".join(cell["source"]), cell["metadata"].get("nbgrader"), cell["metadata"].get("tags", [])])
    return sha256(json.dumps(cells, sort_keys=True).encode()).hexdigest()
