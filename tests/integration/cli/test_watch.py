"""`pghc watch` as people type it; what it says, whom it lets in, how it ends. The page in a browser: tests/browser."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest

from pghc.app.histories.history import Recorder
from pghc.cluster.embedded.backend import Embedded
from pghc.lab.live.events import Stream
from pghc.lab.live.observer import Observer
from tests.helpers.waiting import until

PATIENCE = 30  # seconds for an answer: httpx's own are 5, which a busy machine may stand still


@contextmanager
def watching(directory: Path, *options: str) -> Iterator[tuple[subprocess.Popen[str], str]]:
    """The command, and the address that it prints."""
    command = [sys.executable, "-m", "pghc", "watch", "--no-browser", *options]
    environment = {**os.environ, "PGHC_DIR": str(directory)}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as watch:
        try:
            assert watch.stdout
            yield watch, watch.stdout.readline().split()[-1]
        finally:
            watch.kill()


def test_ctrl_c_ends_the_page_also_while_somebody_looks_and_leaves_the_cluster_running(cluster: Embedded) -> None:
    with watching(cluster.directory) as (watch, address):
        base, _, token = address.partition("/#")
        shown = {"authorization": f"Bearer {token}"}
        with httpx.stream("GET", f"{base}/events", headers=shown, timeout=PATIENCE) as events:
            lines = events.iter_lines()
            assert next(lines) == "event: hello"
            assert {name for name, *_ in json.loads(next(lines)[6:])["servers"]} >= {"us-east-primary"}
            watch.send_signal(signal.SIGINT)
            assert watch.wait(60) == 130
    until("all is well", lambda: cluster.status().healthy)


def test_a_history_is_played_without_a_cluster_and_nothing_can_be_done_to_it(tmp_path: Path) -> None:
    with Recorder(tmp_path / "h.jsonl") as recorder:
        recorder.final("us-east", "us-east-primary", [])
    with watching(tmp_path / "none", "--replay", str(tmp_path / "h.jsonl")) as (_, address):
        base, _, token = address.partition("/#")
        shown = {"authorization": f"Bearer {token}"}
        answer = httpx.post(f"{base}/do", json={"do": "heal"}, headers=shown, timeout=PATIENCE)
        assert answer.status_code == 400
        assert "replay" in answer.json()["error"]
        assert httpx.get(f"{base}/save", headers=shown, timeout=PATIENCE).status_code == 409


def test_without_the_token_or_from_elsewhere_nothing_is_seen_or_done(cluster: Embedded) -> None:
    order = {"do": "kill", "node": "us-east-replica-1"}
    with watching(cluster.directory) as (_, address):
        base, _, token = address.partition("/#")
        shown = {"authorization": f"Bearer {token}"}
        with httpx.Client(base_url=base, timeout=PATIENCE) as client:
            assert client.get("/events").status_code == 401
            assert client.get("/save", headers={"authorization": "Bearer guess"}).status_code == 401
            assert client.post("/do", json=order).status_code == 401
            assert client.post("/do", json=order, headers=shown | {"origin": "http://evil.example"}).status_code == 403
            assert client.get("/").headers["content-security-policy"].startswith("default-src 'none'")
            wrong = ({"do": "none"}, {"do": "kill"}, {"do": "kill", "node": "/"}, {"do": "run", "writer": "causal"}, [])
            for bad in wrong:
                answer = client.post("/do", json=bad, headers=shown)
                assert answer.status_code == 400, bad
                assert answer.json()["error"]
            assert client.post("/do", content=b"x" * 5_000, headers=shown).status_code == 413
    until("all is well", lambda: cluster.status().healthy)


@pytest.mark.parametrize("node", ["us-east-primary", "us-east-replica-1"])
def test_a_server_that_answers_is_shown_as_running_whatever_an_older_word_said(cluster: Embedded, node: str) -> None:
    stream = Stream()

    def runs() -> bool:
        events = json.loads(b"[" + stream.since(0)[1] + b"]")
        return [each["s"] for each in events if each["k"] == "up" and each["v"] == node][-1:] == ["running"]

    with Observer(cluster, stream) as observer:
        until(f"{node} is seen", runs)
        observer.state(node, "stopped")  # as by a status that was begun before the server was back
        until(f"{node} is shown as running again", runs)
