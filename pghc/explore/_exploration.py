"""Joins the stages: starts one scratch server, and has all groups of transactions searched under each replication."""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import combinations_with_replacement
from math import comb

from pghc._sql import scripts
from pghc.cluster import Progress
from pghc.errors import BadInput
from pghc.explore._analysis.summary import Summary
from pghc.explore._executors.application import commands, setup, workbench
from pghc.explore._executors.application.commands import Application
from pghc.explore._executors.application.setup import OTHER_DATABASE
from pghc.explore._executors.application.workbench import Workbench
from pghc.explore._executors.contract import TooSlow
from pghc.explore._executors.environment import IN_UTC, in_our_process, other_databases
from pghc.explore._input import config
from pghc.explore._input.accept import check_names
from pghc.explore._input.ignore import check_form, ignored_in
from pghc.explore._input.sources import Input, Source, read
from pghc.explore._model.evidence import Evidence, Observations, Reach
from pghc.explore._model.history import Effect
from pghc.explore._model.products import POSTGRES
from pghc.explore._model.rows import FIRST_ROWS
from pghc.explore._model.schedule import Schedule, anywhere, in_turn
from pghc.explore._model.transaction import Operation
from pghc.explore._postgres import template
from pghc.explore._postgres.catalog import Catalog
from pghc.explore._postgres.server import NAME
from pghc.explore._postgres.template import Scratch
from pghc.explore._replication.regions import Regions, Site, connected, new_sites
from pghc.explore._report.once import FirstLook
from pghc.explore._report.text import scope_of
from pghc.explore._report.values import answer
from pghc.explore._result import Result
from pghc.explore._search.cache_probes import Probes
from pghc.explore._search.engine import Group, Search
from pghc.explore._search.start_states import StartStateSearch
from pghc.explore._wording import listed, printable, quoted

MOST_SCHEDULES = 25_000
MOST_TOGETHER = 4
TIMEOUT = 10.0


def explore(
    *sources: Source,
    ordered: Collection[str] = (),
    together: bool = False,
    triples: bool = False,
    ranges: bool = False,
    timeout: float = TIMEOUT,
    replication: str | Collection[str] = (),
    ignore: Collection[str] = (),
    accept: Mapping[str, str] | None = None,
    operations: Mapping[str, Operation] | None = None,
    migrate: Operation | None = None,
    serve: str | None = None,
    seed: Operation | None = None,
    ready: str | None = None,
    repeats: int | None = None,
    only: Collection[str] = (),
) -> Result:
    """Run transactions in every order in which three regions can see them. Raises `BadInput`, `ClusterError`.

    A source is SQL, the path of a file or folder, or a dictionary of transactions. In SQL, a transaction follows a line
    ``-- name: NAME``, and the text before the first name is schema. In a dictionary, it is SQL or a function of a
    psycopg connection. One file may be TOML, with the arguments from ``replication`` on, ``ordered`` and ``ranges``.

    - ``ordered``: the names of transactions that go through `pghc.core`.
    - ``together``: run exactly these transactions at once, not all pairs.
    - ``triples``: run all triples, too.
    - ``ranges``: each region has its own range of every sequence.
    - ``timeout``: seconds for one transaction.
    - ``only``: explore only the transactions with these names.
    - ``replication``: "postgres" (the default), "pglogical", "pgactive", "spock", several of these, or "all".
    - ``ignore``: columns whose values do not matter, as "TABLE.COLUMN".
    - ``accept``: for the name of a cause or a warning, the reason why it does not fail the run.
    - ``repeats``: how often the search for start states repeats a transaction. The default is 50, and 0 turns it off.
    - ``ready``: a shell command that succeeds once the server has started.
    - ``operations``: those of an application that opens its own connections, by name.
    - ``migrate``, ``serve``, ``seed``: they make its schema, start its server, and make its first rows.

    The last four are shell commands, which find the database in ``DATABASE_URL``. All but ``serve`` may be functions.
    If ``migrate`` or ``seed`` needs an argument, it gets that URL. An operation gets the number of its client.
    """
    __tracebackhide__ = True  # pytest then shows the caller's line
    given = {"replication": replication, "ignore": ignore, "accept": accept, "operations": operations}
    try:
        options = config.checked(
            given | {"migrate": migrate, "serve": serve, "seed": seed, "ready": ready, "repeats": repeats}
        )
        exploration = Exploration(read(sources, ordered, options).only(only), together, triples, ranges, timeout)
        if variables := exploration.other_databases:
            logging.getLogger("pghc.explore").warning(caution(variables))
        return Result(exploration.run(lambda _: None, lambda: None))
    except BadInput as error:  # its message names the place, and our frames would bury that
        raise error.with_traceback(None) from error.__cause__


@contextmanager
def started(
    schema: Sequence[scripts.Script],
    timeout: float,
    progress: Progress,
    replication: str = POSTGRES,
    *,
    for_operations: bool = False,
) -> Iterator[Regions]:
    """Regions with this schema, for several calls of `Exploration.run_on`. Raises `BadInput`, `ClusterError`."""
    with template.started(timeout, progress, on_loopback=for_operations) as scratch, ExitStack() as stack:
        scratch.load(schema)
        catalog, bench = scratch.install(), None
        if for_operations:
            application = stack.enter_context(commands.opened(config.Settings(), scratch))
            stack.enter_context(in_our_process(application.variables))
            bench = stack.enter_context(workbench.opened(application, scratch, catalog))
        yield stack.enter_context(_connected(scratch, catalog, replication, bench))


@contextmanager
def _connected(scratch: Scratch, catalog: Catalog, replication: str, bench: Workbench | None) -> Iterator[Regions]:
    suffix = "" if replication == POSTGRES else f" {replication}"
    with (
        new_sites(scratch, catalog, suffix, bench) as sites,
        connected(scratch, catalog, sites, replication) as regions,
    ):
        yield regions


@dataclass(frozen=True)
class Exploration:
    """What to explore. Raises `BadInput` at once if that is too much, or if a name is wrong."""

    given: Input
    together: bool = False
    triples: bool = False
    ranges: bool = False
    timeout: float = TIMEOUT
    began: datetime = field(default_factory=lambda: datetime.now(UTC))

    def __post_init__(self) -> None:
        count = len(self.given.transactions)
        if not 0.001 <= self.timeout <= 3600:
            raise BadInput(f"the time-out {self.timeout:g} is out of range", "Use 0.001 to 3,600 seconds.")
        if self.together and self.triples:
            raise BadInput("`together` and `triples` exclude each other", "Use one of them.")
        if self.together and count > MOST_TOGETHER:
            what = f"{count} transactions cannot run together, because the limit is {MOST_TOGETHER}"
            raise BadInput(what, "Give fewer, or leave out `together` to try all pairs.")
        if (schedules := self._count_schedules(POSTGRES)) > MOST_SCHEDULES:
            what = f"{count} transactions have {schedules:,} schedules, and the limit is {MOST_SCHEDULES:,}"
            raise BadInput(what, "Split them into groups that share no table, and explore each group.")
        check_form(self.given.settings.ignore)
        check_names(self.given.settings.accept, self._operations)

    @property
    def orders(self) -> int:
        """The number of schedules, under all replications together."""
        return sum(map(self._count_schedules, self._replications))

    @property
    def scope(self) -> str:
        return scope_of(self.given.transactions, together=self.together, triples=self.triples)

    @property
    def other_databases(self) -> tuple[str, ...]:
        return other_databases() if self.given.settings.has_application else ()

    def run(self, progress: Progress, played: Callable[[], None]) -> Summary:
        """``progress`` gets the name of each step. ``played`` is called after each of the `orders`."""
        variables = self.other_databases
        with self._prepared(progress) as (scratch, catalog, bench):
            searches = _Searches(self, catalog, bench, progress, played)
            if bench:
                progress("running each operation alone")
                probes = Probes(bench, self.given.transactions)
                _check_reached(bench.application, probes.first)
            for replication in self._replications:
                progress("connecting three regions")
                with _connected(scratch, catalog, replication, bench) as regions:
                    searches.on_first_rows(regions)
                    if bench and not bench.observations.probes:
                        progress("looking for timers and caches")
                        probes.finish()
                    searches.on_further_states(regions)
        progress("looking for the causes")
        return searches.summary(variables)

    def run_on(self, regions: Regions, progress: Progress, played: Callable[[], None]) -> Result:
        """Like `run`, on regions that have the schema already."""
        searches = _Searches(self, regions.catalog, None, progress, played)
        searches.on_first_rows(regions)
        searches.on_further_states(regions)
        return Result(searches.summary(()))

    def run_once(self, progress: Progress) -> FirstLook:
        """Run each transaction alone."""
        effects: dict[str, Effect | BadInput] = {}
        with self._prepared(progress) as (scratch, catalog, bench), ExitStack() as stack:
            site = Site("alone", scratch, catalog, bench, stack)
            for transaction in self.given.transactions:
                progress(f"running {printable(transaction.name)}")
                site.begin(FIRST_ROWS)
                try:
                    effects[transaction.name] = site.executor_of(transaction).run(0, transaction)
                except TooSlow:
                    raise
                except BadInput as error:
                    effects[transaction.name] = error
        return FirstLook(effects, catalog.keyless)

    @contextmanager
    def _prepared(self, progress: Progress) -> Iterator[tuple[Scratch, Catalog, Workbench | None]]:
        """The scratch server with the schema and the first rows, and the application on its workbench."""
        settings = self.given.settings
        with (
            template.started(self.timeout, progress, on_loopback=settings.has_application) as scratch,
            ExitStack() as stack,
        ):
            progress("loading the schema")
            scratch.load(self.given.schema)
            users = stack.enter_context(commands.opened(settings, scratch)) if settings.has_application else None
            if users:
                setup.prepare(users, scratch, progress)
            catalog, bench = scratch.install(), None
            check_names(settings.accept, self._operations, catalog.schema.tables.values())
            if users and any(transaction.operation for transaction in self.given.transactions):
                progress("starting the application")
                bench = stack.enter_context(workbench.opened(users, scratch, catalog))
            yield scratch, catalog, bench

    @property
    def _operations(self) -> list[str]:
        return [*(transaction.name for transaction in self.given.transactions), *self.given.left_out]

    @property
    def _replications(self) -> Sequence[str]:
        return self.given.settings.replication or [POSTGRES]

    @property
    def _sizes(self) -> Sequence[int]:
        return (2, 3) if self.triples else (2,)

    def _count_schedules(self, replication: str) -> int:
        def count(schedules: Sequence[Schedule]) -> int:
            if replication == POSTGRES:
                return len(schedules)
            return sum(1 + len(schedule.other_clocks()) for schedule in schedules)  # each order of the commits

        transactions = len(self.given.transactions)
        if self.together:
            return count(in_turn(transactions))
        return sum(comb(transactions + size - 1, size) * count(anywhere(size)) for size in self._sizes)

    def groups(self) -> Iterator[Group]:
        transactions = self.given.transactions
        if self.together:
            yield transactions, in_turn(len(transactions))
            return
        for size in self._sizes:
            for group in combinations_with_replacement(transactions, size):
                yield group, anywhere(size)


class _Searches:
    """One search for each replication. They share the start states, which are found on one database."""

    def __init__(
        self,
        exploration: Exploration,
        catalog: Catalog,
        bench: Workbench | None,
        progress: Progress,
        played: Callable[[], None],
    ) -> None:
        self._exploration, self._given, self._schema = exploration, exploration.given, catalog.schema
        self._bench, self._progress, self._played = bench, progress, played
        self._ignored = ignored_in(self._given.settings.ignore, catalog.schema)
        self._searches: list[Search] = []
        self._states: StartStateSearch | None = None

    def on_first_rows(self, regions: Regions) -> None:
        ranges = self._exploration.ranges or self._given.settings.ranges
        self._searches.append(Search(regions, FIRST_ROWS, self._ignored, self._played, ranges=ranges))
        with in_our_process(os.environ | IN_UTC):
            self._searches[-1].run(list(self._exploration.groups()), self._progress)

    def on_further_states(self, regions: Regions) -> None:
        """A refusal on a later state is not a counterexample. So it ends the search, and does not fail the run."""
        repeats = config.REPEATS if self._given.settings.repeats is None else self._given.settings.repeats
        if self._exploration.together or not repeats or (self._states and self._states.reach.is_cut_short):
            return
        is_first = self._states is None
        self._states = states = self._states or StartStateSearch(
            regions, self._given.transactions, self._ignored, repeats
        )
        with (
            in_our_process(os.environ | IN_UTC),
            self._bench.noting_in(states.reach.observations) if self._bench else nullcontext(),
        ):
            try:
                if is_first:
                    states.run(self._progress)
                self._searches[-1].follow(states.leads, states.reach, self._progress)
            except BadInput as error:
                states.reach.error, states.reach.is_cut_short = error.what, True

    def summary(self, variables: tuple[str, ...]) -> Summary:
        evidence = Evidence(
            self._schema,
            self._given.transactions,
            together=self._exploration.together,
            observations=self._bench.observations if self._bench else Observations(),
            reach=self._states.reach if self._states else Reach(),
            left_out=self._given.left_out,
            other_databases=variables,
            has_crossed_midnight=datetime.now(UTC).date() != self._exploration.began.date(),
        )
        return Summary([search.survey(evidence) for search in self._searches], self._given.settings.accept)


def caution(variables: Sequence[str]) -> str:
    return (
        f"Your commands get {printable(listed(variables))}, which may name another database. If the application uses "
        "that, `migrate` and the operations change it, and their work there is not judged. Unset it, or set it to "
        "$DATABASE_URL in each command."
    )


def _check_reached(application: Application, effects: Mapping[str, Effect]) -> None:
    if not any(effect.sql for effect in effects.values()):
        name, last = list(effects.items())[-1]
        remedy = f"The client of {quoted([name])} gets {answer(last.answer)}. {OTHER_DATABASE}"
        raise application.refusal(f"no operation has reached {NAME}", remedy)
