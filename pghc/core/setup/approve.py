"""Looks at all primaries at once, and leaves on each the record that its writers compare every transaction with."""

import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager

import psycopg
from psycopg.pq import TransactionStatus

from ..connections import query
from ..errors import NotCommitted, SetupError
from ..support.opening import Connection
from ..support.record import Tools, statement_to_begin_at
from ..support.schema import chain_trigger
from ..support.sockets import cut_off
from ..support.statements import FLUSH_AT_COMMIT
from ..verifier import verify
from .catalog import CHAIN, PrimaryCatalog
from .check import check_arguments, check_setup, read_catalog
from .contents import compare_rows
from .records import KEEP_TRIGGER, Refusal, keeps_entries, new_records, uncovered_tables
from .report import NOT_APPROVED, Problem, Report, ReportAfterApproval, first_line, listed
from .streams import report_lost_entries, report_missing_entries

#: An entry may wait in its trigger for another one, which would queue behind our lock. So each try is short.
LOCK_MILLISECONDS = 100

ROWS_SECONDS = 600.0


def approve_setup(
    primaries: Mapping[str, Connection],
    *,
    local: Collection[str] = (),
    equal: Collection[str] = (),
    timeout: float = 15.0,
    rows_timeout: float = ROWS_SECONDS,
) -> Report:
    """Record on each primary what its writers may rely on. Returns the report of `check_setup` for ``local``.

    Call it once the primaries replicate, and again after a promotion, a repair, or any other change to a table, a
    sequence, a publication, a subscription or a replica. Writers may run. ``primaries`` has an idle connection for each
    node_id, of a role that owns ``chain``, may read the tables, and has ``pg_read_all_stats`` to find the replicas.

    It compares the rows of each table that the record does not cover yet, unless ``equal`` names it. Each primary has
    ``rows_timeout`` seconds for each reading. The record leaves out each table that differs, or that some region would
    not get whole, and each sequence that overlaps another. Raises `SetupError` if the chain does not reach every
    region, or a primary lacks an entry after ``timeout`` seconds. After `NotCommitted`, call it again.
    """
    check_arguments("approve_setup()", primaries, local, timeout)
    check_arguments("approve_setup()", primaries, equal, rows_timeout, argument="equal")
    unequal = record_setup(primaries, local, equal, timeout=timeout, rows_timeout=rows_timeout)
    report = check_setup(primaries, local=local, timeout=timeout)
    return ReportAfterApproval(report.nodes, (*unequal, *report.problems))


def record_setup(
    primaries: Mapping[str, Connection],
    local: Collection[str] = (),
    equal: Collection[str] = (),
    *,
    timeout: float,
    rows_timeout: float = ROWS_SECONDS,
    catch_up: float | None = None,
    same_streams: bool = False,
    tools: Tools = Tools(),  # noqa: B008 (it is immutable)
) -> list[Problem]:
    """`approve_setup`, with only the problems of the rows. ``catch_up``: a shorter wait for the newest entry."""
    catalogs = read_catalogs(primaries, local, timeout)
    stated, unknown = catalogs[0].find_named(equal)
    if unknown:
        raise SetupError(
            f"{catalogs[0].node} has no {min(unknown)!r}, which `equal` names. {NOT_APPROVED}. Correct it."
        )
    try:
        _refuse(report_lost_entries(catalogs))
        records = new_records(catalogs, tools)
        _refuse(report_missing_entries(catalogs, catch_up))  # its writers would fill that number
        uncovered = uncovered_tables(records, same_streams=same_streams)
        unequal = dict(compare_rows(catalogs, uncovered - stated, rows_timeout))
        for primary, record in records.items():
            for table in unequal:
                del record.tables[primary.relations[table].oid]
        begins = _beginning(catalogs)
        with ExitStack() as stack:
            for db in primaries.values():
                stack.enter_context(cut_off(db, timeout + 1))
            if (verdict := verify(*primaries.values(), last=1)).valid is False:
                raise SetupError(
                    f"The chain is invalid: {verdict.reason}. {NOT_APPROVED}. Make the primaries equal first."
                )
            for primary in catalogs:
                _keep_entries(primary)
            with committing_on_all(primaries, NOT_APPROVED):
                for primary, record in records.items():
                    query(primary.db, record.as_statement(), prepare=False)
                    if primary.approval.begins is None:
                        query(primary.db, statement_to_begin_at(begins), prepare=False)
    except psycopg.OperationalError as error:
        failed = listed(node_id for node_id, db in primaries.items() if db.closed) or listed(primaries)
        what = f"{failed}: the connection ended or timed out ({first_line(error)})"
        raise NotCommitted(f"{what}. Some primaries may have their new record. Retry with new connections.") from error
    return list(unequal.values())


@contextmanager
def committing_on_all(primaries: Mapping[str, Connection], outcome: str) -> Iterator[None]:
    """Surrounds statements that only the owner of ``chain`` may run. They commit once all primaries have run them.

    ``outcome``: the sentence of a refusal that says what was written.
    """
    with ExitStack() as stack:
        for node_id, db in primaries.items():
            if db.info.transaction_status != TransactionStatus.IDLE:
                raise SetupError(f"The connection to {node_id} is in a transaction. {outcome}. Give an idle one.")
            stack.enter_context(db.transaction())
            query(db, FLUSH_AT_COMMIT)
            owns = "select pg_has_role(relowner, 'usage') from pg_class where oid = 'public.chain'::regclass"
            if query(db, owns).fetchone() != (True,):
                what = f"{node_id}: this role does not own the table chain"
                raise SetupError(f"{what}. {outcome}. Connect as its owner, or as a superuser.")
        yield


def _refuse(problems: Iterator[Problem]) -> None:
    for problem in problems:
        raise SetupError(f"{problem.node}: {problem.what} {NOT_APPROVED}.")


def read_catalogs(primaries: Mapping[str, Connection], local: Collection[str], timeout: float) -> list[PrimaryCatalog]:
    catalogs: list[PrimaryCatalog] = []
    for node_id, db in primaries.items():
        found = read_catalog(node_id, db, local, timeout, catalogs)
        if isinstance(found, Problem):
            kind = NotCommitted if found.kind == "unchecked" else SetupError
            raise kind(f"{node_id}: {found.what} {NOT_APPROVED}.")
        if CHAIN not in found.tables or not found.tables[CHAIN].readable:
            raise Refusal(
                found, "it has no table chain that this role can read", "Call install(), and connect as its owner"
            )
        catalogs.append(found)
    return catalogs


def _beginning(primaries: Sequence[PrimaryCatalog]) -> int:
    """The recorded beginning of the chain. Before the first approval, a trim shows only in the primaries' rows."""
    if recorded := [primary.approval.begins for primary in primaries if primary.approval.begins]:
        return max(recorded)
    oldest = "select coalesce(min(zk_id), 1) as oldest from public.chain"
    return int(min(primary.ask(oldest)[0]["oldest"] for primary in primaries))


def _keep_entries(primary: PrimaryCatalog) -> None:
    """Add the trigger that refuses a plain DELETE, if the table ``chain`` is older than that."""
    if keeps_entries(primary):
        return
    _, *statements = chain_trigger(KEEP_TRIGGER, "chain_keep")
    while True:  # until the caller's timeout shuts the connection
        try:
            with committing_on_all({primary.node: primary.db}, NOT_APPROVED):
                query(primary.db, "; ".join([f"set local lock_timeout = {LOCK_MILLISECONDS}", *statements]))
        except psycopg.errors.LockNotAvailable:
            time.sleep(LOCK_MILLISECONDS / 1000)
        except psycopg.errors.InsufficientPrivilege as error:
            remedy = "Grant this role CREATE on the schema public, or connect as a superuser"
            raise Refusal(primary, f"the table chain needs a new trigger ({first_line(error)})", remedy) from error
        else:
            return
