"""Lessons that a reader copied from a released version run on today's package, and their solutions are accepted."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.helpers.git import git
from tests.helpers.lessons_run import in_kernel
from tests.helpers.release import NEWEST, RELEASES

pytestmark = pytest.mark.timeout(900)

#: These lessons need Kubernetes.
ON_KIND = ("15-kubernetes", "16-kubernetes", "05-kubernetes")
#: Exercises that these releases' lessons no longer have. Their solutions are there for readers with older copies.
REPLACED = dict.fromkeys(("5e271eb", "dea548e", "c40578d"), ("05-common", "06-anomaly"))
REPLACED["c38fe18"] = ("05-common", "05-early", "06-anomaly", "14-truncate")


def lessons() -> Iterator[object]:
    """The lessons of each release. CI runs the newest release's core course without Kubernetes."""
    for release in RELEASES:
        listed = git("ls-tree", "-r", "--name-only", release, "notebooks/")
        if not listed:  # one test says that the commit is missing
            yield pytest.param(release, Path(), None, marks=pytest.mark.slow, id=release)
            continue
        for file in (Path(line) for line in listed.decode().splitlines() if line.endswith(".ipynb")):
            on_kind = file.name.startswith(ON_KIND)
            marks = [pytest.mark.kind if on_kind else pytest.mark.slow]
            if on_kind or release != NEWEST or file.parent.name != "1-core":
                marks.append(pytest.mark.exhaustive("an older release"))
            backend = "running_kind" if on_kind else "running_cluster"
            yield pytest.param(release, file, backend, marks=marks, id=f"{release}-{file.stem}")


@pytest.mark.parametrize(("release", "file", "backend"), [*lessons()])
def test_a_released_lesson_runs_to_its_end_and_accepts_its_solutions(release, file, backend, files_of, request):
    notebook = files_of(release) / file
    cluster = request.getfixturevalue(backend)
    cluster.up()
    number = file.name[:2]
    solutions = sorted(files_of(release).glob(f"notebooks/solutions/{number}*.py"))
    solutions = [each for each in solutions if each.stem not in REPLACED.get(release, ())]
    assert solutions
    with in_kernel(notebook, notebook.parent, cluster) as lesson:
        lesson.execute()  # fails at the first cell that does
        for solution in solutions:
            lesson.inject(solution.read_text(), pop=True)
            check = lesson.execute_cell("check" + solution.stem.removeprefix(number))  # 04-wait.py has "check-wait"
            assert "GREEN" in str(check.outputs), solution.name
