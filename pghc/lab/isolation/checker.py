"""Asks the judge about each level, and explains why the weakest of the broken ones is broken."""

from collections.abc import Iterable, Sequence

from pghc.lab.consistency.final_reads import NO_FINAL_READ
from pghc.lab.consistency.search import Budget, Undecided
from pghc.lab.isolation import patterns, pruning
from pghc.lab.isolation.anomalies import Case, anomaly_of
from pghc.lab.isolation.evidence import Evidence
from pghc.lab.isolation.excerpts import cut_down
from pghc.lab.isolation.facts import Facts
from pghc.lab.isolation.final_reads import differ_for_good, lost_writes, missed_by_finals
from pghc.lab.isolation.judge import Judge
from pghc.lab.isolation.levels import COMMITTED, LEVELS, SNAPSHOT, Level
from pghc.lab.isolation.refusals import checked, checked_initial
from pghc.lab.isolation.transactions import Transaction
from pghc.lab.isolation.verdict import Levels, Violation


def levels_of(transactions: Iterable[Transaction], initial: object) -> Levels:
    """The levels that these transactions keep. `pghc.decide` describes the arguments."""
    first_values = checked_initial(initial)
    found = checked(transactions, first_values)
    facts = Facts(found, first_values)
    judge = Judge(facts)
    divergence = differ_for_good(facts, facts.finals)
    of_loss = patterns.stale_read(facts, facts.finals, facts.sure) if facts.finals else None
    losses = lost_writes(facts, missed_by_finals(facts, of_loss))
    answers, level, evidence = _judged(judge, divergence, of_loss or losses.evidence)
    if not losses.losers and (missed := missed_by_finals(facts, evidence)):  # only the cycle has shown this loss
        losses = lost_writes(facts, missed)
        answers, level, evidence = _judged(judge, divergence, losses.evidence)
    violation = None
    if level and evidence:
        violation = Violation.of(level, anomaly_of(Case(facts, evidence, losses.losers), level), evidence, facts)
    loss = losses.loss and losses.loss._replace(finals_differ=divergence is not None)
    remedy = _remedy(facts) if None in answers.values() else ""
    verdict = Levels(found, first_values, answers, violation, loss, losses.losers, remedy=remedy)
    if not facts.sure:
        return verdict.in_doubt("nothing has committed")
    if not facts.finals and any(each.final for each in found):
        return verdict.in_doubt(NO_FINAL_READ)
    return verdict


def _judged(
    judge: Judge, of_divergence: Evidence | None, of_loss: Evidence | None
) -> tuple[dict[Level, bool | None], Level | None, Evidence | None]:
    """The answers, the weakest level that is broken, and the evidence against it."""
    if of_divergence:
        return dict.fromkeys(LEVELS, False), COMMITTED, of_divergence
    # An order could hide a lost write by moving it into the past, so none is sought
    answers = _answers(judge, [COMMITTED] if of_loss else LEVELS)
    broken = [level for level in LEVELS if answers[level] is False]
    return (answers, broken[-1], _evidence(judge, broken[-1], of_loss)) if broken else (answers, None, None)


def _answers(judge: Judge, possible: Sequence[Level]) -> dict[Level, bool | None]:
    """For each level, whether it is kept, or None if that is unknown. A level includes all weaker ones."""
    answers: dict[Level, bool | None] = {level: None if level in possible else False for level in LEVELS}
    for level in possible:
        place = LEVELS.index(level)
        try:
            if judge.keeps(level, Budget(len(judge.facts.effects))):
                return answers | dict.fromkeys(LEVELS[place:], True)
        except Undecided:
            continue
        answers |= dict.fromkeys(LEVELS[: place + 1], False)
    return answers


def _evidence(judge: Judge, level: Level, of_loss: Evidence | None) -> Evidence:
    """Why the level is broken. A cycle explains more than the excerpt of a search, or the bare fact of a loss."""
    found = judge.evidence(level)
    if found and (found.dependencies or level not in judge.stuck):
        return found
    if of_loss and level == SNAPSHOT:
        return of_loss
    return cut_down(judge.facts, level, judge.stuck[level])


def _remedy(facts: Facts) -> str:
    """How to get a definite verdict next time."""
    if not facts.are_complete:
        return "For a definite verdict, let a transaction that reads a list write only values of its own"
    if facts.blind_rivals and not pruning.can_prune(facts):
        most = pruning.MOST_TRANSACTIONS
        return f"With blind writes, the checker can order {most:,} transactions. Record fewer, or read each key first"
    if facts.repeats_values:
        return "For a definite verdict, never write a value twice, and read each key before you write it"
    return "For a definite verdict, read each key before you write it"
