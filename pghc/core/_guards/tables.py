"""Notices before the commit that a block has written rows which would not replicate.

A subscriber silently ignores a table until its subscription is refreshed. A primary's own catalog tells what it
publishes and what it subscribes to. Whether the others have refreshed, too, it must ask them.
"""

import logging
import math
import threading
import time
from collections.abc import Collection
from contextlib import suppress
from functools import cache
from typing import NamedTuple
from weakref import WeakKeyDictionary

from .._numbers import Numbers
from ..connections import query
from ..errors import SetupError
from .primaries import Primaries

_log = logging.getLogger(__package__.removesuffix("._guards"))

#: How long the other primaries may take to answer, and after how long they are asked again if one did not.
ASK_SECONDS = 4.0
RETRY_SECONDS = 60.0
#: The question must leave the transaction most of its time.
ASK_SHARE_OF_TIME_LEFT = 1 / 3

#: The tables that this transaction has written or altered, if the chain replicates at all.
#: It gives the columns of `ChangedTable`.
#: A catalog row of this transaction has the age 0, and one of its savepoints a little less. The lower bound of a
#: million leaves out old frozen rows, whose age is negative once the transaction ids have wrapped around.
WRITTEN = """
with links as (select srsubid from pg_subscription_rel where srrelid = 'public.chain'::regclass),
locks as (select relation, mode from pg_locks where pid = pg_backend_pid()
          and mode in ('RowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')),
locked as (
    select c.*, array[c.oid] || array(select relid::oid from pg_partition_ancestors(c.oid)) as family,
        c.oid in (select relation from locks where mode = 'AccessExclusiveLock') as exclusive,
        age(c.xmin) between -1000000 and 0 and relfilenode <> c.oid as new_file  -- as after a truncate
    from pg_class c
    where c.oid = any (array(select relation from locks))
    and relkind in ('r', 'm') and relpersistence <> 't' and exists (select from links)
    and relnamespace::regnamespace::text not in ('pg_catalog', 'pghc')),
published as (
    select t.oid, p.oid as publication from locked t, pg_publication p
    where t.relkind = 'r' and t.relpersistence = 'p' and (p.puballtables
        or exists (select from pg_publication_rel where prpubid = p.oid and prrelid = any (family))
        or exists (select from pg_publication_namespace join pg_class k on k.relnamespace = pnnspid
                   where pnpubid = p.oid and k.oid = any (family))))
select
    format('%s.%I', relnamespace::regnamespace, relname),
    array(select unnest(array[k.relname::text, n.nspname || '.' || k.relname, format('%I', k.relname),
                              format('%I.%I', n.nspname, k.relname)])
          from pg_class k join pg_namespace n on n.oid = k.relnamespace where k.oid = any (family)),
    case
        when relkind = 'm' then 'is a materialized view'
        when relpersistence = 'u' then 'is unlogged'
        when not exists (select from published p where p.oid = t.oid) then 'is in no publication'
        when exists (select from links l where not exists (
            select from pg_subscription_rel r
            where r.srsubid = l.srsubid and srrelid = any (family) and srsubstate in ('r', 's')))
            then 'is missing from a subscription, or waits there for its first copy'
    end,
    not exists (select publication from published where oid = 'public.chain'::regclass
                except select publication from published p where p.oid = t.oid),
    altered, has_rows
from locked t, lateral (select exclusive and exists (
    select from pg_attribute where attrelid = t.oid and attnum > 0 and age(xmin) between -1000000 and 0)) a (altered),
lateral (select relkind = 'm' or exclusive and new_file and not altered or not current_setting('track_counts')::boolean
    or pg_stat_get_xact_tuples_inserted(oid) + pg_stat_get_xact_tuples_updated(oid)
        + pg_stat_get_xact_tuples_deleted(oid) > 0) r (has_rows)
where altered or has_rows
union all
select 'pg_largeobject', '{pg_largeobject}', 'holds large objects', false, false, true
from unnest('{pg_largeobject, pg_largeobject_metadata}'::regclass[]) t
having exists (select from links) and sum(pg_stat_get_xact_tuples_inserted(t) + pg_stat_get_xact_tuples_updated(t)
                                          + pg_stat_get_xact_tuples_deleted(t)) > 0"""

#: A cheap summary of all that `WRITTEN` reads besides the catalog: each locked relation, and whether it has new rows.
#: Null if the transaction holds a stronger lock than that of a write, because it may have changed the catalog.
FOOTPRINT = """
select case when bool_and(mode = 'RowExclusiveLock') then string_agg(relation || ' ' || (
    pg_stat_get_xact_tuples_inserted(relation) + pg_stat_get_xact_tuples_updated(relation)
    + pg_stat_get_xact_tuples_deleted(relation) > 0), ',' order by relation) || current_setting('track_counts') end
from (select relation, mode from pg_locks where pid = pg_backend_pid() and locktype in ('relation', 'object')
      and mode not in ('AccessShareLock', 'RowShareLock')
      union all select unnest('{pg_largeobject, pg_largeobject_metadata}'::regclass[]), 'RowExclusiveLock') locks"""

#: The tables that all subscriptions to the chain apply.
RECEIVED = """select format('%s.%I', relnamespace::regnamespace, relname)
    from pg_subscription_rel r join pg_class c on c.oid = r.srrelid
    join pg_subscription_rel chain on chain.srsubid = r.srsubid and chain.srrelid = 'public.chain'::regclass
    where r.srsubstate in ('r', 's') group by c.oid
    having count(*) = (select count(*) from pg_subscription_rel where srrelid = 'public.chain'::regclass)"""

REFRESH = "On every primary, create it and run ALTER SUBSCRIPTION ... REFRESH PUBLICATION WITH (copy_data = false)"


class ChangedTable(NamedTuple):
    """A table that the transaction has written or altered, and whether it replicates."""

    table: str
    names: list[str]  # by which ``local`` may name it
    why_local: str | None
    with_chain: bool  # every publication of the chain has it, so it is meant to replicate
    altered: bool  # in this transaction
    has_rows: bool  # false if the transaction has only altered it


class _MissingTables(NamedTuple):
    """Which of the ``added`` tables each of the ``others`` lacked when it last answered."""

    added: set[tuple[int, str]]
    others: set[str]
    lacking: dict[str, set[str]]
    expires: float


_answers: WeakKeyDictionary[Numbers, dict[str, _MissingTables]] = WeakKeyDictionary()


class Tables:
    """Checks the tables that one transaction writes. ``local`` is the argument of `Writer`."""

    def __init__(self, primaries: Primaries, local: Collection[str] | None) -> None:
        self._primaries = primaries
        self._node_id = primaries.node_id
        self._local = local
        self._answers = _answers.setdefault(primaries.sequencer, {})

    def prepare(self, added: set[tuple[int, str]], others: set[str]) -> None:
        """Do the slow parts before the writer takes a number: plan the query, and ask the others after a migration."""
        self._read_written_tables()
        known = self._answers.get(self._node_id)
        retry = time.monotonic() + RETRY_SECONDS
        if known and (known.added, known.others) == (added, others):
            if known.expires > time.monotonic():
                return
            self._answers[self._node_id] = known._replace(expires=retry)  # other threads need not ask, too
        tables = {table for _, table in added}
        replies = self._ask(others) if tables else dict.fromkeys(others, tables)
        lacking = dict(known.lacking) if known else {}
        for other, received in replies.items():
            lacking[other] = tables - received
        settled = replies.keys() == others and not any(lacking.values())
        self._answers[self._node_id] = _MissingTables(added, others, lacking, math.inf if settled else retry)

    def check(self) -> None:
        """Raise `SetupError` for a write that is certainly a mistake, and log one that may be."""
        names = set()
        for written in self._read_written_tables():
            if not set(written.names).isdisjoint(self._local or ()):
                continue
            if written.has_rows:
                self._check_here(written)
                names.update(written.names)
            elif written.with_chain:  # not refused, because the caller may run this block in every region
                message = "%s: the block changes the columns of %s in this region only. Use change_schema()."
                _log.warning(message, self._node_id, written.table)
        self._check_others(names)

    def _check_here(self, written: ChangedTable) -> None:
        """Refuse or warn of a write that this primary would not send. Also refuse one to an altered table."""
        table, why_local = written.table, written.why_local
        if why_local and (written.with_chain or self._local is not None):
            remedy = REFRESH if written.with_chain else "Use a published table"
            raise self._refusal(f"{table}, which {why_local}", f"{remedy}, or name it in Writer(local=...)")
        if why_local:
            _warn_once(self._node_id, table, why_local)
        elif written.altered:
            raise self._refusal(f"{table} and changed its columns", "Change the schema first, outside the writer")

    def _check_others(self, names: set[str]) -> None:
        """Refuse the commit if another primary's subscription is known to lack one of these tables."""
        lacking = self._answers[self._node_id].lacking
        for other in sorted(lacking):
            if lacking[other].isdisjoint(names):
                continue
            lacking[other] = lacking[other] - self._ask({other}).get(other, set())  # it may have refreshed since
            if missing := lacking[other] & names:
                what = f"{min(missing)}, which was last seen missing from a subscription of {other}"
                raise self._refusal(what, REFRESH)

    def _read_written_tables(self) -> list[ChangedTable]:
        return [ChangedTable(*row) for row in query(self._primaries.db, WRITTEN, prepare=True)]

    def _ask(self, others: set[str]) -> dict[str, set[str]]:
        """The tables that each primary receives, if it answers soon. One that is down must not stop this region."""
        replies: dict[str, set[str]] = {}

        def ask(other: str) -> None:
            with suppress(Exception), self._primaries.open(other) as there:  # connect() may raise anything
                replies[other] = {table for (table,) in query(there, RECEIVED)}

        seconds_left = self._primaries.deadline - time.monotonic()
        until = time.monotonic() + min(ASK_SECONDS, seconds_left * ASK_SHARE_OF_TIME_LEFT)
        threads = [threading.Thread(target=ask, args=[other], daemon=True) for other in others]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(max(until - time.monotonic(), 0))
        return replies.copy()

    def _refusal(self, written: str, remedy: str) -> SetupError:
        """The error for a block whose rows would not reach the other regions."""
        what = f"{self._node_id}: the block wrote to {written}, so the other regions would not get these rows"
        return SetupError(f"{what}. Nothing was committed. {remedy}.")


@cache
def _warn_once(node_id: str, table: str, why_local: str) -> None:
    message = "%s: %s %s, so its changes stay in this region. If you mean that, name it in Writer(local=...)."
    _log.warning(message, node_id, table, why_local)
