"""What a backend is: it starts, stops and finds a cluster.

A `Breakable` backend can also inject faults, and replace servers.
"""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal, Protocol, runtime_checkable

from pghc.cluster.links import LinkState, LinkStatus
from pghc.cluster.lost_data import FORMER
from pghc.errors import BadInput
from pghc.host import Progress as Progress
from pghc.host import directories
from pghc.topology import Role, Topology, View

#: Rebuilding: its data is being copied from another server, as the embedded backend sees it.
State = Literal["running", "paused", "stopped", "unreachable", "rebuilding"]


@dataclass(frozen=True)
class NodeStatus:
    """The state of one server. *Running* (there is a process) and *accessible* (it answers) are different questions.

    ``memory``: bytes, shared pages counted once (PSS). ``detail``: a few words, such as a ZooKeeper server's part.
    ``lack``: why it has no usable data; then ``detail`` has the remedy, too. ``pod``, ``machine``: where it runs on
    Kubernetes.
    """

    name: str
    region: str
    role: Role
    state: State
    accessible: bool
    port: int | None = None
    pid: int | None = None
    memory: int = 0
    detail: str = ""
    lack: str = ""
    pod: str = ""
    machine: str = ""


@dataclass(frozen=True)
class Status:
    """The state of the whole cluster. It is true only if `healthy`.

    ``memory``: of all its processes. ``up_seconds``: how long the last `up` took.
    ``durable``: what was acknowledged survives the loss of the machine's power; else only the death of any process.
    ``remedy``: a sentence that says how to repair what does not answer. ``forked``: regions hold different entries
    under one number, as after a run of ``naive``; the next run begins a new chain. ``silent_gateways``: on
    Kubernetes, the gateways between regions that do not answer, each with the reason.
    """

    backend: str
    directory: str
    running: bool
    nodes: Sequence[NodeStatus]
    links: Sequence[LinkStatus]
    memory: int = 0
    up_seconds: float | None = None
    durable: bool = True
    remedy: str = "`pghc up` starts again what is missing."
    forked: bool = False
    silent_gateways: Mapping[str, str] = field(default_factory=dict)

    @property
    def second_primaries(self) -> list[NodeStatus]:
        """The servers that accept writes although their region has another primary: a split brain."""
        return [node for node in self.nodes if node.accessible and node.lack == FORMER]

    @property
    def healthy(self) -> bool:
        """Every node and gateway answers, every link is open, and no region has two primaries."""
        answers = all(n.accessible for n in self.nodes) and not self.silent_gateways
        return self.running and answers and not self.second_primaries and all(x.state == "open" for x in self.links)

    def __bool__(self) -> bool:
        return self.healthy


@runtime_checkable
class Backend(Protocol):
    """Starts, stops and finds one cluster."""

    name: str
    can_start_afresh: bool

    @property
    def topology(self) -> Topology: ...

    def up(self, progress: Progress = ..., *, afresh: bool = False) -> None:
        """Start the cluster, or start again what is missing of it and heal its links. Idempotent.

        ``afresh``: first delete the data of all servers. Raises `ClusterError`, and `BadInput` if it cannot do that.
        """

    def down(self, *, purge: bool = False) -> None:
        """Stop everything; with ``purge`` delete its data, too. Idempotent. Raises `ClusterError`."""

    def status(self) -> Status:
        """The state of every server and link."""

    def view(self, region: str) -> View:
        """The addresses and passwords for clients in that region. Raises `NotRunning`, `BadInput`."""

    def api_token(self) -> str:
        """The token for requests to API nodes; empty if they need none. Raises `NotRunning`, `BadInput`."""


@runtime_checkable
class CanReplace(Protocol):
    """A backend whose servers can lose their data and be replaced.

    ``name``: a server, or a region with all its servers.
    """

    def lose(self, name: str) -> None:
        """End the servers at once and delete their data."""

    def promote(self, region: str, to: str | None = None, progress: Progress = ...) -> str:
        """Make a replica the primary: ``to``, or the one with the most log. Returns its name. Idempotent.

        It fences the old primary by shutting it down first.
        Raises `BadInput`, `ClusterError` when no replica can, `Unavailable` without a quorum.
        """

    def rebuild(self, name: str, progress: Progress = ...) -> None:
        """Copy the data of servers that lack it from other servers. Raises `BadInput`, `ClusterError`."""


@runtime_checkable
class Breakable(Backend, CanReplace, Protocol):
    """A backend that owns its servers and links, so that it can break them."""

    def kill(self, node: str) -> None:
        """End the server's processes at once (kill -9). Returns when they are gone."""

    def start(self, node: str) -> None:
        """Start the server again. Returns when it is accessible."""

    def pause(self, node: str) -> None:
        """Suspend the server's processes. Its connections stay open."""

    def resume(self, node: str) -> None:
        """Resume the server's processes. Only the embedded backend then waits until the server answers."""

    def split(self, region: str) -> None:
        """Cut off the region's primary, which keeps running, and promote a replica."""

    def unite(self, region: str) -> None:
        """End a `split`, also an interrupted one: the old primary gets a copy of the new one's data."""

    def lacking(self) -> dict[str, str]:
        """The servers that cannot start, each with the reason."""

    def take_loss_notes(self) -> list[str]:
        """For each replaced primary that has not been reported yet, a note on the writes that may be missing."""

    def set_link(
        self,
        source: str,
        target: str,
        *,
        delay_ms: float | None = None,
        state: LinkState | None = None,
        jitter_ms: float | None = None,
        seed: int = 0,
    ) -> None:
        """Change the delay, the state or the jitter of one direction between two regions."""

    def links(self) -> Sequence[LinkStatus]: ...

    def heal_links(self) -> None:
        """Open all links, and give them the topology's delays without jitter."""


def breakable(backend: Backend) -> Breakable:
    """The backend, if it is `Breakable`. Raises `BadInput` otherwise."""
    if not isinstance(backend, Breakable):
        what = f"the backend {backend.name} cannot inject faults or replace servers, so nothing was changed"
        raise BadInput(what, "These can: embedded, kind.")
    return backend


def cannot_start_afresh(backend: Backend) -> BadInput:
    what = f"a cluster of the backend {backend.name} cannot start afresh in one step, nothing was deleted"
    return BadInput(what, "`pghc down --purge` deletes it, and `pghc up` creates a new one.")


def loss_notes(backend: Backend) -> list[str]:
    """What a program must tell its user after any repair. Each note is returned only once."""
    return backend.take_loss_notes() if isinstance(backend, Breakable) else []


def default_directory() -> Path:
    if chosen := os.environ.get("PGHC_DIR"):
        return directories.place(chosen)
    if os.geteuid() == 0:  # root's home is closed to the user that runs the servers
        return Path("/var/lib/pghc/default")
    return directories.users_own("XDG_STATE_HOME", ".local/state")
