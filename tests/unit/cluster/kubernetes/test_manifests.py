"""What is rendered for Kubernetes, for every size of topology."""

import base64
import json
import os
import shutil
import ssl
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from pghc.app.api.service import CLOSING
from pghc.cluster.kubernetes.manifests.__main__ import main
from pghc.cluster.kubernetes.manifests.gateways import gateway_ports, haproxy_cfg, writable, writable_gateway_port
from pghc.cluster.kubernetes.manifests.objects import (
    Images,
    control_node_port,
    cut,
    kind_config,
    node_port,
    services,
    settings,
    volumes,
    write,
)
from pghc.cluster.kubernetes.manifests.once import (
    missing_certificates,
    missing_secrets,
    missing_states,
    new_certificate,
    new_passwords,
)
from pghc.cluster.kubernetes.pods import credentials
from pghc.cluster.topology_files import load
from pghc.errors import BadInput
from pghc.topology import Region, Topology
from tests.helpers import ROOT

MANIFESTS = ROOT / "cluster/manifests"
IMAGES = Images("pghc/postgres:1", "pghc/zookeeper:1", "pghc/pghc:1")


@st.composite
def topologies(draw: st.DrawFn) -> Topology:
    names = [f"region-{letter}" for letter in "abcde"[: draw(st.integers(2, 5))]]
    regions = tuple(Region(name, name, 0, 0, draw(st.integers(0, 5))) for name in names)
    return Topology(regions, {(a, b): 10 for a in names for b in names if a != b})


@given(topologies())
def test_no_two_services_have_the_same_node_port_and_all_are_in_kubernetes_range(topology: Topology) -> None:
    ports = [
        port["nodePort"]
        for region in topology.names
        for service in services(topology, region, "kind")
        for port in service["spec"]["ports"]
        if service["spec"].get("type") == "NodePort"
    ]
    assert len(ports) == len(topology.names) * (len(topology.names) * 5 + 1 + sum(r.replicas for r in topology.regions))
    assert len(ports) == len(set(ports))
    assert all(30_000 <= port <= 32_767 for port in ports)


@given(topologies())
def test_every_port_that_a_client_dials_is_mapped_to_loopback_and_no_other(topology: Topology) -> None:
    control_plane, *workers = kind_config(topology, "c", iter(range(12_000, 32_000)))["nodes"]
    mapped = {each["containerPort"] for each in control_plane["extraPortMappings"]}
    dialled = {node_port(topology, region, node) for region in topology.names for node in topology.nodes}
    assert mapped == dialled | {control_node_port(topology, region) for region in topology.names}
    assert {each["listenAddress"] for each in control_plane["extraPortMappings"]} == {"127.0.0.1"}
    assert not any("extraPortMappings" in worker for worker in workers)


@given(topologies())
def test_a_region_has_every_server_of_the_world_under_its_name_and_strangers_behind_the_gateway(
    topology: Topology,
) -> None:
    for region in topology.names:
        found = {each["metadata"]["name"]: each["spec"] for each in services(topology, region, "kind")}
        others = {writable(other) for other in topology.names if other != region}
        assert set(found) == {node.name for node in topology.nodes} | others | {"gateway"}
        behind = {node.name for node in topology.nodes if node.region != region}
        for name in behind | others:
            assert found[name]["selector"] == {"app.kubernetes.io/component": "gateway"}


@given(topologies())
def test_a_gateway_listens_once_for_each_port_of_another_regions_server(topology: Topology) -> None:
    listens = [port for _, _, _, port in gateway_ports(topology)]
    listens += [writable_gateway_port(topology, region) for region in topology.names]
    assert len(listens) == len(set(listens))


@given(topologies())
def test_all_servers_of_the_ensemble_have_the_same_configuration(topology: Topology) -> None:
    found = {settings(topology, region)["zookeeper"]["zoo.cfg"] for region in topology.names}
    assert len(found) == 1
    assert "server.1=" in found.pop()


@given(topologies())
def test_every_server_with_data_has_a_volume_of_its_own(topology: Topology) -> None:
    claims = [each["spec"]["claimRef"] for each in volumes(topology) if each["kind"] == "PersistentVolume"]
    keys = {(claim["namespace"], claim["name"]) for claim in claims}
    assert len(keys) == len(claims) == sum(node.role != "api" for node in topology.nodes)


def test_no_password_is_in_what_is_written_to_disk(tmp_path: Path) -> None:
    write(load(), "kind", IMAGES, MANIFESTS, tmp_path)
    written = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert written
    assert not any("Secret" in path.read_text() for path in written)


@pytest.mark.parametrize("name", ["notes.txt", "kustomization.yaml"])
def test_a_directory_with_files_of_the_user_is_refused_and_kept(tmp_path: Path, name: str) -> None:
    (tmp_path / name).write_text("mine")
    for target in (tmp_path, tmp_path / name):
        with pytest.raises(BadInput, match="Nothing was written"):
            write(load(), "kind", IMAGES, MANIFESTS, target)
    assert [file.read_text() for file in tmp_path.iterdir()] == ["mine"]


def test_writing_again_deletes_all_that_was_rendered_and_nothing_else(tmp_path: Path) -> None:
    used, new = tmp_path / "used", tmp_path / "new"
    write(load(), "clusters", PINNED, MANIFESTS, used, "lab-")
    mine = {Path("notes.txt"), Path("overlay/kustomization.yaml")}
    (used / "overlay").mkdir()
    for name in mine:
        (used / name).touch()
    for target in (used, new):
        write(cut(load(), 2, 0), "kind", IMAGES, MANIFESTS, target)
    left, rendered = ({path.relative_to(target) for path in target.rglob("*")} for target in (used, new))
    assert left == rendered | mine | {Path("overlay")}


def test_passwords_are_new_each_time() -> None:
    assert not set(new_passwords().values()) & set(new_passwords().values())


def test_in_the_cloud_a_server_of_another_region_is_dialled_there() -> None:
    found = {each["metadata"]["name"]: each["spec"] for each in services(load(), "us-east", "cloud")}
    assert found["eu-west-primary"]["externalName"] == "eu-west-primary.eu-west.svc.cluster.local"
    assert found["eu-west-rw"]["externalName"] == "eu-west-rw.eu-west.svc.cluster.local"
    assert "gateway" not in found
    assert "nodePort" not in json.dumps(found)


def test_a_smaller_world_is_the_first_regions_of_the_topology() -> None:
    small = cut(load(), 2, 1)
    assert small.names == load().names[:2]
    assert [region.replicas for region in small.regions] == [1, 1]


@pytest.mark.parametrize(("regions", "replicas"), [(1, None), (6, None), (None, 6), (None, -1)])
def test_a_world_of_an_impossible_size_is_refused(regions: int | None, replicas: int | None) -> None:
    with pytest.raises(BadInput):
        cut(load(), regions, replicas)


# What is applied again


def as_kubernetes_returns_it(secret: dict[str, Any]) -> dict[str, Any]:
    data = {key: base64.b64encode(value.encode()).decode() for key, value in secret["stringData"].items()}
    return {"kind": "Secret", "metadata": secret["metadata"], "data": data}


@given(topologies(), st.data())
def test_passwords_are_made_once_however_many_regions_have_theirs_already(
    topology: Topology, data: st.DataObject
) -> None:
    first = missing_secrets(topology, [])
    assert [each["metadata"]["namespace"] for each in first] == list(topology.names)
    assert len({json.dumps(each["stringData"]) for each in first}) == 1
    kept = data.draw(st.lists(st.sampled_from(first), min_size=1, unique_by=lambda each: each["metadata"]["namespace"]))
    again = missing_secrets(topology, [as_kubernetes_returns_it(each) for each in kept])
    assert sorted(map(json.dumps, [*kept, *again])) == sorted(map(json.dumps, first))


def test_kubernetes_is_told_to_refuse_other_passwords_for_servers_that_have_theirs() -> None:
    assert all(each["immutable"] is True for each in missing_secrets(load(), []))


def test_regions_with_different_passwords_are_refused() -> None:
    east, west = (as_kubernetes_returns_it(missing_secrets(load(), [])[place]) for place in (0, 1))
    with pytest.raises(BadInput, match="differ"):
        missing_secrets(load(), [east, west])


# Who is the primary


def test_who_is_the_primary_is_made_once_and_is_in_nothing_that_is_applied_again(tmp_path: Path) -> None:
    write(load(), "kind", IMAGES, MANIFESTS, tmp_path)
    made = missing_states(load(), [], new=True)
    assert len(made) == 2 * len(load().names)
    services_of = {
        path.parent.name: {each["metadata"]["name"] for each in json.loads(path.read_text())["items"]}
        for path in tmp_path.rglob("services.json")
    }
    for each in made:
        region, name = each["metadata"]["namespace"], each["metadata"]["name"]
        assert name not in services_of[region]
        assert f'"name": "{name}"' not in (tmp_path / region / "kustomization.yaml").read_text()
    assert missing_states(load(), made, new=True) == []


@given(topologies(), st.booleans(), st.data())
def test_a_region_is_new_only_if_all_that_are_known_are(topology: Topology, begun: bool, data: st.DataObject) -> None:
    first = missing_states(topology, [], new=True)
    assert all(each["data"].get("new") == "yes" for each in first if each["kind"] == "ConfigMap")
    kept = data.draw(st.lists(st.sampled_from(first), min_size=1, unique_by=json.dumps))
    if not begun:  # the cluster has been made
        kept = [each | {"data": {"primary": each["data"]["primary"]}} if "data" in each else each for each in kept]
    known = any("data" in each for each in kept)
    for each in missing_states(topology, kept, new=not known and begun):
        assert each["kind"] == "Service" or ("new" in each["data"]) == begun


def kustomization(directory: Path, images: Images, overlay: Any = "kind") -> dict[str, Any]:
    write(load(), overlay, images, MANIFESTS, directory)
    found: dict[str, Any] = json.loads((directory / "us-east/kustomization.yaml").read_text())
    return found


def test_with_another_image_the_setup_job_is_another_one_for_a_job_cannot_be_changed(tmp_path: Path) -> None:
    def job(images: Images) -> str:
        [patch] = [p for p in kustomization(tmp_path, images)["patches"] if p["target"]["kind"] == "Job"]
        return str(json.loads(patch["patch"])[0]["value"])

    assert job(IMAGES) == job(Images("other:2", "other:2", IMAGES.pghc))
    assert job(IMAGES) != job(Images(IMAGES.postgres, IMAGES.zookeeper, "pghc/pghc:2"))


def test_a_real_cluster_pulls_images_by_digest_and_never_by_tag(tmp_path: Path) -> None:
    pinned = [f"registry.example:5000/{name}@sha256:{'a' * 64}" for name in ("postgres", "zookeeper", "pghc")]
    [postgres, *_] = kustomization(tmp_path, Images(*pinned), "cloud")["images"]
    assert postgres["newName"] == "registry.example:5000/postgres"
    assert postgres["digest"] == f"sha256:{'a' * 64}"
    with pytest.raises(BadInput, match="not pinned by a digest: pghc/pghc:1"):
        write(load(), "cloud", Images(*pinned[:2], IMAGES.pghc), MANIFESTS, tmp_path)


def test_a_prefix_keeps_the_namespaces_of_a_shared_cluster_apart(tmp_path: Path) -> None:
    pinned = Images(*(f"registry.example/{name}@sha256:{'a' * 64}" for name in ("postgres", "zookeeper", "pghc")))
    write(load(), "cloud", pinned, MANIFESTS, tmp_path, "lab-")
    assert {path.name for path in tmp_path.iterdir() if path.is_dir()} == {f"lab-{name}" for name in load().names}
    found = json.loads((tmp_path / "lab-us-east/services.json").read_text())["items"]
    elsewhere = {each["spec"].get("externalName", ".lab-") for each in found}
    assert len(elsewhere) > 1
    assert all(".lab-" in name for name in elsewhere)


# A cluster for each region

PINNED = Images(*(f"registry.example/{name}@sha256:{'a' * 64}" for name in ("postgres", "zookeeper", "pghc")))


def test_a_chosen_storage_class_is_patched_into_each_stateful_set_of_a_real_cluster(tmp_path, monkeypatch):
    (world := tmp_path / "world.json").write_text(
        json.dumps(load(str(MANIFESTS.parents[1] / "pghc/topology.toml")).to_dict())
    )
    words = ["write", world, tmp_path / "out", "--manifests", MANIFESTS, "--images", *vars(PINNED).values()]
    monkeypatch.setattr("sys.argv", ["manifests", *map(str, words), "--storage-class", "gp3"])
    with pytest.raises(SystemExit, match="Leave out --storage-class"):
        main()
    assert not (tmp_path / "out").exists()
    sys.argv += ["--overlay", "clusters"]
    main()
    patches = json.loads((tmp_path / "out/eu-west/kustomization.yaml").read_text())["patches"]
    [[change]] = [json.loads(each["patch"]) for each in patches if each["target"] == {"kind": "StatefulSet"}]
    assert (change["path"], change["value"]) == ("/spec/volumeClaimTemplates/0/spec/storageClassName", "gp3")
    assert change["op"] == "add"  # this overlay has no class to replace


@pytest.mark.parametrize("overlay", ["kind", "cloud", "clusters"])
def test_without_a_chosen_storage_class_that_of_the_overlay_or_the_cluster_stays(overlay, tmp_path):
    """To Kubernetes, an empty name means no class at all, so no volume would be made for the claim."""
    write(load(), overlay, PINNED, MANIFESTS, tmp_path)
    assert "storageClassName" not in (tmp_path / "eu-west/kustomization.yaml").read_text()


def test_a_storage_class_that_kubernetes_would_refuse_is_refused_before_anything_is_written(tmp_path):
    with pytest.raises(BadInput, match="'GP 3' cannot name"):
        write(load(), "clusters", PINNED, MANIFESTS, tmp_path / "out", storage_class="GP 3")
    assert not (tmp_path / "out").exists()


@pytest.mark.parametrize(("count", "is_named"), [(0, False), (2, True), (3, False)])
def test_a_region_that_alone_lacks_a_gateways_address_is_named(tmp_path, monkeypatch, capsys, count, is_named):
    (world := tmp_path / "world.json").write_text(json.dumps(load().to_dict()))
    words = ["write", world, tmp_path / "out", "--manifests", MANIFESTS, "--images", *vars(PINNED).values()]
    gateways = [f"--gateway={region}=203.0.113.7:8443" for region in ["us-east", "eu-west", "ap-south"][:count]]
    monkeypatch.setattr("sys.argv", ["manifests", *map(str, words), "--overlay=clusters", *gateways])
    main()
    assert ("ap-south" in capsys.readouterr().out) == is_named


def test_only_dns_may_leave_a_region_s_pods_and_its_resolver_need_not_be_a_pod():
    policy = yaml.safe_load((MANIFESTS / "overlays/policies/network.yaml").read_text())
    assert "Egress" in policy["spec"]["policyTypes"]  # or else its rules are ignored
    [to_anywhere] = [rule for rule in policy["spec"]["egress"] if "to" not in rule]
    assert {(each["protocol"], each["port"]) for each in to_anywhere["ports"]} == {("UDP", 53), ("TCP", 53)}


def test_what_leaves_a_region_s_cluster_is_encrypted_and_goes_to_the_gateway_that_was_named(tmp_path: Path) -> None:
    write(load(), "clusters", PINNED, MANIFESTS, tmp_path, gateways={"eu-west": "203.0.113.7:443"})
    text = (tmp_path / "us-east/gateway/haproxy.cfg").read_text()
    servers = [line.split() for line in text.splitlines() if line.strip().startswith("server it")]
    own = [words[2] for words in servers if "ssl" not in words]
    assert own
    assert all(".us-east.svc.cluster.local:" in address for address in own)
    assert {words[2] for words in servers if "ssl" in words} == {
        "203.0.113.7:443",
        "gateway.ap-south.svc.cluster.local:8443",  # without an address: one cluster, with a namespace per region
    }
    assert all("verify required" in " ".join(words) for words in servers if "ssl" in words)
    objects = json.loads((tmp_path / "us-east/services.json").read_text())["items"]
    assert not any(each["spec"].get("type") in ("NodePort", "ExternalName") for each in objects)


def test_all_regions_get_the_same_certificate_and_one_that_joins_later_gets_it_too() -> None:
    topology = load()
    first, *others = missing_certificates(topology, [])
    assert all(each["stringData"] == first["stringData"] for each in others)
    assert "PRIVATE KEY" in first["stringData"]["tls.key"]
    assert "PRIVATE KEY" not in first["stringData"]["tls.crt"] + first["stringData"]["ca.crt"]
    data = {key: base64.b64encode(text.encode()).decode() for key, text in first["stringData"].items()}
    late = missing_certificates(topology, [first | {"data": data}])
    assert [each["stringData"] for each in late] == [first["stringData"]] * len(others)


def certificate(region: str, authority: str = "ours") -> dict[str, Any]:
    data = {"ca.crt": authority, "tls.crt": f"of {region}", "tls.key": f"of {region}"}
    return as_kubernetes_returns_it({"metadata": {"name": "gateway-tls", "namespace": region}, "stringData": data})


def test_regions_may_have_their_own_certificates_from_one_authority() -> None:
    first, *others = load().names
    own = [certificate(region) for region in others]
    assert missing_certificates(load(), [certificate(first), *own]) == []
    with pytest.raises(BadInput, match=r"differ in ca\.crt"):
        missing_certificates(load(), [certificate(first, "another"), *own])
    with pytest.raises(BadInput, match=r"has no ca\.crt"):
        missing_certificates(load(), [certificate(first, ""), *own])
    with pytest.raises(BadInput, match=f"no Secret gateway-tls in {first}"):
        missing_certificates(load(), own)


def test_with_the_openssl_of_macos_the_key_is_in_the_secret_and_in_no_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    libressl = tmp_path / "openssl"  # it takes - for the name of a file
    libressl.write_text(f'#!/usr/bin/env bash\nall=("$@")\nexec {shutil.which("openssl")} "${{all[@]/%-/./-}}"\n')
    libressl.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.chdir(tmp_path)
    made = new_certificate()
    assert list(tmp_path.iterdir()) == [libressl]
    (tmp_path / "both").write_text(made["tls.key"] + made["tls.crt"])
    ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(tmp_path / "both")


def test_gateways_keep_idle_connections_alive_for_load_balancers() -> None:
    lines = haproxy_cfg(load(), "us-east", "us-east", dict.fromkeys(load().names, "there:1")).splitlines()
    assert {"clitcpka-idle 30s", "srvtcpka-idle 30s"} <= {line.strip() for line in lines}


# What every pod is told


def workloads() -> dict[str, dict[str, Any]]:
    """Name to the pod's specification, of all that run pods."""
    files = [*MANIFESTS.glob("base/*.yaml"), *MANIFESTS.glob("overlays/kind/*.yaml")]
    objects = [each for file in files for each in yaml.safe_load_all(file.read_text())]
    runs = [each for each in objects if "template" in each.get("spec", {})]
    return {each["metadata"]["name"]: each["spec"]["template"]["spec"] for each in runs}


@pytest.mark.parametrize(
    ("name", "needs"),
    {
        "primary": {"admin-password", "password", "replicator-password"},
        "replica": {"password", "replicator-password"},
        "zookeeper": set(),
        "setup": {"admin-password", "password", "replicator-password"},
        "api": {"password", "zookeeper-password", "api-token"},
        "gateway": {"gateway-token"},
    }.items(),
)
def test_each_pod_mounts_its_own_secrets_and_no_other(name: str, needs: set[str]) -> None:
    mounted = [each["secret"] for each in workloads()[name]["volumes"] if "secret" in each]
    assert {item["key"] for secret in mounted for item in secret["items"]} == needs
    credentials(dict.fromkeys(needs, "x"))


def test_an_ending_api_pod_has_time_for_requests_that_still_arrive_and_then_for_those_in_flight() -> None:
    pod = workloads()["api"]
    waits = pod["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"]
    assert waits >= 10
    assert pod["terminationGracePeriodSeconds"] >= waits + CLOSING + 5
