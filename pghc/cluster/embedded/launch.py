"""Starts the process of a supervisor. It touches no cluster until it gets its orders, and ends if none come."""

import json
import os
import select
import signal
import subprocess
import sys
from contextlib import suppress
from typing import Any

from pghc.errors import ClusterError
from pghc.host import environments, remedies

SUPERVISOR = "pghc.cluster.embedded.supervisor"


def launch(orders: dict[str, Any], timeout: float) -> None:
    """Start a supervisor, detached from this terminal, and wait until it accepts requests. Raises `ClusterError`."""
    child = _start()
    assert child.stdin and child.stdout and child.stderr  # noqa: PT018  # for the type checker
    try:
        with suppress(BrokenPipeError):
            child.stdin.write(json.dumps(orders).encode() + b"\n")
        ready = select.select([child.stdout], [], [], timeout)[0] and child.stdout.readline()
    except BaseException:  # interrupted: no request will follow
        _end(child)
        raise
    if not ready:
        why = _end(child).strip().rpartition("\n")[2] or "it gave no answer"
        raise ClusterError(f"the supervisor did not start: {why}", remedies.remedy(why))
    for pipe in (child.stdin, child.stdout, child.stderr):
        pipe.close()
    if orders.get("detach"):  # the child has forked the supervisor, and ends
        child.wait(timeout)
    child.returncode = 0  # it outlives this process, so suppress the warning


def _start() -> subprocess.Popen[bytes]:
    """Start the supervisor process in a new session, with pipes for its standard streams."""
    return subprocess.Popen(
        [sys.executable, "-m", SUPERVISOR],
        bufsize=0,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
        cwd="/",
        env=environments.python_environment(),
    )


def _end(child: subprocess.Popen[bytes]) -> str:
    """End the process. Returns its error output."""
    with suppress(ProcessLookupError, PermissionError):  # it has ended; macOS then denies the signal
        os.killpg(child.pid, signal.SIGTERM)
    return child.communicate(timeout=20)[1].decode(errors="replace")
