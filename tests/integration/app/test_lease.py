"""One chain, one run at a time: who comes second is told whose it is."""

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import pytest
from kazoo.client import KazooClient

from pghc.app.lease import Lease, Users
from pghc.cluster.embedded.backend import Embedded
from pghc.errors import ClusterError, InUse
from pghc.lab.lab import Lab
from pghc.lab.runs import runner
from pghc.lab.runs.crew import Crew
from pghc.topology import View
from tests.helpers.waiting import until


@pytest.fixture
def view(cluster: Embedded) -> View:
    return cluster.view("us-east")


def command(process: psutil.Process) -> str:
    with suppress(psutil.Error):  # it has just ended
        return " ".join(process.cmdline())
    return ""


@contextmanager
def begun(cluster: Embedded, *arguments: str) -> Iterator[subprocess.Popen[str]]:
    """``pghc run`` in a process of its own, once its clients are at work."""
    process = subprocess.Popen(
        [sys.executable, "-m", "pghc", "run", *arguments],
        env={**os.environ, "PGHC_DIR": str(cluster.directory)},
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, process_group=0,
    )  # fmt: skip
    try:
        deadline = time.monotonic() + 120
        while not any("child" in command(each) for each in psutil.Process(process.pid).children()):
            assert time.monotonic() < deadline
            assert process.poll() is None, process.communicate()
            time.sleep(0.05)
        yield process
    finally:
        process.kill()
        process.wait()


def refused(cluster: Embedded, writer: str, *, fresh: bool) -> str:
    """How a run is refused, which must be at once; it may not have touched the chain."""
    began = time.monotonic()
    with pytest.raises(InUse) as refusal:
        runner.run(cluster, writer, seconds=1, fresh=fresh)
    assert time.monotonic() - began < 10, "who waits for a holder does so for longer"
    return str(refusal.value)


def test_a_second_run_is_refused_with_the_holders_name_and_the_first_is_valid(cluster: Embedded) -> None:
    with begun(cluster, "--writer", "causal", "--seconds", "5") as first:
        said = refused(cluster, "causal", fresh=True)
        assert "causal" in said
        assert f"process {first.pid} of " in said
        assert "since " in said
        assert "naive" not in said
        output, _ = first.communicate(timeout=150)
    assert first.returncode == 0, output
    assert "Valid" in output


def test_a_run_that_continues_with_the_same_writer_shares_and_with_another_is_refused(cluster: Embedded) -> None:
    at_work, may_end = threading.Event(), threading.Event()

    def last(crew: Crew) -> None:
        """The first run ends when the others have written all: who writes while it reads the regions is in its way."""
        at_work.set()
        while not may_end.is_set() and not crew.wait(0.1):
            pass
        crew.end()

    def then_end(crew: Crew) -> None:
        crew.wait(200)  # until its clients have ended
        may_end.set()

    with ThreadPoolExecutor(1) as pool:
        first = pool.submit(runner.run, cluster, "causal", seconds=200, during=last)
        try:
            assert at_work.wait(60)
            refused(cluster, "locked", fresh=False)
            assert Lab(cluster).append("ap-south")
            second = runner.run(cluster, "causal", clients=1, seconds=2, fresh=False, during=then_end)
        finally:
            may_end.set()
        assert second.appends > 0
        verdict = first.result(150).verdict
    assert verdict.valid, str(verdict)


def test_a_run_whose_process_was_killed_frees_the_chain(
    cluster: Embedded, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))  # the killed run cannot delete its files
    with begun(cluster, "--writer", "causal", "--seconds", "60") as first:
        first.send_signal(signal.SIGKILL)
        first.wait()
        monkeypatch.setattr("socket.gethostname", lambda: "name-in-another-network")
        run = runner.run(cluster, "causal", clients=1, seconds=1)
    assert run.verdict.valid, str(run.verdict)


def test_only_one_of_many_concurrent_attempts_gets_the_lease(view: View) -> None:
    had: list[Lease] = []
    told: list[str] = []
    start = threading.Barrier(8)

    def come(number: int) -> None:
        start.wait()
        try:
            had.append(Lease(view, f"visitor {number}", "causal", fresh=True))
        except InUse as error:
            told.append(str(error))

    threads = [threading.Thread(target=come, args=(number,)) for number in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(timeout=30)
    try:
        assert len(had) == 1
        assert len(told) == 7
    finally:
        for lease in had:
            lease.close()


def end_session(lease: Lease, view: View) -> None:
    """End the lease's session, as a long pause of its holder does: another client takes it over and closes it."""
    who = view.credentials

    def ended() -> bool:
        thief = KazooClient(
            view.zookeeper_hosts, client_id=lease.client.client_id,
            auth_data=[("digest", f"{who.zookeeper_user}:{who.zookeeper_password}")],
        )  # fmt: skip
        thief.start(10)
        thief.stop()
        thief.close()
        return lease.lost.wait(5)

    until("the session has ended", ended)  # the lease's client may have taken it back before it was closed


def test_an_expired_lease_is_taken_again_if_the_chain_was_not_used(view: View) -> None:
    with Lease(view, "a run", "causal", fresh=True) as lease:
        end_session(lease, view)
        lease.check()
        with pytest.raises(InUse, match="a run"):
            Lease(view, "a newcomer", "locked", fresh=True)


def test_an_expired_lease_fails_its_check_if_the_chain_was_used(view: View) -> None:
    with Lease(view, "a run", "causal", fresh=True) as lease:
        end_session(lease, view)
        with Lease(view, "a newcomer", "locked", fresh=True), pytest.raises(ClusterError, match="a newcomer"):
            lease.check()
        with pytest.raises(ClusterError, match="a process that has ended"):
            lease.check()


def test_a_new_lease_waits_for_the_old_session_to_expire(view: View, monkeypatch: pytest.MonkeyPatch) -> None:
    lease = Lease(view, "a run", "causal", fresh=True)
    end_later = threading.Timer(1.0, lease.client.end)
    monkeypatch.setattr(lease.client, "end", end_later.start)  # as if no server had heard of it
    lease.close()
    with Lease(view, "the next run", "causal", fresh=True):
        pass
    end_later.join()


def test_only_writers_of_the_same_ordering_share_a_lease(view: View) -> None:
    with (
        Lease(view, "a run", "causal", fresh=True),
        Lease(view, "one more", "causal", fresh=False),
        pytest.raises(InUse, match=r"a run.*one more"),
    ):
        Lease(view, "a stranger", "locked", fresh=False)


def test_ask_finds_a_run_that_the_watch_has_not_reported_yet(view: View, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a cut the writer's session may be back, and let its appends go, before that of the users is."""
    with Users(view) as users:
        users.ask(10)
        heard = threading.Event()
        monkeypatch.setattr(users._client, "retry", lambda *_, **__: heard.wait(60))
        with Lease(view, "a run", "causal", fresh=True):
            users.check()
            with pytest.raises(InUse, match="a run"):
                users.ask(10)
            heard.set()
