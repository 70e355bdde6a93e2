"""Scripts and running clusters of a released version call its modules with ``python -m``."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from pghc._host import server_programs
from tests.helpers import ROOT
from tests.helpers.release import environment, older_releases_are_exhaustive
from tests.released.interfaces import is_public_module

IS_MAIN = 'if __name__ == "__main__":'
#: Prints the file that ``python -m`` runs, for each module.
FIND = """
import importlib.util, json, sys
files = {}
for name in sys.argv[1:]:
    spec = importlib.util.find_spec(name)
    if spec and spec.origin and spec.submodule_search_locations is not None:
        spec = importlib.util.find_spec(f"{name}.__main__")
    files[name] = spec and spec.origin
print(json.dumps(files))
"""


def python(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-P", *arguments]
    return subprocess.run(command, env=environment(ROOT), capture_output=True, text=True, timeout=240, check=False)


@older_releases_are_exhaustive
def test_every_released_entry_point_has_a_file_that_runs(commit: str, released: Path) -> None:
    names = []
    for path in released.glob("pghc/**/*.py"):
        name = ".".join(path.relative_to(released).with_suffix("").parts)
        is_entry_point = path.stem == "__main__" or IS_MAIN in path.read_text()
        name = name.removesuffix(".__main__")
        if is_entry_point and is_public_module(name):
            names.append(name)
    if commit == "0808f06":  # it promised none of its clients' processes
        names.remove("pghc.workload.beginner")
    assert "pghc.cluster.local.supervisor" in names
    files = json.loads(python("-c", FIND, *names).stdout)
    for name, file in files.items():
        assert file, f"python -m {name} has no file"
        assert file.endswith("__main__.py") or IS_MAIN in Path(file).read_text(), f"python -m {name} does nothing"


@pytest.mark.parametrize(
    ("arguments", "code", "said"),
    [
        ("pghc.cluster.conda", 2, "NAME SPEC..."),
        ("pghc.cluster.conda_installer only-one", 1, "expected at least 4, got 1"),
        ("pghc.cluster.local.maven . no-coordinates", 1, "expected 3, got 1"),
        ("pghc.cluster.local.tools postgres", 0, ""),
    ],
)
def test_an_entry_point_that_has_moved_gets_its_arguments(arguments: str, code: int, said: str) -> None:
    server_programs.find_postgres(print)  # so that the command has nothing to fetch
    done = python("-m", *arguments.split())
    assert done.returncode == code, done.stderr
    assert said in done.stderr
    assert "Warning" not in done.stderr


def test_the_guard_of_a_released_cluster_still_ends_its_servers(tmp_path: Path) -> None:
    postgres = shutil.copy("/bin/sh", tmp_path / "postgres")  # the guard knows a server by its name and its directory
    with subprocess.Popen([postgres, "-c", "read -r line"], cwd=tmp_path, stdin=subprocess.PIPE) as server:
        assert python("-m", "pghc.cluster.local.processes", tmp_path).returncode == 0
        assert server.wait(timeout=10) == -9
