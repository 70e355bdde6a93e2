"""A student goes through lessons 01 and 04 in the JupyterLab of `pghc lab`, with clicks and Shift+Enter."""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import nbformat
import pytest
from playwright.sync_api import Browser, Locator, Page, Response, expect

from pghc.cluster.embedded.backend import Embedded
from tests.helpers.lessons_run import NOTEBOOKS
from tests.helpers.waiting import until

pytestmark = pytest.mark.timeout(1500)  # each wait has its own time-out, and a busy machine takes five times as long

WAIT_MS = 120_000
UNSAVED_TAB = ".lm-TabBar-tab.jp-mod-dirty"
#: The whole output of a cell is in the window, or its start and at least 500 pixels.
RESULT_IS_IN_VIEW = """(cell) => {
    const view = cell.closest(".jp-WindowedPanel-outer").getBoundingClientRect();
    const result = cell.querySelector(".jp-OutputArea").getBoundingClientRect();
    return !result.height || (result.top >= view.top && result.top + Math.min(result.height, 500) <= view.bottom + 1);
}"""


@contextmanager
def running_lab(cluster: Embedded, home: Path, port: int = 0, **options) -> Iterator[tuple[subprocess.Popen, str]]:
    """`pghc lab` for a user without settings of their own, and the address that it prints. Ctrl-C ends it."""
    env = os.environ | dict.fromkeys(("JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR"), str(home))
    env["PGHC_DIR"] = str(cluster.directory)
    command = [sys.executable, "-m", "pghc", "lab", home / "lessons", "--no-browser", "--port", str(port)]
    options |= {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    with subprocess.Popen(command, env=env, **options) as lab:
        try:
            addresses = (re.search(r"http://127.0.0.1:\d+/\S*token=\w+", line) for line in lab.stdout)
            yield lab, next(filter(None, addresses))[0]
        finally:
            lab.send_signal(signal.SIGINT)
            try:
                lab.wait(timeout=60)
            finally:
                lab.kill()


@contextmanager
def new_tab(chromium: Browser) -> Iterator[Page]:
    with chromium.new_context(viewport={"width": 1366, "height": 768}) as context:
        context.set_default_timeout(WAIT_MS)
        yield context.new_page()


def address_of(file: str, lab: str) -> str:
    """The address that opens only this file, in the lab that has printed the address ``lab``."""
    address = urlsplit(lab)
    return f"http://{address.netloc}/lab/tree/{file}?{address.query}&reset"


def write_notebook(file: Path, *cells: str | nbformat.NotebookNode) -> None:
    """A text stands for a cell with that code."""
    notebook = nbformat.v4.new_notebook()
    notebook.cells = [nbformat.v4.new_code_cell(cell) if isinstance(cell, str) else cell for cell in cells]
    notebook.metadata.kernelspec = {"name": "python3", "display_name": "Python 3"}
    nbformat.write(notebook, file)


def choose(page: Page, menu: str, item: str) -> None:
    page.locator(".lm-MenuBar-item", has_text=menu).click()
    page.locator(".lm-Menu-itemLabel").get_by_text(item, exact=True).click()


@contextmanager
def start_page(chromium: Browser, cluster: Embedded, home: Path) -> Iterator[Page]:
    """What a newly started lab shows on a small laptop."""
    with running_lab(cluster, home) as (_, address), new_tab(chromium) as page:
        page.goto(f"{address}&reset")
        page.locator(".jp-MarkdownViewer table").first.wait_for()
        yield page


def open_lesson(page: Page, number: str) -> None:
    """Follow the start page's link to this lesson, and select its first cell."""
    page.locator(f".jp-MarkdownViewer a[href*='/{number}-']").first.click()
    page.get_by_text("| Idle").wait_for()
    page.locator(".jp-Notebook h1", has_text=number).click()


def go_to(page: Page, code: str, key: str = "Shift+Enter") -> Locator:
    """Press the key until the cell with this code is the active one. Returns that cell."""
    for _ in range(40):
        if code in page.locator(".jp-Cell.jp-mod-active").text_content():
            return page.locator(".jp-CodeCell", has_text=code)
        press(page, key)
    pytest.fail(f"no cell has {code}")


def press(page: Page, key: str = "Shift+Enter") -> None:
    """Press a key that leads to the next cell, and wait until no cell runs. A new result must then be in view."""
    active = page.locator(".jp-Cell.jp-mod-active")
    place = int(active.get_attribute("data-windowed-list-index"))
    page.keyboard.press(key)
    expect(active).to_have_attribute("data-windowed-list-index", str(place + 1), timeout=WAIT_MS)
    wait_until_idle(page)
    cell = page.locator(f'.jp-CodeCell[data-windowed-list-index="{place}"]')
    if key == "Shift+Enter" and cell.count():
        until(f"the result of cell {place} is in view", lambda: cell.evaluate(RESULT_IS_IN_VIEW))
        expect(cell.locator(".jp-OutputArea")).not_to_contain_text("waiting for", timeout=WAIT_MS)


def wait_until(page: Page, what: str, condition: Callable[[], object], seconds: float = WAIT_MS / 1000) -> None:
    until(what, lambda: bool(page.title() and condition()), seconds)  # title() runs the page's routes


def wait_until_idle(page: Page) -> None:
    expect(page.locator(".jp-InputPrompt", has_text="*")).to_have_count(0, timeout=WAIT_MS)


def run(page: Page, code: str) -> Locator:
    """Run all cells up to the one with this code. Returns its output."""
    cell = go_to(page, code)
    press(page)
    return cell.locator(".jp-OutputArea")


def answer(page: Page, exercise: str, solution: str) -> None:
    """Go to the exercise's cell, and replace its code with a model solution."""
    go_to(page, exercise).locator(".cm-content").click()
    page.keyboard.press("ControlOrMeta+a")
    page.keyboard.insert_text((NOTEBOOKS / f"solutions/{solution}.py").read_text())


def is_last_step_of_saving(reply: Response) -> bool:
    """Ctrl+S ends with a checkpoint. An autosave makes none."""
    return reply.request.method == "POST" and "/checkpoints" in reply.url


def save(page: Page, file: Path) -> None:
    with page.expect_response(is_last_step_of_saving):
        page.keyboard.press("ControlOrMeta+s")
    until("the lesson is saved", lambda: "GREEN" in file.read_text())
    expect(page.locator(UNSAVED_TAB)).to_have_count(0, timeout=WAIT_MS)


def test_a_student_sees_each_result_of_lesson_01_and_continues_on_another_day(chromium, cluster, tmp_path):
    with start_page(chromium, cluster, tmp_path) as page:
        open_lesson(page, "04")
        answer(page, "def append(", "04-numbered")
        expect(run(page, "checks.numbered_append")).to_contain_text("green", timeout=WAIT_MS)
        save(page, tmp_path / "lessons/1-core/04-total-order.ipynb")
        page.locator(".lm-TabBar-tab.jp-mod-current .lm-TabBar-tabCloseIcon").click()
        expect(page.get_by_text("Continue with 04")).to_be_visible(timeout=WAIT_MS)

        open_lesson(page, "01")
        question = run(page, "guess_first = predict")
        question.get_by_label("question").click()  # so the next Shift+Enter runs that cell again
        result = run(page, "guess_first.compare")
        expect(result).to_contain_text(re.compile("you predicted\\s*question\\s*it was\\s*answer"), timeout=WAIT_MS)
        expect(result.get_by_role("img", name="question")).to_be_in_viewport(ratio=0.9, timeout=WAIT_MS)
        expect(question.get_by_label("question")).to_be_checked()
        expect(result).to_contain_text("The explanation below says why")
        expect(page.locator(".jp-Cell.jp-mod-active summary")).to_contain_text("The explanation")
        expect(page.get_by_text("no server is to blame").last).to_be_hidden()
        page.locator(".jp-Cell.jp-mod-active summary").click()
        expect(page.get_by_text("no server is to blame").last).to_be_in_viewport(ratio=1)

        run_while_reading_elsewhere(page, "CAREFUL_PAGE = ")
        answer(page, "def visible", "01-visible")
        expect(run(page, "checks.visible")).to_contain_text("green", timeout=WAIT_MS)
        save(page, tmp_path / "lessons/1-core/01-causality.ipynb")

    with start_page(chromium, cluster, tmp_path) as page:
        progress = page.locator(".jp-MarkdownViewer table").first
        expect(progress).to_contain_text(re.compile(r"01 · Causality\s*1 of 1 ✓\s*04 · Total order\s*1 of 3"))
        expect(page.get_by_text("Continue with 02").get_by_role("link")).to_be_in_viewport()
        open_lesson(page, "01")
        question = go_to(page, "guess_first = predict", "ArrowDown")
        expect(question).to_contain_text("run this cell again", timeout=WAIT_MS)
        expect(question).not_to_contain_text("widget")
        expect(go_to(page, "guess_first.compare", "ArrowDown")).to_contain_text("you predicted")
        expect(go_to(page, "checks.visible", "ArrowDown")).to_contain_text("green")


@pytest.mark.exhaustive("a further lesson in the browser; tests/notebooks runs its cells")
def test_a_student_sees_each_result_of_lesson_04(chromium, cluster, tmp_path):
    with start_page(chromium, cluster, tmp_path) as page:
        open_lesson(page, "04")
        answer(page, "def append(", "04-numbered")
        expect(run(page, "def post_with_package")).to_contain_text("Valid", timeout=WAIT_MS)


def run_while_reading_elsewhere(page: Page, code: str) -> None:
    """Run a slow cell, and scroll back while it says what it waits for. Its result must not move the page."""
    output = go_to(page, code).locator(".jp-OutputArea")
    page.keyboard.press("Shift+Enter")
    expect(output).to_contain_text("waiting for", timeout=WAIT_MS)
    page.mouse.move(800, 400)
    page.mouse.wheel(0, -1500)
    expect(output).not_to_be_in_viewport(timeout=WAIT_MS)
    wait_until_idle(page)
    expect(output).to_contain_text("In the end", timeout=WAIT_MS)
    expect(output).not_to_be_in_viewport()
