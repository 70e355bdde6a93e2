"""Both writers, and servers that the lab has not started."""

from contextlib import ExitStack
from types import SimpleNamespace

import psycopg
import pytest
from kazoo.client import KazooClient

from pghc.core import BatchWriter, Sequencer, Writer, approve_setup
from pghc.core.guards import commits, tables
from pghc.core.support.record import RECORD
from pghc.lab import database
from tests.helpers import recipes
from tests.helpers.own_servers import AP, EU, US, set_up_as_the_page_says


@pytest.fixture
def closed_afterwards(monkeypatch):
    """Closes each BatchWriter that the test has made, also those from `dataclasses.replace`."""
    made = []
    post_init = BatchWriter.__post_init__

    def record(writer):
        post_init(writer)
        made.append(writer)

    monkeypatch.setattr(BatchWriter, "__post_init__", record)
    yield
    for writer in made:
        writer.close()


@pytest.fixture(params=[Writer, BatchWriter])
def writer_class(request, closed_afterwards):
    """Runs the test for each writer. `Database.writer` gives a writer of that class.

    The writers differ in how they take numbers, keep a session and its timeouts, and check a commit. They share the
    code that fills another writer's number or checks the set-up, so a claim about that needs only `Writer`.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(database, "Writer", request.param)
        yield request.param


@pytest.fixture
def cursors_run_at_commit(monkeypatch):
    """Leaves WITH HOLD cursors to Postgres, so that a test can run SQL during the commit."""
    monkeypatch.setattr(tables, "WRITTEN", tables.WRITTEN.replace(tables._HOLDS, "false"))
    monkeypatch.setattr(commits, "allow_commit", lambda db: db.execute(f"close {commits.CURSOR}"))


@pytest.fixture(scope="module")
def servers():
    with ExitStack() as stack:
        yield set_up_as_the_page_says(stack)


@pytest.fixture
def operator(servers, stack):
    """The examples of docs/core/operations.md that define a function, and what the procedures need."""
    names = {}
    for code in recipes.of_operations():
        if "\ndef " in code:
            exec(code, names)  # noqa: S102 (the manual's own text)
    ports = {US: servers.ports["5501"], EU: servers.ports["5502"], AP: servers.ports["5503"]}

    def connect(node_id, **more):
        login = {"user": servers.login["PGUSER"], "password": servers.login["PGPASSWORD"]}
        return psycopg.connect(host="127.0.0.1", port=ports[node_id], autocommit=True, **login | more)

    zookeeper = KazooClient(f"127.0.0.1:{servers.ports['2181']}", connection_retry={"max_tries": -1, "max_delay": 1})
    zookeeper.start(60)
    stack.callback(zookeeper.close)
    stack.callback(zookeeper.stop)

    def run(node_id, statement, timeout=60):
        writer = Writer(Sequencer(zookeeper, "/shop/order"), node_id, connect, local=[], timeout=timeout)
        with writer.transaction() as db:
            cursor = db.execute(statement)
            return cursor.fetchall() if cursor.description else None

    primaries = {node_id: stack.enter_context(connect(node_id)) for node_id in ports}
    if primaries[US].execute(f"select {RECORD}").fetchone() == (None,):
        approve_setup(primaries)
    return SimpleNamespace(**names, primaries=primaries, zookeeper=zookeeper, connect=connect, run=run)
