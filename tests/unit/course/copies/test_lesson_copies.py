"""The reader's copy of the lessons: what is updated, what is kept, and that no interruption breaks it."""

import json
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from jupyterlab.labapp import LabApp

from pghc.cli import lessons
from pghc.cli.lessons import say_where
from pghc.course.copies import student_copy
from pghc.course.copies.lesson_files import CHECKOUT, FOLD_SUMMARY
from pghc.course.copies.student_copy import RECORD, Copy, find, update
from pghc.errors import BadInput

Files = dict[str, str]


def lesson(text: str) -> str:
    return json.dumps(
        {"cells": [{"cell_type": "code", "source": text, "outputs": [], "execution_count": None}]}, indent=1
    )


FIRST = {
    "00-tour.ipynb": lesson("tour"),
    "01-one.ipynb": lesson("one"),
    "README.md": "words",
    "solutions/00.py": "answer",
}
SECOND = {
    **FIRST,
    "00-tour.ipynb": lesson("a better tour"),
    "01-one.ipynb": lesson("a better one"),
    "02-two.ipynb": lesson("two"),
}


def lay(place: Path, files: Files) -> Path:
    for name, text in files.items():
        (place / name).parent.mkdir(parents=True, exist_ok=True)
        (place / name).write_text(text)
    return place


def there(place: Path) -> Files:
    """All files but the record."""
    files = (path for path in place.rglob("*") if path.is_file() and path.name != RECORD)
    return {str(path.relative_to(place)): path.read_text() for path in files}


@pytest.fixture
def source(tmp_path: Path) -> Path:
    return lay(tmp_path / "package", FIRST)


@pytest.fixture
def newer(tmp_path: Path) -> Path:
    return lay(tmp_path / "newer package", SECOND)


@pytest.fixture
def copy(tmp_path: Path, source: Path) -> Path:
    return update(tmp_path / "mine/lessons", source, "1").directory


def test_a_copy_has_every_file_and_notebooks_have_no_outputs(source: Path, copy: Path) -> None:
    assert there(copy) == FIRST
    ran = {
        "cells": [{"cell_type": "code", "source": "tour", "outputs": [{"text": "the answer"}], "execution_count": 7}]
    }
    lay(source, {"00-tour.ipynb": json.dumps(ran), "solutions/__pycache__/00.pyc": "compiled by pip"})
    assert update(copy, source, "1") == Copy(copy, "1")
    assert there(copy) == FIRST


def test_an_explanation_is_folded_below_its_heading_and_other_text_stays(tmp_path: Path) -> None:
    texts = [["It forks.\n", "\n", "Always."], "## Why\n\nIt forks."]
    cells = [{"cell_type": "markdown", "source": text, "metadata": {"tags": ["explanation"]}} for text in texts]
    cells.append({"cell_type": "markdown", "source": "Next", "metadata": {}})
    source = lay(tmp_path / "package", {"01-one.ipynb": json.dumps({"cells": cells})})
    update(tmp_path / "copy", source, "1")
    copied = json.loads((tmp_path / "copy/01-one.ipynb").read_text())["cells"]
    assert "The explanation" in FOLD_SUMMARY
    fold = f"<details><summary>{FOLD_SUMMARY}</summary>\n\n{{}}\n\n</details>".format
    assert [cell["source"] for cell in copied] == [
        fold("It forks.\n\nAlways."),
        f"## Why\n\n{fold('It forks.')}",
        "Next",
    ]


def test_unchanged_files_are_updated_and_changed_ones_kept_with_the_new_version_beside_them(
    copy: Path, newer: Path
) -> None:
    mine = {"01-one.ipynb": "my answer", "README.md": "my notes"}
    lay(copy, mine)
    assert update(copy, newer, "2").kept == {"01-one.ipynb": "01-one.2.ipynb", "README.md": "README.2.md"}
    assert there(copy).items() >= (SECOND | mine | {"01-one.2.ipynb": SECOND["01-one.ipynb"]}).items()
    (copy / "01-one.2.ipynb").unlink()
    update(copy, newer, "2")
    assert not (copy / "01-one.2.ipynb").exists(), "a new version that was deleted does not come back"


def test_an_edited_old_lesson_is_named_with_its_new_version_until_it_is_moved(copy, newer, capsys):
    lay(copy, {"01-one.ipynb": "my answer"})
    update(copy, newer, "2")
    lay(copy, {"01-one.2.ipynb": "my new answer", "00-tour.ipynb": "an answer in today's lesson"})
    say_where(update(copy, newer, "2"))
    said = " ".join(capsys.readouterr().out.split())
    assert "01-one.ipynb, so it was kept, but it may no longer run. The new version is 01-one.2.ipynb." in said
    assert "00-tour" not in said
    assert "may no longer run" in there(copy)["README.md"]
    assert "| [01-one](01-one.ipynb) | [01-one.2](01-one.2.ipynb) |" in there(copy)["README.md"]
    (copy / "01-one.ipynb").unlink()
    update(copy, newer, "2")
    lay(copy, {"01-one.ipynb": "an answer in the fresh copy"})
    assert update(copy, newer, "2").earlier == {}
    assert there(copy)["README.md"] == SECOND["README.md"]


def test_a_lesson_that_an_earlier_update_has_kept_is_named_with_the_newest_version(copy, source):
    record = json.loads((copy / RECORD).read_text())
    lay(copy, {RECORD: json.dumps({name: record[name] for name in FIRST})})  # as 0.7.0 wrote it
    lay(copy, {"01-one.ipynb": "mine", "01-one.0.9.0.ipynb": "mine too", "01-one.0.10.0.ipynb": FIRST["01-one.ipynb"]})
    newest = ["01-one.0.10.0.ipynb"]
    assert update(copy, source, "1").earlier == {"01-one.ipynb": newest, "01-one.0.9.0.ipynb": newest}


def test_a_changed_file_that_is_no_lesson_is_named_with_its_new_version(copy, newer, capsys):
    lay(copy, {"solutions/00.py": "mine"})
    say_where(update(copy, lay(newer, {"solutions/00.py": "a better answer"}), "2"))
    said = " ".join(capsys.readouterr().out.split())
    assert "solutions/00.py, so it was kept. The new version is solutions/00.2.py." in said


def test_a_new_version_beside_a_lesson_stays_new_when_the_lesson_is_copied_again(copy, newer):
    lay(copy, {"01-one.ipynb": "my answer"})
    update(copy, newer, "0.8.0")
    lay(copy, {"01-one.0.8.0.ipynb": "my new answer"})
    (copy / "01-one.ipynb").unlink()
    assert update(copy, newer, "0.8.0").earlier == {}


def test_an_old_lesson_is_not_listed_without_a_new_one_to_go_to(copy, newer):
    lay(copy, {"01-one.ipynb": "my answer"})
    update(copy, newer, "0.8.0")
    (copy / "01-one.0.8.0.ipynb").unlink()
    assert update(copy, newer, "0.8.0").earlier == {}


def test_an_untouched_version_beside_a_lesson_is_not_listed_when_a_newer_one_arrives(copy, source, newer):
    lay(copy, {"01-one.ipynb": "my answer"})
    update(copy, newer, "0.8.0")
    update(copy, lay(source, {"01-one.ipynb": lesson("the best one")}), "0.9.0")
    assert "| [01-one](01-one.ipynb) | [01-one.0.9.0]" in there(copy)["README.md"]
    assert "0.8.0" not in there(copy)["README.md"]


def test_a_write_that_is_interrupted_leaves_no_file_behind(copy, newer):
    with ended_after(0):
        update(copy, newer, "2")
    assert there(copy) == FIRST


def test_a_lesson_that_is_too_large_to_read_is_kept(copy, newer):
    os.truncate(copy / "01-one.ipynb", 1 << 36)
    assert update(copy, newer, "2").earlier == {"01-one.ipynb": ["01-one.2.ipynb"]}
    assert (copy / "01-one.ipynb").stat().st_size == 1 << 36


def test_a_checkout_whose_version_stays_the_same_still_shows_each_new_lesson(
    copy: Path, newer: Path, tmp_path: Path
) -> None:
    lay(copy, {"01-one.ipynb": "my answer"})
    update(copy, newer, "1")
    lay(copy, {"01-one.1.ipynb": "my better answer"})
    third = lay(tmp_path / "third", SECOND | {"01-one.ipynb": lesson("the best one")})
    assert update(copy, third, "1").kept == {"01-one.ipynb": "01-one.1-2.ipynb"}
    assert there(copy)["01-one.1.ipynb"] == "my better answer"


def test_with_a_damaged_record_no_file_is_replaced_and_the_new_versions_still_arrive(copy: Path, newer: Path) -> None:
    lay(copy, {"01-one.ipynb": "my answer", RECORD: "{"})
    before = there(copy)
    kept = update(copy, newer, "2").kept
    assert kept == {"00-tour.ipynb": "00-tour.2.ipynb", "01-one.ipynb": "01-one.2.ipynb", "README.md": "README.2.md"}
    assert before.items() <= there(copy).items()


def test_a_link_of_the_reader_stays_although_its_target_is_away(copy: Path, newer: Path, tmp_path: Path) -> None:
    link = copy / "01-one.ipynb"
    link.unlink()
    link.symlink_to(tmp_path / "unplugged disk/mine.ipynb")
    assert update(copy, newer, "2").kept == {"01-one.ipynb": "01-one.2.ipynb"}
    assert link.is_symlink()


def test_missing_files_are_copied_again(source: Path, copy: Path) -> None:
    shutil.rmtree(copy / "solutions")
    update(copy, source, "1")
    assert there(copy) == FIRST


def test_a_copy_made_by_the_released_version_is_updated(copy: Path, newer: Path) -> None:
    """It had outputs, and one hash for each file."""
    old = '{"cells": [{"cell_type": "code", "source": "tour", "outputs": ["result"], "execution_count": 1}]}'
    lay(copy, {"00-tour.ipynb": old})
    record = json.loads((copy / RECORD).read_text())
    record["00-tour.ipynb"] = [student_copy.sha256(old.encode()).hexdigest()]
    (copy / RECORD).write_text(json.dumps(record))
    assert update(copy, newer, "2").kept == {}
    assert there(copy) == SECOND


# Files that only an earlier version had

IN_FOLDERS = {"1-core/01-causality.ipynb": lesson("causality"), "README.md": "# Lessons\n"}


@pytest.fixture
def in_folders(tmp_path: Path) -> Path:
    return lay(tmp_path / "package with folders", IN_FOLDERS)


def test_earlier_files_go_if_the_reader_changed_none_and_other_files_stay(copy: Path, in_folders: Path) -> None:
    lay(copy, {"notes.txt": "mine"})
    update(copy, in_folders, "2")
    assert there(copy) == IN_FOLDERS | {"notes.txt": "mine"}


@pytest.mark.parametrize("name", ["01-one.ipynb", "solutions/00.py", "00-tour-Copy1.ipynb"])
def test_earlier_files_all_stay_until_the_readers_own_is_gone(name: str, copy: Path, in_folders: Path) -> None:
    lay(copy, {name: "mine"})
    update(copy, in_folders, "2")
    assert there(copy) | {"README.md": ""} == FIRST | IN_FOLDERS | {name: "mine", "README.md": ""}
    (copy / name).unlink()
    update(copy, in_folders, "2")
    assert there(copy) == IN_FOLDERS


def test_of_the_earlier_lessons_only_the_readers_own_is_called_edited(copy: Path, in_folders: Path) -> None:
    lay(copy, {"00-tour-Copy1.ipynb": "mine"})
    assert update(copy, in_folders, "2").earlier == {"00-tour-Copy1.ipynb": ["1-core/01-causality.ipynb"]}
    assert "| [00-tour](00-tour.ipynb) |" in there(copy)["README.md"]


def test_no_file_outside_the_copy_is_removed(copy: Path, in_folders: Path, tmp_path: Path) -> None:
    moved = (copy / "solutions").rename(tmp_path / "moved")
    (copy / "solutions").symlink_to(moved)
    update(copy, in_folders, "2")
    assert there(moved) == {"00.py": "answer"}


@pytest.mark.parametrize("absolute", [False, True])
def test_nor_one_that_the_record_names(absolute: bool, copy: Path, in_folders: Path) -> None:
    outside = lay(copy.parent.resolve(), {"00.py": "answer"}) / "00.py"
    record = json.loads((copy / RECORD).read_text())
    record[str(outside) if absolute else "../00.py"] = record["solutions/00.py"]
    (copy / RECORD).write_text(json.dumps(record))
    update(copy, in_folders, "2")
    assert outside.exists()


# Whatever happens in whatever order

NAMES = ["00-a.ipynb", "01-b.ipynb", "solutions/00.py"]
RELEASE = st.dictionaries(st.sampled_from(NAMES), st.integers(0, 3).map("ours {}".format).map(lesson), min_size=1)
EDITS = st.dictionaries(st.sampled_from(NAMES), st.sampled_from(["mine", "mine too", None]))


@contextmanager
def ended_after(steps: int | None) -> Iterator[None]:
    """The program is killed after so many files were replaced; None: it is not."""
    real, done = Path.replace, 0

    def replace(self: Path, target: Path) -> Path:
        nonlocal done
        if done == steps:
            raise KeyboardInterrupt
        done += 1
        return real(self, target)

    with patch.object(Path, "replace", replace), suppress(KeyboardInterrupt):
        yield


@settings(max_examples=50)
@given(st.lists(st.tuples(RELEASE, EDITS, st.none() | st.integers(0, 8)), min_size=1, max_size=5))
def test_no_change_of_the_reader_is_lost_and_every_new_version_arrives_even_after_interruptions(
    history: list[tuple[Files, Files, int | None]],
) -> None:
    with tempfile.TemporaryDirectory() as temporary:
        copy = Path(temporary, "copy")
        for number, (release, edits, killed) in enumerate(history):
            before = there(copy)
            source = lay(Path(temporary, str(number)), release)
            with ended_after(killed):
                update(copy, source, str(number))
            update(copy, source, str(number))
            after = there(copy)
            assert {name: text for name, text in before.items() if text.startswith("mine")}.items() <= after.items()
            for name, text in release.items():
                assert after[name] == text or after[name].startswith("mine")
                seen_before = any(text == earlier.get(name) for earlier, *_ in history[:number])
                assert text in after.values() or seen_before
            assert update(copy, source, str(number)).new == 0
            lay(copy, {name: text for name, text in edits.items() if text is not None})
            for name in (name for name, text in edits.items() if text is None):
                (copy / name).unlink(missing_ok=True)


# Where it cannot be


def test_a_file_in_the_way_and_a_directory_of_other_things_are_refused_by_name(tmp_path: Path, source: Path) -> None:
    lay(tmp_path, {"file": "mine", "course/thesis.tex": "mine"})
    for place, named in (("file", "is a file"), ("file/below", "Not a directory"), ("course", "thesis.tex")):
        with pytest.raises(BadInput, match=named) as error:
            update(tmp_path / place, source, "1")
        assert "Name an" in str(error.value)
    assert there(tmp_path / "course") == {"thesis.tex": "mine"}


@pytest.mark.parametrize("name", ["00-tour.ipynb", "1-core/01-causality.ipynb"])
def test_lessons_that_are_no_copy_of_ours_are_opened_as_they_are(name: str, tmp_path: Path, source: Path) -> None:
    own = lay(tmp_path / "own", {name: "translated"})
    assert update(own, source, "1") == Copy(own)
    assert there(own) == {name: "translated"}


@pytest.mark.skipif(os.geteuid() == 0, reason="root may write everywhere")
def test_a_directory_that_may_not_be_written_is_named(tmp_path: Path, source: Path) -> None:
    tmp_path.chmod(0o555)
    with pytest.raises(BadInput, match="Permission denied"):
        update(tmp_path / "copy", source, "1")


def test_in_a_checkout_the_lab_opens_a_copy_so_that_git_pull_is_never_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(CHECKOUT.parent)
    assert find().directory == tmp_path / "pghc-lessons"
    first = json.loads((tmp_path / "pghc-lessons/1-core/01-causality.ipynb").read_text())
    assert not any(cell.get("outputs") for cell in first["cells"])


@pytest.mark.filterwarnings("ignore:--terminado_settings=")  # the advised form, key=value, cannot hold a list
def test_students_are_not_asked_about_news_and_not_warned_as_administrators(tmp_path: Path) -> None:
    lab = LabApp()
    lab.parse_command_line([f"--{name}={value}" for name, value in lessons.jupyter(tmp_path, 0, browser=False).items()])
    assert lab.news_url is None, "an empty text would be a question at the first start"
    assert lab.config.ServerApp.log_level == "ERROR"
