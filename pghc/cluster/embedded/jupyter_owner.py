"""The Jupyter server that owns the default cluster, as its kernels and the supervisor see it."""

import os
from contextlib import suppress

import psutil

#: Our extension of the server puts its process id there. Its kernels and terminals inherit the variable.
SERVER_VARIABLE = "PGHC_JUPYTER_SERVER"


def server() -> int | None:
    """The process id of the server, if this process descends from it."""
    ancestors = {str(parent.pid): parent.pid for parent in psutil.Process().parents()}
    return ancestors.get(os.environ.get(SERVER_VARIABLE, ""))


def runs(process: psutil.Process) -> bool:
    """Whether the process runs. False also if it has ended, and its parent has not collected it yet."""
    with suppress(psutil.NoSuchProcess):
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    return False
