"""Finds what still varies after normalization, although a transaction has run on the same rows.

A value that only varies is *noise*, and the rule says whether it may be discarded. Anything else is chance: another
row, another key, or an answer of another shape. Then no run speaks for the next.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from itertools import chain

from pghc.explore.checker.discard_rule import EXCEPTIONS, Discard, Discarded
from pghc.explore.checker.normalization import SHORTEST_RANDOM, fixed_length
from pghc.explore.model.history import Effect, PlayedRun
from pghc.explore.model.schema import TableRow
from pghc.explore.model.values import IGNORED, NOISE, Field, RandomText, Value, only_symbol, stamps_in, text_in


def noise_in(runs: Iterable[PlayedRun]) -> set[Discard]:
    """The fields whose values vary, unless Postgres compares them with other rows."""
    varying: dict[tuple[int, Field], set[Value]] = defaultdict(set)
    for transaction, effects in _on_the_same_rows(runs):
        for where, value in _only_in_some(set(_free_fields(effect)) for effect in effects):
            varying[transaction, where].add(value)
    discards = set()
    for (transaction, where), values in varying.items():
        discards.add(Discard(transaction, where, Discarded.SIGNATURE if _are_long(values) else Discarded.CHOICE))
    return discards


def without_noise(noise: Collection[Discard], run: PlayedRun) -> PlayedRun:
    """The run with `NOISE` in place of the values that its transactions gave the fields in ``noise``."""
    if not noise:
        return run
    sources = {(discard.transaction, discard.field) for discard in noise}
    cells: set[tuple[Field, Value]] = set()
    for transaction, effect in run.effects.items():
        for where, value in effect.fields():
            if value is not None and (transaction, where) in sources:
                cells.add((where, value))
    return run.rewritten(lambda where, value: NOISE if (where, value) in cells else value) if cells else run


def varying_fields(runs: Iterable[PlayedRun]) -> dict[int, set[Field]]:
    """The transactions that did different things on the same rows, each with the fields in which that shows."""
    found: dict[int, set[Field]] = defaultdict(set)
    for transaction, effects in _on_the_same_rows(runs):
        if len({effect.result for effect in effects}) > 1:
            cells = [set(chain(effect.fields(), *map(TableRow.fields, effect.removed))) for effect in effects]
            found[transaction].update(where for where, _ in _only_in_some(cells))
    return found


def choosers(runs: Iterable[PlayedRun], discards: Iterable[Discard]) -> set[int]:
    """The transactions that chose by chance, or drew a random number and kept none. The next run may differ.

    For example, ``delete from job where random() < 0.001`` does nothing in all our runs.
    """
    keepers = {discard.transaction for discard in discards if discard.what not in EXCEPTIONS}
    found = set()
    for run in runs:
        for transaction, effect in run.effects.items():
            has_lost_one = effect.used_random and not effect.failed and transaction not in keepers
            if effect.chose or (has_lost_one and all(value != IGNORED for _, value in effect.fields())):
                found.add(transaction)
    return found


def _on_the_same_rows(runs: Iterable[PlayedRun]) -> Iterator[tuple[int, list[Effect]]]:
    """Each transaction with effects that began alike, and so would end alike without chance."""
    effects: dict[tuple[int, object], list[Effect]] = defaultdict(list)
    for run in runs:
        for transaction, effect in run.effects.items():
            home, seen = run.schedule.homes[transaction], run.schedule.seen_by(transaction)
            seen_by_clock = tuple(earlier for earlier in run.effects if earlier in seen)
            effects[transaction, (seen, seen_by_clock, *run.history(home)[: len(seen) + 1])].append(effect)
    for (transaction, _), alike in effects.items():
        yield transaction, alike


def _only_in_some(cells: Iterable[set[tuple[Field, Value]]]) -> set[tuple[Field, Value]]:
    """The cells that occur in at least one of the sets, but not in all."""
    first, *others = cells
    return first.union(*others) - first.intersection(*others)


def _free_fields(effect: Effect) -> Iterator[tuple[Field, Value]]:
    """The values of the answer, and those of new rows that Postgres compares with no other row."""
    yield from effect.answer.fields()
    for row in effect.added:
        yield from ((column, value) for column, value in row.fields() if not row.table.is_constrained(column.name))


def _are_long(values: Collection[Value]) -> bool:
    """Whether the values differ as hashes do. UUIDs that recur were chosen from some rows."""
    if any(value is None or stamps_in(value) for value in values):
        return False
    texts = [text_in(value) for value in values if not isinstance(only_symbol(value), RandomText)]
    if len(texts) < 2:
        return len(texts) < len(values)
    return min(map(len, texts)) - fixed_length(texts) >= SHORTEST_RANDOM
