"""A Kubernetes cluster for each region: two small ones, used through a kubeconfig as a reader of the manual would."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import count
from pathlib import Path

import pytest

from pghc.cluster.kubernetes.kind import Kind
from pghc.cluster.kubernetes.manifests.objects import Images, cut, kind_config, pod, write
from pghc.cluster.topology_files import load

pytestmark = pytest.mark.exhaustive("it makes two further kind clusters")

ROOT = Path(__file__).parents[2]
TOPOLOGY = cut(load(), 2, 1)
REGIONS = TOPOLOGY.names


@dataclass(frozen=True)
class World:
    environment: Mapping[str, str]
    images: Images
    out: Path

    def run(self, *command: str, seconds: float = 120, codes: Sequence[int] = (0,), text: str | None = None) -> str:
        done = subprocess.run(
            command, cwd=ROOT, env=self.environment, input=text, capture_output=True, text=True, timeout=seconds
        )
        assert done.returncode in codes, (command, done.stdout, done.stderr)
        return done.stdout

    def kubectl(self, region: str, *command: str) -> str:
        return self.run("kubectl", "--context", region, "-n", region, *command)

    def pghc(self, *command: str, seconds: float = 120, codes: Sequence[int] = (0,)) -> str:
        return self.run(sys.executable, "-m", "pghc", *command, "--backend", "kubernetes", seconds=seconds, codes=codes)

    def roll(self, gateways: Mapping[str, str]) -> str:
        write(TOPOLOGY, "clusters", self.images, ROOT / "cluster/manifests", self.out, gateways=gateways)
        return self.run("cluster/roll.sh", str(self.out), seconds=900)

    def gateway(self, region: str) -> tuple[str, int]:
        """Where the region's gateway is reached from the other cluster."""
        [node] = json.loads(self.kubectl(region, "get", "nodes", "-o", "json"))["items"]
        port = self.kubectl(region, "get", "service", "gateway", "-o", "jsonpath={.spec.ports[0].nodePort}")
        address = next(each["address"] for each in node["status"]["addresses"] if each["type"] == "InternalIP")
        return address, int(port)


def name(region: str, kind: Kind) -> str:
    return f"{kind.cluster}-{region}"


@pytest.fixture(scope="module")
def world(running_kind: Kind, tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    """Two clusters of one node in the network of the big one, with its node image and its images."""
    kind, directory = running_kind, tmp_path_factory.mktemp("clusters")
    environment = kind.access._environment() | {
        "KUBECONFIG": str(directory / "kubeconfig"),
        "KIND_EXPERIMENTAL_DOCKER_NETWORK": kind.cluster,
        "PGHC_DIR": str(directory / "pghc"),
    }
    found = kind.kubectl("get", "pods", "-n", REGIONS[0], "-o", "jsonpath={.items[*].spec.containers[*].image}")
    images = {image.partition("/")[2].partition(":")[0]: image for image in found.split()}
    plain = World(environment, Images("", "", ""), directory / "out")
    node_image = plain.run("docker", "inspect", "-f", "{{.Config.Image}}", f"{kind.cluster}-control-plane").strip()

    def make(region: str) -> dict[str, str]:
        cluster, node = name(region, kind), f"{name(region, kind)}-control-plane"
        own = World(environment | {"KUBECONFIG": str(directory / region)}, plain.images, plain.out)
        config = kind_config(TOPOLOGY, cluster, count()) | {"nodes": [{"role": "control-plane"}]}
        command = ("kind", "create", "cluster", "--name", cluster, "--image", node_image, "--config", "-")
        own.run(*command, seconds=400, text=json.dumps(config))
        own.run("kubectl", "config", "rename-context", f"kind-{cluster}", region)
        own.run("kind", "load", "docker-image", *images.values(), "--name", cluster, seconds=400)
        pinned = {}
        for short, image in images.items():  # nodes know an image by its digest if it came from a registry
            listed = own.run(
                "docker", "exec", node, "ctr", "-n", "k8s.io", "images", "list", f"name==docker.io/{image}"
            )
            digest = listed.splitlines()[1].split()[2]
            pinned[short] = f"docker.io/pghc/{short}@{digest}"
            own.run("docker", "exec", node, "ctr", "-n", "k8s.io", "images", "tag", f"docker.io/{image}", pinned[short])
        # Pods reach the other cluster's node by their own node's address. kind's own network has this rule already
        leaving = ("POSTROUTING", "-s", "10.244.0.0/16", "!", "-d", "10.244.0.0/16", "-j", "MASQUERADE")
        own.run("docker", "exec", node, "iptables", "-w", "-t", "nat", "-A", *leaving)
        volumes = [volume(region, pod(each)) for each in TOPOLOGY.region(region).nodes if each.role != "api"]
        for each in volumes:
            path = each["spec"]["hostPath"]["path"]
            own.run("docker", "exec", node, "install", "-d", "-o", "10001", "-g", "10001", "-m", "0700", path)
        own.run("kubectl", "apply", "-f", "-", text="\n".join(map(json.dumps, volumes)))
        return pinned

    with ExitStack() as stack:
        if "THROWAWAY_CLUSTER" in os.environ:  # cluster/test.sh removes it next, and even at rest it needs half a core
            for machine in kind.access.machines():
                plain.run("docker", "pause", machine)
                stack.callback(plain.run, "docker", "unpause", machine)
        stack.callback(plain.run, "kind", "delete", "clusters", *(name(region, kind) for region in REGIONS))
        with ThreadPoolExecutor(2) as pool:
            pinned, _ = pool.map(make, REGIONS)
        merged = {"KUBECONFIG": ":".join(str(directory / region) for region in REGIONS)}
        text = World(environment | merged, plain.images, plain.out).run("kubectl", "config", "view", "--flatten")
        (directory / "kubeconfig").write_text(text)
        plain.run("kubectl", "config", "use-context", REGIONS[0])
        yield World(environment, Images(*(pinned[each] for each in ("postgres", "zookeeper", "pghc"))), plain.out)


def volume(region: str, name: str) -> dict[str, object]:
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": {
            "storageClassName": "standard",
            "capacity": {"storage": "2Gi"},
            "accessModes": ["ReadWriteOnce"],
            "claimRef": {"namespace": region, "name": f"data-{name}"},
            "hostPath": {"path": f"/var/lib/pghc/{name}"},
        },
    }


def test_regions_in_clusters_of_their_own_keep_one_chain_and_admit_nobody_without_the_certificate(world: World) -> None:
    world.roll({})  # the gateways get their addresses
    gateways = {region: world.gateway(region) for region in REGIONS}
    world.roll({region: f"{host}:{port}" for region, (host, port) in gateways.items()})
    for region in REGIONS:
        world.kubectl(region, "wait", "jobs", "--all", "--for", "condition=complete", "--timeout", "110s")

    deadline = time.monotonic() + 60
    while not (status := json.loads(world.pghc("status", "--json", codes=(0, 1))))["healthy"]:
        assert time.monotonic() < deadline, status
    run = json.loads(world.pghc("run", "--writer", "causal", "--seconds", "5", "--json"))
    assert run["verdict"]["valid"] is True
    assert all(run["appends"].values())
    assert "valid" in world.pghc("verify")

    assert lets_in(world, gateways[REGIONS[0]], "with the certificate")
    assert not lets_in(world, gateways[REGIONS[0]], "without one")


#: Prints whether a gateway leads a client to its region's primary.
CLIENT = """
import socket, ssl, struct, sys
host, port, region, how = sys.argv[1:]
context = ssl.create_default_context()
context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
if how == "with the certificate":
    context.load_cert_chain("/run/secrets/gateway/tls.crt", "/run/secrets/gateway/tls.key")
plain = socket.create_connection((host, int(port)), 30)
try:
    client = context.wrap_socket(plain, server_hostname=f"{region}-primary-5432.pghc-gateway")
    client.sendall(struct.pack("!ii", 8, 80877103))  # Postgres answers this with a byte
    print(bool(client.recv(1)))
except (ssl.SSLError, ConnectionError):
    print(False)
"""


def lets_in(world: World, gateway: tuple[str, int], how: str) -> bool:
    """Asks from the other cluster, because Docker Desktop and rootless Docker route nothing to a node's address."""
    host, port = gateway
    client = ("python3", "-c", CLIENT, host, str(port), REGIONS[0], how)
    return world.kubectl(REGIONS[1], "exec", "deploy/gateway", "--", *client).strip() == "True"


def test_passwords_are_the_same_in_both_clusters_and_a_second_roll_changes_nothing(world: World) -> None:
    gateways = {region: "{}:{}".format(*world.gateway(region)) for region in REGIONS}
    assert world.roll(gateways) == ""
    assert world.roll(gateways) == ""
    for secret in ("pghc", "gateway-tls"):
        contents = {world.kubectl(region, "get", "secret", secret, "-o", "jsonpath={.data}") for region in REGIONS}
        assert len(contents) == 1
