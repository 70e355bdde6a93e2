"""The start page and `pghc lessons` count the green checks in a student's saved notebooks."""

import asyncio
import json
import os

import pytest

from pghc.cli.lessons import lessons as lessons_command
from pghc.course.checking.checker import Result
from pghc.course.copies import student_copy
from pghc.course.copies.kept_versions import keep
from pghc.course.copies.lesson_files import NO_ANSWER, originals
from pghc.course.copies.progress import WAS_GREEN, progress_lines
from pghc.course.jupyter.reopening import LessonFiles
from pghc.lab.notebook.progress_line import VANISHES

GREEN, RED, GREY = (Result(passed, "because") for passed in (True, False, None))


@pytest.fixture
def copy(tmp_path):
    return student_copy.find(tmp_path / "lessons").directory


def work(copy, number, *results, at=0):
    """Save the lesson with these results below its first checks, as Jupyter does. ``at``: seconds from now."""
    [path] = copy.glob(f"*/{number}-*.ipynb")
    notebook = json.loads(path.read_text())
    code = [cell for cell in notebook["cells"] if cell["cell_type"] == "code"]
    code[0]["execution_count"] = 1
    checks = [cell for cell in code if cell["metadata"].get("nbgrader", {}).get("grade")]
    for cell, result in zip(checks, results, strict=False):
        lines = repr(result).splitlines(keepends=True)
        cell["outputs"] = [{"output_type": "display_data", "data": {"text/plain": lines}, "metadata": {}}]
    path.write_text(json.dumps(notebook))
    os.utime(path, (path.stat().st_mtime + at,) * 2)
    return path


def opened(copy, name="README.md"):
    return asyncio.run(LessonFiles(root_dir=str(copy)).get(name))["content"]


def save(copy, text):
    asyncio.run(LessonFiles(root_dir=str(copy)).save({"type": "file", "format": "text", "content": text}, "README.md"))


def contents(copy):
    return {path: path.read_bytes() for path in copy.rglob("*") if path.is_file()}


def test_a_new_student_is_told_that_nothing_is_begun(copy):
    assert "You have not begun a lesson yet" in opened(copy)
    assert progress_lines(copy) == []


def test_the_page_counts_only_green_checks_and_changes_no_file(copy):
    work(copy, "01", GREEN)
    work(copy, "04", GREEN, RED, GREY, at=1)
    before = contents(copy)
    page = opened(copy)
    assert "| [01 · Causality](1-core/01-causality.ipynb) | 1 of 1 ✓ |" in page
    assert "| [04 · Total order](1-core/04-total-order.ipynb) | 1 of 3 |" in page
    assert "Continue with [04 · Total order](1-core/04-total-order.ipynb)." in page
    assert "[02 · " not in page
    assert "not marks" in page
    assert page.index("Your progress") < page.index("## The core")
    assert contents(copy) == before


def test_after_a_solved_lesson_comes_the_next_even_if_an_earlier_one_is_open(copy):
    work(copy, "01", GREY)
    work(copy, "02", GREEN, GREEN, at=1)
    assert "Continue with [03 · Consensus]" in opened(copy)


def test_the_project_is_suggested_before_an_open_lesson_only_once_it_is_begun(copy):
    work(copy, "20", GREEN)
    assert "**Continue with [01" in opened(copy)
    work(copy, "project", at=1)
    assert "**Continue with [Project" in opened(copy)


def test_a_written_answer_begins_a_lesson_in_which_no_cell_has_run(copy):
    [path] = copy.glob("*/02-*.ipynb")
    path.write_text(path.read_text().replace(NO_ANSWER, "It forks.", 1))
    assert "**Continue with [02" in opened(copy)


def test_an_answer_that_was_only_emptied_begins_no_lesson(copy):
    [path] = copy.glob("*/02-*.ipynb")
    path.write_text(path.read_text().replace(NO_ANSWER, " ", 1))
    assert "You have not begun" in opened(copy)


def test_a_written_answer_counts_although_a_fresh_copy_of_its_lesson_is_newer(copy):
    [path] = copy.glob("*/02-*.ipynb")
    (copy / "mine.ipynb").write_text(path.read_text().replace(NO_ANSWER, "It forks.", 1))
    os.utime(path, (path.stat().st_mtime + 60,) * 2)
    assert "**Continue with [02 · The hash chain](mine.ipynb)" in opened(copy)


def test_after_the_last_lesson_comes_an_earlier_one_that_is_open(copy):
    last = max(originals().glob("*/*.ipynb")).name.partition("-")[0]
    work(copy, last, *[GREEN] * 9)
    page = opened(copy)
    assert "✓ |" in page
    assert "Continue with [01 · Causality]" in page


@pytest.mark.parametrize(
    "later",
    [
        {"output_type": "error", "ename": "KeyboardInterrupt", "evalue": "", "traceback": []},
        {"output_type": "display_data", "data": {"text/plain": repr(RED)}, "metadata": {}},
    ],
    ids=["an error", "a red result"],
)
def test_a_green_result_does_not_count_if_its_cell_ends_with_something_else(copy, later):
    path = work(copy, "01", GREEN)
    notebook = json.loads(path.read_text())
    [check] = [cell for cell in notebook["cells"] if cell.get("outputs")]
    check["outputs"].append(later)
    path.write_text(json.dumps(notebook))
    assert "(1-core/01-causality.ipynb) | 0 of 1 |" in opened(copy)


def test_a_green_check_still_counts_if_its_next_run_could_not_judge_the_answer(copy):
    path = work(copy, "01", GREEN)
    notebook = json.loads(path.read_text())
    [check] = [cell for cell in notebook["cells"] if cell.get("outputs")]
    check["outputs"] = [
        {"output_type": "error", "ename": "NameError", "evalue": "", "traceback": []},
        {"output_type": "display_data", "data": {}, "metadata": {WAS_GREEN: True}},
    ]
    path.write_text(json.dumps(notebook))
    assert "(1-core/01-causality.ipynb) | 1 of 1 ✓" in opened(copy)


def test_a_lesson_that_needs_docker_comes_with_another_way_on(copy):
    work(copy, "04", GREEN, GREEN, GREEN)
    assert "It needs Docker. Without it, continue with [06 · Many masters]" in opened(copy)


def test_a_renamed_notebook_counts_and_a_fresh_copy_beside_it_does_not_hide_it(copy):
    work(copy, "02", GREEN, RED).rename(copy / "my (2) seats.ipynb")
    student_copy.find(copy)
    assert "| [02 · The hash chain](my%20%282%29%20seats.ipynb) | 1 of 2 |" in opened(copy)


def test_of_two_begun_files_of_a_lesson_the_one_with_more_green_checks_counts(copy):
    work(copy, "02", GREEN, GREEN).rename(copy / "solved.ipynb")
    student_copy.find(copy)
    work(copy, "02", GREEN, GREY, at=60)
    assert "| [02 · The hash chain](solved.ipynb) | 2 of 2 ✓ |" in opened(copy)


def test_a_checkpoint_does_not_count(copy):
    (copy / ".ipynb_checkpoints").mkdir()
    work(copy, "01", GREEN).rename(copy / ".ipynb_checkpoints/01-causality-checkpoint.ipynb")
    assert "You have not begun" in opened(copy)


@pytest.mark.parametrize("content", [b"", b'{"cells": [{"cell_ty', b"[]", b'{"cells": [7]}', b"\xff\x00"])
def test_a_damaged_notebook_is_named_as_text_and_the_others_count(copy, content):
    work(copy, "01", GREEN)
    (copy / "1-core/<b>*.ipynb").write_bytes(content)
    page = opened(copy)
    assert "1-core/&#60;b&#62;&#42;.ipynb cannot be read as a notebook" in page
    assert "1 of 1 ✓" in page


@pytest.mark.parametrize("written", [0, 500])
def test_a_notebook_whose_save_was_cut_short_counts_as_jupyter_will_restore_it(copy, written):
    path = work(copy, "01", GREEN)
    whole = path.read_bytes()
    path.with_name(f".~{path.name}").write_bytes(whole)
    path.write_bytes(whole[:written])
    page = opened(copy)
    assert "(1-core/01-causality.ipynb) | 1 of 1 ✓" in page
    assert "cannot be read" not in page


@pytest.mark.parametrize("is_finished", [True, False], ids=["saved", "removed"])
def test_a_new_file_that_jupyter_is_still_writing_is_not_called_damaged(copy, monkeypatch, is_finished):
    path = work(copy, "01", GREEN)
    whole = path.read_bytes()
    path.write_bytes(b"")
    monkeypatch.setattr("time.sleep", lambda _: path.write_bytes(whole) if is_finished else path.unlink())
    page = opened(copy)
    assert "cannot be read" not in page
    assert ("1 of 1 ✓" in page) == is_finished


def test_a_notebook_beyond_a_limit_is_named_and_the_others_count(copy):
    work(copy, "01", GREEN)
    os.truncate(work(copy, "02", GREEN), 1 << 36)
    for text in (opened(copy), "\n".join(progress_lines(copy))):
        assert "1-core/02-chain.ipynb is larger than 100 MB, and is not counted. Clear its outputs" in text
        assert "1 of 1 ✓" in text


def test_an_edited_page_is_saved_without_the_progress_but_text_that_is_typed_into_it_stays(copy):
    original = (copy / "README.md").read_text()
    save(copy, opened(copy) + "My notes")
    assert (copy / "README.md").read_text() == original + "My notes"
    save(copy, opened(copy).replace("## Your progress", "## Your progress\n\nAsk about lesson 03"))
    assert "Ask about lesson 03" in (copy / "README.md").read_text()


def test_a_page_with_the_line_endings_of_windows_is_also_saved_without_the_progress(copy):
    original = (copy / "README.md").read_bytes().replace(b"\n", b"\r\n")
    save(copy, opened(copy).replace("\n", "\r\n"))
    assert (copy / "README.md").read_bytes() == original


def test_a_lesson_that_was_saved_during_a_wait_opens_without_its_line(copy):
    path = work(copy, "01", GREEN)
    notebook = json.loads(path.read_text())
    line = {"output_type": "display_data", "data": {"text/plain": "waiting for the rows"}, "metadata": {VANISHES: True}}
    notebook["cells"][1]["outputs"] = [line]
    path.write_text(json.dumps(notebook))
    shown = json.dumps(opened(copy, "1-core/01-causality.ipynb"))
    assert "waiting for the rows" not in shown
    assert "GREEN" in shown


def test_no_other_page_gets_the_progress(copy):
    (copy / "project/README.md").write_text("Mine")
    assert opened(copy, "project/README.md") == "Mine"
    assert "Your progress" not in opened(copy, "solutions/answers.md")


def test_pghc_lessons_prints_the_same_for_each_lesson(copy, capsys):
    work(copy, "01", GREEN)
    lessons_command(copy)
    said = " ".join(capsys.readouterr().out.split())
    assert "01 · Causality 1 of 1 ✓ 02 · The hash chain not begun" in said
    assert "Continue with 02 · The hash chain (1-core/02-chain.ipynb)." in said
    assert "not marks" in said
    assert "New here?" not in said


def test_the_start_page_and_the_terminal_name_a_kept_version_which_is_not_counted(copy):
    lesson = work(copy, "01", GREEN)
    solved = lesson.read_bytes()
    work(copy, "01", RED)
    kept = keep(copy, lesson.name, "overwritten", solved)
    for text in (opened(copy), "\n".join(progress_lines(copy))):
        assert f"kept/{kept.name}" in text
        assert "0 of 1" in text
