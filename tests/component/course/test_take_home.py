"""The file that a reader takes home runs without the notebook."""

import json
import math
import os
import runpy
import subprocess
import sys

import pytest

from pghc import Wrong, take_home
from pghc.errors import BadInput


@pytest.mark.parametrize("value", [math.inf, -math.inf, 0.5, None, b"id", 'select "a"\nfrom b'])
def test_a_constant_keeps_its_value_in_the_file(tmp_path, value):
    file = str(tmp_path / "order.py")
    take_home(file, CONSTANT=value)
    assert runpy.run_path(file)["CONSTANT"] == value


def test_a_name_of_ours_is_imported_from_its_public_place(tmp_path):
    take_home(str(tmp_path / "order.py"), Mistake=Wrong)
    assert "from pghc import Wrong as Mistake" in (tmp_path / "order.py").read_text()


def test_a_different_file_is_kept_and_an_equal_one_is_not_saved_again(tmp_path):
    for number in (1, 2, 2):
        take_home(str(tmp_path / "order.py"), N=number)
    assert {file.stem: runpy.run_path(str(file))["N"] for file in tmp_path.iterdir()} == {"order": 1, "order2": 2}


def test_a_program_without_a_notebook_gets_an_error(tmp_path):
    with pytest.raises(BadInput, match="THING"):
        take_home(str(tmp_path / "order.py"), THING=object())


def test_a_script_saves_its_functions(tmp_path):
    code = "from math import floor as down\ndef g(): return down(7.5)\ndef f(): return g()\n"
    (tmp_path / "script.py").write_text(f"{code}import pghc\npghc.take_home('order.py', f)")
    subprocess.run([sys.executable, "script.py"], cwd=tmp_path, check=True, timeout=120)
    assert runpy.run_path(str(tmp_path / "order.py"))["f"]() == 7


PLUS = "def plus(g):\n    return lambda: g() + 1"
MODEL = "def wait_for(connection, number, timeout): ...\nwait_for = or_model(wait_for, '04-wait')"
#: The cells of notebooks in which f() gives 7.
STYLES = {
    "alias": ["from math import floor as down, pi\ndef f(): return down(7.5)"],
    "star": ["from math import *", "def f(): return floor(7.5)"],
    "submodule": ["import xml.dom\nimport xml.sax", "def f(): return xml.dom.Node.PROCESSING_INSTRUCTION_NODE"],
    "lazy": ["lazy import xml.dom\nlazy import xml.sax", "def f(): return xml.dom.Node.PROCESSING_INSTRUCTION_NODE"],
    "optional_import": [
        "try:\n    import absent as m\nexcept ImportError:\n    import math as m",
        "f = lambda: m.isqrt(49)",
    ],
    "time": ["%%time\ndef f(): return 7"],
    "capture": [PLUS, "def f(): return 6", "%%capture\nf = plus(f)"],
    "run": ["def f(): return 0", "%%writefile ran.py\nN = 7\ndef f(): return N", "%run ran.py"],
    "own_module": ["%%writefile mine.py\ndef f(): return 7", "from mine import f"],
    "later_helper": ["def g(): return 0", "def f(): return g()", "def g(): return 7"],
    "renamed": ["def g(): return 7\nf = g\ndel g"],
    "decorator": [PLUS, "import functools\n@functools.cache\n@plus\ndef f(): return 6"],
    "wrapped_twice": [PLUS, "def f(): return 5", "f = plus(f)", "f = plus(f)"],
    "older_version": ["def f(): return 6", "old = f\ndef f(): return old() + 1"],
    "older_default": ["N = 3\ndef f(n=N): return n + N", "N = 4"],
    "partial": ["from functools import partial\nf = partial(max, 1, 7)"],
    "object": ["from datetime import timedelta as t\nT = t(3)\nT += t(4)", "def f(): return T.days"],
    "changed_data": ["D = {}\ndef fill(): D['n'] = 7\nfill()", "def f(): return D['n']"],
    "dataclass": ["import dataclasses as d\n@d.dataclass\nclass C:\n    n: int", "c = C(1)\nc.n = 7\nf = lambda: c.n"],
    "method": ["class A:\n    def n(self): return 7\nclass B(A): pass", "f = B().n"],
    "enum": ["import enum\nclass E(enum.IntEnum):\n    A = 7\nN = E.A\ndef f(): return N.value"],
    "registry": ["R = []\ndef note(g): R.append(g)", "@note\ndef g(): return 7", "def f(): return R[0]()"],
    "logger": ["import logging\nlog = logging.getLogger(__name__)\nlog.setLevel(7)\ndef f(): return log.level"],
    "display": ["def f(): return display(1) or 7"],
    "failed_cells": ["def f(): return 7\n1 / 0", "1 / 0\ndef f(): return 0", "def f(:"],
    "failed_between_drafts": ["def f(): return 7\n1 / 0\ndef f(): return 0"],
    "skipped_branch": ["def f(): return 7", "if False:\n    def f(): return 0"],
    "in_an_experiment": ["from pghc import Lab\nlab = Lab(None)", "if lab:\n    def f(): return 7"],
    "answered": ["def f(): return 7", "f = or_model(f, '04-wait')"],
    "model": [MODEL, "from time import time", "def f(): return len(wait_for(None, 0, 1)) + 7"],
    "wrapped_model": [MODEL, "old = wait_for\nwait_for = lambda: old(None, 0, 1)", "f = lambda: len(wait_for()) + 7"],
    "global": ["def start():\n    global N\n    N = 7", "def f(): return start() or N"],
    "underscores": ["__n = 7\ndef f(): return __n"],
    "main_block": ["if __name__ == '__main__':\n    def f(): return 7"],
    "restored_builtin": ["sum = 3", "del sum", "def f(): return sum([7])"],
    "changed_set": ["S = set()\ndef fill(): S.add(7)\nfill()", "def f(): return max(S)"],
    "annotations": [
        "import dataclasses as d\n@d.dataclass\nclass C:\n    n: Unknown",
        "def f() -> Other: return C(7).n",
    ],
    "forward": ["class A:\n    b: B", "class B:\n    n = 7", "def f(): return A.__annotations__['b'].n"],
    "future": ["from __future__ import annotations", "def f() -> Unknown: return 7"],
}
#: The reason, and the cells.
REFUSED = {
    "`lab`": ["from pghc import Lab\nlab = Lab(None)", "def f(): return lab"],
    "`log`": ["log = open('log', 'w')", "def f(): log.write('')"],
    "a line with": ["def f():\n    %time 7"],
    "not defined": ["def f(): return g()"],
    "KeyError": ["import os\nos.table = {1: int}", "f = vars(os)['table'][1]"],
    "different things": [MODEL, "from time import time", "def f(): return wait_for(time())"],
}
NOTEBOOKS = """
import json, pathlib, sys
from IPython import InteractiveShell
from IPython.utils.capture import capture_output
shell = InteractiveShell.instance()
for name, cells in json.load(sys.stdin).items():
    shell.reset()
    for cell in ["from pghc import or_model, take_home", *cells]:
        shell.run_cell(cell, store_history=True)
    with capture_output() as output:
        shell.run_cell(f"def main(): return f()\\nsaved = take_home('home_{name}.py', main)").raise_error()
    pathlib.Path(f"{name}.txt").write_text(output.stdout)
    del sys.modules["pghc.course.cells.cell_history"]._runs[:-1]
"""


@pytest.fixture(scope="module")
def saved(tmp_path_factory):
    """The folder in which all these notebooks have called take_home, without an error."""
    folder = tmp_path_factory.mktemp("notebooks")
    cells = json.dumps(STYLES | REFUSED).encode()
    env = os.environ | {"IPYTHONDIR": str(folder)}
    subprocess.run([sys.executable, "-c", NOTEBOOKS], input=cells, cwd=folder, env=env, check=True, timeout=200)
    return folder


@pytest.mark.parametrize("style", STYLES)
def test_the_file_computes_what_the_notebook_does(saved, style):
    assert (saved / f"{style}.txt").read_text() == f"Saved as home_{style}.py.\n"
    command = [sys.executable, "-c", f"import home_{style} as home; assert home.main() == 7"]
    subprocess.run(command, cwd=saved, check=True, timeout=60)
    assert "pghc" not in (saved / f"home_{style}.py").read_text()


@pytest.mark.parametrize("reason", REFUSED)
def test_a_notebook_is_told_why_there_is_no_file(saved, reason):
    assert reason in (saved / f"{reason}.txt").read_text().partition("was not saved")[2]
    assert not (saved / f"home_{reason}.py").exists()
