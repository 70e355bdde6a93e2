"""What the tests in a browser share."""

import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from playwright.sync_api import Browser, Locator, Page, expect

from pghc.lab.live import page as live
from pghc.lab.live.show import Show

Address = str

SECONDS = 60  # most comes at once, and a busy machine is no reason to fail
expect.set_options(timeout=1000 * SECONDS)


@contextmanager
def serving(shown: Show) -> Iterator[Address]:
    """The page, served by a thread of this process."""
    told: list[str] = []
    ready = threading.Event()

    def tell(address: str) -> None:
        told.append(address)
        ready.set()

    server = live.Server(shown, tell=tell)
    thread = threading.Thread(target=server.run)
    thread.start()
    try:
        assert ready.wait(20)
        yield told[0]
    finally:
        server.should_exit = True
        thread.join(20)


@contextmanager
def opened(browser: Browser, width: int = 1440, height: int = 900, **options: Any) -> Iterator[Page]:
    """An empty tab. An error of a page in it fails the test."""
    context = browser.new_context(viewport={"width": width, "height": height}, accept_downloads=True, **options)
    complaints: list[str] = []
    page = context.new_page()
    page.set_default_timeout(1000 * SECONDS)
    page.on("pageerror", lambda error: complaints.append(str(error)))
    page.on("console", lambda message: complaints.append(message.text) if message.type == "error" else None)
    try:
        yield page
    finally:
        context.close()
    assert complaints == []


@contextmanager
def looking(browser: Browser, address: Address, width: int = 1440, height: int = 900, **options: Any) -> Iterator[Page]:
    with opened(browser, width, height, **options) as page:
        page.goto(address)
        page.wait_for_selector('[data-part="when"]:not(:empty)')  # drawn: before that nothing is in its place
        yield page


def part(page: Page, name: str) -> Locator:
    return page.locator(f'[data-part="{name}"]')


def verdict(page: Page) -> str:
    return page.inner_text('[data-part="verdict"]')


def run(page: Page, writer: str) -> None:
    """Start a run with the mouse. It is on until it is stopped, however long the rest takes."""
    page.check(f'.writers [value="{writer}"]')
    page.select_option('[data-field="seconds"]', "600")
    page.click('[data-do="run"]')
    expect(page.locator('[data-part="run"]')).to_contain_text(re.compile(f"{writer}: [0-9,]+ appends? acknowledged"))


def stop(page: Page) -> None:
    """Stop it, and wait until the checker has judged its history."""
    page.click('[data-do="stop"]')
    expect(page.locator('[data-part="run"]')).to_contain_text("finished,", timeout=120_000)


def done(page: Page, text: str) -> None:
    """Wait until the page has heard that this was done."""
    expect(page.locator('[data-part="log"]')).to_contain_text(text, timeout=120_000)
