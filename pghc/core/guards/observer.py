"""The second connection of a `BatchWriter`. It runs no block, so it can ask the primary while the first is in use."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

import psycopg

from ..connections import query
from ..support.opening import Connect, Connection
from ..support.poolers import refuse_pooler
from ..support.redaction import redacted
from ..support.statements import NAME_SESSION
from .arguments import Limits
from .second_copy import Receipt, receivers_of
from .session import WriterSession
from .timers import Watchdog


class Observer:
    """Any thread may use it, inside `in_use`. Of all callers who wait for a second copy, only one polls."""

    def __init__(self, connect: Connect, node_id: str, limits: Limits) -> None:
        self._connect = connect
        self._node_id = node_id
        self._limits = limits
        self._session: WriterSession | None = None
        self._watchdog = Watchdog()
        self._asking = threading.Lock()
        self._changed = threading.Condition()  # guards the rest
        self._users = 0
        self._is_closed = False
        self._poller: Receipt | None = None
        self._waiting: set[Receipt] = set()

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """Keeps the connection open, even after `close`."""
        with self._changed:
            self._users += 1
        try:
            yield
        finally:
            with self._changed:
                self._users -= 1
                if self._is_closed and not self._users:
                    self._disconnect()
                    self._changed.notify_all()

    def wait_until_unused(self, timeout: float) -> None:
        with self._changed:
            self._changed.wait_for(lambda: not self._users, timeout)

    def close(self) -> None:
        """Close the connection now, or when its last user has finished."""
        with self.in_use():
            self._is_closed = True

    def ask[Answer](self, question: Callable[[Connection], Answer], deadline: float) -> Answer:
        """The answer on the kept connection, or on a new one if that has broken. Raises `TimeoutError`."""
        if not self._asking.acquire(timeout=max(deadline - time.monotonic(), 0)):
            raise TimeoutError("the primary did not answer in time")
        try:
            if self._session:  # a network may have dropped it silently, so it gets little time
                with suppress(psycopg.Error):
                    return self._run(self._session, question, min(deadline, time.monotonic() + self._limits.reset_time))
            if time.monotonic() >= deadline:  # a new connection would add its connect_timeout
                raise TimeoutError("the primary did not answer in time")
            self._session = self._open()
            self._run(self._session, partial(refuse_pooler, name=self._node_id), deadline)
            self._run(self._session, lambda db: query(db, f"select {NAME_SESSION}"), deadline)
            return self._run(self._session, question, deadline)
        finally:
            self._asking.release()

    def wait_for_second_copy(self, receipt: Receipt, deadline: float, pause: float) -> None:
        """Return once the ``receipt`` is decided, or at the ``deadline``.

        If this caller has to poll, it lets ``pause`` seconds pass first, so that one answer serves later callers, too.
        """
        first_poll = time.monotonic() + pause
        try:
            with self._changed:
                self._waiting.add(receipt)
                self._changed.wait_for(lambda: receipt.is_decided() or not self._poller, deadline - time.monotonic())
                if receipt.is_decided() or self._poller:
                    return
                self._poller = receipt
            time.sleep(max(first_poll - time.monotonic(), 0))
            receipt.poll(partial(self._ask_for_all, deadline), deadline)
        finally:
            with self._changed:
                self._waiting.discard(receipt)
                if self._poller is receipt:
                    self._poller = None
                    self._changed.notify_all()

    def _ask_for_all(self, deadline: float) -> None:
        with self._changed:
            receipts = list(self._waiting)  # first, because the answer says nothing about a later commit
        answer = self.ask(receivers_of, deadline)
        if (session := self._session) and any(receipt.server != answer.server for receipt in receipts):
            session.hang_up()  # the primary may have moved, so the next question connects again
        with self._changed:
            for receipt in receipts:
                receipt.take_in(answer)
            if any(receipt.is_decided() for receipt in receipts):
                self._changed.notify_all()

    def _open(self) -> WriterSession:
        try:
            session = WriterSession(self._connect, self._node_id)
        except psycopg.OperationalError as error:
            what = f"a BatchWriter needs two connections, and the second has failed: {redacted(error)}"
            raise psycopg.OperationalError(what) from error
        session.db.autocommit = True
        return session

    def _run[Answer](self, session: WriterSession, question: Callable[[Connection], Answer], deadline: float) -> Answer:
        try:
            with self._watchdog.watching(session, deadline):
                return question(session.db)
        except BaseException:
            self._disconnect()
            raise

    def _disconnect(self) -> None:
        session, self._session = self._session, None
        if session:
            session.close()
