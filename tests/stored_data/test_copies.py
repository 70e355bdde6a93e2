"""A copy of the lessons that a released version made gets today's lessons, and the reader loses nothing."""

import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from urllib.parse import unquote

import pytest

from pghc.course.copies.lesson_files import CHECKOUT
from pghc.course.copies.student_copy import RECORD, find
from tests.helpers.release import VERSION_0_8, environment

#: The two versions whose lessons have no folders.
FLAT = ["2fb4eb7", "0808f06"]
without_folders = pytest.mark.parametrize("commit", FLAT)
#: The newest and the oldest version whose lessons have folders.
IN_FOLDERS = [VERSION_0_8, "997a494"]
with_folders = pytest.mark.parametrize("commit", IN_FOLDERS)
each_layout = pytest.mark.parametrize("commit", [*IN_FOLDERS, *FLAT])


def contents(directory: Path) -> dict[str, bytes]:
    files = (path for path in directory.rglob("*") if path.is_file() and path.name != RECORD)
    return {str(path.relative_to(directory)): path.read_bytes() for path in files}


def links(page: Path) -> set[str]:
    return {unquote(target) for target in re.findall(r"\]\(([^)\s]+)\)", page.read_text())}


def edit(path: Path) -> None:
    path.write_bytes(path.read_bytes() + b"\n\n")


@pytest.fixture
def released(commit: str, files_of: Callable[[str], Path]) -> Path:
    return files_of(commit)


@pytest.fixture
def copy(commit: str, released: Path, tmp_path: Path) -> Path:
    """As the released code makes it."""
    functions = {
        "0808f06": "pghc.cli.lessons import renew",
        VERSION_0_8: "pghc.course.copies.student_copy import update",
    }
    function = functions.get(commit, "pghc.cli.copies import update")
    code = f"from pathlib import Path; from {function} as copy; copy(Path('copy'), Path(input()), '0.1.0')"
    subprocess.run(
        [sys.executable, "-P", "-c", code],
        input=str(released / "notebooks"),
        text=True,
        cwd=tmp_path,
        env=environment(released),
        timeout=120,
        check=True,
    )
    assert any((tmp_path / "copy").rglob("*-chain.ipynb"))
    return tmp_path / "copy"


@pytest.fixture
def fresh(tmp_path: Path) -> dict[str, bytes]:
    """The files of a new copy."""
    return contents(find(tmp_path / "fresh").directory)


@each_layout
def test_an_untouched_copy_becomes_a_new_one(copy: Path, fresh: dict[str, bytes]) -> None:
    assert find(copy).start == "README.md"
    assert contents(copy) == fresh
    assert not (copy / "pictures").exists()


@without_folders
def test_an_edited_lesson_stays_with_all_that_it_needs_and_the_new_ones_arrive(
    copy: Path, fresh: dict[str, bytes]
) -> None:
    edit(copy / "00-tour.ipynb")
    before = contents(copy)
    find(copy)
    after = contents(copy)
    assert after == before | fresh | {"README.md": after["README.md"]}
    assert find(copy).new == 0
    assert contents(copy) == after


@without_folders
def test_the_start_page_names_each_earlier_lesson_with_its_successor(copy: Path) -> None:
    edit(copy / "04-chain.ipynb")
    (copy / "04-chain (mine).ipynb").write_text("{}")
    page = copy / find(copy).start
    assert "| [04-chain](04-chain.ipynb) | [1-core/02-chain](1-core/02-chain.ipynb) |" in page.read_text()
    lessons = {str(path.relative_to(copy)) for path in copy.rglob("*.ipynb")}
    assert "may no longer run" in page.read_text()
    assert find(copy).earlier["04-chain.ipynb"] == ["1-core/02-chain.ipynb"]
    assert links(page) == lessons | {"map.md", "glossary.md"}


@without_folders
def test_an_edited_start_page_stays_and_the_new_one_beside_it_is_opened_each_time(copy: Path) -> None:
    edit(copy / "README.md")
    edit(copy / "04-chain.ipynb")
    mine = (copy / "README.md").read_bytes()
    start = find(copy).start
    assert (copy / "README.md").read_bytes() == mine
    assert {"04-chain.ipynb", "1-core/02-chain.ipynb"} <= links(copy / start)
    assert find(copy).start == start


@with_folders
def test_edited_lessons_stay_and_todays_version_of_each_is_there_too(copy: Path, fresh: dict[str, bytes]) -> None:
    for lesson in copy.rglob("*.ipynb"):
        edit(lesson)
    before = contents(copy)
    kept = find(copy).kept
    after = contents(copy)
    for name in (name for name in before if name.endswith(".ipynb")):
        assert after[name] == before[name]
        if name in fresh and before[name] != fresh[name] + b"\n\n":
            assert after[kept[name]] == fresh[name]
            assert {name, kept[name]} <= links(copy / "README.md")
    assert find(copy).new == 0


@with_folders
def test_the_project_arrives_beside_a_server_that_the_student_has_put_there(
    copy: Path, fresh: dict[str, bytes]
) -> None:
    (copy / "project").mkdir(exist_ok=True)
    (copy / "project/raft.py").write_bytes(b"mine")
    find(copy)
    after = contents(copy)
    assert after["project/raft.py"] == b"mine"
    assert after["project/project-raft.ipynb"] == fresh["project/project-raft.ipynb"]


@each_layout
def test_the_lessons_of_a_checkout_are_opened_as_they_are(released: Path) -> None:
    for directory in (released / "notebooks", CHECKOUT):
        before = contents(directory)
        assert (directory / find(directory).start).exists()
        assert contents(directory) == before
