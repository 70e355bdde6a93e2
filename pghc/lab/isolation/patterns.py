"""Evidence that needs neither a cycle nor a search, so it is also found where values repeat."""

import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Hashable, Iterable
from itertools import accumulate

from pghc.lab.consistency.search import Pair
from pghc.lab.isolation.evidence import Dependency, Evidence, of_cycle, of_transactions
from pghc.lab.isolation.facts import Facts


def lost_update(facts: Facts) -> Evidence | None:
    """A value that was read and replaced more often than it was written. It breaks snapshot isolation."""
    replacers: dict[Pair, list[int]] = defaultdict(list)
    for n in sorted(facts.sure):
        for pair in facts.told_reads[n]:
            if pair[0] in facts.effects[n].writes:
                replacers[pair].append(n)
    times = {pair: facts.times_written(pair) for pair, those in replacers.items() if len(those) > 1}
    found = [pair for pair in times if len(replacers[pair]) > times[pair]]
    if not found:
        return None
    pair = min(found, key=times.__getitem__)
    key = pair[0]
    if times[pair] > 1:
        return of_transactions(replacers[pair][: times[pair] + 1], key)
    one, other, *_ = replacers[pair]
    for in_order in (_in_order_of_reads, _in_order_of_time):
        if evidence := in_order(facts, one, other, key) or in_order(facts, other, one, key):
            return evidence
    return of_cycle([Dependency(one, other, "rw", key), Dependency(other, one, "rw", key)])


def _in_order_of_reads(facts: Facts, first: int, second: int, key: Hashable) -> Evidence | None:
    """The lost update with its ww edge, if a read shows that the two writers came in this order."""
    if key in facts.lists and facts.read_in_order(first, second, key):
        return _overwritten(Dependency(first, second, "ww", key))
    direct = facts.dependencies.get((first, second))
    if direct and direct.why != "rw" and direct.key != key:
        return _overwritten(Dependency(first, second, "ww", key, (first, second)))._replace(keys=(key, direct.key))
    last = key, facts.effects[second].writes[key]
    for n in facts.finals:
        has_seen_second = last in facts.told_reads[n] and facts.only_writer(last, n) == second
        if has_seen_second and facts.ends[first] < facts.transactions[n].invoked:
            return _overwritten(Dependency(first, second, "ww", key, (first, n)), Dependency(first, n, "final"))
    return None


def _in_order_of_time(facts: Facts, first: int, second: int, key: Hashable) -> Evidence | None:
    """The lost update with its ww edge, if the first writer ended before the second began."""
    if facts.ends[first] < facts.transactions[second].invoked:
        return _overwritten(Dependency(first, second, "ww", key, (first, second)))
    return None


def _overwritten(order: Dependency, *premises: Dependency) -> Evidence:
    return of_cycle(sorted([order, Dependency(order.later, order.earlier, "rw", order.key)]), premises)


def non_repeatable_read(facts: Facts) -> Evidence | None:
    """A transaction that has found two values of one key, apart from its own. That breaks snapshot isolation."""
    for n in sorted(facts.sure):
        if pairs := facts.twice_read(n):
            key = pairs[0][0]
            writers = [writer for pair in pairs if (writer := facts.only_writer(pair, n)) is not None]
            for writer in writers:
                missed = Dependency(n, writer, "rw", key)
                if facts.dependencies.get((n, writer)) == missed:
                    return of_cycle(sorted([Dependency(writer, n, "wr", key), missed]))
            return of_transactions([*writers, n], key)
    return None


def stale_read(facts: Facts, readers: Iterable[int], writers: Iterable[int]) -> Evidence | None:
    """A reader began after one of the writers, which began after each possible source of the read had ended."""
    transactions, ends = facts.transactions, facts.ends
    changes: dict[Hashable, list[int]] = defaultdict(list)  # by key, in the order of their ends
    for n in sorted(writers, key=ends.__getitem__):
        for key in facts.effects[n].writes:
            changes[key].append(n)
    last_begun = {key: list(accumulate(those, max)) for key, those in changes.items()}  # numbers follow the starts
    last_end = {pair: list(accumulate((ends[n] for n in those), max)) for pair, those in facts.writers.items()}
    for n in readers:
        began: float = transactions[n].invoked
        for pair in facts.told_reads[n]:
            key = pair[0]
            ended = bisect_left(changes[key], began, key=ends.__getitem__)
            if not ended:
                continue
            sources = bisect_right(facts.writers.get(pair, ()), ends[n], key=lambda m: transactions[m].invoked)
            missed = last_begun[key][ended - 1]
            if not (sources or facts.initial.get(key) == pair[1]):
                continue  # it has read the future, and not the past
            is_newer = transactions[missed].invoked > (last_end[pair][sources - 1] if sources else -math.inf)
            if is_newer and not facts.has_read_append(n, missed, key):
                after = Dependency(missed, n, "final" if transactions[n].final else "real time")
                return of_cycle([after, Dependency(n, missed, "rw", key)])
    return None
