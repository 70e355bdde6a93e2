"""Single connections without a pool: to a Postgres server, or to a ZooKeeper server for a four-letter word."""

import socket
from collections.abc import Mapping
from typing import Any

import psycopg

from pghc.host.postgres_connections import BoundedConnection, libpq_options
from pghc.topology import Address


def open_postgres(
    conninfo: Mapping[str, str | int], *, seconds: float = BoundedConnection.seconds, **options: Any
) -> BoundedConnection:
    """A connection in autocommit that ignores libpq's variables, and waits at most ``seconds`` for each answer."""
    connection = BoundedConnection.connect(**libpq_options({**conninfo, **options}), autocommit=True)
    connection.seconds = seconds
    return connection


async def open_postgres_async(conninfo: Mapping[str, str | int], **options: Any) -> psycopg.AsyncConnection[Any]:
    """An asynchronous connection in autocommit that ignores libpq's variables. The caller limits the waits."""
    return await psycopg.AsyncConnection.connect(**libpq_options({**conninfo, **options}), autocommit=True)


def ask_four_letter_word(server: Address, word: str, seconds: float) -> str:
    """A ZooKeeper server's answer to a four-letter word. Raises `OSError`."""
    with socket.create_connection((server.host, server.port), seconds) as connection:
        connection.sendall(word.encode())
        with connection.makefile("rb") as answer:
            return answer.read().decode(errors="replace")


def zookeeper_role(server: Address, seconds: float) -> str | None:
    """The server's role, such as "leader" or "follower", or None if it has no quorum. Raises `OSError`."""
    answer = ask_four_letter_word(server, "srvr", seconds)
    _, _, after_mode = answer.partition("Mode: ")
    words = after_mode.split()
    return words[0] if words else None
