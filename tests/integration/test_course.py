"""A teacher's way: nbgrader's own tool makes an assignment of a lesson, collects what came and grades it."""

from __future__ import annotations

import csv
import os
import subprocess
from pathlib import Path

import nbformat
import pytest

from pghc.cluster.local.embedded import Embedded

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1500)]

ROOT = Path(__file__).parents[2]
LESSON = "19-counting"
RIGHT = (ROOT / "notebooks/solutions/19.py").read_text()
ANSWERS = {"right": RIGHT, "wrong": RIGHT.replace("max(x[0], y[0])", "x[0] + y[0]")}


def exercise(notebook: nbformat.NotebookNode) -> nbformat.NotebookNode:
    [found] = [cell for cell in notebook.cells if "exercise" in cell.metadata.get("tags", [])]
    return found


def errors(course: Path, who: str) -> dict[str, str]:
    """By tag: what the cells of a graded notebook raised."""
    notebook = nbformat.read(course / "autograded" / who / LESSON / f"{LESSON}.ipynb", as_version=4)
    return {
        cell.metadata["tags"][0]: output.evalue
        for cell in notebook.cells
        for output in cell.get("outputs", [])
        if output.output_type == "error"
    }


@pytest.fixture(scope="module")
def course(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """As `make course` makes it, in an environment of its own, which it makes, too."""
    place = tmp_path_factory.mktemp("course") / "course"
    done = subprocess.run(["make", "course", f"COURSE={place}"], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return place


def nbgrader(course: Path, cluster: Embedded, *words: str) -> None:
    environment = {**os.environ, "PGHC_DIR": str(cluster.directory), "PGHC_BACKEND": "embedded"}
    environment["PATH"] = f"{ROOT}/.venv-course/bin:{environment['PATH']}"
    command = [ROOT / ".venv-course/bin/nbgrader", *words]
    done = subprocess.run(command, cwd=course, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_every_lesson_has_a_source_with_its_solution_and_what_a_teacher_changed_is_left(course: Path) -> None:
    for lesson in (ROOT / "notebooks").glob("*.ipynb"):
        made = nbformat.read(course / "source" / lesson.stem / lesson.name, as_version=4)
        assert (ROOT / f"notebooks/solutions/{lesson.name[:2]}.py").read_text() in exercise(made).source
    changed = course / "source/00-tour/00-tour.ipynb"
    changed.write_text("changed")
    subprocess.run([ROOT / ".venv-course/bin/python", ROOT / "scripts/course.py", course], check=True)
    assert changed.read_text() == "changed"


def test_nbgrader_releases_the_lesson_collects_answers_and_gives_the_right_one_the_point(
    course: Path, running_cluster: Embedded
) -> None:
    nbgrader(course, running_cluster, "generate_assignment", LESSON)
    released = course / "release" / LESSON / f"{LESSON}.ipynb"
    ours = nbformat.read(ROOT / f"notebooks/{LESSON}.ipynb", as_version=4)
    cells = nbformat.read(released, as_version=4).cells
    assert [cell.source.rstrip() for cell in cells] == [cell.source for cell in ours.cells], "students get the lesson"
    assert not any(cell.get("outputs") for cell in cells)

    sent = course / "downloaded" / LESSON / "archive"
    sent.mkdir(parents=True)
    for who, answer in ANSWERS.items():
        notebook = nbformat.read(released, as_version=4)
        exercise(notebook).source += f"\n\n{answer}"
        nbformat.write(notebook, sent / f"{who}_{LESSON}.ipynb")
    nbgrader(course, running_cluster, "zip_collect", LESSON)
    nbgrader(course, running_cluster, "autograde", LESSON)
    nbgrader(course, running_cluster, "export")
    with (course / "grades.csv").open() as file:
        scores = {row["student_id"]: (float(row["score"]), float(row["max_score"])) for row in csv.DictReader(file)}
    assert scores == {"right": (1, 1), "wrong": (0, 1)}
    assert errors(course, "right") == {}
    assert errors(course, "wrong").keys() == {"check"}
