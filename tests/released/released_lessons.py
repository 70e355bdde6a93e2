"""Lessons that a reader copied from a released version run on today's package, and their solutions are accepted.

Together they take long, and pytest-xdist gives a file to one process. So each ``test_lessons_N.py`` runs one part.
"""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from lessons_run import in_kernel
from release import RELEASES, ROOT

from pghc.cluster.kubernetes.kind import Kind
from pghc.cluster.local.embedded import Embedded

#: These lessons need Kubernetes.
ON_KIND = ("15", "16")
#: Of an older release, CI runs only these lessons. The newest release has a later version of each of the others.
CORE = ("03", "04", "05", "06")
PARTS = 5
MARKS = [pytest.mark.slow, pytest.mark.timeout(900)]


def lessons_of(commit: str, *, on_kind: bool = False) -> list[str]:
    """The commit's lessons without Kubernetes, or those on it. The list is empty if the clone lacks the commit."""
    command = ["git", "ls-tree", "--name-only", commit, "notebooks/"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
    files = [Path(line) for line in done.stdout.splitlines()]
    return [file.stem for file in files if file.suffix == ".ipynb" and file.name.startswith(ON_KIND) == on_kind]


def part(number: int) -> list[object]:
    """The name and the release of each lesson in part 1 to `PARTS`."""
    lessons = sorted((name, release) for release in RELEASES for name in lessons_of(release))
    newest = next(iter(RELEASES))
    always = [(name, release) for name, release in lessons if release == newest or name.startswith(CORE)]
    others = [pytest.param(*lesson, marks=pytest.mark.exhaustive) for lesson in lessons if lesson not in always]
    return [*always, *others][number - 1 :: PARTS]


def check_after_running(name: str, tree: Path, cluster: Embedded | Kind) -> str:
    """Run this lesson of the release in ``tree``. Returns what its check then says about the model solution."""
    cluster.up()
    notebooks = tree / "notebooks"
    with in_kernel(notebooks / f"{name}.ipynb", notebooks, cluster) as lesson:
        lesson.execute()  # fails at the first cell that does
        lesson.inject((notebooks / f"solutions/{name[:2]}.py").read_text(), pop=True)
        check = lesson.execute_cell("check")
    return str(check.outputs)
