"""The tables of one case in a real product's regions: their rows, and the SQL that puts the first rows back."""

# ruff: noqa: S608 (the names come from Postgres' catalog, quoted)

from collections import Counter
from typing import NamedTuple

from psycopg import sql

from pghc.explore.model.schema import State, Table, TableRow, net
from pghc.host.postgres_connections import BoundedConnection

_TABLES = """
    select c.oid::regclass::text, relpersistence = 'p', pg_get_replica_identity_index(c.oid) is not null,
        array_agg(quote_ident(attname) order by attnum) filter (where attgenerated <> 'v'),
        string_agg(quote_ident(attname), ', ' order by attnum) filter (where attgenerated = '')
    from pg_class c join pg_attribute on attrelid = c.oid and attnum > 0 and not attisdropped
    where relkind = 'r' and relnamespace = %s::regnamespace group by c.oid order by c.oid"""
_SEQUENCES = """
    select format('select setval(%%L, %%s, %%L);', format('%%I.%%I', schemaname, sequencename),
        coalesce(last_value, start_value), last_value is not null)
    from pg_sequences where schemaname = %s"""
_TRIGGERS = """
    select format('alter table %%s disable trigger %%I;', tgrelid::regclass, tgname),
        format('alter table %%s enable %%s trigger %%I;', tgrelid::regclass,
            case tgenabled when 'A' then 'always' else 'replica' end, tgname)
    from pg_trigger join pg_class c on c.oid = tgrelid
    where tgenabled in ('A', 'R') and not tgisinternal and relnamespace = %s::regnamespace"""


class Relation(NamedTuple):
    name: str
    is_logged: bool
    has_key: bool
    columns: list[str]
    writable: str


class Tables:
    """The tables of a namespace. The present rows of ``db`` become the first rows of every region."""

    def __init__(self, db: BoundedConnection, namespace: str) -> None:
        self.relations = [Relation(*fields) for fields in db.execute(_TABLES, [namespace])]
        self.undo = self._undo(db, namespace).encode()
        self._first = self._rows(db)

    def state(self, db: BoundedConnection) -> State:
        rows = self._rows(db)
        rows.subtract(self._first)
        return net(rows.items())

    def _rows(self, db: BoundedConnection) -> Counter[TableRow]:
        rows: Counter[TableRow] = Counter()
        for relation in self.relations:
            table = Table(relation.name, tuple(relation.columns))
            # Unlike a cast, concat() writes a value as a record does
            texts = [f"case when {name} is distinct from null then concat({name}) end" for name in relation.columns]
            for values in db.execute(f"select {', '.join(texts)} from only {relation.name}".encode()):
                rows[TableRow(table, values)] += 1
        return rows

    def _undo(self, db: BoundedConnection, namespace: str) -> str:
        statements = []
        for name, _, has_key, _, writable in self.relations:
            ((rows,),) = db.execute(f"select array(select row(t.*)::{name} from only {name} t)::text".encode())
            source = f"unnest({sql.quote(rows)}::{name}[])"
            statements.append(f"delete from only {name};" if has_key else f"truncate only {name};")
            statements.append(
                f"insert into {name} ({writable}) overriding system value select {writable} from {source};"
            )
        for (setval,) in db.execute(_SEQUENCES, [namespace]):
            statements.append(setval)
        for disable, enable in db.execute(_TRIGGERS, [namespace]):
            statements = [disable, *statements, enable]
        return "\n".join(statements)
