"""Each lesson is run once, top to bottom, by a kernel of its own; tests look at what it shows and put in answers."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from testbook.client import TestbookNotebookClient

from pghc.cluster.interface import Backend
from tests.helpers.lessons_run import Lesson, in_kernel, path_of, played

#: For a lesson and the first test of it.
LESSON_SECONDS = 900


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if Path(__file__).parent in item.path.parents:
            item.add_marker(pytest.mark.timeout(LESSON_SECONDS))  # the first test waits until the lesson has run


@pytest.fixture(scope="module")
def lessons_cluster(running_cluster: Backend) -> Backend:
    return running_cluster


@pytest.fixture(scope="module")
def kernel(request, lessons_cluster, tmp_path_factory) -> Iterator[TestbookNotebookClient]:
    name: str = request.module.LESSON
    if not lessons_cluster.status().healthy:
        lessons_cluster.up()
    workplace = tmp_path_factory.mktemp(name)  # a lesson may write a file
    with in_kernel(path_of(name), workplace, lessons_cluster) as client:
        yield client


@pytest.fixture(scope="module")
def lesson(request: pytest.FixtureRequest, kernel: TestbookNotebookClient) -> Iterator[Lesson]:
    """The lesson that the module's LESSON names, run to its end on a healthy cluster."""
    with played(request.module.LESSON, kernel) as result:
        yield result


@pytest.fixture(scope="module")
def exercise(request: pytest.FixtureRequest, kernel: TestbookNotebookClient) -> Lesson:
    """The same lesson in the same kernel. If it has not run, its first cell of code is enough to check answers."""
    if not kernel.code_cells_executed:
        first = next(number for number, cell in enumerate(kernel.cells) if cell.cell_type == "code")
        kernel.execute_cell(first)
    return Lesson(request.module.LESSON, kernel)
