"""Asks a server at the address that clients use whether it answers, for both backends."""

import asyncio
import json
import struct
from collections.abc import Coroutine
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import psycopg

from pghc.app.direct_connections import open_postgres, zookeeper_role
from pghc.cluster.app_database import drift
from pghc.cluster.replication_sql import SUBSCRIPTIONS
from pghc.host import postgres_settings
from pghc.topology import Address, Node, View

#: `status` reports a slot for which the primary keeps more MB of log than this.
KEPT = 64
#: A message's length and its code (PostgreSQL's documentation, Message Formats). The answer is a byte, S or N.
_SSL_REQUEST = struct.pack("!ii", 8, 80877103)


def probe(node: Node, view: View, seconds: float) -> tuple[bool, str]:
    """Whether the server answers within about ``seconds``, and a few words about its state or its error."""
    address = view.addresses[node.name]
    try:
        match node.role:
            case "zookeeper":
                role = zookeeper_role(address, seconds)
                return role is not None, role or "no quorum"
            case "api":
                ready = within(seconds, ask_api(address))
                return True, ", ".join(f"{what}: {'yes' if each else 'no'}" for what, each in ready.items())
        within(seconds, knock(address))
        return True, _ask_postgres(node, view, seconds)
    except TimeoutError:
        return False, f"no answer within {seconds:.1f} s"
    except (psycopg.Error, OSError, ValueError) as error:
        return False, str(error).partition("\n")[0] or type(error).__name__


def within[Answer](seconds: float, question: Coroutine[Any, Any, Answer]) -> Answer:
    """Run a coroutine for at most ``seconds``, and return its result. Raises `TimeoutError`.

    It runs on another thread, because a notebook's thread already has an event loop.
    """
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(asyncio.run, asyncio.wait_for(question, seconds)).result()


async def ask_zookeeper(address: Address, word: str) -> str:
    """The answer to a four-letter word. Raises `OSError`."""
    return (await _exchange(address, word.encode())).decode()


async def ask_api(address: Address) -> dict[str, bool]:
    """The readiness that an API node reports. Raises `OSError`, `ValueError`."""
    answer = await _exchange(address, b"GET /health/ready HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
    ready: dict[str, bool] = json.loads(answer.partition(b"\r\n\r\n")[2])
    return ready


async def knock(address: Address) -> None:
    """Check that Postgres answers at all, because libpq waits two seconds or more. Raises `OSError`."""
    if not await _exchange(address, _SSL_REQUEST, 1):
        raise ConnectionError("it closes the connection")


async def _exchange(address: Address, question: bytes, most: int = -1) -> bytes:
    """At most ``most`` bytes of the answer. By default all of it, which may come in parts."""
    reader, writer = await asyncio.open_connection(address.host, address.port)
    with closing(writer):
        writer.write(question)
        return await reader.read(most)


def _ask_postgres(node: Node, view: View, seconds: float) -> str:
    """A status line about the server's replication and, for a primary, manual changes and lagging slots."""
    conninfo = view.conninfo(node.name) | {"connect_timeout": max(int(seconds), 2)}  # libpq takes 1 for 2
    limits = f"-c statement_timeout={seconds * 1000:.0f} -c lock_timeout={seconds * 250:.0f}"
    with open_postgres(conninfo, seconds=seconds, options=limits) as connection:
        if node.role == "replica":
            row = connection.execute("select count(*) from pg_stat_wal_receiver where pid is not null").fetchone()
            return "reads its primary's log" if row and row[0] else "has lost its primary"
        row = connection.execute(_AT_WORK).fetchone()
        try:
            changed = drift.in_schema(connection)
        except psycopg.errors.LockNotAvailable:
            return "an open transaction has locked the lab's tables"
        kept = connection.execute(_KEPT, (KEPT << 20,)).fetchall()
    detail = f"{row[0]} of {row[1]} subscriptions at work" if row else ""
    by_hand = [f"changed by hand: {drift.summary(changed)}"] if changed else []
    promoted = [] if view.topology.region(node.region).primary == node.name else ["now the primary"]
    return "; ".join([*promoted, detail, *by_hand, *(_describe_lagging_slot(*each) for each in kept)])


#: A worker that only tries to connect has a pid too, but has received nothing.
_AT_WORK = f"""select count(received_lsn), count(distinct subid)
               from pg_stat_subscription join {SUBSCRIPTIONS} s on s.oid = subid"""
_KEPT = """select slot_name, wal_status = 'lost', (pg_current_wal_lsn() - restart_lsn)::bigint >> 20
           from pg_replication_slots where (wal_status = 'lost' or pg_current_wal_lsn() - restart_lsn > %s)
           and (database is null or database = current_database())
           order by slot_name"""


def _describe_lagging_slot(slot: str, lost: bool, megabytes: int | None) -> str:
    """The words of `pghc status` for a slot whose reader lags far behind."""
    if lost:
        return f"has given up {slot}, {postgres_settings.SLOT_MB} MB behind: `pghc up`"
    return f"keeps {megabytes} MB for {slot}; gives it up at {postgres_settings.SLOT_MB}"
