"""Where a user's files go: the cache, the state, and a directory that the user has named."""

import os
import tempfile
import unicodedata
from contextlib import suppress
from pathlib import Path

from pghc.errors import BadInput, ClusterError

#: Longest name of a cluster's directory in bytes; Postgres takes paths of 1023.
LONGEST = 800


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
    """The error for a failed write to the cache, with its remedy."""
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
    if not given:
        raise BadInput(f"a cluster's directory cannot be {given!r}: it has no name", "Choose another --dir.")
    if any(unicodedata.category(letter) == "Cc" for letter in given):
        raise BadInput(
            f"a cluster's directory cannot be {given!r}: it holds a line's end or another control character",
            "Choose another --dir.",
        )
    if len(os.fsencode(path)) > LONGEST or any(len(os.fsencode(step)) > 255 for step in path.parts):
        raise BadInput(f"the directory {str(path)!r} has too long a name: {LONGEST} bytes are possible, 255 a step")
    return path
