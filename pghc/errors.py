"""The errors of the lab, and what each says about whether a write happened.

::

    PghcError
    ├── BadInput              the request is wrong; nothing was attempted
    ├── ClusterError          servers are not in the state that the request needs
    │   ├── NotRunning        there is no running cluster here
    │   └── InUse             another process uses the chain
    ├── Unavailable           definite: no quorum or no primary, nothing was written
    ├── Conflict              definite: another entry already has that place
    │   └── WrongKind         definite: writers of another kind order this chain
    ├── Behind                a read: the server did not reach the requested position in time
    └── Indefinite            a write that may or may not have happened

*Definite* means that this attempt wrote nothing, and never will. *Indefinite* means that the write may have happened or
may still happen; only a retry with the same request id is safe. A timeout of a write is always indefinite. The
distinction is from Maelstrom's error table.
"""

import sysconfig
import traceback
from pathlib import Path

__all__ = [
    "BadInput",
    "Behind",
    "ClusterError",
    "Conflict",
    "InUse",
    "Indefinite",
    "NotRunning",
    "PghcError",
    "Unavailable",
    "WrongKind",
]

#: Lines of this package, of libraries and of Python do not help the author of a writer or an answer.
OUR_FOLDERS = (Path(__file__).parent, *(Path(sysconfig.get_path(name)) for name in ("purelib", "platlib", "stdlib")))


class PghcError(Exception):
    """Base of all errors that the package raises on purpose.

    ``what``: what failed, with the node and whether anything was written. ``remedy``: what to do next, or empty.
    ``definite``: False if the attempt may have happened.
    """

    definite = True

    def __init__(self, what: str, remedy: str = "", *, node: str | None = None) -> None:
        super().__init__(what)
        self.what = what
        self.remedy = remedy
        self.node = node

    def __str__(self) -> str:
        return f"{self.what}. {self.remedy}" if self.remedy else self.what

    def __reduce__(self) -> tuple[object, ...]:
        return type(self), (self.what, self.remedy), {"node": self.node, "definite": self.definite}


class BadInput(PghcError):
    """The request is wrong: an unknown region, a malformed topology, a negative count."""


class ClusterError(PghcError):
    """A server, a port, a file or a download is missing or in a wrong state."""


class NotRunning(ClusterError):
    """There is no running cluster here."""


class InUse(ClusterError):
    """Another process uses the chain. Nothing was done."""


class Unavailable(PghcError):
    """ZooKeeper or the primary did not answer. Definite: nothing was written."""


class Conflict(PghcError):
    """Another entry already has the place of this one, or the writer was deposed. Definite."""


class WrongKind(Conflict):
    """Writers of another kind order this chain. Definite: nothing was sent."""


class Behind(PghcError):
    """The server did not reach the position that a read requested in time."""


class Indefinite(PghcError):
    """The write may have happened, or may still happen. Retry with the same request id to find out."""

    definite = False


def raised(error: BaseException) -> str:
    """Describe an error that a user's own code raised, with the line of that code."""
    theirs = users_frames(error)
    where = ""
    # All code from `exec` has this file name. Python quotes the program of `python -c` for it
    if theirs and theirs[-1].line and theirs[-1].filename != "<string>":
        separator = "\n" if "\n" in str(error) else ", "
        where = f"{separator}in line {theirs[-1].lineno}: {theirs[-1].line}"
    text = f": {error}" if str(error) else ""
    return f"{type(error).__name__}{text}{where}"


def users_frames(error: BaseException) -> list[traceback.FrameSummary]:
    """The frames of the user's code in the error's traceback."""
    frames = traceback.extract_tb(error.__traceback__)
    return [frame for frame in frames if not any(map(Path(frame.filename).is_relative_to, OUR_FOLDERS))]
