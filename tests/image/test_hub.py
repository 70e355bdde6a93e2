"""Two students on the trial hub, in a real browser."""

import os
import signal
import subprocess
from contextlib import suppress
from dataclasses import dataclass
from uuid import uuid4

import httpx
import pytest
from playwright.sync_api import expect

from tests.browser.test_student import WAIT_MS, go_to, run
from tests.helpers import ROOT
from tests.helpers.containers import docker
from tests.helpers.lessons_run import NOTEBOOKS
from tests.helpers.waiting import until

pytestmark = [pytest.mark.kind, pytest.mark.exhaustive("it installs a hub, and starts a container per student")]

IDLE_SECONDS = 60
#: Below the ports that the system gives to outgoing connections. The hub takes three.
PORT = 9710


@dataclass
class Hub:
    name: str
    address: str
    password: str
    script: subprocess.Popen

    def containers(self):
        return docker("ps", "--all", "--filter", f"label=pghc.hub={self.name}", "--format", "{{.Names}}").split()

    def answers(self):
        with suppress(httpx.TransportError):
            return httpx.get(f"{self.address}/hub/login", trust_env=False).is_success
        return False


@pytest.fixture
def hub(image, tmp_path):
    name = f"pghc-test-{uuid4().hex[:8]}"
    settings = {"PGHC_HUB_NAME": name, "PGHC_HUB_PORT": str(PORT), "PGHC_HUB_IDLE_SECONDS": str(IDLE_SECONDS)}
    environment = os.environ | settings | {"PGHC_IMAGE": image, "XDG_STATE_HOME": str(tmp_path)}
    with subprocess.Popen([ROOT / "cluster/hub/trial.sh"], env=environment) as script:
        hub = Hub(name, f"http://127.0.0.1:{PORT}", "", script)
        try:
            until("the hub answers", lambda: script.poll() is not None or hub.answers(), 900)
            hub.password = (tmp_path / "pghc-hub" / name / "password").read_text().strip()
            yield hub
        finally:
            script.send_signal(signal.SIGINT)
            script.wait(200)
            until("the hub's network is gone", lambda: name not in docker("network", "ls"))
            for volume in docker("volume", "ls", "--quiet", "--filter", f"name={name}").split():
                docker("volume", "rm", volume)


def log_in(chromium, hub, student):
    """A page in a browser profile of its own, on which the student has just sent their password."""
    context = chromium.new_context(viewport={"width": 1400, "height": 900})
    context.set_default_timeout(2 * WAIT_MS)
    page = context.new_page()
    page.goto(hub.address)
    page.locator("[name=username]").fill(student)
    page.locator("[name=password]").fill(hub.password)
    page.locator("#login_submit").click(no_wait_after=True)
    return page


def open_first_lesson(page):
    page.locator(".jp-MarkdownViewer a[href*='.ipynb']").first.click()
    page.get_by_text("| Idle").wait_for()
    page.locator(".jp-Notebook h1", has_text="01").click()


def replace_code(page, old, new):
    page.locator(".jp-CodeCell .cm-content", has_text=old).click()
    page.keyboard.press("ControlOrMeta+a")
    page.keyboard.insert_text(new)


def test_two_students_work_apart_and_one_is_culled_after_a_live_view_and_finds_the_answer_again(chromium, hub):
    first, second = (log_in(chromium, hub, student) for student in ("student1", "student2"))
    for page in (first, second):
        open_first_lesson(page)
        expect(run(page, "lab.round_trips()")).to_contain_text("ap-south", timeout=WAIT_MS)

    assert second.request.get(f"{hub.address}/user/student1/api/contents").status in (403, 404)
    address = docker("exec", f"{hub.name}-student1", "hostname", "-i")
    connect = f"import socket; socket.create_connection(('{address.strip()}', 8888), 3)"
    assert "timed out" in docker("exec", f"{hub.name}-student2", "python", "-c", connect, check=False)

    go_to(first, "checks.visible", "ArrowDown")
    replace_code(first, "def visible", (NOTEBOOKS / "solutions/01-visible.py").read_text() + "\nlab.watch()  # mine")
    first.keyboard.press("Shift+Enter")
    expect(first.locator(".pghc-live .card")).to_have_count(3, timeout=WAIT_MS)
    expect(run(first, "checks.visible")).to_contain_text("green", timeout=WAIT_MS)
    first.keyboard.press("ControlOrMeta+s")
    saved = f"{hub.address}/user/student1/api/contents/pghc-lessons/1-core/01-causality.ipynb"
    until("the lesson is saved", lambda: "GREEN" in first.request.get(saved).text())
    first.context.close()
    second.context.close()
    until("the culler stops the server", lambda: f"{hub.name}-student1" not in hub.containers(), 5 * IDLE_SECONDS)

    again = log_in(chromium, hub, "student1")
    again.locator(".jp-Notebook h1:visible, .jp-MarkdownViewer h1:visible").first.wait_for()
    assert "# mine" in again.request.get(saved).text()
    again.context.close()


def test_a_killed_hub_leaves_no_container_and_no_proxy(chromium, hub):
    page = log_in(chromium, hub, "student1")
    until("the student has a container", hub.containers)
    hub.script.kill()
    until("the container is removed", lambda: not hub.containers())
    with pytest.raises(httpx.ConnectError):
        httpx.get(hub.address, trust_env=False)
    page.context.close()
