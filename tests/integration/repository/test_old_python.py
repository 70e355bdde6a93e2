"""From the Python of a stock Mac or Ubuntu 22.04 to the first lesson, with the real conda-forge and PyPI."""

import os
import shutil
import signal
import subprocess
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from pghc.host import directories
from pghc.host.programs import conda
from pghc.host.programs.servers import NOBODY
from tests.helpers import ROOT
from tests.helpers.waiting import until

pytestmark = pytest.mark.timeout(1800)

FIRST_OUTPUT = """
import nbclient, nbformat
lesson = nbformat.read("1-core/01-causality.ipynb", 4)
lesson.cells = [cell for cell in lesson.cells if cell.cell_type == "code"][:2]
print(nbclient.execute(lesson, startup_timeout=600).cells[-1].outputs)
"""


def not_needed(folder, names):
    """The names to leave out of a copy of the checkout. A teacher's course/ is one of them, but pghc/course is not."""
    patterns = [".*"]
    if Path(folder) == ROOT:
        patterns += ["*.egg-info", "docs", "tests", "course"]
    return shutil.ignore_patterns(*patterns)(folder, names)


class Laptop:
    """A new user who is not root, with a clone in a folder of iCloud. The only Python is an old one without pip."""

    def __init__(self, home, version):
        self.home, self.clone = home, home / "Mobile Documents/pghc"
        self.python = self.clone / ".venv/bin/python"
        self.pythons = home / ".cache/pghc/python"
        shutil.copytree(ROOT, self.clone, ignore=not_needed)
        old = conda.install("Python", [f"python={version}"], print) / "python3"
        subprocess.run([old, "-m", "venv", "--without-pip", home / "system"], check=True, timeout=120)
        for folder in os.get_exec_path({}):
            for program in Path(folder).iterdir():
                if not program.name.startswith(("python", "pip")):
                    with suppress(FileExistsError):
                        (home / "system/bin" / program.name).symlink_to(program)
        if (directories.cache() / "jars").exists():
            shutil.copytree(directories.cache() / "jars", home / ".cache/pghc/jars")
        self.user = {}
        if os.geteuid() == 0:
            subprocess.run(["chown", "-hR", str(NOBODY), home], check=True, timeout=120)
            self.user = {"user": NOBODY, "group": NOBODY, "extra_groups": []}
        # No variable names the certificates, so those of the system must count
        network = ("_PROXY", "INDEX_URL", "CONDA_CHANNEL")
        self.variables = {name: value for name, value in os.environ.items() if name.upper().endswith(network)}
        self.variables |= {"HOME": str(home), "TMPDIR": str(home), "PATH": str(home / "system/bin"), "BROWSER": "true"}

    @contextmanager
    def running(self, *command, cwd=None):
        """The block ends with Ctrl-C."""
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "process_group": 0}
        with subprocess.Popen(command, cwd=cwd or self.clone, env=self.variables, **options, **self.user) as process:
            try:
                yield process
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGINT)
                    print(process.communicate(timeout=120)[0])

    def run(self, *command, cwd=None):
        with self.running(*command, cwd=cwd) as process:
            return output_of(process)


def output_of(process):
    said, _ = process.communicate(timeout=900)
    assert process.returncode == 0, said
    return said


@pytest.fixture
def home():
    with tempfile.TemporaryDirectory(dir="/tmp") as name:  # pytest's folders are closed to other users
        yield Path(name)


@pytest.mark.exhaustive("a further installation: in the gate, the new user of `make test` has only Python 3.9")
@pytest.mark.parametrize("version", ["3.9", "3.10"])
def test_make_lab_leads_to_the_first_output_of_lesson_01(home, version):
    laptop = Laptop(home, version)
    with laptop.running("python3", "-m", "pghc", "down") as too_old:
        assert "PGHC needs Python 3.15" in too_old.communicate(timeout=60)[0]
    with laptop.running("make", "lab") as lab:
        for line in lab.stdout:
            print(line, end="")
            if "token=" in line:
                break
        assert line.startswith("http://127.0.0.1:"), "the first address is ours, which comes once the server listens"
        for hidden in laptop.clone.glob(".venv/lib/*/site-packages/*.pth"):
            hidden.unlink()
        laptop.run(laptop.clone / ".venv/bin/pghc", "lessons", cwd=home)
        assert "Hello!" in laptop.run(laptop.python, "-c", FIRST_OUTPUT, cwd=home / "pghc-lessons")
    assert laptop.run("scripts/install/venv.sh", "lab") == ""

    laptop.run(laptop.python, "-m", "pip", "uninstall", "--yes", "pghc", cwd=home)
    assert not list(laptop.clone.glob(".venv/lib/*/site-packages/pghc")), "an installation would write into the clone"
    assert (laptop.clone / "pghc/errors.py").exists()


@pytest.mark.exhaustive("it fetches Python three times")
def test_an_interrupted_fetch_two_at_once_and_a_deleted_cache_all_end_in_a_working_environment(home):
    laptop = Laptop(home, "3.10")
    with laptop.running("scripts/install/venv.sh", "run") as first:
        until("the fetch is under way", lambda: any(laptop.pythons.glob("downloads/packages/*/")))
    assert first.returncode == 130
    with (
        laptop.running("scripts/install/venv.sh", "run") as one,
        laptop.running("scripts/install/venv.sh", "run") as other,
    ):
        said = output_of(one) + output_of(other)
    assert (said.count("is too old"), said.count("Installing"), said.count("Waiting for another")) == (1, 1, 1)
    shutil.rmtree(home / ".cache")
    assert "Installing" not in laptop.run("scripts/install/venv.sh", "run")
    assert laptop.run(laptop.python, "-m", "pghc", "--version").startswith("pghc 0.")
    assert "Your copy of the lessons" in laptop.run(laptop.python, "-m", "pghc", "lessons")
