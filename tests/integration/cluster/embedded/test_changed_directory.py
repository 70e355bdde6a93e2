"""A cluster starts and stops although its directory has been changed."""

import shutil
import subprocess
import tempfile
from pathlib import Path

import psutil
import pytest

from pghc.app.postgres.reader import Reader
from pghc.app.writers.choosing import new_request_id, open_writer
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.embedded.directory import ClusterDirectory
from pghc.cluster.topology_files import parse
from tests.helpers.waiting import until

REGIONS = [{"name": name, "latitude": 0, "longitude": 0, "replicas": 0} for name in ("r1", "r2")]


@pytest.fixture
def first():
    """A running cluster whose data is in its directory, also for root."""
    with tempfile.TemporaryDirectory() as top:
        Path(top).chmod(0o755)
        backend = Embedded(Path(top, "first"), parse({"regions": REGIONS, "delays_ms": {"r1 r2": 1}}), owner=True)
        try:
            backend.up()
            yield backend
        finally:
            for directory in Path(top).iterdir():
                Embedded(directory).down(purge=True)


def append(backend):
    with open_writer("causal", backend.view("r1")) as writer:
        row = writer.append(new_request_id(), 60)
    with Reader(backend.view("r2"), "r2-primary") as reader:
        return reader.reached(row.zk_id, 60)


def test_a_copy_starts_with_its_chain_despite_other_modes_and_the_leftovers_of_a_crash(first):
    append(first)
    first.down()
    copy = Embedded(first.directory.with_name("copy"), owner=True)
    subprocess.run(["cp", "-R", first.directory, copy.directory], check=True)
    subprocess.run(["chmod", "-R", "a+rwX", copy.directory], check=True)
    (copy.directory / "data/r1-primary/postmaster.pid").write_text("")
    (copy.directory / "data/r2-primary/postmaster.pid").write_bytes(bytes(90))
    first.down(purge=True)
    copy.up()
    assert append(copy) == 2


@pytest.mark.exhaustive("it starts a cluster for a rare condition")
def test_a_running_cluster_writes_its_address_again_and_ends_when_its_directory_is_deleted(first):
    files = ClusterDirectory(first.directory)
    supervisor = psutil.Process(files.supervisor()["pid"])
    servers = supervisor.children()
    (first.directory / "supervisor.json").unlink()
    until("the cluster is found again", files.supervisor)
    shutil.rmtree(first.directory, ignore_errors=True)
    until("its servers have ended", lambda: not any(each.is_running() for each in servers))
