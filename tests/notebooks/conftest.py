"""Each lesson is run once, top to bottom, by a kernel of its own; tests look at what it shows and put in answers."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from testbook.client import TestbookNotebookClient

from pghc.cluster import Backend
from tests.helpers.lessons_run import Lesson, in_kernel, path_of

#: For a lesson and the first test of it.
LESSON_SECONDS = 900


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """A lesson also runs on Kubernetes, with the marks in its file's ON_KIND. An exhaustive test must ask for that."""
    if "lesson" not in metafunc.fixturenames:
        return
    places = [pytest.param("embedded")]
    exhaustive = metafunc.definition.get_closest_marker("exhaustive")
    if not exhaustive or exhaustive.kwargs.get("also_on_kind"):
        places.append(pytest.param("kind", marks=[pytest.mark.kind, *metafunc.module.ON_KIND]))
    metafunc.parametrize("lesson", places, indirect=True, scope="module")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if Path(__file__).parent in item.path.parents:
            item.add_marker(pytest.mark.timeout(LESSON_SECONDS))  # the first test waits until the lesson has run


@pytest.fixture(scope="module")
def lesson(request: pytest.FixtureRequest) -> Iterator[Lesson]:
    """The lesson that the module's LESSON names, run to its end on a healthy cluster."""
    with opened(request, request.param) as client:
        client.execute()
        yield Lesson(request.module.LESSON, client)


@pytest.fixture(scope="module")
def exercise(request: pytest.FixtureRequest) -> Iterator[Lesson]:
    """The same lesson after its first cell of code, which is enough to check answers."""
    with opened(request, "embedded") as client:
        client.execute_cell(next(number for number, cell in enumerate(client.cells) if cell.cell_type == "code"))
        yield Lesson(request.module.LESSON, client)


@contextmanager
def opened(request: pytest.FixtureRequest, where: str) -> Iterator[TestbookNotebookClient]:
    name: str = request.module.LESSON
    fixture = {"embedded": "running_cluster", "kind": "running_kind"}[where]
    backend: Backend = request.getfixturevalue(fixture)
    if not backend.status().healthy:
        backend.up()
    workplace = request.getfixturevalue("tmp_path_factory").mktemp(name)  # a lesson may write a file
    with in_kernel(path_of(name), workplace, backend) as client:
        yield client
