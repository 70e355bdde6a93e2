"""Finds the error that has stopped a subscription. Postgres only counts such errors, and writes them to its log."""

import os
import re
from contextlib import suppress

from pghc.cluster.connections import Connection, value
from pghc.cluster.databases.lifecycle import subscription
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.interface import Backend
from pghc.cluster.kubernetes.kind import Kind
from pghc.cluster.kubernetes.manifests.objects import pod
from pghc.cluster.replication_sql import SUBSCRIPTIONS
from pghc.errors import ClusterError

#: A stopped subscription logs its error several times per second, so the end of the log has it.
_BYTES = 1 << 17
_LINES = 1000
#: A message of an apply worker, with its continuation lines.
_MESSAGE = re.compile(r"\[(\d+)\] logical replication [\w ]*worker (\w+):  (.*(?:\n\t.*)*)")


def apply_error(backend: Backend, primary: Connection, source: str, target: str) -> str:
    """The last error of the ``primary`` of ``target`` about a row from ``source``. Empty if its log has none."""
    oid = value(primary, f"select oid from {SUBSCRIPTIONS} s where subname = %s", subscription(source))
    workers: dict[str, dict[str, str]] = {}
    for pid, level, text in _MESSAGE.findall(_end_of_log(backend, backend.view(target).primary())):
        if level == "ERROR":
            workers[pid] = {}
        if pid in workers:
            workers[pid].setdefault(level, " ".join(text.split()))
    for error in reversed(workers.values()):
        if f'replication origin "pg_{oid}"' in error.get("CONTEXT", ""):
            return error["ERROR"] + (f" ({error['DETAIL']})" if "DETAIL" in error else "")
    return ""


def _end_of_log(backend: Backend, node: str) -> str:
    with suppress(OSError, ClusterError):
        if isinstance(backend, Kind):
            server = backend.topology.node(node)
            return backend.kubectl("logs", pod(server), "-n", server.region, f"--tail={_LINES}")
        if isinstance(backend, Embedded):
            with backend.log(node).open("rb") as log:
                log.seek(max(0, log.seek(0, os.SEEK_END) - _BYTES))
                return log.read().decode(errors="replace")
    return ""
