"""Keeps a block from committing by itself, which would escape all checks and the order.

A commit first runs each WITH HOLD cursor to its end. The writer declares one that fails, and closes it only when it has
checked the block. After that failure or a ROLLBACK, the session's default lets the block only read.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

import psycopg
from psycopg.pq import TransactionStatus

from ..connections import query
from ..errors import MaybeCommitted, NotCommitted, SetupError
from ..support.opening import Connection

CURSOR = "pghc_guard"
_FAILURE = "a block must not commit by itself"
#: The server reports this setting to its client. So the end of the transaction shows, even if another one has begun.
_DEFAULT = "default_transaction_read_only"
_FORBID = f"""set transaction read write; set local {_DEFAULT} = off;
              declare {CURSOR} cursor with hold for select current_setting('{_FAILURE}')"""


@contextmanager
def guarded_transaction(db: Connection) -> Iterator[None]:
    """A transaction that can commit only at the end of the ``with``. Only after an error can ``db`` write again."""
    try:
        query(db, f"set {_DEFAULT} = on", prepare=False)  # a ROLLBACK would undo a later SET
        with db.transaction():
            query(db, _FORBID, prepare=False)
            yield
            allow_commit(db)
    except BaseException:
        with suppress(psycopg.Error):
            query(db, f"set {_DEFAULT} = off", prepare=False)
        raise


def allow_commit(db: Connection) -> None:
    query(db, "close all", prepare=False)


@contextmanager
def still_open(db: Connection, node_id: str) -> Iterator[None]:
    """Raise an error if the block has ended the transaction itself, or has hidden a failed statement.

    The writer would otherwise report a false outcome.
    """
    what, was_stopped = f"{node_id}: the block ran COMMIT or ROLLBACK", False
    try:
        yield
    except psycopg.Error as error:
        was_stopped = _FAILURE in str(error)
        raise
    finally:
        if _has_ended(db):
            if was_stopped:
                raise SetupError(f"{what}. Nothing was committed. Remove that statement.")
            # It may have closed the cursor, or begun a transaction that can write
            raise MaybeCommitted(f"{what}. A part of it may have committed out of order. Remove that statement.")
    if db.info.transaction_status != TransactionStatus.INTRANS:
        what = f"{node_id}: the block continued after a failed statement or a closed connection"
        raise NotCommitted(f"{what}. Nothing was committed. Let the error end the block.")


def _has_ended(db: Connection) -> bool:
    status = db.info.transaction_status
    if db.closed or db.info.parameter_status(_DEFAULT) != "on":
        return status == TransactionStatus.IDLE
    if status == TransactionStatus.INTRANS:  # the block may only have changed that setting
        return not query(db, "select from pg_cursor() where name = %s", CURSOR).rowcount
    return True
