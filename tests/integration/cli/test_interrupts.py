"""Ctrl-C, twice, at any moment of any command: it ends in bounded time, says what is left, and leaves nothing.

With ``PGHC_MOMENTS=20`` each command is interrupted at so many random moments, of the seed ``PGHC_SEED``.
"""

import os
import random
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

import psutil
import pytest

from pghc.app.writers.choosing import new_request_id, open_writer
from pghc.cluster.embedded.backend import Embedded
from tests.helpers.appending import check_nothing_lost
from tests.helpers.waiting import eventually

MOMENTS, SEED = int(os.environ.get("PGHC_MOMENTS", "1")), os.environ.get("PGHC_SEED", "1")
#: Seconds after the last Ctrl-C in which every process must end.
BOUND = 60

#: Commands on a running cluster, and the seconds within which they are interrupted.
COMMANDS = {
    "append": 5,
    "tail --follow --all": 4,
    "run --seconds 40": 12,
    "run --seconds 300 --nemesis --seed 5": 16,
    "fault pause eu-west-primary --seconds 40": 6,
    "fault partition us-east ap-south --seconds 40": 5,
    "api --port 0": 6,
}
#: Commands after which a server may lack its data or have another role. `up` repairs that.
REPLACING = {"fault lose us-east-replica-1": 4, "rebuild us-east-replica-1": 8, "promote us-east": 8}
LAB = "lab lessons --no-browser --port 0"
#: Commands that start a cluster of their own. Afterwards it does not exist, or is stopped.
OWN = {"up": 12, LAB: 20}
#: The interrupts of all others are marked exhaustive.
SHORT = ("run --seconds 300 --nemesis --seed 5",)


@dataclass
class Sandbox:
    """Where a command runs, and what it may not leave behind."""

    place: Path
    directory: Path

    def __post_init__(self) -> None:
        self.mark = uuid4().hex
        self.tmp = self.place / "tmp"
        self.tmp.mkdir()
        self.environment = {
            **os.environ, "PGHC_DIR": str(self.directory), "TMPDIR": str(self.tmp), "PGHC_MARK": self.mark,
        }  # fmt: skip

    def interrupt(self, command: str, moment: float, second: float) -> str:
        """Run it, and press Ctrl-C after ``moment`` and once more ``second`` seconds later; what it said."""
        words = [sys.executable, "-m", "pghc", *command.split()]
        pipe = subprocess.PIPE
        process = subprocess.Popen(
            words, env=self.environment, stdout=pipe, stderr=pipe, text=True, process_group=0, cwd=self.place
        )
        try:
            with suppress(subprocess.TimeoutExpired):
                process.wait(moment)
            for pause in (second, 0):
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGINT)  # as a terminal does
                time.sleep(pause)
            out, said = process.communicate(timeout=BOUND)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        about = f"{command}, at {moment:.2f} s and {second:.2f} s later: {process.returncode}\n{out}\n{said}"
        if "Traceback" in said:  # the interpreter had not begun to run the command line yet
            assert "commands.py" not in said, about
            return about
        assert process.returncode in (0, 1, 2, 130, -signal.SIGINT), about
        if process.returncode == 130 and "api" not in command:
            assert "Interrupted. " in said, about
        return about

    def check_nothing_is_left(self, about: str, *, cluster: bool) -> None:
        deadline = time.monotonic() + BOUND
        while left := list(self._processes(cluster=cluster)):
            assert time.monotonic() < deadline, f"{about}\nleft: {left}"
            time.sleep(0.1)
        names = [path.name for path in self.tmp.iterdir() if path.name.startswith("pghc-") and path.name[5:] != UID]
        assert names == [], about

    def _processes(self, *, cluster: bool) -> Iterator[str]:
        for process in psutil.process_iter():
            with suppress(psutil.Error):
                words = process.cmdline()
                of_cluster = cluster and any(str(self.directory) in word for word in words)
                if of_cluster or process.environ().get("PGHC_MARK") == self.mark:
                    yield " ".join(words)


UID = str(os.getuid())


def moments(command: str, longest: float) -> Iterator[tuple[float, float]]:
    dice = random.Random(f"{SEED} {command}")
    for _ in range(MOMENTS):
        yield dice.uniform(0.0, longest), dice.choice((0.0, dice.uniform(0.0, 2.0)))


@pytest.mark.timeout(60 * MOMENTS + 120)
@pytest.mark.parametrize(
    "command",
    [
        pytest.param(each, marks=() if each in SHORT else pytest.mark.exhaustive("a further interrupt"))
        for each in COMMANDS
    ],
)
def test_a_command_that_is_interrupted_twice_leaves_nothing_and_the_next_one_works(
    command: str, cluster: Embedded, tmp_path: Path
) -> None:
    sandbox = Sandbox(tmp_path, cluster.directory)
    cluster.heal_links()
    for moment, second in moments(command, COMMANDS[command]):
        about = sandbox.interrupt(command, moment, second)
        sandbox.check_nothing_is_left(about, cluster=False)
        assert eventually(lambda: cluster.status().healthy, BOUND), about  # ZooKeeper may still elect a leader
        assert all(link.delay_ms == link.nominal_ms for link in cluster.links()), about
        following = subprocess.run(
            [sys.executable, "-m", "pghc", "run", "--clients", "1", "--seconds", "0.3"],
            env=sandbox.environment, capture_output=True, text=True, timeout=90, check=False,
        )  # fmt: skip
        assert following.returncode == 0, f"{about}\nthen: {following.stdout}{following.stderr}"


@pytest.mark.exhaustive("a further interrupt")
@pytest.mark.timeout(120 * MOMENTS + 120)
@pytest.mark.parametrize("command", REPLACING)
def test_a_server_whose_replacement_is_interrupted_twice_is_back_after_up_and_nothing_is_lost(
    command: str, lossy: Embedded, tmp_path: Path
) -> None:
    sandbox = Sandbox(tmp_path, lossy.directory)
    with open_writer("causal", lossy.view("us-east")) as writer:
        rows = [writer.append(new_request_id(), 60) for _ in range(3)]
    for moment, second in moments(command, REPLACING[command]):
        if command.startswith("rebuild"):
            lossy.lose("us-east-replica-1")
        about = sandbox.interrupt(command, moment, second)
        sandbox.check_nothing_is_left(about, cluster=False)
        up = subprocess.run(
            [sys.executable, "-m", "pghc", "up"],
            env=sandbox.environment, capture_output=True, text=True, timeout=90, check=False,
        )  # fmt: skip
        assert up.returncode == 0, f"{about}\nthen: {up.stdout}{up.stderr}"
        assert eventually(lambda: lossy.status().healthy, BOUND), about
        check_nothing_lost(lossy, rows)


@pytest.mark.timeout(120 * MOMENTS + 120)
@pytest.mark.parametrize("command", ["up", pytest.param(LAB, marks=pytest.mark.exhaustive("a further interrupt"))])
def test_a_command_with_a_cluster_of_its_own_that_is_interrupted_twice_leaves_no_cluster(
    command: str, tmp_path: Path
) -> None:
    for number, (moment, second) in enumerate(moments(command, OWN[command])):
        place = tmp_path / str(number)
        place.mkdir()
        sandbox = Sandbox(place, place / "cluster")
        try:
            about = sandbox.interrupt(command, moment, second)
            if Embedded(sandbox.directory).status().running:  # `up` was done before
                assert command == "up", about
                Embedded(sandbox.directory).down()
            sandbox.check_nothing_is_left(about, cluster=True)
            Embedded(sandbox.directory).up()  # the next one works
        finally:
            Embedded(sandbox.directory).down(purge=True)
            shutil.rmtree(place)
