"""Real servers as child processes on loopback: the default backend. No root, no container engine, no account.

This is the client side. A supervisor process owns the servers (see `pghc.cluster.embedded.supervisor`).
"""

import os
import shutil
import signal
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from itertools import repeat
from pathlib import Path
from typing import Any

import psycopg

from pghc.cluster import connections, lost_data, topology_files
from pghc.cluster.app_database import bootstrap, drift
from pghc.cluster.app_database.mesh import is_forked
from pghc.cluster.embedded import migration, slow_starts
from pghc.cluster.embedded.deployment import nodes_to_run
from pghc.cluster.embedded.directory import Cluster, ClusterDirectory
from pghc.cluster.embedded.launch import launch
from pghc.cluster.embedded.supervisor_client import ANSWER, OWNED, START, SupervisorClient, read_result
from pghc.cluster.failover import restoring
from pghc.cluster.failover.replacing import Replacing
from pghc.cluster.interface import NodeStatus, Status
from pghc.cluster.links import LinkState, LinkStatus, link_change
from pghc.cluster.probes import probe
from pghc.errors import ClusterError, Unavailable
from pghc.host import Progress, directories, environments, processes, quiet, resource_limits
from pghc.host.concurrency import polls
from pghc.host.programs.servers import find_tools
from pghc.topology import Address, Node, Topology, View

#: Seconds until a server that does not answer counts as unreachable.
PROBE = 4
#: Bytes on disk that a new cluster needs for each Postgres server: 37 MB for the start, the rest for its log.
DISK_PER_SERVER = 64 << 20


def make(directory: Path, topology: Topology | None) -> Embedded:
    return Embedded(directory, topology)


class Embedded(Replacing):
    """A cluster in ``directory``, with servers that can be killed and paused, and links that can be changed.

    ``topology`` is for a new cluster. An existing one keeps its regions, and takes new delays while it is stopped.
    ``owner``: a cluster that `up` starts ends with this process. ``durable``: from the next start on, servers flush
    every commit to disk; None keeps the current setting. A new cluster is durable unless PGHC_DURABLE is 0.
    """

    name = "embedded"
    can_start_afresh = True

    def __init__(
        self,
        directory: str | Path,
        topology: Topology | None = None,
        *,
        owner: bool = False,
        durable: bool | None = None,
        ends_with: int | None = None,  # the id of another process, with which a cluster that `up` starts ends
        shared: bool = False,  # other processes may join this owner, with `SupervisorClient.share`
    ) -> None:
        self.durable = durable
        self.news: list[str] = []  # what the user should know after `up`
        self._files = ClusterDirectory(directories.place(directory))
        self._wanted = topology
        self._owner = owner
        self._ends_with = ends_with
        self._shared = shared

    @property
    def owned(self) -> bool:
        """Whether the cluster ends with this process."""
        supervisor = self._files.supervisor()
        return supervisor is not None and supervisor["key"] in OWNED

    @property
    def directory(self) -> Path:
        return self._files.directory

    @property
    def topology(self) -> Topology:
        """The topology of the cluster, or of the one that `up` would make."""
        cluster = self._files.cluster()
        return cluster.topology if cluster and cluster.is_established else self._wanted or topology_files.load()

    # Backend

    def up(self, progress: Progress = quiet, *, afresh: bool = False) -> None:
        """Start the cluster, or what is missing of it, and heal its links. Raises `ClusterError`.

        ``afresh``: first delete the data of all servers. Without it, the servers also start if data is lost for good,
        and the error says what is lost.
        """
        supervisor = self._files.supervisor()
        if running := supervisor is not None:
            if self._wanted and self._wanted != self.topology:
                what = f"the cluster in {self.directory} runs with another topology"
                raise ClusterError(what, "`pghc down` first, or another --dir.")
            cluster = self._files.cluster()
            if self.durable is not None and cluster and cluster.durable != self.durable:
                what = f"the cluster in {self.directory} runs {'without' if self.durable else 'with'} durability"
                raise ClusterError(what, "`pghc down` first: it is chosen when the servers start.")
        else:
            supervisor = self._start_supervisor(progress, afresh=afresh)
        request = {"op": "up", "owner": self._owner} | ({} if running else {"repairs": True, "shared": self._shared})
        if afresh:
            request["afresh"] = True
        with self._supervisor.open_request(supervisor, request) as (answers, connection):
            try:
                new = read_result(answers, progress).get("new", False)
            except ClusterError:
                if not running:  # the supervisor ends by itself, with all servers
                    with self._files.locked(20):
                        pass
                raise
            if self._owner and not running:
                OWNED[supervisor["key"]] = connection.dup()
            try:
                if not new:
                    self._refuse_if_lost_for_good()
                    self._resume_replication_patiently(progress)
            finally:
                if not running:
                    with suppress(ClusterError):
                        self._supervisor.ask("repaired")
        if older := migration.waiting(self.directory):
            views = {name: self.view(name) for name in self.topology.names}
            self.news += migration.carry(older, views, find_tools(progress), progress)

    def _refuse_if_lost_for_good(self) -> None:
        if error := self._lost_for_good(self._supervisor.ask("nodes")):
            raise error

    def _lost_for_good(self, known: list[dict[str, Any]]) -> lost_data.LostForGood | None:
        return lost_data.for_good(self.topology, [each["name"] for each in known if each["lack"]])

    def _resume_replication_patiently(self, progress: Progress) -> None:
        """Try again if a server's answer comes too late only because the machine is overloaded."""
        for _ in slow_starts.attempts():
            try:
                return self._resume_replication(progress)
            except (ClusterError, Unavailable) as error:
                is_late = isinstance(error, Unavailable) or isinstance(error.__cause__, psycopg.OperationalError)
                if not is_late or self._supervisor.needs_up():
                    raise
                failure = error
        raise failure

    def status_after_start(self) -> Status:
        """The cluster's `status`. On an overloaded machine it waits longer for a running server, and asks it again."""
        for _ in slow_starts.attempts():
            status = self._status(slow_starts.STALL_SECONDS if slow_starts.is_overloaded() else PROBE)
            if not any(node.state == "unreachable" for node in status.nodes):
                break
        return status

    def _resume_replication(self, progress: Progress) -> None:
        """Restore replication and wait for it, unless the schema was changed. Lists manual changes in ``news``."""
        changed = self._changed_by_hand()
        if differing := [each.node for each in changed if each.schema]:
            for node in differing:
                self._upgrade_if_older(node)
            changed = self._changed_by_hand()
        if not any(each.schema for each in changed):
            restoring.complete_changes(self, progress)
            changed = self._changed_by_hand() if changed and not self.lacking() else []  # or by a fail-over
        self.news = [f"{each}. {drift.REMEDY}" for each in changed]
        if any(each.schema for each in changed):  # replicas and API nodes may depend on what is missing
            return
        if changed or is_forked([self.view(name) for name in self.topology.names]):
            self._supervisor.ask("replicas", START)
        else:
            self._supervisor.ask("streams", START)

    def _upgrade_if_older(self, node: str) -> None:
        with connections.connected(self.view(self.topology.node(node).region), node) as connection:
            if connections.value(connection, bootstrap.IS_OLDER):
                with suppress(psycopg.ProgrammingError):  # it was also changed by hand, which the news will say
                    connection.execute(bootstrap.upgrade().encode())

    def _changed_by_hand(self) -> list[drift.Changes]:
        """The changes that were made by hand, for each primary that has any."""
        lacking = self.lacking()
        views = [view for view in map(self.view, self.topology.names) if view.primary() not in lacking]
        try:
            return [each for each in drift.find(views) if each]
        except Unavailable as error:
            if error.node and (
                holders := connections.ask_for_transactions(views[0], error.node, connections.WAITED_FOR)
            ):
                raise connections.blocked_error(error.node, holders) from error
            return []  # an interrupted promotion, which `complete_changes` finishes

    def down(self, *, purge: bool = False) -> None:
        """Stop everything; ``purge``: delete its data, too. Raises `ClusterError`."""
        self._files.check_machine()
        if supervisor := self._files.supervisor():
            with suppress(ClusterError):
                self._supervisor.ask("down")
            if owned := OWNED.pop(supervisor["key"], None):
                owned.close()
        if not self._files.holds_cluster() and not supervisor:  # programs that work in data/ are the user's
            return
        for patience, force in ((20, signal.SIGTERM), (10, signal.SIGKILL), (20, None)):
            with self._files.locked(patience) as stopped:
                if stopped:
                    if left := processes.sweep(self._files.data()):
                        raise ClusterError(f"servers of {self.directory} still run: processes {left}", "End them.")
                    if purge:
                        self._files.purge()
                    return
            if force:
                self._files.signal_supervisor(force)
        raise ClusterError(
            f"the cluster in {self.directory} still runs: another process holds {self._files.lock}",
            f"End that process (`fuser {self._files.lock}` shows it), then `pghc down` again.",
        )

    def status(self) -> Status:
        """The current state of every server and link."""
        return self._status(PROBE)

    def _status(self, seconds: float) -> Status:
        self._files.check_machine()
        supervisor, cluster = self._files.supervisor(), self._files.cluster()
        topology = self.topology
        nodes = {node.name: node for node in nodes_to_run(topology)}
        if supervisor is None or cluster is None or not supervisor["views"]:
            stopped = [NodeStatus(node.name, node.region, node.role, "stopped", False) for node in nodes.values()]
            return Status(self.name, str(self.directory), False, stopped, [])
        known = self._supervisor.ask("nodes")
        views = {name: self.view(name) for name in topology.names}
        with ThreadPoolExecutor(len(nodes)) as pool:
            parts = [lost_data.in_its_part(topology.node(each["name"]), each["primary"]) for each in known]
            probed = pool.map(self._node_status, parts, known, (views[node.region] for node in parts), repeat(seconds))
            memory = processes.memory_of_trees(each["pid"] for each in known if each["pid"])
            statuses = [replace(status, memory=memory.get(status.pid or 0, 0)) for status in probed]
        remedy = Status.remedy
        if any(each["lack"] for each in known):
            remedy = "`pghc up` replaces what is lost: it runs each promotion and rebuild for you."
        if error := self._lost_for_good(known):
            remedy = f"No repair is possible: {error}"
        answering = {status.name for status in statuses if status.accessible}
        own = sum(processes.memory(supervisor[each]) for each in ("pid", "guard"))
        return Status(
            self.name,
            str(self.directory),
            True,
            sorted(statuses, key=lambda status: list(nodes).index(status.name)),
            self.links(),
            own + sum(status.memory for status in statuses),
            supervisor["up_seconds"],
            cluster.durable,
            forked=is_forked([view for view in views.values() if view.primary() in answering]),
            remedy=remedy,
        )

    def view(self, region: str) -> View:
        """The addresses and passwords for clients in that region. Raises `NotRunning`, `BadInput`."""
        supervisor, cluster = self._files.supervisor(), self._files.cluster()
        if supervisor is None or cluster is None or not supervisor["views"]:
            raise self._supervisor.not_running()
        name = cluster.topology.region(region).name
        addresses = {node: Address(*at) for node, at in supervisor["views"][name].items()}
        return View(name, cluster.topology, addresses, cluster.credentials, supervisor["primaries"])

    def api_token(self) -> str:
        """The token in the environment, which API nodes got when the cluster was started. Raises `BadInput`."""
        return environments.api_token()

    # Breakable

    def kill(self, node: str) -> None:
        """kill -9 of the server and all its processes. Returns when they are gone."""
        self._supervisor.ask("kill", node=node)

    def _start_as_it_is(self, node: str, lacks: dict[str, str]) -> None:
        """Ask the supervisor to start the server with its present data."""
        self._supervisor.ask("start", START, node=node)

    def pause(self, node: str) -> None:
        self._supervisor.ask("pause", node=node)

    def _resume(self, node: str) -> None:
        self._supervisor.ask("resume", START, node=node)

    # Lost servers, and what `pghc.cluster.failover` needs to replace them

    def lose(self, name: str) -> None:
        """Kill a server or a region's servers (kill -9), and delete their data."""
        for node in nodes_of(self.topology, name):
            self._supervisor.ask("lose", node=node)

    def promote(self, region: str, to: str | None = None, progress: Progress = quiet) -> str:
        self._refuse_if_lost_for_good()
        return super().promote(region, to, progress)

    def rebuild(self, name: str, progress: Progress = quiet) -> None:
        self._refuse_if_lost_for_good()
        super().rebuild(name, progress)

    @property
    def note_folder(self) -> Path:
        return self._files.data()

    def lacking(self) -> dict[str, str]:
        lacking: dict[str, str] = self._supervisor.ask("lacking")
        return lacking

    def retire(self, node: str) -> bool:
        return bool(self._supervisor.ask("retire", node=node))

    def appoint(self, region: str, node: str) -> None:
        self._supervisor.ask("appoint", region=region, node=node)

    def copy(self, node: str, source: str, *, primary: bool = False) -> None:
        self._supervisor.ask("copy", START, node=node, source=source, primary=primary)

    def restart(self, node: str) -> None:
        self._supervisor.ask("restart", START, node=node)

    def set_link(
        self,
        source: str,
        target: str,
        *,
        delay_ms: float | None = None,
        state: LinkState | None = None,
        jitter_ms: float | None = None,
        seed: int = 0,
    ) -> None:
        change = link_change(delay_ms, state, jitter_ms, seed)
        self._supervisor.ask("set_link", source=source, target=target, **change)

    def links(self) -> Sequence[LinkStatus]:
        return [LinkStatus(**link) for link in self._supervisor.ask("links")]

    def heal_links(self) -> None:
        self._supervisor.ask("heal_links")

    def log(self, node: str) -> Path:
        """The file that a server's log goes to."""
        return self._files.log(node)

    # The supervisor

    @property
    def _supervisor(self) -> SupervisorClient:
        return SupervisorClient(self.directory)

    def _start_supervisor(self, progress: Progress, *, afresh: bool) -> dict[str, Any]:
        environments.prepare()
        resource_limits.check_limits()
        self._files.check_machine()
        self._files.check()
        tools = find_tools(progress, data_version=self._files.data_version())
        if self._files.in_use():  # servers are stopping, or a purge would delete the files written below
            progress("waiting until the earlier servers have ended")
            for _ in polls(ANSWER, 0.05):
                if not self._files.in_use():
                    break
                if supervisor := self._files.supervisor():
                    return supervisor
        if not afresh and not migration.has_begun(self._files):
            self._files.check_data()
        migration.set_aside(self._files, tools)
        cluster = self._cluster_to_start()
        if self.durable is not None:
            cluster = replace(cluster, durable=self.durable)
        if not cluster.complete:
            self._check_space(cluster)
        self._files.make(cluster.data)
        self._files.save(cluster)
        lifetime = {"ends_with": self._ends_with, "detach": self._shared}
        launch({"directory": str(self.directory), "tools": tools.to_json(), **lifetime}, START)
        for _ in polls(ANSWER, 0.05):
            if supervisor := self._files.supervisor():
                return supervisor
        raise ClusterError(f"another process holds {self._files.lock}, but no supervisor answers there")

    def _cluster_to_start(self) -> Cluster:
        cluster = self._files.cluster()
        if cluster is None or not cluster.is_established:
            older = migration.waiting(self.directory)
            new = self._files.new_cluster(self._wanted or (older.topology if older else topology_files.load()))
            return replace(new, durable=older is None and os.environ.get("PGHC_DURABLE") != "0")
        if self._wanted is None or self._wanted == cluster.topology:
            return cluster
        if _shape(self._wanted) != _shape(cluster.topology):
            raise ClusterError(
                f"the cluster in {self.directory} was made for other regions, or with other numbers of replicas",
                "`pghc down --purge` deletes it; or choose another --dir.",
            )
        return replace(cluster, topology=self._wanted)

    def _check_space(self, cluster: Cluster) -> None:
        place = next(step for step in (cluster.data, *cluster.data.parents) if os.access(step, os.F_OK))
        needed = DISK_PER_SERVER * sum(1 for node in cluster.topology.nodes if node.role in ("primary", "replica"))
        free = shutil.disk_usage(place).free
        if free < needed:
            raise ClusterError(
                f"a new cluster needs {needed >> 20} MB of disk, {place} has {free >> 20} MB free",
                "Free some space, or choose another --dir.",
            )

    # Status of one node

    def _node_status(self, node: Node, known: dict[str, Any], view: View, seconds: float) -> NodeStatus:
        address = view.addresses[node.name]
        accessible, detail = False, ""
        if known["state"] == "running":
            accessible, detail = probe(node, view, seconds)
        elif known["state"] == "stopped":
            detail = f"exit code {known['exit_code']}"
        if known["lack"]:
            detail = lost_data.detail(known["lack"], known["remedy"], answers=accessible)
        return NodeStatus(
            node.name,
            node.region,
            node.role,
            known["state"] if known["state"] != "running" or accessible else "unreachable",
            accessible,
            address.port,
            known["pid"],
            0,
            detail,
            known["lack"],
        )


def nodes_of(topology: Topology, name: str) -> list[str]:
    """The server of this name, or all servers of the region of this name. Raises `BadInput`."""
    if name not in topology.names:
        return [topology.node(name).name]
    return [node.name for node in nodes_to_run(topology) if node.region == name]


def _shape(topology: Topology) -> list[tuple[str, int]]:
    """The name and replica count of each region, for comparing topologies."""
    return [(region.name, region.replicas) for region in topology.regions]
