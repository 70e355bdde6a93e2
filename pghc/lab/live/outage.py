"""The faults that the page has seen, and whether a run can begin despite them. Pure."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from pghc.cluster.lost_data import LostForGood
from pghc.errors import PghcError, Unavailable
from pghc.host.wording import listed

_REPAIR = 'Press "Repair all", and start again.'


@dataclass(frozen=True)
class Outage:
    """What does not work in these ``regions``. It is true if there is anything.

    ``primaries``: by region, the state of a primary that is down. ``voters``: the regions whose ZooKeeper server is
    down. ``cuts``: the source and target of each link that is not open. ``for_good``: what no repair brings back.
    """

    regions: Sequence[str]
    primaries: Mapping[str, str]
    voters: Collection[str]
    cuts: Collection[tuple[str, str]]
    for_good: LostForGood | None = None

    def __bool__(self) -> bool:
        return bool(self.primaries or self.voters or self.cuts)

    def obstacle(self) -> PghcError | None:
        """The error that says why no run can begin, or None if one can."""
        if self.for_good:
            return self.for_good
        if lost := [region for region, state in self.primaries.items() if state == "lost"]:
            what = f"a run begins a new chain on every primary, and that of {listed(lost)} has lost its data"
            return Unavailable(what, _REPAIR)
        if self.primaries:
            what = f"a run begins a new chain on every primary, and that of {listed(self.primaries)} is down"
            return Unavailable(what, _REPAIR)
        running = [region for region in self.regions if region not in self.voters]
        near = {region: {other for other in running if self._are_linked(region, other)} for region in self.regions}
        leaders = [region for region in running if 2 * len(near[region]) > len(self.regions)]
        needs = "a run needs ZooKeeper to begin its chain"
        if not leaders:
            return Unavailable(f"{needs}, and ZooKeeper has no majority", _REPAIR)
        quorum = {voter for leader in leaders for voter in near[leader]}
        if apart := [region for region in self.regions if quorum.isdisjoint(near[region])]:
            return Unavailable(f"{needs}, and {listed(apart)} cannot reach ZooKeeper's majority", _REPAIR)
        return None

    def _are_linked(self, one: str, other: str) -> bool:
        return (one, other) not in self.cuts and (other, one) not in self.cuts
