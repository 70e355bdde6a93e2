"""Reads what a primary has in a user's own database, so that `Database.differences` can compare it."""

from collections.abc import Iterable
from typing import Any

import psycopg

from pghc.cluster.connections import Connection, value
from pghc.cluster.databases.schemas import DIGEST, USERS_RELATIONS

_OTHERS = f"""
    select 'the definition of the table ' || c.oid::regclass,
           (select string_agg(attname || ' ' || format_type(atttypid, atttypmod), ',' order by attname)
            from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped)
        from {USERS_RELATIONS} and relkind in ('r', 'p')
    union all select 'the sequence ' || c.oid::regclass, pg_sequence_last_value(c.oid)::text
        from {USERS_RELATIONS} and relkind = 'S'
    union all select 'large objects', string_agg(oid || md5(lo_get(oid)), '' order by oid)
        from pg_largeobject_metadata"""
_VIEWS = f"select c.oid::regclass::text from {USERS_RELATIONS} and relkind = 'm' and relispopulated"


def table_rows(connection: Connection) -> list[tuple[tuple[str, str], dict[str, Any]]]:
    """The rows of all tables and materialized views in one snapshot.

    The key of a row is its table and its text, which every type has.
    """
    tables = f"select c.oid::regclass::text from {USERS_RELATIONS} and relkind in ('r', 'm') and relispopulated"
    result = []
    with connection.transaction():
        connection.execute("set transaction isolation level repeatable read")
        for (table,) in connection.execute(tables.encode()).fetchall():
            cursor = connection.execute(f"select row(t.*)::text, t.* from only {table} t".encode())
            description = cursor.description or []
            columns = [column.name for column in description[1:]]  # the first is the row's text
            try:
                found = [(text, dict(zip(columns, values, strict=True))) for text, *values in cursor]
            except psycopg.DataError:  # Python has no such value, as for the date 'infinity'
                found = cursor.execute(f"select row(t.*)::text, to_jsonb(t.*) from only {table} t".encode()).fetchall()
            result += [((table, text), row) for text, row in found]
    return result


def other_differences(primaries: Iterable[Connection]) -> tuple[str, ...]:
    """The names of the objects that differ, apart from the rows of tables."""
    states = [_other_objects(connection) for connection in primaries]
    different = []
    for name in sorted(set().union(*states)):
        versions = {state.get(name, "absent") for state in states}
        if len(versions) > 1:
            different.append(name)
    return tuple(different)


def _other_objects(connection: Connection) -> dict[str, str | None]:
    """The state of table definitions, sequences, large objects and materialized views, as comparable texts."""
    state = dict(connection.execute(_OTHERS.encode()).fetchall())
    for (view,) in connection.execute(_VIEWS.encode()).fetchall():
        state[f"the materialized view {view}"] = value(connection, DIGEST.format(view))
    return state
