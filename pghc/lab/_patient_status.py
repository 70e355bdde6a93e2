"""The status for a lesson, whose cells compute with it and so need the right answer more than a quick one."""

from __future__ import annotations

from pghc.cluster import Backend, NodeStatus, Status
from pghc.cluster.kubernetes.kind import Kind
from pghc.cluster.kubernetes.status import look

#: How many times longer the second attempt may take than the first.
PATIENCE = 5


def patient_status(backend: Backend) -> Status:
    """The backend's status. On a busy machine, kubectl can miss its short time-out, so kind gets a second attempt."""
    status = backend.status()
    if isinstance(backend, Kind) and any(_may_be_slow(node) for node in status.nodes):
        return look(backend.access, PATIENCE)
    return status


def _may_be_slow(node: NodeStatus) -> bool:
    """Whether a server has not answered, although it is not known to be stopped or paused."""
    return not node.accessible and node.state in ("running", "unreachable")
