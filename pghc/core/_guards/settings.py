"""Reads what ``connect`` has set in a session, so that it can be set again after each block.

Postgres lists no custom setting, such as ``app.tenant``, and tells its value only by name. The names come from the
database's policies, defaults and functions, and from the statements that psycopg has counted on this connection.
psycopg has no public name for those, so `names_in_earlier_statements` reads a private attribute, if it exists.
"""

import re
from collections.abc import Collection
from contextlib import suppress

from psycopg import sql

from ..connections import Connection, query

#: In the order in which they can be set again. The role comes last, because it may lack the right to set the others.
SETTINGS = r"""
with custom (name) as (
    select (regexp_matches(prosrc, 'current_setting\s*\(\s*''([\w$]+\.[\w$.]+)''', 'gi'))[1]
    from pg_proc where oid >= 16384  -- lower ones are Postgres' own
    union select unnest(%s::text[])),
names (name, step) as (
    select name, 1 from pg_settings where source = 'session'
        and name not in ('transaction_isolation', 'transaction_read_only', 'transaction_deferrable')
    union select name, 1 from custom where 'NO_SHOW_ALL' = any (pg_settings_get_flags(name))
    union select 'session_authorization', 2
    union select 'role', 3 where current_setting('role') <> 'none')
select name, current_setting(name) from names order by step"""

#: The stored expressions that call current_setting(). pg_get_expr() would give their SQL, but it locks their tables.
EXPRESSIONS = """
select tree from (
    select prosqlbody::text from pg_proc where oid >= 16384
    union all select concat(polqual, polwithcheck) from pg_policy
    union all select adbin::text from pg_attrdef) stored (tree)
where tree ~ format(':funcid (%s|%s) ', 'current_setting(text)'::regprocedure::oid,
                                        'current_setting(text, boolean)'::regprocedure::oid)"""
#: Such an expression lists the bytes of each constant. The first four of a string hold its length.
CONSTANT = re.compile(r":constvalue \d+ \[(?: -?\d+){4}([-\d ]+)\]")
CUSTOM_NAME = re.compile(r"[\w$]+\.[\w$.]+")


def _names_in_expressions(db: Connection) -> set[str]:
    names = set()
    for (tree,) in query(db, EXPRESSIONS, prepare=False):
        for numbers in CONSTANT.findall(tree):
            constant = bytes(int(number) % 256 for number in numbers.split()).decode(db.info.encoding, "replace")
            if CUSTOM_NAME.fullmatch(constant):
                names.add(constant)
    return names


def names_in_earlier_statements(db: Connection) -> set[str]:
    """Each name with a dot in the statements that ``connect`` has run."""
    names = set()
    with suppress(AttributeError):
        for statement, _ in [*db._prepared._counts, *db._prepared._names]:
            names.update(CUSTOM_NAME.findall(statement.decode(db.info.encoding).replace('"', "")))
    return names


def statements_to_restore(db: Connection, custom_names: Collection[str]) -> str:
    """SQL that gives the session the settings and the role that it has now."""
    calls = []
    for name, value in query(db, SETTINGS, [*custom_names, *_names_in_expressions(db)], prepare=False):
        calls.append(sql.SQL("pg_catalog.set_config({}, {}, false)").format(name, value).as_string(db))
    return f"reset session authorization; set role none; reset all; select {', '.join(calls)}"
