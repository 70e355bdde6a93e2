"""The one connection of a `BatchWriter`. Each block gets it as ``connect`` has made it, and cannot keep it."""

import copy
import select
import selectors
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

import psycopg
from psycopg import sql
from psycopg.pq import PGconn, TransactionStatus
from psycopg.rows import tuple_row

from ..connections import query
from ..errors import SetupError
from ..support.opening import Connect, Connection, open_connection
from ..support.record import NO_RECORD
from ..support.sockets import hang_up
from ..support.statements import tighten
from .owners import statement_to_own

#: Removes all that a block can leave in a session, except settings, locks and prepared statements.
CLEAR = "close all; unlisten *; discard temp; discard sequences"

#: Until a flush, the counters that tables.py reads include the earlier transactions of this connection.
#: The statements of PREPARE are only compared, because DEALLOCATE ALL would also remove the writer's own.
FLUSH_AND_PREPARED = """select pg_stat_force_next_flush(), count(*), max(prepare_time)::text
                        from pg_prepared_statement() where from_sql"""

_CLOSED = PGconn.connect_start(b"=")  # libpq refuses this address before it opens anything
_CLOSED.finish()


class WriterSession:
    """A new connection to the writer's primary, ``db``. It is closed after a turn unless it ``is_reusable``."""

    def __init__(self, connect: Connect, node_id: str) -> None:
        self.is_reusable = False
        self.is_hung_up = False
        self.server = ""  # see second_copy.py
        self.record = NO_RECORD  # of this batch
        self.checked_footprints: set[str] = set()  # of this batch; see tables.py
        self._restore = ""
        self._prepared: set[tuple[str, ...]] = set()
        with ExitStack() as stack:
            self.db = stack.enter_context(open_connection(connect, node_id, None))
            self._socket = stack.enter_context(socket.fromfd(self.db.fileno(), socket.AF_INET, socket.SOCK_STREAM))
            self._encoding = self.db.info.encoding
            self._prepare_threshold = self.db.prepare_threshold
            self._resources = stack.pop_all()

    def close(self) -> None:
        self._resources.close()

    def hang_up(self) -> None:
        """Make every statement fail, also one in flight. Any thread may call this."""
        self.is_hung_up = True
        hang_up(self._socket)

    def has_ended(self) -> bool:
        """Whether the connection is closed, or the server has ended the session. Any thread may ask."""
        if hasattr(select, "POLLRDHUP"):
            poll = select.poll()
            poll.register(self._socket, select.POLLRDHUP)
            return self.db.closed or bool(poll.poll(0))
        return self._has_last_error()

    def _has_last_error(self) -> bool:
        """Whether the connection is closed, or the server's final error waits on the socket.

        This serves systems that cannot tell without reading whether the other end has closed a socket.
        """
        if not self.db.lock.acquire(blocking=False):
            return False  # a statement is in flight, and would notice
        try:
            if self.db.pgconn.transaction_status not in (TransactionStatus.INTRANS, TransactionStatus.INERROR):
                return self.db.closed
            with selectors.DefaultSelector() as selector:  # in a transaction, only a last error comes unasked
                selector.register(self._socket, selectors.EVENT_READ)
                return bool(selector.select(0))
        except OSError:  # the process has no descriptor left; the deadline still holds
            return False
        finally:
            self.db.lock.release()

    def begin(self, numbers: range, silence: float, *, may_be_reset: bool) -> None:
        """Record the state that each block will get, and prepare the first turn as `reset` does a later one."""
        if not may_be_reset:  # only connect() can make that state again
            self._run(_idle_timeout_sql(silence), statement_to_own(numbers, release_others=False))
            return
        self._restore = _statements_to_restore(self.db)
        self._prepared = self._clear(numbers, silence)
        self.is_reusable = True

    def reset(self, numbers: range, silence: float | None) -> None:
        """Undo what the last turn has left, and hold the locks of ``numbers``. `is_reusable` tells if that worked.

        The server ends the session after ``silence`` seconds without a statement. Otherwise a frozen process would
        keep its locks, and the other writers would spend their patience on each of its numbers.
        """
        can_be_reset = self.is_reusable and self.is_idle() and self.db.info.encoding == self._encoding
        self.is_reusable = False
        with suppress(psycopg.Error):
            self.is_reusable = can_be_reset and self._clear(numbers, silence) == self._prepared

    def is_idle(self) -> bool:
        return not self.is_hung_up and self.db.pgconn.transaction_status == TransactionStatus.IDLE

    def drop_notifications(self) -> None:
        """Discard the received notifications, because psycopg keeps each until it is read."""
        list(self.db.notifies(timeout=0))

    @contextmanager
    def lend(self) -> Iterator[Connection]:
        """A second object for this connection. Only that object and its cursors are closed after the block.

        A statement on it would otherwise run in another caller's transaction, or outside the order. The handlers that
        a block adds are removed, because they would get that caller's notices.
        """
        handlers = self.db._notice_handlers, self.db._notify_handlers  # psycopg has no public way to list them
        self.db._notice_handlers, self.db._notify_handlers = handlers[0].copy(), handlers[1].copy()
        lent = copy.copy(self.db)
        try:
            self.db.prepare_threshold = None  # a prepared statement would keep its types after a migration
            yield lent
        finally:
            lent.pgconn = _CLOSED
            self.db._notice_handlers, self.db._notify_handlers = handlers
            self.db.prepare_threshold = self._prepare_threshold

    def _clear(self, numbers: range, silence: float | None) -> set[tuple[str, ...]]:
        """Restore the session's state, and lock only ``numbers``. Returns a summary of its prepared statements."""
        locks = statement_to_own(numbers, release_others=True)
        return self._run(CLEAR, self._restore, _idle_timeout_sql(silence), locks, FLUSH_AND_PREPARED)

    def _run(self, *statements: str) -> set[tuple[str, ...]]:
        """Run the statements in one round trip. Returns the rows of the last one."""
        text = "; ".join(statements).encode(self._encoding)
        cursor = psycopg.Cursor(self.db, row_factory=tuple_row).execute(text, prepare=False)
        while cursor.nextset():
            pass
        return set(cursor)


def _idle_timeout_sql(seconds: float | None) -> str:
    """SQL that makes the server end the session after ``seconds`` without a statement. Empty for no limit."""
    return "select " + tighten("idle_session_timeout", f"{seconds:f}") if seconds else ""


# Which sessions can be reset

#: A session can see the activity of others that have logged in with the same role, even if it has set another role.
UNTOUCHED = """set local role none;
    select from pg_stat_activity where pid = {:d} and state = 'idle' and query_start is null
        and not exists (select from pg_event_trigger where evtevent = 'login' and evtenabled <> 'D')"""

#: The writer's own settings. The role comes last, because it may lack the right to set the others.
SETTINGS = """
with names (name, step) as (
    select name, 1 from pg_settings where source = 'session'
        and name not in ('transaction_isolation', 'transaction_read_only', 'transaction_deferrable')
    union select 'session_authorization', 2
    union select 'role', 3 where current_setting('role') <> 'none')
select name, current_setting(name) from names order by step"""


def is_untouched(node_id: str, db: Connection, observer: Connection) -> bool:
    """Whether the session of ``db`` has certainly run no statement. Only another session can tell.

    Only such a session is reset. Postgres lists no custom setting, such as ``app.tenant``, so the writer could not
    restore one that a statement has made. The settings of an untouched session come from the connection's options and
    from the server's defaults, and ``RESET ALL`` returns to exactly those.
    """
    if db is observer:
        what = f"connect({node_id!r}) returned the same connection twice"
        raise SetupError(f"{what}. Nothing was committed. Open a new connection in each call.")
    cursor = query(observer, UNTOUCHED.format(db.info.backend_pid), prepare=False)
    cursor.nextset()
    return cursor.rowcount == 1


def _statements_to_restore(db: Connection) -> str:
    """SQL that gives an untouched session the settings that the writer has made in it so far."""
    calls = []
    for name, value in query(db, SETTINGS, prepare=False):
        calls.append(sql.as_string(t"pg_catalog.set_config({name}, {value}, false)", db))
    return f"reset session authorization; set role none; reset all; select {', '.join(calls)}"
