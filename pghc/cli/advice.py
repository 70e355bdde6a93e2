"""The commands that messages advise, complete and as they can be typed where the message is read."""

import re
import shlex
from errno import EDQUOT, ENOSPC

import psycopg

from pghc.cluster.app_database.drift import REMEDY
from pghc.errors import ClusterError
from pghc.lab.live.commands_elsewhere import program
from pghc.lab.notebook import import_errors

#: The options that chose this command's cluster, as they were given on the command line.
aim: dict[str, str] = {}


def aimed(text: str) -> str:
    """The text with each `pghc ...` made complete: how the program is called here, and which cluster is meant."""

    def with_options(found: re.Match[str]) -> str:
        """One matched command, with the program's name and the cluster options that the command lacks."""
        options = [f" {option} {shlex.quote(value)}" for option, value in aim.items() if option not in found[1]]
        return f"`{program()} {found[1]}{''.join(options)}`"

    return re.sub(r"`pghc ([^`]*)`", with_options, text)


def unexpected(error: Exception) -> ClusterError:
    """The message for an error that no command has handled. Not all of them are defects of ours."""
    if isinstance(error, psycopg.ProgrammingError | psycopg.InternalError | psycopg.IntegrityError) and error.sqlstate:
        return ClusterError(
            f"Postgres refused a statement: {error.diag.message_primary}",
            f"`pghc status` shows whether the database was changed by hand. {REMEDY}",
        )
    if isinstance(error, OSError) and error.errno in (ENOSPC, EDQUOT):
        return ClusterError(str(error), "Free some space, or set TMPDIR to a directory on another disk.")
    if isinstance(error, MemoryError):
        return ClusterError("there is not enough free memory", "Use a smaller input, or a machine with more memory.")
    what = f"unexpected {type(error).__name__}: {error}"
    return ClusterError(what, "This is a defect of PGHC. PGHC_DEBUG=1 shows where it happened.")


def lacking(what: str, error: ImportError, extra: str) -> ClusterError:
    """The error for a package of the optional group ``extra`` that cannot be imported."""
    if hidden := import_errors.explain_hiding(error):
        return ClusterError(f"{what} cannot be used, because {hidden}", import_errors.HIDING_REMEDY)
    if package := import_errors.missing_package(error):
        return ClusterError(f"{what} needs a package that is not installed: {package}", import_errors.remedy(extra))
    return ClusterError(f"{what} needs a package that cannot be imported: {error}", import_errors.remedy(extra))
