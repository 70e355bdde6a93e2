"""The same view in a notebook: in a kernel alone, and once in JupyterLab."""

import gzip
import json
import re
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from types import SimpleNamespace

import httpx
import nbformat
import pytest
from IPython.core.events import EventManager, available_events
from nbclient import NotebookClient
from playwright.sync_api import Browser, expect

from pghc import Lab
from pghc.app.histories.checker import check_history
from pghc.app.histories.history import read_history
from pghc.cluster.embedded.backend import Embedded
from pghc.lab.live import widget as live_widget
from tests.helpers.waiting import eventually, until

ATTACH = "from pghc import Lab\nlab = Lab.attach()\nview = lab.watch()\nview"


def notebook(*cells: str) -> nbformat.NotebookNode:
    book = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(cell) for cell in cells])
    book.metadata.kernelspec = {"name": "python3", "display_name": "Python 3", "language": "python"}
    return book


def test_the_widget_sees_a_run_of_its_notebook_and_saves_what_the_checker_judges(
    cluster: Embedded, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PGHC_DIR", str(cluster.directory))
    path = tmp_path / "seen.jsonl.gz"
    book = notebook(ATTACH, "lab.run('causal', seconds=2)", f"view.save({str(path)!r})\nview.close()")
    NotebookClient(book, timeout=120).execute()
    shown = book.cells[0].outputs[0].data
    assert "application/vnd.jupyter.widget-view+json" in shown
    assert check_history(read_history(path)).valid
    lines = map(json.loads, gzip.decompress(path.read_bytes()).splitlines())
    [live] = [line["live"] for line in lines if "live" in line]
    kinds = {event["k"] for event in live["events"]}
    assert kinds >= {"row", "at", "up", "link", "verdict"}


def test_widgets_share_the_threads_that_read_the_servers_until_the_last_is_closed(
    cluster: Embedded, tmp_path: Path
) -> None:
    before = set(threading.enumerate())

    def readers() -> set[threading.Thread]:
        return {thread for thread in set(threading.enumerate()) - before if thread.name in ("live", "watch")}

    first = Lab(cluster).watch()
    of_one = readers()
    *others, last = (Lab(Embedded(cluster.directory)).watch() for _ in range(3))
    assert of_one
    assert readers() == of_one
    last._handle_order(last, {"do": "open"}, [])
    assert len(readers()) == len(of_one) + 1
    last._handle_order(last, {"do": "leave"}, [])
    for widget in (first, first, *others):
        widget.close()
    assert readers() == of_one
    assert last.save(tmp_path / "seen.jsonl").stat().st_size
    last.close()
    assert eventually(lambda: not readers(), 60)


@pytest.fixture
def shell(monkeypatch):
    """IPython's events around cells, for a widget that soon takes its student for gone."""
    events = EventManager(None, available_events)
    monkeypatch.setattr(live_widget, "get_ipython", lambda: SimpleNamespace(events=events))
    monkeypatch.setattr(live_widget, "QUIET_SECONDS", 1.0)
    return events


def test_a_widget_rests_after_its_view_has_stopped_asking_and_works_when_the_student_is_back(cluster, shell):
    before = set(threading.enumerate())

    def working():
        return {thread.name for thread in set(threading.enumerate()) - before} & {"live", "watch"}

    with closing(Lab(cluster).watch()) as widget:
        sent = []
        widget.send = sent.append
        widget._handle_order(widget, {"do": "open"}, [])
        time.sleep(2.5)
        assert working() == {"live", "watch"}, "a view cannot ask while its cell runs"
        shell.trigger("post_run_cell", None)
        until("the widget rests", lambda: not working())

        sent.clear()
        shell.trigger("pre_run_cell", None)
        assert working() == {"live"}, "`save` needs the events of each cell"
        shell.trigger("post_run_cell", None)
        until("the widget rests again", lambda: not working())
        assert sent == []

        def has_events():
            widget._handle_order(widget, {"do": "stay"}, [])
            return bool(sent)

        until("the view gets events again", has_events)
        assert sent[0]["begin"]
        assert working() == {"live", "watch"}


@pytest.fixture
def jupyterlab(cluster: Embedded, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """The address of a JupyterLab that shows one notebook with the widget."""
    monkeypatch.setenv("PGHC_DIR", str(cluster.directory))
    nbformat.write(notebook(ATTACH), tmp_path / "watch.ipynb")
    monkeypatch.setenv("JUPYTER_RUNTIME_DIR", str(tmp_path / "runtime"))
    options = ["--no-browser", "--allow-root", "--ip=127.0.0.1", f"--ServerApp.root_dir={tmp_path}"]
    options += ["--IdentityProvider.token=for-a-test", "--LabApp.news_url=", "--LabApp.extension_manager=readonly"]
    with open(tmp_path / "jupyter.log", "wb") as log:
        server = subprocess.Popen([sys.executable, "-m", "jupyterlab", *options], stdout=log, stderr=log, cwd=tmp_path)
    told: list[str] = []

    def answers() -> bool:
        """It takes the first port that is free, and tells which."""
        with suppress(ValueError, httpx.TransportError):
            told[:] = [json.loads(path.read_text())["url"] for path in tmp_path.glob("runtime/jpserver-*.json")]
            return bool(told) and httpx.get(f"{told[0]}api", timeout=5).is_success
        return False

    try:
        assert eventually(answers, 120), (tmp_path / "jupyter.log").read_text()
        yield f"{told[0]}lab/tree/watch.ipynb?token=for-a-test&reset"
    finally:
        server.terminate()
        with suppress(subprocess.TimeoutExpired):  # JupyterLab sometimes hangs after it has stopped its kernels
            server.wait(20)
        server.kill()
        server.wait(10)


@pytest.mark.exhaustive("a further state of the page")
def test_in_jupyterlab_the_widget_is_alive_and_its_buttons_work(chromium: Browser, jupyterlab: str) -> None:
    context = chromium.new_context(viewport={"width": 1600, "height": 1000})
    page = context.new_page()
    page.set_default_timeout(60_000)
    page.goto(jupyterlab)
    # the notebook's own sign says "idle" also before there is a kernel, and what is run then is lost
    page.get_by_text(re.compile(r"^Python 3.* \| Idle$")).wait_for(timeout=120_000)
    page.locator(".jp-CodeCell .cm-content").first.click()
    page.keyboard.press("Shift+Enter")
    expect(page.locator(".pghc-live .card")).to_have_count(3, timeout=120_000)
    expect(page.locator('[data-server="us-east-primary"]')).to_have_class(re.compile("running"))
    page.locator('[data-link="us-east ap-south"]').click()
    page.locator('.inspector [data-do="partition"]').click()
    expect(page.locator('[data-link="us-east ap-south"]')).to_contain_text("cut")
    page.locator('[data-link="us-east ap-south"]').click()
    page.locator('.inspector [data-do="mend"]').click()
    expect(page.locator('[data-link="us-east ap-south"]')).not_to_contain_text("cut")
    context.close()
