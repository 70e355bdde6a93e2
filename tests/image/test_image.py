"""The image gives the lessons to a machine that has only Docker."""

import re
from contextlib import contextmanager, suppress
from pathlib import Path

import httpx
import pytest

from tests.helpers.containers import docker, new_name
from tests.helpers.lessons_run import NOTEBOOKS
from tests.helpers.waiting import until

CONFINED = ("--network", "none", "--user", "54321", "--memory", "2g", "--memory-swap", "2g", "--cap-drop", "all")
IN_CI = ("04",)
#: Lessons 05 and 05b need Docker.
OTHERS = sorted({path.name[:2] for path in NOTEBOOKS.glob("[0-9]-*/*.ipynb")} - {*IN_CI, "05"})


@pytest.mark.parametrize(
    "numbers",
    [IN_CI, *(pytest.param([number], marks=pytest.mark.exhaustive("a further lesson")) for number in OTHERS)],
    ids="+".join,
)
def test_lessons_run_without_a_network_as_an_unknown_user_in_2_gb(image, numbers):
    program = Path(__file__).with_name("solve_lessons.py").read_text()
    with new_name() as name:
        command = ("run", "--name", name, "--interactive", *CONFINED, image, "python", "-", *numbers)
        said = docker(*command, text=program, seconds=1500)
    colours = re.findall(r"^(\d\d) check-\S+ (\w+):", said, re.MULTILINE)
    assert set(colours) == {(number, "GREEN") for number in numbers}, said


@contextmanager
def served(image, name):
    """A client of the server that the README's command starts, with the token that it prints."""
    docker("run", "--detach", "--rm", "--name", name, "-p", "127.0.0.1::8888", "-v", f"{name}:/home/jovyan", image)
    try:
        until("the server prints its address", lambda: re.search(r"127.0.0.1:8888/\S*token=", docker("logs", name)))
        token = re.search(r"token=(\w+)", docker("logs", name))[1]
        address = f"http://{docker('port', name, '8888').strip()}"
        with httpx.Client(base_url=address, params={"token": token}, timeout=60, trust_env=False) as jupyter:
            until("the server answers", lambda: answers(jupyter))
            yield jupyter
    finally:
        docker("stop", name)
        until("the container is gone", lambda: not docker("ps", "--all", "--quiet", "--filter", f"name={name}"))


def answers(jupyter):
    with suppress(httpx.TransportError):
        return jupyter.get("/api").is_success
    return False


def test_docker_run_serves_the_lessons_with_a_cluster_and_the_work_survives_the_container(image):
    lesson = "/api/contents/pghc-lessons/1-core/01-causality.ipynb"
    with new_name() as name:
        with served(image, name) as jupyter:
            assert jupyter.get("/").headers["location"].startswith("/lab/tree/pghc-lessons/README.md")
            assert httpx.get(f"{jupyter.base_url}{lesson}", trust_env=False).status_code == 403
            assert docker("exec", name, "id", "-u") == "1000\n"
            until("the cluster runs", lambda: "PGHC: the cluster runs" in docker("logs", name))
            notebook = jupyter.get(lesson).json()["content"]
            assert not any(cell.get("outputs") for cell in notebook["cells"])
            notebook["cells"][0]["source"] = "My notes"
            assert jupyter.put(lesson, json={"type": "notebook", "content": notebook}).is_success
        with served(image, name) as jupyter:
            assert jupyter.get(lesson).json()["content"]["cells"][0]["source"] == "My notes"


#: The commands of docs/lab/class.md. The submission is the teacher's own version, which has the model solutions.
GRADING = """set -e
cp -r /opt/course/. . && nbgrader generate_assignment 02-chain
mkdir -p submitted/alice/02-chain && cp source/02-chain/02-chain.ipynb submitted/alice/02-chain
pghc up && nbgrader autograde 02-chain && nbgrader export && python -c '
from nbgrader.api import Gradebook
found = Gradebook("sqlite:///gradebook.db").find_submission("02-chain", "alice")
print("points:", found.score, "of", found.max_score)'
"""


@pytest.mark.exhaustive("other tests grade outside the image")
def test_the_image_grades_a_submission(image):
    with new_name() as name:
        said = docker("run", "--name", name, *CONFINED, image, "sh", "-c", GRADING, seconds=900)
    assert "points: 2.0 of 4.0" in said, said
    assert "mark the written answers of alice" in said, said
