"""Programs that use 5e271eb's `pghc.explore`, its JSON and `check_setup` get the same answers today."""

import subprocess
import sys

import pytest

from tests.helpers import ROOT
from tests.helpers.release import environment
from tests.released import checkers


@pytest.mark.parametrize(
    "version", ["today", pytest.param("5e271eb", marks=pytest.mark.exhaustive("it runs only released code"))]
)
@pytest.mark.parametrize("program", checkers.PROGRAMS)
def test_a_released_program_gets_its_answers(program, version, cluster, files_of, tmp_path):
    tree = ROOT if version == "today" else files_of(version)
    env = environment(tree, PGHC_DIR=str(cluster.directory), PGHC_BACKEND="embedded")
    command = [sys.executable, "-P", checkers.__file__, program]
    done = subprocess.run(command, env=env, cwd=tmp_path, capture_output=True, text=True, timeout=280)
    assert done.returncode == 0, done.stderr
