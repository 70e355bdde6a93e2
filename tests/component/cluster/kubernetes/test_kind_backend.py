"""What the kind backend does when programs, machines and people do not do as they should. Programs are stand-ins."""

import asyncio
import base64
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from pghc import Lab
from pghc.cli import interrupts
from pghc.cli.cluster import attach, put_status, start_cluster
from pghc.cluster.backends import open_backend
from pghc.cluster.interface import Status
from pghc.cluster.kubernetes import clusters, new_pods, programs
from pghc.cluster.kubernetes import kind as backend
from pghc.cluster.kubernetes import status as looking
from pghc.cluster.kubernetes.access import Access
from pghc.cluster.kubernetes.kind import Kind, needs_up
from pghc.cluster.kubernetes.manifests.objects import REGION_LABEL, control_node_port, node_port
from pghc.cluster.kubernetes.manifests.once import new_passwords
from pghc.cluster.kubernetes.programs import ENGINE, MEANT, environment
from pghc.cluster.lost_data import FORMER, GONE
from pghc.cluster.probes import probe
from pghc.cluster.topology_files import load
from pghc.errors import ClusterError
from pghc.lab import lab
from pghc.topology import Address, Node, View
from tests.helpers import ROOT
from tests.helpers.scripted import has_bash_5
from tests.helpers.waiting import eventually

SURROUNDINGS = ROOT / "cluster/surroundings.sh"
NO_ENGINE = "the container engine did not answer in time"
NAMES = ("x-control-plane", "x-worker", "x-worker2", "x-worker3")


class Stage:
    """Stand-ins for docker and kubectl, and what they say of a cluster x of which all nodes are ready."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch, takes: float = 0) -> None:
        self.directory, self.takes = directory, takes
        monkeypatch.setenv("PATH", f"{directory}:{os.environ['PATH']}")
        monkeypatch.setenv("PGHC_CACHE", str(directory / "cache"))
        self.topology = load()
        self.machines(dict.fromkeys(NAMES, "running"))
        what = "$(printf %s \"$*\" | tr -c 'a-z\\n' ' ' | grep -oE 'pods|nodes|configmaps' | head -n 1)"
        self.kubectl(f'case "$*" in *--raw*) exit 1 ;; esac; cat FILES/{what}')
        nodes = [
            self._object("Node", name, labels={REGION_LABEL: region}) | self._ready()
            for name, region in zip(NAMES, (None, *self.topology.names), strict=True)
        ]
        runs = {"containerStatuses": [{"containerID": "1", "state": {"running": {}}}]}
        pods = [
            self._object("Pod", name, namespace=region) | {"spec": {"nodeName": "x"}, "status": runs}
            for region in self.topology.names
            for name in ("primary-0", "replica-1", "replica-2", "zookeeper-0", "api-7", "gateway-7")
        ]
        pods += [
            self._object(kind, name, namespace=region) | {"spec": spec}
            for region in self.topology.names
            for kind, name, spec in (
                ("StatefulSet", "primary", {"replicas": 1}),
                ("StatefulSet", "replica", {"replicas": 2, "ordinals": {"start": 1}}),
                ("StatefulSet", "zookeeper", {"replicas": 1}),
                ("Deployment", "api", {"replicas": 1}),
                ("Deployment", "gateway", {"replicas": 1}),
            )
        ]
        secret = {key: base64.b64encode(word.encode()).decode() for key, word in new_passwords().items()}
        facts = [
            self._object("ConfigMap", "topology") | {"data": {"topology.json": json.dumps(self.topology.to_dict())}},
            self._object("Secret", "pghc") | {"data": secret},
        ]
        for name, items in (("nodes", nodes), ("pods", pods), ("configmaps", facts)):
            (directory / name).write_text(json.dumps({"items": items}))

    @staticmethod
    def _object(kind: str, name: str, namespace: str = "", labels: dict[str, Any] | None = None) -> dict[str, Any]:
        about = {"name": name, "namespace": namespace, "uid": f"{namespace}/{name}", "labels": labels or {}}
        return {"kind": kind, "metadata": about}

    @staticmethod
    def _ready() -> dict[str, Any]:
        return {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}

    def _program(self, name: str, script: str) -> None:
        file = self.directory / name
        does = script.replace("FILES", str(self.directory))
        file.write_text(f"#!{shutil.which('bash')}\nsleep {self.takes}\n{does}\n")
        file.chmod(0o755)

    def machines(self, states: dict[str, str]) -> None:
        world = self.topology
        ports = [node_port(world, viewer, node) for viewer in world.names for node in world.nodes]
        ports += [control_node_port(world, region) for region in world.names]
        (self.directory / "machines").write_text("".join(f"{name} {state}\n" for name, state in states.items()))
        (self.directory / "ports").write_text("".join(f"{port}/tcp -> 127.0.0.1:1\n" for port in ports))
        volumes = "exec) cat FILES/volumes 2>/dev/null"
        self._program("docker", f'case "$1" in ps) cat FILES/machines ;; port) cat FILES/ports ;; {volumes} ;; esac')

    def volumes(self, *lines: str) -> None:
        """What is on those of each machine."""
        (self.directory / "volumes").write_text("".join(f"volume {line}\n" for line in lines))

    def delete(self, region: str, *names: str) -> None:
        """These pods, StatefulSets and Deployments; without names, all of the region."""
        found = json.loads((self.directory / "pods").read_text())["items"]
        there = [each for each in found if each["metadata"]["namespace"] == region]
        gone = [each for each in there if not names or each["metadata"]["name"] in names]
        (self.directory / "pods").write_text(json.dumps({"items": [each for each in found if each not in gone]}))

    def update(self, region: str, name: str, part: str, **values: Any) -> None:
        """The spec or status of a pod, StatefulSet or Deployment."""
        wanted = self._object("", name, namespace=region)["metadata"]
        self._change("pods", lambda each: each["metadata"] == wanted and each[part].update(values))

    def cordon(self, machine: str) -> None:
        spec = {"unschedulable": True}
        self._change("nodes", lambda node: node["metadata"]["name"] == machine and node.update(spec=spec))

    def _change(self, kind: str, change: Callable[[dict[str, Any]], Any]) -> None:
        found = json.loads((self.directory / kind).read_text())
        for each in found["items"]:
            change(each)
        (self.directory / kind).write_text(json.dumps(found))

    def primary(self, region: str, node: str) -> None:
        self.state(region, {"primary": node})

    def state(self, region: str, data: dict[str, str]) -> None:
        facts = json.loads((self.directory / "configmaps").read_text())
        state = self._object("ConfigMap", "state", namespace=region) | {"data": data}
        (self.directory / "configmaps").write_text(json.dumps({"items": [*facts["items"], state]}))

    def kubectl(self, script: str) -> None:
        self._program("kubectl", script)


@pytest.fixture
def stage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Stage:
    """Where time is of no concern: the stand-ins may be slow, as on a busy machine."""
    monkeypatch.setattr(looking, "GLANCE", 60.0)
    monkeypatch.setattr(looking, "LOOKING", 120.0)
    return Stage(tmp_path, monkeypatch)


@pytest.fixture
def hurried(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Stage:
    return Stage(tmp_path, monkeypatch)


def within_five_seconds(look: Callable[[], bool]) -> bool:
    """Whether one look of a few says so in time: what it takes is the same each time, what the machine adds is not."""
    for _ in range(15):
        begin = time.monotonic()
        if look() and time.monotonic() - begin < 5:
            return True
    return False


def test_a_region_whose_machine_has_died_is_unreachable_at_once_and_the_way_back_is_named(stage: Stage) -> None:
    stage.machines(dict.fromkeys(NAMES, "running") | {"x-worker2": "exited"})
    status = Kind("x").status()
    assert {node.region for node in status.nodes if node.state == "unreachable"} == {stage.topology.names[1]}
    assert {node.detail for node in status.nodes if node.state == "unreachable"} == {"its machine x-worker2 is exited"}
    assert status.remedy == "`pghc up --backend kind` starts again what is missing."


def test_without_its_control_plane_every_server_is_unreachable_but_the_cluster_is_not_said_to_be_stopped(
    stage: Stage,
) -> None:
    stage.machines(dict.fromkeys(NAMES, "running") | {"x-control-plane": "exited"})
    stage.kubectl("exec sleep 60")
    status = Kind("x").status()
    assert status.running
    assert {node.state for node in status.nodes} == {"unreachable"}
    assert "x-control-plane" in status.nodes[0].detail
    assert "clients reach all servers through the ports of the control plane" in status.remedy


def test_of_a_machine_that_is_lost_with_its_data_it_says_what_then_works(stage: Stage) -> None:
    stage.machines(dict.fromkeys(NAMES[:-1], "running"))
    assert "cluster/down.sh" in Kind("x").status().remedy
    stage.machines(dict.fromkeys(NAMES, "paused"))
    assert "docker unpause x-control-plane" in Kind("x").status().remedy


def test_a_small_cluster_that_cannot_be_asked_has_lost_no_machine(stage: Stage) -> None:
    stage.kubectl("exit 1")
    stage.machines(dict.fromkeys(NAMES[:-1], "running"))
    assert Kind("x").status().remedy.endswith(UP)
    stage.machines(dict.fromkeys(NAMES[1:], "running"))
    assert Kind("x").status().remedy.startswith("x-control-plane is lost")


def test_status_answers_in_five_seconds_when_kubernetes_does_not(hurried: Stage) -> None:
    hurried.kubectl("sleep 60; true")  # a kubectl that starts another program
    assert within_five_seconds(lambda: {node.state for node in Kind("x").status().nodes} == {"unreachable"})


def test_a_lesson_gets_the_status_from_a_kubectl_that_is_too_slow_for_the_command(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    Stage(tmp_path, monkeypatch, takes=0.3)
    monkeypatch.setattr(looking, "GLANCE", 0.2)
    monkeypatch.setattr(lab, "PATIENCE", 300)  # the machine of this test may be busy, too
    assert {node.state for node in Kind("x").status().nodes} == {"unreachable"}
    assert set(Lab(Kind("x")).status.state) == {"running"}


def test_where_the_engine_does_not_answer_in_time_nothing_is_said_to_be_stopped(hurried: Stage) -> None:
    hurried._program("docker", "exec sleep 60")

    def look() -> bool:
        status = Kind("x").status()
        assert status.running
        return {(node.state, node.detail) for node in status.nodes} == {("unreachable", NO_ENGINE)}

    assert within_five_seconds(look)


def test_status_answers_in_five_seconds_when_servers_accept_and_say_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with socket.create_server(("127.0.0.1", 0), backlog=128) as silent:
        stage = Stage(tmp_path, monkeypatch, takes=0.6)
        ports = (tmp_path / "ports").read_text()
        (tmp_path / "ports").write_text(ports.replace("127.0.0.1:1\n", f"127.0.0.1:{silent.getsockname()[1]}\n"))

        def look() -> bool:
            status = Kind("x").status()
            assert not any(node.accessible for node in status.nodes)
            return {node.name for node in status.nodes} == {node.name for node in stage.topology.nodes}

        assert within_five_seconds(look)


def test_a_server_is_asked_from_within_a_loop_too_as_a_notebooks_cell_is(stage: Stage) -> None:
    view = Kind("x").view("us-east")

    async def cell() -> list[tuple[bool, str]]:
        return [probe(node, view, 1.0) for node in stage.topology.region("us-east").nodes]

    for accessible, detail in asyncio.run(cell()):
        assert not accessible
        assert "loop" not in detail


def test_of_servers_that_were_never_made_it_does_not_say_that_their_data_is_gone(stage: Stage) -> None:
    stage.state("us-east", {"primary": "us-east-primary", "new": "yes"})
    stage.volumes("primary-0", "replica-1", "replica-2", "zookeeper-0")
    found = [node for node in Kind("x").status().nodes if node.region == "us-east" and node.role != "api"]
    assert {(node.detail, node.lack) for node in found} == {("not made yet", "")}


def test_where_all_machines_are_stopped_the_servers_are_stopped(stage: Stage) -> None:
    stage.machines(dict.fromkeys(NAMES, "exited"))
    assert not (status := Kind("x").status()).running
    assert {node.state for node in status.nodes} == {"stopped"}


# Whether waiting helps

WAIT, UP = "Kubernetes restarts them by itself", "`pghc up --backend kind` starts again what is missing."


@pytest.fixture
def answering(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> Stage:
    """Every server and gateway answers while its pod runs."""

    def gateway(access: Access, region: str, *_: object, **__: object) -> list[dict[str, Any]]:
        if not looking.pod_of(access.get("pods"), region, "gateway"):
            raise ClusterError("refused")
        return [{"source": region, "target": "", "delay_ms": 1, "nominal_ms": 1, "state": "open"}]

    monkeypatch.setattr(looking, "probe", lambda *_: (True, ""))
    monkeypatch.setattr(looking, "is_forked", lambda _: False)
    monkeypatch.setattr(Access, "gateway", gateway)
    return stage


def silent(status: Status) -> dict[str, str]:
    return {node.name: node.detail for node in status.nodes if not node.accessible} | dict(status.silent_gateways)


def test_status_says_to_wait_for_pods_that_kubernetes_creates_again(answering: Stage) -> None:
    assert Kind("x").status().healthy
    answering.delete("eu-west", "replica-2", "gateway-7")
    status = Kind("x").status()
    assert silent(status) == dict.fromkeys(("eu-west-replica-2", "eu-west-gateway"), "Kubernetes is starting it")
    assert status.remedy.startswith(WAIT)


def test_waiting_does_not_help_while_a_namespace_is_being_deleted() -> None:
    namespace = {"kind": "Namespace", "metadata": {"name": "us-east", "deletionTimestamp": "now"}}
    assert looking.find_cause([namespace], "us-east", "primary-0") == ("its namespace is being deleted", False)


def test_after_a_deleted_namespace_status_names_the_command_that_helps(answering: Stage) -> None:
    answering.delete("us-east")
    status = Kind("x").status()
    assert set(silent(status).values()) == {"its StatefulSet is deleted", "its Deployment is deleted"}
    assert status.remedy == UP


@pytest.mark.parametrize(
    ("owner", "left", "pod", "server"),
    [
        ("zookeeper", 0, "zookeeper-0", "zookeeper"),
        ("replica", 1, "replica-2", "replica-2"),
        ("api", 0, "api-7", "api"),
    ],
)
def test_status_does_not_say_to_wait_for_a_server_that_was_scaled_away(
    answering: Stage, owner: str, left: int, pod: str, server: str
) -> None:
    answering.update("eu-west", owner, "spec", replicas=left)
    answering.delete("eu-west", pod)
    status = Kind("x").status()
    assert silent(status)[f"eu-west-{server}"].endswith(f"is scaled to {left}")
    assert status.remedy == UP


@pytest.mark.parametrize(
    ("state", "detail"),
    [
        ({"containerStatuses": [], "conditions": [{"reason": "Unschedulable"}]}, "no machine or no volume"),
        ({"containerStatuses": [{"state": {"waiting": {"reason": "ImagePullBackOff"}}}]}, "cannot start it"),
    ],
)
def test_status_does_not_say_to_wait_for_a_pod_that_cannot_start(
    answering: Stage, state: dict[str, Any], detail: str
) -> None:
    answering.update("eu-west", "primary-0", "status", **state)
    status = Kind("x").status()
    assert detail in silent(status)["eu-west-primary"]
    assert status.remedy == UP


def test_status_names_a_gateway_that_is_down(answering: Stage, capsys: pytest.CaptureFixture[str]) -> None:
    answering.update("ap-south", "gateway", "spec", replicas=0)
    answering.delete("ap-south", "gateway-7")
    assert put_status(Kind("x").status(), json=False) == 1
    said = " ".join(capsys.readouterr().out.split())
    assert "ap-south-gateway carries no traffic between the regions: its Deployment is scaled to 0" in said
    assert "starts again what is missing" in said


def test_while_kubernetes_does_not_answer_its_error_is_printed_once(stage: Stage) -> None:
    stage.kubectl("echo 'The connection to the server was refused' >&2; exit 1")
    status = Kind("x").status()
    assert {node.detail for node in status.nodes} == {"Kubernetes does not answer"}
    assert "The connection to the server was refused" in status.remedy


# Volumes


def test_of_a_server_whose_volume_is_empty_it_says_so_and_what_replaces_it(stage: Stage) -> None:
    stage.volumes("primary-0", "replica-1 data standby", "replica-2 data standby", "replica-5", "zookeeper-0 data")
    status = Kind("x").status()
    lacks = {node.name: (node.state, node.lack, node.detail) for node in status.nodes if node.lack}
    assert lacks == {
        f"{region}-primary": ("stopped", GONE, f"{GONE}: `pghc promote {region} --backend kind`")
        for region in stage.topology.names
    }
    assert "`pghc promote us-east --backend kind`" in status.remedy


def test_where_no_server_of_a_region_has_its_data_the_region_is_rebuilt(stage: Stage) -> None:
    stage.volumes("primary-0", "replica-1", "replica-2", "zookeeper-0")
    found = {node.name: node for node in Kind("x").status().nodes}
    for name in ("us-east-primary", "us-east-replica-1"):
        assert found[name].detail == f"{GONE}: `pghc rebuild us-east --backend kind`"
    assert found["us-east-zookeeper"].detail == f"{GONE}: `pghc rebuild us-east-zookeeper --backend kind`"
    assert found["us-east-api"].lack


class Ports:
    """Stands for the ports of ap-south-primary, whose pod is new, and for the gateways on the way there."""

    def __init__(self, stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
        self.stage = stage
        self.refusals = dict.fromkeys(stage.topology.names, 0)  # how many more connections from there fail
        self.asked: list[str] = []
        self.cut: set[str] = set()
        monkeypatch.setattr(new_pods, "probe", self._probe)
        monkeypatch.setattr(Access, "gateway", self._links)

    def ready(self, seconds_ago: float = 0) -> None:
        since = datetime.fromtimestamp(time.time() - seconds_ago, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        condition = {"type": "Ready", "status": "True", "lastTransitionTime": since}
        self.stage.update("ap-south", "primary-0", "status", conditions=[condition])

    def _probe(self, server: Node, view: View, seconds: float) -> tuple[bool, str]:
        assert server.name == "ap-south-primary"
        self.asked.append(view.region)
        self.refusals[view.region] -= 1
        return self.refusals[view.region] < 0, ""

    def _links(self, region: str, *_: Any, **__: Any) -> list[dict[str, Any]]:
        state = "cut" if region in self.cut else "open"
        return [{"source": region, "target": "ap-south", "state": state, "delay_ms": 1, "nominal_ms": 1}]


@pytest.fixture
def ports(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> Ports:
    return Ports(stage, monkeypatch)


def test_addresses_are_given_out_once_the_ports_of_all_regions_lead_to_a_pod_that_has_become_ready(
    ports: Ports,
) -> None:
    kind = Kind("x")
    ports.refusals |= {"ap-south": 1, "us-east": 2}
    kind.view("us-east")
    assert ports.asked == []  # a pod that is not ready is not waited for
    ports.ready()
    kind.view("us-east")
    assert Counter(ports.asked) == {"ap-south": 2, "us-east": 3, "eu-west": 1}
    kind.view("us-east")
    assert len(ports.asked) == 6


def test_a_cut_link_is_not_taken_for_a_port_that_will_soon_lead_to_the_pod(ports: Ports) -> None:
    ports.cut.add("us-east")
    ports.ready()
    Kind("x").view("us-east")
    assert ports.asked == ["eu-west", "ap-south"]


def test_the_wait_for_the_ports_of_a_ready_pod_ends(ports: Ports) -> None:
    ports.refusals["ap-south"] = 1_000_000
    ports.ready(seconds_ago=new_pods.ROUTING_SECONDS - 2)
    Kind("x").view("us-east")
    ports.asked.clear()
    Kind("x").view("us-east")
    assert ports.asked == []


def test_who_is_the_primary_is_what_kubernetes_says(stage: Stage) -> None:
    stage.primary("us-east", "us-east-replica-2")
    stage.volumes("primary-0 data", "replica-1 data standby", "replica-2 data", "zookeeper-0 data")
    kind = Kind("x")
    assert kind.view("eu-west").primary("us-east") == "us-east-replica-2"
    found = {node.name: node for node in kind.status().nodes}
    assert [found[f"us-east-{name}"].role for name in ("primary", "replica-2")] == ["replica", "primary"]
    assert found["us-east-primary"].detail == f"{FORMER}: `pghc rebuild us-east-primary --backend kind`"
    assert kind.access.lacks()["eu-west-replica-2"] == FORMER


# Scripts


def script(stage: Stage, monkeypatch: pytest.MonkeyPatch, text: str) -> Kind:
    monkeypatch.setattr(programs, "SCRIPTS", stage.directory)
    stage._program("down.sh", text)
    return Kind("x")


def gone(pid_file: Path) -> bool:
    command = ["ps", "-o", "stat=", "-p", pid_file.read_text().strip()]
    state = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False).stdout
    return not state or state.startswith("Z")


def test_a_script_that_says_nothing_and_does_not_end_is_ended_with_its_children(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    kind = script(stage, monkeypatch, "sleep 100 & echo $! > FILES/child; echo half way; sleep 100")
    monkeypatch.setattr(backend, "REMOVING", 5.0)  # in which it gets half way, also on a busy machine
    begin = time.monotonic()
    with pytest.raises(ClusterError, match=r"did not end within 5 s; .*half way"):
        kind.down()
    assert time.monotonic() - begin < 50
    assert eventually(lambda: gone(stage.directory / "child"))


def test_the_steps_on_both_outputs_of_a_script_are_reported_while_it_runs(stage, monkeypatch):
    heard = []

    def hear(step):
        heard.append(step)
        (stage.directory / step).touch()

    awaits = "until [ -e FILES/{} ]; do sleep 0.05; done"
    script(stage, monkeypatch, f"echo one; {awaits.format('one')}; echo '  two' >&2; {awaits.format('two')}")
    programs.run_script("down.sh", [], 60, hear)
    assert heard == ["one", "two"]


def test_the_error_of_a_script_has_what_it_said_on_standard_error(stage, monkeypatch):
    kind = script(stage, monkeypatch, "echo a step; printf 'error: it broke\\n  Repair it.\\n' >&2; exit 2")
    with pytest.raises(ClusterError, match=r"^it broke\s+Repair it\.$"):
        kind.down()


def test_the_backend_and_a_lessons_shell_use_the_kubectl_that_up_has_chosen(stage):
    stage.kubectl("echo of the user")
    stage._program("fitting", "echo chosen")
    kind = Kind("x")
    assert needs_up(kind)
    with patch.dict(os.environ):
        kind.put_on_path()  # a lesson does that before the cluster exists
        (kind.access.files / "bin").mkdir(parents=True)
        (kind.access.files / "bin/kubectl").symlink_to(stage.directory / "fitting")
        assert subprocess.check_output(["kubectl"], text=True, timeout=30) == "chosen\n"
    assert kind.kubectl("version") == "chosen\n"


def test_an_interruption_ends_the_script_which_may_tidy_up(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    tidy = "trap 'touch FILES/tidied; exit 143' TERM; echo $$ > FILES/child; echo begun; sleep 60 & wait"
    kind = script(stage, monkeypatch, tidy)

    def interrupt(_: str) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(backend, "quiet", interrupt)
    with pytest.raises(KeyboardInterrupt):
        kind.down()
    assert (stage.directory / "tidied").exists()
    assert gone(stage.directory / "child")


def test_an_interrupted_start_of_a_stopped_cluster_keeps_its_data(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    stage.machines(dict.fromkeys(NAMES, "exited"))
    kind = script(stage, monkeypatch, 'echo "$*" > FILES/asked')
    stage._program("up.sh", "exit 130")
    monkeypatch.setattr(interrupts, "code", 130)
    monkeypatch.setattr(interrupts, "_raised", True)
    with pytest.raises(ClusterError):
        start_cluster(kind)
    assert (stage.directory / "asked").read_text() == "--name x --stop\n"


def test_a_script_ends_with_whoever_started_it_and_may_tidy_up(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    tidy = "trap 'touch FILES/tidied; exit 143' TERM; echo $$ > FILES/child; echo begun; sleep 200 & wait"
    script(stage, monkeypatch, tidy)
    child, heard = stage.directory / "child", stage.directory / "heard"
    program = f"""
from pathlib import Path
from pghc.cluster.kubernetes import kind, programs
programs.SCRIPTS = Path({str(stage.directory)!r})
kind.quiet = lambda _: Path({str(heard)!r}).touch()
kind.Kind("x").down()
"""
    with subprocess.Popen([sys.executable, "-c", program]) as ours:
        try:
            assert eventually(heard.exists, 100), "it is listened to, and guarded"
        finally:
            ours.kill()
    assert eventually(lambda: gone(child), 100)
    assert (stage.directory / "tidied").exists()


# Surroundings

HOSTILE = ("KUBECONFIG", "KUBECTL_EXTERNAL_DIFF", "KIND_EXPERIMENTAL_PROVIDER", "KIND_CLUSTER_NAME")
HOSTILE += ("DOCKER_DEFAULT_PLATFORM", "DOCKER_API_VERSION", "DOCKER_BUILDKIT", "BASH_ENV", "ENV", "CDPATH", "GOFLAGS")
HOSTILE += ("GREP_OPTIONS", "POSIXLY_CORRECT", "PGHOST", "PGSSLMODE", "PYTHONPATH", "PYTHONHOME", "JAVA_TOOL_OPTIONS")


def test_no_variable_reaches_docker_or_kubectl_that_is_not_listed(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in HOSTILE:
        monkeypatch.setenv(name, "/nowhere")
    assert set(environment()) <= {*MEANT, "LC_ALL", "KUBERC"}


def test_the_users_kuberc_is_ignored_by_the_backends_and_in_lessons(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBERC", "/of/the/user")
    stage.kubectl('printf %s "$KUBERC"')
    assert Kind("x").kubectl("delete") == clusters._run("get") == "off"
    with patch.dict(os.environ):
        open_backend("kind")
        assert os.environ["KUBERC"] == "off"


def meant(name: str) -> bool:
    lines = re.findall(r"^meant\+?='\|?(.*?)'", SURROUNDINGS.read_text(), re.MULTILINE)
    pattern = "|".join(line.replace("*", ".*") for line in lines)
    return re.fullmatch(pattern, name) is not None


def test_no_variable_reaches_what_a_script_starts_that_is_not_listed() -> None:
    if not has_bash_5():
        pytest.skip("the scripts need bash 5 and timeout")
    variables = dict.fromkeys(HOSTILE, "/nowhere")
    bash, env = shutil.which("bash"), shutil.which("env")
    assert bash
    ours = {"PATH": os.environ["PATH"], "BASH_FUNC_dirname%%": "() { echo a function of the user; }"}
    command = [bash, "-c", f". {SURROUNDINGS}; dirname /a/b; {env}"]
    done = subprocess.run(command, env=variables | ours, capture_output=True, text=True, timeout=30, check=True)
    first, *rest = done.stdout.splitlines()
    assert first == "/a"
    left = {line.split("=")[0] for line in rest} - {"PWD", "SHLVL", "OLDPWD", "_", "LC_ALL", "KUBERC"}
    assert all(map(meant, left)), left


def test_what_says_which_engine_is_meant_reaches_the_scripts_and_the_backend_alike() -> None:
    assert all(map(meant, MEANT))
    assert set(ENGINE) <= set(MEANT)
    assert not any(map(meant, HOSTILE))


@pytest.mark.parametrize("name", ["REMOTE_CONTAINERS_IPC", "DBUS_SESSION_BUS_ADDRESS", "WSL_INTEROP", "AWS_PROFILE"])
def test_dockers_credential_helpers_get_their_variables(name: str) -> None:
    command = ["bash", "-c", f". {SURROUNDINGS}; printenv {name}"]
    variables = {"PATH": os.environ["PATH"], "HOME": "/nowhere", name: "given"}
    assert subprocess.run(command, env=variables, capture_output=True, text=True, timeout=30).stdout == "given\n"


def test_a_region_whose_gateway_does_not_answer_holds_up_no_other_region(monkeypatch: pytest.MonkeyPatch) -> None:
    together = threading.Barrier(len(load().names))

    class Forward:
        def __init__(self, *_: object) -> None:
            together.wait(20)  # broken if one region waits for another
            self.addresses: dict[str, Address] = {}

    known = clusters.Known(load(), "", new_passwords())
    monkeypatch.setattr(clusters, "Forward", Forward)
    monkeypatch.setattr(clusters, "_run", lambda *_: "")
    monkeypatch.setattr(clusters.Clusters, "_look", lambda _: known)
    monkeypatch.setattr(clusters, "_status", lambda node, view: (node.name, view))
    assert all(isinstance(view, View) for _, view in clusters.Clusters().status().nodes)


def test_what_a_command_starts_uses_the_cluster_of_its_directory(tmp_path: Path) -> None:
    with patch.dict(os.environ, PGHC_CACHE=str(tmp_path)):
        for name in ("PGHC_DIR", "PGHC_KIND"):
            os.environ.pop(name, None)
        cluster, _ = attach("kind", tmp_path / "mine")
        assert open_backend("kind").cluster == cluster.cluster, "as a notebook does"
