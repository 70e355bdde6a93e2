"""Plays a schedule on three databases that replicate to each other, or on a fourth that stands alone.

Each transaction arrives exactly when its schedule says so.
"""

import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import replace
from pathlib import Path

from pghc.explore.executors import read_sets
from pghc.explore.executors.application.workbench import ApplicationExecutor, Workbench
from pghc.explore.executors.contract import Executor, now
from pghc.explore.executors.sql import OWNERS_SETTINGS, SqlExecutor
from pghc.explore.model.evidence import Ranges
from pghc.explore.model.history import Effect, Loss, PlayedRun
from pghc.explore.model.products import POSTGRES, PRODUCTS
from pghc.explore.model.schedule import REGIONS, Schedule, Step, serial
from pghc.explore.model.schema import StartState, State
from pghc.explore.model.transaction import Transaction
from pghc.explore.model.values import MILLISECOND, SECOND
from pghc.explore.postgres.catalog import Catalog
from pghc.explore.postgres.database import ALWAYS_IN_ORDER, RUNS_PER_VACUUM, ScratchDatabase
from pghc.explore.postgres.template import Scratch
from pghc.explore.replication import last_writer_wins, logical
from pghc.explore.replication.links import Links
from pghc.host.scratch_postgres import ServerLog

#: At least between two transactions, so that a clock with milliseconds tells them apart.
GAP = MILLISECOND


class Site:
    """A new copy of the template, with an executor for each form of transaction."""

    def __init__(
        self, name: str, scratch: Scratch, catalog: Catalog, workbench: Workbench | None, stack: ExitStack
    ) -> None:
        scratch.copy(name, OWNERS_SETTINGS)
        self.database = ScratchDatabase(name, stack.enter_context(closing(scratch.connect(name))), catalog)
        direct = SqlExecutor(self.database, scratch.connect_as_owner(name), catalog, scratch.timeout)
        self.executors: list[Executor] = [stack.enter_context(closing(direct))]
        if workbench:
            writer = stack.enter_context(closing(scratch.connect(name)))
            self.executors.append(ApplicationExecutor(workbench, self.database, writer))
        self._runs = 0

    def executor_of(self, transaction: Transaction) -> Executor:
        return self.executors[0 if transaction.operation is None else 1]

    def begin(self, start: StartState) -> None:
        """Load the start state for a new run, after an occasional vacuum."""
        self._runs += 1
        if self._runs % RUNS_PER_VACUUM == 0:
            self.database.vacuum()
        self.database.load(start)


@contextmanager
def new_sites(
    scratch: Scratch, catalog: Catalog, suffix: str = "", workbench: Workbench | None = None
) -> Iterator[list[Site]]:
    """One site for the serial orders, and one for each region. ``suffix`` sets their names apart from earlier ones."""
    with ExitStack() as stack:
        yield [Site(name + suffix, scratch, catalog, workbench, stack) for name in ("alone", *REGIONS)]


@contextmanager
def connected(
    scratch: Scratch, catalog: Catalog, sites: Sequence[Site], replication: str
) -> Iterator[ReplicatedRegions]:
    """Let the regions replicate to each other until the block ends. Raises `ClusterError`."""
    databases = [site.database for site in sites[1:]]
    linked: AbstractContextManager[Links]
    if replication == POSTGRES:
        linked = logical.linked(scratch.server, databases)
    else:
        linked = last_writer_wins.linked(scratch, catalog, databases, PRODUCTS[replication])
    with linked as links:
        yield ReplicatedRegions(scratch.server.log, catalog, sites, replication, links)


class ReplicatedRegions:
    """Plays schedules on the linked regions, and serial orders on a database that stands alone."""

    def __init__(self, log: Path, catalog: Catalog, sites: Sequence[Site], replication: str, links: Links) -> None:
        self.catalog = catalog
        self.replication = replication
        self.depends_on_clock = links.depends_on_clock
        self._alone, *self._regions = sites
        self._links = links
        self._log = log
        self._watched: frozenset[str] = frozenset()

    def play(
        self,
        start: StartState,
        transactions: Sequence[Transaction],
        schedule: Schedule,
        ranges: Ranges,
        gap: int = GAP,
        like: PlayedRun | None = None,
    ) -> PlayedRun:
        """Run a schedule from a start state. Raises `BadInput`.

        ``gap``: microseconds between two transactions. ``like``: a run in which each operation has seen the same rows.
        Its writes are then committed again, which saves the requests.
        """
        is_replicated = len(schedule.orders) > 1
        sites = self._regions if is_replicated else [self._alone]
        for site in sites:
            site.begin(start)
        self._links.prepare(len(transactions))

        effects: dict[int, Effect] = {}
        states: dict[Step, State] = {}
        losses: dict[Step, tuple[Loss, ...]] = {}
        unmatched = ""
        due = 0
        steps = schedule.steps()
        for index, step in enumerate(steps):
            site, number = sites[step.region], step.transaction
            if schedule.runs(step):
                time.sleep(min(gap, max(0, due - now())) / SECOND)
                site.database.set_positions(ranges.get(number, ()))
                effects[number] = self._run(site, number, transactions[number], like)
                due = effects[number].clock.ended + gap
                if is_replicated:
                    self._links.send(step)
            else:
                delivery = self._links.deliver(step, schedule, effects)
                unmatched = unmatched or delivery.unmatched
                if delivery.refusal:
                    under_way = [later for later in steps[index + 1 :] if later.transaction in effects]
                    self._links.drain(schedule, step, under_way)
                    return PlayedRun(
                        schedule, effects, states, step, delivery.refusal, losses, unmatched, is_replay=bool(like)
                    )
                if delivery.losses:
                    losses[step] = delivery.losses
            states[step] = site.database.state
        return PlayedRun(schedule, effects, states, losses=losses, unmatched=unmatched, is_replay=bool(like))

    def step(self, start: StartState, transaction: Transaction) -> tuple[Effect, StartState]:
        """Run one transaction on one database. Also returns the state that it leaves."""
        effect = self.play(start, [transaction], serial((0,)), {}).effects[0]
        return effect, self._alone.database.snapshot()._replace(path=(*start.path, transaction))

    @contextmanager
    def watching(self, transactions: Sequence[Transaction], tables: Iterable[str]) -> Iterator[bool]:
        """Record which rows of these tables the block's serial runs read. Yields whether any table can be watched."""
        executors = set(map(self._alone.executor_of, transactions))
        with read_sets.watching(executors, self.catalog, tables) as self._watched:
            try:
                yield bool(self._watched)
            finally:
                self._watched = frozenset()

    def not_in_order(self, tables: Iterable[str]) -> set[str]:
        """The tables that could be kept in order, but are not, because that takes time."""
        larger = {table for table in tables if (self.catalog.by_name[table].size or 0) > ALWAYS_IN_ORDER}
        return larger - self._alone.database.kept_in_order

    def keep_in_order(self, tables: set[str], *, is_kept: bool = True) -> None:
        """Start or stop keeping the rows of these larger tables in order, in every database."""
        for site in (self._alone, *self._regions):
            for executor in site.executors:
                kept = executor.database.kept_in_order
                executor.database.kept_in_order = kept | tables if is_kept else kept - tables

    def _run(self, site: Site, number: int, transaction: Transaction, like: PlayedRun | None) -> Effect:
        """Run a transaction at a site. An application's operation only repeats its writes from ``like``, if given."""
        executor, log = site.executor_of(transaction), ServerLog(self._log)
        if like and isinstance(executor, ApplicationExecutor):
            return executor.commit(number, transaction, like.effects[number])
        effect = executor.run(number, transaction)
        if any(row.table.acts_on_arrival for row, _ in effect.changes):  # its trigger may draw from any sequence
            for region in self._regions:
                region.database.drawn.update(self.catalog.schema.sequences)
        if not self._watched:
            return effect
        rows = read_sets.reported_rows(log, self.catalog)
        return replace(effect, reads=replace(effect.reads, watched=self._watched, rows=rows))
