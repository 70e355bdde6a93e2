"""Gives each run a temporary folder of its own, and deletes it at the end.

Tests kill programs, which then cannot delete their files. To keep the folders of `tmp_path`, pass --basetemp.
"""

import tempfile
from pathlib import Path

import pytest


def pytest_configure(config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):  # it has inherited the folder
        return
    folder = tempfile.TemporaryDirectory(prefix="pghc-", ignore_cleanup_errors=True)
    Path(folder.name).chmod(0o755)  # root's servers run as another user
    patch = pytest.MonkeyPatch()
    patch.setenv("TMPDIR", folder.name)
    patch.setattr(tempfile, "tempdir", folder.name)
    config.add_cleanup(folder.cleanup)
    config.add_cleanup(patch.undo)
