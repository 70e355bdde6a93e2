"""Faults as context managers: the end of a block heals what its beginning broke, even after an error.

::

    with Faults(backend).partition("us-east", "ap-south"): ...
    with Faults(backend).kill("eu-west-primary"): ...
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from pghc.cluster import Backend, CanKill, CanPartition, CanPause, CanReplace, Status
from pghc.cluster.wan import LinkState
from pghc.errors import BadInput, ClusterError, Conflict, Unavailable

#: Seconds for retries when a lost server is replaced.
PERSIST = 40.0


def _persist(step: Callable[[], object]) -> None:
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
    while trouble := _unrecovered(backend.status()):
        if time.monotonic() > deadline:
            raise ClusterError(f"{timeout:g} s after the last fault, {trouble}", "`pghc status` shows why.")
        time.sleep(0.2)


def _unrecovered(status: Status) -> str:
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
        backend = self._backend
        if not isinstance(backend, CanKill):
            raise self._cannot("kill servers")
        name = backend.topology.node(node).name
        try:
            backend.kill(name)
            yield
        finally:
            backend.start(name)

    @contextmanager
    def pause(self, node: str) -> Iterator[None]:
        """Pause a server with open connections, and resume it at the end."""
        backend = self._backend
        if not isinstance(backend, CanPause):
            raise self._cannot("pause servers")
        name = backend.topology.node(node).name
        try:
            backend.pause(name)
            yield
        finally:
            backend.resume(name)

    @contextmanager
    def lose(self, name: str) -> Iterator[None]:
        """Kill a server or a whole region and delete its data. At the end, rebuild it from the other servers.

        If this was a primary with replicas, promote one of them, unless the block has already done so.
        """
        backend = self._backend
        if not isinstance(backend, CanReplace):
            raise self._cannot("lose servers")
        topology = backend.topology
        region = name if name in topology.names else topology.node(name).region
        try:
            backend.lose(name)
            yield
        finally:
            if name == backend.view(region).primary() and topology.region(region).replicas:
                _persist(lambda: backend.promote(region))
            _persist(lambda: backend.rebuild(name))

    @contextmanager
    def promote(self, region: str) -> Iterator[None]:
        """Promote a replica. It remains the region's primary."""
        backend = self._backend
        if not isinstance(backend, CanReplace):
            raise self._cannot("promote servers")
        backend.promote(region)
        yield

    def restart(self, node: str) -> None:
        """Kill a server and start it again. Returns when it is accessible."""
        with self.kill(node):
            pass

    @contextmanager
    def cut(self, source: str, target: str) -> Iterator[None]:
        """Hold everything from ``source`` to ``target``. It arrives at the end, as with TCP."""
        with self._links((source, target), state="cut"):
            yield

    @contextmanager
    def partition(self, one: str, other: str) -> Iterator[None]:
        """Hold everything between two regions, in both directions."""
        with self._links((one, other), (other, one), state="cut"):
            yield

    @contextmanager
    def reset(self, one: str, other: str) -> Iterator[None]:
        """Close the connections between two regions, and refuse new ones."""
        with self._links((one, other), (other, one), state="reset"):
            yield

    @contextmanager
    def slow(self, source: str, target: str, delay_ms: float) -> Iterator[None]:
        """Delay everything from ``source`` to ``target`` by ``delay_ms`` milliseconds."""
        with self._links((source, target), delay_ms=delay_ms):
            yield

    @contextmanager
    def _links(
        self, *pairs: tuple[str, str], state: LinkState | None = None, delay_ms: float | None = None
    ) -> Iterator[None]:
        backend = self._backend
        if not isinstance(backend, CanPartition):
            raise self._cannot("change links")
        for pair in pairs:
            for name in pair:
                backend.topology.region(name)
        before = [link for link in backend.links() if (link.source, link.target) in pairs]
        try:
            for source, target in pairs:
                backend.set_link(source, target, state=state, delay_ms=delay_ms)
            yield
        finally:
            for link in before:  # other blocks may have changed the other links
                backend.set_link(
                    link.source,
                    link.target,
                    state=link.state if state else None,
                    delay_ms=None if delay_ms is None else link.delay_ms,
                )

    def _cannot(self, what: str) -> BadInput:
        return BadInput(f"the backend {self._backend.name} cannot {what}", "The embedded backend can.")
