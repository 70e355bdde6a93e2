"""Clusters that end with whoever made them, and what they say of a server."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import psycopg
import pytest

from pghc.app.postgres.reader import Primary
from pghc.cluster.app_database import bootstrap
from pghc.cluster.app_database.mesh import is_forked
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.embedded.deployment import choose_ports
from pghc.cluster.embedded.directory import ClusterDirectory
from pghc.cluster.interface import Backend, NodeStatus
from pghc.cluster.probes import probe
from pghc.cluster.topology_files import load
from pghc.errors import PghcError
from pghc.host.postgres_connections import libpq_options
from pghc.lab.runs import chains
from pghc.topology import Node, Topology, View
from tests.helpers.waiting import until


def now(backend: Backend, node: str) -> NodeStatus:
    """What `pghc status` says of it."""
    return next(each for each in backend.status().nodes if each.name == node)


def zookeeper_roles(backend: Backend) -> dict[Node, str]:
    """The role of each ZooKeeper server, such as "leader". Unlike `pghc status`, this asks no other server."""
    servers = [node for node in backend.topology.nodes if node.role == "zookeeper"]
    return {node: probe(node, backend.view(node.region), 4)[1] for node in servers}


def leader(backend: Backend) -> Node:
    """The ZooKeeper server that leads. On a busy machine they may have to vote first, and any may be elected."""
    found: list[Node] = []

    def look() -> bool:
        found.extend(node for node, role in zookeeper_roles(backend).items() if role == "leader")
        return bool(found)

    until("a ZooKeeper server leads", look)
    return found[0]


def begun(backend: Backend) -> dict[str, View]:
    """Every region's view, on an empty chain. Where a stall broke a connection it is begun once more."""
    views = {name: backend.view(name) for name in backend.topology.names}
    deadline = time.monotonic() + 60
    while True:
        try:
            chains.begin_chain(list(views.values()))
        except PghcError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)
        else:
            return views


def unfork(backend: Backend) -> None:
    """Replace a forked chain, on which replication would restart five times per second during later tests."""
    if is_forked([backend.view(name) for name in backend.topology.names]):
        begun(backend)


#: The schema without its end, the replication origin and the publication: a server can have that origin only once.
SCRATCH_SCHEMA = bootstrap.schema().partition("select pg_replication_origin_create")[0]


@contextmanager
def scratch_database(view: View) -> Iterator[psycopg.Connection]:
    """A superuser's connection to an empty database on the view's primary. It is dropped at the end."""
    at = libpq_options(view.conninfo(view.primary(), admin=True))
    with psycopg.connect(**at, autocommit=True) as admin:
        admin.execute("create database scratch")
        try:
            with psycopg.connect(**at | {"dbname": "scratch"}, autocommit=True) as connection:
                yield connection
        finally:
            admin.execute("drop database scratch with (force)")


def near() -> Topology:
    """The lab's regions with an eighth of their delays, for tests that are not about delays."""
    topology = load()
    return replace(topology, delays_ms={pair: delay / 8 for pair, delay in topology.delays_ms.items()})


def _cheapen_logins(backend: Embedded) -> None:
    """Hash the same passwords with one round instead of 4,096: the tests open thousands of connections."""
    replicator_password = ClusterDirectory(backend.directory).cluster().replicator_password
    for view in map(backend.view, backend.topology.names):
        with Primary(view, admin=True, timeout=60) as primary, primary.connection("hash passwords") as connection:
            connection.execute("set scram_iterations = 1")
            for role, password in (
                ("pghc", view.credentials.password),
                ("pghc_admin", view.credentials.admin_password),
                ("replicator", replicator_password),
            ):
                connection.execute(f"alter role {role} password '{password}'".encode())


@contextmanager
def embedded(temporary: pytest.TempPathFactory, name: str, topology: Topology | None = None) -> Iterator[Embedded]:
    """An embedded cluster, with the lab's own topology by default. It dies with this process, however that ends."""
    backend = Embedded(temporary.mktemp(name), topology, owner=True)
    try:
        backend.up()
        _cheapen_logins(backend)
        yield backend
    finally:
        backend.down(purge=True)


def free_ports(count: int) -> list[int]:
    """For servers that a test starts itself. An outgoing connection could take a port that the system has chosen."""
    chosen = choose_ports([Node(str(number), "", "primary") for number in range(count)])
    return [services["postgres"] for services in chosen.values()]
