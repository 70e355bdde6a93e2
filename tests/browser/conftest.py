"""The page in a real browser, on a real cluster."""

import shutil
from collections.abc import Iterator
from contextlib import closing

import pytest
from playwright.sync_api import Browser, Page, sync_playwright

from pghc.cluster.embedded.backend import Embedded
from pghc.lab.live import show
from tests.helpers.browsing import Address, looking, opened, serving
from tests.helpers.clusters import begun


@pytest.fixture(scope="module")
def chromium() -> Iterator[Browser]:
    """For one file: while Playwright lives its event loop runs in this thread, and no other test may start one."""
    found = next(filter(None, map(shutil.which, ("chromium", "chromium-browser", "google-chrome"))), None)
    if found is None:
        pytest.skip("no Chromium is installed: scripts/install/browser.sh installs Debian's")
    with sync_playwright() as playwright:
        # Emulating a GPU takes more time than drawing without one
        browser = playwright.chromium.launch(executable_path=found, args=["--no-sandbox", "--disable-gpu"])
        yield browser
        browser.close()


@pytest.fixture(scope="module")
def tab(chromium: Browser) -> Iterator[Page]:
    """One tab for all recordings of a file, which saves most of the time. Recordings begin paused in it."""
    with opened(chromium, reduced_motion="reduce") as page:
        yield page


@pytest.fixture
def address(chromium: Browser, cluster: Embedded) -> Iterator[Address]:
    """Of the page of the cluster, on an empty chain; not served where there is no browser to look at it."""
    begun(cluster)  # nothing is seen of the test before
    with closing(show.watch(cluster)) as shown, serving(shown) as at:
        yield at


@pytest.fixture
def page(chromium: Browser, address: Address) -> Iterator[Page]:
    """The page, as a light one of 1,440 pixels. What it complains of fails the test."""
    with looking(chromium, address) as page:
        yield page
