"""A student who is quick, restarts the kernel, or does just what a lesson says, in the JupyterLab of `pghc lab`."""

from collections.abc import Iterator
from pathlib import Path

import nbformat
import pytest
from playwright.sync_api import Locator, Page, expect

from pghc.course.copies.lesson_files import NO_ANSWER, nbgrader_metadata
from tests.browser.test_student import (
    RESULT_IS_IN_VIEW,
    WAIT_MS,
    address_of,
    choose,
    is_last_step_of_saving,
    new_tab,
    running_lab,
    wait_until,
    wait_until_idle,
    write_notebook,
)

pytestmark = pytest.mark.timeout(900)  # the first start of JupyterLab compiles it

ADVICE = "Run All Above Selected Cell"
LESSON = "1-core/01-causality.ipynb"


@pytest.fixture(scope="module")
def lessons(tmp_path_factory) -> Path:
    return tmp_path_factory.mktemp("home") / "lessons"


@pytest.fixture(scope="module")
def lab(running_cluster, lessons) -> Iterator[str]:
    with running_lab(running_cluster, lessons.parent) as (_, address):
        yield address


@pytest.fixture
def page(chromium, lab) -> Iterator[Page]:
    with new_tab(chromium) as page:
        yield page


def cell_with(page: Page, code: str) -> Locator:
    return page.locator(".jp-CodeCell", has=page.locator(".cm-content", has_text=code))


def run(page: Page, code: str) -> Locator:
    """Start only the cell with this code. Returns its output."""
    cell_with(page, code).locator(".cm-content").click()
    page.keyboard.press("Shift+Enter")
    return cell_with(page, code).locator(".jp-OutputArea")


def restart_kernel(page: Page) -> None:
    choose(page, "Kernel", "Restart Kernel…")
    page.locator(".jp-Dialog button", has_text="Restart").click()


def show_tab(page: Page, name: str) -> None:
    page.locator("#jp-main-dock-panel .lm-TabBar-tab", has_text=name).click()


def test_what_is_typed_after_a_double_click_replaces_the_placeholder_and_is_no_shortcut(page, lab, lessons):
    file = lessons / "written.ipynb"
    write_notebook(file, nbformat.v4.new_markdown_cell("A question"), nbformat.v4.new_markdown_cell(NO_ANSWER))
    page.goto(address_of(file.name, lab))
    page.get_by_text("| Idle").wait_for()
    page.locator(".jp-MarkdownOutput", has_text=NO_ANSWER).dblclick()
    page.keyboard.type("a bad box")  # as shortcuts, these letters add and cut cells
    expect(page.locator(".jp-Cell.jp-mod-active .cm-content")).to_have_text("a bad box")
    wait_until(page, "the answer is saved", lambda: "a bad box" in file.read_text())
    assert [cell.source for cell in nbformat.read(file, 4).cells] == ["A question", "a bad box"]


def test_what_is_typed_after_a_click_on_plus_reaches_the_new_cell(page, lab, lessons):
    file = lessons / "inserted.ipynb"
    write_notebook(file, nbformat.v4.new_markdown_cell("Try it" + "\n\nline" * 40))  # the new cell is out of view
    page.goto(address_of(file.name, lab))
    page.get_by_text("| Idle").wait_for()
    page.get_by_text("Try it", exact=True).last.click()
    plus = page.locator(".jp-NotebookPanel-toolbar [data-command='notebook:insert-cell-below']")
    code = "with lab.database(SCHEMA) as db:"
    for button in (plus, plus, page.get_by_text("Click to add a cell")):
        button.click()
        expect(page.locator(".jp-Cell.jp-mod-active .cm-content:focus")).to_have_text("", timeout=WAIT_MS)
        page.keyboard.type(code)
    page.keyboard.press("Escape")
    expect(page.locator(".jp-Notebook.jp-mod-commandMode")).to_be_visible(timeout=WAIT_MS)
    page.keyboard.type("bb")  # the shortcut stays in command mode
    wait_until(page, "the cells are saved", lambda: file.read_text().count('"cell_type": "code"') == 5)
    assert [cell.source for cell in nbformat.read(file, 4).cells[1:]] == [code, code, code, "", ""]


@pytest.mark.exhaustive("a convenience: a click also answers the dialog")
def test_a_dialog_that_the_student_has_opened_takes_enter(page, lab, lessons):
    write_notebook(lessons / "restarted.ipynb", "1")
    page.goto(address_of("restarted.ipynb", lab))
    page.get_by_text("| Idle").wait_for()
    choose(page, "Kernel", "Restart Kernel…")
    expect(page.locator(".jp-Dialog button", has_text="Restart")).to_be_focused(timeout=WAIT_MS)
    with page.expect_request("**/restart?*"):
        page.keyboard.press("Enter")


def test_cells_run_in_their_order_while_the_kernel_starts_restarts_or_is_shut_down(page, lab, lessons):
    write_notebook(lessons / "quick.ipynb", "steps = [1]", "steps += [2]", "print('steps:', steps)", "")
    held = []
    page.route(
        "**/api/sessions?*", lambda route: held.append(route) if route.request.method == "POST" else route.fallback()
    )
    page.route("**/restart?*", lambda route: held.append(route))

    def run_all_while_the_server_is_slow() -> None:
        run(page, "steps = [1]")
        run(page, "steps += [2]")
        result = run(page, "print(")
        wait_until(page, "a kernel is asked for", lambda: held)
        held.pop().continue_()
        wait_until_idle(page)
        expect(result).to_have_text("steps: [1, 2]")
        choose(page, "Edit", "Clear Outputs of All Cells")

    page.goto(address_of("quick.ipynb", lab))
    wait_until(page, "a kernel is asked for", lambda: held)
    run_all_while_the_server_is_slow()
    restart_kernel(page)
    run_all_while_the_server_is_slow()
    choose(page, "Kernel", "Shut Down Kernel")
    page.get_by_text("No Kernel | Unknown").wait_for()
    run_all_while_the_server_is_slow()


def test_the_start_page_is_current_and_a_check_counts_until_it_has_judged_anew(page, lab, lessons):
    marks = {"nbgrader": nbgrader_metadata("01-visible-check", is_answer=False, points=1)}
    check = nbformat.v4.new_code_cell("Pretty(verdict)", metadata=marks)
    other = "def other():\n    verdict = 'a local name'"
    write_notebook(lessons / LESSON, "from IPython.display import Pretty", other, "verdict = 'GREEN: yes'", check, "")
    page.goto(address_of("README.md", lab))
    page.locator(".jp-MarkdownViewer a[href*='/01-']").first.click()
    page.get_by_text("| Idle").wait_for()

    def expect_count(count: str) -> None:
        show_tab(page, "README.md")
        wait_until(page, "the lesson is saved", lambda: not page.locator(".jp-mod-dirty.lm-TabBar-tab").count())
        expect(page.locator(".jp-MarkdownViewer table").first).to_contain_text(count)
        assert count in page.request.get(address_of("README.md", lab).replace("lab/tree", "api/contents")).text()
        show_tab(page, "01-causality")

    run(page, "import Pretty")
    run(page, "GREEN")
    expect(run(page, "Pretty(verdict)")).to_contain_text("GREEN")
    expect_count("1 of 1")

    editor = cell_with(page, "Pretty(verdict)").locator(".cm-content")
    check = editor.inner_text()
    editor.fill("raise KeyboardInterrupt  # in Pretty(verdict)")
    interrupted = run(page, "Pretty(verdict)")
    expect(interrupted).to_contain_text("Last time, it passed.")
    expect(interrupted).to_contain_text("If it was importing a package")  # this kernel has not loaded the lab
    expect(interrupted).not_to_contain_text("Traceback")
    expect(interrupted.locator("pre").first).to_have_css("word-break", "normal")
    expect_count("1 of 1")
    editor.fill(check)

    restart_kernel(page)
    result = run(page, "Pretty(verdict)")
    expect(result).to_contain_text(ADVICE)
    expect_count("1 of 1")
    run(page, "import Pretty")
    expect(run(page, "Pretty(verdict)")).to_contain_text("'verdict' is not defined")
    expect(result).to_contain_text(ADVICE)
    expect_count("1 of 1")

    gate = lessons / "gate"  # an error cancels only the cells that the kernel has already received
    waiting = f"import os, time\nwhile not os.path.exists({str(gate)!r}): time.sleep(0.05)"
    cell_with(page, "GREEN").locator(".cm-content").fill(f"{waiting}\nverdict_misspelt = 1 / 0")
    choose(page, "Run", "Run All Cells")  # the error keeps the check from running
    expect(cell_with(page, "import Pretty").locator(".jp-InputPrompt")).not_to_contain_text("*")
    expect(cell_with(page, "Pretty(verdict)").locator(".jp-InputPrompt")).to_contain_text("*")
    gate.touch()
    expect(cell_with(page, "misspelt")).to_contain_text("ZeroDivisionError")
    expect(result).to_have_text("Your answer was not judged. Last time, it passed.")
    restart_kernel(page)
    run(page, "import Pretty")
    expect(run(page, "Pretty(verdict)")).to_contain_text("NameError")
    wait_until_idle(page)
    expect(result).not_to_contain_text(ADVICE)
    expect_count("0 of 1")


@pytest.mark.exhaustive("a rare case: few students edit the start page")
def test_the_start_page_is_not_read_again_while_the_student_can_type_in_it(page, lab, lessons):
    (lessons / "mine").mkdir()
    file = lessons / "mine/README.md"
    file.write_text("Notes")
    page.goto(address_of("mine/README.md", lab))
    page.locator(".jp-MarkdownViewer p").click(button="right")
    page.get_by_role("menuitem", name="Show Markdown Editor").click()
    page.locator(".cm-content").fill("My notes")
    reads = []
    page.on("request", lambda request: "README.md?" in request.url and "content=1" in request.url and reads.append(1))
    for _ in range(2):  # only a saved file could be read again
        page.locator(".jp-MarkdownViewer").click()
        page.locator(".cm-content").click()
        with page.expect_response(is_last_step_of_saving):
            page.keyboard.press("ControlOrMeta+s")
    assert file.read_text() == "My notes"
    assert not reads


def test_a_result_is_in_view_after_a_visit_to_another_tab_and_a_restart_ends_a_waiting_line(page, lab, lessons):
    go = lessons / "go"
    slow = f"while not os.path.exists('{go}'):\n    time.sleep(0.1)\nprint('line\\n' * 80)"
    first = "import os, time\nfrom pghc.lab.notebook import waits\nwaits.report_in_cells()"
    write_notebook(lessons / "slow.ipynb", first, slow, *["pass"] * 30)
    page.goto(address_of("README.md", lab))
    page.locator(".jp-DirListing-item", has_text="slow.ipynb").dblclick()
    run(page, "import os")
    result = run(page, "while not")
    expect(result).to_contain_text("waiting for")
    show_tab(page, "README.md")
    go.touch()
    wait_until(page, "the result is saved", lambda: '"line\\n"' in (lessons / "slow.ipynb").read_text())
    show_tab(page, "slow.ipynb")
    expect(result).to_contain_text("line\nline")
    wait_until(page, "the result is in view", lambda: cell_with(page, "while not").evaluate(RESULT_IS_IN_VIEW))

    go.unlink()
    expect(run(page, "while not")).to_contain_text("waiting for")
    restart_kernel(page)
    expect(result).not_to_contain_text("waiting for")
