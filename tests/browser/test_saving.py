"""The JupyterLab of `pghc lab` saves every few seconds. On a busy laptop, one save begins before another has ended."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Page, Route, expect

from tests.browser.test_student import (
    UNSAVED_TAB,
    WAIT_MS,
    address_of,
    is_last_step_of_saving,
    new_tab,
    running_lab,
    wait_until,
    write_notebook,
)

pytestmark = pytest.mark.timeout(900)  # the first start of JupyterLab compiles it

#: Long enough for the next autosave to begin.
SLOW_MS = 4000


@pytest.fixture(scope="module")
def home(tmp_path_factory) -> Path:
    return tmp_path_factory.mktemp("home")


@pytest.fixture(scope="module")
def lab(running_cluster, home) -> Iterator[str]:
    with running_lab(running_cluster, home) as (_, address):
        yield address


@pytest.fixture
def file(request, lab, home) -> Path:
    """A student's notebook with one cell, or a file with the suffix that the test names."""
    file = home / "lessons" / f"{request.node.originalname}{getattr(request, 'param', '.ipynb')}"
    if file.suffix == ".ipynb":
        write_notebook(file, "# start")
    else:
        file.write_text("# start")
    return file


@pytest.fixture
def editor(chromium, lab, file) -> Iterator[Page]:
    """The page, with the cursor at the end of the file's text. All that opening has changed is saved."""
    with new_tab(chromium) as page:
        page.clock.install()  # it runs as usual, until a test sets it forward
        page.goto(address_of(file.name, lab))
        if file.suffix == ".ipynb":
            page.get_by_text("| Idle").wait_for()
        page.locator(".cm-content", has_text="# start").click()
        page.keyboard.press("End")
        page.keyboard.insert_text(" opened")
        wait_until_saved(page, file, " opened")
        yield page


def wait_until_saved(page: Page, file: Path, text: str) -> None:
    dialog = page.locator(".jp-Dialog")
    wait_until(page, f"the file has {text}", lambda: text in file.read_text() or dialog.count())
    assert not dialog.all_inner_texts()
    expect(page.locator(UNSAVED_TAB)).to_have_count(0, timeout=WAIT_MS)


def hold_an_autosave(page: Page) -> Route:
    """Type something. Returns the request that would write it, which has not reached the server."""
    held = []

    def hold_the_first(route: Route) -> None:
        if route.request.method == "PUT" and not held:
            held.append(route)
        else:
            route.continue_()

    page.route("**/api/contents/**", hold_the_first)
    page.keyboard.insert_text(" first")
    wait_until(page, "an autosave begins", lambda: held)
    return held[0]


@pytest.mark.parametrize("file", [".py"], indirect=True)
def test_what_is_typed_after_an_autosave_has_begun_reaches_the_file_too(editor, file):
    write = hold_an_autosave(editor)
    editor.keyboard.insert_text(" late")
    write.continue_()
    wait_until_saved(editor, file, "first late")


@pytest.mark.parametrize(
    "file", [".ipynb", pytest.param(".py", marks=pytest.mark.exhaustive("a further kind of file"))], indirect=True
)
def test_a_save_during_an_autosave_keeps_the_newest_text_and_reports_no_conflict(editor, file):
    write = hold_an_autosave(editor)
    reply = write.fetch()  # the server has written the file, but the page does not know that yet
    editor.keyboard.insert_text(" second")
    editor.keyboard.press("ControlOrMeta+s")
    editor.wait_for_timeout(SLOW_MS)
    write.fulfill(response=reply)
    wait_until_saved(editor, file, "first second")


@pytest.mark.parametrize("file", [".py"], indirect=True)
def test_a_late_autosave_does_not_overwrite_newer_text_and_the_saves_behind_it_write_once(editor, file):
    write = hold_an_autosave(editor)
    methods = []
    editor.on("request", lambda request: "/api/contents/" in request.url and methods.append(request.method))
    editor.keyboard.insert_text(" second")
    with editor.expect_response(is_last_step_of_saving):
        editor.keyboard.press("ControlOrMeta+s")
        editor.wait_for_timeout(SLOW_MS)
        write.fulfill(response=write.fetch())
    editor.wait_for_timeout(1000)
    assert "first second" in file.read_text()
    assert methods.count("PUT") == 1


@pytest.mark.exhaustive("a rare race with a slow save")
def test_a_save_that_times_out_lets_later_ones_pass_and_leaves_the_file_unsaved_if_it_arrives_after_all(editor, file):
    write = hold_an_autosave(editor)
    editor.keyboard.insert_text(" second")
    editor.clock.fast_forward("00:30")
    wait_until_saved(editor, file, "first second")

    write.fulfill(response=write.fetch())
    expect(editor.locator(UNSAVED_TAB)).to_have_count(1, timeout=WAIT_MS)


@pytest.mark.exhaustive("a rare race with a slow save")
def test_a_save_is_repeated_if_one_that_had_timed_out_overwrites_it_before_its_reply(editor, file):
    older = hold_an_autosave(editor)
    editor.clock.fast_forward("00:25")
    newer = hold_an_autosave(editor)
    reply = newer.fetch()
    editor.wait_for_timeout(SLOW_MS)
    with editor.expect_response(lambda response: "hash=1" in response.url):  # the last step of an autosave
        older.fulfill(response=older.fetch())
    editor.wait_for_timeout(1000)
    newer.fulfill(response=reply)
    wait_until_saved(editor, file, "first first")


@pytest.mark.parametrize("file", [".py"], indirect=True)
@pytest.mark.exhaustive("a rare race with a slow save")
def test_a_file_that_is_renamed_during_a_save_gets_its_text_if_the_student_overwrites_it(editor, file):
    write = hold_an_autosave(editor)
    editor.locator(".lm-TabBar-tab", has_text=file.name).click(button="right")
    editor.get_by_role("menuitem", name="Rename").click()
    editor.locator(".jp-Dialog input").fill("renamed.py")
    editor.keyboard.press("Enter")
    editor.locator(".lm-TabBar-tab", has_text="renamed.py").wait_for()
    write.fulfill(response=write.fetch())

    editor.get_by_role("button", name="Overwrite").click()
    wait_until(editor, "the text is saved", lambda: "first" in file.with_name("renamed.py").read_text())


def test_a_change_by_another_program_is_still_reported_and_one_cancel_keeps_it(editor, file):
    theirs = file.read_text().replace("opened", "changed elsewhere")
    file.write_text(theirs)
    editor.keyboard.insert_text(" mine")
    dialog = editor.locator(".jp-Dialog", has_text="File Changed")
    dialog.wait_for()
    editor.wait_for_timeout(SLOW_MS)

    editor.clock.pause_at(editor.evaluate("Date.now()") / 1000 + 10)  # the next autosave would ask again
    dialog.get_by_role("button", name="Cancel").click()
    editor.wait_for_timeout(1000)
    expect(dialog).to_have_count(0)
    assert file.read_text() == theirs

    editor.clock.resume()
    dialog.get_by_role("button", name="Overwrite").click()
    expect(dialog).to_have_count(0)
    wait_until_saved(editor, file, "opened mine")


@pytest.mark.parametrize("file", [".py"], indirect=True)
@pytest.mark.exhaustive("a rare case: the file is deleted while it is open")
def test_the_student_can_save_a_file_without_changes_and_so_restore_it(editor, file):
    file.unlink()
    with editor.expect_response(is_last_step_of_saving):
        editor.keyboard.press("ControlOrMeta+s")
    assert file.read_text() == "# start opened"


def stop_autosaves(page: Page) -> None:
    """One slow save makes JupyterLab wait ten times as long before the next."""
    write = hold_an_autosave(page)
    page.clock.fast_forward("00:25")
    write.continue_()
    expect(page.locator(UNSAVED_TAB)).to_have_count(0, timeout=WAIT_MS)


def test_closing_with_save_keeps_what_is_typed_during_that_save(editor, file):
    stop_autosaves(editor)
    editor.keyboard.insert_text(" before")
    held = []
    editor.route("**/api/contents/*.ipynb?*", lambda route: route.continue_() if held else held.append(route))
    tab = editor.locator(".lm-TabBar-tab", has_text=file.name)
    tab.locator(".lm-TabBar-tabCloseIcon").click()
    editor.locator(".jp-Dialog button", has_text="Save").click()
    wait_until(editor, "the save begins", lambda: held)
    editor.locator(".cm-content", has_text="# start").click()
    editor.keyboard.press("End")
    editor.keyboard.insert_text(" meanwhile")
    held[0].continue_()
    expect(tab).to_have_count(0, timeout=WAIT_MS)
    assert "before meanwhile" in file.read_text()


@pytest.mark.parametrize("file", [".py"], indirect=True)
def test_closing_the_browsers_tab_asks_first_and_saves_for_a_student_who_stays(editor, file):
    stop_autosaves(editor)
    editor.keyboard.insert_text(" last")
    with editor.expect_event("dialog") as question:
        editor.close(run_before_unload=True)
    question.value.dismiss()
    wait_until_saved(editor, file, "first last")
