"""A laptop pulls the node image and Debian's. Here a real registry on loopback serves a stand-in for each."""

import json
import os
import shutil
import subprocess
from contextlib import suppress

import httpx
import pytest

from tests.helpers import ROOT
from tests.helpers.clusters import free_ports
from tests.helpers.waiting import until

pytestmark = pytest.mark.skipif(not shutil.which("apt-get"), reason="the registry comes from apt")


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=3000, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


def layers(image):
    return json.loads(run("docker", "image", "inspect", "--format", "{{json .RootFS.Layers}}", image))


def answers(address):
    with suppress(httpx.TransportError):
        return httpx.get(f"http://{address}/v2/", trust_env=False).is_success
    return False


@pytest.fixture
def publish(tmp_path):
    """Copies a local image into the registry. Returns its name there, which the engine does not have."""
    run(
        "sh", "-c", f'scratch=$PWD; . "{ROOT}/scripts/install/python.sh"; unpack_from_apt docker-registry', cwd=tmp_path
    )
    address = f"127.0.0.1:{free_ports(1)[0]}"
    settings = {"version": "0.1", "http": {"addr": address}, "storage": {"inmemory": {}}, "log": {"level": "error"}}
    (tmp_path / "registry.yml").write_text(json.dumps(settings))
    published = []

    def publish(image, name):
        tag = f"{address}/{name}"
        run("docker", "tag", image, tag)
        digest = run("docker", "push", tag).split("digest: ")[1].split()[0]
        run("docker", "rmi", tag)
        published.append(f"{tag}@{digest}")
        return published[-1]

    with subprocess.Popen(["apt/usr/bin/docker-registry", "serve", "registry.yml"], cwd=tmp_path) as registry:
        try:
            until("the registry answers", lambda: answers(address))
            yield publish
        finally:
            registry.kill()
            subprocess.run(["docker", "rmi", *published], timeout=120, check=False)


def local_image(variables):
    """The first image that the engine has, of those in these variables of pinned.sh."""
    script = f". cluster/images/pinned.sh; for each in {variables}; do docker inspect $each >&2 && echo $each; done; :"
    return run("bash", "-c", script, cwd=ROOT).split()[0]


def scripts_for(checkout, node, base):
    """A copy of cluster/ that differs only in its pinned images."""
    shutil.copytree(ROOT / "cluster", checkout / "cluster")
    shutil.copytree(ROOT / "pghc", checkout / "pghc")
    for name in (".python-version", ".venv", "pyproject.toml", "requirements", "scripts"):
        (checkout / name).symlink_to(ROOT / name)
    (checkout / "cluster/images/pinned.sh").write_text(f"stock={node} own_image=none stock_base={base} own_base=none")
    return checkout / "cluster"


@pytest.fixture
def debian():
    run(ROOT / "cluster/up.sh", "--images")
    return local_image("$stock_base $own_base")


def test_up_pulls_both_images_by_their_digests_and_builds_on_debians(debian, publish, tmp_path):
    node, base = publish(debian, "node:v1.34.11"), publish(debian, "debian:13")
    scripts = scripts_for(tmp_path / "checkout", node, base)
    assert "fetching the node image" in run(scripts / "up.sh", "--images")
    assert layers(node) == layers(base) == layers(debian)
    [postgres] = run("docker", "images", "--quiet", "pghc/postgres").split()
    assert layers(postgres)[0] == layers(base)[0]


@pytest.mark.exhaustive("it pushes a whole node image, and makes a further cluster")
def test_up_creates_a_cluster_from_the_pulled_images(debian, publish, tmp_path):
    node = publish(local_image("$stock $own_image"), "node:v1.34.11")
    scripts = scripts_for(tmp_path / "checkout", node, publish(debian, "debian:13"))
    name = f"pghc-pulled-{os.getpid()}"
    try:
        assert "is up" in run(scripts / "up.sh", "--name", name, "--regions", "2", "--replicas", "0")
        assert run("docker", "inspect", "--format", "{{.Config.Image}}", f"{name}-worker") == node
    finally:
        run(scripts / "down.sh", "--name", name)
