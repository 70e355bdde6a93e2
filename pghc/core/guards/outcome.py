"""Keeps the table of errors true: every end of a transaction says whether it has committed."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import psycopg

from ..errors import MaybeCommitted, NotCommitted, OrderError
from ..support.opening import Connection
from ..support.redaction import redacted
from .awaiting import Cancelled
from .stalls import Stalls

MAYBE = "It may have committed. Retry only if it is idempotent."


@dataclass(eq=False)
class CommitProgress:
    """How far a transaction has come, which decides what an exception means. It is its own key in ``stalls``."""

    node_id: str
    stalls: Stalls
    number: int | None = None  # set when the user's block begins
    committing: bool = False

    @contextmanager
    def connecting(self) -> Iterator[None]:
        """Surrounds the opening of the writer's own connection, so that an outage of its primary is logged."""
        self.stalls.wait(self, "its own primary", "it has not answered")
        try:
            yield
        except psycopg.OperationalError as error:
            self.stalls.found_cause(self, f"it is not available ({redacted(error)})")
            raise

    @contextmanager
    def reported(self) -> Iterator[None]:
        """Explain a fault before the block, and an exception that a signal handler raises during the commit."""
        try:
            yield
        except Cancelled:
            self.stalls.report_if_overdue(self)
            raise
        except Exception as error:
            if self.number is None and isinstance(error, TimeoutError | psycopg.OperationalError):
                raise self._never_began(error) from error
            if self.committing and not isinstance(error, OrderError | psycopg.Error):
                what = f"{self.node_id}: {type(error).__name__} interrupted the commit"
                raise MaybeCommitted(f"{what}. {MAYBE}") from error
            raise
        finally:
            self.stalls.end_wait(self)

    @contextmanager
    def watching(self, db: Connection) -> Iterator[None]:
        """Explain a connection that has ended. Postgres' own timeouts end it with errors of several classes."""
        try:
            yield
        except BaseException as error:
            if not db.closed or not isinstance(error, psycopg.Error | psycopg.Rollback):
                raise  # the server has rolled back, or the exception is the user's own
            if self.number is None:
                raise self._never_began(error) from error
            what = f"{self.node_id}: the connection ended or timed out in transaction {self.number} ({redacted(error)})"
            if self.committing:
                raise MaybeCommitted(f"{what}. {MAYBE}") from error
            raise NotCommitted(f"{what}. Nothing was committed. Retry.") from error

    def _never_began(self, error: BaseException) -> NotCommitted:
        self.stalls.report_if_overdue(self)
        what = f"{self.node_id}: {redacted(error)}"
        return NotCommitted(f"{what}. {self.stalls.explanation()}Nothing was committed. Retry later.")
