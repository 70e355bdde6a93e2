"""Traces a table in a database of your own: when each change was made, and what became of it in the other regions.

Postgres gives a replicated row the commit time of its origin, so a trigger has to record when the row was inserted.
A row arrives with the first attempt to apply its transaction. That is earlier if another trigger holds it back.
`pghc.lab.replica_watch` supplies the times of replicas.
"""

from __future__ import annotations  # networkx's graphs are generic only in its stubs

# ruff: noqa: S608 (the queries hold only our own SQL, and names that Postgres has quoted)
import logging
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import permutations, product
from typing import Any, NamedTuple

import psycopg
lazy import networkx as nx
lazy import pandas as pd

from pghc.cluster.connections import Connection, value
from pghc.cluster.databases import lifecycle, schemas
from pghc.cluster.databases.arrival import Arrival
from pghc.cluster.databases.lifecycle import subscription
from pghc.errors import BadInput
from pghc.lab.notebook.import_errors import needs_lab
from pghc.lab.replica_watch import ReplicaWatch
from pghc.lab.writes import Message, check_drawable, with_unique_labels
from pghc.topology import Pair, Topology

#: A graph may have an edge for each pair of writes.
MOST_IN_A_GRAPH = 1000

#: How long a list of writes waits for a traced replica that lags behind its primary.
REPLICA_SECONDS = 5.0

#: The superuser owns the schema. If the role pghc could use it, it would come first in that role's search path.
_INSTALL = """
    create schema if not exists pghc;
    -- Postgres does not replicate an unlogged table, so each region keeps its own times
    create unlogged table if not exists pghc.arrival (relation regclass, content json, ms float, replicated boolean,
                                                      operation text, began_ms float, met_trigger boolean,
                                                      subscription name, transaction_id bigint);
    -- The settings give a row the same text in every session
    create or replace function pghc.record_arrival() returns trigger language plpgsql security definer
    set search_path = ''
    set timezone = 'UTC' set intervalstyle = postgres set extra_float_digits = 1 set bytea_output = hex as $$
    begin
        insert into pghc.arrival values (tg_relid, coalesce(to_json(new), to_json(old)),
                                         1000 * extract(epoch from clock_timestamp()),
                                         current_setting('session_replication_role') = 'replica', tg_op,
                                         pghc.first_arrival_ms(), pghc.has_met_trigger(),
                                         (select subname from pg_stat_subscription where pid = pg_backend_pid()),
                                         pg_current_xact_id()::text::bigint);
        if to_regclass('pghc.arrival_commit') is not null then  -- a replica of this primary is traced
            insert into pghc.arrival_commit values (pg_current_xact_id()::text::bigint);
        end if;
        return null;
    end $$"""
_TRIGGER = """
    create or replace trigger record_arrival after insert or update or delete on {0}
        for each row execute function pghc.record_arrival();
    alter table {0} enable always trigger record_arrival"""


_log = logging.getLogger(__name__)


def trace(connection: Connection, table: str) -> None:
    """Record from now on when this primary inserts a row into ``table``. Raises `BadInput`."""
    name = resolve_table(connection, table)
    # A partition gets the triggers of its parent
    heirs = f"""select oid::regclass::text from pg_class
                where oid in ({FAMILY}) and (oid = %s::regclass or not relispartition)"""
    with connection.transaction():
        connection.execute(_INSTALL)
        for (each,) in connection.execute(heirs.encode(), [name, name]).fetchall():
            connection.execute(_TRIGGER.format(each).encode())
        # A crash empties an unlogged table, so this row shows that the record is complete
        connection.execute("insert into pghc.arrival (relation, operation) values (%s::regclass, 'TRACE')", [name])
        _install_first_arrival(connection)
    watch_attempts(connection)


class Writes(list[Message]):
    """The result of `Database.writes`: a list with one `Message` per row."""

    @needs_lab("a table of writes")
    def table(self) -> pd.DataFrame:
        """One row per write and server that shows it. ``ms`` counts from the first write, ``delay_ms`` from this."""
        start = min((each.seen[each.origin] for each in self), default=0.0)
        rows = [
            (each.label, each.origin, server, ms - start, ms - each.seen[each.origin])
            for each in self
            for server, ms in each.seen.items()
        ]
        return pd.DataFrame(rows, columns=["write", "origin", "server", "ms", "delay_ms"])

    @needs_lab("a graph of writes")
    def graph(self) -> nx.DiGraph[int]:
        """An edge from each write to all whose writers could see it. A node is an index, with a ``label``."""
        if len(self) > MOST_IN_A_GRAPH:
            raise BadInput(f"a graph has room for {MOST_IN_A_GRAPH:,} writes, not {len(self):,}", "Trace fewer rows.")
        graph: nx.DiGraph[int] = nx.DiGraph()
        graph.add_nodes_from((n, {"label": each.label}) for n, each in enumerate(self))
        graph.add_edges_from((n, m) for n, m in permutations(graph, 2) if self[n].is_cause_of(self[m]))
        return graph


def writes(primaries: Mapping[str, Connection], tables: Sequence[str], replicas: Sequence[ReplicaWatch]) -> Writes:
    """The recorded inserts into ``tables`` in the order in which they were written.

    The label is the first column, after the table's name if there are several. It logs a warning about all that the
    list lacks. Raises `BadInput`.
    """
    _check_distinct(primaries, tables)
    written: list[tuple[str, str, TracedChange]] = []
    copies: dict[tuple[str, str | None, str, str], list[TracedChange]] = {}  # by region, subscription, table and row
    crashed = set()
    for (region, connection), table in product(primaries.items(), tables):
        records = read_records(connection, region, table)
        _warn_of_other_changes(connection, region, table, records)
        if not _is_complete(records):
            crashed.add(region)
        for each in records:
            if each.operation == "INSERT" and each.replicated:
                copies.setdefault((region, each.subscription, table, each.text), []).append(each)
            elif each.operation == "INSERT":
                written.append((region, table, each))
    traced = []
    for origin, table, insert in sorted(written, key=lambda each: each[-1].ms):
        found = {}
        for region in primaries:  # equal rows look alike, so a region's first write gets its first copy
            if unclaimed := copies.get((region, subscription(origin), table, insert.text)):
                found[region] = unclaimed.pop(0)
        first_column = next(iter((insert.row or {}).values()), "")
        label = f"{table}: {first_column}" if len(tables) > 1 else str(first_column)
        traced.append((_message(label, origin, insert, found, primaries), {origin: insert, **found}))
    # A copy that no write has claimed was written in a region that has forgotten it
    senders = {sender for (_region, sender, _table, _text), unclaimed in copies.items() if unclaimed}
    forgetful = {region for region in crashed if subscription(region) in senders}
    messages = _with_replicas(traced, replicas)
    return Writes(replace(each, unrecorded=frozenset(crashed.difference(each.seen) | forgetful)) for each in messages)


def _check_distinct(primaries: Mapping[str, Connection], tables: Sequence[str]) -> None:
    """Raise `BadInput` if two of the tables share rows, because each such row would count as two writes."""
    primary = next(iter(primaries.values()))
    families: dict[str, set[tuple[int]]] = {}
    for table in tables:
        family = set(primary.execute(FAMILY, [resolve_table(primary, table)]))
        for other, its_family in families.items():
            if family & its_family:
                raise BadInput(f"{other!r} and {table!r} have the same rows", "Name only one of them.")
        families[table] = family


def _with_replicas(
    traced: Sequence[tuple[Message, Mapping[str, TracedChange]]], replicas: Sequence[ReplicaWatch]
) -> list[Message]:
    """The messages, with the times at which the replicas showed them. Each comes with its records by region.

    A message's ``source`` names the replicas that were traced when it was written, even if they do not have it.
    """
    messages = [message for message, _records in traced]
    deadline = time.monotonic() + REPLICA_SECONDS
    for replica in replicas:
        transactions = {}  # by the message's place
        for place, (message, records) in enumerate(traced):
            if replica.began_ms and replica.began_ms < message.seen[message.origin]:
                messages[place] = replace(
                    messages[place], source={**messages[place].source, replica.name: replica.region}
                )
                if replica.region in records:
                    transactions[place] = records[replica.region].transaction_id
        if not replica.wait_for(transactions.values(), deadline - time.monotonic()):
            _log.warning("%s still lacks rows of its primary after %g s.", replica.name, REPLICA_SECONDS)
        for place, transaction in transactions.items():
            if visible := replica.visible_ms.get(transaction):
                messages[place] = replace(messages[place], seen={**messages[place].seen, replica.name: visible})
    return messages


def _message(
    label: str, origin: str, insert: TracedChange, copies: Mapping[str, TracedChange], regions: Iterable[str]
) -> Message:
    """The write that ``origin`` has recorded as ``insert``, and the other regions as ``copies``."""
    records = {origin: insert, **copies}
    return Message(
        label,
        origin,
        {region: records[region].ms for region in regions if region in records},
        arrived={region: copy.began_ms for region, copy in copies.items()},
        without_trigger=frozenset(region for region, copy in copies.items() if not copy.met_trigger),
        committed=insert.committed_ms,
    )


def _warn_of_other_changes(connection: Connection, region: str, table: str, records: Iterable[TracedChange]) -> None:
    if changed := [each for each in records if each.is_own_change and each.operation != "INSERT"]:
        what = "Only inserts are listed. %s has also updated or deleted %d rows of %s."
        _log.warning(what, region, len(changed), resolve_table(connection, table))


# The first arrival of a replicated transaction, however often its subscription has to retry it
#
# A failed attempt is rolled back with all rows that it has written, but not with its changes to sequences. A
# subscription applies one transaction at a time, so two sequences per subscription tell this. One has the
# subscription's position in its source's log, which a failed attempt does not advance. The other has the time of the
# first attempt at that position. A third has the last position at which a trigger of the user has fired, because only
# that can hold a transaction back.

_SEQUENCES = """
    create unlogged sequence if not exists pghc.arrival_position_{0} minvalue 0;
    create unlogged sequence if not exists pghc.arrival_trigger_{0} minvalue 0;
    create unlogged sequence if not exists pghc.arrival_time_{0}"""

#: Only a superuser may read a subscription's position, and a table's owner may have no right to the schema pghc.
_FUNCTIONS = """
    create or replace function pghc.own_sequence(name text) returns regclass language sql set search_path = '' as $$
        select to_regclass('pghc.' || quote_ident('arrival_' || name || '_' || subname))
        from pg_stat_subscription where pid = pg_backend_pid() $$;

    create or replace function pghc.has_met_trigger() returns boolean language sql set search_path = '' as $$
        select pg_sequence_last_value(pghc.own_sequence('trigger'))
             = pg_sequence_last_value(pghc.own_sequence('position')) $$;

    create or replace function pghc.first_arrival_ms() returns float
    language plpgsql security definer set search_path = '' as $$
    declare
        kept_position regclass := pghc.own_sequence('position');
        kept_time regclass := pghc.own_sequence('time');
        microseconds bigint := 1e6 * extract(epoch from transaction_timestamp());
        applied bigint;
    begin
        if kept_position is null then  -- none of our subscriptions runs this transaction
            return microseconds / 1e3;
        end if;
        perform pg_current_xact_id();  -- without an id, a transaction whose rows are all skipped keeps the position
        applied := coalesce(pg_replication_origin_session_progress(false) - '0/0', 0);
        if pg_sequence_last_value(kept_position) is distinct from applied then
            perform setval(kept_time, microseconds);
            perform setval(kept_position, applied);
        end if;
        return pg_sequence_last_value(kept_time) / 1e3;
    end $$;

    create or replace function pghc.note_attempt() returns trigger
    language plpgsql security definer set search_path = '' as $$
    begin
        perform pghc.first_arrival_ms();
        if exists (select from pg_trigger where tgrelid = tg_relid and tgenabled in ('A', 'R') and not tgisinternal
                                            and tgname not in ('!note_attempt', 'record_arrival')) then
            perform setval(pghc.own_sequence('trigger'), pg_sequence_last_value(pghc.own_sequence('position')));
        end if;
        return case tg_op when 'DELETE' then old else new end;
    end $$"""

#: Triggers fire in the order of their names, and this one must fire before any that waits or fails.
_ATTEMPT_TRIGGER = """
    set local lock_timeout = '2s';
    create or replace trigger "!note_attempt" before insert or update or delete on {0}
        for each row execute function pghc.note_attempt();
    alter table {0} enable replica trigger "!note_attempt" """
_LACKS_TRIGGER = "select not exists (select from pg_trigger where tgrelid = %s::regclass and tgname = '!note_attempt')"


def _install_first_arrival(connection: Connection) -> None:
    """Create the SQL function ``pghc.first_arrival_ms()``. It needs a superuser's connection."""
    for name in lifecycle.subscriptions(connection):
        if name.startswith(lifecycle.subscription("")):  # and not one that the user has added
            connection.execute(_SEQUENCES.format(name).encode())
    connection.execute(_FUNCTIONS)


def last_arrival_ms(connection: Connection, source: str) -> float:
    """When the newest transaction from ``source`` first arrived, or 0. On a stopped link, it is the one that fails."""
    query = "select pg_sequence_last_value(to_regclass('pghc.' || quote_ident('arrival_time_' || %s)))"
    return float(value(connection, query, lifecycle.subscription(source)) or 0) / 1000


def watch_attempts(connection: Connection) -> None:
    """Note the attempts in all tables, because any of them can hold a transaction back.

    Call `_install_first_arrival` first.
    """
    for table in value(connection, schemas.PUBLISHABLE):
        if value(connection, _LACKS_TRIGGER, table):
            try:
                with connection.transaction():
                    connection.execute(_ATTEMPT_TRIGGER.format(table).encode())
            except psycopg.errors.LockNotAvailable:
                _log.warning(
                    "An open transaction has written %s. If that table holds a row back, its recorded arrival may be "
                    "too late. End the transaction, and call trace again.",
                    table,
                )


# Whether each region has applied, refused or skipped a change

#: A label omits a longer value, such as a hash.
VALUE_CHARACTERS = 10

_KEY_COLUMNS = """select attname from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey)
                  where indrelid = %s::regclass and indisprimary"""


class PastHold(NamedTuple):
    """A block of `Database.hold` that has ended. The times are in milliseconds since 1970."""

    name: str
    links: list[Pair]
    begin_ms: float
    end_ms: float


def changes(
    primaries: Mapping[str, Connection],
    tables: Sequence[str],
    links: Arrival,
    holds: Sequence[PastHold],
    topology: Topology,
    people: Mapping[str, str],
    replicas: Sequence[ReplicaWatch] = (),
) -> list[Message]:
    """The inserts, updates and deletes of traced tables, in the order in which they were made. Raises `BadInput`.

    ``links``: the result of `Database.settle`. ``people``: by region, the name with which its labels begin.
    """
    _check_distinct(primaries, tables)
    traced = []
    for table in tables:
        previous = None
        for message, records in _changes_of(primaries, table, links, holds, topology):
            change = records[message.origin]
            is_repeated = change.operation == "INSERT" and previous == (change.operation, change.text)
            previous = change.operation, change.text
            what = "insert of the same row" if is_repeated else message.label
            label = f"{people.get(message.origin, message.origin)}'s {what}"
            traced.append((replace(message, label=f"{label} in {table}" if len(tables) > 1 else label), records))
    traced.sort(key=lambda pair: pair[0].seen[pair[0].origin])
    return with_unique_labels(_with_replicas(traced, replicas))


def _changes_of(
    primaries: Mapping[str, Connection], table: str, links: Arrival, holds: Sequence[PastHold], topology: Topology
) -> Iterator[tuple[Message, dict[str, TracedChange]]]:
    """Each change of one table, with its records by region."""
    traced = {region: read_records(connection, region, table) for region, connection in primaries.items()}
    complete = {region for region, records in traced.items() if _is_complete(records)}
    any_primary = next(iter(primaries.values()))
    key = [name for (name,) in any_primary.execute(_KEY_COLUMNS, [resolve_table(any_primary, table)])]
    made = [(region, each) for region in traced for each in traced[region] if each.is_own_change]
    check_drawable(len(made))
    made.sort(key=lambda pair: pair[1].ms)
    unclaimed = {region: list(records) for region, records in traced.items()}
    blocked = {*links.held, *links.stopped, *links.waiting}

    for origin, change in made:
        found, refused, skipped = {origin: change}, {}, {}
        for region in [name for name in primaries if name != origin]:
            link = (origin, region)
            if copy := _claim_copy(change, origin, key, unclaimed[region]):
                found[region] = copy
            elif link in links.stopped and _is_key_taken(change, key, traced[region]):
                refused[region] = max(change.ms, last_arrival_ms(primaries[region], origin))
            elif link not in blocked and region in complete:
                earliest = _departure(change.ms, link, holds) + topology.delay_ms(*link)
                skipped[region] = _without_its_row(change, key, traced[region], earliest)
        seen = {region: record.ms for region, record in found.items()}
        yield Message(_in_brief(change), origin, seen, refused=refused, skipped=skipped), found


def _claim_copy(
    change: TracedChange, origin: str, key: Sequence[str], unclaimed: list[TracedChange]
) -> TracedChange | None:
    """Remove and return the first record of this change's arrival from ``origin``."""
    for place, each in enumerate(unclaimed):
        if each.subscription == subscription(origin) and _is_same_change(each, change, key):
            return unclaimed.pop(place)
    return None


def _is_same_change(one: TracedChange, other: TracedChange, key: Sequence[str]) -> bool:
    """Whether two regions have recorded the same change. A delete finds its row by the key, whatever else it holds."""
    if one.operation != other.operation:
        return False
    if one.operation == "DELETE" and key:
        return _key_of(one, key) == _key_of(other, key)
    return one.text == other.text


def _key_of(change: TracedChange, key: Sequence[str]) -> list[object] | None:
    return [change.row[column] for column in key] if change.row else None


def _is_key_taken(change: TracedChange, key: Sequence[str], records: Sequence[TracedChange]) -> bool:
    """Whether the change is an insert, and the region with these records still has a row with its primary key."""
    if change.operation != "INSERT" or not key:
        return False
    with_its_key = [each for each in records if _key_of(each, key) == _key_of(change, key)]
    return bool(with_its_key) and with_its_key[-1].operation != "DELETE"


def _departure(written_ms: float, link: Pair, holds: Sequence[PastHold]) -> float:
    """The earliest time at which a change can have left on its link. Postgres keeps no time for one that it skips."""
    moment = written_ms
    for hold in sorted(holds, key=lambda each: each.begin_ms):
        if link in hold.links and hold.begin_ms <= moment < hold.end_ms:
            moment = hold.end_ms
    return moment


def _without_its_row(change: TracedChange, key: Sequence[str], records: Sequence[TracedChange], ms: float) -> float:
    """The first time from ``ms`` on at which the region with these records lacks the row, and so can skip a change."""
    for each in records:
        if each.row and each.ms > ms and _is_same_row(each, change, key):
            if each.operation == "INSERT":
                break
            if each.operation == "DELETE":
                return each.ms
    return ms


def _is_same_row(one: TracedChange, other: TracedChange, key: Sequence[str]) -> bool:
    return _key_of(one, key) == _key_of(other, key) if key else one.text == other.text


def _in_brief(change: TracedChange) -> str:
    """The operation and its row, such as "update (1, 50)"."""
    if not change.row:
        return change.operation.lower()
    texts = ["null" if value is None else str(value) for value in change.row.values()]
    values = [text if len(text) <= VALUE_CHARACTERS else "…" for text in texts]
    return f"{change.operation.lower()} ({', '.join(values)})"


# Reading one region's records


#: A table, its partitions, and the tables that inherit from it.
FAMILY = """with recursive family (member) as (
                 select %s::regclass::oid union select inhrelid from pg_inherits join family on inhparent = member)
             select member from family"""


class TracedChange(NamedTuple):
    """A change of a row in one region.

    ``row``: the new or the deleted row, and ``text`` its JSON. ``subscription``: its way there.
    """

    operation: str
    text: str
    row: dict[str, Any] | None
    ms: float
    began_ms: float
    met_trigger: bool | None
    replicated: bool | None
    subscription: str | None
    committed_ms: float | None = None
    transaction_id: int = 0

    @property
    def is_own_change(self) -> bool:
        return self.operation != "TRACE" and not self.replicated


def read_records(connection: Connection, region: str, table: str) -> list[TracedChange]:
    """One region's records of the table, in order of time. Warns of lost times."""
    name = resolve_table(connection, table)
    traced = "select true from pg_trigger where tgrelid = %s::regclass and tgname = 'record_arrival'"
    if not value(connection, traced, name):
        raise BadInput(f"the table {name} is not traced in {region}", f"Call trace({table!r}) before you write.")
    query = f"""select operation, content::text, content, ms, began_ms, met_trigger, replicated, subscription,
                       1000 * extract(epoch from pg_xact_commit_timestamp(xmin))::float, transaction_id
                from pghc.arrival where relation in ({FAMILY}) or operation = 'TRACE' order by ms"""
    records = [TracedChange(*record) for record in connection.execute(query.encode(), [name])]
    if not _is_complete(records):
        cause = "because its primary has crashed or was replaced. Only figures and `writes` need these times"
        _log.warning("%s has lost its times for %s, %s.", region, name, cause)
    return records


def _is_complete(records: Sequence[TracedChange]) -> bool:
    """Whether the region still has all that it has traced."""
    return any(each.operation == "TRACE" for each in records)


def resolve_table(connection: Connection, table: str) -> str:
    """The table's name in SQL. ``table`` is its exact name, or a name as SQL writes it, such as shop.book."""
    for name in ("quote_ident(%s)", "%s"):
        query = f"select oid::regclass::text from pg_class where oid = to_regclass({name}) and relkind in ('r', 'p')"
        with suppress(psycopg.ProgrammingError, psycopg.NotSupportedError):  # SQL has no such name
            if found := value(connection, query, table):
                return str(found)
    raise BadInput(f"not every primary has a table {table!r}", 'Name a table, not a view, such as "shop.book".')
