"""Writes rows that another database has written. The emulation, the workbench and a start state all need that.

The user's triggers, rules and cascades have run there, so they must not run again. The connections here have
``session_replication_role = replica``, which stops most of them.
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import groupby
from typing import NamedTuple

from pghc.explore.model.schema import Change, tables_in
from pghc.explore.model.values import Value
from pghc.explore.postgres.catalog import Catalog, Hook, Relation, UniqueKey
from pghc.explore.postgres.pgoutput import RowChange
from pghc.host.postgres_connections import BoundedConnection

_APPLY_ALL = """
    select _explore.apply(value ->> 0, array(select jsonb_array_elements_text(value -> 1)))
    from jsonb_array_elements(%s::jsonb)"""


class Sql(NamedTuple):
    """A statement or a condition. ``$1`` in its text is the array of the values."""

    text: str
    values: Sequence[Value] = ()

    def run(self, admin: BoundedConnection) -> None:
        if self.text:
            admin.execute("select _explore.apply(%s, %s)", [self.text, list(self.values)])


def put(admin: BoundedConnection, catalog: Catalog, changes: Sequence[Change]) -> None:
    """Remove and add these rows, in one round trip."""
    statements = []
    for row, copies in changes:
        relation = catalog.by_name[row.table.name]
        statement = insert(relation, row.cells) if copies > 0 else delete(relation, _one_with(relation, row.cells))
        statements += [statement] * abs(copies)
    if statements:
        with _loosened(admin, [catalog.by_name[table] for table in tables_in(changes)]):
            admin.execute(_APPLY_ALL, [json.dumps(statements)])


def repeat(admin: BoundedConnection, catalog: Catalog, writes: Sequence[RowChange]) -> None:
    """Make these writes in their order, so that replication sends what it would have sent for them."""
    writes = [write for write in writes if write.relation in catalog.relations]
    with _loosened(admin, [catalog.relations[oid] for oid in {write.relation for write in writes}]):
        for kind, group in groupby(writes, lambda write: write.kind):
            if kind == "truncate":
                truncate([catalog.relations[write.relation] for write in group]).run(admin)
                continue
            for write in group:
                _repetition(catalog.relations[write.relation], write).run(admin)


def select(relation: Relation, key: UniqueKey, row: Mapping[str, Value]) -> Sql:
    """Finds the rows that have the same key as ``row``."""
    conditions = [key.condition] if key.condition else []
    for (column, parameter), operator in zip(_parameters(relation, key.columns).items(), key.operators, strict=True):
        conditions.append(f"{column} {operator} {parameter}")
    text = f"select ctid, row(local.*)::text from only {relation.quoted} local where {' and '.join(conditions)}"
    return Sql(text, [row[name] for name in key.columns])


def insert(relation: Relation, row: Mapping[str, Value]) -> Sql:
    row = {name: value for name, value in row.items() if not relation.attributes[name].is_generated}
    if not row:
        return Sql(f"insert into {relation.quoted} default values")
    parameters = _parameters(relation, row)
    columns, values = ", ".join(parameters), ", ".join(parameters.values())
    return Sql(f"insert into {relation.quoted} ({columns}) overriding system value values ({values})", [*row.values()])


def update(relation: Relation, where: Sql, row: Mapping[str, Value]) -> Sql:
    parameters = _parameters(relation, row, after=len(where.values))
    for attribute in relation.attributes.values():
        if not attribute.is_generated and not attribute.is_identity:
            parameters.setdefault(attribute.quoted, attribute.quoted)  # a large value that is not sent
    assignments = ", ".join(f"{column} = {parameter}" for column, parameter in parameters.items())
    text = f"update only {relation.quoted} set {assignments} where {where.text}"
    if relation.lacks_identity:  # SQL refuses to update such a table while it is published
        alter = f"alter table only {relation.quoted} replica identity"
        text = f"{alter} full; {text}; {alter} nothing"
    return Sql(text, [*where.values, *row.values()])


def delete(relation: Relation, where: Sql) -> Sql:
    return Sql(f"delete from only {relation.quoted} where {where.text}", where.values)


def truncate(relations: Sequence[Relation]) -> Sql:
    """The statement that empties these tables, with CASCADE.

    The other database has also truncated the tables that refer to these.
    """
    tables = ", ".join(f"only {relation.quoted}" for relation in relations)
    return Sql(f"truncate {tables} cascade")


def at(ctid: str) -> Sql:
    """The condition for the row with this ctid."""
    return Sql("ctid = $1[1]::tid", [ctid])


def disable(relation: Relation, hook: Hook) -> Sql:
    return Sql(f"alter table only {relation.quoted} disable {hook.kind} {hook.quoted}")


def enable(relation: Relation, hook: Hook) -> Sql:
    return Sql(f"alter table only {relation.quoted} enable {hook.enabled} {hook.kind} {hook.quoted}")


def _repetition(relation: Relation, write: RowChange) -> Sql:
    """The statement that repeats another database's insert, update or delete of one row."""
    if write.kind == "insert":
        return insert(relation, write.new)
    if write.kind == "delete":
        return delete(relation, _one_with(relation, write.old))
    settable = {name: value for name, value in write.new.items() if not relation.attributes[name].is_identity}
    return update(relation, _one_with(relation, write.old), settable)


def _one_with(relation: Relation, row: Mapping[str, Value]) -> Sql:
    """The condition that finds one row with these values.

    Some types have no equality, and a table without a key may hold equal rows.
    """
    conditions = []
    for name, (column, parameter) in zip(row, _parameters(relation, row).items(), strict=True):
        if name in relation.table.key:  # lets Postgres use the index
            conditions.append(f"{column} = {parameter}")
        else:
            conditions.append(f"{column}::text is not distinct from {parameter}::text")
    query = f"select ctid from only {relation.quoted} where {' and '.join(conditions)} limit 1"
    return Sql(f"ctid = ({query})", [*row.values()])


def _parameters(relation: Relation, names: Iterable[str], after: int = 0) -> dict[str, str]:
    """The typed placeholder for each column's value, by the column's quoted name."""
    attributes = [relation.attributes[name] for name in names]
    return {column.quoted: f"$1[{position}]::{column.type}" for position, column in enumerate(attributes, after + 1)}


@contextmanager
def _loosened(admin: BoundedConnection, relations: Sequence[Relation]) -> Iterator[None]:
    """Let any row in and out of these tables, and stop their triggers, until the block ends."""
    Sql("".join(relation.loosen for relation in relations)).run(admin)
    yield
    Sql("".join(relation.restore for relation in relations)).run(admin)
