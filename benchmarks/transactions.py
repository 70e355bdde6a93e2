"""`pghc.core` as a writer of the benchmark: each append is an empty transaction in a database of its own."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import psycopg

from pghc import core
from pghc.chain import Row
from pghc.cluster import Backend
from pghc.cluster.databases import order_path
from pghc.core.connections import last_entry
from pghc.errors import Indefinite, Unavailable
from pghc.lab.database import Database
from pghc.plumbing.connections import libpq_options
from pghc.plumbing.sequencer import Sequencer
from pghc.plumbing.zookeeper import connect
from pghc.topology import View
from pghc.writers import Base, Step, no_step

__all__ = ["MOST_CLIENTS", "Transactions", "database", "verdict"]

#: Per region. Each client needs a connection, and the lab's servers accept 60.
MOST_CLIENTS = 16
#: The node in ZooKeeper that tells the clients' processes the database's name.
NAME = "/pghc/bench-database"


@contextmanager
def database(backend: Backend) -> Iterator[Database]:
    with Database(backend) as db, Sequencer(backend.view(db.regions[0])) as session:
        session.client.ensure_path_async(NAME).get(timeout=20)
        session.client.set_async(NAME, db.name.encode()).get(timeout=20)
        yield db


def verdict(db: Database, acknowledged: int) -> str:
    db.settle()
    if not (found := core.verify(*(db[region] for region in db.regions))):
        return f"invalid: {found.reason}"
    whole = all(last_entry(db[region]).zk_id >= acknowledged for region in db.regions)
    return "valid" if whole else "invalid: acknowledged appends are missing"


class Transactions(Base):
    """Use it within `database`."""

    alone = True  # it leaves the lab's own chain alone

    def __init__(self, view: View, step: Step = no_step) -> None:
        super().__init__(view, step)
        zookeeper = connect(view)
        self._resources.callback(zookeeper.end)
        zookeeper.sync_async(NAME).get(timeout=20)
        self._name = zookeeper.get_async(NAME).get(timeout=20)[0].decode()
        self._writer = core.Writer(core.Sequencer(zookeeper, order_path(self._name)), view.primary(), self._connect)

    def _connect(self, node_id: str) -> psycopg.Connection:
        return psycopg.connect(**libpq_options(self.view.conninfo(node_id) | {"dbname": self._name}))

    def append(self, request_id: str, timeout: float = 10.0) -> Row:
        try:
            with self._writer.transaction() as db:
                return last_entry(db)
        except core.NotCommitted as error:
            raise Unavailable(str(error)) from error
        except core.MaybeCommitted as error:
            raise Indefinite(str(error)) from error
