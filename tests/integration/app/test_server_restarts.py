"""Servers that restart, stand far apart, or are of another version."""

import time
from contextlib import ExitStack
from dataclasses import replace

import psycopg
import pytest
from kazoo.exceptions import ConnectionLoss

from pghc.app.postgres.reader import Reader
from pghc.app.postgres.store import Store
from pghc.app.zookeeper.client import LOST, connect, session_for
from pghc.cluster.interface import Backend
from pghc.cluster.topology_files import load
from pghc.errors import BadInput
from pghc.host.postgres_connections import BoundedConnection, libpq_options
from pghc.topology import View
from tests.helpers.clusters import SCRATCH_SCHEMA, scratch_database


@pytest.mark.timing
def test_no_append_fails_because_the_database_was_restarted_before(views: dict[str, View], stack: ExitStack) -> None:
    view = views["us-east"]
    store = stack.enter_context(Store(view))
    admin = stack.enter_context(Reader(view, store.node, admin=True))
    with ExitStack() as held:  # four pooled connections
        for _ in range(4):
            held.enter_context(store.connection("test")).execute("select 'pooled'")
    # A server that is shut down ends its sessions like this: with a message first
    ended = admin.rows(
        "select pg_terminate_backend(pid, 5000) from pg_stat_activity "
        "where usename = 'pghc' and query = $$select 'pooled'$$"
    )
    assert len(ended) == 4
    began = time.monotonic()
    assert [store.cursor().zk_id for _ in range(4)] == [0] * 4
    assert time.monotonic() - began < 2, "each ended connection is replaced at once"


@pytest.mark.parametrize("delay", [400.0])
def test_regions_that_are_400_ms_apart_get_their_sessions(cluster: Backend, delay: float) -> None:
    view = cluster.view("us-east")
    far = replace(view, topology=replace(view.topology, delays_ms=dict.fromkeys(view.topology.pairs, delay)))
    try:
        for pair in view.topology.pairs:
            cluster.set_link(*pair, delay_ms=delay)
        client = connect(far, timeout=30)
        client.end()
    finally:
        cluster.heal_links()


def test_regions_too_far_apart_for_a_session_are_refused_with_the_limit() -> None:
    topology = load()
    assert session_for(topology) == 4.0
    with pytest.raises(BadInput, match=r"600 ms apart.*at most 522 ms"):
        session_for(replace(topology, delays_ms=dict.fromkeys(topology.pairs, 600.0)))


def test_a_command_of_kazoos_lock_is_tried_once_and_not_for_ever(cluster: Backend) -> None:
    asked = []

    def ask() -> None:
        asked.append(1)
        if len(asked) < 3:
            raise ConnectionLoss

    client = connect(cluster.view("us-east"))
    try:
        with pytest.raises(LOST):
            client.retry(ask)
    finally:
        client.end()
    assert len(asked) == 1


def test_the_schema_fits_postgres_19_too(cluster: Backend) -> None:
    """Postgres 19 gives `pg_replication_origin_session_setup` a second parameter; here its catalog says so."""
    with scratch_database(cluster.view("us-east")) as later:
        later.execute("set allow_system_table_mods = on")
        later.execute(
            "update pg_proc set pronargs = 2, proargtypes = '25 23' "
            "where proname = 'pg_replication_origin_session_setup'"
        )
        later.execute(SCRATCH_SCHEMA)


def test_a_connection_ends_its_waits_with_every_version_of_psycopg_that_is_allowed(
    cluster: Backend, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only some versions know a timeout for a wait, and they tell its end by an exception with a private name."""

    def wait(self: psycopg.Connection, gen: object, interval: float = 0.1) -> object:
        return psycopg.waiting.wait(gen, self.pgconn.socket, interval)  # type: ignore[arg-type]

    monkeypatch.setattr(psycopg.Connection, "wait", wait)
    monkeypatch.delattr(psycopg.errors, "_WaitTimeout", raising=False)
    view = cluster.view("us-east")
    with BoundedConnection.connect(**libpq_options(view.conninfo(view.primary())), autocommit=True) as connection:
        assert connection.execute("select 1").fetchone() == (1,)
        connection.seconds = 0.3
        with pytest.raises(psycopg.OperationalError, match=r"no answer within 0\.3 s"):
            connection.execute("select pg_sleep(30)")
