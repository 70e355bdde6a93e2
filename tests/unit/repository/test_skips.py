"""What cannot be tested on a machine says so, and does not fail."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers import ROOT
from tests.helpers.release import unpack


@pytest.mark.exhaustive("it starts pytest once more")
def test_without_a_container_engine_lessons_on_kubernetes_are_skipped_with_the_reason(tmp_path: Path) -> None:
    lesson = "tests/kind/lessons/test_01_causality.py"
    command = [sys.executable, "-m", "pytest", "-q", "-rs", "-p", "no:cacheprovider", lesson]
    without = {name: value for name, value in os.environ.items() if name not in ("CI", "PGHC_KIND", "DOCKER_HOST")}
    without |= {"PATH": os.defpath, "PGHC_CACHE": str(tmp_path), "DOCKER_HOST": f"unix://{tmp_path}/nobody"}
    done = subprocess.run(command, cwd=ROOT, env=without, capture_output=True, text=True, timeout=280, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "no cluster on Kubernetes: " in done.stdout
    assert "passed" not in done.stdout
    assert "failed" not in done.stdout


@pytest.mark.parametrize(("demanded", "outcome"), [("", pytest.skip.Exception), ("1", pytest.fail.Exception)])
def test_a_missing_commit_skips_unless_history_is_demanded(demanded, outcome, tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("PGHC_DEMAND_HISTORY", demanded)
    with pytest.raises((pytest.skip.Exception, pytest.fail.Exception), match="commit 0000000") as raised:
        unpack("0000000", tmp_path)
    assert raised.type is outcome
