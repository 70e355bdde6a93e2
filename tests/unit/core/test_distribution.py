"""pghc-core agrees with the lab's package, and help() explains it without the manual."""

import inspect
import re
import shutil
import subprocess
import sys
import tomllib

import psycopg
import pytest

from pghc import core
from tests.helpers import ROOT


def test_the_core_has_the_version_the_licence_and_the_bounds_of_the_lab():
    lab = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    alone = tomllib.loads((ROOT / "pghc/core/pyproject.toml").read_text())["project"]
    for key in ("version", "requires-python", "license"):
        assert alone[key] == lab[key]
    clients = [each for each in lab["dependencies"] if each.startswith(("kazoo", "psycopg"))]
    assert alone["dependencies"] == [re.sub(r"\[.*\]", "", each) for each in clients]
    assert (ROOT / "pghc/core/LICENSE").read_text() == (ROOT / "LICENSE").read_text()


def test_a_renamed_core_logs_to_its_package_and_to_package_dot_stalls(tmp_path):
    """Operators configure these names, so the folders within the core are no part of them."""
    shutil.copytree(ROOT / "pghc/core", tmp_path / "order")
    code = """from order.guards import stalls
from order.support import statements
print(statements._log.name, stalls.log.name)"""
    command = [sys.executable, "-c", code]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
    assert done.stdout.split() == ["order", "order.stalls"], done.stderr


def public_callables():
    for name in core.__all__:
        value = getattr(core, name)
        if inspect.isclass(value) and issubclass(value, Exception | psycopg.Connection):
            continue
        yield pytest.param(value, id=name)
        for method_name, method in inspect.getmembers(value, inspect.isfunction):
            if not method_name.startswith("_"):
                yield pytest.param(method, id=f"{name}.{method_name}")


@pytest.mark.parametrize("value", list(public_callables()))
def test_help_explains_each_argument(value):
    explained = set(re.findall(r"``(\w+)", inspect.getdoc(value)))
    assert set(inspect.signature(value).parameters) - explained - {"self"} == set()
