"""A student goes through lesson 01 in the JupyterLab of `pghc lab`, with clicks and Shift+Enter."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from pghc.cluster.local.embedded import Embedded
from tests.helpers.lessons_run import NOTEBOOKS
from tests.helpers.waiting import until

pytestmark = pytest.mark.timeout(900)  # the first start of JupyterLab compiles it

WAIT_MS = 120_000


@contextmanager
def printed_address(cluster: Embedded, home: Path) -> Iterator[str]:
    """The address that `pghc lab` prints, for a user without settings of their own. Ctrl-C ends it."""
    env = os.environ | dict.fromkeys(("JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR"), str(home))
    env["PGHC_DIR"] = str(cluster.directory)
    command = [sys.executable, "-m", "pghc", "lab", home / "lessons", "--no-browser", "--port", "0"]
    with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as lab:
        try:
            addresses = (re.search(r"http://127.0.0.1:\d+/\S*token=\w+", line) for line in lab.stdout)
            yield next(filter(None, addresses))[0]
        finally:
            lab.send_signal(signal.SIGINT)
            try:
                lab.communicate(timeout=60)
            except subprocess.TimeoutExpired:  # JupyterLab sometimes hangs after it has stopped its kernels
                lab.kill()


@contextmanager
def first_lesson(chromium: Browser, cluster: Embedded, home: Path) -> Iterator[Page]:
    """Lesson 01 with a new kernel, opened by the first link of the start page."""
    with (
        printed_address(cluster, home) as address,
        chromium.new_context(viewport={"width": 1400, "height": 900}) as context,
    ):
        context.set_default_timeout(WAIT_MS)
        page = context.new_page()
        page.goto(f"{address}&reset")
        start = page.locator(".jp-MarkdownViewer")
        start.locator("table").first.wait_for()
        start.locator("a[href*='.ipynb']").first.click()
        page.get_by_text("| Idle").wait_for()
        page.locator(".jp-Notebook h1", has_text="01").click()
        yield page


def go_to(page: Page, code: str, key: str = "Shift+Enter") -> Locator:
    """Press the key until the cell with this code is the active one. Returns that cell."""
    for _ in range(30):
        if code in page.locator(".jp-Cell.jp-mod-active").text_content():
            return page.locator(".jp-CodeCell", has_text=code)
        press(page, key)
    pytest.fail(f"no cell has {code}")


def press(page: Page, key: str = "Shift+Enter") -> None:
    """Press a key that leads to the next cell, and wait until no cell runs."""
    active = page.locator(".jp-Cell.jp-mod-active")
    place = int(active.get_attribute("data-windowed-list-index"))
    page.keyboard.press(key)
    expect(active).to_have_attribute("data-windowed-list-index", str(place + 1), timeout=WAIT_MS)
    expect(page.locator(".jp-InputPrompt", has_text="*")).to_have_count(0, timeout=WAIT_MS)


def run(page: Page, code: str) -> Locator:
    """Run all cells up to the one with this code. Returns its output."""
    cell = go_to(page, code)
    press(page)
    return cell.locator(".jp-OutputArea")


def test_a_student_predicts_answers_saves_and_reopens_lesson_01(chromium, cluster, tmp_path):
    with first_lesson(chromium, cluster, tmp_path) as page:
        question = run(page, "guess_first = predict")
        question.get_by_label("question").click()  # so the next Shift+Enter runs that cell again
        result = run(page, "guess_first.compare")
        expect(result).to_contain_text(re.compile("you predicted\\s*question\\s*it was\\s*answer"), timeout=WAIT_MS)
        expect(result.get_by_role("img", name="question")).to_be_attached(timeout=WAIT_MS)
        expect(question.get_by_label("question")).to_be_checked()
        expect(page.get_by_text("no server is to blame").last).to_be_hidden()

        check = run(page, "checks.visible")
        expect(check).to_contain_text("not answered yet", timeout=WAIT_MS)
        page.locator(".jp-CodeCell .cm-content", has_text="def visible").click()
        page.keyboard.press("ControlOrMeta+a")
        page.keyboard.insert_text((NOTEBOOKS / "solutions/01-visible.py").read_text())
        expect(run(page, "checks.visible")).to_contain_text("green", timeout=WAIT_MS)
        page.keyboard.press("ControlOrMeta+s")
        until("the lesson is saved", lambda: "GREEN" in (tmp_path / "lessons/1-core/01-causality.ipynb").read_text())

    with first_lesson(chromium, cluster, tmp_path) as page:
        question = go_to(page, "guess_first = predict", "ArrowDown")
        expect(question).to_contain_text("run this cell again", timeout=WAIT_MS)
        expect(question).not_to_contain_text("widget")
        expect(go_to(page, "guess_first.compare", "ArrowDown")).to_contain_text("you predicted")
        expect(go_to(page, "checks.visible", "ArrowDown")).to_contain_text("green")
