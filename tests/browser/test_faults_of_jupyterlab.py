"""The main faults that our extension works around, shown in a JupyterLab without the extension.

If a test fails after an upgrade, JupyterLab may have cured that fault. Then try to delete what its docstring names.
Names in camel case are in pghc/course/jupyter/config/labextensions/pghc/extension.js.
"""

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import nbformat
import pytest
from playwright.sync_api import Page, Route, expect

from pghc.course.jupyter.reopening import VIEW
from tests.browser.test_student import (
    RESULT_IS_IN_VIEW,
    UNSAVED_TAB,
    WAIT_MS,
    address_of,
    choose,
    new_tab,
    wait_until,
    write_notebook,
)
from tests.helpers.plain_jupyter import plain_server
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.timeout(900)  # the first start of JupyterLab compiles it

NOTEBOOK = "jupyterapp.shell.currentWidget.content"
FILE = "jupyterapp.shell.currentWidget.context"
#: JupyterLab's default.
AUTOSAVE_MS = 120_000


@pytest.fixture(scope="module")
def root(tmp_path_factory) -> Path:
    return tmp_path_factory.mktemp("root")


@pytest.fixture(scope="module")
def lab(root, tmp_path_factory) -> Iterator[str]:
    with plain_lab(root, tmp_path_factory.mktemp("home")) as address:
        yield address


@contextmanager
def plain_lab(root: Path, home: Path) -> Iterator[str]:
    (home / "labconfig").mkdir()
    no_news = {"@jupyterlab/apputils-extension:notification": {"fetchNews": "false"}}
    (home / "labconfig/default_setting_overrides.json").write_text(json.dumps(no_news))
    with plain_server([sys.executable, "-m", "jupyterlab", "--expose-app-in-browser"], root, home) as (url, token):
        yield f"{url}?token={token}"


@pytest.fixture
def file(request, root) -> Path:
    return root / f"{request.node.name}.ipynb"


@pytest.fixture
def page(chromium) -> Iterator[Page]:
    with new_tab(chromium) as page:
        yield page


@pytest.fixture
def show(page, lab, file):
    """Opens a notebook with these cells, and waits for its kernel."""

    def show(*cells):
        write_notebook(file, *cells)
        page.goto(address_of(file.name, lab))
        page.get_by_text("| Idle").wait_for()

    return show


@pytest.fixture
def text_file(file) -> Path:
    return file.with_suffix(".txt")


@pytest.fixture
def editor(page, lab, text_file) -> Page:
    """The page, in which " first" has been typed into a text file, and is not saved."""
    text_file.write_text("start")
    page.clock.install()  # it runs as usual, until a test sets it forward
    page.goto(address_of(text_file.name, lab))
    type_at_the_end(page, " first")
    expect(page.locator(UNSAVED_TAB)).to_have_count(1, timeout=WAIT_MS)
    return page


def type_at_the_end(page: Page, text: str) -> None:
    page.locator(".cm-content", has_text="start").click()
    page.keyboard.press("End")
    page.keyboard.insert_text(text)


def hold_writes(page: Page) -> list[Route]:
    """The first request that would write a file will be in this list. It waits until the test continues it."""
    held = []

    def hold_the_first(route: Route) -> None:
        if route.request.method == "PUT" and not held:
            held.append(route)
        else:
            route.continue_()

    page.route("**/api/contents/**", hold_the_first)
    return held


def hold_an_autosave(page: Page) -> Route:
    held = hold_writes(page)
    page.clock.fast_forward(AUTOSAVE_MS)
    wait_until(page, "an autosave begins", lambda: held)
    return held[0]


def wait_until_called_saved(page: Page) -> None:
    expect(page.locator(UNSAVED_TAB)).to_have_count(0, timeout=WAIT_MS)


def file_changed(page: Page):
    dialog = page.locator(".jp-Dialog", has_text="File Changed")
    expect(dialog.get_by_role("button", name="Overwrite")).to_be_focused(timeout=WAIT_MS)
    return dialog


# What the student sees


def test_a_late_result_grows_out_of_the_window(page, show):
    """keepResultsInView"""
    show(*["pass"] * 30, "import time; time.sleep(1); print('line\\n' * 80)", *["pass"] * 30)
    page.evaluate(f"{NOTEBOOK}.scrollToItem(30, 'center')")
    page.locator(".cm-content", has_text="import time").click()
    page.keyboard.press("Shift+Enter")
    cell = page.locator(".jp-CodeCell", has_text="import time")
    expect(cell.locator(".jp-OutputArea")).to_contain_text("line", timeout=WAIT_MS)
    wait_until(page, "the result is out of view", lambda: not cell.evaluate(RESULT_IS_IN_VIEW), 20)
    page.wait_for_timeout(1000)
    assert not cell.evaluate(RESULT_IS_IN_VIEW)


def test_a_long_line_of_output_breaks_at_any_letter(page, show):
    """WHOLE_WORDS"""
    show(nbformat.v4.new_code_cell(outputs=[nbformat.v4.new_output("stream", text="words")]))
    expect(page.locator(".jp-OutputArea-output pre")).to_have_css("word-break", "break-all")


def test_a_letter_after_a_double_click_on_a_text_is_a_shortcut(page, show):
    """editOnDoubleClick"""
    show(nbformat.v4.new_markdown_cell("A question"), nbformat.v4.new_markdown_cell("An answer"))
    page.locator(".jp-MarkdownOutput", has_text="An answer").dblclick()
    page.keyboard.type("b")
    expect(page.locator(".jp-Cell")).to_have_count(3)


def test_a_letter_after_a_click_on_plus_is_a_shortcut(page, show):
    """editNewCell"""
    show(nbformat.v4.new_markdown_cell("A question"))
    page.locator(".jp-MarkdownOutput").click()
    page.locator(".jp-NotebookPanel-toolbar [data-command='notebook:insert-cell-below']").click()
    expect(page.locator(".jp-Cell.jp-CodeCell.jp-mod-active")).to_have_count(1)
    page.keyboard.type("b")
    expect(page.locator(".jp-Cell")).to_have_count(3)


def test_a_click_below_the_last_cell_adds_one_without_editing_it(page, show):
    """The part of editNewCell for the footer"""
    show(nbformat.v4.new_markdown_cell("A question"))
    page.get_by_text("Click to add a cell").click()
    expect(page.locator(".jp-Cell.jp-CodeCell.jp-mod-active")).to_have_count(1)
    page.keyboard.type("b")
    expect(page.locator(".jp-Cell")).to_have_count(3)


def test_a_widget_of_an_ended_kernel_hides_the_text_of_its_output(page, show):
    """pghc.course.jupyter.reopening.drop_dead_widgets"""
    forms = {VIEW: {"model_id": "gone", "version_major": 2, "version_minor": 0}, "text/plain": "the choice"}
    show(nbformat.v4.new_code_cell(outputs=[nbformat.v4.new_output("display_data", forms)]))
    page.evaluate(f"{NOTEBOOK}.widgets[0].model.trusted = true")  # as are a student's own outputs
    expect(page.locator(".jp-OutputArea")).to_contain_text("Error displaying widget", timeout=WAIT_MS)


def test_a_reload_leaves_the_students_cell(page, show):
    """rememberPlace"""
    show(*(f"# cell {number}" for number in range(5)))
    page.locator(".cm-content", has_text="# cell 2").click()
    assert page.evaluate(f"{NOTEBOOK}.activeCellIndex") == 2
    page.evaluate(f"{FILE}.revert()")
    page.wait_for_timeout(2000)
    assert page.evaluate(f"{NOTEBOOK}.activeCellIndex") != 2


# Running


def test_a_cell_is_skipped_while_the_kernel_starts(page, lab, file):
    """runCell"""
    write_notebook(file, "print('early')", "print('late')")
    held = []
    page.route(
        "**/api/sessions?*", lambda route: held.append(route) if route.request.method == "POST" else route.fallback()
    )
    page.goto(address_of(file.name, lab))
    wait_until(page, "the page requests a kernel", lambda: held)
    page.locator(".cm-content", has_text="early").click()
    page.keyboard.press("Shift+Enter")
    held[0].continue_()
    page.get_by_text("| Idle").wait_for()
    page.locator(".cm-content", has_text="late").click()
    page.keyboard.press("Shift+Enter")
    expect(page.locator(".jp-OutputArea-output")).to_have_text(["late"], timeout=WAIT_MS)


# Saving


def test_a_file_that_is_renamed_during_a_save_is_called_saved(editor, text_file):
    """The part of saveLateChanges for a renaming"""
    write = hold_an_autosave(editor)
    editor.evaluate(f"{FILE}.rename('moved.txt')")
    write.continue_()
    wait_until_called_saved(editor)
    assert text_file.with_name("moved.txt").read_text() == "start"


def test_an_autosave_overwrites_a_later_save(editor, text_file):
    """saveOneAtATime, and the part of saveLateChanges for an overwritten save"""
    write = hold_an_autosave(editor)
    editor.keyboard.insert_text(" second")
    editor.keyboard.press("ControlOrMeta+s")
    wait_until(editor, "the later save has passed", lambda: "second" in text_file.read_text())
    write.fulfill(response=write.fetch())
    assert text_file.read_text() == "start first"


def test_a_save_whose_reply_is_late_is_taken_for_that_of_another_program(editor):
    """recogniseOwnSave"""
    hold_an_autosave(editor).fetch()
    editor.keyboard.press("ControlOrMeta+s")
    file_changed(editor)


def test_closing_with_save_drops_what_is_typed_during_that_save(editor, text_file):
    """saveToTheEnd"""
    held = hold_writes(editor)
    tab = editor.locator(".lm-TabBar-tab", has_text=text_file.name)
    tab.locator(".lm-TabBar-tabCloseIcon").click()
    editor.locator(".jp-Dialog button", has_text="Save").click()
    wait_until(editor, "the save begins", lambda: held)
    type_at_the_end(editor, " meanwhile")
    held[0].continue_()
    expect(tab).to_have_count(0, timeout=WAIT_MS)
    assert text_file.read_text() == "start first"


def test_one_slow_save_delays_the_next_autosave(editor, text_file):
    """saveTypingOnTime"""
    write = hold_an_autosave(editor)
    editor.clock.fast_forward(AUTOSAVE_MS // 3)  # too short for another autosave to begin
    write.continue_()
    wait_until_called_saved(editor)
    editor.keyboard.insert_text(" second")
    editor.clock.fast_forward(2 * AUTOSAVE_MS)
    editor.wait_for_timeout(2000)
    assert text_file.read_text() == "start first"
    editor.clock.fast_forward(10 * AUTOSAVE_MS)
    wait_until(editor, "the autosave comes after all", lambda: "second" in text_file.read_text())


def test_a_renaming_forgets_the_files_hash(editor):
    """knownHash"""
    assert editor.evaluate(f"{FILE}.contentsModel.hash")
    editor.evaluate(f"{FILE}.rename('renamed.txt')")
    assert not editor.evaluate(f"{FILE}.contentsModel.hash")


def test_a_typed_space_answers_a_dialog_that_has_opened_by_itself(editor, text_file):
    """ignoreTypingInDialogs"""
    text_file.write_text("of another program")
    editor.clock.fast_forward(AUTOSAVE_MS)
    file_changed(editor)
    editor.keyboard.type(" ")
    wait_until(editor, "the file is overwritten", lambda: text_file.read_text() == "start first")


def test_overwrite_keeps_no_copy(editor, text_file, root):
    """nameVersionInSaves, and pghc.course.jupyter.saving"""
    text_file.write_text("the only copy")
    editor.keyboard.press("ControlOrMeta+s")
    file_changed(editor).get_by_role("button", name="Overwrite").click()
    wait_until_called_saved(editor)
    assert [each for each in root.rglob("*") if each.is_file() and b"the only copy" in each.read_bytes()] == []


def test_an_old_tab_stays_outdated_when_the_student_returns_to_it(editor, text_file):
    """reloadOnReturn"""
    editor.keyboard.press("ControlOrMeta+s")
    wait_until_called_saved(editor)
    text_file.write_text("of another tab")
    editor.evaluate("dispatchEvent(new FocusEvent('focus'))")  # under Playwright, every tab always has the focus
    editor.wait_for_timeout(2000)
    expect(editor.locator(".cm-content")).to_have_text("start first")


def test_closing_the_browsers_tab_saves_nothing(editor, text_file):
    """draftOf, and pghc.course.jupyter.saving.KeepingFiles.save_draft"""
    editor.on("dialog", lambda question: question.accept())
    with editor.expect_event("close"):
        editor.close(run_before_unload=True)
    assert not eventually(lambda: "first" in text_file.read_text(), 3)


def test_shut_down_saves_nothing(page, tmp_path):
    """saveWhenLabStops, and pghc.course.jupyter.stopping"""
    (tmp_path / "mine.txt").write_text("start")
    with plain_lab(tmp_path, tmp_path) as address:
        page.goto(address_of("mine.txt", address))
        type_at_the_end(page, " first")
        choose(page, "File", "Shut Down")
        page.locator(".jp-Dialog button", has_text="Shut Down").click()
        wait_until(page, "the server has ended", lambda: not any(tmp_path.glob("jpserver-*.json")))
    assert (tmp_path / "mine.txt").read_text() == "start"
