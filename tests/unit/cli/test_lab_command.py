"""The last line of `pghc lab` on Kubernetes. JupyterLab is a stand-in."""

import os
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest.mock import patch

import pytest
from jupyterlab.labapp import LabApp

from pghc.cli import interrupts, lessons
from pghc.cluster.interface import Status
from pghc.cluster.kubernetes.clusters import Clusters
from pghc.cluster.kubernetes.kind import Kind

Serve = Callable[..., None]


@pytest.fixture
def serve(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Serve]:
    """Runs the command beside a running cluster, with a function in place of JupyterLab."""
    monkeypatch.setattr(Kind, "status", lambda _: Status("kind", "x", True, [], []))
    for name in ("install", "finish"):  # the signals belong to pytest
        monkeypatch.setattr(interrupts, name, lambda: None)
    monkeypatch.setattr(interrupts, "_left", "")

    def run(jupyterlab: Callable[[], object], backend: str = "kind") -> None:
        monkeypatch.setattr(LabApp, "launch_instance", lambda *_: jupyterlab())
        lessons.lab(tmp_path / "lessons", 0, False, backend, None)

    with patch.dict(os.environ, PATH=str(tmp_path), PGHC_CACHE=str(tmp_path)):
        yield run


def test_after_ctrl_c_only_the_last_line_says_what_is_left(
    serve: Serve, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    serve(lambda: monkeypatch.setattr(interrupts, "code", 130))
    assert "still runs" not in capsys.readouterr().out
    assert interrupts.farewell().startswith("Interrupted. The cluster still runs: `")
    assert "/pghc down" in interrupts.farewell(), "the user's own terminal does not find pghc by its name"


def test_no_advice_says_that_pghc_down_stops_a_real_cluster(serve, monkeypatch, capsys):
    monkeypatch.setattr(Clusters, "status", Kind.status)
    monkeypatch.setattr(lessons, "start_even_if_broken", lambda _: True)
    serve(lambda: None, "kubernetes")
    assert "pghc down" not in capsys.readouterr().out
