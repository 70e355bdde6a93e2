"""What a student has typed survives the end of `pghc lab`, and its next start."""

import os
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from subprocess import Popen
from urllib.parse import urlsplit

import httpx
import pytest
from playwright.sync_api import Page, expect

from tests.browser.test_saving import stop_autosaves, wait_until_saved
from tests.browser.test_student import address_of, choose, new_tab, running_lab, wait_until, write_notebook

pytestmark = pytest.mark.timeout(900)  # the first start of JupyterLab compiles it

#: So the server stops amid a request.
KEEP_READING = """() => {
    const read = () => fetch("/api/contents/README.md").then(read, () => {});
    [read(), read(), read()];
}"""


@pytest.fixture
def file(tmp_path) -> Path:
    return tmp_path / "lessons/mine.ipynb"


@pytest.fixture
def terminal() -> Iterator[int]:
    """Jupyter handles Ctrl-C by itself only if its input is a terminal."""
    ends = os.openpty()
    yield ends[1]
    for end in ends:
        os.close(end)


@contextmanager
def editing(chromium, address: str, file: Path) -> Iterator[Page]:
    """A tab with the cursor in a new notebook."""
    write_notebook(file, "# start")
    with new_tab(chromium) as page:
        page.clock.install()
        page.goto(address_of(file.name, address))
        page.get_by_text("| Idle").wait_for()
        page.locator(".cm-content").click()
        page.keyboard.press("End")
        page.keyboard.insert_text(" opened")
        wait_until_saved(page, file, "opened")
        yield page


def last_words(page: Page, lab: Popen) -> str:
    wait_until(page, "the lab has ended", lambda: lab.poll() is not None)
    return lab.stdout.read()


def test_ctrl_c_saves_first_even_if_it_is_pressed_twice(chromium, running_cluster, tmp_path, file, terminal):
    with (
        running_lab(running_cluster, tmp_path, stdin=terminal) as (lab, address),
        editing(chromium, address, file) as page,
    ):
        stop_autosaves(page)
        page.keyboard.insert_text(" last")
        lab.send_signal(signal.SIGINT)
        time.sleep(0.3)  # or the two would arrive as one. Meanwhile Playwright holds the save back
        lab.send_signal(signal.SIGINT)
        assert "Not saved:" not in last_words(page, lab)
        assert "opened last" in file.read_text()


def test_ctrl_c_ends_the_kernels_before_the_lab(chromium, running_cluster, tmp_path, file, terminal):
    with (
        running_lab(running_cluster, tmp_path, stdin=terminal) as (lab, address),
        editing(chromium, address, file) as page,
    ):
        lab.send_signal(signal.SIGINT)
        assert "Parent appears to have exited" not in last_words(page, lab)


def test_shut_down_names_a_notebook_that_cannot_be_saved_and_waits_for_it(chromium, running_cluster, tmp_path, file):
    with running_lab(running_cluster, tmp_path) as (lab, address), editing(chromium, address, file) as page:
        stranger = httpx.post(f"http://{urlsplit(address).netloc}/api/shutdown", trust_env=False)
        assert stranger.status_code == httpx.codes.FORBIDDEN
        stop_autosaves(page)
        write_notebook(file, "# changed by another program")
        page.keyboard.insert_text(" last")
        choose(page, "File", "Shut Down")
        page.locator(".jp-Dialog button", has_text="Shut Down").click()
        page.get_by_text("Not saved yet: mine.ipynb").wait_for()
        page.evaluate(KEEP_READING)
        page.get_by_role("button", name="Overwrite").click()
        said = last_words(page, lab)
        assert "Not saved yet: mine.ipynb" in said
        assert "Traceback" not in said
        assert "opened last" in file.read_text()


def test_an_old_tab_saves_and_runs_once_the_lab_has_started_again(chromium, running_cluster, tmp_path, file):
    with running_lab(running_cluster, tmp_path) as (lab, address), editing(chromium, address, file) as page:
        page.route("**/api/contents/mine.ipynb?*", lambda route: route.abort())
        page.keyboard.insert_text(" before")
        lab.send_signal(signal.SIGINT)
        page.get_by_text("Not saved yet: mine.ipynb").wait_for()
        lab.send_signal(signal.SIGINT)
        assert "Not saved: mine.ipynb" in last_words(page, lab)
        page.unroute_all()

        with running_lab(running_cluster, tmp_path, urlsplit(address).port) as (lab, _):
            wait_until(page, "the old text is saved", lambda: "opened before" in file.read_text())
            expect(page.get_by_text("Not saved: mine.ipynb")).to_have_count(0)
            dialog = page.locator(".jp-Dialog")
            page.add_locator_handler(dialog, lambda: page.keyboard.press("Escape"), no_wait_after=True)
            page.locator(".cm-content").click()
            page.locator(".cm-content").fill("print('after', 6 * 7)")
            page.keyboard.press("Shift+Enter")
            expect(page.locator(".jp-OutputArea").first).to_have_text("after 42")
            page.locator(".cm-content").last.fill("# at the end")
            lab.send_signal(signal.SIGTERM)
            last_words(page, lab)
            assert "# at the end" in file.read_text()
