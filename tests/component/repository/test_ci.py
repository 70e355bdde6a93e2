"""The workflow and the scripts that it runs."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.conftest import collect_ignore
from tests.helpers import ROOT
from tests.helpers.scripted import WAIT, Machine

LISTS = {
    "gate.txt": ["tests/unit", "tests/kind/test_a.py::test_b", "tests/image/test_c.py"],
    "suites/core.txt": ["core", "tests/integration/core"],
    "suites/kind.txt": ["cluster", "tests/kind/test_a.py"],
}


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    machine = Machine(tmp_path)
    shutil.copytree(ROOT / ".ci", machine.checkout / ".ci")
    (machine.checkout / "tests/suites").mkdir(parents=True)
    for name, lines in LISTS.items():
        (machine.checkout / "tests" / name).write_text("\n".join(["# a comment", *lines]))
    return machine


@pytest.fixture
def stand_ins(machine: Machine) -> Machine:
    """Each program that `.ci/run` calls notes its call, and fails if FAILING occurs in it."""
    machine.links("nice")
    note = f'call="${{0##*/}} $*"; echo "$call" >> {machine.installs}; [[ $call != *${{FAILING:-nothing}}* ]]'
    for script in (
        "scripts/install/browser.sh",
        "scripts/install/pgbouncer.sh",
        "scripts/checks/javascript.sh",
        "cluster/test.sh",
        ".ci/lint",
        ".ci/new-user",
    ):
        machine.script(script, note)
    machine.has("make", note)
    return machine


def results(done: subprocess.CompletedProcess[str]) -> dict[str, str]:
    return dict(re.findall(r"^([\w-]+) +\d+ min \d\d s  (.+)$", done.stdout, re.MULTILINE))


@pytest.mark.parametrize(
    ("failing", "stage"),
    [
        ("servers", "checks"),
        ("lint", "checks"),
        ("new-user", "quick"),
        ("test-rest", "rest"),
        ("test.sh -m", "containers"),
    ],
)
def test_a_failed_stage_fails_the_run_and_the_others_still_run(stand_ins: Machine, failing: str, stage: str) -> None:
    stand_ins.variables["FAILING"] = failing
    done = stand_ins.run("../.ci/run")
    assert done.returncode == 1
    passed = dict.fromkeys(("checks", "quick", "rest", "containers"), "passed")
    assert results(done) == passed | {stage: "FAILED", "all": "FAILED"}


@pytest.mark.parametrize(
    ("stages", "skipped", "whole"),
    [
        ((), "containers", "passed, but skipped: containers"),
        (("core", "kind"), "kind", "passed, but skipped: kind"),
        (("kind",), "kind", "skipped"),
    ],
)
def test_without_a_container_engine_the_stage_says_that_it_was_skipped(stand_ins, stages, skipped, whole):
    stand_ins.script("cluster/test.sh", "exit 77")
    done = stand_ins.run("../.ci/run", *stages)
    assert (done.returncode, results(done)[skipped], results(done)["all"]) == (0, "skipped", whole)


@pytest.mark.parametrize("stage", ["rest", "core"])
def test_only_a_stage_in_containers_can_be_skipped(stand_ins, stage):
    stand_ins.has("make", "exit 77")
    assert results(stand_ins.run("../.ci/run", stage)) == {stage: "FAILED", "all": "FAILED"}


@pytest.mark.parametrize(
    ("stage", "call"),
    [
        ("containers", "test.sh -m not exhaustive tests/kind/test_a.py::test_b tests/image/test_c.py"),
        ("core", "make test MARKS= TESTS=--outside-gate tests/integration/core"),
        ("kind", "test.sh --outside-gate tests/kind/test_a.py"),
    ],
)
def test_a_stage_or_a_suite_runs_the_tests_of_its_list(stand_ins, stage, call):
    assert results(stand_ins.run("../.ci/run", stage)) == {stage: "passed", "all": "passed"}
    assert stand_ins.installs.read_text().splitlines()[-1] == call


def test_a_stage_runs_alone_and_an_unknown_one_is_refused_before_any_runs(stand_ins: Machine) -> None:
    assert stand_ins.run("../.ci/run", "rest", "best").returncode == 2
    assert not stand_ins.installs.exists()
    assert results(stand_ins.run("../.ci/run", "rest")) == {"rest": "passed", "all": "passed"}
    assert stand_ins.installs.read_text().splitlines() == ["make test-rest"] * 2


def test_the_tests_in_containers_are_the_folders_that_pytest_otherwise_leaves_out(machine: Machine) -> None:
    machine.has("docker", "")
    for script in ("cluster/up.sh", "cluster/down.sh"):
        machine.script(script, "")
    machine.python('printf "%s\\n" "$@"')
    folders = re.search(r"testpaths=(.*)", machine.run("test.sh").stdout)[1]
    assert sorted(folders.split()) == [f"tests/{folder}" for folder in collect_ignore]


@pytest.mark.skipif(sys.platform != "linux", reason="CI runs on Linux")
def test_a_new_user_has_no_root_no_git_and_no_utc(machine: Machine) -> None:
    machine.python('echo "/$4/bin"')  # the installer, which gets the version
    machine.variables |= {"PATH": os.environ["PATH"], "PIP_CERT": "company.pem"}
    subprocess.run(["git", "init", "--quiet", machine.checkout], check=True, timeout=WAIT)
    program = 'id -u; date +%z; echo "${PATH%%:*}" "$PIP_CERT" "$HOME"; touch mine; ls -A; exit 7'
    done = machine.run("../.ci/new-user", "--python", "3.15", "sh", "-c", program)
    assert done.returncode == 7, done.stderr
    user, zone, python, certificate, home, *files = done.stdout.split()
    assert user != "0"
    assert (zone, python, certificate) == ("+0530", "/python=3.15/bin", "company.pem")
    assert {"cluster", "mine"} <= set(files)
    assert ".git" not in files
    assert not Path(home).exists()


@pytest.mark.parametrize(
    ("file", "words"),
    [
        ("pyproject.toml", 'requires-python = ">={}"'),
        ("pghc/core/pyproject.toml", 'requires-python = ">={}"'),
        ("environment.yml", "python>={}"),
        ("scripts/install/python.sh", "version={}"),
        ("scripts/install/lock.sh", "oldest={}"),
        (".devcontainer/devcontainer.json", "python:{}"),
    ],
)
def test_every_way_to_install_names_the_python_that_is_tested(file: str, words: str) -> None:
    version = (ROOT / ".python-version").read_text().strip()
    assert words.format(version) in (ROOT / file).read_text()


@pytest.mark.parametrize(
    ("event", "changed", "suites"),
    [
        ("pull request", "core/writer.py", ["core"]),
        ("pull request", "tests/kind/test_a.py", ["kind"]),
        ("pull request", "requirements/all.txt", ["core", "kind"]),
        ("pull request", "README.md", []),
        ("weekly", "README.md", ["core", "kind", "newest"]),
    ],
)
def test_the_workflow_runs_the_suites_whose_files_have_changed_and_weekly_all(machine, event, changed, suites):
    def git(*arguments):
        command = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *arguments]
        subprocess.run(command, cwd=machine.checkout, check=True, timeout=WAIT, capture_output=True)

    git("init"), git("add", "."), git("commit", "-m", "Begin"), git("tag", "base")
    (machine.checkout / changed).parent.mkdir(parents=True, exist_ok=True)
    (machine.checkout / changed).write_text("new")
    if not changed.startswith("tests"):  # a new file counts before it is added
        git("add", "."), git("commit", "-m", "Change")
    jobs = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_text())["jobs"]
    output = machine.checkout.with_name("output")
    env = {"PATH": os.environ["PATH"], "GITHUB_OUTPUT": str(output), "BASE": "" if event == "weekly" else "base"}
    script = jobs["choose"]["steps"][-1]["run"]
    subprocess.run(["bash", "-ec", script], cwd=machine.checkout, env=env, check=True, timeout=WAIT)
    assert json.loads(output.read_text().removeprefix("names=")) == suites


@pytest.mark.parametrize("failing", ["shellcheck", "actionlint"])
def test_all_scripts_are_checked_and_a_finding_fails_the_check(machine: Machine, failing: str) -> None:
    machine.links("git", "xargs")
    subprocess.run(["git", "init", "--quiet", machine.checkout], check=True, timeout=WAIT)
    for program in ("shellcheck", "actionlint"):
        machine.has(program, f'echo "$@"; exit {int(program == failing)}')
    done = machine.run("../.ci/lint")
    assert done.returncode != 0
    assert {".ci/run", "cluster/bin/psql", "cluster/common.sh", "scripts/install/venv.sh"} <= set(done.stdout.split())
