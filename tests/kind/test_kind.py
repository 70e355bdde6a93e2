"""What the lab claims of a cluster, on Kubernetes: as of the embedded one, and what Kubernetes adds."""

import base64
import contextlib
import json
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from uuid import uuid4

import httpx
import pytest

from pghc.app.audit import audit_regions
from pghc.app.postgres.reader import Reader
from pghc.app.writers.choosing import open_writer
from pghc.cluster.connections import connected, value
from pghc.cluster.faults.injection import Faults
from pghc.cluster.interface import Status
from pghc.cluster.kubernetes.access import SELECTOR
from pghc.cluster.kubernetes.kind import Kind
from pghc.cluster.kubernetes.manifests.objects import REGION_LABEL, Images, write
from pghc.core.chain import Row
from pghc.errors import ClusterError, PghcError
from pghc.lab.runs.chains import begin_chain
from pghc.lab.runs.latency import round_trips
from pghc.lab.runs.runner import run
from pghc.topology import View
from tests.helpers.appending import Appending, check_nothing_lost
from tests.helpers.clusters import now
from tests.helpers.waiting import RECOVERY, until

ROOT = Path(__file__).parents[2]
GIVEN = (200, 201)


def views(kind: Kind) -> dict[str, View]:
    return {name: kind.view(name) for name in kind.topology.names}


def kubectl(kind: Kind, *arguments: str) -> str:
    return kind.kubectl(*arguments, seconds=120)


def append(view: View, request: str | None = None, *, writer: str = "causal") -> Row:
    """One append, with as many tries as a client with patience makes; the request id makes it one."""
    request, deadline = request or str(uuid4()), time.monotonic() + RECOVERY
    while True:
        try:
            with open_writer(writer, view) as chosen:
                return chosen.append(request, 10)
        except PghcError:
            if time.monotonic() > deadline:
                raise
            time.sleep(1)


def healthy(kind: Kind) -> None:
    """Wait until every server answers and every reader of a primary's log is connected, with nobody's help."""
    deadline = time.monotonic() + RECOVERY
    query = "select count(*) from pg_stat_replication where state = 'streaming'"
    while missing := [node.name for node in kind.status().nodes if not node.accessible]:
        assert time.monotonic() < deadline, f"still away: {missing}"
        time.sleep(2)
    for region, view in views(kind).items():
        primary = kind.topology.region(region)
        readers = primary.replicas + len(kind.topology.names) - 1
        with Reader(view, primary.primary, admin=True, timeout=60) as admin:
            while (streams := admin.rows(query)[0][0]) < readers:
                assert time.monotonic() < deadline, f"{streams} of {readers} readers follow {primary.primary}"
                time.sleep(1)


def says(kind: Kind, condition: Callable[[Status], bool]) -> Status:
    """What `pghc status` says once it says so. It answers within 5 s; what it was not told by then it tells later."""
    found: list[Status] = []

    def look() -> bool:
        found.append(kind.status())
        return condition(found[-1])

    until("status does not say so", look)
    return found[-1]


def test_regions_are_as_far_apart_as_the_topology_says_and_a_link_is_slowed_and_healed(kind: Kind) -> None:
    one, other = kind.topology.names[:2]
    nominal = kind.topology.round_trip_ms(one, other)
    before = round_trips(views(kind))
    for source, target in kind.topology.pairs:
        assert before[source, target] >= 0.98 * kind.topology.round_trip_ms(source, target), (source, target)
    with Faults(kind).slow(one, other, kind.topology.delay_ms(one, other) + 200):
        slowed = round_trips(views(kind))
        assert slowed[one, other] >= nominal + 190
        assert slowed[other, one] >= nominal + 190
    assert all(link.delay_ms == link.nominal_ms and link.state == "open" for link in kind.links())


@pytest.mark.exhaustive("a rare fault")
def test_an_api_pod_that_ends_answers_or_refuses_every_request(kind: Kind) -> None:
    region = kind.topology.names[0]
    view = kind.view(region)
    secret = json.loads(kubectl(kind, "get", "secret", "pghc", "-n", region, "-o", "json"))["data"]
    token = {"Authorization": f"Bearer {base64.b64decode(secret['api-token']).decode()}"}
    url = f"http://{view.addresses[kind.topology.region(region).api]}/chain"
    api = ("-n", region, "-l", "app.kubernetes.io/component=api")
    took: list[tuple[float, float, int]] = []
    over = threading.Event()

    assert httpx.post(url, timeout=60).status_code == 401

    def ask() -> None:
        while not over.is_set():
            begin, status = time.monotonic(), 0
            with contextlib.suppress(httpx.TransportError):  # refused: the client knows that much
                status = httpx.post(url, headers=token, timeout=90).status_code
            took.append((begin, time.monotonic() - begin, status))
            time.sleep(0.05)

    def pods() -> dict[str, bool]:
        """Those of this API node, and whether each is ready."""
        found = json.loads(kubectl(kind, "get", "pods", *api, "-o", "json"))["items"]
        return {pod["metadata"]["name"]: ("Ready", "True") in conditions(pod) for pod in found}

    def conditions(pod: dict[str, Any]) -> set[tuple[str, str]]:
        return {(each["type"], each["status"]) for each in pod["status"].get("conditions", [])}

    with ThreadPoolExecutor(4) as pool:
        asking = [pool.submit(ask) for _ in range(4)]
        try:
            time.sleep(4)
            before, deleted = pods(), time.monotonic()
            kubectl(kind, "delete", "pod", *api, "--wait=false")
            until("another pod is ready", lambda: any(ready for name, ready in pods().items() if name not in before))
            ready = time.monotonic()
            until("it takes appends", lambda: any(begin > ready and status in GIVEN for begin, _, status in took))
            takes = time.monotonic()
            until("it is asked more", lambda: sum(begin > takes for begin, _, _ in took) > 20)
        finally:
            over.set()
        for each in asking:
            each.result()
    said = "\n".join(
        [
            str(sorted(took, key=lambda each: each[1])[-8:]),
            kubectl(kind, "get", "pods,endpointslices", "-o", "wide", *api),
            # The old pod may vanish between the two requests that kubectl makes for a label
            *(kubectl(kind, "logs", "-n", region, name, "--tail=40") for name in pods() if name not in before),
        ]
    )
    assert max(seconds for _, seconds, _ in took) < 30, said
    # One that is asked to end goes on for the 15 s in which it is taken from the Service; then its successor is ready,
    # on a machine that is not busy, and takes appends once it has a session.
    ending = [status for begin, _, status in took if begin < deleted + 10]
    afterwards = [status for begin, _, status in took if begin > takes]
    for answers in (ending, afterwards):
        assert sum(status in GIVEN for status in answers) >= 0.9 * len(answers), (answers, said)


def test_the_pods_of_a_primary_and_of_the_leader_are_replaced_under_load_and_nothing_is_lost(kind: Kind) -> None:
    regions = kind.topology.names
    status = says(kind, lambda said: any(node.detail == "leader" for node in said.nodes))
    leader = next(node.name for node in status.nodes if node.detail == "leader")
    begin_chain(list(views(kind).values()))
    with Appending(kind, "causal") as clients:
        clients.next_in(regions[0])
        for node in (kind.view(regions[0]).primary(), leader):
            kind.delete_pod(node)
            for region in regions:
                clients.next_in(region)
    check_nothing_lost(kind, [row for _, _, row in clients.acknowledged])


@pytest.mark.exhaustive("a rare fault")
def test_the_first_connection_to_a_ready_pod_works_although_kube_proxy_is_late(kind: Kind) -> None:
    region = kind.topology.regions[-1]
    in_control_plane = ("exec", f"{kind.cluster}-control-plane", "bash", "-c")
    found = engine(*in_control_plane, "grep -lx kube-proxy /proc/[0-9]*/comm 2>/dev/null || true")
    kube_proxy = Path(found.strip()).parent.name
    resume = threading.Timer(3, engine, (*in_control_plane, f"kill -CONT {kube_proxy}"))
    engine(*in_control_plane, f"kill -STOP {kube_proxy}")
    try:
        before = kind.view(region.name)
        kind.delete_pod(region.primary)
        for condition in ("create", "condition=Ready"):
            kubectl(kind, "wait", f"--for={condition}", "pod/primary-0", "-n", region.name, "--timeout=110s")
        with pytest.raises(ClusterError), connected(before, region.primary):
            pass
    finally:
        resume.start()
    for viewer in reversed(kind.topology.names):
        with connected(kind.view(viewer), region.primary) as connection:
            assert value(connection, "select 1") == 1
    resume.join()


@pytest.mark.exhaustive("a rare condition of the servers")
def test_a_drained_region_loses_nothing_and_a_budget_keeps_the_quorum_of_the_others(kind: Kind) -> None:
    first, *_, last = kind.topology.names
    done = run(kind, "causal", seconds=8, timeout=5, patience=3, during=lambda _: kind.drain(last))
    assert str(done.verdict).startswith(f"Unknown: {last} did not answer at the end of the run")

    zookeeper = "app.kubernetes.io/component=zookeeper"
    kubectl(kind, "create", "pdb", "quorum", "-n", first, "--selector", zookeeper, "--min-available", "1")
    options = ["--pod-selector", zookeeper, "--delete-emptydir-data", "--timeout", "3s"]
    try:
        with pytest.raises(ClusterError, match="would violate the pod's disruption budget"):
            kubectl(kind, "drain", "-l", f"{REGION_LABEL}={first}", *options)
    finally:
        kubectl(kind, "delete", "pdb", "quorum", "-n", first)
    rows = [event.value for event in done.events() if event.type == "ok" and event.op == "append"]
    rows.append(append(kind.view(first)))

    kind.up(print)
    check_nothing_lost(kind, rows)


def test_a_killed_server_stays_down_until_it_is_started(kind: Kind) -> None:
    node = kind.topology.regions[0].primary
    kind.kill(node)
    time.sleep(3)
    assert not now(kind, node).accessible
    kind.start(node)
    until("it answers", lambda: now(kind, node).accessible)


def test_a_paused_server_goes_on_where_it_was(kind: Kind) -> None:
    node = kind.topology.regions[0].primary
    pod = kubectl(kind, "get", "pod", "primary-0", "-n", kind.topology.names[0], "-o", "jsonpath={.metadata.uid}")
    with Faults(kind).pause(node):
        until("it is said to be paused", lambda: now(kind, node).state == "paused")
    again = kubectl(kind, "get", "pod", "primary-0", "-n", kind.topology.names[0], "-o", "jsonpath={.metadata.uid}")
    until("it answers", lambda: now(kind, node).accessible)
    assert pod == again


@pytest.mark.exhaustive("a rare fault")
def test_a_deleted_region_and_a_deleted_claim_get_their_volumes_back_with_the_data(kind: Kind) -> None:
    region, other, *_ = kind.topology.names
    before = append(kind.view(region))
    kubectl(kind, "delete", "namespace", region, "--wait=false")
    kubectl(kind, "delete", "pod", "-n", region, "-l", "app.kubernetes.io/component=api", "--now")  # without its hook
    kubectl(kind, "delete", "pvc", "data-primary-0", "-n", other, "--wait=false")
    kubectl(kind, "delete", "pod", "primary-0", "-n", other)
    status = says(kind, lambda said: any(node.detail.endswith(" deleted") for node in said.nodes))
    assert status.remedy.startswith("`pghc up --backend kind`")
    lines: list[str] = []  # the namespace may not be gone yet
    kind.up(lines.append)
    for volume in (f"{region}-primary-0", f"{other}-primary-0"):
        assert any(f"volume {volume} was deleted: giving the volume to the new claim" in line for line in lines), lines
    assert append(kind.view(other)).zk_id > before.zk_id
    for name in (region, other):
        with Reader(kind.view(name), kind.topology.region(name).primary) as reader:
            assert reader.rows("select hash from chain where zk_id = %s", before.zk_id) == [(before.hash,)]


@pytest.mark.exhaustive("a rare fault")
def test_status_names_a_gateway_that_was_scaled_away_and_up_repairs_it_and_a_paused_machine(kind: Kind) -> None:
    first, *_, last = kind.topology.names
    kubectl(kind, "scale", "deployment", "gateway", "-n", last, "--replicas", "0")
    status = says(kind, lambda said: said.silent_gateways == {f"{last}-gateway": "its Deployment is scaled to 0"})
    assert not status.healthy
    assert status.remedy.startswith("`pghc up --backend kind`")
    engine("pause", kind.access.machine(first))
    kind.up(print)
    says(kind, lambda said: said.healthy)


@pytest.mark.exhaustive("a rare condition of the servers")
def test_after_a_power_cut_up_brings_every_machine_back_and_no_number_is_given_twice(kind: Kind) -> None:
    region = kind.topology.names[-1]
    before = append(kind.view(region))
    kind.stop_node(region)
    status = says(kind, lambda said: {node.region for node in said.nodes if node.state == "unreachable"} == {region})
    assert "pghc up --backend kind" in status.remedy
    engine("kill", f"{kind.cluster}-control-plane")  # through which all others are reached
    status = says(Kind(kind.cluster), lambda said: {node.state for node in said.nodes} == {"unreachable"})
    assert status.running
    for other in kind.topology.names[:-1]:
        kind.stop_node(other)
    kind.up(print)
    healthy(kind)
    after = append(kind.view(region))
    assert after.zk_id == before.zk_id + 1
    whole, _ = audit_regions(views(kind), None)
    assert whole.word == "valid", str(whole)


def engine(*arguments: str) -> str:
    return subprocess.run(["docker", *arguments], check=True, capture_output=True, text=True, timeout=60).stdout


def test_a_servers_memory_is_reported_and_follows_its_pods_limit(kind: Kind) -> None:
    until("status has each server's memory", lambda: all(node.memory for node in kind.status().nodes))
    region = kind.topology.regions[0]
    path = "jsonpath={.spec.containers[0].resources.limits.memory}"
    limit = kubectl(kind, "get", "pod", "primary-0", "-n", region.name, "-o", path)
    with Reader(kind.view(region.name), region.primary) as reader:
        assert reader.rows("show shared_buffers")[0][0] == f"{int(limit.removesuffix('Mi')) // 4}MB"


def objects(kind: Kind) -> dict[str, tuple[str, int]]:
    """Every object of the lab: its uid and the number of its last change of specification."""
    kinds = "statefulsets,deployments,jobs,services,configmaps,secrets,persistentvolumeclaims,pods"
    found: dict[str, Any] = json.loads(kubectl(kind, "get", kinds, "-A", "-l", SELECTOR, "-o", "json"))
    return {
        f"{each['kind']}/{each['metadata']['namespace']}/{each['metadata']['name']}": (
            each["metadata"]["uid"],
            each["metadata"].get("generation", 0),
        )
        for each in found["items"]
    }


def test_up_a_second_time_changes_nothing(kind: Kind) -> None:
    before = objects(kind)
    lines: list[str] = []
    kind.up(lines.append)
    assert objects(kind) == before
    assert any("nothing had to be changed" in line for line in lines)
    assert not any("looking for changes" in line for line in lines)


def test_every_pod_runs_on_its_regions_node_as_an_ordinary_user_on_a_read_only_root(kind: Kind) -> None:
    nodes = json.loads(kubectl(kind, "get", "nodes", "-o", "json"))["items"]
    region_of = {
        each["metadata"]["name"]: each["metadata"]["labels"].get("topology.kubernetes.io/region") for each in nodes
    }
    pods = json.loads(kubectl(kind, "get", "pods", "-A", "-l", SELECTOR, "-o", "json"))["items"]
    assert pods
    for each in pods:
        assert region_of[each["spec"]["nodeName"]] == each["metadata"]["namespace"]
        assert each["spec"]["securityContext"]["runAsNonRoot"] is True
        for container in each["spec"]["containers"]:
            assert container["securityContext"]["readOnlyRootFilesystem"] is True
            assert container["securityContext"]["capabilities"]["drop"] == ["ALL"]
            assert container["resources"]["requests"]


def test_the_lab_on_kind_has_no_network_policy(kind: Kind) -> None:
    assert kubectl(kind, "get", "networkpolicies", "-A", "-l", SELECTOR, "-o", "name") == ""


def test_nothing_listens_for_other_machines(kind: Kind) -> None:
    command = ["docker", "port", f"{kind.cluster}-control-plane"]
    mapped = subprocess.run(command, check=True, capture_output=True, text=True, timeout=30).stdout
    assert mapped
    assert all("-> 127.0.0.1:" in line for line in mapped.splitlines())


def test_no_password_is_in_a_log_or_on_a_command_line(kind: Kind) -> None:
    secret = kind.view(kind.topology.names[0]).credentials
    words = [secret.password, secret.admin_password, secret.zookeeper_password]
    for name in kind.topology.names:
        logs = kubectl(kind, "logs", "-n", name, "-l", SELECTOR, "--tail", "-1")
        assert logs
        assert not any(word in logs for word in words)
    commands = subprocess.run(["ps", "-eo", "args"], check=True, capture_output=True, text=True, timeout=30).stdout
    assert not any(word in commands for word in words)


def test_the_overlay_for_a_real_cluster_is_accepted_by_kubernetes(kind: Kind, tmp_path: Path) -> None:
    images = Images(*(f"registry.example/{name}@sha256:{'0' * 64}" for name in ("postgres", "zookeeper", "pghc")))
    write(kind.topology, "cloud", images, ROOT / "cluster/manifests", tmp_path, "lab-", storage_class="gp3")
    names = [f"lab-{name}" for name in kind.topology.names]
    try:
        for name in names:
            kubectl(kind, "apply", "-f", str(tmp_path / name / "namespace.json"))
        accepted = kubectl(kind, "apply", "--dry-run=server", "-k", str(tmp_path))
    finally:
        kubectl(kind, "delete", "namespace", *names, "--wait=false")
    assert accepted.count("statefulset.apps/") == 3 * len(names)
    assert accepted.count("poddisruptionbudget.policy/") == 4 * len(names)
    assert accepted.count("networkpolicy.networking.k8s.io/") == 2 * len(names)
    assert "deployment.apps/gateway" not in accepted
    assert kubectl(kind, "kustomize", str(tmp_path)).count("storageClassName: gp3") == 3 * len(names)
    assert all("server dry run" in line for line in accepted.splitlines())
