"""Undoes what a user has changed by hand on the servers: the lab's objects, and the setting for synchronous replicas.

`remake` recreates the objects that `pghc.cluster.app_database.drift` has found changed. The tables of a changed primary
lose their rows, so this happens only while a new chain begins. The caller holds the lock for that. Objects of the user
that depend on the lab's tables are named, and never dropped.
"""

from collections.abc import Sequence
from contextlib import suppress

import psycopg

from pghc.app.zookeeper import terms
from pghc.cluster.app_database import bootstrap
from pghc.cluster.app_database.drift import FUNCTIONS, TABLES, TRIGGER_FUNCTIONS, Changes
from pghc.cluster.app_database.mesh import subscription
from pghc.cluster.connections import Connection, connected, value, zookeeper
from pghc.cluster.failover.joining import Side, join
from pghc.cluster.replication_sql import drop_subscription
from pghc.errors import ClusterError
from pghc.host.concurrency import in_parallel
from pghc.topology import View

_DROP = f"""
    set local lock_timeout = '10s';
    drop publication if exists pghc;
    drop function if exists {", ".join(f"pghc.{name}" for name in FUNCTIONS)};
    drop table if exists {", ".join(TABLES)};
    drop function if exists {", ".join(f"pghc.{name}" for name in TRIGGER_FUNCTIONS)} cascade"""
#: A subscription cannot be made while its publication has a table that the subscriber lacks.
_PUBLISH_ONLY_OURS = "alter publication pghc set table public.chain, pghc.request (request_id, zk_id, position)"


def check(views: Sequence[View], changes: Sequence[Changes]) -> None:
    """Raise `ClusterError` if `remake` would be refused. Changes nothing."""
    for view, changed in zip(views, changes, strict=True):
        if changed.schema:
            with connected(view, changed.node) as connection, connection.transaction(force_rollback=True):
                try:
                    connection.execute(_DROP.encode())
                except psycopg.errors.LockNotAvailable:
                    raise  # `connected` names the open transaction
                except psycopg.DatabaseError as error:
                    why = " ".join(f"{error.diag.message_detail or error.diag.message_primary or error}".split())
                    raise ClusterError(
                        f"{changed}, and its tables cannot be made again: {why}; nothing was changed",
                        "Drop the object that is in the way, then try again.",
                        node=changed.node,
                    ) from error


def remake(views: Sequence[View], changes: Sequence[Changes], position: int) -> None:
    """Recreate the changed objects, for the chain that begins at log position ``position``. Raises `PghcError`."""
    with zookeeper(views[0]) as client:
        sides = {view.region: Side(view, terms.current(client, view, view.region)) for view in views}
    for side, changed in zip(sides.values(), changes, strict=True):
        with side.connected() as connection:
            if changed.schema:
                for region in sides:
                    drop_subscription(connection, subscription(region))
                _make_schema(connection, position, side.term.epoch)
            else:
                for name in changed.subscriptions:
                    drop_subscription(connection, name)
                connection.execute(_PUBLISH_ONLY_OURS)
    for publisher, reader in views[0].topology.pairs:
        join(sides[publisher], sides[reader])


def _make_schema(connection: Connection, position: int, epoch: int) -> None:
    with suppress(psycopg.ProgrammingError):
        epoch = max(epoch, value(connection, "select epoch::bigint from pghc.term") or 0)
    with connection.transaction():
        connection.execute(_DROP.encode())
        connection.execute("create schema if not exists public")
        connection.execute(bootstrap.schema().encode())
        connection.execute("update pghc.term set epoch = %s", (epoch,))
        # Just before the new chain, so that `pghc up` begins it here after an interruption
        connection.execute("update pghc.cursor set position = %(at)s, chain = %(at)s", {"at": position - 1})


# ``alter system set synchronous_standby_names``, which outlives its session and a restart.
#
# A server without data needs nothing, because both backends empty the ``postgresql.auto.conf`` of each copy.

#: The file and the running server differ until a reload.
_IS_SET = """select current_setting('synchronous_standby_names') <> ''
             or exists (select from pg_file_settings where name = 'synchronous_standby_names')"""


def switch_off_synchronous_replicas(views: Sequence[View]) -> None:
    """Remove the setting from every server that answers, and so release the commits that wait for a replica.

    This includes the replicas, where it would take effect after a promotion.
    """
    servers = []
    for view in views:
        servers += [(view, node) for node in view.topology.region(view.region).databases]
    in_parallel(lambda server: _switch_off_at(*server), servers)


def _switch_off_at(view: View, node: str) -> None:
    with suppress(ClusterError), connected(view, node) as connection:
        if value(connection, _IS_SET):  # none of these statements writes a commit, so none waits for a replica
            connection.execute("alter system reset synchronous_standby_names")
            connection.execute("select pg_reload_conf()")
