"""Waits until the ports of a new pod lead to it.

A new pod has a new address. Its kubelet reports it as Ready, and only afterwards does kube-proxy on each machine
learn the address. Meanwhile the port closes every connection, for some seconds on a busy machine. A client cannot
tell that from a dead server, so `Kind.view` waits here before it gives out addresses.
"""

import threading
import time
from datetime import datetime

from pghc.cluster.kubernetes.access import FRESH, Access, Json, is_pod_of, is_ready
from pghc.cluster.links import LinkStatus
from pghc.cluster.probes import probe
from pghc.errors import ClusterError, NotRunning
from pghc.host.concurrency import in_parallel_to_end, polls
from pghc.topology import Node

#: If a server does not answer this long after its pod became Ready, it has another fault, which its client reports.
ROUTING_SECONDS = 30.0
#: For one question to Kubernetes, a gateway or a server.
QUESTION_SECONDS = 10.0


class NewPods:
    """Remembers the pods whose ports work, so that it waits for each pod only once."""

    def __init__(self, access: Access) -> None:
        self._access = access
        self._routed: set[str] = set()  # the uids of pods
        self._next_look = 0.0
        self._lock = threading.Lock()

    def wait(self) -> None:
        """Return when the ports lead to every pod that is Ready. Raises `NotRunning` if there is no cluster."""
        servers = self._access.facts().topology.nodes
        with self._lock:
            began = time.monotonic()
            if began < self._next_look:
                return
            try:
                pods = self._access.get("pods", QUESTION_SECONDS)
            except NotRunning:  # the servers may work without Kubernetes
                self._next_look = time.monotonic() + FRESH
                return
            routed = in_parallel_to_end(lambda server: self._wait_for(server, pods), servers)
            if all(routed):  # otherwise a pod may become Ready at any moment
                self._next_look = began + FRESH

    def _wait_for(self, server: Node, pods: list[Json]) -> bool:
        """Wait for the ports of the server's pod, if that is Ready. False if its pod is yet to come."""
        pod = pod_of(server, pods)
        if pod is None:
            return False
        if pod["metadata"]["uid"] in self._routed:
            return True
        if not is_ready(pod):
            return False
        seconds = ROUTING_SECONDS - _seconds_ready(pod)
        if seconds > 0:
            unreached = list(self._access.facts().topology.names)
            for _ in polls(seconds, 0.1):
                unreached = [region for region in unreached if self._lacks_route(region, server)]
                if not unreached:
                    break
        self._routed.add(pod["metadata"]["uid"])
        return True

    def _lacks_route(self, region: str, server: Node) -> bool:
        """Whether clients in ``region`` do not reach the server, although no fault of a link explains that."""
        if region != server.region and not self._is_undisturbed(region, server.region):
            return False
        answers, _ = probe(server, self._access.view(region, {}), QUESTION_SECONDS)
        return not answers

    def _is_undisturbed(self, region: str, other: str) -> bool:
        """Whether the gateway of ``region`` answers, and has no fault on its links to and from ``other``."""
        try:
            links = self._access.gateway(region, "GET", "/links", seconds=QUESTION_SECONDS)
        except ClusterError:
            return False
        between = [link for link in links if {link["source"], link["target"]} == {region, other}]
        return not any(LinkStatus(**link).is_impaired for link in between)


def pod_of(server: Node, pods: list[Json]) -> Json | None:
    """The server's pod, unless that is being deleted."""
    for pod in pods:
        about = pod["metadata"]
        if (
            about["namespace"] == server.region
            and is_pod_of(about["name"], server)
            and "deletionTimestamp" not in about
        ):
            return pod
    return None


def _seconds_ready(pod: Json) -> float:
    ready = next(condition for condition in pod["status"]["conditions"] if condition["type"] == "Ready")
    since = datetime.fromisoformat(ready["lastTransitionTime"])
    return max(time.time() - since.timestamp(), 0)  # the engine's virtual machine may have another clock
