"""The rule's exception for the present time: which times count as the present, and which further runs they need.

We know a transaction's now(). So ``now() + '5 seconds'`` gets a symbol with that exact offset. Of the application's own
clock, we know only between which moments it was read. So its times are compared by their minutes from the present.
That loses nothing if whole minutes explain it in every run. Otherwise the rule must allow it.

The search for start states compares only days, so that its steps do not depend on the speed of the machine. It finds
the times that move by less with `MovingTimes`.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import chain
from typing import NamedTuple

from pghc.explore.checker.discard_rule import Discard, Discarded
from pghc.explore.model.evidence import Runs
from pghc.explore.model.history import Effect, PlayedRun, TransactionTimes
from pghc.explore.model.schema import TableRow
from pghc.explore.model.values import (
    MILLISECOND,
    MINUTE,
    SECOND,
    Field,
    ParsedTime,
    Stamp,
    Time,
    Uuid,
    Value,
    shows_seconds,
    stamps_in,
)

#: Between two transactions. It is longer than the tick of ``timestamp(0)``.
LONG_GAP = 1_050 * MILLISECOND
#: A clock that shows whole seconds may show a whole minute so long before and after it.
BLUR_SECONDS = 2
#: A time in a key that is so close to a transaction's now() was read from a clock.
_SOON = 10 * SECOND
#: Added before a time is cut to minutes or days. Round intervals lie far from these, so jitter does not cross them.
_TO_MINUTES, _TO_DAYS = 22_500 * MILLISECOND, 703 * MINUTE
DAY = 24 * 60 * MINUTE


class _Reading(NamedTuple):
    """A new time that a ``transaction`` shows. It comes from the clock of ``source``, which may have run earlier."""

    transaction: int
    field: Field
    moment: ParsedTime
    source: int


class NewTimes:
    """Gives symbols to the times that are new in a group's runs. ``old``: the stamps that keep their text."""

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

    def symbols(self, run: PlayedRun) -> Callable[[Field, ParsedTime], Time | None]:
        """A function that gives the symbol for a time in this run, unless that time is old."""
        sources = {reading.moment: reading.source for reading in self._readings(run)}

        def symbol(where: Field, moment: ParsedTime) -> Time | None:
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
        """The fields whose times become symbols, each classified as the present time or as a computed time.

        Each reading narrows the offsets from the present that would explain a field in all runs.
        """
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

    def _readings(self, run: PlayedRun) -> Iterator[_Reading]:
        """The new times of a run, each with the transaction whose clock gave it. Copies are left out.

        A fine time that another transaction has shown is a copy. A coarse one may be equal by coincidence.
        """
        firsts: dict[ParsedTime, _Reading] = {}
        for transaction, where, moment in self._moments(run):
            tick = self._ticks[where]
            if moment not in firsts:
                candidates = (transaction, *run.schedule.seen_by(transaction))
                running = [other for other in candidates if is_during(run.effects[other].clock, moment, tick)]
                firsts[moment] = _Reading(transaction, where, moment, running[0] if running else transaction)
            if firsts[moment].transaction == transaction or tick > MILLISECOND:
                yield _Reading(transaction, where, moment, firsts[moment].source)

    def _moments(self, run: PlayedRun) -> Iterator[tuple[int, Field, ParsedTime]]:
        """Each new time in the run's rows and answers, with its transaction and its field."""
        rows = run.rows()
        for transaction, effect in run.effects.items():
            own = [row.fields() for row, writer in rows.items() if writer == transaction]
            for where, value in chain[tuple[Field, Value]](*own, effect.answer.fields()):
                for stamp in stamps_in(value):
                    if isinstance(stamp, ParsedTime) and stamp not in self._old:
                        yield transaction, where, stamp


def _exact_source(run: PlayedRun, moment: ParsedTime) -> int | None:
    """The transaction whose now() is a whole number of seconds from the moment."""
    for transaction, effect in run.effects.items():
        if (moment.at - effect.clock.now) % SECOND == 0:
            return transaction
    return None


def is_during(clock: TransactionTimes, moment: ParsedTime, tick: int) -> bool:
    """Whether a clock with this tick can have shown the moment while the transaction ran."""
    return min(clock.now, clock.began) - tick < moment.at <= clock.ended + tick // 2


def _minutes(clock: TransactionTimes, moment: ParsedTime) -> int:
    """The offset of ``moment`` from the transaction's present time, in whole minutes."""
    return (moment.at - clock.now + _TO_MINUTES) // MINUTE


def one_tick_from(new: Collection[Stamp], stable: Collection[Stamp]) -> set[Stamp]:
    """The times that only seem stable, because the second has changed within the first or the last run."""
    ticked = {stamp.at for stamp in new if isinstance(stamp, ParsedTime)}
    return {
        stamp for stamp in stable if isinstance(stamp, ParsedTime) and ticked & {stamp.at - SECOND, stamp.at + SECOND}
    }


def is_coarse_present(stamp: Stamp, clock: TransactionTimes) -> bool:
    """Whether it is the present in whole milliseconds, which two regions may choose alike."""
    return isinstance(stamp, ParsedTime) and stamp.tick >= MILLISECOND and abs(stamp.at - clock.now) < _SOON


# The runs that times need


def several_write_times(run: PlayedRun) -> bool:
    """Whether several transactions write a time. Then it matters which of them runs first."""
    writers = [effect for effect in run.effects.values() if any(map(_tells_the_time, effect.new_values()))]
    return len(writers) > 1


def _tells_the_time(value: Value) -> bool:
    """Whether the value holds a time with seconds, or a UUID of version 7, which contains a time."""
    return shows_seconds(value) or any(isinstance(stamp, Uuid) and stamp.version == 7 for stamp in stamps_in(value))


def has_equal_times(run: PlayedRun) -> bool:
    """Whether two transactions wrote the same row with a new time. After `LONG_GAP`, the rows might not be equal."""
    written: Counter[TableRow] = Counter()
    for effect in run.effects.values():
        times = set(filter(shows_seconds, effect.new_values()))
        written.update({row for row in effect.added if times.intersection(row.values)})
    return any(count > 1 for count in written.values())


# How the search sees a time


def in_days(stamp: Stamp, clock: TransactionTimes) -> Time | None:
    """The symbol for a time as its whole days from now, or None if the stamp keeps its text.

    A whole minute is a fixed time, and stays. Any other time may come from a clock: only its days from now count.
    """
    if not isinstance(stamp, ParsedTime) or stamp.at % MINUTE == 0:
        return None
    return Time(None, (stamp.at - clock.now + _TO_DAYS) // DAY * DAY)


def exact_offsets(effect: Effect) -> set[int]:
    """The whole minutes that it has added to ``now()``."""
    offsets = {moment.at - effect.clock.now for moment in _moments_of(effect)}
    return {offset // MINUTE for offset in offsets if offset and offset % MINUTE == 0}


def is_ambiguous(effect: Effect) -> bool:
    """Whether it shows a whole minute, and ran just when its clock showed one."""
    earliest, latest = effect.clock.began - BLUR_SECONDS * SECOND, effect.clock.ended + BLUR_SECONDS * SECOND
    return earliest // MINUTE != latest // MINUTE and any(moment.at % MINUTE == 0 for moment in _moments_of(effect))


def _moments_of(effect: Effect) -> list[ParsedTime]:
    """All times in the fields of the transaction's effect."""
    stamps = chain.from_iterable(stamps_in(value) for _, value in effect.fields())
    return [stamp for stamp in stamps if isinstance(stamp, ParsedTime)]
