"""Shows a notebook's errors in one line, where a traceback through our code or a client library would not help.

If the reader's unclosed connections have filled a Postgres server, the error gets advice.
"""

import errno
import logging
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from traceback import FrameSummary, extract_tb
from types import TracebackType
from typing import Any

import psycopg
from kazoo.exceptions import ConnectionClosedError

from pghc.app.direct_connections import open_postgres
from pghc.core import NotCommitted, SetupError
from pghc.errors import OUR_FOLDERS, NotRunning, PghcError, Unavailable, users_frames
from pghc.topology import View

WHERE_A_DATABASE_EXISTS = (
    "A database from `with lab.database(...)` exists only inside that block, so put your code there. "
    "If it was made without `with`, rerun the cells that create it and connect to it."
)
CLOSED = f"this connection is closed, for example because its database was dropped. {WHERE_A_DATABASE_EXISTS}"
#: psycopg and the writers have no class of their own for these errors.
_CLOSED_CLIENT = re.compile(r'^the connection is closed$|the writer is closed|database "pghc_own_\w+" does not exist')


def shorten_errors(shell: Any) -> None:
    """Make a notebook show our errors, those of closed connections, and interrupts without a traceback.

    ``shell``: the IPython shell, or None outside a notebook. The cell still fails.
    """
    for library in ("kazoo", "psycopg"):
        logging.getLogger(library).addHandler(logging.NullHandler())  # our errors contain the relevant part
    if shell is not None:
        of_clients = (ConnectionClosedError, psycopg.OperationalError, NotCommitted, SetupError)
        shell.set_custom_exc((PghcError, KeyboardInterrupt, *of_clients), _show)
        logging.getLogger("IPKernelApp").addFilter(_is_no_late_reply)


def _is_no_late_reply(record: logging.LogRecord) -> bool:
    """Whether to keep a log record: all but those about a reply on a closed socket.

    A kernel that restarts during a cell replies on a socket that it has closed, and logs that in the terminal.
    """
    error = record.exc_info[1] if record.exc_info else None
    return getattr(error, "errno", None) != errno.ENOTSOCK


def _show(shell: Any, kind: type[BaseException], error: BaseException, trace: TracebackType, **options: Any) -> None:
    """Show a cell's exception as one line and its notes if it has a short form, or else with its traceback."""
    if line := _line_for(error):
        notes = [note for note in getattr(error, "__notes__", ()) if note != line]
        shell._showtraceback(kind, error, [f"{kind.__name__}: {line}", *notes])
    else:
        shell.showtraceback((kind, error, trace), **options)


def _line_for(error: BaseException) -> str | None:
    """The short message for an error, or None if the error needs its traceback."""
    if isinstance(error, KeyboardInterrupt) and any(map(_is_import, extract_tb(error.__traceback__))):
        return "the cell was stopped during an import, which may leave that package broken. Restart the kernel."
    if isinstance(error, KeyboardInterrupt):
        where = "".join(f" at `{frame.line}`" for frame in users_frames(error)[-1:] if frame.line)
        return f"the cell was stopped{where}. In a lesson: run the first cell again, which repairs the cluster."
    if is_full(error):
        return advice_for_full(error)
    if isinstance(error, NotRunning):
        return f"{error} In a lesson: run the first cell again."
    if isinstance(error, PghcError):
        return str(error)
    if isinstance(error, ConnectionClosedError) or _CLOSED_CLIENT.search(str(error)):
        return CLOSED
    if isinstance(error, psycopg.errors.AdminShutdown | psycopg.errors.DatabaseDropped):
        what = "the server has ended this connection, as it does when it stops or when the database is dropped."
        return f"{what} {WHERE_A_DATABASE_EXISTS}"
    return None


def _is_import(frame: FrameSummary) -> bool:
    """Whether the frame runs the top level of an installed module."""
    return frame.name == "<module>" and any(map(Path(frame.filename).is_relative_to, OUR_FOLDERS))


# Full servers

FULL_REMEDY = (
    "Close each connection after use, as `with db.connect(region) as connection:` does, or use `db[region]`, which "
    "keeps one. To end those that are open now, restart the kernel that has opened them, or run its first cell."
)
#: psycopg gives a failed login no SQLSTATE. Our servers speak English.
FULL_REFUSAL = re.compile(r"remaining connection slots are reserved|too many clients already")


def is_full(error: BaseException) -> bool:
    """Whether a server has refused a connection because it has too many."""
    return isinstance(error, psycopg.OperationalError | PghcError) and bool(FULL_REFUSAL.search(str(error)))


def advice_for_full(error: BaseException) -> str:
    server = vars(error).get("node") or "Postgres"
    return f"{server} has refused a new connection, because too many are open. {FULL_REMEDY}"


@contextmanager
def advising_if_full(server: str) -> Iterator[None]:
    """Add the advice to psycopg's error if ``server`` is full. The error keeps its class, which programs catch."""
    try:
        yield
    except psycopg.OperationalError as error:
        if is_full(error):
            vars(error)["node"] = server
            error.add_note(advice_for_full(error))
        raise


@contextmanager
def explaining_silence(view: View, server: str) -> Iterator[None]:
    """If the block gets no connection, ask ``server`` whether it is full. A pool reports only its timeout."""
    try:
        yield
    except Unavailable as silence:
        try:
            open_postgres(view.conninfo(server), connect_timeout=2).close()
        except psycopg.OperationalError as error:
            if is_full(error):
                silence.what += ", because it has too many clients already"
                silence.remedy = FULL_REMEDY
        raise
