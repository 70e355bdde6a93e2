"""An author tries the check of their own lesson with `scripts/mutants.py`."""

import subprocess
import sys

import nbformat
from nbformat.v4 import new_code_cell, new_notebook

from tests.helpers import ROOT

WEAK_CHECK = """
from pghc.course.checking.checker import checker, expect

@checker
def check_late(is_late):
    expect(is_late(1, 2), True, "1 and 2", "1 is less")
    return "Right."
"""


def test_a_green_mutant_fails_the_run_until_its_reason_is_given(tmp_path):
    (tmp_path / "my_checks.py").write_text(WEAK_CHECK)
    check = new_code_cell("check_late(is_late)", metadata={"tags": ["check-late"]})
    cells = [new_code_cell("from my_checks import check_late"), check]
    nbformat.write(new_notebook(cells=cells), tmp_path / "20-late.ipynb")
    (tmp_path / "solutions").mkdir()
    (tmp_path / "solutions/20-late.py").write_text("def is_late(a, b):\n    return a < b\n")
    command = [sys.executable, ROOT / "scripts/mutants.py", "--lesson", tmp_path / "20-late.ipynb"]

    first = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    summary, _, entries = first.stdout.partition("\n")
    assert (first.returncode, summary) == (1, "20-late: 2 mutants, 1 not red, 1 unexplained"), first.stderr
    assert "+ return a <= b" in entries

    (tmp_path / "right_mutants").mkdir()
    (tmp_path / "right_mutants/20-late.toml").write_text(entries.replace('reason = ""', 'reason = "Never equal."'))
    second = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert (second.returncode, second.stdout) == (0, "20-late: 2 mutants, 1 not red, 0 unexplained\n"), second.stderr
