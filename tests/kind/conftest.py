"""The tests of this directory need a container engine, and begin on a healthy cluster."""

import time
from collections.abc import Iterator

import pytest

from pghc.cluster.kubernetes.kind import Kind, needs_up
from pghc.errors import PghcError
from pghc.lab.runs.chains import begin_chain
from tests.helpers.lessons_run import Lesson, in_kernel, path_of, played


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if "tests/kind/" in item.path.as_posix():
            item.add_marker(pytest.mark.timeout(900))  # the first test of a lesson waits until it has run


@pytest.fixture(scope="module")
def left_healed(running_kind: Kind) -> Iterator[Kind]:
    yield running_kind
    heal(running_kind)


@pytest.fixture
def kind(left_healed: Kind) -> Kind:
    """The cluster with every server up, every link open, and a chain that accepts appends."""
    heal(left_healed)
    return left_healed


@pytest.fixture(scope="module")
def shown(request: pytest.FixtureRequest, running_kind: Kind, tmp_path_factory) -> Iterator[Lesson]:
    """The lesson that the module's LESSON names, run to its end."""
    name = request.module.LESSON
    try:
        workplace = tmp_path_factory.mktemp(name)
        with in_kernel(path_of(name), workplace, running_kind) as client, played(name, client) as lesson:
            yield lesson
    finally:
        if needs_up(running_kind):  # a kernel that was killed has left a node cordoned, or a rollout
            running_kind.up()


def heal(kind: Kind) -> None:
    for _ in range(5):  # a busy machine may not answer at once
        status = kind.status()
        if status.healthy and all(link.delay_ms == link.nominal_ms for link in status.links):
            if status.forked:
                begin_chain([kind.view(name) for name in kind.topology.names])
            return
        time.sleep(1)
    kind.up(print)
    for node in kind.status().nodes:
        if not node.accessible:
            try:
                kind.start(node.name)
            except PghcError as error:
                pytest.fail(f"the cluster cannot be healed: {error}")
