"""The released versions whose programs, lessons and data must keep working, as files."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import pytest

from tests.helpers import ROOT
from tests.helpers.cases import exhaustive_except
from tests.helpers.git import git, lacks
from tests.released.interfaces import text

#: Each released commit, the newest first, and the prefixes of the modules whose public names it promises.
RELEASES = {
    "d574150d": ["pghc."],
    "1edb626": ["pghc."],
    "c38fe18": ["pghc."],
    "c40578d": ["pghc."],
    "dea548e": ["pghc."],
    "5e271eb": ["pghc."],
    "997a494": ["pghc."],
    "2fb4eb7": ["pghc."],
    "0808f06": [
        f"pghc.{name}"
        for name in (
            "errors",
            "chain",
            "topology",
            "zookeeper",
            "terms",
            "mutex",
            "sequencer",
            "store",
            "writers",
            "verify",
        )
    ],
}
NEWEST, *_ = RELEASES

#: Runs a test for each release. Only the newest is in each `.ci/run`.
older_releases_are_exhaustive = pytest.mark.parametrize(
    "commit", exhaustive_except(RELEASES, [NEWEST], "an older release"), indirect=True, scope="module"
)


def list_of(commit: str) -> Path:
    """The file that lists what a released version offers."""
    return ROOT / f"tests/released/{commit}.json"


def unpack(commit: str, target: Path) -> Path:
    """The files of ``commit`` in ``target``. Without that commit, the test is skipped."""
    archive = git("archive", commit) or lacks(f"commit {commit}")
    subprocess.run(["tar", "-x", "-C", target], input=archive, timeout=60, check=True)
    return target


def examples(page: Path) -> list[str]:
    """The blocks of Python on a page of the manual."""
    return re.findall(r"^```python\n(.*?)^```", page.read_text(), re.MULTILINE | re.DOTALL)


def environment(tree: Path, **more: str) -> dict[str, str]:
    """Of a process that uses the package in ``tree``."""
    path = os.pathsep.join(filter(None, [str(tree), more.pop("PYTHONPATH", "")]))
    return {**os.environ, "PYTHONPATH": path, **more}


def pghc(tree: Path, directory: Path, *arguments: str, code: int | None = 0, **more: str) -> str:
    """What ``pghc ARGUMENTS`` of the version in ``tree`` prints about the cluster in ``directory``."""
    command = [sys.executable, "-P", "-m", "pghc", *arguments]
    env = environment(tree, PGHC_DIR=str(directory), **more)
    done = subprocess.run(command, env=env, cwd=tree, capture_output=True, text=True, timeout=240, check=False)
    assert code is None or done.returncode == code, f"pghc {' '.join(arguments)}\n{done.stdout}\n{done.stderr}"
    return done.stdout


def ask(tree: Path, *arguments: str) -> dict[str, Any]:
    """What `interfaces` says of the version in ``tree``."""
    command = [sys.executable, "-P", str(ROOT / "tests/released/interfaces.py"), str(tree), *arguments]
    done = subprocess.run(command, env=environment(tree), capture_output=True, text=True, timeout=240, check=False)
    assert done.returncode == 0, done.stderr
    found: dict[str, Any] = json.loads(done.stdout)
    return found


if __name__ == "__main__":
    for commit, prefixes in RELEASES.items():
        with tempfile.TemporaryDirectory() as directory:
            list_of(commit).write_text(text(ask(unpack(commit, Path(directory)), "offers", *prefixes)))
