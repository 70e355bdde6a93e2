"""The status of a kind cluster: which servers run and answer, and how to bring back the others."""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from pghc.cluster import NodeStatus, State, Status, losses
from pghc.cluster.kubernetes import access as reading
from pghc.cluster.kubernetes.access import Access, Json
from pghc.cluster.mesh import is_forked
from pghc.cluster.probes import probe
from pghc.cluster.wan import LinkStatus
from pghc.errors import ClusterError, NotRunning
from pghc.topology import Node

#: Seconds for one question, and for all of them. The last questions get what is left.
GLANCE, LOOKING = 2.2, 4.6

UP = "`pghc up --backend kind`"


def look(access: Access, patience: float = 1.0) -> Status:
    """Every server and link as it is now. Answers within 5 s times ``patience``, whatever does not."""
    glance, end = GLANCE * patience, time.monotonic() + LOOKING * patience
    try:
        machines = access.machines(glance)
    except ClusterError:  # which does not say whether anything runs
        return _unreachable(access, "the container engine did not answer in time", "Ask again: it may be busy.")
    if not set(machines.values()) & {"running", "paused"}:
        stopped = [NodeStatus(n.name, n.region, n.role, "stopped", False) for n in access.expected().nodes]
        return Status("kind", access.cluster, False, stopped, [])
    with ThreadPoolExecutor(32) as pool:
        try:
            return _look(access, machines, pool, lambda: min(glance, max(end - time.monotonic(), 0.1)))
        except NotRunning as error:  # the topology is unknown, and a wrong guess would report a machine as lost
            regions = sum("-worker" in name.removeprefix(access.cluster) for name in machines)
            return _unreachable(access, error.what, _remedy(access, regions, machines))


def _unreachable(access: Access, why: str, remedy: str) -> Status:
    nodes = [NodeStatus(n.name, n.region, n.role, "unreachable", False, detail=why) for n in access.expected().nodes]
    return Status("kind", access.cluster, True, nodes, [], remedy=remedy)


def _look(access: Access, machines: Mapping[str, str], pool: ThreadPoolExecutor, left: Callable[[], float]) -> Status:
    """``left``: seconds for a question that is asked now. Raises `NotRunning` when Kubernetes does not answer."""
    control_plane = machine_names(access.cluster, 0)[0]
    if (now := machines.get(control_plane, "gone")) != "running":
        raise NotRunning(f"the machine {control_plane}, through which all others are reached, is {now}")
    found = pool.submit(access.get, "pods", left()), pool.submit(access.get, "nodes", left())
    known, primaries = access.facts(left()), access.primaries(left())
    topology = known.topology
    pods, nodes = found[0].result(), found[1].result()
    hosts = {region: name for name, region in reading.regions(nodes).items()}
    joining = dict.fromkeys(set(topology.names) - hosts.keys(), "its machine has not joined the cluster yet")
    away = joining | reading.away(nodes, machines)
    cordoned = {each["metadata"]["name"] for each in nodes if each.get("spec", {}).get("unschedulable")}
    here = {region: name for region, name in hosts.items() if region not in away}
    views = {region: known.view(region, primaries) for region in topology.names}
    looked = {region: pool.submit(access.on_disk, region, at, left()) for region, at in here.items()}
    used = {region: pool.submit(_memory, access, region, at, left()) for region, at in here.items()}
    links = [pool.submit(_links, access, region, left()) for region in here]

    disks = {region: each.result() for region, each in looked.items()}
    lacks = {name: lack for disk in disks.values() for name, lack in disk.lacks.items()}
    remedies = {
        name: losses.remedy(topology, topology.node(name), primaries[topology.node(name).region], lacks, "kind")
        for name in lacks
    }
    starting: set[str] = set()  # by Kubernetes, without any command

    def ask(first: Node) -> NodeStatus:
        node = losses.in_its_part(first, primaries[first.region])
        port = views[node.region].addresses[node.name].port
        if node.region in away:
            return NodeStatus(node.name, node.region, node.role, "unreachable", False, port, detail=away[node.region])
        disk, found = disks[node.region], _pod_of(pods, first)
        state: State = reading.state(found) if found else "stopped"
        accessible, detail, lack = False, "", lacks.get(node.name, "")
        if state == "running":
            accessible, detail = probe(node, views[node.region], left())
        if lack:
            state, detail = state if accessible else "stopped", f"{lack}: {remedies[node.name]}"
        elif accessible or state == "paused":
            pass
        elif node.role == "api" and {*topology.region(node.region).databases} <= lacks.keys():
            lack = detail = "no database of its region has its data"
        elif found and found["metadata"].get("uid") in disk.held:
            state, detail = "stopped", "a fault keeps it down"
        elif node.name in disk.new:
            state, detail = "stopped", "not made yet"
        elif (not found or "nodeName" not in found.get("spec", {})) and hosts[node.region] in cordoned:
            detail = f"its machine {hosts[node.region]} is cordoned"
        elif not found or _is_starting(found):
            starting.add(node.name)
            why = reading.waiting(found) if found else ""
            detail = f"Kubernetes is starting it{f' ({why})' if why else ''}"
        memory = used[node.region].result().get(found["metadata"]["name"], 0) if found else 0
        at = found["metadata"]["name"] if found else "", hosts[node.region]
        return NodeStatus(node.name, node.region, node.role, state, accessible, port, None, memory, detail, lack, *at)

    servers = list(pool.map(ask, topology.nodes))
    silent = {each.name for each in servers if not each.accessible}
    if remedies:
        remedy = losses.summary(remedies.values())
    elif silent and silent <= starting and not _at_work(access):
        remedy = "Kubernetes restarts them by itself: ask again in some seconds."
    else:
        remedy = _remedy(access, len(topology.regions), machines, cordoned)
    return Status(
        "kind",
        access.cluster,
        True,
        servers,
        [link for each in links for link in each.result()],
        sum(sum(each.result().values()) for each in used.values()),
        remedy=remedy,
        forked=left() > 1 and is_forked([view for view in views.values() if view.primary() not in silent]),
    )


def _pod_of(pods: Sequence[Json], server: Node) -> Json | None:
    """The server's pod; while an API node's pod is replaced there are two, and the new one counts."""
    found = [
        each
        for each in pods
        if each["metadata"]["namespace"] == server.region and reading.is_pod_of(each["metadata"]["name"], server)
    ]
    return min(found, key=lambda each: "deletionTimestamp" in each["metadata"], default=None)


def _is_starting(found: Json) -> bool:
    """Whether the pod is being replaced, or a container of it has not passed its startup probe."""
    containers = reading.containers(found)
    started = [each.get("started", True) and "running" in each.get("state", {}) for each in containers]
    return "deletionTimestamp" in found["metadata"] or not started or not all(started)


def _memory(access: Access, region: str, machine: str, seconds: float) -> dict[str, int]:
    """Bytes that each pod of a region uses, as its kubelet has them; nothing where it does not answer in time."""
    with suppress(ClusterError, ValueError, LookupError):
        path = f"/api/v1/nodes/{machine}/proxy/stats/summary?only_cpu_and_memory=true"
        raw = access.kubectl("get", "--raw", path, seconds=seconds)
        return {
            each["podRef"]["name"]: int(each.get("memory", {}).get("workingSetBytes", 0))
            for each in json.loads(raw)["pods"]
            if each["podRef"]["namespace"] == region
        }
    return {}


def _links(access: Access, region: str, seconds: float) -> list[LinkStatus]:
    """The links of a gateway that answers in time, else none."""
    with suppress(ClusterError):
        links = (LinkStatus(**link) for link in access.gateway(region, "GET", "/links", seconds=seconds))
        return [link for link in links if link.source == region]
    return []


def _remedy(access: Access, regions: int, machines: Mapping[str, str], cordoned: Collection[str] = ()) -> str:
    gone = [name for name in machine_names(access.cluster, regions) if name not in machines]
    paused = [name for name, state in machines.items() if state == "paused"]
    if _at_work(access):
        return "`cluster/up.sh` is at work on this cluster: ask again in a minute."
    if gone:
        return f"{', '.join(gone)} is lost with its data: `cluster/down.sh`, then {UP}."
    if paused:
        return f"`docker unpause {' '.join(paused)}` resumes the paused machines."
    if cordoned:
        return f"{UP} uncordons {', '.join(sorted(cordoned))} and starts again what is missing."
    return f"{UP} starts again what is missing."


def _at_work(access: Access) -> bool:
    """Whether a script of ``cluster/`` is changing the cluster now."""
    with suppress(OSError, ValueError):
        os.kill(int((access.files / "owner").read_text()), 0)
        return True
    return False


def machine_names(cluster: str, regions: int) -> list[str]:
    """The machines of a whole cluster, as kind names them."""
    return [f"{cluster}-control-plane", *(f"{cluster}-worker{n if n > 1 else ''}" for n in range(1, regions + 1))]


def main() -> None:
    """For ``cluster/up.sh NAME``: a line for each server that does not answer. A busy machine gets more time here."""
    for node in look(Access(sys.argv[1]), patience=10).nodes:
        if not node.accessible:
            sys.stdout.write(f"{'lacks' if node.lack else 'silent'} {node.name}: {node.detail}\n")


if __name__ == "__main__":
    main()
