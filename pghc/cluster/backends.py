"""Chooses a backend by its name."""

from collections.abc import Callable
from pathlib import Path

from pghc.cluster.embedded import backend
from pghc.cluster.interface import Backend, default_directory
from pghc.cluster.kubernetes import clusters, kind
from pghc.errors import BadInput
from pghc.host import directories, environments
from pghc.topology import Topology

#: The function that makes each backend, from a directory and the topology of a new cluster.
BACKENDS: dict[str, Callable[[Path, Topology | None], Backend]] = {
    "embedded": backend.make,
    "kind": kind.make,
    "kubernetes": clusters.make,
}


def open_backend(
    name: str = "embedded", directory: str | Path | None = None, topology: Topology | None = None
) -> Backend:
    """The backend of that name; nothing is started.

    Each ``directory`` holds one cluster; default: ``PGHC_DIR``, else this user's own. ``topology`` is for a new
    cluster; an existing one knows its own. Settings of this process that would harm the cluster are undone (see
    `environments.prepare`). Raises `BadInput`.
    """
    if name not in BACKENDS:
        raise BadInput(f"there is no backend {name!r}", f"The backends are {', '.join(BACKENDS)}.")
    environments.prepare()
    chosen = default_directory() if directory is None else directories.place(directory)
    return BACKENDS[name](chosen, topology)
