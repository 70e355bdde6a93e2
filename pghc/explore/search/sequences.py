"""Gives each transaction a range of its own in a sequence, as each region would have one."""

import re
from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Mapping
from itertools import chain

from pghc.explore.model.evidence import PlayedGroup, Ranges
from pghc.explore.model.history import PlayedRun
from pghc.explore.model.schema import MOST_ROWS, SequencePosition, StartState, TableRow
from pghc.explore.model.values import Column, text_in
from pghc.explore.postgres.catalog import Catalog
from pghc.explore.replication.regions import ReplicatedRegions


def shared_by(draws: Iterable[tuple[int, Collection[str]]]) -> dict[str, list[int]]:
    """The sequences from which several transactions draw, each with those transactions."""
    users: dict[str, set[int]] = defaultdict(set)
    for number, sequences in draws:
        for sequence in sequences:
            users[sequence].add(number)
    return {sequence: sorted(users[sequence]) for sequence in sorted(users) if len(users[sequence]) > 1}


def ranges_for(users: Mapping[str, Iterable[int]], start: StartState, catalog: Catalog, first: int = 0) -> Ranges:
    """The positions that give each transaction a range of its own in its sequences.

    The users of a sequence get its ranges from the ``first`` on. Range 0 is where the sequence stands.
    """
    ranges: dict[int, list[SequencePosition]] = {}
    for sequence, numbers in users.items():
        position = start.position_of(sequence, catalog.schema)
        for index, number in enumerate(numbers, first):
            value = position.value + index * catalog.strides[sequence]
            ranges.setdefault(number, []).append(position._replace(value=value))
    return ranges


class Numbering:
    """Finds the columns that get a number from a sequence. A far range makes the number stand out."""

    def __init__(self, regions: ReplicatedRegions) -> None:
        self._regions = regions
        self._tried: set[Hashable] = set()

    def columns_in(self, trials: Iterable[PlayedGroup]) -> dict[Column, TableRow]:
        """Find the columns that get a sequence's number, each with such a row.

        Work that has been tried is not run again.
        """
        found: dict[Column, TableRow] = {}
        for trial in trials:
            for run in trial.runs.serial:
                drawing = {number: effect for number, effect in run.effects.items() if effect.draws}
                work: set[Hashable] = {
                    (trial.names[number], effect.draws, *sorted(effect.writes))
                    for number, effect in run.effects.items()
                }
                if drawing and not work <= self._tried:
                    self._tried |= work
                    users = dict.fromkeys(chain.from_iterable(effect.draws for effect in drawing.values()), drawing)
                    ranges = ranges_for(users, trial.start, self._regions.catalog, first=1)
                    found |= _with_numbers_of(
                        ranges, self._regions.play(trial.start, trial.transactions, run.schedule, ranges)
                    )
        return found


def _with_numbers_of(ranges: Ranges, run: PlayedRun) -> dict[Column, TableRow]:
    """The columns in which a run wrote a number from the beginning of a range, each with an example row."""
    beginnings = {abs(position.value) for position in chain(*ranges.values())}
    found = {}
    for row in chain.from_iterable(effect.added for effect in run.effects.values()):
        for column, value in row.fields():
            for digits in re.findall(r"\d{1,19}", text_in(value)):
                if any(0 <= int(digits) - beginning <= MOST_ROWS for beginning in beginnings):
                    found[column] = row
    return found
