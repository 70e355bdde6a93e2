"""Refuses a block that has drawn a number which another region could draw, too. Postgres replicates no sequence."""

# ruff: noqa: S608 (the queries are joined from constants and numbers)

import json
from collections.abc import Collection

from psycopg.errors import ObjectNotInPrerequisiteState

from ..connections import query
from ..errors import SetupError
from ..support.opening import Connection
from ..support.record import SEQUENCE_VERSION
from .names import LOCAL_SCHEMA, family, is_named, names
from .primaries import Primaries

#: The oid, version and last value of each sequence that the transaction has used, and whether the role may see that
#: value, as JSON. It needs no such right for an identity column. nextval() and setval() leave this lock, even if their
#: savepoint is rolled back.
DRAWN = f"""(select coalesce(json_agg(json_build_array(
        seqrelid::text, {SEQUENCE_VERSION}, case when is_visible then pg_sequence_last_value(seqrelid) end, is_visible
    )), '[]')::text
    from pg_sequence, has_sequence_privilege(seqrelid, 'select, usage') is_visible
    where seqrelid = any (array(
        select relation from pg_locks where pid = pg_backend_pid() and mode = 'RowExclusiveLock')))"""

#: A sequence's name, whether it is always local, its spellings, and those of each table that it fills.
_DESCRIBED = f"""
select format('%s.%I', relnamespace::regnamespace, relname),
    relpersistence = 't' or relnamespace::regnamespace::text = '{LOCAL_SCHEMA}', {names("array[c.oid]")},
    (select coalesce(json_agg({names(family("t.oid"))}), '[]')::text from pg_class t
     where t.relpersistence <> 't' and t.oid in (
        select refobjid from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and refclassid = classid
        union select adrelid from pg_depend join pg_attrdef d on d.oid = objid
        where classid = 'pg_attrdef'::regclass and refclassid = 'pg_class'::regclass and refobjid = c.oid))
from pg_class c where c.oid = """


def check(primaries: Primaries, local: Collection[str], drawn: str) -> None:
    """Raise `SetupError` unless each sequence is local, or has its approved values. ``drawn``: see `DRAWN`."""
    for oid, version, last, is_visible in json.loads(drawn):
        is_restarted = is_visible and last is None  # as by TRUNCATE, or by setval(..., false)
        number = _drawn_before_restart(primaries.db, oid) if is_restarted else last
        if is_restarted and number is None:
            continue
        if not primaries.record.allows_draw(oid, version, number):
            _refuse_unless_local(primaries, oid, local)


def _drawn_before_restart(db: Connection, oid: str) -> int | None:
    """The last number that this session has drawn, if any."""
    try:
        with db.transaction():
            [(number,)] = query(db, f"select currval({oid}::oid)", prepare=False)
    except ObjectNotInPrerequisiteState:
        return None
    return int(number)


def _refuse_unless_local(primaries: Primaries, oid: str, local: Collection[str]) -> None:
    """A sequence is local if ``local`` names it, or all tables that it fills."""
    [(name, is_local, spellings, filled)] = query(primaries.db, _DESCRIBED + oid, prepare=False)
    tables = json.loads(filled)
    if is_local or is_named(spellings, local) or (tables and all(is_named(table, local) for table in tables)):
        return
    raise SetupError(
        f"{primaries.node_id}: the block drew a number from {name} that another region could draw, too. Nothing was "
        "committed. Give each region its own values with the repairs of check_setup(), and then call "
        f"{primaries.record.tools.approve}. If its numbers reach no replicated table, name it in the writer's `local`."
    )
