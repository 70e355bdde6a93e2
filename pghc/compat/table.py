"""Where the released names are today."""

from __future__ import annotations

__all__ = ["MOVED", "REST"]

#: In place of a name: all other names of a module that no longer exists.
REST = "*"

#: By old module and old name: "module" if the name is the same there, else "module:name".
MOVED: dict[str, dict[str, str]] = {
    # The writers and their plumbing
    "pghc.writers.housekeeping": {REST: "pghc.plumbing.housekeeping"},
    "pghc.writers.sharing": {REST: "pghc.plumbing.batching"},
    #
    # Clients and runs
    #
    # The command line
    #
    # Servers as child processes
    #
    # Servers on Kubernetes
    "pghc.cluster.kubernetes.manifests": {"main": "pghc.cluster.kubernetes.manifests.__main__"},
    "pghc.lab.kubernetes": {REST: "pghc.compat.kubernetes"},
    #
    # The lessons
    "pghc.cli.lessons": dict.fromkeys(["CARRIED", "CHECKOUT", "COPY"], "pghc.cli.copies"),
    "pghc.lab.lessons": {"Maker": "pghc.lab.judging", "P": "pghc.lab.checking"},
    "pghc.lab.exercises": {
        "lesson15": "pghc.compat.kubernetes",
        "lesson16": "pghc.compat.kubernetes",
    },
    #
}
