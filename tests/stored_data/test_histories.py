"""Histories and recordings of earlier versions get the verdicts that they got then."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers import ROOT
from tests.helpers.release import RELEASED, VERSION_0_7, VERSION_0_8, environment

JUDGE = """
import pathlib, sys
{imports}
for path in sorted(pathlib.Path(sys.argv[1]).glob("*.jsonl.gz")):
    verdict = check(read(path))
    print(path.name, verdict.valid, verdict.checked.get("entries"))
"""
EARLIER_IMPORTS = "from pghc.verify.checker import check; from pghc.verify.history import read"
IMPORTS = "from pghc import check_history as check, read_history as read"
#: The histories of two short runs, as that commit has written them.
HISTORIES = Path(__file__).with_name("histories_of_0808f06")


@pytest.mark.parametrize(
    ("version", "folder"),
    [
        *((version, "docs/recordings") for version in (RELEASED, VERSION_0_8, VERSION_0_7, "0808f06")),
        pytest.param("0808f06", HISTORIES, id="runs"),
    ],
)
def test_each_file_has_the_same_verdict_and_as_many_entries(files_of, version, folder):
    old = files_of(version)

    def judge(tree, imports):
        command = [sys.executable, "-P", "-c", JUDGE.format(imports=imports), old / folder]
        return subprocess.check_output(command, env=environment(tree), text=True, timeout=240)

    then, now = judge(old, IMPORTS if version in (RELEASED, VERSION_0_8) else EARLIER_IMPORTS), judge(ROOT, IMPORTS)
    assert {"True", "False"} <= {*then.split()}
    assert now == then
