"""Faults as context managers: the end of a block heals what its beginning broke, even after an error.

::

    with Faults(backend).partition("us-east", "ap-south"): ...
    with Faults(backend).kill("eu-west-primary"): ...
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from pghc.cluster import Backend, Status
from pghc.errors import ClusterError, Conflict, Unavailable
from pghc.faults._actions import ACTIONS, act, require_ability

#: Seconds for retries when a lost server is replaced.
PERSIST = 40.0


def _retry_during_faults(step: Callable[[], object]) -> None:
    """Retry while other faults prevent ``step``. Raises the error of the last attempt."""
    end = time.monotonic() + PERSIST
    while True:
        try:
            step()
        except (ClusterError, Conflict, Unavailable):
            if time.monotonic() > end:
                raise
            time.sleep(0.5)
        else:
            return


def wait_until_recovered(backend: Backend, timeout: float) -> None:
    """Wait until every server that runs answers, and ZooKeeper has one leader. Raises `ClusterError`.

    A server answers as soon as its fault has ended, but an election may follow. For example, a leader that was paused
    calls itself leader until it notices its successor.
    """
    deadline = time.monotonic() + timeout
    while trouble := _why_not_recovered(backend.status()):
        if time.monotonic() > deadline:
            raise ClusterError(f"{timeout:g} s after the last fault, {trouble}", "`pghc status` shows why.")
        time.sleep(0.2)


def _why_not_recovered(status: Status) -> str:
    if silent := [node.name for node in status.nodes if node.state == "unreachable"]:
        return f"there is no answer from {', '.join(silent)}"
    leaders = [node for node in status.nodes if node.role == "zookeeper" and node.detail == "leader"]
    return "" if len(leaders) == 1 else f"ZooKeeper has {len(leaders)} leaders"


class Faults:
    """The faults that a backend supports. Others raise `BadInput`, like unknown names and invalid delays.

    At the end of a block, its servers are accessible again and its links are as before. If this fails, it raises
    `ClusterError`.
    """

    def __init__(self, backend: Backend) -> None:
        self._backend = backend

    @contextmanager
    def kill(self, node: str) -> Iterator[None]:
        """Kill a server (kill -9), and start it at the end."""
        yield from self._server("kill", "start", node)

    @contextmanager
    def pause(self, node: str) -> Iterator[None]:
        """Pause a server with open connections, and resume it at the end."""
        yield from self._server("pause", "resume", node)

    @contextmanager
    def lose(self, name: str) -> Iterator[None]:
        """Kill a server or a whole region and delete its data. At the end, rebuild it from the other servers.

        If this was a primary with replicas, promote one of them, unless the block has already done so.
        """
        backend = require_ability(self._backend, "lose")
        topology = backend.topology
        region = name if name in topology.names else topology.node(name).region
        try:
            backend.lose(name)
            yield
        finally:
            if name == backend.view(region).primary() and topology.region(region).replicas:
                _retry_during_faults(lambda: backend.promote(region))
            _retry_during_faults(lambda: backend.rebuild(name))

    @contextmanager
    def promote(self, region: str) -> Iterator[None]:
        """Promote a replica. It remains the region's primary."""
        act(self._backend, "promote", region)
        yield

    def restart(self, node: str) -> None:
        """Kill a server and start it again. Returns when it is accessible."""
        with self.kill(node):
            pass

    @contextmanager
    def cut(self, source: str, target: str) -> Iterator[None]:
        """Hold everything from ``source`` to ``target``. It arrives at the end, as with TCP."""
        yield from self._links("cut", source, target)

    @contextmanager
    def partition(self, one: str, other: str) -> Iterator[None]:
        """Hold everything between two regions, in both directions."""
        yield from self._links("partition", one, other)

    @contextmanager
    def reset(self, one: str, other: str) -> Iterator[None]:
        """Close the connections between two regions, and refuse new ones."""
        yield from self._links("reset", one, other)

    @contextmanager
    def slow(self, source: str, target: str, delay_ms: float) -> Iterator[None]:
        """Delay everything from ``source`` to ``target`` by ``delay_ms`` milliseconds."""
        yield from self._links("slow", source, target, delay_ms)

    def _server(self, fault: str, repair: str, node: str) -> Iterator[None]:
        """Inject a fault into a server, yield once, and repair the server."""
        name = require_ability(self._backend, fault).topology.node(node).name
        try:
            act(self._backend, fault, name)
            yield
        finally:
            act(self._backend, repair, name)

    def _links(self, fault: str, source: str, target: str, *delay_ms: float) -> Iterator[None]:
        """Inject a fault into the links between two regions, yield once, and restore the links."""
        backend = require_ability(self._backend, fault)
        for name in (source, target):
            backend.topology.region(name)
        pairs = [(source, target)]
        if ACTIONS[fault].both_ways:
            pairs.append((target, source))
        before = [link for link in backend.links() if (link.source, link.target) in pairs]
        try:
            act(backend, fault, source, target, *delay_ms)
            yield
        finally:
            for link in before:  # restore only what this block changed, because other blocks may be open
                was = {"delay_ms": link.delay_ms} if delay_ms else {"state": link.state}
                backend.set_link(link.source, link.target, **was)
