"""`pghc append`, `tail`, `verify` and `begin`: extend, print, verify and restart the lab's chain."""

import threading
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from typing import Annotated
from uuid import UUID, uuid4

import typer

from pghc.app.audit import audit, audit_regions
from pghc.app.histories.verdict import HistoryVerdict, counted
from pghc.app.lease import Lease, Users
from pghc.app.postgres.reader import Primary
from pghc.app.postgres.store import Store
from pghc.app.writers.choosing import open_writer, writer_class
from pghc.cli import advice, interrupts, terminal
from pghc.cli.options import AsJson, Directory, RegionArgument, RegionOption, Where, one_region, open_view, view_of
from pghc.cluster import connections
from pghc.cluster.app_database.mesh import wait_for_mesh
from pghc.cluster.backends import open_backend
from pghc.cluster.interface import Backend
from pghc.core.chain import Row
from pghc.errors import Indefinite, PghcError, Unavailable
from pghc.lab.runs.chains import begin_chain
from pghc.topology import View

#: Seconds after which to look for entries that arrived before their predecessors: these send no notification.
LATE = 0.5
#: Most entries that `tail` reads at once.
ALL = 1_000_000
#: The writer that needs no ZooKeeper, so it also appends when nothing can say who else uses the chain.
ALONE = "naive"

WriterName = Annotated[
    str,
    typer.Option("--writer", "-w", metavar="NAME", help="A writer from the list below, or your own as module:Class."),
]


def append(
    where: RegionArgument = None,
    region: RegionOption = None,
    writer: WriterName = "causal",
    request_id: Annotated[
        UUID | None,
        typer.Option(metavar="UUID", help="Retry an append under the same id, and it happens once. Default: a new id."),
    ] = None,
    timeout: Annotated[
        float, typer.Option(min=0.1, max=600, metavar="SECONDS", help="How long to wait for the servers, in all.")
    ] = 10,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Append one entry to the lab's chain and print it."""
    cluster = open_backend(backend, directory)
    chosen = one_region(where, region)
    late = f"error: no answer within {timeout:g} s. Nothing was written.\n"
    with interrupts.limited(timeout, lambda: interrupts.say(late, 2)) as limit:  # from now: loading took its own time
        raise typer.Exit(_append_within_limit(cluster, chosen, writer, request_id, timeout, limit, json))


def _append_within_limit(
    cluster: Backend,
    region: str | None,
    writer: str,
    request_id: UUID | None,
    timeout: float,
    limit: interrupts.Limit,
    json: bool,
) -> int:
    """Append one entry. All of it ends by ``limit``, also what a writer does before and after the append."""
    writer_class(writer, "__init__", "append", "__enter__", "__exit__")
    view = view_of(cluster, region)
    request = str(request_id or uuid4())
    again = advice.aimed(f"`pghc append --region {view.region} --writer {writer} --request-id {request}`")
    interrupts.leaves(f"the append may have happened, or may yet happen. To retry the same append: {again}")
    sent = threading.Event()
    ended: list[int] = []  # the exit code, once there is an answer

    def fail(error: PghcError) -> int:
        terminal.put_error(error, write=True)
        if not error.definite:
            terminal.err.print(f"  To retry the same append: {again}", markup=False)
        return 2

    def overdue() -> int:
        """The exit code when the time is up. Reports a timeout unless the append already has an outcome."""
        kind = Indefinite if sent.is_set() else Unavailable
        late = kind(f"{view.region}: no answer within {timeout:g} s", "`pghc status` shows what answers.")
        return ended[0] if ended else fail(late)

    limit.last_words = overdue
    try:
        with ExitStack() as stack:
            users = None
            try:
                users = stack.enter_context(Users(view, timeout=limit.left / (2 if writer == ALONE else 1)))
                users.check()
            except Unavailable:
                if writer != ALONE:
                    raise
            chosen = stack.enter_context(open_writer(writer, view))
            if users:
                users.guard(chosen)
            sent.set()
            try:
                row = chosen.append(request, limit.left)
                _put_rows([row], view, json)
                ended.append(0)
            except PghcError as error:
                ended.append(fail(error))  # before the writer is closed, which may take longer
                connections.warn_of_waits([view])
    except PghcError as error:
        return ended[0] if ended else fail(error)
    return ended[0]


def tail(
    where: RegionArgument = None,
    region: RegionOption = None,
    last: Annotated[
        int, typer.Option("--last", "-n", min=1, max=1_000_000, metavar="N", help="Number of entries.")
    ] = 10,
    follow: Annotated[bool, typer.Option("--follow", "-f", help="Continue with new entries as they arrive.")] = False,
    everything: Annotated[
        bool, typer.Option("--all", help="Include entries whose predecessors have not arrived in the region.")
    ] = False,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Print the newest entries of the lab's chain in one region."""
    view = open_view(backend, directory, one_region(where, region))
    with connections.naming_lock_holders(view), Store(view) as store:
        for turn, rows in enumerate(_arrivals(store, last, prefix=not everything)):
            _put_rows(rows, view, json, header=not turn)
            if not turn and not rows and not json:
                terminal.note(f"the lab's chain has no entry to show in {view.region}")
            if not follow:
                break


def _arrivals(store: Store, last: int, *, prefix: bool) -> Iterator[list[Row]]:
    """The newest ``last`` entries, then new ones as they arrive, without end.

    Without ``prefix``, entries above the watermark arrive in any order, so those already given are remembered.
    """
    with store.snapshot() as now:
        cursor = now.cursor()
        above, rows = now.recent(last, prefix=prefix)
        given = {*rows, *now.recent(ALL, after=above, prefix=prefix)[1]}
    yield rows
    while True:
        store.wait_for(cursor.position + 1, 5.0 if prefix else LATE)
        with store.snapshot() as now:
            current = now.cursor()
            if current.chain != cursor.chain:
                terminal.note("a new chain begins")
                above, given = 0, set()
            cursor = current
            above, rows = now.recent(ALL, after=above, prefix=prefix)
        if new := [row for row in rows if row not in given]:
            yield new
        given = {row for row in rows if row.zk_id > above}


def _put_rows(rows: Iterable[Row], view: View, json: bool, *, header: bool = True) -> None:
    if json:
        for row in rows:
            terminal.put_json(row._asdict())
    else:
        table = terminal.rows_table(rows, view.topology.names)
        table.show_header = header
        terminal.put_table(table)


def verify(
    where: Annotated[
        str | None, typer.Argument(metavar="REGION", help="Verify this region only. Default: all, and compare them.")
    ] = None,
    last: Annotated[
        int | None, typer.Option("--last", "-n", min=1, metavar="N", help="Verify the last N entries. Default: all.")
    ] = None,
    region: RegionOption = None,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Recompute the lab's chain and compare the regions.

    Transactions through pghc.core have a chain in their own database, which pghc.core.verify reads.

    Exit code 0: valid. 1: invalid. 2: unknown, for example because the chain is empty.
    """
    cluster = open_backend(backend, directory)
    region = one_region(where, region)
    names = cluster.topology.names
    each: dict[str, HistoryVerdict] = {}
    with terminal.bar("verifying"), connections.naming_lock_holders(view_of(cluster, region)):
        if region:
            with Primary(view_of(cluster, region), timeout=60) as reader:
                whole = audit(reader, last)
        else:
            whole, each = audit_regions({name: cluster.view(name) for name in names}, last)
    if json:
        terminal.put_json(whole.to_dict() | {"regions": {name: verdict.to_dict() for name, verdict in each.items()}})
    else:
        for name, verdict in each.items():
            terminal.say(f"{name}: {verdict.word}, {counted(verdict.checked.get('entries', 0))}")
        terminal.put_verdict(whole, names)
    raise typer.Exit(whole.exit_code)


def begin(backend: Where = "embedded", directory: Directory = None) -> None:
    """Delete the lab's chain, and begin an empty one in all regions."""
    cluster = open_backend(backend, directory)
    interrupts.leaves("the new chain may have begun in some regions only: `pghc up` completes it")
    views = [cluster.view(name) for name in cluster.topology.names]
    with terminal.bar("beginning a new chain"), Lease(views[0], "`pghc begin`", fresh=True):
        begin_chain(views)
        wait_for_mesh(views)
    terminal.say("The lab's chain is empty in every region.")
