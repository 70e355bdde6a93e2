"""Chooses free ports for the servers, and keeps them while a server is down."""

from __future__ import annotations

import random
import socket
from collections.abc import Mapping, Sequence
from contextlib import suppress

from pghc.cluster.settings import PORTS, SERVICES
from pghc.errors import ClusterError
from pghc.topology import Node

__all__ = ["PortTakenError", "Ports", "choose_ports", "is_free", "reserve"]

#: By node and service.
Ports = Mapping[str, Mapping[str, int]]


class PortTakenError(ClusterError):
    """Another program took the port between its choice and its use, or while the server was down."""

    def __init__(self, node: Node, port: int) -> None:
        super().__init__(
            f"{node.name} needs port {port}, which another program has taken",
            f"End that program (`ss -ltnp sport = {port}` shows it), or `pghc down` and `pghc up` for new ports.",
            node=node.name,
        )


def choose_ports(nodes: Sequence[Node]) -> dict[str, dict[str, int]]:
    """A free port for each service of each node. Raises `ClusterError`."""
    wanted = [(node.name, service) for node in nodes for service in SERVICES[node.role]]
    free: dict[str, dict[str, int]] = {node.name: {} for node in nodes}
    for port in random.sample(PORTS, min(len(PORTS), 100 * len(wanted))):
        if not wanted:
            return free
        if is_free(port, also_reserved=False):
            node, service = wanted.pop()
            free[node][service] = port
    raise ClusterError(f"no {len(wanted)} free ports from {PORTS.start} to {PORTS.stop}")


def is_free(port: int, *, also_reserved: bool = True) -> bool:
    """Whether a server can listen there. Without ``also_reserved``, a port reserved by any cluster is not free."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, also_reserved)  # the servers set it
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def reserve(port: int) -> socket.socket:
    """Bind a port without listening, so that no other cluster chooses it while its server is down."""
    reserved = socket.socket()
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    with suppress(OSError):  # taken meanwhile: the server's start reports it
        reserved.bind(("127.0.0.1", port))
    return reserved
