"""Lessons that a reader copied from a released version run on today's package, and their solutions are accepted."""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from release import RELEASES, ROOT
from testbook import testbook

from pghc.cluster.local.embedded import Embedded

#: These lessons need Kubernetes.
ON_KIND = ("15", "16")


def git(*arguments: str) -> list[Path]:
    """The files that git lists. There are none in a clone that lacks the commit."""
    done = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
    return [Path(line) for line in done.stdout.splitlines()]


def changed_since(commit: str) -> list[str]:
    """The lessons of ``commit`` that differ from today's, or whose solutions do. tests/notebooks runs the others."""
    changed = {file.name[:2] for file in git("diff", "--name-only", "--no-renames", commit, "--", "notebooks")}
    lessons = [file.stem for file in git("ls-tree", "--name-only", commit, "notebooks/") if file.suffix == ".ipynb"]
    return [name for name in lessons if name[:2] in changed and not name.startswith(ON_KIND)]


LESSONS = [(release, name) for release in RELEASES for name in changed_since(release)]


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize(("release", "name"), LESSONS)
def test_a_released_lesson_runs_to_its_end(
    release: str, name: str, files_of: Callable[[str], Path], running_cluster: Embedded, monkeypatch: pytest.MonkeyPatch
) -> None:
    running_cluster.up()
    monkeypatch.setenv("PGHC_BACKEND", "embedded")
    monkeypatch.setenv("PGHC_DIR", str(running_cluster.directory))
    notebooks = files_of(release) / "notebooks"
    options = {"resources": {"metadata": {"path": str(notebooks)}}, "timeout": 300, "startup_timeout": 300}
    with testbook(notebooks / f"{name}.ipynb", execute=False, iopub_timeout=300, **options) as lesson:
        lesson.execute()  # fails at the first cell that does
        lesson.inject((notebooks / f"solutions/{name[:2]}.py").read_text(), pop=True)
        lesson.execute_cell("check")
        assert "GREEN" in str(lesson.cells[lesson._cell_index("check")].outputs)
