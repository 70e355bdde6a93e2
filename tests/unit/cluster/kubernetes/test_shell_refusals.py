"""The scripts refuse a system or an engine that cannot work, before they install anything."""

import shutil

import pytest

from tests.helpers import ROOT
from tests.helpers.scripted import ENGINE, Machine, refused

pytestmark = pytest.mark.thorough

MAKE_KIND = "../scripts/pghc.sh lab lab --backend kind"


@pytest.fixture
def machine(tmp_path):
    machine = Machine(tmp_path)
    shutil.copy(ROOT / "scripts/pghc.sh", machine.checkout / "scripts")
    machine.python("exit 0")
    return machine


@pytest.mark.parametrize(
    ("program", "answers", "what", "remedy"),
    [
        ("podman", "", "Podman", "Install Docker Engine"),
        ("docker", "echo podman version 4.3.1", "Podman", "podman-docker"),
        ("docker", '[ "$1" != version ] || echo " Podman Engine:"', "Podman", "DOCKER_HOST"),
        ("docker", '[ "$1" != info ] || echo /var/snap/docker/common/var-lib-docker', "snap", "Docker Engine"),
    ],
    ids=["alone", "as docker", "by its socket", "snap"],
)
def test_an_unfit_engine_is_refused_before_any_installation(machine, program, answers, what, remedy):
    machine.has(program, answers)
    for command in ("up.sh", MAKE_KIND):
        refused(machine.run(*command.split()), what, remedy)
    assert not machine.installs.exists()


def test_a_snap_is_refused_even_if_its_engine_does_not_answer(machine):
    machine.has("snap", "exit 1")
    (machine.programs / "docker").symlink_to("snap")
    refused(machine.up(), "as a snap", "Docker Engine")


def test_podman_beside_docker_is_refused_only_as_the_provider_of_kind(machine):
    machine.has("docker", ENGINE)
    machine.has("podman", "")
    assert machine.run(*MAKE_KIND.split()).returncode == 0
    machine.variables["KIND_EXPERIMENTAL_PROVIDER"] = "podman"
    refused(machine.up(), "KIND_EXPERIMENTAL_PROVIDER", "Unset")


@pytest.mark.parametrize("system", ["MINGW64_NT-10.0", "MSYS_NT-10.0", "CYGWIN_NT-10.0"])
def test_a_shell_on_windows_is_sent_to_wsl2(machine, system):
    shutil.copy(ROOT / "scripts/venv.sh", machine.checkout / "scripts")
    machine.has("uname", f"echo {system}")
    for command in ("up.sh", "hub/trial.sh", "../scripts/pghc.sh run demo"):
        done = machine.run(*command.split())
        assert done.returncode == 2
        assert "wsl --install" in done.stderr
