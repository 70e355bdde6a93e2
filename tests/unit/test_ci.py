"""The workflow, the dev container and the scripts that they run."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml
from scripted import ROOT, WAIT, Machine


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    machine = Machine(tmp_path)
    shutil.copytree(ROOT / ".ci", machine.checkout / ".ci")
    return machine


def test_each_job_of_the_workflow_tests_its_own_python(machine: Machine) -> None:
    job = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_text())["jobs"]["test"]
    assert job["steps"][-1]["env"]["PYTHON"] == "python${{ matrix.python }}"
    for script in ("scripts/browser.sh", "cluster/test.sh", ".ci/lint"):
        machine.script(script, "exit 0")
    machine.has("make", 'echo "$PYTHON"')
    machine.variables["PYTHON"] = "python3.13"
    assert set(machine.run("../.ci/run").stdout.split()) == {"python3.13"}


def test_the_workflow_runs_the_tests_only_where_they_can_pass() -> None:
    job = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_text())["jobs"]["test"]
    assert all(system.startswith("ubuntu") for system in job["strategy"]["matrix"]["os"])


def test_a_linter_that_cannot_be_installed_is_skipped_and_named(machine: Machine) -> None:
    done = machine.run("../.ci/lint")
    assert done.returncode == 0
    assert re.findall(r"^Skipped: (\w+)", done.stderr, re.MULTILINE) == ["shellcheck", "actionlint"]


@pytest.mark.parametrize("failing", ["shellcheck", "actionlint"])
def test_all_scripts_are_checked_and_a_finding_fails_the_check(machine: Machine, failing: str) -> None:
    machine.links("git", "xargs")
    subprocess.run(["git", "init", "--quiet", machine.checkout], check=True, timeout=WAIT)
    for program in ("shellcheck", "actionlint"):
        machine.has(program, f'echo "$@"; exit {int(program == failing)}')
    done = machine.run("../.ci/lint")
    assert done.returncode != 0
    assert {".ci/run", "cluster/bin/psql", "cluster/common.sh", "scripts/venv.sh"} <= set(done.stdout.split())


def test_the_dev_container_asks_only_for_what_exists() -> None:
    text = (ROOT / ".devcontainer/devcontainer.json").read_text()
    container = json.loads(re.sub(r"^ *//.*", "", text, flags=re.MULTILINE))
    [docker] = [options for name, options in container["features"].items() if "docker-in-docker" in name]
    assert docker["moby"] is False, "Debian 13 has no packages of Moby"
    program, target = container["postCreateCommand"].split()
    assert program == "make"
    assert f"\n{target}:" in (ROOT / "Makefile").read_text()
