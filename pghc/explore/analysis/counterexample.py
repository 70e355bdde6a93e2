"""Chooses the run for a story, and the fewest of its steps that show the finding."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, combinations
from typing import Literal, NamedTuple

from pghc.explore.checker.ignored_columns import net_without
from pghc.explore.checker.outcome import GroupOutcome, Witness
from pghc.explore.checker.serializability import RunVerdict, explains, with_same_end
from pghc.explore.model.evidence import PlayedGroup
from pghc.explore.model.findings import AnomalyKind, RunAnomaly, Variant, rank
from pghc.explore.model.history import PlayedRun
from pghc.explore.model.products import POSTGRES
from pghc.explore.model.schedule import Step
from pghc.explore.model.schema import only_tables


class Counterexample(NamedTuple):
    """A wrong run, cut down to the steps that show its finding.

    ``wrong``: the steps after which the finding shows. ``tables``: the tables to show; empty means all.
    """

    trial: PlayedGroup
    verdict: RunVerdict
    steps: Sequence[Step]
    wrong: Sequence[Step]
    tables: frozenset[str] = frozenset()

    @property
    def equivalent(self) -> list[PlayedRun]:
        """The serial runs that end with the same rows and answers."""
        return with_same_end(self.verdict.run, self.verdict.serial)

    @property
    def one_database_shows_it(self) -> Literal["never", "before another end", "after other states"]:
        """When one database shows the state that misleads the reader."""
        seen = [self.verdict.run.states[self.wrong[0]]]
        if not explains(self.verdict.serial, seen):
            return "never"
        return "after other states" if explains(self.equivalent, seen) else "before another end"


def counterexample_of(outcome: GroupOutcome, delivery: str) -> Counterexample | None:
    """The shortest counterexample for the group's finding under this kind of delivery."""
    admits, finding = outcome.trial.deliveries[delivery], outcome.findings[delivery]
    verdicts = [verdict for verdict in outcome.check.verdicts if verdict.finding == finding and verdict.occurs(admits)]
    return _shortest_counterexample(outcome.trial, verdicts)


def most_telling(
    candidates: Sequence[tuple[GroupOutcome, Witness]],
) -> tuple[PlayedGroup, RunAnomaly, Counterexample | None]:
    """Choose the witness of a cause with the worst harm. Among equals, choose the one that is easiest to follow."""
    places = [(*_mildness(*candidate), *_difficulty(*candidate)) for candidate in candidates]
    first_place = min(places)
    best = [candidate for candidate, place in zip(candidates, places, strict=True) if place == first_place]
    trial = best[0][0].trial
    witnesses = [witness for outcome, witness in best if outcome.trial is trial]
    example = _shortest_counterexample(trial, [witness.verdict for witness in witnesses])
    if example is None:
        return trial, witnesses[0].anomaly, None
    shown = [witness.anomaly for witness in witnesses if witness.verdict is example.verdict]
    anomaly = min(shown, key=lambda anomaly: str(anomaly.subject))
    return trial, anomaly, example if anomaly.variant is Variant.INDIRECT else example._replace(tables=anomaly.tables)


def _mildness(outcome: GroupOutcome, witness: Witness) -> tuple[int, ...]:
    """A sort key that puts the witness with the worst harm first.

    Lower for a refusal in any order, a silent loss, a worse finding, and harm that surely comes from the table.
    """
    anomaly, verdict, position = witness
    is_loud = outcome.trial.replication == POSTGRES
    is_conflict, is_indirect = anomaly.variant is not Variant.ALONE, anomaly.variant is Variant.INDIRECT
    severity = not verdict.is_counterexample, is_conflict, is_loud, rank(verdict.finding), is_indirect
    if anomaly.kind not in (AnomalyKind.STALE_READ, AnomalyKind.READER):
        return severity
    table, run = [str(anomaly.subject)], verdict.run
    has_right_table = any(
        only_tables(table, serial.ends[0]) == only_tables(table, run.ends[0]) for serial in verdict.serial
    )
    suspects = {other.anomaly.topic for other in outcome.witnesses(lambda _: True) if other.position == position}
    has_right_answers = any(serial.answers == run.answers for serial in verdict.serial)
    return *severity, has_right_table, len(suspects) > 1, has_right_answers


def _difficulty(outcome: GroupOutcome, witness: Witness) -> tuple[int, ...]:
    """A sort key that puts the simplest witness first.

    Two operations at the same time are easier to follow than one that overtakes another.
    """
    run, names = witness.verdict.raw, outcome.trial.names
    writes = sum(len(effect.changes) for effect in run.effects.values())
    is_only_a_time = witness.anomaly.variant is Variant.TIME
    start = outcome.trial.is_further, len(outcome.trial.start.path)
    return is_only_a_time, *start, len(names), not run.schedule.is_causal, writes, sum(map(len, names))


def _shortest_counterexample(trial: PlayedGroup, verdicts: Iterable[RunVerdict]) -> Counterexample | None:
    examples = []
    for verdict in verdicts:
        if not verdict.is_counterexample:
            continue
        for needed, wrong in _ways_to_show(verdict):
            examples.append(Counterexample(trial, verdict, verdict.run.schedule.past([*needed, *wrong]), wrong))
    return min(examples, key=lambda example: (len(example.steps), not _shows_a_dropped_write(example)), default=None)


def _ways_to_show(verdict: RunVerdict) -> Iterator[tuple[list[Step], list[Step]]]:
    """Each way to show the finding: further steps that it needs, and the steps after which it shows."""
    run, schedule = verdict.run, verdict.run.schedule
    last_steps = [Step(region, order[-1]) for region, order in enumerate(schedule.orders)]
    if run.blocked:
        yield [], [run.blocked]
    elif verdict.finding == "differ":
        states = {step: net_without(verdict.ignored, verdict.raw.states[step]) for step in last_steps}
        for one, other in combinations(last_steps, 2):
            if states[one] != states[other]:
                yield [], [one, other]
    elif verdict.finding == "unserial":
        # Under last-writer-wins, the story also shows where an acknowledged write is overwritten
        losing = [step for step in last_steps if step.region in schedule.homes and run.losses.get(step)]
        for step in last_steps:
            yield losing, [step]
    else:
        running = [Step(home, transaction) for transaction, home in enumerate(schedule.homes)]
        for region in range(len(schedule.orders)):
            if misleading := _first_misleading(verdict, region):
                yield running, [misleading]


def _first_misleading(verdict: RunVerdict, region: int) -> Step | None:
    """The first step after which no serial order explains what the region has shown."""
    run = verdict.run
    history, equivalent = run.history(region), with_same_end(run, verdict.serial)
    for count, transaction in enumerate(run.schedule.orders[region], 1):
        if not explains(equivalent, history[: count + 1]):
            return Step(region, transaction)
    return None


def _shows_a_dropped_write(example: Counterexample) -> bool:
    """Whether a region drops an arriving write in one of the example's steps.

    Under last-writer-wins that is the message, so such an example is better than another of its length.
    """
    losses = chain.from_iterable(example.verdict.run.losses.get(step, ()) for step in example.steps)
    return any(loss.kind != "overwritten" for loss in losses)
