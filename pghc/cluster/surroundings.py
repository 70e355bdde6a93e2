"""Protects servers, clients and scripts from the user's environment: variables, limits, masks and directories.

A shell may contain many variables that libpq, Java and Python read. Only those listed here reach a program of ours.
"""

from __future__ import annotations

import os
import resource
import sys
import tempfile
import unicodedata
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from pghc.errors import BadInput, ClusterError

#: Every program gets these: the places of programs and of the user's files, and the encoding of file names.
KEPT = ("PATH", "HOME", "TMPDIR", "LANG", "LC_ALL", "LC_CTYPE")
#: Programs that use the network get these, too.
NETWORK = tuple(
    name for each in ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY") for name in (each, each.lower())
)
#: Another Python gets these, which this one may have needed to start, and the settings of API nodes.
PYTHON = ("LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH")
OURS = "PGHC_API_"

#: Variables of libpq that no connection option overrides. They are removed.
NOT_OVERRIDDEN = ("PGSERVICE", "PGDATESTYLE", "PGTZ", "PGGEQO")

#: Longest name of a cluster's directory in bytes; Postgres takes paths of 1023.
LONGEST = 800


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


# Limits


@dataclass(frozen=True)
class Limit:
    """``least``: a cluster needs this much. ``wanted``: set if the hard limit allows it; None: unlimited."""

    which: int
    option: str
    what: str
    least: int
    wanted: int | None = None


#: Enough for a cluster, measured by `benchmarks/surroundings.py`. Java reserves more address space than it uses.
LIMITS = (
    Limit(resource.RLIMIT_NOFILE, "-n", "open files", 512, 1 << 16),
    Limit(resource.RLIMIT_NPROC, "-u", "processes", 512, 1 << 15),
    Limit(resource.RLIMIT_FSIZE, "-f", "bytes of a file", 1 << 28),
    Limit(resource.RLIMIT_AS, "-v", "bytes of address space", 4 << 30),
    Limit(resource.RLIMIT_DATA, "-d", "bytes of data", 2 << 30),
    Limit(resource.RLIMIT_STACK, "-s", "bytes of stack", 1 << 20, 8 << 20),
    Limit(resource.RLIMIT_CPU, "-t", "seconds of processor time", 3600),
)


TOO_MANY = "The servers' user has as many processes as `ulimit -u` allows, in all clusters together. Raise the limit."


def raise_limits() -> None:
    """Raise this process's soft limits as far as the hard limits allow. Child processes inherit them."""
    for limit in LIMITS:
        soft, hard = map(_number, resource.getrlimit(limit.which))
        wanted = _number(limit.wanted)
        for most in (max(wanted, hard), hard):  # root may raise the hard limit, too
            with suppress(ValueError, OSError):
                if soft < wanted:
                    resource.setrlimit(limit.which, (_limit(min(wanted, most)), _limit(most)))
                break


def check_limits() -> None:
    """Raise `ClusterError` if a limit is too low for a cluster; it says how to raise the limit."""
    for limit in LIMITS:
        soft, _ = resource.getrlimit(limit.which)
        if _number(soft) < limit.least:
            raise ClusterError(
                f"this shell allows a process {soft} {limit.what} (`ulimit {limit.option}`), "
                f"a cluster needs {limit.least}",
                f"Start a new shell without that limit. `ulimit -H {limit.option}` shows the highest possible value. "
                "It is set in /etc/security/limits.conf, or by the service that started the shell.",
            )


def _number(limit: int | None) -> float:
    return float("inf") if limit is None or limit == resource.RLIM_INFINITY else limit


def _limit(number: float) -> int:
    return resource.RLIM_INFINITY if number == float("inf") else int(number)


# Causes

#: How systems and servers word the cause of a failure, and what to do about it.
REMEDIES = {
    "could not create shared memory segment": "Each Postgres server takes a segment of shared memory, and this machine "
    "has none left (macOS has 32). Stop another cluster, or raise `kern.sysv.shmmni` (on Linux `kernel.shmmni`).",
    "was initialized by PostgreSQL version": "Another version of Postgres has written this data. Install that "
    "version, or choose another --dir.",
    'postgresql.auto.conf" contains errors': "Remove the setting that `alter system` has written to that file.",
    "No locks available": "This file system has no locks. Choose a --dir on a local disk.",
    "No space left on device": "The disk is full. Free some space, or choose another --dir.",
    "Disk quota exceeded": "Your disk quota is used up. Free some space, or choose another --dir.",
    "Read-only file system": "Choose a --dir on a disk that can be written to.",
    "Permission denied": "Choose a --dir that you can write to.",
    "Too many open files": "Raise `ulimit -n`.",
    "Resource temporarily unavailable": TOO_MANY,
    "Cannot allocate memory": "A cluster needs 500 MB of memory. End other programs, or raise the container's limit.",
    "could not look up effective user ID": "Add a line for this user id to /etc/passwd, or install nss_wrapper.",
}


def remedy(text: str) -> str:
    """What to do about the cause that an error or the end of a log names; empty for an unknown cause."""
    return next((remedy for cause, remedy in REMEDIES.items() if cause in text), "")


# Directories


def users_own(variable: str, usual: str) -> Path:
    """Where this user's files of one kind go: the directory of ``variable``, else ``usual`` in their home.

    A container's user may have no home, or one that is closed to them. Then the files go to the temporary directory.
    """
    if chosen := os.environ.get(variable):
        return place(chosen) / "pghc"
    with suppress(RuntimeError):  # the home is not known
        directory = Path("~", usual, "pghc").expanduser().absolute()
        nearest = next(step for step in (directory, *directory.parents) if os.path.exists(step))  # noqa: PTH110 -- False for what is closed
        if nearest == directory or os.access(nearest, os.W_OK | os.X_OK):
            return directory
    own = Path(tempfile.gettempdir(), f"pghc-{os.getuid()}")
    if own.exists() and own.stat().st_uid != os.getuid():
        raise BadInput(f"your home cannot be written to, and {own} belongs to another user", f"Set {variable}.")
    return own / Path(usual).name.strip(".")


OTHER_CACHE = "Free some space, or set XDG_CACHE_HOME to a directory that you can write to."


def cache() -> Path:
    """The directory of fetched files, for all clusters of this user. Root's servers cannot reach root's home."""
    if os.geteuid() == 0:
        return Path("/var/cache/pghc")
    return users_own("XDG_CACHE_HOME", ".cache")


def make_in_cache(directory: Path) -> None:
    """Make a directory that the servers' user can read. Raises `ClusterError`."""
    try:
        directory.mkdir(parents=True, exist_ok=True)
        if os.geteuid() == 0:
            for step in (directory, *directory.parents):
                if step.is_relative_to(cache()):
                    step.chmod(0o755)
    except OSError as error:
        raise ClusterError(f"the cache {directory} cannot be made: {error.strerror}", OTHER_CACHE) from error


def unwritable_cache(error: OSError) -> ClusterError:
    return ClusterError(f"the cache {cache()} cannot be written: {error.strerror or error}", OTHER_CACHE)


def place(directory: str | Path) -> Path:
    """The absolute path of a directory that the user has named, with ``~`` expanded. Raises `BadInput`."""
    given = os.fspath(directory)
    try:
        path = Path(given).expanduser().absolute()
        given.encode()
    except (RuntimeError, FileNotFoundError) as error:  # an unknown home; no working directory
        why = "its home is not known" if isinstance(error, RuntimeError) else "the working directory was deleted"
        raise BadInput(f"the directory {given!r} cannot be found: {why}", "Name it by its whole path.") from error
    except UnicodeEncodeError as error:
        raise BadInput(f"the directory {given!r} is not written in UTF-8", "Choose another --dir.") from error
    if not given or any(unicodedata.category(letter) == "Cc" for letter in given):
        raise BadInput(
            f"a cluster's directory cannot be {given!r}: "
            + ("it holds a line's end or another control character" if given else "it has no name"),
            "Choose another --dir.",
        )
    if len(os.fsencode(path)) > LONGEST or any(len(os.fsencode(step)) > 255 for step in path.parts):
        raise BadInput(f"the directory {str(path)!r} has too long a name: {LONGEST} bytes are possible, 255 a step")
    return path
