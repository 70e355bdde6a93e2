"""The backend `kubernetes`: a deployment with a Kubernetes cluster for each region, found by the user's kubeconfig.

Each region's context has the region's name. ``cluster/roll.sh`` makes and changes the deployment. Here it is used:
every region's servers are reached through `kubectl port-forward` to the region's gateway, which leads to all servers.
"""

import atexit
import json
import os
import re
import subprocess
import threading
from base64 import b64decode
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from pghc.cluster import lost_data, topology_files
from pghc.cluster.interface import NodeStatus, State, Status, cannot_start_afresh
from pghc.cluster.kubernetes import programs
from pghc.cluster.kubernetes.access import SELECTOR
from pghc.cluster.kubernetes.manifests.gateways import gateway_ports
from pghc.cluster.kubernetes.manifests.objects import REGION_LABEL, STATE
from pghc.cluster.kubernetes.pods import credentials
from pghc.cluster.probes import probe
from pghc.errors import ClusterError, NotRunning
from pghc.host import Progress, quiet
from pghc.host.concurrency import in_parallel_to_end, polls
from pghc.host.ownership import Guard
from pghc.topology import Address, Node, Topology, View

#: Seconds: for an answer of kubectl; until a gateway is reached; for a server's answer; for all servers to answer.
ANSWER, REACHED, GLANCE, READY = 30.0, 20.0, 5.0, 120.0
LINE = re.compile(r"Forwarding from 127\.0\.0\.1:(\d+) -> (\d+)")


def make(directory: Path, topology: Topology | None) -> Clusters:
    return Clusters()


class Known(NamedTuple):
    """The topology and passwords, which all regions share and which never change. ``prefix``: of the namespaces."""

    topology: Topology
    prefix: str
    secret: dict[str, str]


class Clusters:
    """The backend for one Kubernetes cluster per region. It neither starts nor stops servers: Kubernetes does."""

    name = "kubernetes"
    can_start_afresh = False

    def __init__(self) -> None:
        self._known: Known | None = None
        self._forwards: dict[str, Forward] = {}
        self._opening: dict[str, threading.Lock] = {}  # one for each region, so that none waits for another

    # Backend

    @property
    def topology(self) -> Topology:
        return self._look().topology

    def up(self, progress: Progress = quiet, *, afresh: bool = False) -> None:
        """Wait until all servers answer. Raises `ClusterError`."""
        if afresh:
            raise cannot_start_afresh(self)
        for _ in polls(READY, 2):
            if (status := self.status()).healthy:
                return
            silent = ", ".join(node.name for node in status.nodes if not node.accessible)
            progress(f"waiting for {silent}")
        raise ClusterError(f"after {READY:g} s these do not answer: {silent}", status.remedy)

    def down(self, *, purge: bool = False) -> None:
        """Refuse to stop the servers of a real cluster: always raises `ClusterError`."""
        remedy = "`kubectl delete namespace` removes a region with its data."
        raise ClusterError("pghc does not stop servers of a real cluster, nothing was changed", remedy)

    def status(self) -> Status:
        topology, primaries = self.topology, self._primaries()

        def view(region: str) -> View | str:
            """The region's view, or the error message if the view is unavailable."""
            try:
                return self._view(region, primaries)
            except ClusterError as error:
                return error.what

        views = dict(zip(topology.names, in_parallel_to_end(view, topology.names), strict=True))
        nodes = in_parallel_to_end(lambda node: _status(node, views[node.region]), topology.nodes)
        remedy = "`kubectl --context REGION get pods -A` says which pods do not run."
        return Status(self.name, ", ".join(topology.names), True, nodes, [], remedy=remedy)

    def view(self, region: str) -> View:
        """The servers as reached through a tunnel to the region's gateway. Raises `NotRunning`, `BadInput`."""
        return self._view(self.topology.region(region).name, self._primaries())

    def api_token(self) -> str:
        return self._look().secret["api-token"]

    def _view(self, region: str, primaries: Mapping[str, str]) -> View:
        known = self._look()
        with self._opening.setdefault(region, threading.Lock()):
            if region not in self._forwards:
                self._forwards[region] = Forward(self._kubectl_options(region), known.topology)
        return View(region, known.topology, self._forwards[region].addresses, credentials(known.secret), primaries)

    def _primaries(self) -> dict[str, str]:
        names = self.topology.names
        return dict(zip(names, in_parallel_to_end(self._primary, names), strict=True))

    def _primary(self, region: str) -> str:
        try:
            return _run(*self._kubectl_options(region), "get", "configmap", STATE, "-o", "jsonpath={.data.primary}")
        except ClusterError:  # its cluster is away
            return self.topology.region(region).primary

    # kubectl

    def _look(self) -> Known:
        """The topology and passwords, read once from the current context's cluster. Raises `NotRunning`."""
        if self._known is None:
            current = _run("config", "current-context").strip()
            namespace = _namespace(current)
            if not namespace:
                what = f"the cluster of the current context {current} has no region of that name"
                raise NotRunning(what, "Name each region's context after it: `kubectl config rename-context`.")
            wanted = ("configmap/topology", "secret/pghc")
            text = _run("--context", current, "-n", namespace, "get", *wanted, "-o", "json")
            config, secret = (each["data"] for each in json.loads(text)["items"])
            topology = topology_files.parse(json.loads(config["topology.json"]), current)
            passwords = {key: b64decode(value).decode() for key, value in secret.items()}
            self._known = Known(topology, namespace.removesuffix(current), passwords)
        return self._known

    def _kubectl_options(self, region: str) -> list[str]:
        return ["--context", region, "-n", self._look().prefix + region]


def _run(*command: str) -> str:
    """The output of kubectl with the user's own kubeconfig. Raises `NotRunning`."""
    try:
        return programs.output(["kubectl", *command], ANSWER, env=os.environ | programs.NO_KUBERC)
    except ClusterError as error:
        remedy = error.remedy or "Does `kubectl config get-contexts` show your clusters?"
        raise NotRunning(error.what, remedy) from error


def _namespace(region: str) -> str:
    selector = f"{SELECTOR},{REGION_LABEL}={region}"
    return _run("--context", region, "get", "namespaces", "-l", selector, "-o", "jsonpath={.items[0].metadata.name}")


def _status(node: Node, view: View | str) -> NodeStatus:
    if isinstance(view, str):
        return NodeStatus(node.name, node.region, node.role, "unreachable", False, detail=view)
    node = lost_data.in_its_part(node, view.primary())
    accessible, detail = probe(node, view, GLANCE)
    state: State = "running" if accessible else "unreachable"
    port = view.addresses[node.name].port
    return NodeStatus(node.name, node.region, node.role, state, accessible, port, detail=detail)


class Forward:
    """A tunnel (`kubectl port-forward`) to a region's gateway. It restarts if it breaks, and ends with this process.

    ``addresses``: where each server is reached on this machine.
    """

    def __init__(self, options: list[str], topology: Topology) -> None:
        self._options = options
        self._servers: dict[int, str] = {}  # by the gateway's port; a server's first service is for clients
        for node, _, _, listens in gateway_ports(topology):
            if node.name not in self._servers.values():
                self._servers[listens] = node.name
        self.addresses: Mapping[str, Address] = {}
        self._process: subprocess.Popen[str] | None = None
        self._guard: Guard | None = None
        self._closed = threading.Event()
        self._ready = threading.Event()
        threading.Thread(target=self._run, name="kubectl port-forward", daemon=True).start()
        atexit.register(self.close)
        if not self._ready.wait(REACHED):
            self.close()
            raise NotRunning(
                f"the gateway is not reached: kubectl {' '.join(options)} port-forward deploy/gateway",
                "Does its pod run? See `kubectl get pods`.",
            )

    def _run(self) -> None:
        """Keep ``kubectl port-forward`` running until closed, restarting it on the same local ports."""
        while not self._closed.is_set():
            local = {name: address.port for name, address in self.addresses.items()}  # the same ports again
            ports = [f"{local.get(name, '')}:{port}" for port, name in self._servers.items()]
            command = ["kubectl", *self._options, "port-forward", "deploy/gateway", *ports]
            self._process = process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
                text=True,
                env=os.environ | programs.NO_KUBERC,
                start_new_session=True,
            )
            self._guard = Guard(["/bin/sh", "-c", 'kill -s TERM -- "-$0"', str(process.pid)])
            found = {}
            assert process.stdout
            for line in process.stdout:
                if match := LINE.match(line):
                    found[self._servers[int(match[2])]] = Address("127.0.0.1", int(match[1]))
                    if len(found) == len(self._servers):
                        self.addresses = found
                        self._ready.set()
            process.wait()
            self._guard.dismiss()
            self._closed.wait(0.5)

    def close(self) -> None:
        self._closed.set()
        if self._process and self._process.poll() is None:
            self._process.terminate()
            self._process.wait(10)
