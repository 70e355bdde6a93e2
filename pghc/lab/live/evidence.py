"""Conclusions from the rows of all regions: the first fork, and the entry up to which the chain is valid.

A hash covers every entry before it. If all regions hold the same entry and their links are correct up to it, they hold
the same chain. So it is enough to compare some entries, as long as they are the same ones in each region.
"""

from collections.abc import Sequence

from pghc.app.histories.hashchain import fork
from pghc.app.histories.verdict import named
from pghc.core.chain import Row
from pghc.lab.live.events import Event, make

#: Numbers whose entries are remembered; forks that are reported.
PLACES, RIVALS = 5_000, 200
#: How many entries to request when looking for the first fork, and how many more to show around it.
STRETCH, AROUND = 200, 24


def stride(more: int) -> int:
    """Which multiples to compare of ``more`` new entries. Each stride is a multiple of the smaller ones."""
    every = 1
    while more > 12 * every:
        every *= 4
    return every


class Evidence:
    """Takes the rows of each region, and returns events about new conclusions."""

    def __init__(self, regions: Sequence[str]) -> None:
        self._regions = tuple(regions)
        self._latest = float("-inf")
        self._begin(-1)

    def _begin(self, chain: int) -> None:
        """Forget all conclusions, and start collecting evidence for ``chain``."""
        self.chain = chain
        self._places: dict[int, dict[str, Row]] = {}
        self._verified = dict.fromkeys(self._regions, 0)
        self._agreed = 0
        self._rivals: dict[int, int] = {}  # number to how many regions were reported to hold one of its entries
        self._offence: tuple[int, str] | None = None
        self._said: tuple[object, ...] = ()
        self.wanted: tuple[int, int] | None = None  # numbers whose entries each region should report

    @property
    def common(self) -> int:
        """The last entry that every region has verified. Regions that are far apart can be compared there."""
        return min(self._verified.values())

    def take(
        self, now: float, region: str, chain: int, rows: Sequence[Row], verified: int, broken: tuple[int, str] | None
    ) -> list[Event]:
        """Take the rows that a region had at ``now``. Returns events.

        ``verified``: the region's links are correct up to this entry. ``broken``: its first wrong link, explained.
        """
        events: list[Event] = []
        if chain < self.chain:  # this region still has the old chain
            return events
        # The page sorts events by time, but a region that was read first may be reported last
        now = self._latest = max(now, self._latest)
        if chain > self.chain:
            self._begin(chain)
            events.append(make("chain", now, position=chain))
        for row in rows:
            place = self._places.setdefault(row.zk_id, {})
            place[region] = row
            if len(set(place.values())) > 1:
                events += self._report_fork(now, row.zk_id, place)
            elif len(place) == len(self._regions) and not self._rivals:
                self._agreed = max(self._agreed, row.zk_id)
        self._verified[region] = verified
        if broken:
            events.append(make("bad", now, region=region, number=broken[0], text=broken[1]))
            self._keep_first_anomaly(*broken)
        while len(self._places) > PLACES:
            del self._places[next(iter(self._places))]
        return events + self._report_verdict(now)

    def _report_fork(self, now: float, zk_id: int, place: dict[str, Row]) -> list[Event]:
        rows = tuple(dict.fromkeys(place.values()))
        if not self._rivals or zk_id < min(self._rivals):  # it may not be the first: look at all entries below it
            low = self._agreed + 1
            self.wanted = max(low - AROUND, 1), min(zk_id, low + STRETCH) + AROUND
        known = self._rivals.get(zk_id, 0)
        if known == len(place) or (not known and len(self._rivals) > RIVALS):
            return []
        self._rivals[zk_id] = len(place)
        where = {row: ", ".join(name for name, each in place.items() if each == row) for row in rows}
        sentence = fork(rows, "", lambda row: f"{named(row)} in the chain of {where[row]}").explanation
        self._keep_first_anomaly(zk_id, sentence)
        held = {name: row[1:] for name, row in place.items()}
        return [make("rivals", now, number=zk_id, text=sentence, rows=held)]

    def _keep_first_anomaly(self, zk_id: int, sentence: str) -> None:
        if self._offence is None or zk_id <= self._offence[0]:
            self._offence = zk_id, sentence

    def _report_verdict(self, now: float) -> list[Event]:
        valid_to = min(self._agreed, self.common)
        said: tuple[object, ...] = (False, *self._offence) if self._offence else (valid_to > 0 or None, valid_to, "")
        if said == self._said:
            return []
        self._said = said
        return [make("verdict", now, valid=said[0], number=said[1], text=said[2])]
