"""Says which runs a group still needs. The search plays them and asks again, until it gets the group's `Check`."""

from collections.abc import Collection
from enum import Enum, auto

from pghc.explore.checker.discard_rule import NOISY, Discarded
from pghc.explore.checker.partial_order_reduction import commuting
from pghc.explore.checker.present_time import has_equal_times, several_write_times
from pghc.explore.checker.serializability import Check
from pghc.explore.model.evidence import PlayedGroup
from pghc.explore.model.history import effects_of
from pghc.explore.model.products import POSTGRES
from pghc.explore.model.values import Column


class Need(Enum):
    """Runs that a trial may need after its first serial pass. None is played twice."""

    WATCHED_PASS = auto()  # serial runs that tell which rows each transaction looks at
    SCHEDULES = auto()
    OTHER_CLOCKS = auto()  # the schedules with every other order of their commits
    LONG_GAPS = auto()  # the most concurrent schedules, with a tick of the clock between two commits
    LAST_PASS = auto()
    TABLES_IN_ORDER = auto()  # all runs again, while the larger tables keep the order of their rows, too
    MORE_PASSES = auto()


def judge_trial(
    trial: PlayedGroup, ignored: frozenset[Column], done: Collection[Need], *, may_skip: bool
) -> Check | Need:
    """The check, or the runs that it needs first. ``done``: the runs that the trial has, or that would add nothing.

    ``may_skip``: each transaction has a `Footprint`.
    """
    if Need.SCHEDULES not in done:
        answer = commuting(trial) if may_skip else "no"
        if answer == "yes":
            return Check(trial, ignored)
        return Need.WATCHED_PASS if answer == "rows may tell" and Need.WATCHED_PASS not in done else Need.SCHEDULES

    # A product compares the times of the commits. A constraint, a trigger or a reader may compare those in the rows
    replicated = trial.runs.replicated
    if Need.OTHER_CLOCKS not in done and (trial.replication != POSTGRES or any(map(several_write_times, replicated))):
        return Need.OTHER_CLOCKS
    if Need.LAST_PASS not in done:
        return (
            Need.LONG_GAPS if Need.LONG_GAPS not in done and any(map(has_equal_times, replicated)) else Need.LAST_PASS
        )

    check = Check(trial, ignored)
    discarded = {discard.what for discard in check.discards}
    if Need.TABLES_IN_ORDER not in done and (check.by_chance or discarded & NOISY):
        return Need.TABLES_IN_ORDER
    if Need.MORE_PASSES not in done and not check.by_chance and _may_hide_a_choice(check, discarded):
        return Need.MORE_PASSES
    if Need.WATCHED_PASS not in done and any(discard.what is not Discarded.CHOICE for discard in check.violations):
        return Need.WATCHED_PASS  # the rows may show that the discard is harmless
    return check


def _may_hide_a_choice(check: Check, discarded: Collection[Discarded]) -> bool:
    """Whether more passes could reveal a choice: by random numbers, or by the order of new UUIDs."""
    is_unexplained = any(verdict.finding in ("unserial", "reader") for verdict in check.verdicts)
    has_drawn = any(effect.used_random for effect in effects_of(check.serial))
    return has_drawn or (is_unexplained and Discarded.NEW_UUID in discarded)
