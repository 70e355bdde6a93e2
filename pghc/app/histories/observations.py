"""The facts of a history, as the checker needs them: appends, sessions, chains. Pure.

A history can have millions of appends. So their data is in columns, and equal chains are kept once.
"""

from array import array
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping
from operator import eq

from pghc.app.histories.hashchain import Walk
from pghc.app.histories.history import Event, Final
from pghc.app.histories.verdict import Findings
from pghc.core.chain import Row
from pghc.errors import BadInput

NEVER = (1 << 63) - 1
ALWAYS = -NEVER
#: Added to the attempts in flight of an append that may have happened. No number of failures outweighs it.
FOR_GOOD = 1 << 32

#: Process, region and node of an event.
Who = tuple[str, str, str | None]


class Appends:
    """All appends, in columns."""

    def __init__(self) -> None:
        self.index: dict[str, int] = {}
        self.invoked, self.acked, self.zk_id = array("q"), array("q"), array("q")
        #: Invocations minus failures. An append without an acknowledgement is indefinite while this is above 0.
        self.open = array("q")
        #: The clients that invoked it first and that got the first answer, as numbers in `who`.
        self.asker, self.told = array("l"), array("l")
        self.who: dict[Who, int] = {}
        #: For appends with retries, the time and client of each attempt. For failed attempts, the times of invocation.
        self.asked: dict[int, list[tuple[int, int]]] = {}
        self.failed = defaultdict[int, list[int]](list)
        #: For an append whose process got an acknowledgement just before it, at the same time: that earlier append.
        self.follows: dict[int, int] = {}

    def __len__(self) -> int:
        return len(self.invoked)

    def new(self, request: str, event: Event) -> int:
        """Add an append and return its number."""
        number = self.index[request] = len(self.invoked)
        self.invoked.append(ALWAYS)
        self.acked.append(NEVER)
        self.zk_id.append(0)
        self.open.append(0)
        by = self.by(event)
        self.asker.append(by)
        self.told.append(by)
        return number

    def asked_again(self, number: int, event: Event) -> None:
        """Record a retry of an append."""
        first = self.invoked[number], self.asker[number]
        self.asked.setdefault(number, [first]).append((event.time, self.by(event)))
        self.invoked[number] = min(first[0], event.time)

    def leave_out_failures(self) -> None:
        """Let each append begin with its first attempt that did not fail for certain, if there is one."""
        for number, attempts in self.asked.items():
            if not (failed := self.failed.get(number)):
                continue
            left = Counter(time for time, _ in attempts)
            left.subtract(failed)
            if remaining := [attempt for attempt in attempts if left[attempt[0]] > 0]:
                self.invoked[number], self.asker[number] = min(remaining)

    def by(self, event: Event) -> int:
        """The number of the event's client in `who`. A new client is added."""
        return self.who.setdefault((event.process, event.region, event.node), len(self.who))

    def acknowledged(self, number: int) -> bool:
        return self.acked[number] != NEVER

    def indefinite(self, number: int) -> bool:
        return self.acked[number] == NEVER and self.open[number] > 0

    def uninvoked(self, number: int) -> bool:
        """Whether it was acknowledged, although no client invoked it."""
        return self.invoked[number] == ALWAYS and self.acked[number] != NEVER

    def foreign(self, number: int) -> bool:
        """Whether only a table of requests contains it, and no client invoked it."""
        return self.invoked[number] == ALWAYS and self.acked[number] == NEVER and self.open[number] == 0


class Session:
    """The highest entry that a process has appended, the highest that it has read, and when it got the answers."""

    __slots__ = ("append", "appends", "made", "now", "own", "own_time", "passed", "reads", "seen", "seen_time", "told")

    def __init__(self) -> None:
        self.own = self.seen = self.own_time = self.seen_time = 0
        #: The latest time of an acknowledgement, and of the appends acknowledged then, the last in the chain.
        self.made = ALWAYS, -1
        #: The time of its latest event.
        self.now = ALWAYS
        #: The append without a request id that is in flight.
        self.append = -1
        #: By request id: the attempts in flight, when the first was invoked, and the most that were in flight together.
        self.appends: dict[str | None, list[int]] = {}
        self.reads: dict[str | None, list[int]] = {}
        #: For reads in flight: own, own_time, seen and seen_time when the first was invoked.
        self.told: dict[str | None, tuple[int, int, int, int]] = {}
        #: For reads in flight: the positions that their invokes name, if any.
        self.passed: dict[str | None, set[str]] = {}


class Requests:
    """A region's table of requests: the numbers of its appends, and the entry of each."""

    def __init__(self) -> None:
        self.numbers, self.zk_ids = array("l"), array("q")

    def feed(self, event: Event, appends: Appends) -> None:
        requests = event.value.requests
        numbers = [appends.index.get(request, -1) for request, _ in requests]
        if -1 in numbers:
            numbers = [
                appends.new(request, event) if (number := appends.index.get(request, -1)) < 0 else number
                for request, _ in requests
            ]
        self.numbers.extend(numbers)
        self.zk_ids.extend(zk_id for _, zk_id in requests)

    def pairs(self) -> Iterator[tuple[int, int]]:
        return zip(self.numbers, self.zk_ids, strict=True)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Requests) and (self.numbers, self.zk_ids) == (other.numbers, other.zk_ids)

    __hash__ = None  # type: ignore[assignment]  # it is mutable


class RegionChain:
    """A region's chain at the end. Only rows that differ from the known ones of their places are kept."""

    def __init__(self, findings: Findings, event: Event) -> None:
        self.region, self.node = event.region, event.node
        self.caught_up, self.alone = event.value.caught_up, event.value.alone
        #: The region did not answer, so its final says nothing of the entries that it has.
        self.unreadable = event.error is not None and not self.caught_up and not event.value.rows
        self.walk = Walk(findings, self.region, lagging=not self.caught_up)
        self.odd: dict[int, dict[Row, None]] = {}
        self.requests = None if event.value.requests is None else Requests()
        #: Whether the final is complete, and whether all links hold and all rows are the known ones.
        self.whole, self.sound = False, True

    def feed(self, final: Final, known: dict[int, Row], proven: int) -> list[Row]:
        """Take the next rows. Returns each row that differs from the known row of its place.

        ``proven``: all links between the known rows up to this place have been recomputed.
        """
        held = final.caught_up, final.alone, final.requests is None
        if held != (self.caught_up, self.alone, self.requests is None):
            what = "requests, caught_up, alone"
            raise BadInput(f"the lines of {self.region}'s final must agree on {what}")
        rows, at = final.rows, self.walk.at
        self.whole = not final.more
        if not rows:
            return []
        zk_ids = [row[0] for row in rows]
        regular = zk_ids == [*range(at + 1, at + 1 + len(rows))]
        as_known = regular and all(map(eq, map(known.get, zk_ids), rows, strict=True))
        if as_known and self.sound and zk_ids[-1] <= proven:
            self.walk.skip(rows)
            return []
        self.sound = self.walk.feed(rows) and self.sound
        if as_known:
            return []
        others = []
        for zk_id, row in zip(zk_ids, rows, strict=True):
            if zk_id < 1:
                continue
            first = known.setdefault(zk_id, row)
            if zk_id == at or first != row:
                self.sound = False
                self.odd.setdefault(zk_id, {first: None} if zk_id == at else {})[row] = None
                if first != row:
                    others.append(row)
            at = zk_id
        return others

    def tells(self, zk_id: int) -> bool:
        """Whether the content of this place is known. After the end of an incomplete final it is not."""
        return self.whole or zk_id <= self.walk.at

    def at(self, zk_id: int, known: Mapping[int, Row]) -> Collection[Row]:
        """The rows in this place."""
        if zk_id in self.odd:
            return self.odd[zk_id]
        return [] if self.lacks(zk_id) else [known[zk_id]]

    def lacks(self, zk_id: int) -> bool:
        """Whether this place is empty."""
        if zk_id > self.walk.at:
            return True
        gaps = self.walk.gaps
        nearest = bisect_left(gaps, zk_id, key=lambda gap: gap[1])
        return nearest < len(gaps) and gaps[nearest][0] <= zk_id


class Observations:
    """All facts of a history."""

    def __init__(self) -> None:
        self.appends = Appends()
        self.sessions: dict[str, Session] = {}
        self.chains: dict[tuple[str, str | None], RegionChain] = {}
        #: The first known row for each place, and all others.
        self.known: dict[int, Row] = {}
        self.rivals: dict[int, dict[Row, None]] = {}
        #: By append, acknowledged rows that differ from the known ones of their places.
        self.rival_acks: dict[int, Row] = {}
        #: Every link between the known rows up to here has been recomputed.
        self.proven = 0
        self.regions: dict[str, None] = {}
        self.reads = 0
        #: For each entry that ended a read: the time of the first such answer, and its client.
        self.shown: dict[int, tuple[int, int]] = {}
        self.start = NEVER
        #: A process that appended without a request id.
        self.nameless = ""
        #: The time of the earliest event of an append, and the highest entry read in the lines before any such event.
        self.first_append, self.read_first = NEVER, 0
        #: By region and node, the places that may still be filled there because the region had not caught up.
        self.awaited: dict[tuple[str, str | None], set[int]] = {}

    def inherited(self) -> int:
        """The highest entry read before the first append. The order of the lines decides only at equal times."""
        first = self.first_append
        early = (
            at for at, (time, _) in self.shown.items() if time < first or (time == first and at <= self.read_first)
        )
        return max(early, default=0)

    def row(self, number: int) -> Row:
        """The row with which an append was acknowledged."""
        rival = self.rival_acks.get(number)
        return self.known[self.appends.zk_id[number]] if rival is None else rival

    def places(self) -> list[int]:
        """The places that were filled at some time, as a known row or a watermark shows."""
        return [*self.known, *(zk_id for zk_id in self.shown if zk_id not in self.known)]

    def rows(self, chain: RegionChain, zk_id: int) -> Collection[Row]:
        """The rows in this place of a region's chain."""
        return chain.at(zk_id, self.known)

    def tells(self, chain: RegionChain, zk_id: int) -> bool:
        """Whether the region's content of this place is known and final."""
        return chain.tells(zk_id) and zk_id not in self.awaited.get((chain.region, chain.node), ())

    def holders(self, row: Row) -> list[str]:
        return [chain.region for chain in self.chains.values() if row in self.rows(chain, row.zk_id)]

    def unread(self) -> list[str]:
        """The regions whose chains were not read at the end."""
        read = {chain.region for chain in self.chains.values()}
        return [name for name in self.regions if name not in read]
