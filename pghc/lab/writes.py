"""One write and the times at which each region had it, and what those times say about order. Pure."""

import math
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from operator import itemgetter

from pghc.errors import BadInput
from pghc.lab.consistency.operations import is_time

#: A diagram of more writes is one blot.
MOST_DRAWN = 500
#: Their number can grow with the square of the writes.
MOST_INVERSIONS = 1_000_000


@dataclass(frozen=True)
class Message:
    """One write and the times, in milliseconds of one clock, at which each region had it.

    ``seen``: by region, ``origin`` included. A region that never got the row is missing.
    ``logged``: when the log entry was agreed on, None without a log.
    ``refused``: by region that holds another row in this place, the earliest time at which the row can have arrived.
    Servers keep no time for rows that they refuse, so this is the time of the write plus the delay of the link.
    ``source``: by region, the region whose row arrived. A region that made the row from the log is its own source.
    A replica that was traced has its region here, and is in ``seen`` once it has shown the row.
    ``arrived``: by region, when the row's transaction arrived, if that was measured. It may have waited until ``seen``.
    """

    label: str
    origin: str
    seen: Mapping[str, float]
    logged: float | None = None
    refused: Mapping[str, float] = field(default_factory=dict)
    source: Mapping[str, str] = field(default_factory=dict)
    arrived: Mapping[str, float] = field(default_factory=dict, compare=False)
    #: The regions in which no trigger can have held the row back, however long it took.
    without_trigger: frozenset[str] = field(default=frozenset(), compare=False, repr=False, kw_only=True)
    #: By region in which the write changed no row, the earliest time at which it can have arrived.
    skipped: Mapping[str, float] = field(default_factory=dict, compare=False, repr=False, kw_only=True)
    #: When its transaction committed in ``origin``, if that was measured. Until then, others could not see the row.
    committed: float | None = field(default=None, compare=False, repr=False, kw_only=True)
    #: The regions that have lost times in a crash, which this write's place in the order may depend on.
    unrecorded: frozenset[str] = field(default=frozenset(), compare=False, repr=False, kw_only=True)

    def is_cause_of(self, other: Message) -> bool:
        """Whether the writer of ``other`` could see this write. Writes without a chain of causes are concurrent."""
        visible = self.seen.get(other.origin, math.inf)
        if self.origin == other.origin and self.committed is not None and self.committed != other.committed:
            visible = self.committed  # the two are in different transactions
        return visible < other.seen.get(other.origin, -math.inf)

    def sent(self, region: str) -> tuple[str, float]:
        """The region from which ``region`` got the row, and when it was sent; "" stands for the log."""
        source = self.source.get(region, self.origin)
        came = source != region and self.seen.get(source, math.inf) <= self.seen[region]
        if not came and self.logged is not None:
            return "", self.logged
        return (source, self.seen[source]) if came else (self.origin, self.seen[self.origin])


def check_drawable(writes: int) -> None:
    """Raise `BadInput` if one diagram cannot show this many writes."""
    if writes > MOST_DRAWN:
        remedy = "Draw a part, as with plots.spacetime(lab.regions, db.writes(table)[:20]), or trace fewer rows."
        raise BadInput(f"{writes:,} writes are too many for one figure, which shows at most {MOST_DRAWN}", remedy)


def checked_writes(messages: Iterable[Message], regions: Sequence[str]) -> list[Message]:
    """The writes for a figure, with unique labels.

    Raises `BadInput` for too many, or if their times cannot tell causes from concurrent writes.
    """
    writes = list(messages)
    check_drawable(len(writes))
    for write in writes:
        if remedy := _remedy_for(write, regions):
            raise BadInput(f"{write!r} cannot be judged", remedy)
        if write.unrecorded:
            what = f"{' and '.join(sorted(write.unrecorded))} lost times in a crash, so the order cannot be judged"
            raise BadInput(what, "Repeat the experiment in a new database, and kill no primary.")
    return with_unique_labels(writes)


def _remedy_for(write: object, regions: Sequence[str]) -> str:
    """How to correct a malformed write. Empty for any other."""
    if not isinstance(write, Message):
        return "Give the result of db.writes(table)."
    if not {write.origin, *write.seen} <= {*regions}:
        return f"The regions are {', '.join(regions)}."
    if write.origin not in write.seen or not all(map(is_time, write.seen.values())):
        return "Give a finite time for its origin, and for each other region that has seen it."
    if write.logged is None and min(write.seen.values()) < write.seen[write.origin]:
        return "It arrives before it is written. Take all times from one clock."
    return ""


def with_unique_labels(messages: Sequence[Message]) -> list[Message]:
    """The messages, with a count after each label that repeats, because a figure tells them apart by their labels."""
    counts: Counter[str] = Counter()
    unique = []
    for message in messages:
        counts[message.label] += 1
        count = counts[message.label]
        unique.append(message if count == 1 else replace(message, label=f"{message.label} #{count}"))
    return unique


def inversions(messages: Sequence[Message]) -> list[tuple[str, str, str, float]]:
    """Where a later write was visible before an earlier one: (earlier, later, region, for how many ms).

    ``messages`` are in the order in which they should be seen. Infinite: the earlier one never arrived.
    Raises `BadInput` if there are more than a million inversions.
    """
    messages = list(messages)
    # By region: when it saw each of the writes so far, with the write's place, in order of time
    before: dict[str, list[tuple[float, int]]] = {region: [] for message in messages for region in message.seen}
    found: list[tuple[int, int, str, float]] = []
    for later, message in enumerate(messages):
        for region, when in message.seen.items():
            times = before[region]
            overtaken = bisect_right(times, (when, later))
            found += [(earlier, later, region, moment - when) for moment, earlier in times[overtaken:]]
            times.insert(overtaken, (when, later))
        for region in before.keys() - message.seen.keys():
            before[region].append((math.inf, later))
        if len(found) > MOST_INVERSIONS:
            what = f"the writes have more than {MOST_INVERSIONS:,} inversions"
            raise BadInput(what, "Give a part of them, such as messages[:500].")
    found.sort(key=itemgetter(0))
    return [(messages[earlier].label, messages[later].label, region, ms) for earlier, later, region, ms in found]


def shown(messages: Sequence[Message]) -> list[Message]:
    """The same writes, with the times at which a reader of a prefix sees them: after all earlier ones have arrived.

    A write keeps its time in the region where it was made: whether the earlier ones were there is up to its writer.
    """
    found = []
    complete = dict(messages[0].seen) if messages else {}  # by region that has all writes so far: since when
    for message in messages:
        complete = {region: max(complete[region], when) for region, when in message.seen.items() if region in complete}
        written = min(message.seen.values(), default=0.0)
        seen = {region: written if message.seen[region] == written else since for region, since in complete.items()}
        seen.setdefault(message.origin, message.seen[message.origin])
        found.append(replace(message, seen=seen))
    return found


def behind_refused(messages: Sequence[Message]) -> dict[tuple[str, str], float]:
    """Rows that wait behind a refused one: by label and region, the earliest time at which they can have arrived.

    Replication keeps the order of each region's writes, so no row overtakes one that cannot be applied.
    """
    ordered = sorted(messages, key=lambda m: m.seen.get(m.origin, math.inf))
    found: dict[tuple[str, str], float] = {}
    stuck: dict[tuple[str, str], float] = {}  # by link: its delay
    for message in ordered:
        sent = message.seen.get(message.origin, math.inf)
        for region in {*message.refused, *(to for origin, to in stuck if origin == message.origin)} - {*message.seen}:
            if (message.origin, region) in stuck:
                found[message.label, region] = sent + stuck[message.origin, region]
            else:
                stuck[message.origin, region] = message.refused[region] - sent
    return found
