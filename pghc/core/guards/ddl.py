"""Refuses a block that has changed the schema, because Postgres replicates no DDL.

The rule needs no list of statements. The block must see the same catalog as another session does, apart from temporary
and local tables, and from where a table is stored. This runs only if the block has written to the catalog at all.
"""

# ruff: noqa: S608 (the queries are joined from constants, numbers and the names of Postgres' catalogs)

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import NamedTuple

import psycopg

from ..connections import connected, query
from ..errors import NotCommitted, SetupError
from ..support.opening import Connection
from ..support.redaction import redacted
from .names import LOCAL_SCHEMA, family, is_named, names
from .primaries import Primaries
from .timers import heartbeat

#: A condition on pg_class. The catalogs have fixed oids below those that initdb gives out.
IS_CATALOG = "oid < 10000 and relkind = 'r'"

LARGE_OBJECTS = "pg_largeobject"

#: Below any sensible ``idle_timeout``.
HEARTBEAT_SECONDS = 0.05

#: The schemas that need not be equal in all regions.
_NOT_SHARED = f"^(pg_temp_|pg_toast|{LOCAL_SCHEMA}$)"

#: A `WrittenCatalog` for each. It leaves out statistics, and dependencies, which change only with another catalog.
_WRITTEN_CATALOGS = f"""
select relname::text, has_table_privilege('public', oid, 'select'), inserted + updated + deleted > 0,
       deleted > 0 or not counts
from pg_class, pg_stat_get_xact_tuples_inserted(oid) inserted, pg_stat_get_xact_tuples_updated(oid) updated,
     pg_stat_get_xact_tuples_deleted(oid) deleted, cast(current_setting('track_counts') as boolean) counts
where {IS_CATALOG} and (inserted + updated + deleted > 0 or not counts)
and relname not in ('pg_depend', 'pg_shdepend', 'pg_statistic', 'pg_statistic_ext_data')"""

#: The columns of pg_class that TRUNCATE, ANALYZE, VACUUM and REINDEX change.
_STORAGE = """{relfilenode, relpages, reltuples, relallvisible, relallfrozen, relfrozenxid, relminmxid,
               relhasindex, relhasrules, relhastriggers, relhassubclass, indcheckxmin}"""

#: The rows of one catalog that a transaction has written or removed, if its id is ``xid`` or a later one.
#: With its xmin, a row differs even if the block has changed it back, as after renaming a table and writing to it.
_RECENT = f"""select '{{catalog}}', tableoid, to_jsonb(t) - '{{{_STORAGE}}}'::text[]
        || jsonb_build_object('xmin', case when tableoid <> 'pg_class'::regclass then xmin::text end)
    from pg_catalog.{{catalog}} t
    where age(xmin) <= age('{{xid}}'::xid) or not xmax = 0 and age(xmax) <= age('{{xid}}'::xid)"""

#: A `CatalogRow` for each of these rows. An index or a sequence belongs to its table, and any other part to its
#: relation. An array type and a TOAST table come and go with another row, which is judged in their place.
_DESCRIBED = f"""
with recent (catalog, class, content) as materialized ({{recent}}),
parts as materialized (
    select *, nullif(case catalog
        when 'pg_class' then content ->> 'oid'
        when 'pg_description' then case (content ->> 'classoid')::oid when 'pg_class'::regclass
                                   then content ->> 'objoid' end
        else (select value from jsonb_each_text(content) where key in (
            'attrelid', 'conrelid', 'indrelid', 'adrelid', 'tgrelid', 'polrelid', 'ev_class', 'seqrelid', 'inhrelid',
            'partrelid', 'stxrelid', 'ftrelid', 'typrelid', 'prrelid', 'srrelid')) end::oid, 0) as part
    from recent where catalog <> 'pg_type' or content ->> 'typcategory' <> 'A' or content ->> 'typtype' <> 'b'),
owned as materialized (
    select *, coalesce(
        (select indrelid from pg_index where indexrelid = part),
        (select refobjid from pg_depend join pg_sequence on seqrelid = objid
         where classid = 'pg_class'::regclass and objid = part and refclassid = classid limit 1),
        part) as relation
    from parts)
select catalog || content::text,
    case when c.oid is not null then format('%s.%I', n.nspname, c.relname)
         when catalog = 'pg_enum' then 'type ' || (content ->> 'enumtypid')::oid::regtype
         when content ? 'oid' then (select type || ' ' || identity
                                    from pg_identify_object(class, (content ->> 'oid')::oid, 0))
         else 'the catalog ' || catalog end,
    {names(f"{family('relation')} || part")}
from owned left join pg_class c on c.oid = relation
left join pg_namespace n on n.oid = coalesce(c.relnamespace, (
    select value::oid from jsonb_each_text(content)
    where key like '%namespace' or catalog = 'pg_namespace' and key = 'oid'))
where coalesce(n.nspname, '') !~ '{_NOT_SHARED}'"""

#: The relations that the transaction has dropped, if it has also created one that is not temporary. Creating a relation
#: leaves a lock on its schema. If it is dropped again, the catalog has no trace, but its rows stop the subscriptions.
_DROPPED_AFTER_CREATING = f"""
with locks as (select * from pg_locks where pid = pg_backend_pid())
select distinct relation::bigint from locks
where locktype = 'relation' and not exists (select from pg_class where oid = relation) and exists (
    select from locks where classid = 'pg_namespace'::regclass and mode = 'AccessShareLock'
    and objid::regnamespace::text !~ '{_NOT_SHARED}')"""

#: Whether a materialized view has got a new file. Postgres fills and drops a table of its own for that.
#: A table with a new file is no such excuse, because TRUNCATE gives it one, too.
_REFRESHED = """select exists (select from pg_class
    where oid in (select relation from pg_locks where pid = pg_backend_pid() and mode = 'AccessExclusiveLock')
    and relkind = 'm' and relfilenode <> oid and age(xmin) <= 0)"""


class WrittenCatalog(NamedTuple):
    """A table of Postgres' catalog that the transaction may have written."""

    name: str
    is_public: bool  # any role may read it
    is_written: bool  # false only on a server that counts no rows
    has_deletes: bool


class CatalogRow(NamedTuple):
    """A row of the catalog, with the object that it describes."""

    content: str
    subject: str
    names: list[str]  # by which ``local`` may name the object


def check(primaries: Primaries, local: Collection[str]) -> None:
    """Raise `SetupError` if the transaction has changed anything in the catalog that is not temporary or local."""
    db = primaries.db
    catalogs = []
    for catalog in map(WrittenCatalog._make, query(db, _WRITTEN_CATALOGS).fetchall()):
        if catalog.name.startswith(LARGE_OBJECTS):
            if catalog.is_written and LARGE_OBJECTS not in local:
                what = f"{primaries.node_id}: the block wrote a large object, which the other regions would not get"
                remedy = f"Use a column of type bytea, or name {LARGE_OBJECTS} in the writer's `local`"
                raise SetupError(f"{what}. Nothing was committed. {remedy}.")
        elif catalog.is_public:
            catalogs.append(catalog)
        elif catalog.is_written:
            raise _refusal(primaries, f"changed the catalog {catalog.name}")
    if catalogs:
        _compare_with_another_session(primaries, catalogs, local)


def _compare_with_another_session(primaries: Primaries, catalogs: list[WrittenCatalog], local: Collection[str]) -> None:
    """Refuse each object that the transaction has created, altered or dropped, unless it is temporary or local."""
    [(xid,)] = query(primaries.db, "select xid(pg_current_xact_id())::text")
    recent = " union all ".join(_RECENT.format(catalog=catalog.name, xid=xid) for catalog in catalogs)
    statement = _DESCRIBED.replace("{recent}", recent)
    after = _read(primaries.db, statement, local)
    if not after and not any(catalog.has_deletes for catalog in catalogs):
        return  # new temporary tables need no second connection
    dropped = [oid for (oid,) in query(primaries.db, _DROPPED_AFTER_CREATING)]
    with _another_session(primaries) as outside:
        before = _read(outside, statement, local)
        existed = query(outside, "select from pg_class where oid = any (%s::oid[])", dropped).rowcount
    subjects = before | after
    if changed := [subjects[content] for content in before.keys() ^ after.keys()]:
        raise _refusal(primaries, f"changed the definition of {min(changed)}")
    if existed < len(dropped) and query(primaries.db, _REFRESHED).fetchone() != (True,):
        what = f"{primaries.node_id}: the block created and dropped a table that other regions lack, or rewrote one"
        remedy = "Use only temporary tables in such a block, and rewrite a local table outside the writer"
        raise SetupError(f"{what}. Nothing was committed. {remedy}.")


@contextmanager
def _another_session(primaries: Primaries) -> Iterator[Connection]:
    """A second connection to the writer's primary. It sees the catalog as it was before the block."""
    try:
        with (
            heartbeat(primaries.db, HEARTBEAT_SECONDS),  # the transaction must not count as idle meanwhile
            connected(primaries.connect, primaries.node_id, primaries.deadline) as outside,
        ):
            primaries.check_other(outside, primaries.node_id)
            yield outside
    except psycopg.OperationalError as error:
        what = f"{primaries.node_id}: a second connection failed, which checks DDL and TRUNCATE ({redacted(error)})"
        raise NotCommitted(f"{what}. Nothing was committed. Retry.") from error


def _read(db: Connection, statement: str, local: Collection[str]) -> dict[str, str]:
    """The subject of each row that does not belong to a local table."""
    cursor = query(db, f"set local jit = off; {statement}", prepare=False)  # a large catalog would have it compiled
    cursor.nextset()
    rows = map(CatalogRow._make, cursor)
    return {row.content: row.subject for row in rows if not is_named(row.names, local)}


def _refusal(primaries: Primaries, what: str) -> SetupError:
    return SetupError(
        f"{primaries.node_id}: the block {what}, and Postgres replicates no DDL. Nothing was committed. "
        f"Run it in all regions with {primaries.record.tools.migrate}. If it is a table of this region alone, name it "
        "in the writer's `local`."
    )
