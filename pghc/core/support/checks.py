"""Defence against mistakes and frozen servers. The algorithm is in ``writer.py``, so you can skip this file."""

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

import psycopg
from psycopg.pq import TransactionStatus
from psycopg.rows import tuple_row

from ..errors import SetupError
from .protocols import Numbers
from .statements import OBSTACLE, refuse_obstacle

#: Each transaction in progress: its thread, its path, and an object that tells it from others.
_open_blocks: set[tuple[int, str, object]] = set()
#: Those that began in this context. A web framework runs many requests on one thread, each in its own context.
_own_blocks: ContextVar[frozenset[tuple[int, str, object]]] = ContextVar("pghc_blocks", default=frozenset())


def check_connection(db: object, node_id: str) -> None:
    if isinstance(db, psycopg.AsyncConnection) or asyncio.iscoroutine(db):
        what = f"connect({node_id!r}) is asynchronous"
        raise SetupError(f"{what}. Nothing was committed. Use psycopg.connect, also with `await writer.run(function)`.")
    if db is None:
        what = f"connect({node_id!r}) returned None"
    elif not isinstance(db, psycopg.Connection):  # its text might be a connection string with a password
        what = f"connect({node_id!r}) returned an object of type {type(db).__name__}"
    elif not db.closed and db.info.encoding == "ascii":  # psycopg would return bytes for text
        raise SetupError(f"{node_id} sends SQL_ASCII. Nothing was committed. Connect with client_encoding='utf8'.")
    elif getattr(db, "_pool", None):  # psycopg has no public name for it
        what = f"The connection to {node_id} belongs to psycopg_pool, whose next user would get the writer's settings"
    elif db.info.transaction_status != TransactionStatus.IDLE:
        what = f"connect({node_id!r}) returned a connection that is closed or in a transaction"
    else:
        return
    raise SetupError(f"{what}. Nothing was committed. Return a new psycopg connection, with no open transaction.")


def check_table(db: psycopg.Connection[object], name: str) -> None:
    """Raise `SetupError` if a writer cannot use the table ``chain``. ``name`` names the server in the message."""
    [(obstacle,)] = db.cursor(row_factory=tuple_row).execute(OBSTACLE)
    refuse_obstacle(obstacle, name)


def check_sequencer(sequencer: Numbers, node_id: str, last: int, timeout: float) -> None:
    """Refuse a sequencer that would give out the numbers up to ``last`` again."""
    if sequencer.last(timeout) < last and sequencer.last(timeout, sync=True) < last:
        what = f"{node_id} has entry {last}, but {sequencer.path} in ZooKeeper has not given out that number"
        raise SetupError(
            f"{what}. Nothing was committed. Use the ZooKeeper and the path that numbered this chain. Only if that "
            "ZooKeeper has lost data, stop all writers and call restore_zookeeper(). Two paths in use fork the chain."
        )


@contextmanager
def not_nested(path: str) -> Iterator[None]:
    """Refuse a transaction inside another one of the same order. The inner one would wait for the outer one."""
    mark = threading.get_ident(), path, object()
    own = _own_blocks.get() & _open_blocks.copy()
    if any(block[:2] == mark[:2] for block in own):
        raise SetupError("This thread is in an ordered transaction already. Use the connection of the outer block.")
    if _in_event_loop() and any(block[:2] == mark[:2] for block in _open_blocks.copy()):
        what = "Another task of this event loop is in an ordered transaction, and waiting for it would block the loop"
        raise SetupError(f"{what}. Nothing was committed. Use `await writer.run(function)`.")
    _own_blocks.set(own | {mark})  # not reset, because the block may end in another context
    _open_blocks.add(mark)
    try:
        yield
    finally:
        _open_blocks.discard(mark)


def _in_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
