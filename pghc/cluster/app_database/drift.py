"""Finds what a user has changed by hand in the lab's database on a primary. `failover.drift_repair` undoes it.

Only the lab's own tables, functions, publication, subscriptions and slots are compared. The user's other objects are
not looked at.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

import psycopg

from pghc.app.postgres.reader import Reader
from pghc.cluster.app_database.mesh import subscriber, subscription
from pghc.cluster.replication_sql import SUBSCRIPTIONS
from pghc.host.concurrency import in_parallel_to_end
from pghc.topology import View

Connection = psycopg.Connection[Any]

REMEDY = "The first cell of a lesson or `pghc run` restores the lab's tables, with an empty chain."

#: Each table's columns as in ``schema.sql``. The first one is the primary key.
TABLES = {
    "public.chain": ("zk_id bigint not null", "node_id text not null", "hash text not null"),
    "pghc.request": (
        "request_id uuid not null",
        "zk_id bigint not null",
        "position bigint not null",
        "seen timestamp with time zone not null default clock_timestamp()",
    ),
    "pghc.early": ("zk_id bigint not null", "position bigint not null", "node_id text", "hash text"),
    "pghc.cursor": (
        "single boolean not null default true",
        "position bigint not null",
        "zk_id bigint not null",
        "hash text not null",
        "chain bigint not null",
        "began pg_lsn",
    ),
    "pghc.term": ("single boolean not null default true", "epoch bigint not null"),
}
FUNCTIONS = ("move", "locked_top", "insert", "apply", "replicated", "begin", "anomalies")
TRIGGER_FUNCTIONS = ("guard_chain", "guard_request", "arrived", "release")
_RIGHTS = {
    "public.chain": ("select", "insert"),
    "pghc.request": ("select", "insert"),
    "pghc.early": ("select", "insert", "delete"),
    "pghc.cursor": ("select", "update"),
}


def _expected_columns() -> Iterator[str]:
    for table, columns in TABLES.items():
        for number, column in enumerate(columns, 1):
            yield f"column {number} of {table} ({column})"


def _expected_rights() -> Iterator[str]:
    for table, rights in _RIGHTS.items():
        for right in rights:
            yield f"the right to {right} on {table}"


_EXPECTED = (
    *(f"table {table}" for table in TABLES),
    *_expected_columns(),
    *(f"a primary key on {table} ({columns[0].split()[0]})" for table, columns in TABLES.items()),
    *(f"a check on public.chain ({column})" for column in ("zk_id", "node_id")),
    *(f"a check on {table} (single)" for table in ("pghc.cursor", "pghc.term")),
    *(f"replica trigger {each}" for each in ("guard on public.chain", "guard on pghc.request")),
    "replica trigger arrived on pghc.request",
    "always trigger release on pghc.early",
    *(f"function pghc.{name}" for name in (*FUNCTIONS, *TRIGGER_FUNCTIONS)),
    *_expected_rights(),
    "the right to use schema pghc",
    "publication pghc of inserts",
    "public.chain (zk_id, node_id, hash) in publication pghc",
    "pghc.request (request_id, zk_id, position) in publication pghc",
    "replication origin log",
    "replication origin held",
)

#: One line for each thing that there is, worded as in `_EXPECTED`. Every role may read these catalogs.
_FACTS = """
with t as (
    select c.*, n.nspname || '.' || c.relname as name from pg_class c join pg_namespace n on n.oid = c.relnamespace
    where c.relname = any(%(names)s::name[]) and n.nspname || '.' || c.relname = any(%(tables)s)
), f as (
    select p.oid, p.proname, p.prosrc, p.xmin::text as made from pg_proc p
    where p.proname = any(%(functions)s::name[]) and p.pronamespace = to_regnamespace('pghc')
)
select case when relkind <> 'r' then 'a substitute for ' when relpersistence <> 'p' then 'unlogged ' else '' end
       || 'table ' || name || case when relrowsecurity then ' with row security' else '' end from t
union all
select format('column %%s of %%s (%%s)', attnum, name, concat_ws(' ', attname, format_type(atttypid, atttypmod),
              case when attnotnull then 'not null' end, 'default ' || pg_get_expr(adbin, adrelid)))
from t join pg_attribute on attrelid = t.oid left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
where attnum > 0 and not attisdropped
union all
select format('%%s on %%s (%%s)',
              case contype when 'p' then 'a primary key' when 'c' then 'a check' else 'constraint ' || conname end,
              name, (select string_agg(attname, ', ') from pg_attribute
                     where attrelid = t.oid and attnum = any(conkey)))
from t join pg_constraint on conrelid = t.oid where contype not in ('n', 't')
union all
select format('foreign key %%s to %%s', conname, name) from t join pg_constraint on confrelid = t.oid
union all
select format('unique index %%s', indexrelid::regclass) from t join pg_index on indrelid = t.oid
where indisunique and not indisprimary
union all
select format('%%strigger %%s on %%s',
              case tgenabled when 'R' then 'replica ' when 'A' then 'always ' when 'D' then 'disabled ' end,
              tgname, name)
from t join pg_trigger on tgrelid = t.oid where not tgisinternal
union all
select format('rule %%s on %%s', rulename, name) from t join pg_rewrite on ev_class = t.oid
union all
select 'function pghc.' || proname from f
union all  -- one transaction has made all of them
select 'its own version of function pghc.' || proname from f
where made <> (select mode() within group (order by made) from f)
union all
select 'revoked the right to execute pghc.' || proname from f
where proname <> 'begin' and not has_function_privilege('pghc', f.oid, 'execute')
union all
select format('the right to %%s on %%s', r, name) from t, unnest('{select,insert,update,delete}'::text[]) r
where has_table_privilege('pghc', t.oid, r)
union all
select 'the right to use schema pghc' where has_schema_privilege('pghc', to_regnamespace('pghc'), 'usage')
union all
select 'publication pghc of ' || concat_ws(', ', case when pubinsert then 'inserts' end,
    case when pubupdate then 'updates' end, case when pubdelete then 'deletes' end,
    case when pubtruncate then 'truncations' end) from pg_publication where pubname = 'pghc'
union all
select format('%%s (%%s)%%s in publication pghc', name, array_to_string(attnames, ', '), ' where ' || rowfilter)
from t join pg_publication_tables on name = schemaname || '.' || tablename where pubname = 'pghc'
union all
select 'replication origin ' || roname from pg_replication_origin where roname in ('log', 'held')
"""

_SOUND_SUBSCRIPTIONS = f"""
select subname from pg_subscription s
where oid in (select oid from {SUBSCRIPTIONS} own)
  and subpublications = '{{pghc}}' and suborigin = 'none' and subslotname is not null and subconninfo like 'service=%'
  and (select count(*) from pg_subscription_rel where srsubid = s.oid
       and srrelid in (to_regclass('public.chain'), to_regclass('pghc.request'))) = 2
"""
_SLOTS = "select slot_name from pg_replication_slots where slot_type = 'logical' and database = current_database()"


@dataclass(frozen=True)
class Changes:
    """How one primary differs from a new one. False if it does not.

    ``schema``: each difference in words. ``subscriptions``: the missing or changed ones, by name.
    ``slots``: the regions that have no slot here.
    """

    node: str
    schema: list[str] = field(default_factory=list)
    subscriptions: list[str] = field(default_factory=list)
    slots: list[str] = field(default_factory=list)

    def __bool__(self) -> bool:
        return bool(self.schema or self.subscriptions or self.slots)

    def __str__(self) -> str:
        subscriptions = [f"lacks a working subscription {name}" for name in self.subscriptions]
        slots = [f"lacks a slot for {name}" for name in self.slots]
        return f"{self.node} {summary(self.schema or [*subscriptions, *slots])}"


def summary(differences: Sequence[str]) -> str:
    """The first difference, which is the coarsest, and the number of the others."""
    return differences[0] + (f" (and {len(differences) - 1} more)" if differences[1:] else "")


def find(views: Sequence[View]) -> list[Changes]:
    """The changes on each view's primary. Raises `Unavailable`."""
    return in_parallel_to_end(_find, views)


def _find(view: View) -> Changes:
    """Connect to the region's primary, and return the changes that were made there by hand."""
    with (
        Reader(view, view.primary(), admin=True, timeout=20, connections=1) as primary,
        primary.connection("look at its schema") as connection,
    ):
        return on_primary(view, connection)


def on_primary(view: View, connection: Connection) -> Changes:
    """The changes on the view's primary, to which ``connection`` leads a superuser."""
    sound = {name for (name,) in connection.execute(_SOUND_SUBSCRIPTIONS)}
    readers = {subscriber(name) for (name,) in connection.execute(_SLOTS)}
    others = [name for name in view.topology.names if name != view.region]
    return Changes(
        view.primary(),
        in_schema(connection) or _missing_rows(connection),
        [name for name in map(subscription, others) if name not in sound],
        [name for name in others if name not in readers],
    )


def in_schema(connection: Connection) -> list[str]:
    """Each difference from ``schema.sql``, such as "has column 4 of public.chain (remark text)"."""
    names = [table.partition(".")[2] for table in TABLES]
    asked = {"names": names, "tables": [*TABLES], "functions": [*FUNCTIONS, *TRIGGER_FUNCTIONS]}
    found, expected = Counter(fact for (fact,) in connection.execute(_FACTS, asked)), Counter(_EXPECTED)
    added = [fact for fact in found - expected if not fact.startswith("the right")]  # a further right does no harm
    differences = [*(f"has {fact}" for fact in added), *(f"lacks {fact}" for fact in expected - found)]
    return sorted(differences, key=lambda each: "in publication" in each)  # which often follows from another change


def _missing_rows(connection: Connection) -> list[str]:
    """A message for each of pghc.cursor and pghc.term that has lost its row."""
    query = """select 'pghc.cursor' where not exists (select from pghc.cursor)
               union all select 'pghc.term' where not exists (select from pghc.term)"""
    return [f"lacks the row of {table}" for (table,) in connection.execute(query)]
