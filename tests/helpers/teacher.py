"""A teacher with the example lesson and the real nbgrader. A plain process stands in for each container."""

import os
import signal
import subprocess
from contextlib import contextmanager

import httpx
import nbformat

from tests.helpers import ROOT
from tests.helpers.plain_jupyter import plain_server
from tests.helpers.submissions import with_answers

LESSON = "90-overlap"
RIGHT = "def readers(servers, writers): return servers - writers + 1"
PYTHON = ROOT / ".venv-course/bin/python"
DOCKER = f'#!/bin/sh\n[ "$1" = run ] || exit 0\nwhile [ "$1" != python ]; do shift; done\nshift\nexec "{PYTHON}" "$@"\n'


class Teacher:
    def __init__(self, folder, name="course"):
        self.course = folder / name
        self.release = self.course / f"release/{LESSON}/{LESSON}.ipynb"
        self._folder = folder
        (folder / "docker").write_text(DOCKER)
        (folder / "docker").chmod(0o755)
        path = f"{folder}:{os.environ['PATH']}"
        self.environment = os.environ | {"PATH": path, "XDG_STATE_HOME": str(folder), "TZ": "CET-1"}

    def make(self, *words, succeeds=True):
        command = ["make", *words, f"COURSE={self.course}", f"ASSIGNMENT={LESSON}", "LESSONS=examples/lesson"]
        done = subprocess.run(command, cwd=ROOT, env=self.environment, capture_output=True, text=True, check=False)
        said = done.stdout + done.stderr
        assert (done.returncode == 0) == succeeds, said
        assert "Traceback" not in said
        return said

    def gets_from_hub(self, student, time, notebook=None, day="2127-03-02", **answers):
        """Leave what Submit leaves, and return its folder."""
        inbound = self._folder / f"pghc-hub/pghc-class/exchange/students/{student}/pghc/inbound"
        folder = inbound / f"{student}+{LESSON}+{day} {time}.000000 UTC+x"
        folder.mkdir(parents=True)
        nbformat.write(notebook or with_answers(self.release, **answers), folder / self.release.name)
        return folder

    def files(self):
        return {file: file.read_bytes() for file in self.course.rglob("*") if file.is_file()}


@contextmanager
def formgrader(teacher):
    """A client that has logged in at the address which `make formgrader` prints."""
    command = ["make", "--silent", "formgrader", f"COURSE={teacher.course}"]
    options = {"cwd": ROOT, "env": teacher.environment | {"BROWSER": "true"}, "start_new_session": True}
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **options) as server:
        try:
            address = httpx.URL(next(line for line in server.stdout if line.startswith("http")).strip())
            base, token = f"http://{address.host}:{address.port}", {"Authorization": f"token {address.params['token']}"}
            with httpx.Client(base_url=base, headers=token, trust_env=False, timeout=300) as client:
                yield client
        finally:
            os.killpg(server.pid, signal.SIGINT)
            server.communicate(timeout=120)


@contextmanager
def formgrader_on_hub(teacher):
    """The same for a Jupyter server with the image's settings, which starts in the course and below a user's path."""
    folder = teacher.course.parent / "jupyter"
    folder.mkdir()
    settings = (ROOT / "cluster/hub/jupyter_server_config.py").read_text()
    without_cluster = 'c.ServerApp.jpserver_extensions["pghc"] = False\n'
    (folder / "jupyter_server_config.py").write_text(settings + without_cluster)
    command = [PYTHON, "-m", "jupyter_server", "--ServerApp.base_url=/user/teacher/"]
    with (
        plain_server(command, teacher.course, folder, teacher.environment) as (url, token),
        httpx.Client(base_url=url, headers={"Authorization": f"token {token}"}, trust_env=False, timeout=300) as client,
    ):
        yield client


def submission_of(client, student):
    """Formgrader's id of the student's notebook."""
    listed = client.get(f"/formgrader/api/submitted_notebooks/{LESSON}/{LESSON}").json()
    [found] = [each["id"] for each in listed if each["student"] == student]
    return found


def give_mark(client, student, points):
    """Mark the student's written answer."""
    grades = client.get("/formgrader/api/grades", params={"submission_id": submission_of(client, student)}).json()
    [question] = [each["id"] for each in grades if each["name"] == "90-question-1"]
    client.put(f"/formgrader/api/grade/{question}", json={"manual_score": points}).raise_for_status()
