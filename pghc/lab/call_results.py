"""What the result of a reader's function tells a `History`. A result of no clear meaning is refused."""

import threading
from collections.abc import Awaitable, Iterable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import ContextDecorator
from typing import Any

import psycopg
from kazoo.client import TransactionRequest
from kazoo.exceptions import BadVersionError, NodeExistsError, NoNodeError
from kazoo.handlers.utils import AsyncResult
from kazoo.protocol.states import ZnodeStat
from psycopg.pq import TransactionStatus

from pghc.core import NotCommitted
from pghc.errors import BadInput, Conflict, Unavailable
from pghc.lab.consistency.operations import Kind
from pghc.lab.consistency.values import are_single, frozen, is_row

#: After these errors, nothing was written.
_REFUSALS = (NotCommitted, Unavailable, Conflict, BadVersionError, NodeExistsError, NoNodeError)
#: Postgres' classes of errors that can also follow a commit: connections, shutdowns, system and internal errors.
_DOUBTFUL_STATES = ("08", "57P", "58", "XX", "40003")
#: These stand for work that has not been done yet.
_UNFINISHED = (Awaitable, Iterator, Future, AsyncResult, TransactionRequest, ContextDecorator, threading.Thread)

_SAY_IT = "Let the function return True if it has written, and False if not."


def is_refusal(error: BaseException) -> bool:
    """Whether the error proves that nothing was written."""
    if isinstance(error, psycopg.Error):
        return bool(error.sqlstate and not error.sqlstate.startswith(_DOUBTFUL_STATES))
    return isinstance(error, _REFUSALS)


def first_line(error: BaseException) -> str:
    return f"{type(error).__name__}: {str(error).partition('\n')[0]}"


def said(result: Any) -> bool | None:
    """The result if it is True or False, also NumPy's, or else None."""
    value = result.tolist() if hasattr(result, "tolist") else result
    return value if isinstance(value, bool) else None


def why_not_written(result: object, write: str) -> str:
    """Why the result means that the write has failed, or empty if it is done. ``write`` names it. Raises `BadInput`."""
    if isinstance(result, psycopg.Cursor):
        _check_cursor(result, write)
        return "no row was changed" if result.rowcount == 0 or result.statusmessage == "ROLLBACK" else ""
    if isinstance(result, _UNFINISHED):
        what = f"{write} has not waited for the server, so its outcome is unknown"
        raise BadInput(what, f"Use a function that finishes its {type(result).__name__} before it returns.")
    parts = result if isinstance(result, list | tuple) else [result]
    if errors := [type(each).__name__ for each in parts if isinstance(each, BaseException)]:
        raise BadInput(f"{write} has returned {', '.join(errors[:3])}, so its outcome is unknown", _SAY_IT)
    if said(result) is False:
        return "its function returned False"
    if result is None or said(result) or _is_from_kazoo(result):
        return ""
    raise BadInput(f"{write} has returned {result!r:.100}, which does not tell its outcome", _SAY_IT)


def _is_from_kazoo(result: object) -> bool:
    """Whether it is a znode's stat or path, both, or the list of a transaction's answers. True is that of a delete."""
    match result:
        case ZnodeStat() | (str(), ZnodeStat()):
            return True
        case list([_, *_]):
            return all(each is True or _is_from_kazoo(each) for each in result)
    return isinstance(result, str) and result.startswith("/")


def _check_cursor(cursor: psycopg.Cursor[Any], write: str) -> None:
    if cursor.connection.info.transaction_status in (TransactionStatus.INTRANS, TransactionStatus.INERROR):
        what = f"{write} has not committed, so its outcome is unknown"
        raise BadInput(what, "Use autocommit, or a function that commits before it returns.")
    if cursor.closed:
        raise BadInput(f"{write} has returned a closed cursor, which no longer tells its outcome", _SAY_IT)
    if cursor.pgresult is None and cursor.rowcount < 0:
        what = f"{write} has not waited for the server, so its outcome is unknown"
        raise BadInput(what, "Return the cursor of a statement that has run, and end a pipeline before.")
    if cursor.pgresult is not None and len(list(cursor.set_result(0).results())) > 1:
        raise BadInput(f"{write} has several results, so no one of them tells its outcome", _SAY_IT)


def values_of(result: Any, kind: Kind) -> tuple[Any, ...]:
    """The values that a read has returned. Raises `BadInput`."""
    if hasattr(result, "itertuples"):  # a DataFrame would yield the names of its columns
        result = list(result.itertuples(index=False, name=None))
    elif hasattr(result, "tolist") or isinstance(result, bytearray):
        result = frozen(result)
    is_register = kind == "register"
    if is_register and (result is None or are_single([result])):
        result = [result]
    is_unordered = isinstance(result, set | frozenset) and kind == "list"
    if not isinstance(result, Iterable) or isinstance(result, str | bytes | Mapping) or is_unordered:
        what = f"a read of a {kind} has returned {result!r:.100}"
        raise BadInput(what, "Return a list of the values, or the cursor of a query with one column.")
    rows = result.fetchall() if isinstance(result, psycopg.Cursor) else list(result)
    values = tuple(rows if are_single(rows) else map(_only_column, rows))
    return () if is_register and values == (None,) else values


def _only_column(row: Any) -> Any:
    if isinstance(row, Mapping):
        row = list(row.values())
    if not is_row(row):
        return frozen(row)
    if len(row) != 1:
        remedy = "Select only the column of values. For several keys, record transactions in a `History()`."
        raise BadInput(f"a read has returned rows of {len(row)} columns", remedy)
    return frozen(row[0])
