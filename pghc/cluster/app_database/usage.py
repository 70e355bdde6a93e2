"""Tells whether the lab's chain has been used since it began, and whether an open transaction uses it now."""

from collections.abc import Sequence

import psycopg

from pghc.app.direct_connections import open_postgres
from pghc.app.zookeeper.client import Client
from pghc.app.zookeeper.log import Log
from pghc.cluster import connections
from pghc.cluster.app_database import drift
from pghc.cluster.app_database.mesh import STREAMS
from pghc.cluster.connections import value
from pghc.cluster.replication_sql import SUBSCRIPTIONS
from pghc.host.concurrency import in_parallel, polls
from pghc.topology import View

#: How long a new chain waits for the transactions on the old one.
LOCK_SECONDS = 10.0

#: One transaction has truncated the tables and set the cursor, so their rows have its id as xmin until they change.
#: Unlike a count of rows, a table's size also shows an insert that is still open, or whose row was deleted again.
_UNTOUCHED = f"""
    select chain from pghc.cursor c
    where position = chain and zk_id = 0
      and (select bool_and(t.xmin = c.xmin and pg_relation_size(t.oid) = 0) from pg_class t
           where t.oid in ('public.chain'::regclass, 'pghc.request'::regclass, 'pghc.early'::regclass))
      and (select bool_and(subenabled) from {SUBSCRIPTIONS} s)
      and ({STREAMS}) = %s"""

#: The transactions whose locks keep `pghc.begin` from truncating the tables, or from changing the cursor.
_HOLDERS = """
    select virtualtransaction, coalesce(pid, 0) from pg_locks left join pg_stat_activity using (pid)
    where granted and (pid is null or backend_type = 'client backend')
      and database = (select oid from pg_database where datname = current_database())
      and (relation in (to_regclass('public.chain'), to_regclass('pghc.request'), to_regclass('pghc.early'))
           or relation = to_regclass('pghc.cursor') and mode <> 'AccessShareLock')"""


def is_unused(views: Sequence[View], zookeeper: Client) -> bool:
    """Whether a new chain would change nothing. Raises `Unavailable` without a quorum.

    All regions then replicate the newest chain of the log, which has neither an entry nor an ordering.
    """
    try:
        chains = set(in_parallel(_untouched_chain, views))
    except psycopg.Error:  # a primary is away, or its tables are locked or changed
        return False
    if None in chains:
        return False
    log = Log(views[0], client=zookeeper)  # the client's owner ends it
    tip = log.tip()
    return chains == {tip} and not log.ordering(tip)


def _untouched_chain(view: View) -> int | None:
    """The log position at which the region's chain began. None if anything has changed since."""
    with open_postgres(view.conninfo(view.primary(), admin=True), options="-c lock_timeout=1s") as connection:
        chain: int | None = value(connection, _UNTOUCHED, len(view.topology.names) - 1)
        if chain is None or connection.execute(f"{_HOLDERS} and mode <> 'AccessShareLock'").fetchone():
            return None
        return None if drift.on_primary(view, connection) else chain


def wait_for_transactions(node: str, connection: psycopg.Connection) -> None:
    """Wait until the transactions that use the chain on ``node`` now have ended. Raises `Blocked`."""
    holders = set(connection.execute(_HOLDERS))
    if not holders:
        return
    for _ in polls(LOCK_SECONDS, 0.05):
        holders &= set(connection.execute(_HOLDERS))
        if not holders:
            return
    pids = ", ".join(str(pid) for _, pid in holders)
    named = connections.describe_transactions(
        connection, f"database = current_database() and (pid in ({pids}) or {connections.WAITED_FOR})"
    )
    what = f"{node}: an open transaction uses the chain ({named}), so no new chain was begun"
    raise connections.Blocked(what, connections.END_THE_TRANSACTION, node=node)
