"""What the writers and the operator's procedures know about subscriptions, such as the tables that all receive.

``change_schema()`` reaches every primary, but not ZooKeeper. So it notes those tables in a comment on each primary.
"""

# ruff: noqa: S608 (the queries are joined from constants)

import json
from collections.abc import Mapping
from typing import Any, NamedTuple

import psycopg
from psycopg import sql
from psycopg.rows import TupleRow, tuple_row

Connection = psycopg.Connection[Any]

#: The subscriptions to the chain. There is one for each other primary.
LINKS = "select srsubid, xmin as since from pg_subscription_rel where srrelid = 'public.chain'::regclass"

#: Whether the publication ``p`` has the chain. One that is FOR ALL TABLES lists only the tables after its EXCEPT.
HAS_CHAIN = """(
    puballtables <> ('public.chain'::regclass in (select prrelid from pg_publication_rel where prpubid = p.oid))
    or 'public'::regnamespace in (select pnnspid from pg_publication_namespace where pnpubid = p.oid))"""

#: A publication counts if this primary subscribes to its name in other regions, or failing that, if it has the chain.
PUBLICATIONS = f"""publications as materialized (
    select * from pg_publication p order by case
        when pubname = any (array(select unnest(subpublications) from pg_subscription join links on srsubid = oid))
            then 1
        when {HAS_CHAIN} then 2
        end
    fetch first row with ties)"""

#: The version of the table ``c``. It changes with its name, and when a subscription gains or loses it.
VERSION = """left(encode(sha256(textsend(concat(c.oid, c.relnamespace, c.relname, array(
    select xmin::text from pg_subscription_rel where srrelid = c.oid order by srsubid)))), 'hex'), 12)"""

#: A `ReceivedTable` for each table that all subscriptions to the chain apply.
RECEIVED = f"""with links as ({LINKS})
    select array[nspname::text, relname::text], {VERSION}, is_original
    from (select srrelid, bool_and(r.xmin = since) from pg_subscription_rel r join links using (srsubid)
          where srsubstate in ('r', 's') group by srrelid having count(*) = (select count(*) from links)
         ) received (relation, is_original)
    join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace"""

_NOTE = "pghc confirmed "


class ReceivedTable(NamedTuple):
    """A table in all subscriptions of one primary."""

    name: tuple[str, str]
    version: str
    is_original: bool  # each subscription got it together with the chain


class Note(NamedTuple):
    """What a tool that reaches all primaries has left in the comment on ``chain.node_id``."""

    tool: str = "change_schema()"  # the remedies name it
    node_ids: tuple[str, ...] = ()
    versions: tuple[str, ...] = ()  # of this primary's tables that all others have subscribed to


def count_other_regions(db: Connection) -> int:
    return len(_run(db, LINKS))


def is_named_like_subscription(reader: str | None, slot: str) -> bool:
    """Whether the ``application_name`` of a slot's reader is a subscription's. An ordinary role sees no more of it.

    Postgres names a slot after its subscription. Where PGHC does not, it names the subscription like ``from_eu_west``.
    """
    return reader is not None and (reader == slot or "from" in reader.split("_"))


def read_note(db: Connection) -> Note:
    [(comment,)] = _run(db, "select coalesce(col_description('public.chain'::regclass, 2), '')")
    return Note(**json.loads(comment.removeprefix(_NOTE))) if comment.startswith(_NOTE) else Note()


def leave_notes(primaries: Mapping[str, Connection], tool: str | None = None) -> None:
    """Note on each primary which tables all have subscribed to, unless a primary is left out. It needs autocommit.

    No two connections may lead to one primary. ``tool`` names the function with which the user migrates them.
    """
    if any(count_other_regions(db) >= len(primaries) for db in primaries.values()):
        return
    received = {node_id: received_tables(db) for node_id, db in primaries.items()}
    everywhere = set.intersection(*({table.name for table in tables} for tables in received.values()))
    for node_id, db in primaries.items():
        versions = tuple(table.version for table in received[node_id] if table.name in everywhere)
        note = Note(tool or read_note(db).tool, tuple(primaries), versions)
        comment = _NOTE + json.dumps(note._asdict())
        _run(db, sql.as_string(t"comment on column public.chain.node_id is {comment}", db))


def received_tables(db: Connection) -> list[ReceivedTable]:
    return [ReceivedTable(tuple(name), version, is_original) for name, version, is_original in _run(db, RECEIVED)]


def _run(db: Connection, statement: str) -> list[TupleRow]:
    cursor = psycopg.Cursor(db, row_factory=tuple_row).execute(statement.encode(), prepare=False)
    return cursor.fetchall() if cursor.description else []
