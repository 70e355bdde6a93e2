"""How a call or a transaction has ended. Every verdict, table and figure uses these words."""

from collections import Counter
from collections.abc import Iterable
from typing import Literal

#: A "failed" call has certainly written nothing. An "unknown" one got no answer, and may take effect at any time.
Outcome = Literal["committed", "failed", "unknown"]
OUTCOMES: tuple[Outcome, ...] = ("committed", "failed", "unknown")
#: The end of a sentence about a call.
ENDINGS: dict[Outcome, str] = {"committed": "", "failed": ", and failed", "unknown": ", with an unknown outcome"}


def counted(outcomes: Iterable[Outcome]) -> dict[Outcome, int]:
    counts = Counter(outcomes)
    return {outcome: counts[outcome] for outcome in OUTCOMES}
