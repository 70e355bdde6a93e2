"""Tells a time that the repeats move, which is a counter, from a time that only comes from the clock.

A sample has only the day of such a time. It moves if it is computed from the rows, as in ``until + '1 minute'``, or if
its distance from the present changes, as in ``now() + tries * interval '1 minute'``. However slow the machine is, the
clock plus a fixed offset does neither.
"""

import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable
from itertools import chain
from typing import NamedTuple

from pghc.explore.checker.present_time import BLUR_SECONDS, DAY
from pghc.explore.executors.contract import now
from pghc.explore.model.history import Effect
from pghc.explore.model.schema import StartState, TableRow
from pghc.explore.model.transaction import Transaction
from pghc.explore.model.values import MINUTE, SECOND, Column, ParsedTime, stamps_in


class _Cell(NamedTuple):
    column: Column
    moment: ParsedTime


class MovingTimes:
    """Runs transactions again with ``step``, to see where their times come from."""

    def __init__(
        self, step: Callable[[StartState, Transaction], tuple[Effect, StartState]], ignored: Collection[Column]
    ) -> None:
        self._step, self._ignored = step, ignored
        # What is known of a transaction's columns is kept, because a clock may take a second to tick
        self._moving: dict[str, set[Column]] = defaultdict(set)
        self._is_computed: dict[tuple[str, frozenset[Column]], bool] = {}

    def goes_on(self, state: StartState, transaction: Transaction, effect: Effect, after: StartState) -> bool:
        """Whether the step from ``state`` to ``after`` has computed a time, or written one that the next step moves."""
        columns, moving = _columns(self._written(effect)), self._moving[transaction.name]
        if not columns or columns & moving:
            return bool(columns)
        moving |= self.between(effect, self._step(after, transaction)[0], after, transaction)
        if columns & moving or not self._new(effect, state):
            return bool(columns & moving)
        key = transaction.name, frozenset(columns)
        if key not in self._is_computed:  # a limit may have stopped the next step
            self._is_computed[key] = bool(self._computed(effect, state, transaction))
        return self._is_computed[key]

    def between(self, first: Effect, last: Effect, state: StartState, transaction: Transaction) -> set[Column]:
        """The columns whose times have moved between two effects of a transaction. ``last`` began at ``state``."""
        earlier = self._written(first)
        moved = _columns(self._computed(last, state, transaction) - earlier)
        before, after = _leads(first, earlier), _leads(last, self._written(last))
        for column in _columns(self._new(last, state)) & before.keys():
            is_apart = after[column].start > before[column].stop or before[column].start > after[column].stop
            if is_apart and not last.chose:
                moved.add(column)
        return moved

    def creeps(self, effect: Effect, state: StartState, transaction: Transaction) -> bool:
        """Whether the effect adds less than a day to a time that an earlier step has written."""
        own = {row for row, count in state.changes if count > 0}
        old = _cells(row for row in effect.removed if row in own)
        return bool(old) and any(
            new.column == each.column and abs(new.moment.at - each.moment.at) < DAY
            for new in self._computed(effect, state, transaction)
            for each in old
        )

    def _computed(self, effect: Effect, state: StartState, transaction: Transaction) -> set[_Cell]:
        """The times that the transaction writes again after the clock has ticked, unless all of them are copies."""
        if not (new := self._new(effect, state)):
            return set()
        time.sleep(max(0, effect.clock.ended + max(cell.moment.tick for cell in new) - now()) / SECOND)
        again = self._written(self._step(state, transaction)[0])
        return self._written(effect) & again if new & again else set()

    def _new(self, effect: Effect, state: StartState) -> set[_Cell]:
        """The written times, without copies of those in the changed rows."""
        stored = {cell.moment.at for cell in _cells(chain(effect.removed, (row for row, _ in state.changes)))}
        return {cell for cell in self._written(effect) if cell.moment.at not in stored}

    def _written(self, effect: Effect) -> set[_Cell]:
        return {cell for cell in _cells(effect.added) - _cells(effect.removed) if cell.column not in self._ignored}


def _cells(rows: Iterable[TableRow]) -> set[_Cell]:
    """The times in these rows, except for whole minutes, which a sample has exactly."""
    stamps = ((column, stamp) for row in rows for column, value in row.fields() for stamp in stamps_in(value))
    return {_Cell(column, stamp) for column, stamp in stamps if isinstance(stamp, ParsedTime) and stamp.at % MINUTE}


def _columns(cells: Iterable[_Cell]) -> set[Column]:
    return {cell.column for cell in cells}


def _leads(effect: Effect, cells: Iterable[_Cell]) -> dict[Column, range]:
    """For each column, how far its latest time can be ahead of the clock that gave it."""
    clock, blur = effect.clock, BLUR_SECONDS * SECOND
    in_order = sorted(cells, key=lambda cell: cell.moment.at)
    return {column: range(read.at - clock.ended - blur, read.at - clock.began + blur) for column, read in in_order}
