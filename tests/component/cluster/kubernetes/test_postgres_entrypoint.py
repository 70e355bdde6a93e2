"""What a Postgres pod does with the volume that it finds, before any server runs. Postgres' programs are stand-ins."""

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.helpers import ROOT
from tests.helpers.scripted import has_bash_5
from tests.helpers.waiting import eventually, until

pytestmark = [
    pytest.mark.skipif(sys.platform != "linux" or not has_bash_5(), reason="the script needs Linux and bash 5"),
]

SCRIPT = ROOT / "cluster/images/postgres/server.sh"
#: What is the pod's own: here in a directory of the test. No process of this machine is looked at.
PLACES = re.compile("/(etc/pghc|run/secrets/pghc|run/state|tmp|proc)(?=[/\\s])")
#: A data directory with one word in it, where --pgdata says.
MAKE = """for each; do case $each in --pgdata=*) directory=${each#*=} ;; esac; done
mkdir -p $directory/global; echo %s > $directory/global/pg_control"""


class Pod:
    """A pod of region us-east whose server is named by ``part`` and ``host``."""

    def __init__(self, directory: Path, part: str, host: str) -> None:
        self.directory, self.part, self.host = directory, part, host
        for place in ("etc/pghc", "run/secrets/pghc", "run/state", "tmp", "proc"):
            self.place(place).mkdir(parents=True)
        text = PLACES.sub(lambda found: str(self.place(found[1])), SCRIPT.read_text())
        (directory / "server.sh").write_text(text)
        for name in ("admin-password", "replicator-password"):
            self.place(f"run/secrets/pghc/{name}").write_text("a-secret-of-this-test")
        (directory / "bin").mkdir()
        self.has("postgres", "echo runs; exec sleep 60")
        self.has("initdb", MAKE % "new")
        self.has("pg_basebackup", MAKE % "copied")
        self.primary(None)

    @property
    def data(self) -> Path:
        return self.directory / "data"

    def place(self, path: str) -> Path:
        return self.directory / "places" / path

    def has(self, program: str, script: str) -> None:
        file = self.directory / "bin" / program
        file.write_text(f"#!{shutil.which('bash')}\n{script}\n")
        file.chmod(0o755)

    def told(self, primary: str, *, new: bool = False) -> None:
        """What Kubernetes says."""
        self.place("run/state/primary").write_text(primary)
        if new:
            self.place("run/state/new").write_text("yes")

    def primary(self, name: str | None, slot: str = "reserved") -> None:
        """Who answers as the region's primary, and what it has for this server."""
        is_another = f"*cluster_name*\\'{name}\\'*) echo f ;; *cluster_name*) echo t ;;"
        answers = f'case "$2" in {is_another} *wal_status*) echo {slot} ;; *) echo f ;; esac'
        self.has("psql", "echo refused >&2; exit 2" if name is None else answers)

    def volume(self, content: str, *, standby: bool = False) -> None:
        (self.data / "global").mkdir(parents=True)
        (self.data / "global/pg_control").write_text(content)
        if standby:
            (self.data / "standby.signal").touch()

    def starts(self) -> bool:
        """Whether Postgres runs in the end."""
        with self.script():
            return eventually(lambda: self.runs, 60)

    def refuses(self, why: str) -> str:
        """What is said by the time that it has said ``why`` and has looked again; Postgres does not run."""
        with self.script() as said:
            until(why, lambda: why in said.read_text(), seconds=60)
            time.sleep(1)
            assert not self.runs
            return said.read_text()

    @property
    def runs(self) -> bool:
        return self.place("tmp/running").exists()

    @contextmanager
    def script(self) -> Iterator[Path]:
        """The script runs; what it says is in this file."""
        env = {"PATH": f"{self.directory / 'bin'}:{os.environ['PATH']}", "REGION": "us-east", "HOSTNAME": self.host}
        env |= {"PGDATA": str(self.data), "MEMORY": "512", "PGPASSFILE": str(self.place("tmp/pgpass"))}
        command = [shutil.which("bash") or "bash", str(self.directory / "server.sh"), self.part]
        # Left by a script before, if what would have removed it was ended with it
        self.place("tmp/running").unlink(missing_ok=True)
        with (said := self.directory / "said").open("w") as out:
            process = subprocess.Popen(command, env=env, stdout=out, start_new_session=True)
        try:
            yield said
        finally:
            os.killpg(process.pid, signal.SIGTERM)
            process.wait(60)


@pytest.fixture
def primary(tmp_path: Path) -> Pod:
    return Pod(tmp_path, "primary", "primary-0")


@pytest.fixture
def replica(tmp_path: Path) -> Pod:
    return Pod(tmp_path, "replica", "replica-1")


def test_where_the_cluster_has_a_history_an_empty_primary_is_refused_and_not_initialised(primary: Pod) -> None:
    primary.told("us-east-primary")
    why = "us-east-primary cannot start: its data is gone. `pghc promote us-east`"
    assert primary.refuses(why).count(why) == 1
    assert not primary.data.exists()


def test_a_volume_that_was_emptied_while_the_cluster_was_made_is_not_initialised_a_second_time(primary: Pod) -> None:
    primary.told("us-east-primary", new=True)
    assert primary.starts()
    shutil.rmtree(primary.data)
    primary.refuses("cannot start: its data is gone")
    assert not primary.data.exists()


def test_a_primary_goes_on_with_its_data_while_nobody_else_is_the_primary(primary: Pod) -> None:
    primary.told("us-east-primary")
    primary.volume("old")
    assert primary.starts()
    assert (primary.data / "global/pg_control").read_text() == "old"


def test_the_data_of_a_former_primary_is_refused_and_kept(primary: Pod) -> None:
    primary.told("us-east-replica-1")
    primary.volume("old")
    primary.refuses("cannot start: its data is that of a former primary")
    assert (primary.data / "global/pg_control").read_text() == "old"


def test_what_kubernetes_said_a_minute_ago_counts_less_than_another_one_that_is_the_primary(primary: Pod) -> None:
    primary.told("us-east-primary")
    primary.primary("us-east-replica-1")
    primary.volume("old")
    primary.refuses("cannot start: its data is that of a former primary")


def test_a_replica_that_was_promoted_goes_on_as_the_primary(replica: Pod) -> None:
    replica.told("us-east-replica-1")
    replica.volume("old")
    assert replica.starts()
    shutil.rmtree(replica.data)
    replica.refuses("cannot start: its data is gone")  # as any primary's empty volume


def test_an_empty_replica_copies_its_primary(replica: Pod) -> None:
    replica.told("us-east-primary")
    replica.primary("us-east-primary")
    assert replica.starts()
    assert (replica.data / "global/pg_control").read_text() == "copied\n"
    assert (replica.data / "standby.signal").exists()


def test_an_empty_replica_does_not_copy_while_its_slot_is_about_to_lose_the_log(replica: Pod) -> None:
    replica.told("us-east-primary")
    replica.primary("us-east-primary", "unreserved")
    replica.refuses("waiting for us-east-primary: no slot us_east_replica_1 yet")
    assert not replica.data.exists()


def test_an_empty_replica_waits_for_a_primary_that_is_away(replica: Pod) -> None:
    replica.told("us-east-primary")
    replica.refuses("waiting for us-east-primary: refused")
    assert not replica.data.exists()


@pytest.mark.parametrize(("slot", "given_up"), [("reserved", False), ("unreserved", False), ("lost", True), ("", True)])
def test_a_replica_gives_up_its_data_only_if_its_primary_has_not_the_log_that_it_lacks(
    replica: Pod, slot: str, given_up: bool
) -> None:
    replica.told("us-east-primary")
    replica.primary("us-east-primary", slot)
    replica.volume("old", standby=True)
    if given_up:
        assert "the primary keeps no log for us-east-replica-1" in replica.refuses("no slot us_east_replica_1 yet")
    else:
        assert replica.starts()
    assert (replica.data / "global/pg_control").read_text() == "old", "kept until a copy begins"


def test_a_replica_goes_on_while_its_primary_is_away(replica: Pod) -> None:
    replica.told("us-east-primary")
    replica.volume("old", standby=True)
    assert replica.starts()


def test_a_server_that_is_held_does_nothing(replica: Pod) -> None:
    replica.told("us-east-primary")
    replica.primary("us-east-primary")
    replica.place("tmp/held").touch()
    with replica.script():
        until("it would start", replica.place("tmp/waits").exists, seconds=60)
        time.sleep(1)
        assert not replica.runs
    assert not replica.data.exists()
