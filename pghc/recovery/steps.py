"""The recovery: disconnect the primaries, copy the longest chain's rows to each that lacks them, and connect them.

Each server has a prefix of the one order, so the longest chain has every acknowledged transaction. The source's rows
never change, and each copy is one transaction. So after a failure, another run can continue.
"""

import hashlib
import shutil
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from itertools import permutations
from pathlib import Path

import psycopg

from pghc import core
from pghc.core.setup.approve import read_catalogs
from pghc.core.setup.catalog import CHAIN
from pghc.core.setup.report import UNCHANGED, first_line, listed
from pghc.core.setup.sequences import check_sequences
from pghc.errors import BadInput, ClusterError, PghcError
from pghc.recovery import copying
from pghc.recovery.servers import WAIT_SECONDS, Plan, Server, blaming, check_primaries, longest_chain, opened

_DROP_SLOTS = """select pg_terminate_backend(active_pid, 10000), pg_drop_replication_slot(slot_name)
                 from pg_replication_slots where database = current_database() and slot_name = any (%s)"""
_OPTIONS = t"origin = none, streaming = off, synchronous_commit = local, copy_data = false, create_slot = false"


def recover(plan: Plan, dumps: Path, say: Callable[[str], None], timeout: float = 3600.0) -> core.Report:
    """Returns the report of the final approval. ``timeout`` limits the whole recovery, in seconds."""
    if not (shutil.which("pg_dump") and shutil.which("psql")):
        raise BadInput("pg_dump or psql is not on your PATH", "Add the programs of your servers' version.")
    outcome = UNCHANGED
    try:
        with ExitStack() as stack:
            addresses = plan.primaries | plan.replicas
            servers = [stack.enter_context(opened(name, address, plan, timeout)) for name, address in addresses.items()]
            primaries = servers[: len(plan.primaries)]
            check_primaries(primaries)
            _choose(servers, plan)  # all that can be refused is refused before the first change
            outcome = "The recovery is not finished, so keep the writers stopped"
            _disconnect(primaries)
            source, targets, tables = _choose(servers, plan)  # no entry is in flight now
            say(f"{source.name} has the longest chain, up to entry {source.end()}.")
            for target in targets:
                if CHAIN in target.catalog.relations:
                    say(f"Saved a dump of {target.name} in {copying.save_dump(target, dumps, timeout)}")
                else:
                    copying.copy_schema(source, target, timeout)
                copying.copy_rows(source, target, tables)
                say(f"Copied the published tables to {target.name}. Make its replicas again if they do not follow it.")
            if targets and (names := _sequences_without_a_key(source)):
                where = listed(target.name for target in targets)
                say(f"On {where}, advance {listed(names)} past the values in use, if that server has lost its disk.")
            _connect(primaries, plan)
            _repair_sequences(primaries, plan, tables)
            connections = {primary.name: primary.db for primary in primaries}
            return core.approve_setup(connections, local=plan.local, equal=plan.equal, rows_timeout=timeout)
    except PghcError as error:
        raise type(error)(f"{error.what}. {outcome}", f"{error.remedy} Then run this again.") from error
    except (core.OrderError, OSError, psycopg.Error) as error:
        what = first_line(error).rstrip(".")
        raise ClusterError(f"{what}. {outcome}", "Remove the cause. Then run this again.") from error


def _choose(servers: Sequence[Server], plan: Plan) -> tuple[Server, list[Server], list[str]]:
    """The source, the primaries that get its rows, and the tables."""
    source, ends = longest_chain(servers, plan)
    primaries = [server for server in servers if server.name in plan.primaries]
    targets = [each for each in primaries if ends[each] < ends[source] or each.name in plan.distrust]
    tables = copying.published_tables(source, plan.publication)
    for primary in primaries:
        copying.check_publishes(primary, plan.publication)
    for target in targets:
        copying.check_fits(source, target, tables)
    if unknown := source.catalog.find_named(plan.equal)[1]:
        raise BadInput(f"{source.name} has no {min(unknown)!r}, which `equal` names", "Correct it.")
    return source, targets, tables


def _disconnect(primaries: Sequence[Server]) -> None:
    """Drop the subscriptions between the primaries, their slots, and the records. So every writer refuses."""
    slots = {_link_name(source, target) for source, target in permutations(primaries, 2)}
    for primary in primaries:
        slots |= {link.slot for link in primary.links if link.slot}
        slots |= set(primary.catalog.record.copies if primary.catalog.record else ())  # also those of a lost primary
        with blaming(primary.name):
            for link in primary.links:
                primary.db.execute(f"alter subscription {link.name} disable")
    for primary in primaries:  # first, because only the subscriptions and the records name the slots
        with blaming(primary.name):
            primary.db.execute(_DROP_SLOTS, [list(slots)])
    for primary in primaries:
        with blaming(primary.name):
            for link in primary.links:
                primary.db.execute(f"alter subscription {link.name} set (slot_name = none)")
                primary.db.execute(f"drop subscription {link.name}")
            if CHAIN in primary.catalog.relations:  # the lock waits for a writer that is about to commit
                primary.db.execute(f"lock table {CHAIN} in exclusive mode; comment on column {CHAIN}.hash is null")


def _connect(primaries: Sequence[Server], plan: Plan) -> None:
    for source, target in permutations(primaries, 2):
        name, address = _link_name(source, target), plan.links.get(source.name, source.address)
        with blaming(source.name):
            source.db.execute(t"select pg_create_logical_replication_slot({name}, 'pgoutput')")
        with blaming(target.name):
            link = t"{name:i} connection {address:l} publication {plan.publication:i}"
            target.db.execute(t"create subscription {link:q} with ({_OPTIONS:q})")


def _link_name(source: Server, target: Server) -> str:
    """Of a subscription and its slot. All databases of a server share the names of slots, which must be short."""
    digest = hashlib.sha256(f"{source.catalog.server.dbname} {source.name} {target.name}".encode()).hexdigest()
    return f"from_{source.name:.22}_to_{target.name:.22}_{digest:.8}".replace("-", "_")


def _sequences_without_a_key(server: Server) -> list[str]:
    """No key of a table shows which values these have given out, so `_repair_sequences` cannot advance them."""
    catalog = server.catalog
    return [
        sequence.name
        for sequence in catalog.sequences
        if sequence.name not in catalog.local
        and not any(each.table in catalog.local or (each.is_number and each.is_key) for each in sequence.columns)
    ]


def _repair_sequences(primaries: Sequence[Server], plan: Plan, published: list[str]) -> None:
    """Run the repairs of `check_setup`, because the copied rows may hold a sequence's next values."""
    connections = {primary.name: primary.db for primary in primaries}
    relations = [each for primary in primaries for each in primary.catalog.relations.values()]
    local = [each.name for each in relations if each.name not in published and not each.partition_key]
    for problem in list(check_sequences(read_catalogs(connections, [*plan.local, *local], WAIT_SECONDS))):
        if problem.kind == "sequence":
            with blaming(problem.node):
                connections[problem.node].execute("; ".join(problem.repair))
