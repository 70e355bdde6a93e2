"""A script of cluster/ learns that a progress line shows its steps. The script is a stand-in."""

from pghc.cluster.kubernetes import programs
from tests.helpers.scripted import WAIT, Machine


def test_a_script_learns_that_its_steps_go_to_a_progress_line(tmp_path, monkeypatch):
    machine = Machine(tmp_path)
    machine.script("cluster/up.sh", 'echo "${PGHC_PROGRESS_LINE:-no}"')
    monkeypatch.setattr(programs, "SCRIPTS", machine.checkout / "cluster")
    monkeypatch.delenv("PGHC_PROGRESS_LINE", raising=False)
    steps = []
    programs.run_script("up.sh", [], WAIT, steps.append)
    assert steps == ["yes"]
