"""The code of lesson 16 with the right answers, and with one mistake if asked for."""

import inspect
import json
import runpy

import pytest

from tests.helpers import ROOT
from tests.helpers import raft_mistakes as mistakes
from tests.helpers.raft_snapshots import Snapshotting

NOTEBOOKS = ROOT / "notebooks"


def cells(name="16-simulation") -> list[str]:
    return ["".join(cell["source"]) for cell in json.loads((NOTEBOOKS / f"2-deeper/{name}.ipynb").read_text())["cells"]]


def source() -> str:
    classes = [cell for cell in cells() if cell.startswith("class ") and "..." not in cell]
    solutions = [path.read_text() for path in sorted(NOTEBOOKS.glob("solutions/16-*.py"))]
    snapshots = inspect.getsource(inspect.getmodule(Snapshotting))
    return "\n".join([*classes, *solutions, mistakes.PINGS, mistakes.ROUNDS, snapshots])


@pytest.fixture
def raft(tmp_path):
    """Gives the names of the lesson and of the right answers, with ``instead`` in place of ``part``."""

    def names(part="", instead=""):
        assert part in source()
        (tmp_path / "lesson.py").write_text(source().replace(part, instead))
        return runpy.run_path(str(tmp_path / "lesson.py"))

    return names
