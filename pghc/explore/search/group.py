"""Plays the runs of one group of transactions, for as long as the checker asks for more."""

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import chain, permutations

from pghc.errors import BadInput
from pghc.explore.checker.present_time import LONG_GAP
from pghc.explore.checker.refinement import Need, judge_trial
from pghc.explore.checker.serializability import Check
from pghc.explore.model.evidence import PlayedGroup, Ranges, Runs
from pghc.explore.model.history import PlayedRun, effects_of
from pghc.explore.model.schedule import Schedule, serial
from pghc.explore.model.schema import StartState
from pghc.explore.model.transaction import Transaction
from pghc.explore.model.values import Column
from pghc.explore.replication.regions import ReplicatedRegions
from pghc.explore.search import sequences

#: Through all serial orders, if a transaction may choose by chance.
MORE_PASSES = 6


class GroupPlayer:
    """Plays the serial and replicated runs of one group of transactions until the checker has a verdict."""

    def __init__(
        self,
        regions: ReplicatedRegions,
        start: StartState,
        transactions: Sequence[Transaction],
        schedules: Sequence[Schedule],
        ignored: frozenset[Column],
    ) -> None:
        self._regions, self._start, self._schedules, self._ignored = regions, start, schedules, ignored
        self._play = partial(regions.play, start, transactions)
        self._other_clocks = list(chain.from_iterable(schedule.other_clocks() for schedule in schedules))
        orders = len(schedules) + (len(self._other_clocks) if regions.depends_on_clock else 0)
        self.unplayed = PlayedGroup(transactions, replication=regions.replication, orders=orders, start=start)

    def check(
        self, played: Callable[[], None], *, with_ranges: bool, may_skip: bool, draws: Sequence[Collection[str]] = ()
    ) -> Check:
        """Play the runs that the checker asks for, until it returns the group's check.

        ``played`` is called after each schedule. ``draws``: the sequences that each may use, to save a pass.
        """
        trial, larger = self._first_pass(with_ranges, draws)
        done = set() if larger else {Need.TABLES_IN_ORDER}
        while isinstance(answer := judge_trial(trial, self._ignored, done, may_skip=may_skip), Need):
            if answer is Need.TABLES_IN_ORDER:
                self._regions.keep_in_order(larger)
                trial, larger = self._first_pass(with_ranges, draws)
                done = set() if larger else {answer}
                played, may_skip = lambda: None, False
            else:
                trial = self._extend_trial(answer, trial, larger, played)
                done.add(answer)
        return answer

    def _first_pass(self, with_ranges: bool, draws: Sequence[Collection[str]]) -> tuple[PlayedGroup, set[str]]:
        """Start a trial with one run of each serial order.

        Also returns the larger tables that it reads. To save time, only this pass has their rows in order.
        """
        ranges_for = partial(sequences.ranges_for, start=self._start, catalog=self._regions.catalog)
        expected = ranges_for(sequences.shared_by(enumerate(draws))) if with_ranges else {}
        runs = self._serial_pass(expected)
        effects = chain.from_iterable(run.effects.items() for run in runs)
        users = sequences.shared_by((number, effect.draws) for number, effect in effects)
        ranges = ranges_for(users) if with_ranges else {}
        larger = self._regions.not_in_order(chain.from_iterable(effect.reads.tables for effect in effects_of(runs)))
        if ranges != expected or larger:
            runs = self._pass_in_order(larger, ranges)
        return replace(self.unplayed, runs=Runs([runs]), shared=tuple(users), ranges=ranges), larger

    def _extend_trial(
        self, need: Need, trial: PlayedGroup, larger: set[str], played: Callable[[], None]
    ) -> PlayedGroup:
        """The trial with these further runs."""
        passes, replicated = list(trial.runs.passes), list(trial.runs.replicated)
        match need:
            case Need.WATCHED_PASS:
                trial = replace(trial, watched=self._watched_pass(trial, larger))
            case Need.SCHEDULES:
                self._add_runs(self._schedules, trial.ranges, replicated, played)
            case Need.OTHER_CLOCKS:
                count = played if self._regions.depends_on_clock else lambda: None  # only then do they count as orders
                self._add_runs(self._other_clocks, trial.ranges, replicated, count)
                trial = replace(trial, all_clocks=True)
            case Need.LONG_GAPS:
                replicated += [self._play(schedule, trial.ranges, LONG_GAP) for schedule in self._most_concurrent()]
            case Need.LAST_PASS:
                passes.append(self._serial_pass(trial.ranges))
            case Need.MORE_PASSES:
                passes += [self._serial_pass(trial.ranges) for _ in range(MORE_PASSES)]
        return replace(trial, runs=Runs(passes, replicated))

    def _serial_pass(self, ranges: Ranges) -> list[PlayedRun]:
        """Play the transactions once in each serial order."""
        return [self._play(serial(order), ranges) for order in permutations(range(len(self.unplayed.names)))]

    def _pass_in_order(self, tables: set[str], ranges: Ranges) -> list[PlayedRun]:
        """Play each serial order, while these tables keep the order of their rows."""
        self._regions.keep_in_order(tables)
        runs = self._serial_pass(ranges)
        self._regions.keep_in_order(tables, is_kept=False)
        return runs

    def _watched_pass(self, trial: PlayedGroup, larger: set[str]) -> list[PlayedRun]:
        """Play each serial order, and record which rows of the written tables each transaction looks at.

        Empty if a transaction does something else while it is watched. For example, COPY then refuses to insert.
        """
        usual = list(effects_of(trial.runs.serial))
        written = set[str]().union(*(effect.writes for effect in usual))
        with suppress(BadInput), self._regions.watching(trial.transactions, written) as is_watching:
            runs = self._pass_in_order(larger, trial.ranges) if is_watching else []
            if [effect.outline for effect in effects_of(runs)] == [effect.outline for effect in usual]:
                return runs
        return []

    def _add_runs(
        self, schedules: Sequence[Schedule], ranges: Ranges, runs: list[PlayedRun], played: Callable[[], None]
    ) -> None:
        """Play each schedule, append its run to ``runs``, and report progress through ``played``."""
        for schedule in schedules:
            runs.append(self._play(schedule, ranges, like=self._replayable_run(schedule, runs)))
            played()

    def _replayable_run(self, schedule: Schedule, runs: Sequence[PlayedRun]) -> PlayedRun | None:
        """A run in which all operations have run in the same order, and on the same rows, as they will here."""
        if not all(transaction.operation for transaction in self.unplayed.transactions):
            return None
        commits = [step.transaction for step in schedule.steps() if schedule.runs(step)]
        for run in runs:
            if list(run.effects) == commits and run.schedule.homes == schedule.homes:
                has_same_past = all(run.schedule.seen_by(number) == schedule.seen_by(number) for number in commits)
                if has_same_past and not any(row.table.acts_on_arrival for row in run.rows()):
                    return run
        return None

    def _most_concurrent(self) -> list[Schedule]:
        """The schedule with the most pairs that have not seen each other, for each kind of delivery."""
        chosen: list[Schedule] = []
        for admits in self.unplayed.deliveries.values():
            schedule = max(filter(admits, self._schedules), key=lambda schedule: schedule.concurrency)
            if schedule.concurrency and schedule not in chosen:
                chosen.append(schedule)
        return chosen
