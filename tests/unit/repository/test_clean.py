"""`make clean` keeps files that only resemble PGHC's."""

import os
import shutil
import subprocess

from tests.helpers import ROOT


def run(folder, *command):
    env = {"PATH": os.environ["PATH"], "HOME": str(folder)}
    return subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, timeout=60, check=True).stdout


def test_clean_keeps_a_link_named_like_a_lock_and_bytecode_outside_a_cache(tmp_path):
    shutil.copytree(ROOT / "scripts", tmp_path / "scripts")
    (bytecode := tmp_path / "scripts/mine.cpython-311.pyc").touch()
    (link := tmp_path / ".venv.lock").symlink_to(bytecode)
    run(tmp_path, "scripts/make/clean.sh")
    assert link.is_symlink()
    assert bytecode.exists()
