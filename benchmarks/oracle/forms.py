"""The same operation of the model as SQL, as a function and as an application, with its numbers in many disguises."""

import hashlib
import json
import os
import secrets
import time
import uuid
from collections.abc import Callable
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any, NamedTuple

import pandas as pd
import psycopg

from benchmarks.oracle.model import Operation

SCHEMA = """
    create table account (id int primary key, a int, b int); insert into account values (1, 3, 0), (2, 3, 0);
    create table item (id int primary key, a int); insert into item values (1, 0);
    create table entry (id uuid primary key default gen_random_uuid(), a text);
    create function undone(query text, out x int) language plpgsql as
        $$ begin execute query into x; raise 'undo'; exception when raise_exception then null; end $$"""


class InSql(NamedTuple):
    """How the number ``{}`` is stored in the table entry, and how the query ``{}`` is read."""

    stored: str = "{}"
    read: str = "({})"

    def body(self, operation: Operation) -> str:
        write = _write(operation, f"({operation.factor} * x + {operation.offset})", self.stored.format)
        goes_ahead = f"x >= {operation.low} and x < {operation.high}"
        return f"""with seen as materialized (select {self.read.format(_query(operation))} as x),
                        ahead as (select x from seen where {goes_ahead}), written as ({write})
                   select {"x" if operation.tells else goes_ahead} from seen"""


class InPython(NamedTuple):
    """How a number is stored in the table entry, and how it is answered. ``connects``: it is an application."""

    stored: Callable[[int], object] = int
    answered: Callable[[int], object] = int
    rolls_back_its_read: bool = False
    connects: bool = False

    def body(self, operation: Operation) -> Callable[..., object]:
        def transaction(db: psycopg.Connection[Any]) -> object:
            with db.transaction(force_rollback=True) if self.rolls_back_its_read else nullcontext():
                ((x,),) = db.execute(_query(operation))
            if goes_ahead := operation.low <= x < operation.high:
                value = operation.factor * x + operation.offset
                write = _write(operation, str(value), lambda _: f"'{self.stored(value)}'")
                db.execute(f"with ahead as (select) {write}")
            return self.answered(x if operation.tells else int(goes_ahead))

        def application() -> object:
            with psycopg.connect(os.environ["DATABASE_URL"]) as db:
                return transaction(db)

        return application if self.connects else transaction


def _query(operation: Operation) -> str:
    if operation.source is None:
        return "select 0"
    table, key, column = operation.source
    return (
        f"select coalesce(min({column}), -1) from {table} where id = {key}" if key else f"select count(*) from {table}"
    )


def _write(operation: Operation, value: str, stored: Callable[[str], str]) -> str:
    """It writes if ``ahead`` has a row."""
    table, key, column = operation.target
    if table == "entry":
        return f"insert into entry (a) select {stored(value)} from ahead"
    if operation.verb == "insert":
        return f"insert into item select {key}, {value} from ahead on conflict do nothing"
    if operation.verb == "update":
        return f"update {table} set {column} = {value} from ahead where id = {key}"
    return f"delete from item using ahead where id = {key}"


def _salted(number: int) -> str:
    salt = secrets.token_hex(8)
    return f"{salt}${hashlib.sha256(f'{salt}{number}'.encode()).hexdigest()}"


def _in_seconds(step: float) -> Callable[[int], datetime]:
    return lambda number: datetime.now(UTC) + timedelta(seconds=step * number)


#: These hide nothing, so every finding must be the true one.
PLAIN: dict[str, InSql | InPython] = {
    "sql": InSql(),
    "sql-now": InSql("now() + {} * interval '1 second'"),
    "function": InPython(),
    "frame": InPython(answered=lambda x: pd.DataFrame({"x": [x]})),
    "object": InPython(answered=lambda x: SimpleNamespace(x=x, id=uuid.uuid4(), at=datetime.now(UTC))),
    "application": InPython(connects=True),
}
FORMS: dict[str, InSql | InPython] = PLAIN | {
    "sql-hash": InSql("md5(random()::text || {})"),
    "sql-clock": InSql("clock_timestamp() + {} * interval '1 second'"),
    "sql-exception": InSql("md5(random()::text || {})", "undone('{}')"),
    "json": InPython(lambda number: json.dumps({"n": number, "trace": secrets.token_hex()}), lambda x: {"x": x}),
    "later": InPython(_in_seconds(5), _in_seconds(5)),
    "earlier": InPython(_in_seconds(-0.5)),
    "epoch": InPython(lambda number: int(time.time()) + 3600 + 2 * number),
    "hash": InPython(_salted, _salted),
    "savepoint": InPython(_salted, rolls_back_its_read=True),
    "reference": InPython(lambda number: f"INV{number + 100}{secrets.token_hex(8)}"),
    "hashed-uuid": InPython(lambda number: uuid.uuid5(uuid.uuid4(), str(number))),
    "short-code": InPython(lambda number: f"{number}-{secrets.token_hex(3)}"),
    "closure": InPython(answered=lambda x: [lambda: x]),
    "application-hash": InPython(_salted, _in_seconds(5), rolls_back_its_read=True, connects=True),
}
