"""Keeps the files that a teacher has added or edited in places that nbgrader overwrites, such as grades.csv.

Each file that a command writes there leaves a receipt in the course, so a course can be moved or copied.
"""

import os
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from hashlib import file_digest
from itertools import count
from pathlib import Path

from pghc.course.marking.assignments import files_below

_RECEIPTS = ".pghc-written"


@contextmanager
def keeping_edits(course: Path, pattern: str, say: Callable[[str], None]) -> Iterator[None]:
    """The block may rewrite all that matches ``pattern``. If that hits a file of the teacher, a copy is kept."""
    before = _receipts(course, pattern)
    theirs = [name for name, receipt in before.items() if not receipt.exists()]
    with tempfile.TemporaryDirectory(dir=course, prefix=".keep-") as temporary:
        copies = {name: Path(shutil.copy2(course / name, f"{temporary}/{n}")) for n, name in enumerate(theirs)}
        try:
            yield
        finally:
            after = _receipts(course, pattern)
            for name, copy in copies.items():
                if after.get(name) != before[name]:
                    say(f"This command has replaced or removed {name}. Its copy is {set_aside(course, copy, name)}")
            for receipt in {*after.values()} - {*before.values()}:
                receipt.parent.mkdir(exist_ok=True)
                receipt.touch()


def set_aside(course: Path, file: Path, name: Path) -> Path:
    """Move the file to ``name`` in the course's folder ``removed``, or to a numbered name if that is taken."""
    wanted = aside = course / "removed" / name
    numbers = count(2)
    while os.path.lexists(aside):
        aside = wanted.with_stem(f"{wanted.stem}-{next(numbers)}")
    aside.parent.mkdir(parents=True, exist_ok=True)
    return file.replace(aside)


def _receipts(course: Path, pattern: str) -> dict[Path, Path]:
    """By the name of each file, the receipt that it has if a command wrote it."""
    receipts = {}
    for found in course.glob(pattern):
        files = [found] if found.is_file() else [*files_below(found).values()]
        for file in files:
            name = file.relative_to(course)
            with suppress(PermissionError), file.open("rb") as opened:  # marking names such a file
                checksum = file_digest(opened, "sha256")
                checksum.update(b"\0" + bytes(name))
                receipts[name] = course / _RECEIPTS / checksum.hexdigest()
    return receipts
