"""The environment variables of the programs that we start.

A shell may contain many variables that libpq, Java and Python read. Only those listed here reach a program of ours.
"""

import os
import sys
from collections.abc import Mapping
from pathlib import Path

from pghc.errors import BadInput
from pghc.host.resource_limits import raise_limits

#: Every program gets these: the places of programs and of the user's files, and the encoding of file names.
KEPT = ("PATH", "HOME", "TMPDIR", "LANG", "LC_ALL", "LC_CTYPE")
#: Programs that use the network get these, too.
NETWORK = ("HTTP_PROXY", "http_proxy", "HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy", "NO_PROXY", "no_proxy")
#: Another Python gets these, which this one may have needed to start, and the settings of API nodes.
PYTHON = ("LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH")
OURS = "PGHC_API_"

#: Variables of libpq that no connection option overrides. They are removed.
NOT_OVERRIDDEN = ("PGSERVICE", "PGDATESTYLE", "PGTZ", "PGGEQO")


def environment(*more: str) -> dict[str, str]:
    """The environment of a program that we start; ``more``: names that it may see besides."""
    return {name: os.environ[name] for name in (*KEPT, *more) if name in os.environ}


def python_environment() -> dict[str, str]:
    """The environment of another Python that runs our modules: it finds the same packages as this one.

    It does not import from the working directory, which may contain a ``random.py``.
    """
    package = str(Path(__file__).parents[2])
    path = [package, *filter(os.path.isabs, os.environ.get("PYTHONPATH", "").split(os.pathsep))]
    ours = {name: value for name, value in os.environ.items() if name.startswith(OURS)}
    if token := ours.get(f"{OURS}TOKEN_FILE"):  # the other Python may run in another directory
        ours[f"{OURS}TOKEN_FILE"] = str(Path(token).absolute())
    return {
        **environment(*PYTHON),
        **ours,
        "PYTHONPATH": os.pathsep.join(path),
        "PYTHONSAFEPATH": "1",
        "PYTHONUTF8": str(sys.flags.utf8_mode),  # both must decode file names alike
    }


def api_token(environment: Mapping[str, str] = os.environ) -> str:
    """The token in ``PGHC_API_TOKEN_FILE``; empty if API nodes need none. Raises `BadInput`."""
    path = environment.get(f"{OURS}TOKEN_FILE")
    try:
        return Path(path).read_text(encoding="ascii").strip() if path else ""
    except (OSError, UnicodeDecodeError) as error:
        raise BadInput(f"the token file {path} cannot be read: {error}") from error


def prepare() -> None:
    """Undo settings of this process that would harm our connections, files and child processes. Idempotent."""
    for name in NOT_OVERRIDDEN:
        os.environ.pop(name, None)
    os.umask(os.umask(0o077) & 0o077)  # a process must be able to read its own files
    raise_limits()
