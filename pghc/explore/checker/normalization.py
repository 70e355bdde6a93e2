"""Puts symbols in place of the UUIDs, times and random tokens that are new in every run, and says what that discards.

To ignore a column with such values would hide whether it is null, and which row a UUID refers to. So each symbol says
where its value came from. A value is *stable*, and keeps its text, if all passes of a serial order give it. The first
and the last pass enclose all other runs, so this also holds for a date.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain
from typing import NamedTuple

from pghc.explore.checker.discard_rule import Discard, Discarded
from pghc.explore.checker.present_time import NewTimes, one_tick_from
from pghc.explore.model.evidence import Runs
from pghc.explore.model.history import PlayedRun
from pghc.explore.model.schema import Table, TableRow
from pghc.explore.model.values import (
    OPAQUE,
    UUID_AS_HEX,
    Field,
    NewUuid,
    RandomText,
    Stamp,
    Symbol,
    Uuid,
    Value,
    stamps_in,
    text_in,
    with_symbols,
)

#: If fewer characters of a value vary, it is a choice among few, which two regions may well make alike.
SHORTEST_RANDOM = 12
#: The other versions of UUIDs are hashes, or hold what their maker likes.
_RANDOM_VERSIONS = (1, 4, 6, 7)


class Cell(NamedTuple):
    """A value, with the transaction that showed it."""

    transaction: int
    field: Field
    value: Value


def normalize_runs(runs: Runs, labels: Sequence[str]) -> tuple[Runs, set[Discard]]:
    """The runs with symbols in place of their new UUIDs, times and tokens, and all that this discards.

    ``labels``: those of the transactions. Stamps come first, because the text around them may be stable.
    """
    normalizer = _Normalizer(runs, labels)
    return normalizer.without_tokens(normalizer.without_stamps(runs)), normalizer.discards


class _Normalizer:
    """Replaces the values that are new in every run with symbols, and records in ``discards`` what that hides."""

    def __init__(self, runs: Runs, labels: Sequence[str]) -> None:
        self._labels = labels
        self._start_values = _start_values(runs)
        self._stable, _ = _by_stability(runs, _values)
        self._stable |= self._start_values
        self.discards: set[Discard] = set()
        for run in runs:
            for transaction, answer in run.answers.items():
                opaque = [where for where, value in answer.fields() if value == OPAQUE]
                self.discards.update(Discard(transaction, where, Discarded.OPAQUE_OBJECT) for where in opaque)

    def without_stamps(self, runs: Runs) -> Runs:
        """The runs with symbols in place of their new UUIDs and times."""
        old, new = _by_stability(runs, _stamps)
        old -= one_tick_from(new, old)
        recurring = _in_several(map(_stamps, runs.executed))
        old |= {stamp for stamp in recurring if isinstance(stamp, Uuid)}  # chosen from a few
        old = old.union(*map(stamps_in, self._start_values))
        times = NewTimes(runs, old, self._labels)
        self.discards |= times.discards()

        def replace_stamps(run: PlayedRun) -> PlayedRun:
            uuids, time_symbol = self._new_uuids(run, old), times.symbols(run)

            def symbol(where: Field, stamp: Stamp) -> Symbol | None:
                return uuids.get(stamp) if isinstance(stamp, Uuid) else time_symbol(where, stamp)

            return run.rewritten(lambda where, value: with_symbols(value, partial(symbol, where)))

        return runs.mapped(replace_stamps)

    def without_tokens(self, runs: Runs) -> Runs:
        """The runs with symbols in place of long texts that are new in every run, such as random tokens."""
        stable, varying = _by_stability(runs, lambda run: {(cell.field, cell.value) for cell in _cells(run)})
        if not varying:
            return runs
        known = self._start_values | {value for _, value in stable}
        varying_fields = {where for where, _ in varying}
        samples: dict[tuple[int, Field], list[str]] = defaultdict(list)
        for transaction, where, value in chain.from_iterable(map(_cells, runs)):
            if where in varying_fields and value not in known:
                samples[transaction, where].append(text_in(value))
        shortest = {source: fixed_length(texts) + SHORTEST_RANDOM for source, texts in samples.items()}
        with_uuids = {source for source, texts in samples.items() if all(map(UUID_AS_HEX.fullmatch, texts))}
        known |= _in_several(map(_values, runs.executed))

        def replace_tokens(run: PlayedRun) -> PlayedRun:
            tokens: dict[Value, Value] = {}
            made: Counter[tuple[int, Field]] = Counter()
            for transaction, where, value in _cells(run, self._stable):
                source = transaction, where
                is_long = source in shortest and len(text_in(value)) >= shortest[source]
                if is_long and value not in known and value not in tokens:
                    made[source] += 1
                    tokens[value] = (RandomText(self._labels[transaction], where, made[source]),)
                    what = Discarded.NEW_UUID if source in with_uuids else Discarded.TOKEN
                    self.discards.add(Discard(transaction, where, what))
            return run.rewritten(lambda _, value: tokens.get(value, value))

        return runs.mapped(replace_tokens)

    def _new_uuids(self, run: PlayedRun, old: Collection[Stamp]) -> dict[Uuid, Symbol]:
        symbols: dict[Uuid, Symbol] = {}
        made: Counter[tuple[int, Field]] = Counter()
        for transaction, where, value in _cells(run, self._stable):
            for stamp in stamps_in(value):
                if isinstance(stamp, Uuid) and stamp not in old and stamp not in symbols:
                    made[transaction, where] += 1
                    symbols[stamp] = NewUuid(self._labels[transaction], where, made[transaction, where])
                    what = Discarded.NEW_UUID if stamp.version in _RANDOM_VERSIONS else Discarded.TOKEN
                    self.discards.add(Discard(transaction, where, what))
        return symbols


def fixed_length(values: Sequence[str]) -> int:
    """The length of the beginning and the end that all values share: 6 for ``ORDER-17`` and ``ORDER-52``."""
    return _common_beginning(values) + _common_beginning([value[::-1] for value in values])


def _common_beginning(values: Sequence[str]) -> int:
    length = 0
    for letters in zip(*values, strict=False):
        if len(set(letters)) > 1:
            break
        length += 1
    return length


def _cells(run: PlayedRun, stable: Collection[Value] = ()) -> Iterator[Cell]:
    """The values of a run's rows and answers that are not null, in the order of the commits.

    The ``stable`` values sort a table's rows, however they were written.
    """
    tables: dict[tuple[int, Table], list[TableRow]] = defaultdict(list)
    for row, transaction in run.rows().items():
        tables[transaction, row.table].append(row)
    if stable:
        for rows in tables.values():
            rows.sort(key=lambda row: [repr(value) if value in stable else "" for value in row.values])
    for transaction, effect in run.effects.items():
        own = chain.from_iterable(rows for (writer, _), rows in tables.items() if writer == transaction)
        for where, value in chain[tuple[Field, Value]](*map(TableRow.fields, own), effect.answer.fields()):
            if value is not None:
                yield Cell(transaction, where, value)


def _values(run: PlayedRun) -> set[Value]:
    values = set[Value]().union(*(row.values for row in run.rows()))
    for answer in run.answers.values():
        values.update(*(part.values for part in answer.parts))
    return values


def _stamps(run: PlayedRun) -> set[Stamp]:
    return set[Stamp]().union(*map(stamps_in, _values(run)))


def _start_values(runs: Runs) -> set[Value]:
    """The values of the start state, as far as the runs have removed its rows."""
    values: set[Value] = set()
    for run in runs:
        for row, count in chain(*run.states.values()):
            if count < 0:
                values.update(row.values)
    return values


def _by_stability[Item: Hashable](
    runs: Runs, items_of: Callable[[PlayedRun], set[Item]]
) -> tuple[set[Item], set[Item]]:
    """The stable items and the varying ones. An item varies if only some passes of a serial order have it."""
    common, varying = set[Item](), set[Item]()
    for same_order in zip(*runs.passes, strict=True):
        items = [items_of(run) for run in same_order]
        in_all = set.intersection(*items)
        common |= in_all
        varying |= set.union(*items) - in_all
    return common - varying, varying


def _in_several[Item: Hashable](sets: Iterable[set[Item]]) -> set[Item]:
    """The items that occur in more than one of the sets."""
    counts = Counter(chain.from_iterable(sets))
    return {item for item, count in counts.items() if count > 1}
