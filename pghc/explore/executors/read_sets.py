"""Asks Postgres which rows a transaction looks at. ``postgres/client.sql`` has the policy that reports them.

All rows of a table count as read if it is large or has partitions or policies, if a role has BYPASSRLS, or if the
application leaves a transaction open. The same holds after a join, and for a condition that is not leakproof.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager

from pghc.explore.executors.contract import (
    Executor,
)
from pghc.explore.model.schema import TableRow
from pghc.explore.postgres.catalog import Catalog
from pghc.host.scratch_postgres import ServerLog

#: Each row costs a line in the server's log, so larger tables are not watched.
MOST_WATCHED_ROWS = 2_000

_REPORT = re.compile(r"explore saw (\d+) ([0-9a-f]+)")


@contextmanager
def watching(executors: Iterable[Executor], catalog: Catalog, tables: Iterable[str]) -> Iterator[frozenset[str]]:
    """Give these tables the policy. Yields the tables that could get it."""
    watched = frozenset(tables)
    with ExitStack() as policies:
        for executor in executors:
            admin, possible = executor.database.admin, list(filter(executor.can_watch, watched))
            ((oids,),) = admin.execute("select _explore.watch(%s::regclass[], %s)", [possible, MOST_WATCHED_ROWS])
            policies.callback(admin.execute, "select _explore.unwatch(%s::oid[])", [oids])
            watched = catalog.names_of(oids)
        yield watched


def reported_rows(log: ServerLog, catalog: Catalog) -> frozenset[TableRow]:
    """The rows that the policy of `watching` has reported in the server's log."""
    rows = set()
    for message in set(log.messages()):
        if report := _REPORT.fullmatch(message.text):
            rows.add(catalog.relations[int(report[1])].row(bytes.fromhex(report[2]).decode()))
    return frozenset(rows)
