"""Finds and runs docker, kubectl and the scripts of ``cluster/``.

Each has a timeout, and none outlives this process.
"""

import os
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from queue import Empty, Queue
from threading import Thread
from typing import IO, NamedTuple

from pghc.errors import ClusterError
from pghc.host import Progress, processes
from pghc.host.ownership import Guard

SCRIPTS = Path(__file__).parents[3] / "cluster"
#: Seconds that a script has for its clean-up after a signal to end.
ENDING = 60.0
#: A script that keeps reporting steps may take this many times as long as a silent one.
_EXTENSION = 3

#: The environment variables that docker and kubectl get: where things are, and which engine to use.
ENGINE = ("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG", "DOCKER_CERT_PATH", "DOCKER_TLS_VERIFY")
MEANT = ("PATH", "HOME", "USER", "LOGNAME", "TMPDIR", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR", *ENGINE)
#: kubectl reads the user's ~/.kube/kuberc whatever the kubeconfig is. With `delete --interactive` it deletes nothing.
NO_KUBERC = {"KUBERC": "off"}
#: Variables that act on bash before a script can remove them. The scripts remove all others themselves.
BEFORE_BASH = ("BASH_ENV", "ENV", "SHELLOPTS", "BASHOPTS")


def cache() -> Path:
    """Where ``cluster/`` keeps what it makes; ``cluster/surroundings.sh`` computes the same place."""
    if given := os.environ.get("PGHC_CACHE"):
        return Path(given).absolute()
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "pghc"


def built() -> Path:
    """Where ``cluster/node-image/build.sh`` puts kind and kubectl."""
    return cache() / "node-image/bin"


def kubectl_link(files: Path) -> Path:
    """The link to the kubectl that fits the cluster with these ``files``. ``cluster/kubectl.sh`` makes it."""
    return files / "bin/kubectl"


def environment() -> dict[str, str]:
    """The environment of docker and kubectl."""
    found = {name: os.environ[name] for name in MEANT if name in os.environ}
    path = os.pathsep.join([found.get("PATH", os.defpath), str(built())])
    return found | NO_KUBERC | {"PATH": path, "LC_ALL": "C"}


def output(
    command: list[str], seconds: float, options: Sequence[str] = (), env: Mapping[str, str] | None = None
) -> str:
    """What the command prints. Raises `ClusterError` with its error message, which leaves out ``options``."""
    said = " ".join(command[:1] + [word for word in command[1:] if not word.startswith("-")][:3])
    env = environment() if env is None else env
    program = shutil.which(command[0], path=env.get("PATH", os.defpath))
    if program is None:
        raise ClusterError(f"{command[0]} is not installed", "cluster/up.sh says how to get it.")
    try:
        # kubectl may be a script that starts another program, and both have to end
        done = processes.run([program, *options, *command[1:]], seconds, env, own_session=True)
    except subprocess.TimeoutExpired as error:
        raise ClusterError(f"{said} did not answer within {seconds:g} s") from error
    if done.returncode:
        raise ClusterError(f"{said}: {' '.join(done.stderr.split())}")
    return done.stdout


def run_script(name: str, arguments: Sequence[str], seconds: float, progress: Progress) -> None:
    """Run a script of ``cluster/``, which has ended when this returns or raises. Its steps go to ``progress``.

    The ``seconds`` begin again with each step, up to `_EXTENSION` times as many in all.
    Raises `ClusterError` with the script's own error message.
    """
    script = SCRIPTS / name
    if not script.exists():
        raise ClusterError(f"{script} is missing", "The kind backend needs the repository: clone it, `make kind`.")
    deadline = time.monotonic() + seconds * _EXTENSION
    env = {key: value for key, value in os.environ.items() if key not in BEFORE_BASH}
    last = ""
    errors: list[str] = []
    # In a session of its own Ctrl-C does not reach the script, and this process tells it once
    process = subprocess.Popen(
        [script, *arguments],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        errors="replace",
        env=env | {"PGHC_PROGRESS_LINE": "yes"},
        start_new_session=True,
    )
    guard = Guard(["/bin/sh", "-c", 'kill -s TERM -- "-$0"', str(process.pid)])
    try:
        # The programs that a script calls print their result on standard output, and their steps on standard error
        for line in _lines(process, seconds, deadline):
            if line.is_stderr:
                errors.append(line.text)
            if step := line.text.strip():
                last = step
                progress(step)
        process.wait(min(seconds, max(deadline - time.monotonic(), 1)))
    except TimeoutError, subprocess.TimeoutExpired:
        raise ClusterError(
            f"cluster/{name} did not end within {seconds:g} s{f'; its last step was: {last}' if last else ''}",
            "Run it again: it continues, or starts from the beginning.",
        ) from None
    finally:
        _end(process)
        guard.dismiss()
    if process.returncode:
        what = "".join(errors).strip().removeprefix("error: ")
        raise ClusterError(what or f"cluster/{name} failed with exit code {process.returncode}")


class _OutputLine(NamedTuple):
    text: str
    is_stderr: bool


def _lines(process: subprocess.Popen[str], silence: float, deadline: float) -> Iterator[_OutputLine]:
    """Each line of both outputs as it arrives. Raises `TimeoutError` at the deadline, or after a ``silence``."""
    arrived: Queue[_OutputLine | None] = Queue()

    def read(stream: IO[str]) -> None:
        with stream:
            for text in stream:
                arrived.put(_OutputLine(text, is_stderr=stream is process.stderr))
        arrived.put(None)

    streams = [process.stdout, process.stderr]
    for stream in streams:
        Thread(target=read, args=[stream], daemon=True).start()
    open_streams = len(streams)
    while open_streams:
        try:
            line = arrived.get(timeout=min(silence, max(deadline - time.monotonic(), 0.01)))
        except Empty:
            raise TimeoutError from None
        if line is None:
            open_streams -= 1
        else:
            yield line


def _end(process: subprocess.Popen[str]) -> None:
    """End a script that still runs: with a signal that lets it clean up, and by force after `ENDING` seconds."""
    if process.poll() is not None:
        return
    os.killpg(process.pid, signal.SIGTERM)
    try:
        process.wait(ENDING)
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
