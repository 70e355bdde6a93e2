"""Closes a connection that another thread may still use, such as that of an answer that never ends.

Python crashes if libpq frees a connection during a statement.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from pghc.cluster.connections import Connection


def close_between_statements(connection: Connection) -> None:
    """Close the connection once no thread runs a statement on it.

    A connection that is busy for a second stays open. Postgres ends its session when the database is dropped.
    """
    if connection.lock.acquire(timeout=1):
        try:
            connection.close()
        finally:
            connection.lock.release()


@contextmanager
def shared(connection: Connection) -> Iterator[Connection]:
    """Gives the connection, and calls `close_between_statements` at the end."""
    try:
        yield connection
    finally:
        close_between_statements(connection)
