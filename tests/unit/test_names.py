"""Names that lessons and programs import from ``pghc``."""

from __future__ import annotations

import ast
import re
import subprocess
import sys
from pathlib import Path
from types import ModuleType

import pytest

import pghc

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize("name", dir(pghc))
def test_a_public_name_is_no_subpackage_that_happens_to_be_called_so(name: str) -> None:
    __import__("pghc.verify.checker")  # its import sets pghc.verify
    assert isinstance(getattr(pghc, name), ModuleType) is (name in ("checks", "exercises"))


def test_the_command_line_does_not_load_the_notebooks_packages() -> None:
    code = "import sys, pghc.cli.commands; sys.exit(bool({'pandas', 'matplotlib', 'IPython'} & {*sys.modules}))"
    assert subprocess.run([sys.executable, "-c", code], timeout=60).returncode == 0


def test_a_program_beside_a_checkout_called_pghc_imports_the_package_and_not_that_folder(tmp_path: Path) -> None:
    (tmp_path / "pghc").symlink_to(ROOT)
    done = subprocess.run([sys.executable, "-c", "import pghc.chain"], cwd=tmp_path, timeout=60, check=False)
    assert done.returncode == 0


def test_editors_see_the_names_that_python_exports() -> None:
    """``pghc/__init__.py`` lists each name twice."""
    [typed] = [node for node in ast.parse(Path(pghc.__file__).read_text()).body if isinstance(node, ast.If)]
    assert {name.asname: node.module for node in typed.body for name in node.names} == pghc._MODULE_OF


@pytest.mark.slow
def test_mypy_knows_the_type_of_an_exported_name_and_refuses_a_misspelt_one() -> None:
    program = "from pghc import Lab, Lap, link\nreveal_type(Lab.attach())\nreveal_type(link(1, 'a', ''))"
    command = [sys.executable, "-m", "mypy", "--config-file=", "--follow-imports=silent", "--strict", "-c", program]
    said = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=280, check=False).stdout
    assert 'Revealed type is "pghc.lab.lab.Lab"' in said
    assert re.search(r'Revealed type is "(builtins\.)?str"', said)
    assert 'has no attribute "Lap"' in said
    assert "Found 1 error" in said
