"""Postgres' own logical replication between the regions. Each transaction waits at a gate of ``regions.sql``."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from itertools import permutations

import psycopg
from psycopg.conninfo import make_conninfo

from pghc.errors import ClusterError
from pghc.explore.model.history import Effect, Refusal
from pghc.explore.model.schedule import REGIONS, Schedule, Step
from pghc.explore.postgres.database import ScratchDatabase
from pghc.explore.replication.links import Delivery
from pghc.host.concurrency import polls
from pghc.host.scratch_postgres import NAME, PATIENCE_SECONDS, ScratchServer, ServerLog

#: The source and the target of each link.
_LINKS = tuple(permutations(range(len(REGIONS)), 2))
_TAKEN = re.compile(r"conflict=|duplicate|unique")
_KEY = re.compile(r"Key (\(.*?\)=\(.*?\))(?=; | conflicts)")


@contextmanager
def linked(server: ScratchServer, regions: Sequence[ScratchDatabase]) -> Iterator[Subscriptions]:
    """Subscribe each region to the others. After an error, the subscriptions end with the server."""
    for source, target in _LINKS:
        slot = "select pg_create_logical_replication_slot(%s, 'pgoutput')"
        regions[source].admin.execute(slot, [_name(source, target)])
    for source, target in _LINKS:
        options = server.conninfo(regions[source].name)
        address = make_conninfo(**{name: options[name] for name in ("host", "port", "dbname", "user", "password")})
        regions[target].admin.execute(
            t"create subscription {_name(source, target):i} connection {address:l} publication explore "
            t"with (origin = none, create_slot = false, copy_data = false, streaming = off, disable_on_error = true)"
        )
    yield Subscriptions(server, regions)
    for source, target in _LINKS:  # this also ends the worker, and drops the slot
        regions[target].admin.execute(t"drop subscription {_name(source, target):i}")


class Subscriptions:
    """The `Links` of Postgres. The version of a row that arrives last stays, whenever it was committed."""

    depends_on_clock = False

    def __init__(self, server: ScratchServer, regions: Sequence[ScratchDatabase]) -> None:
        self._server = server
        self._log = ServerLog(server.log)
        self._regions = regions
        self._gates = 0

    def prepare(self, transactions: int) -> None:
        for number in range(self._gates, transactions):
            for database in self._regions:
                database.admin.execute("select _explore.close_gate(%s)", [number])
            self._gates += 1
        self._log = ServerLog(self._server.log)

    def send(self, step: Step) -> None:
        """Do nothing, because Postgres itself sends the transaction."""

    def deliver(self, step: Step, schedule: Schedule, effects: Mapping[int, Effect]) -> Delivery:
        return Delivery() if self._let_in(step) else Delivery(self._refusal(step, effects[step.transaction]))

    def drain(self, schedule: Schedule, blocked: Step, under_way: Sequence[Step]) -> None:
        """Empty all links for the next run: apply the waiting transactions, or skip those on a stopped link."""
        stopped = {(schedule.homes[blocked.transaction], blocked.region)}
        for step in under_way:
            link = (schedule.homes[step.transaction], step.region)
            if link not in stopped and not self._let_in(step):
                stopped.add(link)
        for source, target in stopped:
            _skip_all(self._regions[target], _name(source, target))

    def _let_in(self, step: Step) -> bool:
        """Open the gate for an arriving transaction. Returns whether Postgres has applied it."""
        database = self._regions[step.region]
        ((is_applied,),) = database.admin.execute("select _explore.let_in(%s)", [step.transaction])
        database.read_changes("a replicated transaction")
        return bool(is_applied)

    def _refusal(self, step: Step, effect: Effect) -> Refusal:
        """Why Postgres could not apply the step. The worker logs that before it gives up its lock."""
        workers = [message for message in self._log.messages() if message.process == "logical replication apply worker"]
        errors = [message for message in workers if message.level == "ERROR"]
        if not errors:
            what = f"{NAME} lost a transaction on its way to {REGIONS[step.region]}"
            raise ClusterError(what, "Try again.")
        text, key = errors[-1].text.partition("\n")[0], _KEY.search(errors[-1].detail)
        table = effect.table_named_in(text)
        if key or _TAKEN.search(text):
            return Refusal("key", table, text, key[1] if key else "")
        return Refusal("policy" if "row-level security" in text else "constraint", table, text)


def _skip_all(database: ScratchDatabase, link: str) -> None:
    """Restart a link that an error has disabled, without the transactions that wait on it."""
    advance = """select pg_replication_origin_advance('pg_' || oid, pg_current_wal_lsn()) from pg_subscription
                 where subname = %s and not subenabled"""
    for _ in polls(PATIENCE_SECONDS, 0.001):
        with suppress(psycopg.errors.ObjectInUse):  # until the worker has ended
            if database.admin.execute(advance, [link]).rowcount:
                database.admin.execute(t"alter subscription {link:i} enable")
                return
    raise ClusterError(f"a link of {NAME} did not stop", "Try again.")


def _name(source: int, target: int) -> str:
    """The name of the subscription and the replication slot from one region to another."""
    return f"link_{source}_{target}"
