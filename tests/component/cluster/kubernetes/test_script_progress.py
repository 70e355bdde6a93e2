"""A script of cluster/ learns that a progress line shows its steps. The script is a stand-in."""

import time

import pytest

from pghc.cluster.kubernetes import programs
from pghc.errors import ClusterError
from tests.helpers.scripted import WAIT, Machine


def test_a_script_learns_that_its_steps_go_to_a_progress_line(tmp_path, monkeypatch):
    machine = Machine(tmp_path)
    machine.script("cluster/up.sh", 'echo "${PGHC_PROGRESS_LINE:-no}"')
    monkeypatch.setattr(programs, "SCRIPTS", machine.checkout / "cluster")
    monkeypatch.delenv("PGHC_PROGRESS_LINE", raising=False)
    steps = []
    programs.run_script("up.sh", [], WAIT, steps.append)
    assert steps == ["yes"]


def test_a_script_that_reports_steps_gets_more_time_but_not_for_ever(tmp_path, monkeypatch):
    machine = Machine(tmp_path)
    machine.script("cluster/up.sh", "while echo step; do sleep 0.1; done")
    monkeypatch.setattr(programs, "SCRIPTS", machine.checkout / "cluster")
    monkeypatch.setattr(programs, "_EXTENSION", 1.3)
    begin = time.monotonic()
    with pytest.raises(ClusterError, match="did not end"):
        programs.run_script("up.sh", [], 3, lambda _: None)
    assert time.monotonic() - begin > 3.8
