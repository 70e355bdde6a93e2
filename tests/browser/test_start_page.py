"""What a reader sees first after `pghc lab`."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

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
