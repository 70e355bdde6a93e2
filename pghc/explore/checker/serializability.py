"""Gives each replicated run its finding: do the regions converge, and could one database have shown all that?"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain, groupby

from pghc.explore.checker import nondeterminism
from pghc.explore.checker.dependencies import Dependencies
from pghc.explore.checker.discard_rule import Discarded, violations
from pghc.explore.checker.ignored_columns import Mask
from pghc.explore.checker.normalization import normalize_runs
from pghc.explore.checker.one_winner import second_winners
from pghc.explore.model.evidence import PlayedGroup, Runs
from pghc.explore.model.findings import AnomalyKind, Finding, RunAnomaly, Variant, worst
from pghc.explore.model.history import PlayedRun, effects_of
from pghc.explore.model.schedule import Admits, Schedule
from pghc.explore.model.schema import State
from pghc.explore.model.values import Column


@dataclass(frozen=True, eq=False)
class RunVerdict:
    """The finding of one run. ``run`` and ``serial`` have symbols, and hide the ``ignored``. ``raw`` is as it ran.

    ``doubts``: why it is unknown. ``retries``: see `retries_of`.
    """

    finding: Finding
    run: PlayedRun
    raw: PlayedRun
    serial: Sequence[PlayedRun]
    ignored: frozenset[Column]
    doubts: Sequence[RunAnomaly]
    retries: Sequence[Schedule]

    def occurs(self, admits: Admits) -> bool:
        """Whether the run can happen under this kind of delivery."""
        return admits(self.run.schedule) and not any(map(admits, self.retries))

    @property
    def is_counterexample(self) -> bool:
        return self.finding not in ("safe", "unknown")


class Check:
    """The ``verdicts`` of a trial, one for each replicated run, if the values of these columns do not matter."""

    def __init__(self, trial: PlayedGroup, ignored: frozenset[Column] = frozenset()) -> None:
        self.trial, self.ignored = trial, ignored

        # Make the runs comparable
        mask = Mask(ignored, effects_of(trial.runs.executed))
        masked = trial.runs.mapped(mask.over) if trial.runs.replicated else Runs()
        runs, discards = normalize_runs(masked, trial.labels)
        noise = nondeterminism.noise_in(self._reproducible(runs))
        runs = runs.mapped(partial(nondeterminism.without_noise, noise))
        self.serial = runs.serial
        self.discards = discards | noise

        # Find the transactions for which these runs may not speak
        self.violations = violations(self.discards, Dependencies(masked.serial, list(map(mask.over, trial.watched))))
        self._choosers = nondeterminism.choosers(chain(*runs.passes), self.discards)
        self._varying = nondeterminism.varying_fields(self._reproducible(runs))
        self.by_chance = {*self._choosers, *self._varying}
        self.by_chance |= {discard.transaction for discard in self.violations if discard.what is Discarded.CHOICE}

        self.verdicts = list(map(self._verdict, trial.runs.replicated, masked.replicated, runs.replicated, strict=True))

    def finding(self, admits: Admits) -> Finding:
        """The worst finding among the runs that can occur under this kind of delivery."""
        return worst(verdict.finding for verdict in self.verdicts if verdict.occurs(admits))

    def _verdict(self, raw: PlayedRun, masked: PlayedRun, run: PlayedRun) -> RunVerdict:
        """Judge one replicated run: its proven fault, or else "unknown" if doubts remain, or else "safe"."""
        finding = self._fault(masked, run)
        doubts = [] if finding else list(self._doubts(run))
        finding = finding or ("unknown" if doubts else "safe")
        return RunVerdict(finding, run, raw, self.serial, self.ignored, doubts, retries_of(raw, self.trial))

    def _fault(self, masked: PlayedRun, run: PlayedRun) -> Finding | None:
        """The run's finding if it is provably wrong, or else None.

        ``masked`` still has its new values. Two that differ may have the same symbol.
        """
        if run.unmatched:
            return None
        if run.blocked:
            return "stops"
        if len(set(masked.ends)) > 1:
            return "differ"
        if self.by_chance:  # the serial runs may have chosen otherwise
            return None
        equivalent = with_same_end(run, self.serial)
        if not equivalent:
            return "unserial"
        if not all(explains(equivalent, run.history(region)) for region in range(len(run.ends))):
            return "reader"
        return None

    def _doubts(self, run: PlayedRun) -> Iterator[RunAnomaly]:
        """The reasons why a run without a fault is unknown, and not safe."""
        if run.unmatched:
            written = set[str]().union(*(effect.writes for effect in run.effects.values()))
            yield RunAnomaly(AnomalyKind.EMULATION, ", ".join(sorted(written)), related=(run.unmatched,))
            return
        if run.schedule.is_total and not (self.by_chance and self.trial.shares_numbers):
            return  # it is a run of one database, whatever chance does
        yield from second_winners(run, with_same_end(run, self.serial))
        for transaction, name in enumerate(self.trial.names):
            forbidden = [discard for discard in self.violations if discard.transaction == transaction]
            if transaction in self.by_chance:
                fields = {discard.field for discard in forbidden if discard.what is Discarded.CHOICE}
                fields.update(self._varying.get(transaction, ()))
                variant = Variant.DRAW if transaction in self._choosers else Variant.PLAIN
                yield RunAnomaly(AnomalyKind.CHANCE, name, variant, tuple(sorted(fields, key=str)))
            elif forbidden:
                is_opaque = any(discard.what is Discarded.OPAQUE_OBJECT for discard in forbidden)
                related = tuple(sorted({discard.field for discard in forbidden}, key=str))
                yield RunAnomaly(
                    AnomalyKind.RANDOM_VALUE, name, Variant.OPAQUE if is_opaque else Variant.PLAIN, related
                )

    def _reproducible(self, runs: Runs) -> Runs:
        """The runs in which only chance can make a transaction vary on the same rows.

        Shared numbers vary with the schedule, which does not count as chance.
        """
        return Runs(runs.passes) if self.trial.shares_numbers else runs


def with_same_end(run: PlayedRun, serial: Iterable[PlayedRun]) -> list[PlayedRun]:
    """The serial runs that end with the rows and the answers of this run."""
    return [other for other in serial if other.ends[0] == run.ends[0] and other.answers == run.answers]


def explains(serial: Iterable[PlayedRun], history: Sequence[State]) -> bool:
    """Whether one of these serial runs passes through all these states, in their order."""
    for run in serial:
        rest = iter(run.history(0))
        if all(state in rest for state, _ in groupby(history)):
            return True
    return False


def retries_of(run: PlayedRun, trial: PlayedGroup) -> list[Schedule]:
    """The schedules in which Postgres' retry of a blocked step succeeds, after transactions that are under way.

    For example, an insert of the name "ada" waits until the rename of the old "ada" has arrived. The link has not
    stopped then: such a schedule happens in place of this one.
    """
    if not run.blocked or run.unmatched:
        return []
    seen, retries = run.schedule.before(run.blocked), []
    for other in trial.runs.replicated:
        if run.blocked in other.states and _began_alike(run, other, all_clocks=trial.all_clocks):
            seen_by_retry = other.schedule.before(run.blocked)
            comes_later = len(seen_by_retry) > len(seen) and seen_by_retry[: len(seen)] == seen
            if comes_later and set(seen_by_retry) <= run.effects.keys():
                retries.append(other.schedule)
    return retries


def _began_alike(run: PlayedRun, other: PlayedRun, *, all_clocks: bool) -> bool:
    """Whether the transactions that ``run`` has committed did the same in ``other``."""
    commits = [transaction for transaction in other.effects if transaction in run.effects]
    if other.schedule.homes != run.schedule.homes or (all_clocks and commits != list(run.effects)):
        return False
    return all(other.schedule.seen_by(number) == run.schedule.seen_by(number) for number in run.effects)
