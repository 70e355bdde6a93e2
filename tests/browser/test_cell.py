"""The view without the rules for a page of its own, as in a notebook's cell."""

from pathlib import Path

from playwright.sync_api import Browser, expect

from pghc.cluster.embedded.backend import Embedded
from pghc.lab.live import show
from pghc.lab.live.control import hello
from pghc.lab.live.events import Stream
from tests.helpers.browsing import opened, part, serving


def test_a_cell_on_a_laptop_shows_the_headline_and_the_chains_together(chromium: Browser, tmp_path: Path) -> None:
    size = 934, 600  # about what JupyterLab leaves of 1366 x 768
    with serving(show.Show(hello(Embedded(tmp_path)), Stream())) as address, opened(chromium, *size) as page:
        page.goto(address)
        page.wait_for_selector(".card")
        page.evaluate("document.querySelector('.pghc-page').classList.remove('pghc-page')")
        expect(part(page, "headline")).to_be_in_viewport(ratio=0.99)
        expect(part(page, "lanes")).to_be_in_viewport(ratio=0.99)
