"""Anomalies that need neither a cycle nor a search, so they are also found where values repeat."""

import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Hashable
from itertools import accumulate

from pghc.lab.consistency.search import Pair
from pghc.lab.isolation.anomalies import Anomaly, Dependency, of_cycle
from pghc.lab.isolation.facts import INITIAL, Facts


def lost_update(facts: Facts) -> Anomaly | None:
    """A value that was read and replaced more often than it was written. It breaks snapshot isolation."""
    replacers: dict[Pair, list[int]] = defaultdict(list)
    for n in sorted(facts.sure):
        for pair in facts.told_reads[n]:
            if pair[0] in facts.effects[n].writes:
                replacers[pair].append(n)
    times = {pair: _times_written(facts, pair) for pair, those in replacers.items() if len(those) > 1}
    found = [pair for pair in times if len(replacers[pair]) > times[pair]]
    if not found:
        return None
    pair = min(found, key=times.__getitem__)
    if times[pair] > 1:
        return Anomaly("lost update", tuple(replacers[pair][: times[pair] + 1]), (pair[0],))
    one, other, *_ = replacers[pair]
    return of_cycle("lost update", Dependency(one, other, "rw", pair[0]), Dependency(other, one, "rw", pair[0]))


def _times_written(facts: Facts, pair: Pair) -> int:
    writes = len(facts.writers.get(pair, ()))
    return writes + 1 if facts.initial.get(pair[0]) == pair[1] else writes


def non_repeatable_read(facts: Facts) -> Anomaly | None:
    """A transaction that has read two values of one key before it changed it. That breaks snapshot isolation."""
    for n in sorted(facts.sure):
        first: dict[Hashable, Hashable] = {}
        changed = set()
        for op, key, value in facts.transactions[n].steps:
            if op != "read":
                changed.add(key)
            elif key not in changed and first.setdefault(key, value) != value and facts.is_changing(key):
                return Anomaly("non-repeatable read", (*_only_source(facts, n, key, value), n), (key,))
    return None


def _only_source(facts: Facts, reader: int, key: Hashable, value: Hashable) -> list[int]:
    last = value[-1] if key in facts.lists and isinstance(value, tuple) and value else value
    sources = facts.sources((key, last), reader)
    return sources if len(sources) == 1 and sources != [INITIAL] else []


def stale_read(facts: Facts) -> Anomaly | None:
    """A read that began after a write, which began after each possible source of the read had ended."""
    transactions, ends = facts.transactions, facts.ends
    changes: dict[Hashable, list[int]] = defaultdict(list)  # by key, in the order of their ends
    for n in sorted(facts.sure, key=ends.__getitem__):
        for key in facts.effects[n].writes:
            changes[key].append(n)
    last_begun = {key: list(accumulate(those, max)) for key, those in changes.items()}  # numbers follow the starts
    last_end = {pair: list(accumulate((ends[n] for n in those), max)) for pair, those in facts.writers.items()}
    for n in sorted(facts.sure):
        began: float = transactions[n].invoked
        for pair in facts.effects[n].reads:
            key = pair[0]
            ended = bisect_left(changes[key], began, key=ends.__getitem__)
            if not ended:
                continue
            sources = bisect_right(facts.writers.get(pair, ()), ends[n], key=lambda m: transactions[m].invoked)
            missed = last_begun[key][ended - 1]
            if transactions[missed].invoked > (last_end[pair][sources - 1] if sources else -math.inf):
                return of_cycle("stale read", Dependency(missed, n, "real time"), Dependency(n, missed, "rw", key))
    return None
