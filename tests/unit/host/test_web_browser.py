"""What a browser gets from `pghc lab` and `pghc watch`. The browsers are stand-ins."""

import os
import webbrowser
from collections.abc import Iterator
from pathlib import Path
from queue import Queue
from unittest.mock import patch

import pytest

from pghc.host import web_browser
from tests.helpers.waiting import until

ADDRESS = "http://127.0.0.1:1/#secret"


@pytest.fixture(autouse=True)
def opened(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Queue[str]]:
    """The addresses that the browser gets, on a plain Linux whose home directory is ``tmp_path``."""
    addresses: Queue[str] = Queue()
    monkeypatch.setattr(webbrowser, "open_new_tab", addresses.put)
    with patch.dict(os.environ, HOME=str(tmp_path), PATH=str(tmp_path), clear=True):
        yield addresses


def test_each_page_gets_its_own_private_file_that_a_snap_can_read(opened, tmp_path):
    web_browser.open_page(ADDRESS)
    web_browser.open_page(ADDRESS)
    first, second = tmp_path.glob("[!.]*.html")
    assert {opened.get(timeout=30), opened.get(timeout=30)} == {first.as_uri(), second.as_uri()}
    assert first.stat().st_mode & 0o777 == 0o600
    assert f'url={ADDRESS}"' in first.read_text()


def test_the_file_is_removed_while_the_command_still_runs(tmp_path, monkeypatch):
    monkeypatch.setattr(web_browser, "START_SECONDS", 0)
    web_browser.open_page(ADDRESS)
    until("the file is gone", lambda: not list(tmp_path.iterdir()))


def test_without_a_home_for_the_file_no_browser_gets_the_token_on_its_command_line(opened, tmp_path):
    os.environ["HOME"] = str(tmp_path / "missing")
    web_browser.open_page(ADDRESS)
    web_browser.open_page("http://127.0.0.1:1/later", by_file=False)
    assert opened.get(timeout=30).endswith("/later")
    assert opened.empty()


def test_in_wsl2_no_program_gets_the_token(opened, tmp_path):
    os.environ["WSL_DISTRO_NAME"] = "Debian"
    web_browser.open_page(ADDRESS)
    web_browser.open_page("http://127.0.0.1:1/later", by_file=False)
    assert opened.get(timeout=30).endswith("/later")
    assert opened.empty()
    assert not list(tmp_path.glob("*.html"))
