"""The project reaches a student, alone or in a class, and an update keeps the student's server."""

import re
import shutil
from pathlib import Path

import nbformat
import pytest
from lessons.course import read_assignments

from pghc.course.copies.lesson_files import CHECKOUT
from pghc.course.copies.student_copy import update

NOTEBOOK = "project/project-raft.ipynb"
SERVER = "project/raft.py"


def links(text: str) -> list[str]:
    return re.findall(r"\]\((?!https:)([^)]+)\)", text)


def test_a_copys_start_page_leads_to_the_project_and_its_links_stay_in_the_copy(tmp_path: Path) -> None:
    update(tmp_path, CHECKOUT, "1")
    assert NOTEBOOK in links((tmp_path / "README.md").read_text())
    targets = links((tmp_path / NOTEBOOK).read_text())
    assert "raft.py" in targets
    for target in targets:
        assert (tmp_path / "project" / target).is_file()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
def test_an_edited_server_stays_byte_for_byte_whatever_an_update_brings(encoding: str, tmp_path: Path) -> None:
    source, copy = tmp_path / "package", tmp_path / "copy"
    shutil.copytree(CHECKOUT / "project", source / "project")
    update(copy, source, "1")
    mine = f"# Zoë's server\r\n{(copy / SERVER).read_text()}".encode(encoding)
    (copy / SERVER).write_bytes(mine)
    assert update(copy, source, "2").new == 0

    (source / SERVER).write_text("# a new interface")
    assert update(copy, source, "3").kept == {SERVER: "project/raft.3.py"}
    assert (copy / "project/raft.3.py").read_text() == "# a new interface"

    shutil.rmtree(source / "project")
    update(copy, source, "4")
    assert (copy / SERVER).read_bytes() == mine


def test_the_assignment_keeps_its_released_ids_and_points_and_links_to_other_assignments() -> None:
    assignments = read_assignments([])
    files = assignments["project-raft"]
    assert files.keys() == {"project-raft.ipynb", "raft.py"}
    text = files["project-raft.ipynb"].decode()
    graded = [cell.metadata.nbgrader for cell in nbformat.reads(text, 4).cells if "nbgrader" in cell.metadata]
    assert {each.grade_id: each.points for each in graded} == {
        "project-election": 3,
        "project-replication": 6,
        "project-restarts": 3,
        "project-five-servers": 2,
        "project-reads": 3,
        "project-snapshots": 3,
    }
    for target in map(Path, links(text)):
        assert target.name in assignments[target.parent.name or "project-raft"]
