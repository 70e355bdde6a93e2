"""Refuses a connection through a pooler, which would hand a session's settings and locks to other clients."""

from typing import Any

import psycopg
from psycopg.rows import tuple_row

from ..errors import SetupError

REMEDY = "Connect directly. If the pooler is in session mode, say so with SessionPooled.connect() for psycopg.connect()"


class SessionPooled(psycopg.Connection[Any]):
    """A psycopg connection through a pooler in session mode. Open it with ``SessionPooled.connect(...)``.

    A client cannot see the mode of a pooler, so the package refuses any other connection through one. The pooler must
    also reset a session for its next client, as PgBouncer does by default.
    """


def is_pooled(db: psycopg.Connection[Any], backend_pid: int) -> bool:
    """Whether an undeclared pooler answers. It gives its client another process id than the server's."""
    return db.info.backend_pid != backend_pid and not isinstance(db, SessionPooled)


def refuse_pooler(db: psycopg.Connection[Any], name: str) -> None:
    [(backend_pid,)] = psycopg.Cursor(db, row_factory=tuple_row).execute("select pg_backend_pid()", prepare=False)
    if is_pooled(db, backend_pid):
        what = f"{name}: the connection leads to a pooler, whose other clients could inherit its settings and locks"
        raise SetupError(f"{what}. Nothing was committed. {REMEDY}.")
