"""Child processes: of the embedded backend, and of a run."""

from __future__ import annotations

import asyncio
import select
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import psutil
import pytest
from waiting import until

from pghc.chain import Row
from pghc.cluster.local.processes import Command, Processes, kill
from pghc.cluster.topologies import load
from pghc.errors import ClusterError
from pghc.topology import Credentials, View
from pghc.verify.history import Read, Recorder
from pghc.workload import forks
from pghc.workload.clients import Job
from pghc.workload.processes import ClientProcesses, recorded

#: A process whose child takes its time to end: it has much memory to give back.
FAMILY = """
import os, time
child = os.fork()
if child == 0:
    held = bytearray(os.urandom(1 << 20)) * 300
    print("ready", flush=True)
time.sleep(60)
"""


def state(process: psutil.Process) -> str:
    with suppress(psutil.NoSuchProcess):  # a zombie goes at any moment
        return process.status() if process.is_running() else "gone"
    return "gone"


def test_who_is_killed_is_gone_with_all_its_children(tmp_path: Path) -> None:
    async def scenario() -> list[str]:
        command = Command([sys.executable, "-c", FAMILY], tmp_path, {})
        process = Processes().start(command, tmp_path / "log")
        deadline = time.monotonic() + 50
        while "ready" not in process.written():
            assert time.monotonic() < deadline
            await asyncio.sleep(0.05)
        family = [psutil.Process(process.pid), *psutil.Process(process.pid).children()]
        assert len(family) == 2
        await kill(process, patience=60)
        return [state(each) for each in family]

    assert set(asyncio.run(scenario())) <= {"gone", psutil.STATUS_ZOMBIE}


def test_of_who_was_killed_what_was_recorded_counts_and_what_has_no_answer_is_indefinite(tmp_path: Path) -> None:
    times = iter(range(0, 900_000_000, 100_000_000))
    row = Row(1, "us-east-primary", "")
    with Recorder(path := tmp_path / "h.jsonl", clock=lambda: next(times)) as recorder:
        about = ("us-east/1", "us-east", "append")
        recorder.invoke(*about, "a", "us-east-primary")
        recorder.info(*about, "a", "us-east-primary", "no answer")
        recorder.invoke(*about, "a", "us-east-primary")
        recorder.ok(*about, "a", "us-east-primary", row)
        recorder.invoke(*about, "b", "us-east-primary")
        recorder.fail(*about, "b", "us-east-primary", "no quorum")
        recorder.invoke("us-east/1", "us-east", "read", None, "us-east-replica-1")
        recorder.ok("us-east/1", "us-east", "read", None, "us-east-replica-1", Read(0, 1))
        recorder.invoke(*about, "c", "us-east-primary")
    with path.open("ab") as file:
        file.write(b'{"time":900000000,"process":"us-east/1","region')
    assert recorded(str(path)) == ({"ok": 1, "fail": 1, "info": 2, "reads": 1}, [300.0])


BROKEN = """
from contextlib import nullcontext

class Broken(nullcontext):
    steps, ordered, exactly_once = (), False, False

    def __init__(self, view, step):
        super().__init__(self)
        print("hello", flush=True)

    def append(self, request_id, timeout):
        return time.monotonic()

class Hanging(Broken):
    def __init__(self, view, step):
        __import__("time").sleep(200)
"""


@pytest.fixture
def job(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Job:
    (tmp_path / "broken_writer.py").write_text(BROKEN)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    view = View("us-east", load(), {}, Credentials())
    return Job(view, "broken_writer:Broken", clients=2, seconds=60, reads=0, timeout=5, path=None, in_flight=0, seed=0)


def test_a_writer_may_print_and_an_error_that_ends_all_its_clients_is_raised(
    job: Job, capfd: pytest.CaptureFixture[str]
) -> None:
    with ClientProcesses([job]) as clients:
        clients.go()
        with pytest.raises(ClusterError, match=r"NameError: name 'time' is not defined, in line 12: return time\."):
            until("the clients have ended", clients.finished)
    assert "hello" in capfd.readouterr().err


def test_clients_end_by_themselves_while_their_writer_hangs_in_opening(
    job: Job, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pghc.workload.processes.READY", 0.1)
    monkeypatch.setattr(forks, "ENDING", 100)  # as if their parent were dead, and could not kill them
    began = time.monotonic()
    with pytest.raises(ClusterError, match="not ready"):
        ClientProcesses([replace(job, writer="broken_writer:Hanging")] * 2)
    assert time.monotonic() - began < 60


def test_clients_that_hang_are_killed_when_their_run_ends(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "hanging.py").write_text(
        "import os, time\nfrom pghc.workload.forks import split\n"
        "given, said = split()\nsaid.write(b'%s %d\\n' % (given.readline().strip(), os.getpid()))\nsaid.flush()\n"
        "time.sleep(100)\n"
    )
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.setattr(forks, "ENDING", 0.1)
    pids = set()
    with forks.started("hanging", 3) as pipes:
        for word, (given, answers) in zip((b"a", b"b", b"c"), pipes, strict=True):
            given.write(word + b"\n")
            given.flush()
            with answers:
                heard, pid = answers.readline().split()
            assert heard == word
            pids.add(int(pid))
    assert len(pids) == 3
    until("they have ended", lambda: not any(map(psutil.pid_exists, pids)), 30)


def test_a_client_that_ends_is_noticed_while_others_run_and_all_end_with_their_input(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "reading.py").write_text(
        "from pghc.workload.forks import split\ngiven, said = split()\n"
        "given.readline()\nsaid.write(b'bye')\nsaid.close()"
    )
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    with forks.started("reading", 2) as [(given, first), (_, second)], first:
        given.write(b"\n")
        given.flush()
        assert first.read(3) == b"bye"
        assert select.select([first], [], [], 30)[0], "no other process keeps its output open"
    with second:
        assert second.read() == b"bye", "it has ended by itself, and was not killed"


@pytest.mark.skipif(not forks.FORKING, reason="only forks have a process that watches over them")
@pytest.mark.parametrize(
    ("client", "owner"), [("given.read()", "pass"), ("time.sleep(100)", "os.kill(os.getpid(), 9)")]
)
def test_what_a_client_has_started_ends_with_its_run_and_with_a_killed_owner(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, client: str, owner: str
) -> None:
    (tmp_path / "starting.py").write_text(
        "import subprocess, time\nfrom pghc.workload.forks import split\ngiven, said = split()\n"
        f"said.write(b'%d\\n' % subprocess.Popen(['sleep', '100']).pid)\nsaid.flush()\n{client}\n"
    )
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    program = (
        "import os\nfrom pghc.workload.forks import started\nwith started('starting', 1) as [(_, said)]:\n"
        f"    print(int(said.readline()), flush=True)\n    {owner}\n"
    )
    pid = int(subprocess.run([sys.executable, "-c", program], stdout=subprocess.PIPE, timeout=60, check=False).stdout)
    until("it has ended", lambda: not psutil.pid_exists(pid), 30)
