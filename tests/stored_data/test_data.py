"""A cluster, a history and a recording of the last release open as they are, even while its cluster still runs."""

import json
import subprocess
import sys
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from pghc.app.audit import audit_regions
from pghc.cluster.app_database import drift
from pghc.cluster.embedded.backend import Embedded
from tests.helpers import ROOT
from tests.helpers.commands import output_of
from tests.helpers.plain_readers import overtake, polling
from tests.helpers.release import RELEASED, VERSION_0_8, environment
from tests.helpers.waiting import until

pytestmark = pytest.mark.timeout(900)  # a test may include the set-up


@pytest.fixture(scope="module", params=[RELEASED, VERSION_0_8])
def old(request, files_of: Callable[[str], Path], tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    """What the released code has made, and where; today's `pghc` has used its cluster, and stopped it."""
    released, directory = files_of(request.param), tmp_path_factory.mktemp("old")
    command = [sys.executable, "-P", str(Path(__file__).with_name("format_5.py")), str(directory)]
    pipe = subprocess.PIPE
    options = {"env": environment(released), "cwd": released, "stdin": pipe, "stdout": pipe}
    with subprocess.Popen(command, **options, text=True) as maker:
        try:
            assert maker.stdout
            said = maker.stdout.readline()
            assert said, "the released code failed, see its traceback"
            made = json.loads(said)
            retry = ["append", "--region", "us-east", "--request-id", made["request"], "--json"]
            made["retried"] = json.loads(output_of(directory / "cluster", *retry))
            made["fault"] = output_of(directory / "cluster", "fault", "cut", "us-east", "eu-west", "--seconds", "0.1")
            output_of(directory / "cluster", "down")
            output_of(directory / "cluster", "status", code=2)
        finally:
            maker.communicate(timeout=60)
    yield {**made, "directory": directory}
    output_of(directory / "cluster", "down", "--purge")


@pytest.fixture(scope="module")
def opened(old: dict[str, Any]) -> Iterator[Embedded]:
    backend = Embedded(old["directory"] / "cluster", owner=True)
    backend.up()
    yield backend
    backend.down()


def test_a_cluster_that_the_released_code_runs_obeys_todays_commands(old: dict[str, Any]) -> None:
    assert [*old["retried"].values()] == old["last"]
    assert "healed" in old["fault"]


def test_a_cluster_keeps_its_chain_and_goes_on(old: dict[str, Any], opened: Embedded) -> None:
    count = len(old["chain"])
    assert count > 200
    until("every server answers", lambda: opened.status().healthy)
    assert opened.view("eu-west").primary() != "eu-west-primary"  # the released code promoted another
    retry = ["append", "--region", "us-east", "--request-id", old["request"], "--json"]
    assert [*json.loads(output_of(opened.directory, *retry)).values()] == old["last"]
    for number, region in enumerate(opened.topology.names, count + 1):
        assert json.loads(output_of(opened.directory, "append", "--region", region, "--json"))["zk_id"] == number
    verdict, each = audit_regions({name: opened.view(name) for name in opened.topology.names}, None)
    assert verdict.valid, verdict
    assert {part.checked["entries"] for part in each.values()} == {count + 3}
    rows = output_of(opened.directory, "tail", "--last", str(count + 3), "--json").splitlines()
    assert [[*json.loads(row).values()] for row in rows[:count]] == old["chain"]


def test_a_cluster_holds_early_entries_back_from_its_next_start_on(opened: Embedded) -> None:
    assert opened.news == []
    assert not any(drift.find([opened.view(name) for name in opened.topology.names]))
    with polling(opened) as reads:
        overtake(opened)
    assert reads.wrong == []


def test_histories_get_the_same_verdict(old: dict[str, Any]) -> None:
    said = json.loads(output_of(old["directory"], "check", str(old["directory"] / "history.jsonl.gz"), "--json"))
    assert said["valid"] is old["verdict"]["valid"] is True
    assert said["checked"] == old["verdict"]["checked"]


def test_recordings_can_be_played(old: dict[str, Any]) -> None:
    path = old["directory"] / "recording.jsonl.gz"
    command = [sys.executable, "-P", "-m", "pghc", "watch", "--replay", str(path), "--no-browser"]
    with subprocess.Popen(command, env=environment(ROOT), stdout=subprocess.PIPE, text=True) as page:
        try:
            assert page.stdout
            address, _, token = page.stdout.readline().split()[-1].partition("#")
            request = urllib.request.Request(f"{address}events", headers={"Authorization": f"Bearer {token}"})  # noqa: S310
            with urllib.request.urlopen(request, timeout=20) as answer:  # noqa: S310 (a page of our own)
                hello = json.loads(answer.readline() and answer.readline().removeprefix(b"data: "))
                assert hello["verdict"]["v"] is False  # naive writers
                assert answer.readline() == b"\n"
                events = json.loads(answer.readline().removeprefix(b"data: "))["events"]
        finally:
            page.terminate()
    assert sum(event["k"] == "row" for event in events) > 10


FAULTS = (
    *("cut us-east eu-west", "partition us-east eu-west", "slow us-east eu-west 200", "reset us-east eu-west"),
    *("kill us-east-replica-1", "pause us-east-replica-1"),
)


@pytest.mark.exhaustive("other tests have these faults on a new cluster")
def test_commands_break_and_heal_a_cluster_and_nothing_acknowledged_is_lost(opened: Embedded) -> None:
    for fault in FAULTS:
        assert "healed" in output_of(opened.directory, "fault", *fault.split(), "--seconds", "0.1")
    output_of(opened.directory, "run", "--clients", "1", "--seconds", "0.5")  # a chain that `append` may add to
    entry = json.loads(output_of(opened.directory, "append", "--region", "us-east", "--json"))
    output_of(opened.directory, "fault", "lose", opened.view("us-east").primary())
    output_of(opened.directory, "promote", "us-east")
    output_of(opened.directory, "up")
    output_of(opened.directory, "fault", "lose", "ap-south")
    output_of(opened.directory, "rebuild", "ap-south")
    output_of(opened.directory, "status")
    for region in opened.topology.names:
        last = output_of(opened.directory, "tail", "--last", "1", "--region", region, "--json")
        assert json.loads(last) == entry
    assert "every link holds" in output_of(opened.directory, "run", "--nemesis", "--seconds", "20")
