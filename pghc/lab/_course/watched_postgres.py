"""A real psycopg connection that sends each statement through a check, which can describe it and pause after it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from textwrap import shorten
from typing import Any, Protocol, Self, TypeVar, cast

import psycopg
from psycopg import sql

from pghc.plumbing.connections import closing_on_failure

T = TypeVar("T")

STATEMENT_CHARACTERS = 120


class PostgresWatcher(Protocol):
    """The part of `interruptible_clients.Client` that sees the statements."""

    _tell_sql: Callable[[str], None]

    def call(self, call: str, send: Callable[[], T]) -> T:
        """Run a statement through ``send`` under the check's control. ``call`` describes the statement."""


def connect_watched(watcher: PostgresWatcher, conninfo: Mapping[str, Any]) -> psycopg.Connection[Any]:
    """A new connection in autocommit, whose statements pass through ``watcher``."""
    with closing_on_failure():
        connection = _WatchedConnection.connect(**conninfo, autocommit=True, cursor_factory=_WatchedCursor)
    connection.watcher = watcher
    return connection


class _WatchedConnection(psycopg.Connection[Any]):
    watcher: PostgresWatcher

    @contextmanager
    def transaction(
        self, savepoint_name: str | None = None, force_rollback: bool = False
    ) -> Iterator[psycopg.Transaction]:
        is_outermost = self.info.transaction_status == psycopg.pq.TransactionStatus.IDLE
        what = "transaction" if is_outermost else "savepoint"
        self.watcher._tell_sql(f"A {what} begins.")
        with super().transaction(savepoint_name, force_rollback) as transaction:
            is_kept = False
            try:
                yield transaction
                is_kept = self.info.transaction_status != psycopg.pq.TransactionStatus.INERROR and not force_rollback
            finally:
                if not is_kept:
                    self.watcher._tell_sql(f"The {what} is rolled back.")
        if is_outermost and is_kept:
            self.pass_on("commit", lambda: None)  # it has happened, and a check may now pause after it

    def commit(self) -> None:
        self.pass_on("commit", super().commit)

    def rollback(self) -> None:
        self.pass_on("rollback", super().rollback)

    def tpc_commit(self, xid: psycopg.Xid | str | None = None) -> None:
        self.pass_on(f"commit prepared '{xid}'", partial(super().tpc_commit, xid))

    def tpc_rollback(self, xid: psycopg.Xid | str | None = None) -> None:
        self.pass_on(f"rollback prepared '{xid}'", partial(super().tpc_rollback, xid))

    def pass_on(self, query: object, send: Callable[[], T], parameters: object = None) -> T:
        """The result of ``send``, which sends ``query``, once the watcher has let it pass."""
        if isinstance(query, sql.Composable):
            query = query.as_string(self)
        if isinstance(query, bytes):
            query = query.decode(errors="replace")
        statement = f'"{shorten(str(query), STATEMENT_CHARACTERS, placeholder=" ...")}"'

        def send_and_tell() -> T:
            """Send the statement, and report it and any Postgres error to the watcher."""
            self.watcher._tell_sql(f"Postgres gets {statement}{'' if parameters is None else f' with {parameters!r}'}.")
            try:
                return send()
            except psycopg.Error as error:
                self.watcher._tell_sql(f"It raises {type(error).__name__}.")
                raise

        return self.watcher.call(statement, send_and_tell)


class _WatchedCursor(psycopg.Cursor[Any]):
    def execute(self, query: Any, params: Any = None, **options: Any) -> Self:
        send = partial(super().execute, query, params, **options)
        return cast(_WatchedConnection, self.connection).pass_on(query, send, params)

    def executemany(self, query: Any, params_seq: Any, **options: Any) -> None:
        send = partial(super().executemany, query, params_seq, **options)
        cast(_WatchedConnection, self.connection).pass_on(query, send, params_seq)
