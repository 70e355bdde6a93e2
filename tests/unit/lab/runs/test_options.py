"""A run refuses what it cannot use before it asks a server."""

import sys
import threading
from types import SimpleNamespace
lazy from colorsys import ONE_THIRD

import pytest

from pghc import Causal, Lab
from pghc.app.writers.choosing import current_class, writer_class
from pghc.cluster.topology_files import load
from pghc.errors import BadInput
from pghc.lab.runs.own_writers import code_of

LAB = Lab(SimpleNamespace(topology=load(), view=lambda _region: None))
SHARED = threading.Lock()


class Sharing(Causal):
    def write(self, requests, deadline):
        with SHARED:
            return super().write(requests, deadline)


class Annotated(Causal):
    def __init__(self, view: NotImported, step):  # noqa: F821
        super().__init__(view, step)
        self.share = ONE_THIRD


@pytest.mark.parametrize(
    ("writer", "options", "words"),
    [
        ("causal", {"nemisis": True}, "no option 'nemisis'. Did you mean nemesis"),
        ("causal", {"life": 2}, "no option 'life'"),
        ("causal", {"nemesis": 7}, "not True or False"),
        ("causal", {"nemesis": True, "seed": "7"}, "whole number"),
        ("causal", {"nemesis": True, "seconds": 3}, "Use 5 to 86,400 seconds"),
        ("causal", {"during": 5}, "not a function"),
        ("causal", {"recovery": 0}, "recovery=0"),
        (Causal.__new__(Causal), {}, "Give the class Causal"),
        (lambda _region: 1, {}, r"lab\.race"),
        (None, {}, "None is not a writer"),
        (dict, {}, "lacks"),
        (Sharing, {}, "Sharing uses `SHARED`"),
    ],
)
def test_a_run_names_the_mistake(writer, options, words):
    with pytest.raises(BadInput, match=words):
        LAB.run(writer, **options)


def test_a_seed_without_random_faults_does_not_pass_in_silence():
    with pytest.warns(UserWarning, match="Add nemesis=True"), pytest.raises(BadInput, match="no writer"):
        LAB.run("unknown", seed=7)
    with pytest.raises(BadInput, match="Add nemesis=True"):
        LAB.race(None, lambda _region: 1, seed=7)


@pytest.fixture
def file(tmp_path, monkeypatch):
    """A file in the working directory, which is not on Python's path."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [folder for folder in sys.path if folder])
    yield tmp_path / "beside.py"
    sys.modules.pop("beside", None)


def test_a_name_stands_for_the_file_as_it_is_now_and_the_imported_module_stays(file):
    file.write_text("from pghc import Causal\nclass W(Causal): ordering = 'old'")
    assert current_class("beside:W").ordering == "old"
    file.write_text("from pghc import Causal\nclass W(Causal): ordering = 'edited'")
    assert (current_class("beside:W").ordering, writer_class("beside:W").ordering) == ("edited", "old")


@pytest.mark.parametrize(("source", "words"), [("class W(", "SyntaxError"), ("\n1 / 0", "in line 2: 1 / 0")])
def test_an_error_in_the_file_is_the_users(file, source, words):
    file.write_text(source)
    with pytest.raises(BadInput, match=words):
        LAB.run("beside:W")


def test_a_writer_may_have_lazy_imports_and_annotations_that_name_nothing():
    assert code_of(Annotated, by_value=True).pickled
    assert writer_class(f"{__name__}:Annotated") is Annotated
