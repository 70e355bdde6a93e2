"""What the tests of lost servers share."""

from pathlib import Path

from pghc.cluster.embedded.backend import Embedded
from tests.helpers.clusters import leader

EXACT = ("causal", "broadcast")


def data_of(backend: Embedded) -> Path:
    cluster = backend._files.cluster()
    assert cluster
    return cluster.data


def followers(backend: Embedded) -> list[str]:
    """The regions whose ZooKeeper servers do not lead: while two are cut off from each other, both have a quorum."""
    first = leader(backend).region
    return [name for name in backend.topology.names if name != first]
