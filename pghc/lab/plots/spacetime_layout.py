"""The layout of a space-time diagram: the position and label of each mark, and the diagram's text. Pure."""

import math
from collections.abc import Iterable, Mapping, Sequence
from enum import Enum, auto
from itertools import combinations, product
from typing import NamedTuple

from pghc.errors import BadInput
from pghc.lab.plots.base import Position
from pghc.lab.plots.labels import cut_off
from pghc.lab.writes import Message, behind_refused, inversions

#: The log's line is above the first region's line, which has the height 0.
LOG_HEIGHT = 1.0
#: The text alternative describes at most this many writes.
DESCRIBED_WRITES = 8
#: Of more writes than this, only the wrong ones and evenly spaced others get a label.
LABELLED_WRITES = 12
#: A write's name is cut off after this many letters where other words follow it.
NAME_LETTERS = 22
#: Milliseconds by a write's label and a region.
Times = Mapping[tuple[str, str], float]


class Span(NamedTuple):
    """An interval in milliseconds."""

    begin: float
    end: float


class Tag(NamedTuple):
    """The label of a point, with the side of the line that it prefers."""

    text: str
    is_below: bool


class Fate(Enum):
    """The outcome of a row's replication to one region."""

    SEEN = auto()
    REFUSED = auto()
    BEHIND_REFUSED = auto()
    SKIPPED = auto()
    NEVER_SEEN = auto()


class Path(NamedTuple):
    """The path of a row to one other region.

    ``tag``: the label at ``end``. ``held_until``: the x of the delivery, if the region held the row back.
    """

    fate: Fate
    start: Position
    end: Position
    is_wrong: bool
    tag: Tag | None = None
    held_until: float | None = None


class Write(NamedTuple):
    """A write on its region's line. ``logged_at``: its position on the log's line, if it has a log entry."""

    label: str
    region_index: int
    at: Position
    logged_at: Position | None
    is_wrong: bool
    tag: Tag | None
    paths: list[Path]


class Diagram(NamedTuple):
    """The contents of a diagram. x is in milliseconds since the first event, and ``width`` is the x of the last.

    ``heights``: the y of each region's line. ``writes``: in drawing order. ``begin_ms``: the time at which x is 0.
    """

    heights: dict[str, float]
    begin_ms: float
    width: float
    cut: Span | None
    writes: list[Write]
    has_log: bool
    has_wrong_writes: bool
    has_refusals: bool
    has_rows_behind_refused: bool
    has_held_rows: bool
    has_skipped_rows: bool
    heading: str
    description: str


class _Inversion(NamedTuple):
    """Two writes in the wrong order: ``region`` showed ``later`` for ``ms`` milliseconds without ``earlier``."""

    earlier: str
    later: str
    region: str
    ms: float


def with_replicas(regions: Sequence[str], messages: Iterable[Message]) -> list[str]:
    """The names of a diagram's lines: each region, and below it the replicas that were traced for ``messages``."""
    traced = set()
    for message in messages:
        if isinstance(message, Message):  # `checked_writes` refuses anything else
            traced |= {(region, name) for name, region in message.source.items() if name not in regions}
    lanes = []
    for region in regions:
        lanes += [region, *sorted(name for its_region, name in traced if its_region == region)]
    return lanes


def check_traced(messages: Sequence[Message], replicas: Iterable[str]) -> None:
    """Raise `BadInput` if a write was made before a replica was traced. It would look as if it had never arrived."""
    for replica, message in product(replicas, messages):
        if replica not in message.source:
            what = f"{replica} was not traced as a replica when “{message.label}” was written"
            raise BadInput(what, f"Call db.trace(table, replicas=[{replica!r}]) before you write, or name a region.")


def lay_out(
    regions: Sequence[str],
    messages: Sequence[Message],
    held: Times,
    offending: Iterable[str] | None = None,
    cut: Span | None = None,
) -> Diagram:
    """The diagram of ``messages``. ``held``: the arrival time of each row that a region held back."""
    lanes = with_replicas(regions, messages)
    check_traced(messages, [name for name in lanes if name not in regions])
    inverted = [_Inversion(*each) for each in inversions(messages)]
    waits = behind_refused(messages)
    if offending is None:  # no order is given, so only a cause has to come first
        by_label = {message.label: message for message in messages}
        inverted = [each for each in inverted if by_label[each.earlier].is_cause_of(by_label[each.later])]
        wrong, rivals = set(_default_offending(messages, inverted, waits)), set[str]()
    else:
        labels = set(offending)
        rivals = _rivals(messages, labels)
        wrong = labels - rivals
    placer = _Placer(regions, messages, inverted, waits, held, wrong, rivals, cut)
    begin_ms = _time_span(messages, waits, cut).begin
    return Diagram(
        heights=placer.heights,
        begin_ms=begin_ms,
        width=placer.width,
        cut=placer.cut(),
        writes=placer.writes(),
        has_log=any(message.logged is not None for message in messages),
        has_wrong_writes=bool(wrong),
        has_refusals=any(message.refused for message in messages),
        has_rows_behind_refused=bool(waits),
        has_held_rows=bool(held),
        has_skipped_rows=any(message.skipped for message in messages),
        heading=_refusal_heading(messages, waits) or _order_heading(lanes, messages, inverted, held),
        description=_description(lanes, messages, waits, held, begin_ms),
    )


def _default_offending(messages: Sequence[Message], inverted: Sequence[_Inversion], waits: Times) -> list[str]:
    """The labels of the refused rows, or else of the first pair that a region saw in the wrong order."""
    refused = [message.label for message in messages if _refusing_regions(message, waits)]
    if refused:
        return refused
    if inverted:
        return [inverted[0].earlier, inverted[0].later]
    return []


def _refusing_regions(message: Message, waits: Times) -> list[str]:
    """The regions that refused the row itself. A row that waits behind a refused row was never tried."""
    return [region for region in message.refused if (message.label, region) not in waits]


def _rivals(messages: Sequence[Message], offending: set[str]) -> set[str]:
    """The ``offending`` labels if they claim one number and no row was refused. Any order of arrival is then right."""
    if len(offending) < 2 or any(message.refused for message in messages):
        return set()
    first_words = {label.partition(" ")[0] for label in offending}
    if len(first_words) == 1 and all(word.isdigit() for word in first_words):
        return offending
    return set()


def _after_cut(moment: float, cut: Span | None) -> float:
    """When a row that is due at ``moment`` can arrive. No row arrives while the links are cut."""
    if cut is not None and cut.begin <= moment < cut.end:
        return cut.end
    return moment


def _time_span(messages: Sequence[Message], waits: Times, cut: Span | None) -> Span:
    """The times of the first and the last event."""
    times = [message.logged for message in messages if message.logged is not None]
    times.extend(waits.values())
    if cut is not None:
        times.extend(cut)
    for message in messages:
        times.extend(message.seen.values())
        times.extend(message.skipped.values())
        times.extend(_after_cut(moment, cut) for moment in message.refused.values())
    return Span(min(times, default=0.0), max(times, default=1.0))


class _Placer:
    """Turns times and regions into positions. ``wrong`` and ``rivals`` are labels of writes."""

    def __init__(
        self,
        regions: Sequence[str],
        messages: Sequence[Message],
        inverted: Sequence[_Inversion],
        waits: Times,
        held: Times,
        wrong: set[str],
        rivals: set[str],
        cut: Span | None,
    ) -> None:
        self._regions = list(regions)
        self._lanes = with_replicas(regions, messages)
        self._messages = messages
        self._waits = waits
        self._held = held
        self._wrong = wrong
        self._rivals = rivals
        self._cut = cut
        self._holding_regions = {region for _label, region in held}
        self._inverting_regions = {each.region for each in inverted if {each.earlier, each.later} <= wrong}
        span = _time_span(messages, waits, cut)
        self._start = span.begin
        self.width = max(span.end - span.begin, 1.0)
        self.heights = {region: -float(index) for index, region in enumerate(self._lanes)}

    def cut(self) -> Span | None:
        """The interval of x in which the links were cut."""
        if self._cut is None:
            return None
        return Span(self._cut.begin - self._start, self._cut.end - self._start)

    def writes(self) -> list[Write]:
        """The writes that their own region has seen. Wrong writes come first, so that their labels take precedence."""
        written = [message for message in self._messages if message.origin in message.seen]
        wrong = [message for message in written if message.label in self._wrong]
        others = [message for message in written if message.label not in self._wrong]
        step = math.ceil(len(others) / LABELLED_WRITES) or 1
        tags = {each.label: Tag(_name(each), each.origin == self._lanes[-1]) for each in wrong + others[::step]}
        return [self._write(message, tags.get(message.label)) for message in wrong + others]

    def _write(self, message: Message, tag: Tag | None) -> Write:
        """The placed mark of one write, with its paths to the other regions."""
        region_index = self._regions.index(message.origin)
        at = self._on_region(message.origin, message.seen[message.origin])
        logged_at = None
        if message.logged is not None:
            logged_at = self._on_log(message.logged)
        paths = [self._path(message, at, region) for region in self._lanes if region != message.origin]
        return Write(message.label, region_index, at, logged_at, message.label in self._wrong, tag, paths)

    def _path(self, message: Message, written_at: Position, region: str) -> Path:
        fate = _fate(message, region, self._waits)
        if fate is Fate.SEEN:
            return self._arrow(message, region)
        if fate is Fate.SKIPPED:
            end = self._on_region(region, message.skipped[region])
        elif fate is Fate.NEVER_SEEN:
            step = 0.5 if self.heights[region] > written_at.y else -0.5
            end = Position(written_at.x + 0.06 * self.width, written_at.y + step)
        elif fate is Fate.BEHIND_REFUSED:
            end = self._on_region(region, _after_cut(self._waits[message.label, region], self._cut))
        else:
            end = self._on_region(region, _after_cut(message.refused[region], self._cut))
        return Path(fate, written_at, end, is_wrong=message.label in self._wrong)

    def _arrow(self, message: Message, region: str) -> Path:
        """The path of a row that ``region`` has seen, from the region or the log that sent the row."""
        source, sent = message.sent(region)
        start = self._on_region(source, sent) if source else self._on_log(sent)
        end = self._on_region(region, message.seen[region])
        held_until = None
        if (message.label, region) in self._held:
            held_until = end.x
            end = self._on_region(region, self._held[message.label, region])
        is_wrong = message.label in self._wrong and region in self._inverting_regions
        tag = self._arrival_tag(message, region, is_wrong=is_wrong)
        return Path(Fate.SEEN, start, end, is_wrong, tag, held_until)

    def _arrival_tag(self, message: Message, region: str, *, is_wrong: bool) -> Tag | None:
        """The label of an arrival that explains a wrong order, a fork or a hold-back. Other arrivals have none."""
        text = f"{cut_off(_name(message), NAME_LETTERS)} arrives"
        if is_wrong:
            return Tag(text, is_below=True)
        if message.label in self._rivals:
            comes_from_above = self.heights[region] < self.heights[message.origin]
            return Tag(f"from {message.origin}", comes_from_above)
        if region in self._holding_regions and (message.label, region) not in self._held:
            return Tag(text, is_below=region == self._lanes[-1])
        return None

    def _on_region(self, region: str, moment: float) -> Position:
        """The position of ``moment`` on the region's lane."""
        return Position(moment - self._start, self.heights[region])

    def _on_log(self, moment: float) -> Position:
        """The position of ``moment`` on the log's lane."""
        return Position(moment - self._start, LOG_HEIGHT)


def _name(message: Message) -> str:
    """A write's name for readers. The label of a chain's entry is its number, and in a fork also its region."""
    number = message.label.removesuffix(f" {message.origin}")
    return f"entry {number}" if number.isdigit() else message.label


def _fate(message: Message, region: str, waits: Times) -> Fate:
    """The outcome of a write in a region: seen, waiting behind a refused write, refused, skipped, or never seen."""
    if region in message.seen:
        return Fate.SEEN
    if (message.label, region) in waits:
        return Fate.BEHIND_REFUSED
    if region in message.refused:
        return Fate.REFUSED
    if region in message.skipped:
        return Fate.SKIPPED
    return Fate.NEVER_SEEN


def _description(regions: Sequence[str], messages: Sequence[Message], waits: Times, held: Times, begin: float) -> str:
    """The first writes and their fate in each other region, in words. ``begin``: the start of the time axis."""
    described = []
    for message in messages[:DESCRIBED_WRITES]:
        if message.origin not in message.seen:
            continue
        fates = [_describe_fate(message, region, waits, held) for region in regions if region != message.origin]
        written = f"{message.label} written in {message.origin} at {message.seen[message.origin] - begin:.0f} ms"
        described.append(", ".join([written, *fates]))
    return "; ".join(described)


def _describe_fate(message: Message, region: str, waits: Times, held: Times) -> str:
    fate = _fate(message, region, waits)
    if fate is Fate.BEHIND_REFUSED:
        return f"waits in {region} behind a refused row"
    if fate is Fate.REFUSED:
        return f"refused in {region}"
    if fate is Fate.SKIPPED:
        return f"skipped in {region}"
    if fate is Fate.NEVER_SEEN:
        return f"never seen in {region}"
    source, sent = message.sent(region)
    seen = message.seen[region]
    if (message.label, region) in held:
        arrived = held[message.label, region]
        return f"arrived in {region} after {arrived - sent:.0f} ms and waited {seen - arrived:.0f} ms"
    if source == message.origin:
        return f"seen in {region} after {seen - sent:.0f} ms"
    sender = source or "the log"
    return f"seen in {region}, from {sender}, after {seen - sent:.0f} ms"


def _refusal_heading(messages: Sequence[Message], waits: Times) -> str:
    """Which rows were refused, and which others wait behind them. Empty if no row was refused."""
    findings = []
    for message in messages:
        if regions := _refusing_regions(message, waits):
            findings.append(f"{' and '.join(regions)} refused {message.label}")
    refused = {message.label for message in messages if message.refused}
    waiting = dict.fromkeys(label for label, _region in waits)
    behind = [label for label in waiting if label not in refused]
    if behind:
        findings.append(f"{' and '.join(behind)} had to wait")
    return ", and ".join(findings)


def outcome_heading(messages: Sequence[Message]) -> str:
    """The most important fact about writes that need not have one order: a refusal, a skip, or a concurrent pair."""
    if not messages:
        return "No write was recorded"
    if refusals := _refusal_heading(messages, behind_refused(messages)):
        return refusals
    for message in messages:
        if message.skipped:
            return f"{' and '.join(message.skipped)} skipped {message.label}"
    for earlier, later in combinations(messages, 2):
        if earlier.seen.get(later.origin, math.inf) > later.seen[later.origin]:
            return f"{later.label} was made before {earlier.label} had reached {later.origin}"
    return "Each write was made after all earlier ones had reached its region"


def _order_heading(
    regions: Sequence[str], messages: Sequence[Message], inverted: Sequence[_Inversion], held: Times
) -> str:
    """The first of ``inverted`` in words, or a missing row, or concurrent rows, or that all regions saw one order."""
    if not messages:
        return "No insert was recorded"
    if inverted:
        first = inverted[0]
        if math.isinf(first.ms):
            return f"In {first.region}, “{first.later}” is visible, but “{first.earlier}” has not arrived"
        return f"In {first.region}, “{first.later}” became visible {first.ms:,.0f} ms before “{first.earlier}”"
    for message in messages:
        if missing := [region for region in regions if region not in message.seen]:
            return f"“{message.label}” has not arrived in {' and '.join(missing)}"
    if concurrent := inversions(messages):
        earlier, later, _region, _ms = concurrent[0]
        return f"“{earlier}” and “{later}” are concurrent, so a region may show them in either order"
    same = "Every region saw the writes in the same order"
    if held:
        label, region = next(iter(held))
        return f"{same}, because {region} held back the write “{label}”"
    return same
