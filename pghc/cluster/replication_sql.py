"""The SQL for slots and subscriptions, for the lab's database and for a user's own.

Functions that end in ``_sql`` return a statement, and the others run theirs.
"""

from typing import Any

import psycopg
from psycopg import sql

#: The subscriptions of the current database. Postgres lists those of all databases.
SUBSCRIPTIONS = """(select s.oid, subname, subenabled, subslotname from pg_subscription s
                    join pg_database d on d.oid = subdbid where datname = current_database())"""

#: Their running workers, with the columns ``pid`` and ``subname``.
WORKERS = f"""(select w.pid, s.subname from pg_stat_subscription w join {SUBSCRIPTIONS} s on s.oid = w.subid
               where w.pid is not null)"""


def create_physical_slot_sql(name: str) -> str:
    """A slot for a replica. It keeps the write-ahead log from now on."""
    return sql.as_string(t"select pg_create_physical_replication_slot({name}, true)")


def create_logical_slot_sql(name: str) -> str:
    """A slot for a subscription. It waits for each open transaction that has written, in any database of the server."""
    return sql.as_string(t"select pg_create_logical_replication_slot({name}, 'pgoutput')")


def copy_logical_slot_sql(original: str, name: str) -> str:
    """A slot for a subscription, at the position of ``original``."""
    return sql.as_string(t"select pg_copy_logical_replication_slot({original}, {name})")


def create_subscription_sql(name: str, conninfo: str, publication: str, slot: str, *more_options: str) -> str:
    """A subscription to the rows that are written on the publisher from now on. No name may need quotes.

    ``origin = none``: publishers do not forward rows that they received by replication, which would circulate
    endlessly. The slot must exist: if two subscriptions created slots on each other's server, they could deadlock.
    """
    options = [f"slot_name = {slot}", "create_slot = false", "copy_data = false", "origin = none", "streaming = off"]
    listed = ", ".join([*options, *more_options])
    return f"create subscription {name} connection {sql.quote(conninfo)} publication {publication} with ({listed})"


def enable_subscription(connection: psycopg.Connection[Any], name: str) -> None:
    connection.execute(t"alter subscription {name:i} enable")


def disable_subscription(connection: psycopg.Connection[Any], name: str) -> None:
    """Disable a subscription. A worker that waits in a trigger or dials does not notice that, and keeps running."""
    connection.execute(t"alter subscription {name:i} disable")


def drop_subscription(connection: psycopg.Connection[Any], name: str) -> None:
    """Drop a subscription if it exists, but not its slot on the publisher."""
    if connection.execute(f"select true from {SUBSCRIPTIONS} s where subname = %s".encode(), [name]).fetchone():
        disable_subscription(connection, name)
        connection.execute(t"alter subscription {name:i} set (slot_name = none)")
        connection.execute(t"drop subscription {name:i}")
