"""Reads what Postgres knows about the user's schema: its tables, its sequences and the SQL behind its names."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from psycopg.rows import namedtuple_row

from pghc.explore.model import sql_text
from pghc.explore.model.schema import Schema, SequencePosition, Table, TableRow
from pghc.explore.model.values import Column
from pghc.host.postgres_connections import BoundedConnection

_FIELD = re.compile(r'("(?:[^"]|"")*"|[^,]*),', re.DOTALL)
_TABLES = """
    select id, id::regclass::text as name, name as quoted, columns, is_logged, loosen, restore,
        cardinality(first_keys) as size,
        array(select array[nspname, relname]::text[] from pg_class c join pg_namespace n on n.oid = relnamespace
              where c.oid = any(id || array(select relid::oid from pg_partition_ancestors(id)))) as aliases,
        array(select attname::text from pg_index, pg_attribute
              where indexrelid = key and attrelid = id and attnum = any(indkey[:indnkeyatts - 1])) as key,
        array(select confrelid::regclass::text from pg_constraint where conrelid = id and contype = 'f') as parents,
        array(select attname::text from pg_constraint, pg_attribute
              where conrelid = id and contype = 'f' and attrelid = id and attnum = any(conkey)) as references,
        array(select to_jsonb(array(
                  select attname from pg_attribute where attrelid = id and (
                      attnum = any(indkey[:indnkeyatts - 1])
                      or (indexprs is not null or indpred is not null) and attnum in (
                          select refobjsubid from pg_depend
                          where classid = 'pg_class'::regclass and objid = indexrelid and refobjid = id)
                  ) order by attnum))
              from pg_index where indrelid = id and (indisunique or indisexclusion) order by indexrelid) as unique,
        array(select pg_get_constraintdef(oid) from pg_constraint where contype = 'c'
              and (conrelid = id or contypid in (select atttypid from pg_attribute where attrelid = id))) as checks,
        exists (select from pg_trigger where tgrelid = id and tgenabled in ('A', 'R') and tgname not like ' note%')
            or exists (select from pg_rewrite where ev_class = id and ev_enabled in ('A', 'R')) as acts_on_arrival,
        (select relreplident <> 'f' from pg_class where oid = id)
            and pg_get_replica_identity_index(id) is null as lacks_identity,
        id in (select indrelid from pg_index where indisexclusion and not indimmediate) as has_deferrable_exclusion,
        id in (select indrelid from pg_index where indisexclusion and indisunique) as has_temporal_key,
        id in (select confrelid from pg_constraint where conrelid <> confrelid) as is_referenced
    from _explore.tables where columns is not null"""
_ATTRIBUTES = """
    select id, attname, quote_ident(attname), format_type(atttypid, -1), attgenerated <> '', attidentity = 'a', attnum
    from _explore.tables join pg_attribute on attrelid = id
    where attnum > 0 and not attisdropped and attgenerated <> 'v'"""
#: Oldest first. No product searches an index on an expression.
_KEYS = """
    select indrelid, array_agg(attname::text order by position),
        array_agg(format('operator(%s.%s)', oprnamespace::regnamespace, oprname) order by position),
        pg_get_expr(indpred, indrelid), indexrelid is not distinct from pg_get_replica_identity_index(indrelid),
        not indimmediate, bool_or(attgenerated <> ''), indnatts > indnkeyatts
    from pg_index join _explore.tables on id = indrelid
        cross join unnest(indkey::int2[], indclass::oid[]) with ordinality _ (number, class, position)
        join pg_attribute on (attrelid, attnum) = (indrelid, number)
        join pg_opclass c on c.oid = class
        join pg_amop on (amopfamily, amoplefttype, amoprighttype) = (opcfamily, opcintype, opcintype)
        join pg_operator o on o.oid = amopopr
    where indisunique and not indisexclusion and indexprs is null and amopstrategy = 3  -- equality
    group by indexrelid, indrelid, pg_get_expr(indpred, indrelid), indimmediate, indnatts, indnkeyatts
    order by indexrelid"""
#: The bits of tgtype: 1 for each row, 2 before, 32 truncate.
_HOOKS = """
    select relation, kind, quote_ident(name), case fires when 'A' then 'always' else 'replica' end, per_row, is_before
    from (
        select tgrelid, 'trigger', tgname, tgenabled, tgtype & 1 > 0 and tgattr = '', tgtype & 2 > 0 from pg_trigger
        where tgname not in (' note', ' note truncate') and tgtype <> tgtype & (2 | 32)
        union all select ev_class, 'rule', rulename, ev_enabled, false, false from pg_rewrite
    ) _ (relation, kind, name, fires, per_row, is_before)
    where fires in ('A', 'R') and relation in (select id from _explore.tables)"""
_SEQUENCES = "select id, id::regclass::text, value, is_called, stride from _explore.sequences"
_UNFORCED_POLICIES = """
    select coalesce(relid, oid::regclass)::text, oid::regclass::text
    from pg_class left join pg_partition_tree(oid) on true where relrowsecurity and not relforcerowsecurity"""
#: A write goes from a table to its partitions. From a view it goes to the relation after the view's own FROM, unless
#: a trigger or a rule runs instead. Postgres prints that FROM after three spaces, and a subquery's further right.
_DESTINATIONS = r"""
    with recursive events (verb, bit, event) as (
        values ('inserts into', 4, '3'), ('deletes from', 8, '4'), ('updates', 16, '2')
    ), sources (id, source) as (
        select ev_class, refobjid
        from pg_rewrite r join pg_depend on (classid, objid) = ('pg_rewrite'::regclass, r.oid),
            substring(pg_get_viewdef(ev_class) from '\n   FROM (?:ONLY )?((?:"[^"]*"|[^\s";])+)') as name
        where ev_class >= 16384 and ev_type = '1' and refclassid = 'pg_class'::regclass
            and refobjid::regclass::text = name
    ), steps (verb, id, next) as (
        select verb, inhparent, inhrelid from events, pg_inherits join pg_class on oid = inhrelid where relispartition
        union select verb, id, source from events, sources
        where not exists (select from pg_trigger where tgrelid = id and tgtype & 64 > 0 and tgtype & bit > 0)
            and not exists (select from pg_rewrite where ev_class = id and is_instead and ev_type::text = event)
    ), paths (verb, id, destination) as (
        select verb, oid, oid from events, pg_class where oid >= 16384 and relkind in ('r', 'p', 'v')
        union select p.verb, p.id, next from paths p join steps s on (s.verb, s.id) = (p.verb, destination)
    )
    select verb, lower(relname), lower(nspname), destination::regclass::text
    from paths join pg_class c on c.oid = id join pg_namespace n on n.oid = relnamespace
    where destination in (select id from _explore.tables)"""
#: The user's objects have an oid from 16384 on.
_DEFINITIONS = """
    select lower(proname), false, coalesce(pg_get_function_sqlbody(oid), prosrc) from pg_proc
    where oid >= 16384 and pronamespace <> '_explore'::regnamespace
    union all
    select case relkind when 'r' then oid::regclass::text else lower(relname) end, relkind = 'r', text
    from pg_class join (
        select attrelid, coalesce(pg_get_expr(adbin, adrelid), typdefault) from pg_attribute
            join pg_type t on t.oid = atttypid left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
        union all select tgrelid, tgfoid::regproc::text from pg_trigger where tgname not like ' note%'
        union all select ev_class, pg_get_ruledef(oid) from pg_rewrite where ev_class >= 16384
        union all select inhparent, inhrelid::regclass::text from pg_inherits
    ) _ (id, text) on id = oid where oid >= 16384 and text is not null"""
_TRIGGERS = """
    select verb, tgrelid::regclass::text, string_agg(tgfoid::regproc::text, ';') from pg_trigger
    join (values ('inserts into', 4), ('deletes from', 8), ('updates', 16)) events (verb, bit) on tgtype & bit <> 0
    where not tgisinternal and tgname not like ' note%' group by 1, 2"""


class Attribute(NamedTuple):
    """A stored column. ``is_identity``: it is ``generated always as identity``."""

    quoted: str
    type: str
    is_generated: bool
    is_identity: bool
    number: int


class UniqueKey(NamedTuple):
    """A unique index on plain columns. ``is_identity``: it is the replica identity, usually the primary key."""

    columns: Sequence[str]
    operators: Sequence[str]
    condition: str | None  # of a partial index
    is_identity: bool
    is_deferrable: bool
    is_generated: bool  # pgoutput does not send one of its columns
    includes_more: bool  # it has an INCLUDE clause


class Hook(NamedTuple):
    """A trigger or a rule that is enabled for replicas. ``is_per_row``: a row trigger without a list of columns."""

    kind: str
    quoted: str
    enabled: str
    is_per_row: bool
    is_before: bool


class Relation(NamedTuple):
    """A table, with all that is needed to write it."""

    oid: int
    table: Table
    quoted: str  # its name with its schema
    record: Sequence[str | None]  # the fields of its records, with None for a virtual column
    attributes: Mapping[str, Attribute]
    keys: Sequence[UniqueKey]
    hooks: Sequence[Hook]
    size: int | None  # the number of its first rows, unless there are more than `MOST_ROWS`
    loosen: str  # DDL that lets any row in and out, and stops all triggers
    restore: str
    lacks_identity: bool
    has_deferrable_exclusion: bool
    has_temporal_key: bool
    is_referenced: bool

    @property
    def identity(self) -> UniqueKey | None:
        """The unique key by which replication identifies a row, or None."""
        return next((key for key in self.keys if key.is_identity), None)

    def row(self, image: str) -> TableRow:
        """Parse Postgres' text for a record of this table."""
        values: list[str | None] = []
        for text, name in zip(_FIELD.findall(image[1:-1] + ","), self.record, strict=True):
            if name is None:
                continue
            if text.startswith('"'):
                values.append(re.sub(r'(["\\])\1', r"\1", text[1:-1]))
            else:
                values.append(text or None)
        return TableRow(self.table, tuple(values))


class Catalog:
    """The user's tables and sequences, read from a database in which ``regions.sql`` has run.

    An oid means the same in all copies of that database.
    ``names``: of tables and sequences. ``strides``: for each sequence, the distance between two of its ranges.
    """

    def __init__(self, admin: BoundedConnection) -> None:
        with admin.cursor(row_factory=namedtuple_row) as cursor:
            facts: list[Any] = cursor.execute(_TABLES).fetchall()
        self.relations = {relation.oid: relation for relation in _relations(admin, facts)}
        self.by_name = {relation.table.name: relation for relation in self.relations.values()}
        self.names = {oid: relation.table.name for oid, relation in self.relations.items()}
        self.strides: dict[str, int] = {}
        sequences = {}
        for oid, name, value, is_called, stride in admin.execute(_SEQUENCES):
            sequences[name] = SequencePosition(name, value, is_called)
            self.names[oid], self.strides[name] = name, stride
        self.schema = Schema(
            tables={name: relation.table for name, relation in self.by_name.items()},
            aliases={table.name: table.aliases for table in facts},
            sequences=sequences,
            definitions=_definitions(admin),
            unforced_policies=dict(admin.execute(_UNFORCED_POLICIES).fetchall()),
            destinations=_destinations(admin),
        )

    @property
    def keyless(self) -> list[str]:
        """The replicated tables whose rows cannot be updated or deleted."""
        return sorted(name for name, table in self.by_name.items() if table.lacks_identity and table.table.is_logged)

    def names_of(self, oids: Iterable[int]) -> frozenset[str]:
        """The names of the user's tables and sequences among these oids."""
        return frozenset(self.names[oid] for oid in oids if oid in self.names)

    def column(self, oid: int, number: int) -> Column | None:
        """The column with this number in a table. None unless it is a stored column of one of the user's tables."""
        if oid not in self.relations:
            return None
        for name, attribute in self.relations[oid].attributes.items():
            if attribute.number == number:
                return Column(self.names[oid], name)
        return None


def _definitions(admin: BoundedConnection) -> sql_text.Definitions:
    """Read the SQL behind the names of functions, views and tables, including the tables' triggers."""
    definitions: dict[str, str] = {}
    for name, is_plain_table, sql in admin.execute(_DEFINITIONS):
        key = sql_text.on_write(name) if is_plain_table else name
        definitions[key] = f"{definitions.get(key, '')}\n;{sql}"
    for verb, table, functions in admin.execute(_TRIGGERS):
        definitions[sql_text.on_event(verb, table)] = functions
    return definitions


def _destinations(admin: BoundedConnection) -> dict[tuple[str, str], dict[str, set[str]]]:
    """Read which tables a write can reach, by its verb and its target's name, and then by schema."""
    destinations: dict[tuple[str, str], dict[str, set[str]]] = {}
    for verb, name, schema, table in admin.execute(_DESTINATIONS):
        destinations.setdefault((verb, name), {}).setdefault(schema, set()).add(table)
    return destinations


def _relations(admin: BoundedConnection, tables: Sequence[Any]) -> Iterator[Relation]:
    attributes, keys, hooks = (_by_table(admin, query) for query in (_ATTRIBUTES, _KEYS, _HOOKS))
    for facts in tables:
        table = Table(
            name=facts.name,
            columns=tuple(filter(None, facts.columns)),
            key=tuple(facts.key),
            parents=tuple(facts.parents),
            is_logged=facts.is_logged,
            checks=tuple(facts.checks),
            unique=tuple(map(tuple, facts.unique)),
            references=tuple(facts.references),
            acts_on_arrival=facts.acts_on_arrival,
        )
        yield Relation(
            oid=facts.id,
            table=table,
            quoted=facts.quoted,
            record=facts.columns,
            attributes={name: Attribute(*rest) for name, *rest in attributes[facts.id]},
            keys=list(map(UniqueKey._make, keys[facts.id])),
            hooks=list(map(Hook._make, hooks[facts.id])),
            size=facts.size,
            loosen=facts.loosen,
            restore=facts.restore,
            lacks_identity=facts.lacks_identity,
            has_deferrable_exclusion=facts.has_deferrable_exclusion,
            has_temporal_key=facts.has_temporal_key,
            is_referenced=facts.is_referenced,
        )


def _by_table(admin: BoundedConnection, query: str) -> dict[int, list[list[Any]]]:
    """Run the query, and group its rows by their first column, which is a table's oid."""
    rows: dict[int, list[list[Any]]] = defaultdict(list)
    for oid, *rest in admin.execute(query.encode()):
        rows[oid].append(rest)
    return rows
