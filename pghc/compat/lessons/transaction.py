"""A client whose commit is overtaken by a promotion."""

from __future__ import annotations

import threading
from typing import Any

import psycopg

from pghc.plumbing.connections import libpq_options
from pghc.topology import View

__all__ = ["ANSWER_SECONDS", "OpenTransaction"]

#: How long a resumed server may take to answer.
ANSWER_SECONDS = 20.0


class OpenTransaction:
    """A plain SQL client that has executed ``statement`` on one server and not committed it yet."""

    def __init__(self, view: View, node: str, statement: str) -> None:
        self._connection: psycopg.Connection[Any] = psycopg.connect(**libpq_options(view.conninfo(node)))
        self._thread = threading.Thread(target=self._end, name=f"commit at {node}", daemon=True)
        self._outcome = "no answer"
        self._connection.execute(statement.encode())

    def commit(self) -> None:
        """Send the commit without waiting for the answer, because the server may be paused."""
        self._thread.start()

    def _end(self) -> None:
        try:
            self._connection.commit()
            self._outcome = "committed"
        except psycopg.Error as error:
            self._outcome = " ".join(str(error).split())
        finally:
            self._connection.close()

    def outcome(self) -> str:
        """The server's answer to the commit."""
        self._thread.join(ANSWER_SECONDS)
        return self._outcome
