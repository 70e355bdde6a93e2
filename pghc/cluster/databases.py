"""Creates and drops a user's own databases on the primaries. `pghc.lab.database` is what users see of them.

A database's name holds the machine and the process that own it, so that a later process can drop what a killed one has
left. A lock in a server could not tell this, because users kill the servers.
"""

from __future__ import annotations

import os
import re
import secrets
import socket
import time
import zlib
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from typing import TypeVar

import psutil
import psycopg
from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError
from psycopg import sql

from pghc import core
from pghc.cluster import logins, settings
from pghc.cluster.connections import PATIENCE_SECONDS, Connection, connected, until_none, value, zookeeper
from pghc.cluster.mesh import SUBSCRIPTIONS, drop_subscription
from pghc.errors import BadInput, ClusterError, Unavailable
from pghc.topology import View

__all__ = [
    "change",
    "create",
    "detach_all",
    "drop",
    "folder_path",
    "opened",
    "order_path",
    "slot",
    "stop",
    "subscription",
    "subscriptions",
]

T = TypeVar("T")

NAME = re.compile(r"pghc_own_(?P<machine>[0-9a-f]{8})_(?P<pid>[0-9]+)_[0-9a-f]{6}")

#: The databases that this process uses now.
_in_use: set[str] = set()


def subscription(source: str) -> str:
    return f"own_from_{settings.identifier(source)}"


def slot(name: str, target: str) -> str:
    return f"{name}_to_{settings.identifier(target)}"


def order_path(name: str) -> str:
    """Where the database's sequencer keeps its numbers in ZooKeeper."""
    return f"/{name}"


def folder_path(name: str) -> str:
    """The folder in ZooKeeper for the nodes that the database's user creates."""
    return f"/{name}-nodes"


@contextmanager
def opened(view: View, name: str) -> Iterator[Connection]:
    """A superuser's connection to database ``name`` on the region's primary. Raises `ClusterError`."""
    inside = replace(view, credentials=replace(view.credentials, database=name))
    with connected(inside, view.primary()) as connection:
        yield connection


def create(views: Sequence[View], schema: str) -> str:
    """Create a database with ``schema`` on every primary, replicated in a full mesh. Returns its name.

    Raises `BadInput` or `ClusterError`, and then leaves no database.
    """
    for leftover in {each for names in _in_parallel(_names, views) for each in names if _is_leftover(each)}:
        drop(views, leftover)
    name = f"pghc_own_{_machine()}_{os.getpid()}_{secrets.token_hex(3)}"
    _in_use.add(name)
    try:
        _in_parallel(lambda view: _create_empty(view, name), views)
        _check_room(views[0])
        _in_parallel(lambda view: _publish(view, name, schema), views)
        _in_parallel(lambda view: _subscribe(view, name), views)
    except BaseException:
        with suppress(ClusterError, Unavailable):  # the next use drops the rest
            drop(views, name)
        raise
    return name


def change(views: Sequence[View], name: str, statements: str) -> None:
    """Run DDL on every primary, and replicate the new tables. Raises `BadInput`, `ClusterError`."""

    def refresh(view: View) -> None:
        with opened(view, name) as connection:
            for other in _others(view):
                order = f"alter subscription {subscription(other)} refresh publication with (copy_data = false)"
                connection.execute(order.encode())

    written = "select sum(n_tup_ins + n_tup_upd + n_tup_del) from pg_stat_xact_user_tables"
    with ExitStack() as stack:
        connections = [stack.enter_context(opened(view, name)) for view in views]
        for view, connection in zip(views, connections, strict=True):
            stack.enter_context(connection.transaction())  # none commits before all primaries have accepted the SQL
            _run_as_user(connection, view, statements)
            if value(connection, written):
                what = "your SQL changes rows, which every primary would send to all others; nothing was changed"
                raise BadInput(what, "Give alter only DDL, and change the rows in one region afterwards.")
    _in_parallel(refresh, views)


def drop(views: Sequence[View], name: str) -> None:
    """Drop the database on every primary, and its numbers. Idempotent. Raises `ClusterError`, `Unavailable`."""
    try:
        with connected(views[0], views[0].primary()) as turn:
            # Several threads or programs may find the same leftover
            turn.execute("select pg_advisory_lock(hashtextextended(%s, 0))", [name])
            _in_parallel(lambda view: _unsubscribe(view, name), views)
            _forget_numbers(views[0], name)  # first, because only the database's name leads a later process to them
            _in_parallel(lambda view: _drop_database(view, name), views)
    except Unavailable as error:
        what = f"{name} no longer replicates, but is not dropped: {views[0].region} reaches no quorum of ZooKeeper"
        raise Unavailable(what, "End the fault (see `pghc status`), and try again.") from error
    except ClusterError as error:
        what = f"{name} may no longer replicate, but is not dropped everywhere: {error.what}"
        raise ClusterError(what, error.remedy, node=error.node) from error
    finally:
        _in_use.discard(name)  # earlier, another thread would take it for a leftover and drop it, too


def detach_all(views: Sequence[View], region: str) -> None:
    """End the replication of all own databases, because ``region`` has a new primary. Their data stays.

    The new primary has no slots for them, and may lack their last transactions. If it is a copy of another region's
    primary, its subscriptions would even take that region's rows.
    """
    with suppress(ClusterError):  # a fail-over must not fail because of them
        for name in _names(next(view for view in views if view.region == region)):
            for step in (_unsubscribe, _drop_slots):
                for view in views:
                    with suppress(ClusterError):
                        step(view, name)


def subscriptions(connection: Connection) -> dict[str, bool]:
    """The subscriptions of the connection's database, and whether each is enabled."""
    return dict(connection.execute(f"select subname, subenabled from {SUBSCRIPTIONS} s".encode()).fetchall())


def stop(connection: Connection, name: str) -> None:
    """Disable a subscription, and end its worker: one that waits in a trigger or dials does not notice the change."""
    connection.execute(sql.SQL("alter subscription {} disable").format(sql.Identifier(name)))
    workers = f"""select count(pg_terminate_backend(pid)) from pg_stat_subscription w
                  join {SUBSCRIPTIONS} s on s.oid = w.subid where s.subname = %s and pid is not null"""
    until_none(connection, workers, name, f"the replication of {name}")


# One primary


def _names(view: View) -> list[str]:
    with connected(view, view.primary()) as connection:
        return [name for (name,) in connection.execute("select datname from pg_database") if NAME.fullmatch(name)]


def _create_empty(view: View, name: str) -> None:
    with connected(view, view.primary()) as connection:
        connection.execute(f"create database {name} owner {settings.APPLICATION} template template0".encode())


def _check_room(view: View) -> None:
    """Refuse a database whose subscriptions would compete with the lab's for workers."""
    workers = int(settings.POSTGRES["max_logical_replication_workers"])
    most = workers // len(_others(view)) - 1
    if len(_names(view)) > most:
        raise BadInput(
            f"these regions have room for {most} of your own databases at a time, so no other was created",
            "Close one with its close(), or restart the kernel or program that has it open.",
        )


def _publish(view: View, name: str, schema: str) -> None:
    """Slots come after the schema, so that rows which the schema inserts on every primary are not replicated."""
    with opened(view, name) as connection:
        _run_as_user(connection, view, schema)
        if value(connection, "select to_regclass('public.chain') is null"):
            core.install(connection)
        connection.execute("reset role")
        connection.execute("create publication everything for all tables")
        for other in _others(view):
            connection.execute("select pg_create_logical_replication_slot(%s, 'pgoutput')", [slot(name, other)])


def _run_as_user(connection: Connection, view: View, statements: str) -> None:
    """Switch to the role of the user's connections, and run the user's SQL."""
    connection.execute(f"set role {settings.APPLICATION}".encode())
    try:
        connection.execute(statements.encode())
    except psycopg.Error as error:
        if connection.closed:
            raise
        what = f"{view.primary()} refused your SQL, so no primary has applied it: {str(error).strip()}"
        raise BadInput(what, "Correct the SQL.", node=view.primary()) from error


def _subscribe(view: View, name: str) -> None:
    """With synchronous_commit, a subscriber confirms each transaction at once, so its slot shows what has arrived."""
    with opened(view, name) as connection:
        for other in _others(view):
            source = f"service={view.topology.region(other).primary} dbname={name}"
            statement = f"""create subscription {subscription(other)} connection '{source}' publication everything
                with (slot_name = {slot(name, view.region)}, create_slot = false, copy_data = false,
                      origin = none, streaming = off, synchronous_commit = on)"""
            connection.execute(statement.encode())


def _unsubscribe(view: View, name: str) -> None:
    if name in _names(view):
        with opened(view, name) as connection:
            for each in subscriptions(connection):
                stop(connection, each)
                drop_subscription(connection, each)


def _drop_slots(view: View, name: str) -> None:
    slots = "from pg_replication_slots where database = %s"
    with connected(view, view.primary()) as connection:
        senders = f"select count(pg_terminate_backend(active_pid)) {slots} and active"
        until_none(connection, senders, name, f"the replication of {name}")
        connection.execute(f"select pg_drop_replication_slot(slot_name) {slots}".encode(), [name])


def _drop_database(view: View, name: str) -> None:
    """`drop database` waits for every unfinished login: on the primary, and again on each replica that replays it."""
    _drop_slots(view, name)
    with connected(view, view.primary()) as connection, ThreadPoolExecutor(1) as pool:
        dropping = pool.submit(connection.execute, f"drop database if exists {name} with (force)".encode())
        while wait([dropping], timeout=1).not_done:
            logins.end_abandoned(view, view.primary())
        dropping.result()
    for node in view.topology.region(view.region).databases:
        if node != view.primary():
            logins.end_abandoned(view, node)


def _forget_numbers(view: View, name: str) -> None:
    with zookeeper(view) as client:
        path = order_path(name)
        if client.exists_async(path).get(timeout=PATIENCE_SECONDS):
            sequencer = core.Sequencer(client, path)
            sequencer.forget(sequencer.last(sync=True))
            client.delete_async(path).get(timeout=PATIENCE_SECONDS)
        # A client of another region may have created the newest node
        client.sync_async("/").get(timeout=PATIENCE_SECONDS)
        _delete_tree(client, folder_path(name))


def _delete_tree(client: KazooClient, root: str) -> None:
    """Delete nodes in batches, because kazoo's recursive deletion waits for a quorum once per node."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    # A batch fails if a client has changed one of its nodes
    while client.exists_async(root).get(timeout=PATIENCE_SECONDS):
        if time.monotonic() > deadline:
            raise ClusterError(f"a client still creates nodes in ZooKeeper's {root}", "Stop it, and try again.")
        paths = [root]
        for path in paths:
            with suppress(NoNodeError):
                paths += [f"{path}/{child}" for child in client.get_children_async(path).get(timeout=PATIENCE_SECONDS)]
        while paths:
            batch = client.transaction()
            for _ in range(min(len(paths), 100)):
                batch.delete(paths.pop())
            batch.commit_async().get(timeout=PATIENCE_SECONDS)


def _is_leftover(name: str) -> bool:
    """Whether its owner has ended or has given it up. Of another machine's database this is not known."""
    owner = NAME.fullmatch(name)
    if not owner or owner["machine"] != _machine():
        return False
    pid = int(owner["pid"])
    return name not in _in_use if pid == os.getpid() else not psutil.pid_exists(pid)


def _machine() -> str:
    return f"{zlib.crc32(socket.gethostname().encode()):08x}"


def _others(view: View) -> list[str]:
    return [name for name in view.topology.names if name != view.region]


def _in_parallel(do: Callable[[View], T], views: Sequence[View]) -> list[T]:
    with ThreadPoolExecutor(len(views)) as pool:
        return list(pool.map(do, views))
