"""A machine for the scripts of cluster/, made up of the programs in one directory, some of them stand-ins."""

import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

from tests.helpers import ROOT

CLUSTER = ROOT / "cluster"
TOOLS = (
    "bash",
    "cat",
    "chmod",
    "cut",
    "date",
    "dirname",
    "env",
    "grep",
    "head",
    "id",
    "ln",
    "ls",
    "mkdir",
    "mv",
    "paste",
    "ps",
    "rm",
    "rmdir",
    "touch",
    "tee",
)
#: Seconds: for a script, also on a busy machine; for the stand-in of kind, which must take longer.
WAIT, LONG = 120, 250
TOOLS += ("printf", "realpath", "sed", "sha256sum", "sleep", "sort", "tail", "timeout", "tr", "uname", "wc")


class Machine:
    """A PATH of its own, and a checkout whose scripts/install/venv.sh only writes its argument to ``installs``."""

    def __init__(self, directory: Path) -> None:
        if sys.platform != "linux":
            pytest.skip("the scripts' tests need Linux, with its /proc and its GNU tools")
        if not has_bash_5():
            pytest.skip("the scripts need bash 5 and timeout")
        self.checkout, self.installs = directory / "checkout", directory / "installs"
        shutil.copytree(CLUSTER, self.checkout / "cluster")
        for name in (".python-version", ".venv", "pghc"):
            (self.checkout / name).symlink_to(ROOT / name)
        self.script("scripts/install/venv.sh", f'echo "$1" >> {self.installs}')
        self.programs = directory / "bin"
        self.programs.mkdir()
        self.cache = directory / "cache"
        self.variables: dict[str, str] = {}
        self.links(*TOOLS)
        self.has("df", "true")  # it reports no lack of space
        self.has_room()

    def links(self, *tools: str) -> None:
        """The real programs of these names."""
        for tool in tools:
            if found := shutil.which(tool):
                (self.programs / tool).symlink_to(found)

    def has_room(self, megabytes: int = 8000, inotify: int = 1024) -> None:
        limits = f"*MemAvailable*) echo {megabytes} ;; *inotify*) echo {inotify} ;;"
        self.has("awk", f'case "$*" in {limits} *) exec {shutil.which("awk")} "$@" ;; esac')

    def has(self, program: str, script: str) -> None:
        self.script(self.programs / program, script)

    def has_kubectl(self, script: str = "exit 0", version: str = "Client Version: v1.34.3") -> None:
        self.has("kubectl", f"[ \"$1\" != version ] || {{ echo '{version}'; exit; }}\n{script}")

    def script(self, path: str | Path, script: str) -> None:
        file = self.checkout / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.unlink(missing_ok=True)
        file.write_text(f"#!{shutil.which('bash')}\n{script}\n")
        file.chmod(0o755)

    def python(self, script: str) -> None:
        """A stand-in for the Python of .venv."""
        venv = self.checkout / ".venv"
        if venv.is_symlink():
            venv.unlink()
            venv.mkdir()
        self.script(".venv/bin/python", script)

    def up(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return self.run("up.sh", *arguments)

    def run(self, script: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        command = [self.checkout / "cluster" / script, *arguments]
        where = {"env": self.environment | {"PGHC_CACHE": self.cache.name}, "cwd": self.cache.parent}  # relative
        return subprocess.run(command, capture_output=True, text=True, timeout=WAIT, check=False, **where)

    @property
    def environment(self) -> dict[str, str]:
        directories = dict.fromkeys(("HOME", "PGHC_CACHE", "PGHC_ENGINE"), str(self.cache))
        offline = {"PGHC_CONDA_CHANNEL": (self.cache / "no-channel").as_uri()}
        return {"PATH": str(self.programs)} | offline | directories | self.variables


#: An engine with no cluster in it, and with the stock node image.
ENGINE = 'case "$1 $2" in "ps --all") ;; "info --format") echo /;; esac'


def refused(done: subprocess.CompletedProcess[str], what: str, remedy: str) -> None:
    assert done.returncode == 2, done
    first, *rest = done.stderr.splitlines()
    assert first.startswith("error: ")
    assert what in first
    assert remedy in "\n".join(rest)


@cache
def has_bash_5() -> bool:
    """Whether the scripts can run here. macOS comes with bash 3.2."""
    command = ["sh", "-c", "command -v timeout && bash -c '((BASH_VERSINFO >= 5))'"]
    return subprocess.run(command, capture_output=True, timeout=WAIT, check=False).returncode == 0
