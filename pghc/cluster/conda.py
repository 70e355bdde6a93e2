"""Installs programs from conda-forge into the cache, once. It needs neither conda nor root.

For shell scripts, ``python -m pghc.cluster.conda NAME SPEC...`` prints the directory of the programs.

A folder gets its name only when it is complete, and one process installs at a time. The work is done by a child process
(`pghc.cluster.conda_installer`): py-rattler's threads cannot be interrupted, and a notebook continues after Ctrl-C.
"""

from __future__ import annotations

import fcntl
import hashlib
import math
import os
import platform
import select
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import IO, NamedTuple

from pghc.cluster import shell, surroundings
from pghc.errors import ClusterError

__all__ = ["Container", "NotFetched", "folder", "install"]

#: The address of a mirror of conda-forge.
CHANNEL_VARIABLE = "PGHC_CONDA_CHANNEL"
CERTIFICATE_VARIABLES = ("SSL_CERT_FILE", "SSL_CERT_DIR")

#: How long an installation may make no progress.
SILENCE_SECONDS = 180.0
#: How long another process may take for its installation.
TURN_SECONDS = 3600.0
#: The time between two reports of progress.
REPORT_SECONDS = 5.0

CHECK_NETWORK = (
    f"The first time needs a network that reaches conda-forge. Set HTTPS_PROXY to your proxy, or {CHANNEL_VARIABLE} to "
    "the address of a mirror."
)


class NotFetched(ClusterError):
    """conda-forge cannot be reached, or lacks a package for this system."""


class Container(NamedTuple):
    """The Linux container into which programs will be copied: conda's name of its platform, and their folder there."""

    platform: str
    folder: str


def folder(name: str, specs: Sequence[str], container: Container | None = None) -> Path:
    """Where `install` puts these packages. The folder exists only if they are complete."""
    system = container or (sys.platform, platform.machine())  # machines may share a home
    wanted = " ".join([*system, *sorted(specs)])
    digest = hashlib.sha256(wanted.encode()).hexdigest()
    return surroundings.cache() / "conda" / f"{name.lower()}-{digest[:8]}"


def install(
    name: str, specs: Sequence[str], progress: Callable[[str], None], container: Container | None = None
) -> Path:
    """The directory of the programs of ``specs``, such as "postgresql=18". Every user may run them.

    ``name`` is one word for messages and for the folder. With ``container``, the programs run only there.
    Raises `NotFetched`, or `ClusterError` about the cache.
    """
    target = folder(name, specs, container)
    if not target.exists():
        surroundings.make_in_cache(target.parent)
        try:
            with _turn(target.parent / "lock", progress) as lock:
                if not target.exists():
                    _install(name, specs, container, target, lock, progress)
        except OSError as error:
            raise surroundings.unwritable_cache(error) from error
    return target / "bin"


@contextmanager
def _turn(path: Path, progress: Callable[[str], None]) -> Iterator[IO[str]]:
    with open(path, "a") as lock:
        if not _try_lock(lock):
            progress("waiting for another process that fetches from conda-forge")
            deadline = time.monotonic() + TURN_SECONDS
            while not _try_lock(lock):
                if time.monotonic() > deadline:
                    raise ClusterError(f"another process still holds {path}", f"End it (`fuser {path}` shows it).")
                time.sleep(0.2)
        yield lock


def _try_lock(lock: IO[str]) -> bool:
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _install(
    name: str,
    specs: Sequence[str],
    container: Container | None,
    target: Path,
    lock: IO[str],
    progress: Callable[[str], None],
) -> None:
    unfinished = target.with_name("unfinished")
    log = target.with_name("installer.log")
    channel = os.environ.get(CHANNEL_VARIABLE) or "conda-forge"
    network = surroundings.environment(*surroundings.NETWORK, *CERTIFICATE_VARIABLES)
    runs_on, runs_in = container or ("", str(target))
    shutil.rmtree(unfinished, ignore_errors=True)  # of a process that was killed
    progress(f"looking for {name} on conda-forge")
    try:
        with (
            open(log, "wb") as errors,
            subprocess.Popen(
                [sys.executable, "-m", "pghc.cluster.conda_installer", channel, unfinished, runs_on, runs_in, *specs],
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                cwd="/",
                env=network | surroundings.python_environment(),
                umask=0o022,  # root's servers run as another user
                pass_fds=[lock.fileno()],  # if this process is killed, the lock is held until the child has ended
                start_new_session=True,
            ) as installer,
        ):
            assert installer.stdout
            try:
                _report(name, installer.stdout, progress)
                installer.wait(SILENCE_SECONDS)
            finally:
                installer.kill()
                installer.wait()
        if installer.returncode != 0:
            raise _failure(name, log)
        unfinished.rename(target)
    finally:
        shutil.rmtree(unfinished, ignore_errors=True)


def _report(name: str, lines: IO[bytes], progress: Callable[[str], None]) -> None:
    """Pass on the installer's progress until its output ends."""
    reported_at = None
    while select.select([lines], [], [], SILENCE_SECONDS)[0]:
        line = lines.readline()
        if not line:
            return
        done_mb, total_mb = (math.ceil(int(number) / 1e6) for number in line.split())
        if reported_at is None:
            progress(f"fetching {name} from conda-forge, {total_mb} MB, once")
            reported_at = time.monotonic()
        elif time.monotonic() > reported_at + REPORT_SECONDS:
            progress(f"fetching {name}: {done_mb} of {total_mb} MB")
            reported_at = time.monotonic()
    raise NotFetched(f"conda-forge has sent nothing of {name} for {SILENCE_SECONDS:g} s", CHECK_NETWORK)


def _failure(name: str, log: Path) -> ClusterError:
    why = log.read_text(errors="replace").strip().rpartition("\n")[2] or "the installer was ended"
    is_full = shutil.disk_usage(log.parent).free < 1 << 20  # then the log had no room for the cause
    if is_full or "No space left" in why or "quota exceeded" in why:
        return ClusterError(f"the cache {log.parent} has no room for {name}", surroundings.OTHER_CACHE)
    return NotFetched(f"{name} could not be fetched from conda-forge: {why}", CHECK_NETWORK)


def _main() -> int:
    if len(sys.argv) < 3:
        shell.say("Usage: python -m pghc.cluster.conda NAME SPEC...")
        return 2
    name, *specs = sys.argv[1:]
    sys.stdout.write(f"{install(name, specs, shell.say)}\n")
    return 0


if __name__ == "__main__":
    sys.exit(shell.exit_code(_main))
