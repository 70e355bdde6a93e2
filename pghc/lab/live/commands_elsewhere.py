"""Commands for another terminal, which has neither this program's environment nor its directory."""

import os
import shlex
import shutil
import sys
from pathlib import Path

from pghc.cluster.interface import Backend, default_directory


def program(*, elsewhere: bool = False) -> str:
    """How to call this program: ``pghc`` where the shell finds it by that name, else its path."""
    ours = Path(sys.executable).with_name("pghc")
    found = shutil.which("pghc")
    activated = any(os.environ.get(name) for name in ("VIRTUAL_ENV", "CONDA_PREFIX"))
    if found and (not ours.exists() or Path(found).resolve() == ours.resolve()) and not (elsewhere and activated):
        return "pghc"
    path = ours if ours.exists() else Path(sys.executable)
    if not elsewhere and path.is_relative_to(Path.cwd()):
        path = path.relative_to(Path.cwd())
    return shlex.quote(str(path)) + ("" if ours.exists() else " -m pghc")


def for_any_terminal(command: str, backend: Backend) -> str:
    """The command ``pghc ...`` for any terminal: with the program's path, and the options that choose the cluster."""
    options = "" if backend.name == "embedded" else f" --backend {backend.name}"
    directory = getattr(backend, "directory", default_directory())
    if "PGHC_DIR" in os.environ or directory != default_directory():
        options += f" --dir {shlex.quote(str(directory))}"
    return f"{program(elsewhere=True)}{command.removeprefix('pghc')}{options}"
