"""Gives every write of a benchmark the durability of `pghc.core`: it is acknowledged once a second server has it."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from pghc.cluster.databases.lifecycle import subscription
from pghc.core.support.opening import Connection
from pghc.host.concurrency import polls
from pghc.lab.database import Database
from pghc.topology import Topology

TIMEOUT_SECONDS = 60


@contextmanager
def synchronous_standbys(db: Database, topology: Topology) -> Iterator[None]:
    """Let each commit wait for one of its primary's replicas, or for another region if the primary has none."""
    with ExitStack() as stack:
        for region in topology.regions:
            admin = stack.enter_context(db.connect(region.name, admin=True))
            admin.execute("set synchronous_commit = local")
            for source in set(db.regions) - {region.name}:  # a row that arrives is a second copy already
                name = sql.Identifier(subscription(source))
                admin.execute(sql.SQL("alter subscription {} set (synchronous_commit = local)").format(name))
            standbys = ", ".join(f'"{name}"' for name in region.databases[1:] or [subscription(region.name)])
            stack.callback(admin.execute, "select pg_reload_conf()")
            stack.callback(admin.execute, "alter system reset synchronous_standby_names")
            admin.execute(sql.SQL("alter system set synchronous_standby_names = {}").format(f"any 1 ({standbys})"))
            admin.execute("select pg_reload_conf()")
            _wait_for_a_standby(admin, region.name)
        yield


def connect_a_writer(address: dict[str, Any]) -> Connection:
    """A connection that does not wait for those standbys, because `pghc.core` waits for its second copy itself."""
    options = f"{address.get('options', '')} -c synchronous_commit=local"
    return psycopg.connect(make_conninfo(**address), options=options, autocommit=True)


def _wait_for_a_standby(admin: Connection, region: str) -> None:
    for _ in polls(TIMEOUT_SECONDS):
        if admin.execute("select from pg_stat_replication where sync_state = 'quorum'").rowcount:
            return
    raise SystemExit(f"{region} had no synchronous standby after {TIMEOUT_SECONDS} s. Check `pghc status`.")
