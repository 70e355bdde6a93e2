"""Which tests are left to the weekly run, and that this run takes them."""

import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests import selection, weekly
from tests.helpers import ROOT
from tests.helpers.scripted import Machine


class Item(SimpleNamespace):
    """A collected test, as far as the selection needs it."""

    def add_marker(self, name):
        self.markers.add(name)

    def get_closest_marker(self, name):
        return name in self.markers


def in_every_run(*names: str) -> list[str]:
    """Those of these tests that the selection does not mark exhaustive."""
    items = {name: Item(nodeid=f"tests/{name}", path=Path(), markers=set(), fixturenames=[]) for name in names}
    list(selection.pytest_collection_modifyitems(list(items.values())))
    return [name for name, item in items.items() if "exhaustive" not in item.markers]


@pytest.fixture
def patterns(monkeypatch):
    monkeypatch.setattr(weekly, "REPETITIONS", {"a reason": ("a.py::test_again", "a.py::*old*")})
    monkeypatch.setattr(weekly, "SAMPLED", ("b.py::test_one", "b.py::test_other"))
    monkeypatch.setattr(weekly, "EVERY", 3)


def test_a_repetition_is_left_to_the_weekly_run_by_its_name_or_its_case(patterns):
    kept = ["a.py::test_release[new]", "a.py::test_release[newer]", "c.py::test_again"]
    assert in_every_run("a.py::test_again", "a.py::test_release[old]", *kept) == kept


def test_every_run_takes_the_first_and_then_every_third_case_of_each_sampled_test(patterns):
    cases = [f"b.py::test_{name}[{case}]" for name in ("one", "other") for case in range(4)]
    assert in_every_run(*cases) == [f"b.py::test_{name}[{case}]" for name in ("one", "other") for case in (0, 3)]


@pytest.mark.parametrize(
    ("stage", "markers"),
    [
        ("kind", "-m kind and not exhaustive"),
        ("weekly_kind", "-m kind and exhaustive"),
        ("weekly", "WHICH=(exhaustive or essential or django) and not kind"),
    ],
)
def test_only_the_weekly_stages_ask_for_the_exhaustive_tests(tmp_path, stage, markers):
    machine = Machine(tmp_path)
    shutil.copytree(ROOT / ".ci", machine.checkout / ".ci")
    machine.links("nice")
    machine.has("make", 'echo "$*"')
    machine.script("cluster/test.sh", 'echo "$*"')
    assert f"{markers}\n" in machine.run("../.ci/run", stage).stdout
