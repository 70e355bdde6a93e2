"""Makes roles, database, schema, slots and subscriptions on an empty primary, for both backends.

Connections are a superuser's, in autocommit. Every function is idempotent.
"""

import re
from collections.abc import Iterable
from importlib.resources import files
from typing import Any

import psycopg

from pghc.cluster import settings

Connection = psycopg.AsyncConnection[Any]

#: Whether the schema is that of version 0.8.0 or earlier, which holds no entry back.
IS_OLDER = """select to_regproc('pghc.release') is null and to_regclass('pghc.cursor') is not null and array(
    select attname::text from pg_attribute where attrelid = to_regclass('pghc.early') and attnum > 0 order by attnum
    ) = '{zk_id, position}'"""

#: The first schemas of this format moved the cursor after each row, with a function of their own.
_DEFER_ARRIVED = """do $$ begin
    if to_regproc('pghc.advance') is not null then
        drop function pghc.advance;
        drop trigger arrived on pghc.request;
        create constraint trigger arrived after insert on pghc.request deferrable initially deferred
            for each row execute function pghc.arrived();
        alter table pghc.request enable replica trigger arrived;
    end if;
end $$;"""


async def make(connection: Connection, statements: Iterable[str]) -> int:
    """Execute statements that create something. Returns how many did. Raises `psycopg.Error`."""
    made = 0
    for statement in statements:
        try:
            await connection.execute(statement.encode())
        except psycopg.errors.DuplicateObject, psycopg.errors.DuplicateDatabase:
            continue
        made += 1
    return made


async def make_database(connection: Connection, password: str, replicator_password: str) -> int:
    """Create the roles and the empty database. Returns how many of them were new.

    The statements contain verifiers, not passwords, as the server may log them.
    """
    pairs = (password, settings.APPLICATION), (replicator_password, settings.REPLICATOR)
    encrypt = connection.pgconn.encrypt_password
    verifiers = [encrypt(word.encode(), role.encode(), b"scram-sha-256").decode() for word, role in pairs]
    return await make(connection, [*settings.roles(*verifiers), *settings.database()])


async def make_schema(connection: Connection) -> None:
    cursor = await connection.execute("select to_regclass('public.chain') is null")
    if await cursor.fetchone() == (True,):
        async with connection.transaction():
            await connection.execute(schema().encode())
    cursor = await connection.execute(IS_OLDER)
    if await cursor.fetchone() == (True,):
        await connection.execute(upgrade().encode())


async def streams(connection: Connection, *, replicas_only: bool = False) -> int:
    """How many servers read this one's log now: its replicas, and the other regions' primaries."""
    query = """select count(*) from pg_stat_replication r join pg_replication_slots s on s.active_pid = r.pid
               where r.state = 'streaming'
               and (s.slot_type = 'physical' or (not %s and s.database = current_database()))"""
    cursor = await connection.execute(query, (replicas_only,))
    row = await cursor.fetchone()
    return int(row[0]) if row else 0


def schema() -> str:
    """The SQL that creates the lab's schema, from schema.sql."""
    return files("pghc.app.postgres").joinpath("schema.sql").read_text()


def upgrade() -> str:
    """The SQL that brings an older schema up to date, in one transaction. Its chain stays, and writers may run."""
    statements = re.findall(r"(?ms)^create function .*?\$\$;$|^(?:create|alter)[^;\n]* trigger release[^;]*;", schema())
    return f"""
        set local lock_timeout = '10s';
        lock table pghc.cursor in exclusive mode;
        alter table pghc.early add node_id text, add hash text;
        {"\n".join(statements).replace("create function", "create or replace function")}
        {_DEFER_ARRIVED}
        grant execute on function pg_replication_origin_session_is_setup to pghc;
        select pg_replication_origin_create('held') where pg_replication_origin_oid('held') is null"""
