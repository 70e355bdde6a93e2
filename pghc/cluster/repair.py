"""The way back to a working cluster, for `pghc up`, the live page's "Repair all" and a lesson's first cell."""

from contextlib import suppress

from pghc.cluster import lost_data
from pghc.cluster.failover.promotion import TooFarBehind
from pghc.cluster.interface import Backend, Breakable
from pghc.host import Progress


def repair(backend: Backend, progress: Progress, *, afresh: bool = False) -> None:
    """Start the cluster, end its faults and replace lost primaries. Raises `LostForGood`, and as `Backend.up` does.

    Tell the user the `loss_notes` afterwards. ``afresh``: first delete the data of all servers.
    """
    backend.up(progress, afresh=afresh)
    if isinstance(backend, Breakable) and (regions := _without_primary(backend)):
        _replace_primaries(backend, regions, progress)
        backend.up(progress)  # it copies the replicas, and waits for replication


def _without_primary(backend: Breakable) -> list[str]:
    """The regions whose primary has lost its data."""
    lacking = backend.lacking()
    return [name for name in backend.topology.names if backend.view(name).primary() in lacking]


def _replace_primaries(backend: Breakable, regions: list[str], progress: Progress) -> None:
    """Promote a replica in each region that has one. Then copy the other regions, which needs a primary."""
    topology, lacking = backend.topology, backend.lacking()
    for name in regions:
        if any(node not in lacking for node in topology.region(name).databases):
            with suppress(TooFarBehind):
                backend.promote(name, progress=progress)
    remaining = _without_primary(backend)
    if len(remaining) == len(topology.names):
        what = "every primary has lost its data, and no replica has all entries, so the chain is lost for good"
        raise lost_data.LostForGood(what, lost_data.AFRESH)
    for name in remaining:
        backend.rebuild(name, progress)
