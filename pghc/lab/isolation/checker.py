"""Asks the judge about each level, and explains why the weakest of the broken ones is broken."""

from collections.abc import Iterable

from pghc.lab.consistency.search import Budget, Undecided
from pghc.lab.isolation.excerpts import cut_down
from pghc.lab.isolation.facts import Facts
from pghc.lab.isolation.final_reads import lost_writes
from pghc.lab.isolation.levels import LEVELS, Judge, Level
from pghc.lab.isolation.refusals import checked, checked_initial
from pghc.lab.isolation.transactions import Transaction
from pghc.lab.isolation.verdict import Levels, Violation


def levels_of(transactions: Iterable[Transaction], initial: object) -> Levels:
    """The levels that these transactions keep. `pghc.decide` describes the arguments."""
    first_values = checked_initial(initial)
    found = checked(transactions, first_values)
    facts = Facts(found, first_values)
    loss, losers = lost_writes(facts)
    judge = Judge(facts)
    answers = _answers(judge)
    violation = None
    if broken := [level for level in LEVELS if answers[level] is False]:
        level = broken[-1]
        anomaly = cut_down(facts, level, judge.stuck[level]) if level in judge.stuck else judge.anomaly(level)
        assert anomaly
        violation = Violation.of(level, anomaly, found)
    return Levels(found, first_values, answers, violation, loss, losers)


def _answers(judge: Judge) -> dict[Level, bool | None]:
    """For each level, whether it is kept, or None if that is unknown. A level includes all weaker ones."""
    answers: dict[Level, bool | None] = dict.fromkeys(LEVELS)
    for place, level in enumerate(LEVELS):
        try:
            if judge.keeps(level, Budget(len(judge.facts.effects))):
                return answers | dict.fromkeys(LEVELS[place:], True)
        except Undecided:
            continue
        answers |= dict.fromkeys(LEVELS[: place + 1], False)
    return answers
