"""Runs a migration on all primaries, because Postgres replicates no DDL.

Each primary runs it in a transaction that does not replicate, while a lock on ``chain`` keeps the writers out. None
commits until all have accepted it and hold equal rows in the tables that it has touched.
"""

import re
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, NamedTuple

import psycopg
from psycopg import errors
from psycopg.pq import TransactionStatus
from psycopg.rows import TupleRow, tuple_row

from ..errors import MaybeCommitted, NotCommitted, OrderError, SetupError
from ..support.checks import check_table
from ..support.poolers import refuse_pooler
from ..support.record import APPROVAL, COMMENTS, Record, why_not_approved
from ..support.sockets import cut_off
from ..support.statements import FLUSH_AT_COMMIT, HAS_ORIGIN, OWN_ORIGIN, reset_origin
from .approve import read_catalogs, record_setup
from .catalog import CHANGE_LOCK, LAB_SCHEMA, SAME_TEXT_EVERYWHERE, literal, milliseconds
from .check import check_arguments, check_setup
from .contents import checksum_query
from .report import UNCHANGED, Obstacle, Problem, Report, ReportAfterChange, first_line, listed
from .sequences import interleave_new
from .streams import LAST_ENTRY

Connection = psycopg.Connection[Any]

#: How long the primaries get to reach the same entry, and how often they are asked.
CATCH_UP_SECONDS = 60.0
POLL_SECONDS = 0.1

#: White space and comments, except nested ones.
BLANK = r"(?:\s|--[^\n]*+|/\*(?:(?!/\*|\*/)[\s\S])*\*/)*"

#: Tools such as Django's sqlmigrate wrap a migration in these. At its very ends, they cannot be part of a body.
FIRST_BEGIN = re.compile(rf"\A{BLANK}(?:begin(?:\s+transaction|\s+work)?|start\s+transaction){BLANK};", re.IGNORECASE)
ITS_COMMIT = re.compile(rf"(?<=[;\n/])[ \t]*+commit(?:\s+transaction|\s+work)?{BLANK}(?:;{BLANK})?\Z", re.IGNORECASE)
#: Without a BEGIN, a seeming comment after the word is more likely the end of a string.
LAST_COMMIT = re.compile(r"(?<=[;\n])[ \t]*+commit\s*+;?\Z", re.IGNORECASE)

#: The line at which the undo begins in a file of goose, sql-migrate, dbmate, node-pg-migrate, tern or MyBatis.
UNDO = re.compile(
    r"^[ \t]*--[ \t]*"
    r"(?:\+(?:goose|migrate)[ \t]+down|migrate:down|down migration|-- create above / drop below|//@undo)\b",
    re.IGNORECASE | re.MULTILINE,
)

#: The origins that killed calls have left. Each takes up one of the server's few places.
ABANDONED_ORIGINS = """select roname from pg_replication_origin where roname ~ '^pghc_session_[0-9]+$'
    and roname not in (select 'pghc_session_' || pid from pg_stat_activity)"""

ORIGIN_FUNCTIONS = ("create", "oid", "session_setup", "session_is_setup", "session_reset", "drop")

#: The settings that a session can change for longer than a transaction.
SETTINGS = """select name, setting from pg_settings
    where context in ('user', 'superuser') and 'NO_RESET' <> all (pg_settings_get_flags(name))"""

COLUMNS = """select quote_ident(attname) from pg_attribute
    where attrelid = {table}::regclass and attnum > 0 and not attisdropped"""

SEQUENCES = "select seqrelid::text from pg_sequence"

SUBSCRIPTIONS = """select quote_ident(subname), subenabled and lower(suborigin) = 'none'
    from pg_subscription s join pg_subscription_rel on srsubid = s.oid and srrelid = 'public.chain'::regclass
    order by 1"""

#: The published tables that a refresh will add to a subscription.
UNSUBSCRIBED = """select t.oid::regclass
    from pg_class t,
         lateral (select array[t.oid] || array(select relid::oid from pg_partition_ancestors(t.oid))) f (family)
    where t.relkind = 'r'
    and family && array(select format('%I.%I', schemaname, tablename)::regclass::oid from pg_publication_tables)
    and exists (select from pg_subscription_rel chain where chain.srrelid = 'public.chain'::regclass and not exists (
        select from pg_subscription_rel r where r.srsubid = chain.srsubid and r.srrelid = any (family)))"""

#: The names by which ``local`` may name the table ``c``.
NAMES = """array(select unnest(array[k.relname::text, n.nspname || '.' || k.relname, k.oid::regclass::text])
    from pg_class k join pg_namespace n on n.oid = k.relnamespace
    where k.oid = c.oid or k.oid in (select relid from pg_partition_ancestors(c.oid)))"""

#: The tables that a refresh will add to the stream of the chain.
JOINING_THE_CHAIN = f"""select c.oid::regclass::text, {NAMES}
    from pg_class c where c.oid in ({UNSUBSCRIBED}) and c.oid in (
        select format('%I.%I', schemaname, tablename)::regclass from pg_publication_tables where pubname in (
            select pubname from pg_publication_tables where (schemaname, tablename) = ('public', 'chain')))
    """  # noqa: S608

#: The tables whose rows this transaction may have changed, and those that begin to replicate without a first copy.
TOUCHED = f"""select c.oid::regclass::text, relkind = 'f', {NAMES}
    from pg_class c
    where relpersistence = 'p' and relnamespace::regnamespace::text not in ('pg_catalog', '{LAB_SCHEMA}')
    and (c.oid in ({UNSUBSCRIBED}) or exists (
        select from pg_locks where pid = pg_backend_pid() and relation = c.oid
        and (mode = 'RowExclusiveLock' and relkind in ('r', 'f') or mode = 'AccessExclusiveLock' and relkind = 'r')))
    """  # noqa: S608


class ChangeTarget(NamedTuple):
    """A primary that gets the migration: its node_id and its connection."""

    name: str
    db: Connection

    def run(self, statement: str) -> list[TupleRow]:
        cursor = psycopg.Cursor(self.db, row_factory=tuple_row).execute(statement, prepare=False)
        return cursor.fetchall() if cursor.description else []


def change_schema(
    primaries: Mapping[str, Connection],
    ddl: str | Sequence[str],
    local: Collection[str] = (),
    *,
    timeout: float = 600.0,
    lock_timeout: float = 5.0,
    partial: bool = False,
) -> Report:
    """Run ``ddl`` on all ``primaries`` or on none, refresh their subscriptions, and end as `approve_setup` does.

    ``primaries`` has a superuser's connection in autocommit for each node_id. ``ddl`` is SQL, or a list of such texts.
    It may change rows if all primaries get the same ones, except in the ``local`` tables. ``timeout`` limits the whole
    change, and ``lock_timeout`` each wait for a lock, in seconds. ``partial``: the primaries that are not given have
    the change already. Call `approve_setup` with all of them afterwards.

    An error of the SQL is raised as it is. Then nothing was changed, as after `SetupError` and `NotCommitted`.
    `MaybeCommitted` names the primaries whose commit is in doubt.

    All of ``ddl`` runs in one transaction, with each connection's own settings. A text may begin with ``BEGIN;`` and
    end with ``COMMIT;``. An empty one only refreshes and approves. Before the commit, a checksum reads each table
    that was changed, and readers of an altered table wait meanwhile. A migration that fails can still move a sequence.
    Each server needs room for one more replication origin. Any other subscriber with ``origin = none`` misses the rows
    that the migration writes. A new sequence that counts by 1 and does not cycle gets its own values in each region.
    """
    check_arguments("change_schema()", primaries, local, timeout)
    scripts = _prepare_scripts(ddl)
    nodes = [ChangeTarget(name, db) for name, db in primaries.items()]
    _check_arguments(nodes, local, lock_timeout)
    deadline = time.monotonic() + timeout
    with ExitStack() as stack:
        for node in nodes:
            with _explain_errors(node):
                stack.enter_context(cut_off(node.db, timeout + 1))  # after the server's own timeout
                _check_primary(node)
                if not partial:
                    _check_none_is_left_out(node, len(nodes))
                stack.callback(_restore_settings, node, node.run(SETTINGS))
                stack.enter_context(_one_at_a_time(node))
                stack.enter_context(not_replicated(node))
                stack.callback(_roll_back, node)
        _begin_at_one_entry(nodes, deadline, lock_timeout)
        checksums, old_sequences, was_approved = {}, {}, True
        for node in nodes:
            with _explain_errors(node):
                [(comment, server, versions)] = node.run(f"select {APPROVAL}")
                was_approved &= not why_not_approved(Record.parse(comment), server, versions)
                old_sequences[node.name] = {oid for (oid,) in node.run(SEQUENCES)}
                _migrate(node, scripts, deadline)
                _check_local_stays_local(node, local)
                checksums[node.name] = _read_checksums(node, local)
        _add_missing_checksums(nodes, checksums)
        _check_equal(checksums)
        _commit(nodes)
        problems: list[Problem] = []
        for node in nodes:
            problems += _refresh(node)
    if not partial:
        try:
            interleave_new(read_catalogs(primaries, local, CATCH_UP_SECONDS), old_sequences)
            equal = checksums[nodes[0].name].keys()
            problems += record_setup(
                primaries, local, equal, timeout=CATCH_UP_SECONDS, rows_timeout=timeout, same_streams=was_approved
            )
        except (OrderError, psycopg.Error) as error:  # raising it would suggest that the migration has failed
            what = f"The change is committed, but not approved. {first_line(error)}"
            problems.append(Obstacle(nodes[0].name, "approval", what))
    report = check_setup(primaries, local=local)
    return ReportAfterChange(report.nodes, (*problems, *report.problems))


def _prepare_scripts(ddl: object) -> list[str]:
    """The texts of ``ddl`` without an enclosing BEGIN and COMMIT. Refuses a text that contains its own undo."""
    texts = [ddl] if isinstance(ddl, str) else ddl
    if not isinstance(texts, list | tuple) or not all(isinstance(text, str) and "\0" not in text for text in texts):
        raise SetupError(f"`ddl` is not SQL text. {UNCHANGED}. Give a string, or a list of strings.")
    scripts = []
    for text in texts:
        if mark := UNDO.search(text):
            what = f"The SQL would also run its own undo, which begins at `{mark[0].strip()}`"
            raise SetupError(f"{what}. {UNCHANGED}. Remove that line and the undo.")
        script, has_begin = FIRST_BEGIN.subn("", text.rstrip())
        commit = ITS_COMMIT if has_begin else LAST_COMMIT
        scripts.append(commit.sub("", script))
    return scripts


def _check_arguments(nodes: list[ChangeTarget], local: Collection[str], lock_timeout: float) -> None:
    if not 0.001 <= lock_timeout <= 86_400:
        raise SetupError("The lock_timeout is out of range. Use 0.001 to 86,400 s.")
    if "chain" in local or "public.chain" in local:
        raise SetupError("`local` names the table chain, which must replicate. Remove it from `local`.")
    if len({id(node.db) for node in nodes}) < len(nodes):
        raise SetupError(f"Two node_ids have the same connection. {UNCHANGED}. Give one connection per primary.")
    for name, db in nodes:
        if not db.autocommit or db.info.transaction_status != TransactionStatus.IDLE:
            what = f"The connection to {name} is closed, in a transaction or not in autocommit"
            raise SetupError(f"{what}. {UNCHANGED}. Open it with autocommit=True.")


def _check_primary(node: ChangeTarget) -> None:
    """Check the table chain, and refuse a subscription to it that is disabled or lacks ``origin = none``."""
    refuse_pooler(node.db, node.name)
    check_table(node.db, node.name)
    for subscription, is_usable in node.run(SUBSCRIPTIONS):
        if not is_usable:
            what = f"{node.name}: the subscription {subscription} is disabled, or lacks origin = none"
            raise SetupError(f"{what}. {UNCHANGED}. Run the repairs of check_setup() first.")


def _check_none_is_left_out(node: ChangeTarget, given: int) -> None:
    expected = 1 + len(node.run(SUBSCRIPTIONS))
    if given < expected:
        what = f"{node.name}: its subscriptions show {expected} primaries, but change_schema() got {given}"
        raise SetupError(f"{what}. {UNCHANGED}. Give it every primary. If you have, run check_setup().")


@contextmanager
def _explain_errors(node: ChangeTarget) -> Iterator[None]:
    """Say which primary has failed before the first commit."""
    try:
        yield
    except psycopg.Error as error:
        if node.db.closed:
            what = f"{node.name}: the connection ended or timed out ({first_line(error)})"
            raise NotCommitted(f"{what}. {UNCHANGED}. Retry with a new connection.") from error
        error.add_note(f"This is the error of {node.name}. {UNCHANGED} on any primary.")
        raise


@contextmanager
def _one_at_a_time(node: ChangeTarget) -> Iterator[None]:
    """Hold the advisory lock for schema changes on this primary. Raise `SetupError` if the lock is taken."""
    [(is_free,)] = node.run(f"select pg_try_advisory_lock{CHANGE_LOCK}")
    if not is_free:
        what = f"{node.name}: another change_schema() is running, or two node_ids lead to this database"
        raise SetupError(f"{what}. {UNCHANGED}. Run one at a time, with one connection per primary.")
    try:
        yield
    finally:
        with suppress(psycopg.Error):  # the lock ends with the connection
            node.run(f"select pg_advisory_unlock{CHANGE_LOCK}")


@contextmanager
def not_replicated(node: ChangeTarget) -> Iterator[None]:
    """Give this session's transactions an origin. A subscription with origin = none then fetches none of their rows."""
    refuse_pooler(node.db, node.name)
    [(name, has_origin)] = node.run(f"select {OWN_ORIGIN}, {HAS_ORIGIN}")
    if has_origin:
        reset_origin(node.db, node.name)
    for (abandoned,) in node.run(ABANDONED_ORIGINS):
        _drop_origin(node, abandoned)
    origin = literal(name)
    try:
        create = f"select pg_replication_origin_create({origin}) where pg_replication_origin_oid({origin}) is null"
        node.run(f"{create}; select pg_replication_origin_session_setup({origin})")  # both or neither
    except errors.InsufficientPrivilege as error:
        functions = listed(f"pg_replication_origin_{function}" for function in ORIGIN_FUNCTIONS)
        advice = f"Connect as a superuser, or grant this role EXECUTE on {functions}"
        raise SetupError(f"{node.name}: {first_line(error)}. {UNCHANGED}. {advice}.") from error
    try:
        yield
    finally:
        try:
            node.run("select pg_replication_origin_session_reset()")
        except psycopg.Error:
            node.db.close()  # later writes on this connection would not replicate
        _drop_origin(node, name)


def _drop_origin(node: ChangeTarget, name: str) -> None:
    with suppress(psycopg.Error):  # a later change drops it, or check_setup() reports it
        node.run(f"select pg_replication_origin_drop({literal(name)})")


def _restore_settings(node: ChangeTarget, before: list[TupleRow]) -> None:
    """Give the session the settings that it had ``before``, or close it if that fails.

    A SET of the migration must not outlast it. For example, session_replication_role turns off foreign keys.
    """
    try:
        for name, value in set(before).difference(node.run(SETTINGS)):
            node.run(f"select set_config({literal(name)}, {literal(value)}, false)")
    except psycopg.Error:
        node.db.close()


def _roll_back(node: ChangeTarget) -> None:
    if node.db.info.transaction_status != TransactionStatus.IDLE:
        with suppress(psycopg.Error):  # the server rolls back when the connection ends
            node.run("rollback")


def _begin_at_one_entry(nodes: list[ChangeTarget], deadline: float, lock_timeout: float) -> None:
    """Begin a transaction on each primary when all have the same last entry. No later one can arrive."""
    give_up = min(deadline, time.monotonic() + CATCH_UP_SECONDS)
    while True:
        ends = _last_entries(nodes)
        if len(set(ends.values())) == 1:
            for node in nodes:
                _begin_without_writers(node, lock_timeout)
            ends = _last_entries(nodes)  # a writer may have been quicker than the locks
            if len(set(ends.values())) == 1:
                return
            for node in nodes:
                _roll_back(node)
        if time.monotonic() > give_up:
            what = listed(f"{name} at {end}" for name, end in ends.items())
            advice = "Stop the writers, and see whether check_setup() finds a stopped subscription"
            raise NotCommitted(f"The primaries end at different entries ({what}). {UNCHANGED}. {advice}.")
        time.sleep(POLL_SECONDS)


def _begin_without_writers(node: ChangeTarget, lock_timeout: float) -> None:
    with _explain_errors(node):
        node.run("begin isolation level read committed")
        node.run(f"set local lock_timeout = {milliseconds(lock_timeout)}")
        node.run("lock table public.chain in exclusive mode")


def _last_entries(nodes: list[ChangeTarget]) -> dict[str, int]:
    """The highest number in each primary's chain, or 0 for an empty chain."""
    ends = {}
    for node in nodes:
        with _explain_errors(node):
            [(ends[node.name],)] = node.run(LAST_ENTRY)
    return ends


def _migrate(node: ChangeTarget, scripts: list[str], deadline: float) -> None:
    """Run the scripts with the session's own settings, such as its time zone.

    They run in PL/pgSQL's EXECUTE, so that Postgres itself refuses a COMMIT among their statements.
    """
    [(user, role, comments)] = node.run(f"select session_user::text, current_setting('role'), {COMMENTS}")
    for script in scripts:
        node.run(f"set local statement_timeout = {milliseconds(deadline - time.monotonic())}")
        try:
            node.run(f"do {literal(f'begin execute {literal(script)}; end')}")
        except errors.FeatureNotSupported as error:
            if error.diag.source_function != "exec_stmt_dynexecute":
                raise
            what = f"{node.name}: the SQL has a statement that controls transactions, a COPY or a SELECT INTO"
            advice = "BEGIN and COMMIT may only enclose a whole text, so give several migrations as a list"
            raise SetupError(f"{what}. {UNCHANGED}. {advice}.") from error
    node.run("set constraints all immediate")  # a deferred one must not fail after another primary has committed
    node.run(f"set session authorization {literal(user)}")
    node.run(f"select set_config('role', {literal(role)}, false)")  # the steps after a SET ROLE need the superuser
    if node.run(f"select {COMMENTS}") != [(comments,)]:
        what = f"{node.name}: the SQL changes the comments of the table chain, which hold the primary's id and record"
        raise SetupError(f"{what}. {UNCHANGED}. Remove those statements.")


def _check_local_stays_local(node: ChangeTarget, local: Collection[str]) -> None:
    """Refuse the change if its refresh would begin to replicate a local table, whose rows would then conflict."""
    for table, names in node.run(JOINING_THE_CHAIN):
        if not set(names).isdisjoint(local):
            what = f"{node.name}: `local` names {table}, but it is published, so it would begin to replicate"
            raise SetupError(f"{what}. {UNCHANGED}. Make it unlogged, or take it out of the publication.")


def _read_checksums(node: ChangeTarget, local: Collection[str]) -> dict[str, TupleRow]:
    """The row count and hash of each touched table that is not ``local``. Also makes the commit wait for the disk."""
    node.run(f"{SAME_TEXT_EVERYWHERE}; set local row_security = off")
    checksums = {}
    for table, is_foreign, names in node.run(TOUCHED):
        if is_foreign:
            what = f"{node.name}: the SQL writes to the foreign table {table}, and every primary would do so"
            raise SetupError(f"{what}. {UNCHANGED}. Write these rows separately.")
        if set(names).isdisjoint(local):
            checksums[table] = _checksum(node, table)
    node.run(FLUSH_AT_COMMIT)
    return checksums


def _checksum(node: ChangeTarget, table: str) -> TupleRow:
    columns = node.run(COLUMNS.format(table=literal(table)))
    [checksum] = node.run(checksum_query(table, (name for (name,) in columns)))
    return checksum


def _add_missing_checksums(nodes: list[ChangeTarget], checksums: dict[str, dict[str, TupleRow]]) -> None:
    """Read each table on all primaries that have it. If some have been refreshed by hand, it is new only elsewhere."""
    tables = {table for found in checksums.values() for table in found}
    for node in nodes:
        with _explain_errors(node):
            for table in tables - checksums[node.name].keys():
                if node.run(f"select true where to_regclass({literal(table)}) is not null"):
                    checksums[node.name][table] = _checksum(node, table)


def _check_equal(checksums: dict[str, dict[str, TupleRow]]) -> None:
    (first, expected), *others = checksums.items()
    for name, found in others:
        differing = [table for table in sorted(expected | found) if expected.get(table) != found.get(table)]
        if differing:
            raise SetupError(
                f"The rows of {listed(differing)} would differ between {first} and {name}. {UNCHANGED}. Write values "
                "such as now(), random ones or those of a sequence afterwards, through a writer. If the SQL has none, "
                "compare the primaries' time zones and their present rows."
            )


def _commit(nodes: list[ChangeTarget]) -> None:
    """Commit on every primary, and raise `MaybeCommitted` if any commit fails.

    A failure does not stop the other commits, because the failed one may have happened, too.
    """
    committed, failures = [], {}
    for node in nodes:
        try:
            node.run("commit")
            committed.append(node.name)
        except psycopg.Error as error:
            failures[node.name] = error
        except BaseException as error:  # Ctrl-C, or the exception of a signal handler
            error.add_note(_partial_commit_message(f"was interrupted on {node.name}", committed))
            raise
    if failures:
        error_of_first = next(iter(failures.values()))
        what = f"failed on {listed(failures)} ({first_line(error_of_first)})"
        raise MaybeCommitted(_partial_commit_message(what, committed)) from error_of_first


def _partial_commit_message(what: str, committed: list[str]) -> str:
    return (
        f"The commit {what}, and succeeded on {listed(committed) or 'no other primary'}. "
        "Keep the writers stopped. Call change_schema() with partial=True and only the primaries that lack the "
        "change. Then run the repairs of check_setup() with all, and call approve_setup()."
    )


def _refresh(node: ChangeTarget) -> Iterator[Problem]:
    """Refresh the primary's subscriptions without copying rows. Yields a problem if that fails.

    A subscription ignores a new table until it is refreshed. Every primary has that table's rows already.
    """
    try:
        for subscription, _ in node.run(SUBSCRIPTIONS):
            node.run(f"alter subscription {subscription} refresh publication with (copy_data = false)")
    except psycopg.Error as error:
        what = f"The change is committed, but a subscription could not be refreshed: {first_line(error)}."
        yield Obstacle(node.name, "unreplicated", f"{what} Remove the cause, and run the repairs of check_setup().")
