"""How the search sees a time, so that its steps do not depend on the speed of the machine.

A time that the application itself cuts to a whole minute looks fixed. If that minute passes, the steps may differ.
"""

from __future__ import annotations

from itertools import chain

from pghc.explore._model.history import Clock, Effect
from pghc.explore._model.times_and_uuids import MINUTE, SECOND, Moment, Stamp, stamps_in
from pghc.explore._model.values import Time

#: A clock that shows whole seconds may show a whole minute so long before and after it.
BLUR_SECONDS = 2

_DAY = 24 * 60 * MINUTE
#: About half a day. Round intervals lie far from this boundary, so jitter does not cross it.
_ROUNDING = 703 * MINUTE


def in_days(stamp: Stamp, clock: Clock) -> Time | None:
    """A whole minute is a fixed time, and stays. Any other time may come from a clock: only its days from now count."""
    if not isinstance(stamp, Moment) or stamp.at % MINUTE == 0:
        return None
    return Time(None, (stamp.at - clock.now + _ROUNDING) // _DAY * _DAY)


def exact_offsets(effect: Effect) -> set[int]:
    """The whole minutes that it has added to ``now()``."""
    offsets = {moment.at - effect.clock.now for moment in _moments(effect)}
    return {offset // MINUTE for offset in offsets if offset and offset % MINUTE == 0}


def is_ambiguous(effect: Effect) -> bool:
    """Whether it shows a whole minute, and ran just when its clock showed one."""
    earliest, latest = effect.clock.began - BLUR_SECONDS * SECOND, effect.clock.ended + BLUR_SECONDS * SECOND
    return earliest // MINUTE != latest // MINUTE and any(moment.at % MINUTE == 0 for moment in _moments(effect))


def _moments(effect: Effect) -> list[Moment]:
    stamps = chain.from_iterable(stamps_in(value) for _, value in effect.fields())
    return [stamp for stamp in stamps if isinstance(stamp, Moment)]
