"""The part of normalization that relates each new time to the transaction that made it.

We know a transaction's now(). So ``now() + '5 seconds'`` gets a symbol with that exact offset. Of the application's own
clock, we know only between which moments it was read. So its times are compared by their minutes from the present.
That loses nothing if whole minutes explain it in every run. Otherwise the rule must allow it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import chain
from typing import NamedTuple

from pghc.explore._checker.discard_rule import Discard, Discarded
from pghc.explore._model.evidence import Runs
from pghc.explore._model.history import Clock, Run
from pghc.explore._model.times_and_uuids import MILLISECOND, MINUTE, SECOND, Moment, Stamp, stamps_in
from pghc.explore._model.values import Field, Time, Value

#: Inexact times are rounded to minutes. Round intervals lie far from this boundary, so jitter does not cross it.
_ROUNDING = 22_500_000


class _Reading(NamedTuple):
    """A new time that a ``transaction`` shows. It comes from the clock of ``source``, which may have run earlier."""

    transaction: int
    field: Field
    moment: Moment
    source: int


class NewTimes:
    """``old``: the stamps that keep their text."""

    def __init__(self, runs: Runs, old: Collection[Stamp], labels: Sequence[str]) -> None:
        self._runs, self._old, self._labels = runs, old, labels
        #: For each field, the finest step of its times.
        self._ticks: dict[Field, int] = {}
        self._inexact: set[Field] = set()
        for run in runs:
            for _, where, moment in self._moments(run):
                self._ticks[where] = min(moment.tick, self._ticks.get(where, moment.tick))
                if _exact_source(run, moment) is None:
                    self._inexact.add(where)

    def symbols(self, run: Run) -> Callable[[Field, Moment], Time | None]:
        """A function that gives the symbol for a time in this run, unless that time is old."""
        sources = {reading.moment: reading.source for reading in self._readings(run)}

        def symbol(where: Field, moment: Moment) -> Time | None:
            if moment not in sources:
                return None
            exact = _exact_source(run, moment)
            if exact is not None and where not in self._inexact:
                return Time(self._labels[exact], moment.at - run.effects[exact].clock.now)
            source = sources[moment]
            maker = self._labels[source] if self._ticks.get(where, SECOND) <= MILLISECOND else None
            return Time(maker, _minutes(run.effects[source].clock, moment) * MINUTE)

        return symbol

    def discards(self) -> set[Discard]:
        """Each reading narrows the offsets from the present that would explain a field in all runs."""
        offsets: dict[tuple[int, Field, int], range] = {}
        for run in self._runs:
            for transaction, where, moment, source in self._readings(run):
                first, last = run.effects[source].clock, run.effects[transaction].clock
                possible = range(
                    moment.at - last.ended, moment.at - min(first.now, first.began) + self._ticks[where] + 1
                )
                key = transaction, where, _minutes(first, moment)
                so_far = offsets.get(key, possible)
                offsets[key] = range(max(so_far.start, possible.start), min(so_far.stop, possible.stop))
        discards = set()
        for (transaction, where, minutes), possible in offsets.items():
            tick = self._ticks[where]
            is_round = minutes * MINUTE in possible or minutes * MINUTE + tick // 2 in possible  # cut off, or rounded
            has_one_offset = bool(possible) and tick >= SECOND  # jitter cannot hide a step of whole seconds
            is_known = where not in self._inexact or is_round or has_one_offset
            discards.add(Discard(transaction, where, Discarded.PRESENT_TIME if is_known else Discarded.COMPUTED_TIME))
        return discards

    def _readings(self, run: Run) -> Iterator[_Reading]:
        """A fine time that another transaction has shown is a copy. A coarse one may be equal by coincidence."""
        firsts: dict[Moment, _Reading] = {}
        for transaction, where, moment in self._moments(run):
            tick = self._ticks[where]
            if moment not in firsts:
                candidates = (transaction, *run.schedule.seen_by(transaction))
                running = [other for other in candidates if is_during(run.effects[other].clock, moment, tick)]
                firsts[moment] = _Reading(transaction, where, moment, running[0] if running else transaction)
            if firsts[moment].transaction == transaction or tick > MILLISECOND:
                yield _Reading(transaction, where, moment, firsts[moment].source)

    def _moments(self, run: Run) -> Iterator[tuple[int, Field, Moment]]:
        rows = run.rows()
        for transaction, effect in run.effects.items():
            own = [row.fields() for row, writer in rows.items() if writer == transaction]
            for where, value in chain[tuple[Field, Value]](*own, effect.answer.fields()):
                for stamp in stamps_in(value):
                    if isinstance(stamp, Moment) and stamp not in self._old:
                        yield transaction, where, stamp


def _exact_source(run: Run, moment: Moment) -> int | None:
    """The transaction whose now() is a whole number of seconds from the moment."""
    for transaction, effect in run.effects.items():
        if (moment.at - effect.clock.now) % SECOND == 0:
            return transaction
    return None


def is_during(clock: Clock, moment: Moment, tick: int) -> bool:
    """Whether a clock with this tick can have shown the moment while the transaction ran."""
    return min(clock.now, clock.began) - tick < moment.at <= clock.ended + tick // 2


def _minutes(clock: Clock, moment: Moment) -> int:
    return (moment.at - clock.now + _ROUNDING) // MINUTE
