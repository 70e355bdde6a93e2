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
def embedded_kernel(request: pytest.FixtureRequest) -> Iterator[TestbookNotebookClient]:
    with opened(request, "running_cluster") as client:
        yield client


@pytest.fixture(scope="module")
def kind_kernel(request: pytest.FixtureRequest) -> Iterator[TestbookNotebookClient]:
    with opened(request, "running_kind") as client:
        yield client


@pytest.fixture(scope="module")
def lesson(request: pytest.FixtureRequest) -> Lesson:
    """The lesson that the module's LESSON names, run to its end on a healthy cluster."""
    client = request.getfixturevalue(f"{request.param}_kernel")
    client.execute()
    return Lesson(request.module.LESSON, client)


@pytest.fixture(scope="module")
def exercise(request: pytest.FixtureRequest, embedded_kernel: TestbookNotebookClient) -> Lesson:
    """The same lesson in the same kernel. If it has not run, its first cell of code is enough to check answers."""
    if not embedded_kernel.code_cells_executed:
        first = next(number for number, cell in enumerate(embedded_kernel.cells) if cell.cell_type == "code")
        embedded_kernel.execute_cell(first)
    return Lesson(request.module.LESSON, embedded_kernel)


@contextmanager
def opened(request: pytest.FixtureRequest, cluster_fixture: str) -> Iterator[TestbookNotebookClient]:
    name: str = request.module.LESSON
    backend: Backend = request.getfixturevalue(cluster_fixture)
    if not backend.status().healthy:
        backend.up()
    workplace = request.getfixturevalue("tmp_path_factory").mktemp(name)  # a lesson may write a file
    with in_kernel(path_of(name), workplace, backend) as client:
        yield client
