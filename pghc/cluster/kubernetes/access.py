"""A kind cluster as Docker and Kubernetes describe it: its machines, pods, passwords, ports and primaries.

Nothing is stored here but what cannot change while the cluster exists. A *machine* is a container that kind made as a
Kubernetes node: one per region, and the control plane.
"""

import json
import os
import re
import subprocess
import time
from base64 import b64decode
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

from pghc.cluster import lost_data, topology_files
from pghc.cluster.interface import State
from pghc.cluster.kubernetes import programs
from pghc.cluster.kubernetes.manifests.objects import (
    PART_OF,
    REGION_LABEL,
    STATE,
    VOLUMES,
    control_node_port,
    node_port,
    pod,
)
from pghc.cluster.kubernetes.pods import HELD, credentials
from pghc.cluster.kubernetes.programs import kubectl_link
from pghc.errors import BadInput, ClusterError, NotRunning
from pghc.host.concurrency import in_parallel_to_end
from pghc.topology import Address, Node, Topology, View

Json = dict[str, Any]

SELECTOR = ",".join(f"{key}={value}" for key, value in PART_OF.items())
#: The annotation of a pod whose server is paused.
PAUSED = "pghc/paused"

#: Seconds for one question, unless the caller has less time.
ANSWER = 30.0
#: Seconds for which the known primaries are used without asking again: another process may promote one.
FRESH = 2.0
#: Seconds for which `Access.asking_once` keeps its answer at most.
_KEPT_SECONDS = 8.0

#: Prints for each volume of a machine its name and content (data, and a replica's mark), and the uid of each pod in
#: which a fault keeps a server down.
LOOK = f"""cd {VOLUMES} && for pod in *; do
    data=$pod/data
    echo volume $pod $([ ! -s $data/global/pg_control ] || echo data) \\
        $([ ! -e $data/standby.signal ] || echo standby) \\
        $(ls $data/version-2 2>/dev/null | grep -qE '^(log|snap)' && echo data)
done
for held in /var/lib/kubelet/pods/*/volumes/kubernetes.io~empty-dir/tmp/{HELD.name}; do
    [ ! -e $held ] || echo held $(echo $held | cut -d / -f 6)
done"""


class Found:
    """What is on the disk of a region's machine: why servers lack their data, which are new, which are kept down."""

    def __init__(self) -> None:
        self.lacks: dict[str, str] = {}
        self.new: set[str] = set()
        self.held: set[str] = set()


class Access:
    """Queries the kind cluster of this name through docker, kubectl and its gateways.

    ``wanted``: the topology of a cluster that is yet to be made.
    """

    def __init__(self, cluster: str, wanted: Topology | None = None) -> None:
        self.cluster = cluster
        self.wanted = wanted
        self._known: Known | None = None
        self._states: tuple[float, dict[str, dict[str, str]]] = (-FRESH, {})
        self._kept: dict[str, list[Json]] = {}  # by kind
        self._kept_until = 0.0

    # Facts that do not change while the cluster exists

    def facts(self, seconds: float = ANSWER) -> Known:
        """The cluster's topology, passwords and ports, which are read only once. Raises `NotRunning`."""
        if self._known is None:
            self._known = self._read_facts(seconds)
        return self._known

    def forget(self) -> None:
        """Discard all cached answers, after the cluster was made, changed or removed."""
        self._known, self._states = None, (-FRESH, {})
        self._kept_until = 0.0

    def _read_facts(self, seconds: float) -> Known:
        """Read the kind cluster's topology, secrets and host ports. Raises `NotRunning` if any is missing."""
        with ThreadPoolExecutor(1) as pool:  # both at once: `status` has no time for one after the other
            asked = pool.submit(self.get, "configmaps,secrets", seconds)
            try:
                mapped = self.docker("port", f"{self.cluster}-control-plane", seconds=seconds)
            except ClusterError as error:
                what = f"no kind cluster {self.cluster} runs"
                raise NotRunning(what, "`pghc up --backend kind` starts one.") from error
            objects = asked.result()
        ports = {}
        for line in mapped.splitlines():  # 30000/tcp -> 127.0.0.1:41234
            if found := re.fullmatch(r"(\d+)/tcp -> 127\.0\.0\.1:(\d+)", line.strip()):
                ports[int(found[1])] = int(found[2])
        maps = [each["data"] for each in objects if _has_kind_and_name(each, "ConfigMap", "topology")]
        secrets = [each["data"] for each in objects if _has_kind_and_name(each, "Secret", "pghc")]
        if not ports or not maps or not secrets:
            raise NotRunning(
                f"the kind cluster {self.cluster} is not complete", "`pghc up --backend kind` completes it."
            )
        topology = topology_files.parse(json.loads(maps[0]["topology.json"]), f"the topology of {self.cluster}")
        secret = {key: b64decode(value).decode() for key, value in secrets[0].items()}
        self._states = time.monotonic(), _states_in(objects)
        return Known(topology, secret, ports)

    def expected(self) -> Topology:
        """The topology of a cluster that cannot be asked: the known one, what up.sh was given, or what it will be."""
        with suppress(OSError, ValueError):
            file = self.files / "topology.json"
            return (
                self._known.topology if self._known else topology_files.parse(json.loads(file.read_text()), str(file))
            )
        return self.wanted or topology_files.load()

    @property
    def files(self) -> Path:
        """Where the scripts keep the files of this cluster; ``cluster/common.sh`` computes the same place."""
        return programs.cache() / "kind" / self.cluster

    # Who is the primary

    def states(self, seconds: float = ANSWER, fresh: float = FRESH) -> dict[str, dict[str, str]]:
        """The data of each region's ConfigMap `STATE`, as last known where Kubernetes does not answer in time."""
        if time.monotonic() - self._states[0] >= fresh:
            self.facts(seconds)  # learning the facts includes the states
            when, states = self._states
            if time.monotonic() - when >= fresh:
                with suppress(NotRunning):
                    states = states | _states_in(self.get("configmaps", seconds))
                self._states = time.monotonic(), states
        return self._states[1]

    def primaries(self, seconds: float = ANSWER, fresh: float = FRESH) -> dict[str, str]:
        """Each region's primary, as Kubernetes has it."""
        states = self.states(seconds, fresh)
        return {
            region.name: states.get(region.name, {}).get("primary", region.primary)
            for region in self.facts(seconds).topology.regions
        }

    def view(self, region: str, primaries: Mapping[str, str]) -> View:
        """The servers as clients of that region reach them from outside. Raises `NotRunning`, `BadInput`."""
        return self.facts().view(region, primaries)

    # Machines, pods and volumes

    def machines(self, seconds: float = ANSWER) -> dict[str, str]:
        """The state of each machine by name, such as *running*, *paused* or *exited*. Without an engine there are none.

        Raises `ClusterError` when the engine does not answer in time: there may be machines.
        """
        mine = f"label=io.x-k8s.kind.cluster={self.cluster}"
        lines = ""
        try:
            lines = self.docker("ps", "--all", "--filter", mine, "--format", "{{.Names}} {{.State}}", seconds=seconds)
        except ClusterError as error:
            if isinstance(error.__cause__, subprocess.TimeoutExpired):
                raise
        return dict(line.split() for line in lines.splitlines())

    def get(self, kind: str, seconds: float = ANSWER) -> list[Json]:
        """All objects of a kind that belong to the lab; of Kubernetes nodes, all. Raises `NotRunning`."""
        if kind in self._kept and time.monotonic() < self._kept_until:
            return self._kept[kind]
        return self._list(kind, [] if kind == "nodes" else ["--selector", SELECTOR], seconds)

    @contextmanager
    def asking_once(self) -> Iterator[None]:
        """Ask for all that a reset looks at. In the block, `get` repeats that answer until kubectl runs again."""
        kept: dict[str, list[Json]] = {"nodes": [], "pods": [], "configmaps": [], "deployments": []}
        with suppress(NotRunning):  # the block's own questions report that
            self.facts()
            for each in self._list(",".join(kept), [], ANSWER):
                is_ours = PART_OF.items() <= each["metadata"].get("labels", {}).items()
                if is_ours or each["kind"] == "Node":
                    kept[f"{each['kind'].lower()}s"].append(each)
            self._kept, self._kept_until = kept, time.monotonic() + _KEPT_SECONDS
        try:
            yield
        finally:
            self._kept_until = 0.0

    def _list(self, kinds: str, selector: Sequence[str], seconds: float) -> list[Json]:
        try:
            text = self.kubectl("get", kinds, "-A", *selector, "-o", "json", seconds=seconds)
            found: list[Json] = json.loads(text)["items"]
        except ClusterError as error:
            raise NotRunning(
                f"the Kubernetes API of {self.cluster} does not answer: {error}", "`pghc up --backend kind` starts it."
            ) from error
        return found

    def pod(self, server: Node) -> Json:
        for each in self.get("pods"):
            if each["metadata"]["namespace"] == server.region and is_pod_of(each["metadata"]["name"], server):
                return each
        raise ClusterError(f"{server.name} has no pod", f"kubectl get pods -n {server.region}", node=server.name)

    def machine(self, region: str) -> str:
        """The machine of a region."""
        known = self.facts()
        wanted = known.topology.region(region).name
        known.hosts = known.hosts or {place: name for name, place in regions(self.get("nodes")).items()}
        if wanted in known.hosts:
            return known.hosts[wanted]
        raise ClusterError(
            f"no Kubernetes node is labelled {REGION_LABEL}={wanted}", "cluster/down.sh, then cluster/up.sh"
        )

    def on_disk(self, region: str, machine: str, seconds: float = ANSWER) -> Found:
        """What the region's machine has on its disk; nothing is found missing on one that does not answer in time."""
        here, state = self.facts().topology.region(region), self.states(seconds).get(region, {})
        volumes: dict[str, set[str]] = {}
        found = Found()
        with suppress(ClusterError):
            for line in self.docker("exec", machine, "bash", "-c", LOOK, seconds=seconds).splitlines():
                what, name, *content = line.split()
                if what == "held":
                    found.held.add(name)
                else:
                    volumes[name] = {*content}
        for node in (node for node in here.nodes if node.role != "api" and pod(node) in volumes):
            there = volumes[pod(node)]
            former = lost_data.is_database(node) and node.name != state.get("primary", here.primary)
            if "data" not in there and "new" in state:
                found.new.add(node.name)
            elif "data" not in there:
                found.lacks[node.name] = lost_data.GONE
            elif former and "standby" not in there:
                found.lacks[node.name] = lost_data.FORMER
        return found

    def lacks(self) -> dict[str, str]:
        """The servers that cannot start with the data they have, and why; of regions whose machine runs."""
        machines = self.machines()
        self.states(fresh=0)
        hosts = {region: self.machine(region) for region in self.facts().topology.names}
        running = [(region, host) for region, host in hosts.items() if machines.get(host) == "running"]
        found = in_parallel_to_end(lambda at: self.on_disk(*at).lacks, running)
        return {name: lack for each in found for name, lack in each.items()}

    # Programs

    def kubectl(self, *arguments: str, seconds: float = ANSWER) -> str:
        """The output of kubectl on this cluster, without any setting of the user. Raises `ClusterError`."""
        self._kept_until = 0.0  # the command may change the cluster
        ours = ("--kubeconfig", str(self.files / "kubeconfig"), "--context", f"kind-{self.cluster}")
        return programs.output(["kubectl", *arguments], seconds, ours, self._environment())

    def _environment(self) -> dict[str, str]:
        """The environment of docker and kubectl, with this cluster's kubectl first on ``PATH``."""
        environment = programs.environment()
        return environment | {"PATH": f"{kubectl_link(self.files).parent}{os.pathsep}{environment['PATH']}"}

    def docker(self, *arguments: str, seconds: float = 60) -> str:
        """The output of docker. Raises `ClusterError`."""
        return programs.output(["docker", *arguments], seconds)

    def in_pod(self, server: Node, script: str, *, ends: bool = False, seconds: float = ANSWER) -> str:
        """Run a line of bash in the server's pod. ``ends``: it ends its own connection, too."""
        name = self.pod(server)["metadata"]["name"] if server.role == "api" else pod(server)
        try:
            return self.kubectl("exec", name, "-n", server.region, "--", "bash", "-c", script, seconds=seconds)
        except ClusterError:
            if not ends:
                raise
        return ""

    def gateway(
        self, region: str, method: str, path: str, body: Mapping[str, Any] | None = None, seconds: float = ANSWER
    ) -> Any:
        """The answer of a region's WAN gateway. Raises `ClusterError`, `BadInput`."""
        known = self.facts()
        known.topology.region(region)
        at = known.address(control_node_port(known.topology, region))
        connection = HTTPConnection(at.host, at.port, timeout=seconds)
        headers = {"Authorization": f"Bearer {known.secret['gateway-token']}"}
        try:
            connection.request(method, path, json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            answer = json.loads(response.read())
        except (OSError, HTTPException, ValueError) as error:
            raise ClusterError(
                f"the gateway of {region} does not answer: {error}", f"kubectl logs -n {region} deploy/gateway"
            ) from error
        finally:
            connection.close()
        if response.status != 200:
            raise BadInput(answer["error"])
        return answer


class Known:
    """What does not change while the cluster exists: topology, passwords, and the loopback port of each node port.

    ``hosts``: the machine of each region; empty until they are needed.
    """

    def __init__(self, topology: Topology, secret: Mapping[str, str], ports: Mapping[int, int]) -> None:
        self.topology, self.secret, self._ports = topology, secret, ports
        self.hosts: dict[str, str] = {}

    def view(self, region: str, primaries: Mapping[str, str]) -> View:
        name = self.topology.region(region).name
        addresses = {node.name: self.address(node_port(self.topology, name, node)) for node in self.topology.nodes}
        return View(name, self.topology, addresses, credentials(self.secret), dict(primaries))

    def address(self, port: int) -> Address:
        if port not in self._ports:
            raise ClusterError(f"node port {port} is not mapped to loopback", "cluster/down.sh, then cluster/up.sh")
        return Address("127.0.0.1", self._ports[port])


# Reading Kubernetes' objects


def _has_kind_and_name(found: Json, kind: str, name: str) -> bool:
    return bool(found["kind"] == kind and found["metadata"]["name"] == name)


def _states_in(objects: Iterable[Json]) -> dict[str, dict[str, str]]:
    """The data of each state ConfigMap among the objects, by namespace."""
    return {
        each["metadata"]["namespace"]: each["data"] for each in objects if _has_kind_and_name(each, "ConfigMap", STATE)
    }


def is_pod_of(name: str, server: Node) -> bool:
    return name.startswith("api-") if server.role == "api" else name == pod(server)


def containers(found: Json) -> list[Json]:
    """The status of each container of a pod."""
    return list(found.get("status", {}).get("containerStatuses", []))


def running(found: Json) -> list[str]:
    """The ids of a pod's running containers. A container that was restarted has another id."""
    return [each["containerID"] for each in containers(found) if "running" in each.get("state", {})]


def waiting(found: Json) -> str:
    """Why a container of the pod does not run yet, such as *CrashLoopBackOff*."""
    states = (each.get("state", {}).get("waiting") for each in containers(found))
    return next((str(state.get("reason", "")) for state in states if state), "")


def state(found: Json) -> State:
    """Whether a pod's server is running, paused or stopped."""
    if found["metadata"].get("annotations", {}).get(PAUSED):
        return "paused"
    return "running" if running(found) and "deletionTimestamp" not in found["metadata"] else "stopped"


def is_ready(found: Json) -> bool:
    return any(each["type"] == "Ready" and each["status"] == "True" for each in found["status"].get("conditions", []))


def regions(nodes: Sequence[Json]) -> dict[str, str]:
    """The region of each machine that has one, by the machine's name."""
    labels = {each["metadata"]["name"]: each["metadata"]["labels"].get(REGION_LABEL) for each in nodes}
    return {name: region for name, region in labels.items() if region}


def away(nodes: Sequence[Json], machines: Mapping[str, str]) -> dict[str, str]:
    """Regions whose machine does not run, and why. Kubernetes notices that after 40 s, the container engine at once."""
    ready = {each["metadata"]["name"] for each in nodes if is_ready(each)}
    found = {}
    for name, region in regions(nodes).items():
        if (now := machines.get(name, "gone")) != "running":
            found[region] = f"its machine {name} is {now}"
        elif name not in ready:
            found[region] = f"its machine {name} does not report to Kubernetes"
    return found
