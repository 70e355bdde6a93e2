"""Cuts a violation that only the search has found down to a few transactions.

An excerpt has some transactions whole. Of all others, it has only the writes that can explain their reads. So each
order of the history gives an order of the excerpt, and an excerpt that breaks a level proves that the history does.
"""

from bisect import bisect_left
from collections.abc import Hashable, Iterator, Sequence
from contextlib import suppress
from functools import partial

from pghc.lab.consistency.checker import minimal
from pghc.lab.consistency.search import Budget, Pair, Undecided
from pghc.lab.isolation.evidence import Evidence
from pghc.lab.isolation.facts import Facts
from pghc.lab.isolation.judge import Judge
from pghc.lab.isolation.levels import STRICT, Level

#: A transaction of an excerpt costs as much time as so many steps of a search.
_STEPS_PER_TRANSACTION = 10


def cut_down(facts: Facts, level: Level, stuck: int) -> Evidence:
    """A small excerpt around ``stuck``. If that takes too long, it has all, the nearest first."""
    budget = Budget(len(facts.transactions))

    def violates(part: Sequence[int]) -> bool:
        excerpt = _Excerpt(facts, level, part)
        budget.spend(_STEPS_PER_TRANSACTION * len(excerpt.numbers))
        return not excerpt.judge.keeps(level, budget)

    nearest = sorted(facts.effects, key=lambda n: abs(n - stuck))
    count = 1
    with suppress(Undecided):
        while count < len(nearest) and not violates(nearest[:count]):
            count *= 2
        return _Excerpt(facts, level, minimal(nearest[:count], violates)).evidence(budget)
    return Evidence(tuple(nearest), _keys_of(facts, [stuck]))


class _Excerpt:
    """The transactions of ``part``, and the writes that they may have read. ``numbers``: those in the whole history."""

    def __init__(self, facts: Facts, level: Level, part: Sequence[int]) -> None:
        self._facts, self._level, self._part = facts, level, sorted(part)
        transactions = facts.transactions
        steps = {n: transactions[n].steps for n in part}
        sources: dict[int, set[Hashable]] = {}  # by transaction, the keys
        for pair in self._wanted():
            for n in self._possible_sources(pair):
                sources.setdefault(n, set()).add(pair[0])
        for n, keys in sources.items():
            steps.setdefault(n, tuple(step for step in transactions[n].steps if step.op != "read" and step.key in keys))
        self.numbers = sorted(steps)
        excerpt = [transactions[n]._replace(steps=steps[n]) for n in self.numbers]
        self.judge = Judge(Facts(excerpt, facts.initial))

    def evidence(self, budget: Budget) -> Evidence:
        """The part, with those of its sources that the violation needs."""
        numbers = self.numbers
        sources = [n for n in numbers if n not in self._part and self._facts.transactions[n].answered is not None]
        needed = minimal(sources, partial(self._violates_with, budget))
        those = sorted({*self._part, *needed, *self._latest_sources()})
        return Evidence(tuple(those), _keys_of(self._facts, self._part))

    def _violates_with(self, budget: Budget, sources: Sequence[int]) -> bool:
        """Whether it breaks the level even if all other sources may have happened at any later time, or never."""
        kept = {*self._part, *sources}
        budget.spend(_STEPS_PER_TRANSACTION * len(self.numbers))
        excerpt = [
            each if n in kept else each._replace(answered=None, outcome="unknown")
            for n, each in zip(self.numbers, self.judge.facts.transactions, strict=True)
        ]
        return not Judge(Facts(excerpt, self._facts.initial)).keeps(self._level, budget)

    def _wanted(self) -> dict[Pair, None]:
        """The values that the part has read from others."""
        wanted: dict[Pair, None] = {}
        for n in self._part:
            wanted |= dict.fromkeys(self._facts.told_reads[n])
            for op, key, values in self._facts.transactions[n].steps:
                if op == "read" and key in self._facts.lists and isinstance(values, tuple):
                    wanted |= dict.fromkeys((key, value) for value in values)
        return wanted

    def _possible_sources(self, pair: Pair) -> list[int]:
        """The writers of the value. In real time, only those that were not too late, and not long replaced."""
        facts = self._facts
        if pair in facts.appender:
            return [facts.appender[pair]]
        writers = facts.writers.get(pair, [])
        if self._level != STRICT or len(writers) == 1:
            return writers
        begin, end = facts.transactions[self._part[0]].invoked, max(facts.ends[n] for n in self._part)
        earlier = [facts.transactions[n].invoked for n in writers if facts.ends[n] < begin]
        in_time = [n for n in writers if facts.transactions[n].invoked <= end] or writers[:2]
        return [n for n in in_time if not earlier or facts.ends[n] >= earlier[-1]]

    def _latest_sources(self) -> Iterator[int]:
        """For each read, the last writer of its value that began before it. These help a reader of the verdict."""
        for n in self._part:
            for pair in self._facts.effects[n].reads:
                writers = self._facts.writers.get(pair, [])
                yield from writers[: bisect_left(writers, n)][-1:]


def _keys_of(facts: Facts, numbers: Sequence[int]) -> tuple[Hashable, ...]:
    return tuple(dict.fromkeys(key for n in numbers for key, _ in facts.effects[n].reads))
