"""Tells when transactions cannot meet, so that their schedules can be skipped.

Suppose that each transaction replicates well by itself, that none does anything else after another one, and that no
two write one row. Then every region applies the same changes to different rows. So it passes through the states of a
serial order, in whichever order they arrive. There are two ways to know that:

- `share_no_table` needs no run. It compares the tables that each transaction has used beside itself.
- `commuting` compares the group's serial runs.
"""

from collections.abc import Sequence
from itertools import chain, combinations, permutations
from typing import Literal, NamedTuple

from pghc.explore.checker.dependencies import Dependencies
from pghc.explore.checker.discard_rule import violations
from pghc.explore.checker.normalization import normalize_runs
from pghc.explore.checker.serializability import Check
from pghc.explore.model import sql_text
from pghc.explore.model.evidence import PlayedGroup, Runs
from pghc.explore.model.history import Effect, PlayedRun, ReadSet, effects_of
from pghc.explore.model.products import POSTGRES
from pghc.explore.model.schedule import Step
from pghc.explore.model.schema import Schema, Table


class Footprint(NamedTuple):
    """The tables and sequences of a transaction on the start state."""

    used: ReadSet
    written: frozenset[str]


def footprint(check: Check, schema: Schema) -> Footprint | None:
    """The tables and sequences that a transaction uses and writes on the start state.

    ``check``: that of the transaction beside itself. None if it may be unsafe beside anything at all.
    """
    total = [verdict.raw for verdict in check.verdicts if verdict.occurs(lambda schedule: schedule.is_total)]
    if check.by_chance or not total or not all(map(_first_arrives_as_it_ran, total)):
        return None
    used: set[str] = set()
    written: set[str] = set()
    is_complete = True
    for run in [*check.serial, *total]:
        effect = run.effects[run.schedule.orders[0][0]]
        written |= effect.writes | effect.draws
        used |= effect.reads.tables | effect.targets
        used |= schema.sequences_among(sql_text.all_words(effect.sql))  # to select its last_value draws no number
        is_complete &= effect.reads.is_complete
        for table in _tables(effect):
            if table.acts_on_arrival:  # its trigger may read and write any table
                return None
            used.update(table.parents)
    return Footprint(ReadSet(frozenset(used | written), is_complete), frozenset(written))


def share_no_table(footprints: Sequence[Footprint]) -> bool:
    """Whether no transaction uses a table or a sequence that another one writes."""
    return not any(any(map(one.used.may_include, other.written)) for one, other in permutations(footprints, 2))


def commuting(trial: PlayedGroup) -> Literal["yes", "no", "rows may tell"]:
    """Whether each transaction does the same in all serial orders, on rows of its own. Watched runs show the rows."""
    serial = trial.runs.serial
    if trial.shares_numbers or any(_write_one_row(run, by_product=trial.replication != POSTGRES) for run in serial):
        return "no"
    if any(table.acts_on_arrival for table in chain.from_iterable(map(_tables, effects_of(serial)))):
        return "no"
    # Each order has run once, so the orders must serve as each other's passes. A UUID that seems new may then be one
    # that a transaction picks only after the other. So the rule has no exception here.
    runs, discards = normalize_runs(Runs([[run] for run in serial]), trial.labels)
    if not _are_alike(list(runs)):
        return "no"
    return "rows may tell" if violations(discards, Dependencies(serial, trial.watched), exceptions=()) else "yes"


def _first_arrives_as_it_ran(run: PlayedRun) -> bool:
    """Whether the first transaction of a total order replicates well. A write of an unlogged table does not."""
    first = run.schedule.orders[0][0]
    steps = [Step(region, first) for region in range(len(run.schedule.orders))]
    states = [run.states[step] for step in steps if step in run.states]  # the second may have ended the run early
    has_trouble = run.unmatched or run.blocked in steps or any(step in run.losses for step in steps)
    return len(states) > 1 and len(set(states)) == 1 and not has_trouble


def _write_one_row(run: PlayedRun, *, by_product: bool) -> bool:
    """Whether two transactions of the run write the same row, or a product may treat their writes so."""
    for one, other in combinations(run.effects.values(), 2):
        if {row.identity for row, _ in one.changes} & {row.identity for row, _ in other.changes}:
            return True
        # pgactive sees a conflict in a partial unique index even between rows that are not in it
        if by_product and any(len(table.unique) > 1 or not table.key for table in _tables(one) & _tables(other)):
            return True
    return False


def _tables(effect: Effect) -> set[Table]:
    """The tables in which the transaction has changed rows."""
    return {row.table for row, _ in effect.changes}


def _are_alike(serial: Sequence[PlayedRun]) -> bool:
    """Whether each transaction has the same changes and result in all serial runs, and makes no random choice."""
    for number in serial[0].effects:
        effects = [run.effects[number] for run in serial]
        outcomes = {(effect.changes, effect.answer, effect.failed) for effect in effects}
        if len(outcomes) > 1 or any(effect.chose for effect in effects):
            return False
    return True
