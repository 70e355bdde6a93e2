"""The executor for SQL and for a function of our connection. The transaction's locks tell what it has used."""

import contextvars
import random
import re
from collections.abc import Iterator
from concurrent.futures import wait
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

import psycopg
from psycopg.rows import tuple_row

from pghc.errors import BadInput
from pghc.explore.executors import answers
from pghc.explore.executors.contract import (
    TooSlow,
    Unreplicated,
    complete_from_sql,
    kind_of_ddl,
    missing_key_remedy,
    now,
    with_hidden_sql,
)
from pghc.explore.model import sql_text
from pghc.explore.model.history import Answer, AnswerPart, Effect, ReadSet, TransactionTimes
from pghc.explore.model.schema import MOST_ROWS
from pghc.explore.model.transaction import Transaction
from pghc.explore.model.values import AnswerField
from pghc.explore.postgres.catalog import Catalog
from pghc.explore.postgres.database import ScratchDatabase
from pghc.host.concurrency import Worker
from pghc.host.sql.statements import Statement, place

Connection = psycopg.Connection[Any]

#: With these, a client can ask for the log of its own statements, which stay out of the server's log.
OWNERS_SETTINGS = {"log_statement": "all", "log_min_messages": "fatal"}

#: A statement ends soon after it is cancelled. A function that hangs in Python does not.
CANCEL_SECONDS = 2.0

#: The classes of SQLSTATE that say that the SQL or the server is wrong. Any other error is an answer to the client.
_WRONG = {"08", "0A", "0B", "25", "26", "2D", "34", "3B", "3D", "3F", "42", "53", "54", "55", "57", "58", "XX"}
#: The functions of Postgres that raise the application's own errors, whatever their code: RAISE, and a policy.
_RAISED_BY_THE_APPLICATION = {"exec_stmt_raise", "ExecWithCheckOptions"}
_WRITE_VALUES = "Write values in place of its parameters."
#: By a pattern for the error's code and message.
_REMEDIES = {
    r"42P02|42601 .*\":\"": _WRITE_VALUES,
    r"42501": "It runs as the database's owner, which is not a superuser. A role that it sets needs its grants.",
    r"25001": "Remove that statement. The transactions of one region never overlap here.",
    r"25P01|2D000|3B001|None Explicit": "Do not end the transaction. Return to commit it, or raise to roll it back.",
}

#: Nothing of a session reaches the next transaction.
_FORGET = "close all; reset role; reset all; deallocate all; unlisten *; discard temp; discard sequences"
_KEPT_LOCK = """
    select exists (select from pg_locks where locktype = 'advisory' and pid = pg_backend_pid());
    select pg_advisory_unlock_all()"""


class _OpeningRow(NamedTuple):
    """The row of ``_explore.open``."""

    clock: int
    next_random: int
    large_writes: int


class _ClosingRow(NamedTuple):
    """The row of ``_explore.close``."""

    reads: list[int]
    draws: list[int]
    targets: list[int]
    next_random: int
    unjudged: str | None
    has_advisory_lock: bool


class SqlExecutor:
    """The `Executor` that runs transactions in their home. If one fails, only its marker is committed."""

    def __init__(self, database: ScratchDatabase, connection: Connection, catalog: Catalog, timeout: float) -> None:
        self.database = database
        self._connection = connection
        self._catalog = catalog
        self._timeout = timeout
        self._worker = Worker("transaction")  # a function may also hang outside Postgres
        self._is_busy = False

    def run(self, number: int, transaction: Transaction) -> Effect:
        what = f"transaction {transaction.name!r}"
        self.database.arrange()
        self._is_busy = True
        outcome = self._worker.submit(partial(contextvars.copy_context().run, self._run, number, transaction))
        if not wait([outcome], self._timeout).done:
            remedy = "Each transaction runs alone, so it must not wait for another. Or raise the timeout."
            self._connection.cancel_safe()
            self._is_busy = not wait([outcome], CANCEL_SECONDS).done
            self.database.drawn.update(self._catalog.schema.sequences)
            raise (TooSlow if self._is_busy else BadInput)(f"{what} did not end within {self._timeout:g} s", remedy)
        self._is_busy = False
        if outcome.exception():
            self.database.drawn.update(self._catalog.schema.sequences)  # its locks are gone
        effect = outcome.result()
        self.database.drawn |= effect.draws
        effect = replace(effect, changes=self.database.read_changes(what))
        return complete_from_sql(with_hidden_sql(effect, self._catalog.schema))

    def can_watch(self, table: str) -> bool:
        """Always true, because with this executor any table can get a policy between two transactions."""
        return True

    def close(self) -> None:
        self._worker.close()
        if not self._is_busy:  # else the thread still uses the connection, until the server's end breaks it
            self._connection.close()

    def _run(self, number: int, transaction: Transaction) -> Effect:
        db = self._connection
        keeps_lock = False
        try:
            with psycopg.Cursor(db, row_factory=tuple_row) as ours:
                with db.transaction():
                    (row,) = ours.execute(f"select * from _explore.open({number}); savepoint explore")
                    opening = _OpeningRow._make(row)
                    effect = self._attempt(transaction)
                    ended = now()
                    (row,) = ours.execute(f"select * from _explore.close({opening.large_writes}); {_FORGET}")
                    closing = _ClosingRow._make(row)
                    if closing.unjudged:
                        used = Unreplicated[closing.unjudged]
                        used = kind_of_ddl(effect.sql, self._catalog.schema) if used is Unreplicated.DDL else used
                        what = f"transaction {transaction.name!r} cannot be judged, because it uses {used.what}"
                        raise BadInput(what, used.remedy)
                if closing.has_advisory_lock:  # the commit has freed those that last for one transaction
                    ((keeps_lock,),) = ours.execute(_KEPT_LOCK)
        except psycopg.Error as error:
            raise _refusal(self._catalog, transaction, error) from error
        db.row_factory = tuple_row
        has_freed_locks = effect.failed or any(sql_text.words(text) >= {"rollback", "to"} for text in effect.sql)
        return replace(
            effect,
            clock=TransactionTimes(opening.clock, opening.clock, ended),
            reads=ReadSet(self._catalog.names_of(closing.reads), is_complete=not has_freed_locks),
            draws=self._catalog.names_of(closing.draws),
            targets=self._catalog.names_of(closing.targets),
            used_random=closing.next_random != opening.next_random,
            keeps_lock=keeps_lock,
        )

    def _attempt(self, transaction: Transaction) -> Effect:
        """Run the user's SQL or function, and undo it if it fails."""
        db = self._connection
        random_state = random.getstate()
        running: Statement | None = None
        answer = Answer()
        queries: set[int] = set()
        sent = {statement.sql for statement in transaction.statements}
        try:
            if transaction.function:
                with _collecting_statements(db, sent):
                    answer = answers.of_value(transaction.function(db))
            for position, running in enumerate(transaction.statements):
                cursor = db.execute(running.sql.encode())
                if cursor.description is not None:
                    answer = Answer(parts=(*answer.parts, *_rows(cursor, running, position, self._catalog)))
                    queries.add(position)
            running = None
            failed = db.info.transaction_status == psycopg.pq.TransactionStatus.INERROR  # the function has caught it
            if not failed:
                db.execute("set constraints all immediate; release explore")  # a failed commit would lose the marker
        except answers.Unfit as error:
            raise BadInput(f"transaction {transaction.name!r} {error.args[0]}", error.args[1]) from None
        except psycopg.Error as error:
            if not _is_an_answer(error):
                raise _refusal(self._catalog, transaction, error, running) from (None if running else error)
            answer, failed = answers.of_error(error), True
        except Exception as error:
            answer, failed = answers.of_error(error), True
        if failed:
            db.execute("rollback to explore")
        return Effect(
            answer=answer,
            failed=failed,
            sql=frozenset(sent),
            chose=bool(transaction.function) and random.getstate() != random_state,
            queries=frozenset(queries),
        )


@contextmanager
def _collecting_statements(db: Connection, sent: set[str]) -> Iterator[None]:
    """Add to ``sent`` what the server logs for this connection, whichever cursor or library sends it."""

    def collect(notice: psycopg.errors.Diagnostic) -> None:
        if notice.severity_nonlocalized == "LOG":
            sent.add((notice.message_primary or "").partition(": ")[2])

    db.execute("set local client_min_messages = log")
    db.add_notice_handler(collect)
    try:
        yield
    finally:
        db.remove_notice_handler(collect)


def _is_an_answer(error: psycopg.Error) -> bool:
    """Whether a real client could get this error from a correct application."""
    if error.diag.source_function in _RAISED_BY_THE_APPLICATION:
        return True
    return error.sqlstate is not None and error.sqlstate[:2] not in _WRONG


def _refusal(
    catalog: Catalog, transaction: Transaction, error: psycopg.Error, statement: Statement | None = None
) -> BadInput:
    """The error for a transaction that cannot run, with a remedy that fits the message from Postgres."""
    message = error.diag.message_primary or " ".join(str(error).split())
    where = f" ({place(statement.file, statement.line)})" if statement else ""
    what = f"transaction {transaction.name!r}{where} cannot run: {message.removesuffix('.')}"
    if error.sqlstate == "55000" and "replica identity" in message:
        return BadInput(what, missing_key_remedy(catalog))
    for cause, remedy in _REMEDIES.items():
        if re.match(cause, f"{error.sqlstate} {message}"):
            return BadInput(what, remedy)
    has_parameters = statement is not None and sql_text.parameters(statement.sql)
    return BadInput(what, _WRITE_VALUES if has_parameters else "Correct the transaction.")


def _rows(cursor: psycopg.Cursor[Any], statement: Statement, position: int, catalog: Catalog) -> Iterator[AnswerPart]:
    """The rows as the server sent them, because Python's types would lose digits."""
    result = cursor.pgresult
    assert result is not None
    if result.ntuples > MOST_ROWS:
        raise answers.Unfit(f"returns more than {MOST_ROWS:,} rows", "Select fewer rows.")
    is_sorted = sql_text.is_sorted(statement.sql)
    fields = []
    for number, column in enumerate(cursor.description or ()):
        fields.append(
            AnswerField((column.name,), number, catalog.column(result.ftable(number), result.ftablecol(number)))
        )
    for row in range(result.ntuples):
        values = [result.get_value(row, number) for number in range(len(fields))]
        texts = [None if value is None else bytes(value).decode(errors="backslashreplace") for value in values]
        yield AnswerPart(tuple(fields), tuple(texts), (position, row if is_sorted else 0))
