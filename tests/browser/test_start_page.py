"""What a reader sees first after `pghc lab`."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import nbformat
import pytest
from playwright.sync_api import Browser, expect

from pghc.cluster.local.embedded import Embedded

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]  # the first start of JupyterLab compiles it

WAIT_MS = 120_000


@pytest.fixture
def printed_address(chromium: Browser, cluster: Embedded, tmp_path: Path) -> Iterator[str]:
    """The address that `pghc lab` prints, for a user without settings of their own."""
    env = os.environ | dict.fromkeys(("JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR"), str(tmp_path))
    env["PGHC_DIR"] = str(cluster.directory)
    command = [sys.executable, "-m", "pghc", "lab", tmp_path / "lessons", "--no-browser", "--port", "0"]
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


def test_the_start_page_is_rendered_and_its_first_link_opens_the_first_lesson(
    chromium: Browser, printed_address: str
) -> None:
    with chromium.new_context() as context:
        page = context.new_page()
        page.goto(printed_address, timeout=WAIT_MS)
        start = page.locator(".jp-MarkdownViewer")
        expect(start.locator("table").first).to_be_visible(timeout=WAIT_MS)
        start.locator("a[href*='.ipynb']").first.click(timeout=WAIT_MS)
        expect(page.locator(".jp-Notebook h1")).to_contain_text("01", timeout=WAIT_MS)


def test_a_prediction_that_was_clicked_is_compared_with_the_result(
    chromium: Browser, printed_address: str, tmp_path: Path
) -> None:
    cells = ["from pghc import predict\nguess = predict('Which?', ['one', 'other'])\nguess", "guess.compare('one')"]
    book = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(cell) for cell in cells])
    book.metadata.kernelspec = {"name": "python3", "display_name": "Python 3", "language": "python"}
    nbformat.write(book, tmp_path / "lessons/guess.ipynb")
    with chromium.new_context() as context:
        context.set_default_timeout(WAIT_MS)
        page = context.new_page()
        page.goto(printed_address.replace("README.md", "guess.ipynb"))
        page.get_by_text("| Idle").wait_for()
        question, result = (page.locator(".jp-CodeCell").nth(n) for n in range(2))
        question.locator(".cm-line").first.click()
        page.keyboard.press("Control+Enter")
        question.get_by_label("other").click()
        result.locator(".cm-line").first.click()
        page.keyboard.press("Control+Enter")
        expect(result.get_by_role("row", name="you predicted")).to_contain_text("other", timeout=WAIT_MS)
        expect(result).to_contain_text("Read on to see why")
