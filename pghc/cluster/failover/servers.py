"""The operations that a backend provides for failover, and connections to its servers."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Protocol

import psycopg
from kazoo.exceptions import KazooException

from pghc.errors import ClusterError, Unavailable
from pghc.plumbing.connections import BoundedConnection
from pghc.plumbing.connections import libpq_options as arguments_of
from pghc.plumbing.zookeeper import LOST, Client, connect
from pghc.topology import Topology, View

Say = Callable[[str], None]
Connection = psycopg.Connection[Any]

#: Seconds: for a server to answer a question, and for a change to take effect.
ANSWER, PATIENCE = 5.0, 20.0
#: Errors of a server whose schema is of another version.
OTHER_SCHEMA = (psycopg.errors.UndefinedTable, psycopg.errors.UndefinedColumn, psycopg.errors.UndefinedFunction)


class Servers(Protocol):
    """The operations on servers that a backend provides."""

    name: str

    @property
    def topology(self) -> Topology: ...

    def view(self, region: str) -> View: ...

    def retire(self, node: str) -> bool:
        """Shut a server down, so that its readers receive all of its log. Returns False if it was paused or dead."""

    def appoint(self, region: str, node: str) -> None:
        """Direct connections for the region's primary to ``node``, and stop the former primary."""

    def copy(self, node: str, source: str, *, primary: bool = False) -> None:
        """Replace the server's data by a base backup of region ``source``'s primary, and start it.

        It becomes a replica, or a ``primary`` that subscribes to no region until it is restarted.
        """

    def restart(self, node: str) -> None: ...

    def lacking(self) -> dict[str, str]:
        """The servers that cannot start, each with the reason: `pghc.cluster.losses`."""


@contextmanager
def zookeeper(view: View) -> Iterator[Client]:
    client = connect(view)
    try:
        yield client
    except LOST as error:
        raise Unavailable(
            f"{view.region}: learn who the primary is: the connection to ZooKeeper was lost",
            "A quorum is more than half of the servers: see `pghc status`; then try again",
        ) from error
    except KazooException as error:
        raise ClusterError(f"{view.region}: ZooKeeper refused: {type(error).__name__}") from error
    finally:
        client.end()


@contextmanager
def connected(view: View, node: str) -> Iterator[Connection]:
    """A superuser's connection. Every error inside the block becomes a `ClusterError` that names the node."""
    try:
        with BoundedConnection.connect(**arguments_of(view.conninfo(node, admin=True)), autocommit=True) as connection:
            connection.seconds = PATIENCE
            yield connection
    except psycopg.Error as error:
        why = " ".join(str(error).split()) or type(error).__name__
        remedy = "See `pghc status`; `pghc up`, then the same again"
        if isinstance(error, OTHER_SCHEMA):
            remedy = "The lab's tables were changed by hand. A new chain restores them: `pghc begin`"
        raise ClusterError(f"{node}: {why}", remedy, node=node) from error


def value(connection: Connection, query: str, *parameters: Any) -> Any:
    row = connection.execute(query.encode(), parameters or None).fetchone()
    return row and row[0]
