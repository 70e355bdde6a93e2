"""The faults of `Lab.faults`. Other notebooks can learn of them, and on Kubernetes they name their pods."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from pghc.faults._actions import ACTIONS
from pghc.faults.injection import Faults
from pghc.lab._notebook import pod_notes
from pghc.lab._notebook.open_faults import recorded


class LabFaults(Faults):
    """Faults that other notebooks can learn of, and that name their pods on Kubernetes.

    Each block is recorded before its fault begins, and shown once the fault is in force.
    """

    @contextmanager
    def lose(self, name: str) -> Iterator[None]:
        with recorded(self._backend, f"lose {name}"), super().lose(name):
            pod_notes.show_loss(self._backend, name)
            yield

    def _server(self, fault: str, repair: str, node: str) -> Iterator[None]:
        """Keep a server fault in force for the block, record it for other notebooks, and name any affected pod."""
        with recorded(self._backend, f"{fault} {node}"), contextmanager(super()._server)(fault, repair, node):
            pod_notes.show_server_fault(self._backend, fault, node)
            yield

    def _links(self, fault: str, source: str, target: str, *delay_ms: float) -> Iterator[None]:
        """Keep a link fault in force for the block, record it for other notebooks, and name any affected pod."""
        way = f"between {source} and {target}" if ACTIONS[fault].both_ways else f"from {source} to {target}"
        in_force = contextmanager(super()._links)(fault, source, target, *delay_ms)
        with recorded(self._backend, f"{fault} {way}"), in_force:
            pod_notes.show_link_fault(self._backend, fault, source, way)
            yield
