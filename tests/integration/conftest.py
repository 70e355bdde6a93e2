"""What the tests of the core begin with."""

from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial

import pytest

from pghc.app.zookeeper import log, mutex, orderings
from pghc.app.zookeeper.client import MAX_SESSION_SECONDS, connect
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.interface import Backend
from pghc.errors import PghcError
from pghc.topology import View
from tests.helpers.clusters import begun, embedded, near


@pytest.fixture
def cluster(cluster: Embedded) -> Embedded:
    """The regions are near each other: most tests of this folder are not about delays, and take half the time."""
    for link in cluster.links():
        cluster.set_link(link.source, link.target, delay_ms=link.nominal_ms / 8)
    return cluster


@pytest.fixture
def views(cluster: Backend, monkeypatch: pytest.MonkeyPatch) -> dict[str, View]:
    """Every region's view, on an empty chain.

    Sessions that this process has with ZooKeeper outlive a stall of some seconds. A creation whose reply is lost with
    its connection is done again and stands in the log twice, and tests count positions.
    """
    for module in (mutex, log, orderings):
        monkeypatch.setattr(module, "connect", partial(connect, session=MAX_SESSION_SECONDS))
    return begun(cluster)


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


@pytest.fixture(scope="module")
def whole(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Embedded]:
    """A cluster of these tests' own: roles change in it."""
    with embedded(tmp_path_factory, "losses", near()) as backend:
        yield backend


@pytest.fixture
def lossy(whole: Embedded) -> Embedded:
    """With an empty chain and every server up, whatever the test before has lost."""
    try:
        whole.up()
        complete = not whole.lacking()
    except PghcError:
        complete = False
    if not complete:
        for region in whole.topology.names:
            if whole.view(region).primary() in whole.lacking():
                whole.rebuild(region)
        whole.up()
    begun(whole)
    return whole
