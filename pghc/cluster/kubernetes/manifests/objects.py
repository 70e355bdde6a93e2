"""The Kubernetes objects that depend on the topology, rendered around ``cluster/manifests``. Only `write` has effects.

A region is a namespace. Every namespace has a Service for each server of all regions, with the server's name. For a
server of the same region, the Service leads to its pod. For any other, it leads to the gateway, or to the other region
if the network between the regions is real. So all configurations can use the same host names.

The Service `writable` of a region always leads to its current primary, and the ConfigMap ``state`` contains the
primary's name. Both are created once, like passwords. A promotion changes them, and no manifest is applied to them.
"""

import json
import os
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from hashlib import sha256
from pathlib import Path
from types import MappingProxyType
from typing import Any, Literal

from pghc.cluster.kubernetes.manifests import output
from pghc.cluster.kubernetes.manifests.gateways import (
    TLS_PORT,
    gateway_ports,
    haproxy_cfg,
    writable,
    writable_gateway_port,
)
from pghc.cluster.settings import (
    JVM,
    JVM_REMEMBERS,
    SERVICES,
    ZooKeeperAddresses,
    first_service,
    pg_hba,
    postgres_conf,
    service_file,
    zoo_cfg,
    zookeeper_ids,
)
from pghc.cluster.topology_files import parse
from pghc.errors import BadInput
from pghc.host.postgres_settings import POSTGRES_VERSION
from pghc.topology import Address, Node, Region, Topology

#: All regions on this machine; one real cluster with all regions; a real cluster for each region.
Overlay = Literal["kind", "cloud", "clusters"]
Json = dict[str, Any]

CONTROL_PORT = 9000
#: The ConfigMap with the name of the region's primary and, until the mesh is complete, a mark that the cluster is new.
#: Each server reads it before it starts.
STATE = "state"
POD_NAME = "statefulset.kubernetes.io/pod-name"
#: The kinds of object that run pods, for a patch of kustomize.
WORKLOADS = "StatefulSet|Deployment|Job"
#: The directory on a kind node that contains a directory for the volume of each pod.
VOLUMES = "/var/lib/pghc"
REGION_LABEL = "topology.kubernetes.io/region"
PART_OF = {"app.kubernetes.io/part-of": "pghc"}

#: Kubernetes' first node port. All of the lab's are fixed, so Kubernetes assigns none of them to another Service.
FIRST_NODE_PORT = 30000

#: A single control plane needs no election. With one, its programs wait for their own old lease after a restart, and
#: exit if a busy machine delays its renewal. kind uses this version of the configuration up to Kubernetes 1.35.
NO_LEADER_ELECTION = {
    "apiVersion": "kubeadm.k8s.io/v1beta3",
    "kind": "ClusterConfiguration",
    **{program: {"extraArgs": {"leader-elect": "false"}} for program in ("controllerManager", "scheduler")},
}

#: An image that is the same wherever and whenever it is pulled.
PINNED = re.compile(r"[^@\s]+@sha256:[0-9a-f]{64}")


@dataclass(frozen=True)
class Images:
    """The images of the three kinds of pod, as ``name:tag``."""

    postgres: str
    zookeeper: str
    pghc: str


def client_port(node: Node) -> int:
    return SERVICES[node.role][first_service(node.role)]


def node_port(topology: Topology, viewer: str, node: Node, port: int = 0) -> int:
    """The node port for clients in region ``viewer`` that leads to the ``port``-th port of ``node``."""
    place = topology.names.index(viewer) * len(topology.nodes) + topology.nodes.index(node)
    return FIRST_NODE_PORT + place * 3 + port


def control_node_port(topology: Topology, region: str) -> int:
    """The node port that leads to the control port of a region's gateway. These follow the ports of all servers."""
    return FIRST_NODE_PORT + len(topology.names) * len(topology.nodes) * 3 + topology.names.index(region)


def pod(node: Node) -> str:
    """The name of the StatefulSet pod that is ``node``, unique in its namespace."""
    return node.name.removeprefix(f"{node.region}-") if node.role == "replica" else f"{node.role}-0"


def kind_config(topology: Topology, name: str, free: Iterator[int]) -> Json:
    """The configuration of kind: a worker per region, and a control plane.

    ``free``: loopback ports for the node ports.
    """
    ports = [node_port(topology, viewer, node) for viewer in topology.names for node in topology.nodes]
    ports += [control_node_port(topology, region) for region in topology.names]
    mappings = [{"containerPort": port, "hostPort": next(free), "listenAddress": "127.0.0.1"} for port in ports]
    return {
        "kind": "Cluster",
        "apiVersion": "kind.x-k8s.io/v1alpha4",
        "name": name,
        "networking": {"dnsSearch": []},  # else pods would ask the laptop's DNS server for names in its domains
        # Containers would not start on a machine that does not let Kubernetes change oom scores
        "containerdConfigPatches": ['[plugins."io.containerd.grpc.v1.cri"]\n  restrict_oom_score_adj = true\n'],
        "kubeadmConfigPatches": [json.dumps(NO_LEADER_ELECTION)],
        "nodes": [
            {"role": "control-plane", "extraPortMappings": mappings},
            *({"role": "worker", "labels": {REGION_LABEL: region}} for region in topology.names),
        ],
    }


def volumes(topology: Topology) -> list[Json]:
    """A volume for each pod with data, on its region's node. No pod has to run to provision them."""

    def volume(node: Node) -> Json:
        on = {"key": REGION_LABEL, "operator": "In", "values": [node.region]}
        return {
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": {"name": f"{node.region}-{pod(node)}", "labels": PART_OF | {REGION_LABEL: node.region}},
            "spec": {
                "storageClassName": "local",
                "capacity": {"storage": "2Gi"},
                "accessModes": ["ReadWriteOnce"],
                "persistentVolumeReclaimPolicy": "Retain",
                "claimRef": {"namespace": node.region, "name": f"data-{pod(node)}"},
                "local": {"path": f"{VOLUMES}/{pod(node)}"},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on]}]}},
            },
        }

    return [
        {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": "local", "labels": PART_OF},
            "provisioner": "kubernetes.io/no-provisioner",
            "volumeBindingMode": "WaitForFirstConsumer",
        },
        *(volume(node) for node in topology.nodes if node.role != "api"),
    ]


def services(topology: Topology, region: str, overlay: Overlay, prefix: str = "") -> list[Json]:
    """The Services in the namespace of ``region``: one for each server of all regions, with the server's name."""
    gateway = {(node.name, port): listens for node, _, port, listens in gateway_ports(topology)}
    behind_gateway = {"app.kubernetes.io/component": "gateway"}

    def service(node: Node) -> Json:
        own = node.region == region
        spec: Json
        if overlay == "cloud" and not own:
            spec = _external_name_spec(node.name, prefix + node.region)
        else:
            ports: list[Json] = [
                {"name": name, "port": port, "targetPort": name if own else gateway[node.name, port]}
                for name, port in SERVICES[node.role].items()
            ]
            spec = {"selector": _selector(node) if own else behind_gateway, "ports": ports}
            if own and node.role != "api":
                # Clients ask the server itself whether it is ready, so they notice at once when it is back. And
                # ZooKeeper's peers have to reach it before there is a quorum
                spec["publishNotReadyAddresses"] = True
            if overlay == "kind":
                spec["type"] = "NodePort"
                for number, entry in enumerate(ports):
                    entry["nodePort"] = node_port(topology, region, node, number)
        return named_service(node.name, node.role, node.region) | {"spec": spec}

    def primary_of(other: str) -> Json:
        """The Service that leads to another region's primary. See the module `once` for the region's own."""
        port = SERVICES["primary"]["postgres"]
        ports = [{"name": "postgres", "port": port, "targetPort": writable_gateway_port(topology, other)}]
        behind = {"selector": behind_gateway, "ports": ports}
        spec = _external_name_spec(writable(other), prefix + other) if overlay == "cloud" else behind
        return named_service(writable(other), "primary", other) | {"spec": spec}

    gateway_labels = {"app.kubernetes.io/name": "gateway", "app.kubernetes.io/component": "gateway"}
    own_gateway: Json = {"apiVersion": "v1", "kind": "Service"}
    own_gateway["metadata"] = {"name": "gateway", "labels": gateway_labels}
    control: Json = {"name": "control", "port": CONTROL_PORT, "targetPort": "control"}
    if overlay == "kind":
        control["nodePort"] = control_node_port(topology, region)
        own_gateway["spec"] = {"type": "NodePort", "selector": behind_gateway, "ports": [control]}
    else:
        entrance = {"name": "tls", "port": TLS_PORT, "targetPort": "tls"}
        own_gateway["spec"] = {"type": "LoadBalancer", "selector": behind_gateway, "ports": [entrance]}
    return [
        *(service(node) for node in topology.nodes),
        *(primary_of(other) for other in topology.names if other != region),
        *([] if overlay == "cloud" else [own_gateway]),
    ]


def named_service(name: str, role: str, region: str) -> Json:
    """A Service with its name and labels, but without a spec."""
    labels = {"app.kubernetes.io/name": "server", "app.kubernetes.io/component": role, REGION_LABEL: region}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "labels": labels}}


def _external_name_spec(name: str, namespace: str) -> Json:
    return {"type": "ExternalName", "externalName": f"{name}.{namespace}.svc.cluster.local"}


def _selector(node: Node) -> Json:
    if node.role == "replica":
        return {POD_NAME: pod(node)}
    return {"app.kubernetes.io/component": node.role}


def settings(topology: Topology, region: str) -> dict[str, dict[str, str]]:
    """The region's ConfigMaps: name to files. In a pod, a server's name is its address."""
    here = topology.region(region)
    zookeepers = {
        other.name: ZooKeeperAddresses(
            Address(other.zookeeper, 2888),
            Address(other.zookeeper, 3888),
            Address("0.0.0.0", 2181),  # noqa: S104  its pod's
        )
        for other in topology.regions
    }
    servers = [node for node in here.nodes if node.role in ("primary", "replica")]
    primaries = {other.primary: Address(writable(other.name), 5432) for other in topology.regions}

    def conf(node: Node) -> str:
        """The ``postgresql.conf`` of one server.

        Any server may become a replica, so all have a replica's settings. A primary ignores these.
        """
        replica = replace(node, role="replica")
        return postgres_conf(replica, topology, version=POSTGRES_VERSION, listen="*", durable=True)

    return {
        "topology": {"topology.json": json.dumps(topology.to_dict(), indent=2)},
        "postgres": {
            **{f"{node.name}.conf": conf(node) for node in servers},
            "pg_hba.conf": pg_hba("all"),
            "pg_service.conf": service_file(primaries),
        },
        "zookeeper": {
            # A peer's address belongs to a Service, not to the pod, so it cannot be bound
            "zoo.cfg": zoo_cfg(topology, "/var/lib/pghc/data", zookeepers) + "quorumListenOnAllIPs=true\n",
            "java.options": "\n".join((*JVM, *JVM_REMEMBERS)) + "\n",
        },
    }


def region_files(
    topology: Topology,
    region: Region,
    overlay: Overlay,
    images: Images,
    manifests: str,
    prefix: str,
    gateways: Mapping[str, str],
    *,
    storage_class: str = "",
) -> dict[str, str]:
    """The files of one region's kustomization. ``manifests``: the path of ``cluster/manifests`` from there."""
    maps = settings(topology, region.name)
    if overlay == "clusters":
        addresses = {name: f"gateway.{prefix}{name}.svc.cluster.local:{TLS_PORT}" for name in topology.names}
        text = haproxy_cfg(topology, region.name, prefix + region.name, addresses | dict(gateways))
        maps["gateway"] = {"haproxy.cfg": text}
    namespace = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {
            "name": prefix + region.name,
            "labels": PART_OF | {REGION_LABEL: region.name, "pod-security.kubernetes.io/enforce": "restricted"},
        },
    }
    pinned = {"op": "add", "path": "/spec/template/spec/nodeSelector", "value": {REGION_LABEL: region.name}}
    # A Job cannot be changed, so another image needs another Job
    job = f"setup-{sha256(images.pghc.encode()).hexdigest()[:10]}"
    setup = {"op": "replace", "path": "/metadata/name", "value": job}
    replicas = {"op": "replace", "path": "/spec/replicas", "value": region.replicas}
    storage = {"op": "add", "path": "/spec/volumeClaimTemplates/0/spec/storageClassName", "value": storage_class}
    kustomization = {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "namespace": prefix + region.name,
        "resources": [f"{manifests}/base", "namespace.json", "services.json"],
        "components": [f"{manifests}/overlays/{overlay}", f"{manifests}/security"],
        "configMapGenerator": [
            # Without a hash in the name of what the setup Job reads: a Job cannot be changed
            {
                "name": "region",
                "literals": [f"REGION={region.name}", f"ZOOKEEPER_ID={zookeeper_ids(topology)[region.name]}"],
                "options": {"disableNameSuffixHash": True},
            },
            *(
                {"name": name, "files": [f"{name}/{file}" for file in content]}
                | ({"options": {"disableNameSuffixHash": True}} if name == "topology" else {})
                for name, content in maps.items()
            ),
        ],
        "labels": [{"pairs": PART_OF, "includeTemplates": True}],
        "images": [
            _image("pghc/postgres", images.postgres),
            _image("pghc/zookeeper", images.zookeeper),
            _image("pghc/pghc", images.pghc),
        ],
        "patches": [
            # A cluster of its own has no other region's nodes
            *([] if overlay == "clusters" else [{"target": {"kind": WORKLOADS}, "patch": json.dumps([pinned])}]),
            {"target": {"kind": "StatefulSet", "name": "replica"}, "patch": json.dumps([replicas])},
            {"target": {"kind": "Job", "name": "setup"}, "patch": json.dumps([setup])},
            *([{"target": {"kind": "StatefulSet"}, "patch": json.dumps([storage])}] if storage_class else []),
        ],
    }
    return {
        "kustomization.yaml": json.dumps(kustomization, indent=2),
        "namespace.json": json.dumps(namespace, indent=2),
        "services.json": _list(services(topology, region.name, overlay, prefix)),
        **{f"{name}/{file}": text for name, content in maps.items() for file, text in content.items()},
    }


def _list(items: list[Json]) -> str:
    """The JSON text of a Kubernetes List of these objects."""
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": items}, indent=2)


def _image(name: str, image: str) -> Json:
    """A Kustomize entry that replaces the image ``name`` with ``image``, by digest or by tag."""
    new, digest = image.split("@", 1) if "@" in image else (image, "")
    if digest:
        return {"name": name, "newName": new, "digest": digest}
    new, tag = image.rsplit(":", 1)
    return {"name": name, "newName": new, "newTag": tag}


def write(
    topology: Topology,
    overlay: Overlay,
    images: Images,
    manifests: Path,
    target: Path,
    prefix: str = "",
    gateways: Mapping[str, str] = MappingProxyType({}),
    *,
    storage_class: str = "",
) -> None:
    """Write a kustomization for ``kubectl apply -k`` into ``target``, with a directory per region.

    It replaces an earlier one. Raises `BadInput` when an image that nodes will pull is not pinned, or when ``target``
    is some other directory with files.

    ``prefix``: for the names of the namespaces. ``gateways``: where the regions' clusters reach each other, as
    HOST:PORT. ``storage_class``: for all volumes, in place of the overlay's.
    """
    for name in gateways:
        topology.region(name)
    if overlay != "kind" and (loose := [each for each in vars(images).values() if not PINNED.fullmatch(each)]):
        raise BadInput(
            f"not pinned by a digest: {', '.join(loose)}. A tag can change, and then nodes run different images",
            "Name each image as REGISTRY/NAME@sha256:..., as `docker push` prints it.",
        )
    if overlay == "kind" and prefix:
        raise BadInput("the namespaces of a kind cluster have no prefix", "Leave out --prefix.")
    if overlay == "kind" and storage_class:
        raise BadInput("a kind cluster has volumes of its own class", "Leave out --storage-class.")
    if not re.fullmatch(r"[a-z0-9.-]*", storage_class):
        raise BadInput(f"{storage_class!r} cannot name a storage class", "`kubectl get storageclass` lists the names.")
    output.clear(target)
    (target / output.MARK).write_text(prefix)  # cluster/roll.sh reads it, and the file `clusters`
    for region in topology.regions:
        directory = target / (prefix + region.name)
        relative = os.path.relpath(manifests.resolve(), directory.resolve())
        files = region_files(topology, region, overlay, images, relative, prefix, gateways, storage_class=storage_class)
        for path, text in files.items():
            file = directory / path
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
    if overlay == "clusters":
        (target / "clusters").touch()
    resources = [prefix + name for name in topology.names]
    if overlay == "kind":
        resources.append("volumes.json")
        (target / "volumes.json").write_text(_list(volumes(topology)))
    (target / "kustomization.yaml").write_text(json.dumps({"resources": resources}))


def cut(topology: Topology, regions: int | None, replicas: int | None) -> Topology:
    """The first ``regions`` regions of a topology, with ``replicas`` replicas each. Raises `BadInput`."""
    count = len(topology.regions) if regions is None else regions
    if count > len(topology.regions):
        raise BadInput(
            f"the topology lists {len(topology.regions)} regions, not {count}",
            "List more in a file like pghc/topology.toml, with their delays, and give it as --topology.",
        )
    kept = tuple(
        region if replicas is None else replace(region, replicas=replicas) for region in topology.regions[:count]
    )
    names = {region.name for region in kept}
    delays = {pair: delay for pair, delay in topology.delays_ms.items() if set(pair) <= names}
    return parse(Topology(kept, delays).to_dict(), "the topology asked for")
