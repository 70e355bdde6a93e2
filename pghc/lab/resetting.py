"""Brings the cluster back to its first state: repaired links and servers, the original primaries, an empty chain.

It looks at all regions at once, and spends time only on the regions that need a repair.
"""

import sys
from collections import Counter
from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext, suppress

from pghc.app.lease import Lease
from pghc.cluster import connections
from pghc.cluster.app_database import usage
from pghc.cluster.app_database.mesh import wait_for_mesh
from pghc.cluster.databases import lifecycle
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.embedded.supervisor_client import SupervisorClient
from pghc.cluster.failover import drift_repair
from pghc.cluster.failover.copies import is_apart
from pghc.cluster.faults.ownership import announce_healing
from pghc.cluster.interface import Backend, Breakable, breakable, loss_notes
from pghc.cluster.kubernetes import kind
from pghc.cluster.kubernetes.kind import Kind
from pghc.cluster.repair import repair
from pghc.errors import ClusterError, PghcError
from pghc.host import Progress
from pghc.host.concurrency import in_parallel
from pghc.lab import election
from pghc.lab.database import Database
from pghc.lab.notebook import progress_line
from pghc.lab.notebook.fault_notes import report_healed, report_losses
from pghc.lab.runs import chains
from pghc.topology import Region, View


def reset(backend: Backend, databases: list[Database]) -> None:
    """Do all that `Lab.reset` promises, with a line of progress. It drops ``databases``, and empties that list."""
    asking_once: AbstractContextManager[None] = nullcontext()
    if isinstance(backend, Kind):
        asking_once = backend.access.asking_once()
    with progress_line.line("preparing the cluster: beginning an empty chain") as tell, asking_once:
        announce_healing(backend)
        if isinstance(backend, Kind | Embedded):
            if _needs_up(backend):
                repair_and_report(backend, tell, "preparing the cluster")
            drift_repair.switch_off_synchronous_replicas(_views(backend))
        with suppress(PghcError):  # a primary is away: `begin_empty_chain` replaces it, or says why it cannot
            lifecycle.roll_back_prepared(_views(backend))
        begin_empty_chain(backend)
        report_healed(backend)
        tell("preparing the cluster: checking ZooKeeper's leader")
        election.restore_leader(backend)
        while databases:
            tell("preparing the cluster: dropping your databases")
            with suppress(PghcError):  # its cluster is gone, or the next database drops the rest
                databases.pop().close()
        tell("the cluster is ready")


def repair_and_report(backend: Backend, tell: Progress, doing: str, *, afresh: bool = False) -> None:
    """Do what `pghc up` does, with its steps in a line of progress, and print which writes may be missing."""
    with progress_line.with_clock(tell, doing) as progress:
        repair(backend, progress, afresh=afresh)
    sys.stdout.writelines(f"{note}\n" for note in loss_notes(backend))


def begin_empty_chain(backend: Backend) -> None:
    """Repair all links and servers, and begin an empty chain unless the present one is unused. Raises `InUse`."""
    near_quorum = backend.view(best_connected(backend))
    with Lease(near_quorum, "a chain that is begun in a notebook", fresh=True) as lease:
        if isinstance(backend, Breakable):  # a kernel that was killed during a fault leaves it behind
            backend.heal_links()
            restore(backend)
        views = _views(backend)
        if not usage.is_unused(views, lease.client):
            chains.begin_chain(views)
            wait_for_mesh(views)
            connections.warn_of_waits(views)  # a replica waits 30 s for a reader of the old chain


def restore(backend: Backend) -> None:
    """Replace lost servers, and make each region's original primary its primary again."""
    servers = breakable(backend)
    for region in regions_to_restore(servers):
        servers.rebuild(region.name)
        if servers.view(region.name).primary() != region.primary:
            servers.promote(region.name, region.primary)
            servers.rebuild(region.name)
    report_losses(servers)


def best_connected(backend: Backend) -> str:
    """The region that reaches a quorum soonest: the central one, unless another has fewer faults on its links."""
    faults = Counter[str]()
    if isinstance(backend, Breakable):
        for link in backend.links():
            if link.is_impaired:
                faults.update([link.source, link.target])
    topology = backend.topology
    return min([topology.central, *topology.names], key=lambda region: faults[region])


def regions_to_restore(backend: Breakable) -> Sequence[Region]:
    """The regions that have lost a server, have another primary than their first, or are half rebuilt."""
    regions = backend.topology.regions
    lacking = backend.lacking()

    def is_whole(region: Region) -> bool:
        """Whether the region has all its servers and its first primary, and is not half rebuilt."""
        view = backend.view(region.name)
        if view.primary() != region.primary or any(node.name in lacking for node in region.nodes):
            return False
        try:
            return not is_apart(view, region.primary)
        except ClusterError:
            return False

    answers = in_parallel(is_whole, regions)
    broken = [region for region, whole in zip(regions, answers, strict=True) if not whole]
    # A region without any database comes last, because it is copied from another region's primary
    return sorted(broken, key=lambda region: all(name in lacking for name in region.databases))


def _needs_up(backend: Kind | Embedded) -> bool:
    """Whether `up` has something to repair. This takes less time than `status`."""
    if isinstance(backend, Kind):
        return kind.needs_up(backend)
    return SupervisorClient(backend.directory).needs_up() or bool(backend.lacking())


def _views(backend: Backend) -> list[View]:
    return [backend.view(name) for name in backend.topology.names]
