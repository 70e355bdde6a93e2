"""Joins the stages: starts one scratch server, and has all groups of transactions searched under each replication."""

import os
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from itertools import combinations_with_replacement
from math import comb

from pghc.errors import BadInput, PghcError, raised
from pghc.explore.analysis.summary import Summary
from pghc.explore.checker.survey import Survey
from pghc.explore.executors.application import commands, setup, workbench
from pghc.explore.executors.application.commands import Application
from pghc.explore.executors.application.setup import OTHER_DATABASE
from pghc.explore.executors.application.workbench import Workbench
from pghc.explore.executors.contract import Crashed, TooSlow
from pghc.explore.executors.environment import IN_UTC, in_our_process
from pghc.explore.input import config
from pghc.explore.input.accept import check_names, entry_of
from pghc.explore.input.config import check_ignore_form, ignored_in
from pghc.explore.input.sources import Input, Source, read
from pghc.explore.model.evidence import Reach, SearchEvidence, UnrepeatableWork
from pghc.explore.model.findings import WarningKind
from pghc.explore.model.history import Effect
from pghc.explore.model.products import POSTGRES
from pghc.explore.model.schedule import Schedule, anywhere, in_turn
from pghc.explore.model.schema import FIRST_ROWS, Schema
from pghc.explore.model.transaction import Operation
from pghc.explore.model.values import Column
from pghc.explore.postgres import template
from pghc.explore.postgres.catalog import Catalog
from pghc.explore.postgres.template import Scratch
from pghc.explore.replication.regions import ReplicatedRegions, Site, connected, new_sites
from pghc.explore.report.html import ReportOrigin
from pghc.explore.report.once import FirstLook
from pghc.explore.report.text import scope_of
from pghc.explore.report.values import answer
from pghc.explore.result import Result
from pghc.explore.search.cache_probes import Probes
from pghc.explore.search.engine import Group, Search, unplayed_checks
from pghc.explore.search.listener import Listener
from pghc.explore.search.start_states import StartStateSearch
from pghc.explore.wording import printable, quoted
from pghc.host import Progress
from pghc.host.scratch_postgres import NAME
from pghc.host.sql import scripts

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
    - ``accept``: for the name of a cause, a warning or a doubt, the reason why it does not fail the run.
    - ``repeats``: how often the search for start states repeats a transaction. The default is 50, and 0 turns it off.
    - ``ready``: a shell command that succeeds once the server has started.
    - ``operations``: those of an application that opens its own connections, by name.
    - ``migrate``, ``serve``, ``seed``: they make its schema, start its server, and make its first rows.

    The last four are shell commands, which find the database in ``DATABASE_URL``. All but ``serve`` may be functions.
    If ``migrate`` or ``seed`` needs an argument, it gets that URL. An operation gets the number of its client.

    If an error or an interrupt ends the run after a finding, the report so far is a note of the exception.
    """
    __tracebackhide__ = True  # pytest then shows the caller's line
    given = {"replication": replication, "ignore": ignore, "accept": accept, "operations": operations}
    results: list[Result] = []
    try:
        options = config.parse_settings(
            given | {"migrate": migrate, "serve": serve, "seed": seed, "ready": ready, "repeats": repeats}
        )
        exploration = Exploration(read(sources, ordered, options).only(only), together, triples, ranges, timeout)
        exploration.run(Listener(), lambda summarize: results.append(Result(summarize(), exploration.origin)))
    except BaseException as error:
        if results and results[0].causes:
            error.add_note(str(results[0]))
        if isinstance(error, BadInput):  # its message names the place, and our frames would bury that
            raise error.with_traceback(None) from error.__cause__
        raise
    return results[0]


@contextmanager
def started(
    schema: Sequence[scripts.Script],
    timeout: float,
    progress: Progress,
    replication: str = POSTGRES,
    *,
    for_operations: bool = False,
) -> Iterator[ReplicatedRegions]:
    """Regions with this schema, for several calls of `Exploration.run_on`. Raises `BadInput`, `ClusterError`."""
    with template.started(timeout, progress, on_loopback=for_operations) as scratch, ExitStack() as stack:
        scratch.load(schema)
        catalog, bench = scratch.install(), None
        if for_operations:
            application = stack.enter_context(commands.opened(config.ExploreSettings(), scratch))
            stack.enter_context(in_our_process(application.variables))
            bench = stack.enter_context(workbench.opened(application, scratch, catalog))
        yield stack.enter_context(_connected(scratch, catalog, replication, bench))


@contextmanager
def _connected(
    scratch: Scratch, catalog: Catalog, replication: str, bench: Workbench | None
) -> Iterator[ReplicatedRegions]:
    """Create the regions' databases, and link them with this kind of replication during the block."""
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
            raise BadInput(f"the timeout {self.timeout:g} is out of range", "Use 0.001 to 3,600 seconds.")
        if self.together and self.triples:
            raise BadInput("`together` and `triples` exclude each other", "Use one of them.")
        if self.together and count > MOST_TOGETHER:
            what = f"{count} transactions cannot run together, because the limit is {MOST_TOGETHER}"
            raise BadInput(what, "Give fewer, or leave out `together` to try all pairs.")
        if (schedules := self._count_schedules(POSTGRES)) > MOST_SCHEDULES:
            what = f"{count} transactions have {schedules:,} schedules, and the limit is {MOST_SCHEDULES:,}"
            raise BadInput(what, "Split them into groups that share no table, and explore each group.")
        check_ignore_form(self.given.settings.ignore)
        check_names(self.given.settings.accept, self.operations)

    @property
    def orders(self) -> int:
        """The number of schedules, under all replications together."""
        return sum(map(self._count_schedules, self.replications))

    @property
    def scope(self) -> str:
        """The groups to explore, in words."""
        return scope_of(self.given.transactions, together=self.together, triples=self.triples)

    @property
    def repeats(self) -> int:
        """How often the search for start states repeats a transaction. 0 if there is no such search."""
        repeats = self.given.settings.repeats
        if self.together:
            return 0
        return config.REPEATS if repeats is None else repeats

    @property
    def stages(self) -> int:
        """The number of stages for a `Listener`. All replications share one search for start states."""
        return 2 * len(self.replications) + 1 if self.repeats else len(self.replications)

    @property
    def origin(self) -> ReportOrigin:
        """The explored files and the start time, for the report."""
        return ReportOrigin(self.given.paths, self.began)

    def run(self, listener: Listener, report: Callable[[Callable[[], Summary]], None]) -> None:
        """Start a scratch server, and search all groups under each replication.

        Calls ``report`` before the clean-up, with a function that sums the runs up.
        It does so after an interrupt, too, and after an error unless that only says that the input is wrong.
        """
        searches = _Searches(self, Schema(), frozenset(), None, listener)
        with ExitStack() as stack:
            try:
                scratch, catalog, bench = self._prepare(stack, listener.begins)
                ignored = ignored_in(self.given.settings.ignore, catalog.schema)
                searches = _Searches(self, catalog.schema, ignored, bench, listener)
                searches.run(scratch, catalog, stack.enter_context(ExitStack()))
            except BaseException as error:
                if searches.has_checks or isinstance(error, TooSlow | Crashed) or _is_interrupt(error):
                    report(partial(searches.summary, _why_stopped(error)))
                raise
            report(searches.summary)

    def run_on(self, regions: ReplicatedRegions, progress: Progress, played: Callable[[], None]) -> Result:
        """Explore on regions that have the schema already. ``played`` is called whenever a stage advances."""
        schema, listener = regions.catalog.schema, Listener(begins=progress, advances=played)
        searches = _Searches(self, schema, ignored_in(self.given.settings.ignore, schema), None, listener)
        searches.on_first_rows(regions)
        searches.on_further_states(regions)
        return Result(searches.summary(), self.origin)

    def run_once(self, progress: Progress) -> FirstLook:
        """Run each transaction alone."""
        effects: dict[str, Effect | BadInput] = {}
        with ExitStack() as stack:
            scratch, catalog, bench = self._prepare(stack, progress)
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
        return FirstLook(effects, catalog.keyless, bench.observations.outputs if bench else {})

    def _prepare(self, stack: ExitStack, progress: Progress) -> tuple[Scratch, Catalog, Workbench | None]:
        """The scratch server with the schema and the first rows, and the application on its workbench."""
        settings = self.given.settings
        scratch = stack.enter_context(template.started(self.timeout, progress, on_loopback=settings.has_application))
        progress("loading the schema")
        scratch.load(self.given.schema)
        users = stack.enter_context(commands.opened(settings, scratch)) if settings.has_application else None
        if users:
            setup.prepare(users, scratch, progress)
        catalog, bench = scratch.install(), None
        check_names(settings.accept, self.operations, catalog.schema.tables.values())
        if users and any(transaction.operation for transaction in self.given.transactions):
            progress("starting the application")
            bench = stack.enter_context(workbench.opened(users, scratch, catalog))
        return scratch, catalog, bench

    @property
    def operations(self) -> list[str]:
        """The names of all transactions, including the ones that are left out."""
        return [*(transaction.name for transaction in self.given.transactions), *self.given.left_out]

    @property
    def replications(self) -> Sequence[str]:
        return self.given.settings.replication or [POSTGRES]

    @property
    def _sizes(self) -> Sequence[int]:
        """The numbers of transactions per group: 2, and also 3 if triples are explored."""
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
        schema: Schema,
        ignored: frozenset[Column],
        bench: Workbench | None,
        listener: Listener,
    ) -> None:
        self._exploration, self._given, self._schema, self._ignored = exploration, exploration.given, schema, ignored
        self._bench, self._listener = bench, listener
        self._groups = list(exploration.groups())
        self._searches: dict[str, Search] = {}
        self._states: StartStateSearch | None = None

    @property
    def has_checks(self) -> bool:
        """Whether any search has checked at least one order so far."""
        return any(search.orders for search in self._searches.values())

    def run(self, scratch: Scratch, catalog: Catalog, links: ExitStack) -> None:
        """Search under each replication in turn, and probe the application for timers and caches.

        The last regions stay connected until the caller closes ``links``.
        """
        bench, progress = self._bench, self._listener.begins
        if bench:
            progress("running each operation alone")
            probes = Probes(bench, self._given.transactions)
            for name, effect in probes.begin():
                if not effect.sql and not self._is_accepted_as_untested(name):
                    raise _not_reached(bench.application, name, effect)
        for replication in self._exploration.replications:
            progress("connecting three regions")
            links.close()
            regions = links.enter_context(_connected(scratch, catalog, replication, bench))
            self.on_first_rows(regions)
            if bench and not bench.observations.probes:
                progress("looking for timers and caches")
                probes.finish()
            self.on_further_states(regions)

    def _is_accepted_as_untested(self, name: str) -> bool:
        operations = self._exploration.operations
        entries = [entry_of(entry, "", operations) for entry in self._given.settings.accept]
        return any(entry.covers_warning(WarningKind.UNTESTED, name) for entry in entries)

    def on_first_rows(self, regions: ReplicatedRegions) -> None:
        """Search all groups from the initial rows, under the replication of these regions."""
        ranges = self._exploration.ranges or self._given.settings.ranges
        search = Search(regions, self._groups, self._ignored, self._listener, ranges=ranges)
        self._searches[regions.replication] = search
        with in_our_process(os.environ | IN_UTC):
            search.run()

    def on_further_states(self, regions: ReplicatedRegions) -> None:
        """Play pairs from further start states. The first call searches for those states.

        An error on a later state is not raised. It ends the search, which leaves the run incomplete.
        """
        repeats = self._exploration.repeats
        if not repeats or (self._states and self._states.reach.error):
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
                    states.run(self._listener)
                self._searches[regions.replication].follow(states.leads, states.reach)
            except BadInput as error:
                states.reach.error, states.reach.remedy = error.what, error.remedy

    def summary(self, stop: str = "") -> Summary:
        evidence = SearchEvidence(
            self._schema,
            self._given.transactions,
            together=self._exploration.together,
            observations=self._bench.observations if self._bench else UnrepeatableWork(),
            reach=self._states.reach if self._states else Reach(),
            left_out=self._given.left_out,
            other_databases=self._given.settings.other_databases,
            has_crossed_midnight=datetime.now(UTC).date() != self._exploration.began.date(),
            stop=stop,
        )
        surveys = [search.survey(evidence) for search in self._searches.values()]
        for replication in self._exploration.replications[len(surveys) :]:
            surveys.append(
                Survey(replace(evidence, replication=replication), unplayed_checks(self._groups, replication))
            )
        return Summary(surveys, self._given.settings.accept)


def _is_interrupt(error: BaseException | None) -> bool:
    """Whether the error is an interrupt, or was raised during one.

    An interrupt in the middle of a query may turn into an error of its connection.
    """
    return error is not None and (isinstance(error, KeyboardInterrupt | SystemExit) or _is_interrupt(error.__context__))


def _why_stopped(error: BaseException) -> str:
    if _is_interrupt(error):
        return "it was interrupted"
    return error.what if isinstance(error, PghcError) else raised(error)


def _not_reached(application: Application, name: str, effect: Effect) -> BadInput:
    """The error for an operation that has sent no SQL. Each further run might change another database."""
    what = f"the operation {quoted([name])} has not reached {NAME}, so the exploration has stopped"
    accept = f"If it needs no database on the first rows, accept {quoted([WarningKind.UNTESTED.name_for(name)])}."
    return application.refusal(what, f"Its client gets {answer(effect.answer)}. {OTHER_DATABASE} {accept}")
