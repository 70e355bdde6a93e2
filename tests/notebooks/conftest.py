"""Each lesson is run once, top to bottom, by a kernel of its own; tests look at what it shows and put in answers."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from clusters import unfork
from lessons_run import Lesson, path_of
from testbook import testbook
from testbook.client import TestbookNotebookClient

from pghc.cluster import Backend
from pghc.cluster.local.embedded import Embedded

#: Seconds: for a cell, of which the longest take a minute on a quiet machine; for a lesson and the first test of it.
CELL_SECONDS, LESSON_SECONDS = 300, 900

#: Lessons that also run on Kubernetes, besides the one about it (tests/kind/test_lessons.py).
ON_KIND = {"01-causality", "02-chain", "03-consensus", "04-total-order"}


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "lesson" in metafunc.fixturenames:
        on_kind = [pytest.param("kind", marks=pytest.mark.kind)] if metafunc.module.LESSON in ON_KIND else []
        metafunc.parametrize("lesson", ["embedded", *on_kind], indirect=True, scope="module")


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
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PGHC_BACKEND", where)
        if isinstance(backend, Embedded):
            patch.setenv("PGHC_DIR", str(backend.directory))
        options = {
            "resources": {"metadata": {"path": str(workplace)}},
            "startup_timeout": CELL_SECONDS,
            "timeout": CELL_SECONDS,
            # What a cell shows may come later than the word that it has ended; by default it is lost after 4 s
            "iopub_timeout": CELL_SECONDS,
        }
        with testbook(path_of(name), execute=False, **options) as client:
            yield client
    unfork(backend)
