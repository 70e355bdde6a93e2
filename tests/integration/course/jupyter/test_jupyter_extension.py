"""Jupyter's server delivers the lessons and owns the cluster, whoever starts it."""

import json
import os
import re
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from uuid import uuid4

import httpx
import nbformat
import pytest
import websocket
from jupyter_server.auth.security import set_password

from pghc.cluster.embedded.backend import Embedded
from pghc.course.jupyter.reopening import VIEW
from tests.helpers import ROOT
from tests.helpers.clusters import free_ports
from tests.helpers.waiting import until

TURNED_ON = 'c.ServerApp.jpserver_extensions = {"pghc": True}'
TOKEN = "only-for-this-test"


class Server:
    """A plain `jupyter lab` with a home of its own."""

    def __init__(self, process, client):
        self.process, self.client = process, client

    def answers(self):
        with suppress(httpx.TransportError):
            return self.client.get("/api/status").is_success
        return False

    def open(self, notebook):
        """The id of a new kernel for this notebook."""
        return self.client.post("/api/sessions", json={"path": notebook, "type": "notebook"}).json()["kernel"]["id"]

    def run(self, kernel, code):
        """The result of a cell, in all its forms."""
        address = self.client.base_url.copy_with(scheme="ws", path=f"/api/kernels/{kernel}/channels")
        channel = websocket.create_connection(f"{address}?token={TOKEN}", 240)
        header = {"msg_id": uuid4().hex, "msg_type": "execute_request", "session": uuid4().hex, "version": "5.3"}
        request = {"header": header, "parent_header": {}, "metadata": {}, "content": {"code": code, "silent": False}}
        channel.send(json.dumps(request | {"channel": "shell"}))
        while (message := json.loads(channel.recv()))["msg_type"] != "execute_result":
            assert message["msg_type"] != "error", message["content"]
        channel.close()
        return message["content"]["data"]


def environment(home, directory):
    home.mkdir(exist_ok=True)
    places = {"HOME": home, "JUPYTER_CONFIG_DIR": home / ".jupyter", "JUPYTER_DATA_DIR": home / ".data"}
    cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")  # noqa: PTH111 (it has the servers)
    ours = {"PGHC_DIR": str(directory), "PGHC_BACKEND": "embedded", "XDG_CACHE_HOME": cache}
    return os.environ | {name: str(place) for name, place in places.items()} | ours


@contextmanager
def jupyter(home, directory, configuration, python=sys.executable, **variables):
    env = environment(home, directory) | {"JUPYTER_TOKEN": TOKEN} | variables
    (home / ".jupyter").mkdir()
    (home / ".jupyter/jupyter_server_config.py").write_text(configuration)
    [port] = free_ports(1)
    command = [python, "-m", "jupyterlab", "--no-browser", "--allow-root", "--ip=127.0.0.1", f"--port={port}"]
    options = {"base_url": f"http://127.0.0.1:{port}", "params": {"token": TOKEN}, "timeout": 120, "trust_env": False}
    with subprocess.Popen(command, env=env, cwd=home) as process, httpx.Client(**options) as client:
        try:
            server = Server(process, client)
            until("the server answers", server.answers)
            yield server
        finally:
            process.kill()


@pytest.fixture
def directory(tmp_path_factory):
    """Of a cluster that does not exist yet."""
    place = tmp_path_factory.mktemp("owned")
    yield place
    Embedded(place).down(purge=True)


@pytest.mark.exhaustive("it starts Jupyter once more")
def test_the_extension_is_off_until_it_is_turned_on(tmp_path, directory):
    with jupyter(tmp_path, directory, "") as server:
        assert server.client.get("/").headers["location"].startswith("/lab?")
    assert not (tmp_path / "pghc-lessons").exists()
    assert not any(directory.iterdir())


@pytest.mark.parametrize("starter", ["server", pytest.param("kernel", marks=pytest.mark.exhaustive("a rare start"))])
def test_a_hubs_cluster_has_a_token_outlives_each_kernel_and_ends_with_the_killed_server(tmp_path, directory, starter):
    cluster = Embedded(directory)
    with jupyter(tmp_path, directory, TURNED_ON, JUPYTERHUB_API_TOKEN="as-under-a-hub") as server:
        assert server.client.get("/").headers["location"].startswith("/lab/tree/pghc-lessons/README.md")
        assert server.client.get("/api/contents/pghc-lessons/1-core/01-causality.ipynb").is_success
        until("the server has started the cluster", lambda: cluster.status().healthy)
        if starter == "kernel":
            cluster.down()
        kernel = server.open("first.ipynb")
        append = (
            "from pghc import Lab\nwith Lab.attach().api('us-east') as api: new = api.post('/chain')\nnew.is_success"
        )
        assert server.run(kernel, append)["text/plain"] == "True"
        node = cluster.view("us-east").addresses["us-east-api"]
        assert httpx.post(f"http://{node}/chain", trust_env=False, timeout=60).status_code == 401

        assert server.client.delete(f"/api/kernels/{kernel}").is_success
        count = "from pghc import Lab\nlen(Lab.attach().chain('us-east'))"
        before = cluster._files.supervisor()["pid"]
        assert server.run(server.open("second.ipynb"), count)["text/plain"] == "1"
        assert cluster._files.supervisor()["pid"] == before
    until("the cluster has ended with the server", lambda: not cluster._files.in_use())


@pytest.mark.exhaustive("it starts Jupyter once more")
def test_the_start_page_also_lists_an_overwritten_assignment_outside_the_lessons(tmp_path, cluster):
    (tmp_path / "raft.py").write_text("newer")
    with jupyter(tmp_path, cluster.directory, TURNED_ON) as server:
        older = {"type": "file", "format": "text", "content": "older"}
        assert server.client.put("/api/contents/raft.py", json=older).is_success
        [copy] = tmp_path.glob("pghc-lessons/kept/*")
        assert copy.read_text() == "newer"
        assert f"(kept/{copy.name})" in server.client.get("/api/contents/pghc-lessons/README.md").text


def test_a_widget_is_loaded_while_its_kernel_has_it_and_the_users_settings_stay(tmp_path, cluster):
    configuration = f'{TURNED_ON}\nc.PGHC.lessons = "~/mine"\nc.LabApp.default_url = c.ServerApp.default_url = "/lab/x"'
    with jupyter(tmp_path, cluster.directory, configuration) as server:
        assert server.client.get("/").headers["location"].startswith("/lab/x")
        assert (tmp_path / "mine/README.md").exists()
        kernel = server.open("guess.ipynb")
        forms = server.run(kernel, "from pghc import predict\npredict('Which?', ['this', 'that'])")
        cell = nbformat.v4.new_code_cell(outputs=[nbformat.v4.new_output("display_data", forms)])
        nbformat.write(nbformat.v4.new_notebook(cells=[cell]), tmp_path / "guess.ipynb")

        def is_loaded():
            return VIEW in server.client.get("/api/contents/guess.ipynb").text

        assert is_loaded()
        assert server.client.post(f"/api/kernels/{kernel}/restart").is_success
        until("the new kernel says that it lacks the widget", lambda: not is_loaded())
    assert cluster.status().healthy, "a cluster that ran already keeps its owner"


def test_notebook_7_is_not_offered_and_its_addresses_open_jupyterlab(tmp_path, cluster):
    subprocess.run([ROOT / "scripts/install/venv.sh", "course"], cwd=ROOT, check=True)  # nbgrader brings Notebook 7
    with jupyter(tmp_path, cluster.directory, TURNED_ON, ROOT / ".venv-course/bin/python") as server:
        for theirs, ours in [("/tree", ""), ("/notebooks/a/b.ipynb", "/a/b.ipynb"), ("/edit/%231.py", "/%231.py")]:
            assert server.client.get(theirs).headers["location"].startswith(f"/lab/tree{ours}?")
        assert server.client.get("/consoles/any").status_code == 404
        [disabled] = re.findall(r'"disabledExtensions": (\[.*?\])', server.client.get("/lab").text)
        assert "@jupyter-notebook/lab-extension" in json.loads(disabled), "it has the button that opens Notebook 7"
        with pytest.raises(websocket.WebSocketBadStatusException, match="403"):
            websocket.create_connection(str(server.client.base_url.copy_with(scheme="ws", path="/pghc/unsaved")), 60)


@pytest.mark.exhaustive("it starts Jupyter once more")
def test_pghc_lab_prints_an_address_that_opens_if_the_user_has_a_password(tmp_path, cluster):
    env = environment(tmp_path, cluster.directory)
    (tmp_path / ".jupyter").mkdir()
    set_password("only for this test", config_file=str(tmp_path / ".jupyter/jupyter_server_config.json"))
    command = [sys.executable, "-m", "pghc", "lab", "--no-browser", "--port", "0"]
    with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True) as lab:
        try:
            address = next(line.strip() for line in lab.stdout if re.match(r"http://127.0.0.1:[1-9]", line))
            assert 'type="password"' in httpx.get(address, follow_redirects=True, trust_env=False, timeout=60).text
        finally:
            lab.send_signal(signal.SIGINT)
            lab.communicate(timeout=120)


def test_pghc_lessons_only_copies_and_keeps_what_the_student_has_changed(tmp_path, directory):
    def copy():
        command = [sys.executable, "-m", "pghc", "lessons", tmp_path / "mine"]
        return subprocess.check_output(command, env=environment(tmp_path, directory), text=True, timeout=120)

    assert "new or updated files" in copy()
    lesson = tmp_path / "mine/1-core/02-chain.ipynb"
    lesson.write_text("mine")
    assert "new or updated files" not in copy()
    assert lesson.read_text() == "mine"
    assert not any(directory.iterdir())
