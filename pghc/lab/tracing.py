"""When the rows of a table in a database of your own were written, and when they arrived in the other regions.

Postgres gives a replicated row the commit time of its origin, so a trigger has to record the arrival.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from psycopg import sql

from pghc.cluster.connections import Connection
from pghc.lab.writes import Message

__all__ = ["trace", "writes"]

_RECORD = """
    create schema if not exists pghc;
    -- Postgres does not replicate an unlogged table, so each region keeps its own times
    create unlogged table if not exists pghc.arrival (relation regclass, content json, ms float, replicated boolean);
    create or replace function pghc.record_arrival() returns trigger language plpgsql as $$
    begin
        insert into pghc.arrival values (tg_relid, to_json(new), 1000 * extract(epoch from clock_timestamp()),
                                         current_setting('session_replication_role') = 'replica');
        return null;
    end $$;
    create or replace trigger record_arrival after insert on {0} for each row execute function pghc.record_arrival();
    alter table {0} enable always trigger record_arrival"""


def trace(connection: Connection, table: str) -> None:
    """Record from now on when this primary inserts a row into ``table``."""
    connection.execute(sql.SQL(_RECORD).format(sql.Identifier(table)))


def writes(primaries: Mapping[str, Connection], table: str) -> list[Message]:
    """The recorded inserts into ``table`` in the order in which they were written. The label is the first column."""
    arrivals = """select content::text, content, ms, replicated from pghc.arrival
                  where relation = quote_ident(%s)::regclass"""
    seen: dict[str, dict[str, float]] = {}
    written: dict[str, tuple[str, dict[str, Any]]] = {}
    for region, connection in primaries.items():
        for text, row, ms, replicated in connection.execute(arrivals, [table]):
            seen.setdefault(text, {})[region] = ms
            if not replicated:
                written[text] = region, row
    messages = [Message(str(next(iter(row.values()))), origin, seen[text]) for text, (origin, row) in written.items()]
    return sorted(messages, key=lambda message: message.seen[message.origin])
