"""Users may have any version of a dependency that pyproject.toml allows."""

import subprocess
from tempfile import TemporaryDirectory

import pytest

from tests.helpers import ROOT


@pytest.mark.exhaustive("it installs all packages once more")
@pytest.mark.timeout(1500)
def test_the_package_works_with_the_lowest_version_of_each_dependency() -> None:
    with TemporaryDirectory(prefix="pghc-lowest-") as venv:
        done = subprocess.run(["scripts/checks/lowest.sh", venv], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
