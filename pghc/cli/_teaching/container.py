"""Runs the checks of one submission in a container, which has no network and sees no folder of this machine.

The job goes in as one line of JSON, and the result comes out as one. The container ends when its input closes, so it
also ends with a killed parent.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import threading
from contextlib import redirect_stdout, suppress
from pathlib import Path
from typing import Any
from uuid import uuid4

import msgspec
import nbformat
from nbformat import NotebookNode

from pghc.cli._teaching.attempts import KERNEL_START_SECONDS, NotMarked
from pghc.cli._teaching.verdicts import Outputs, is_check, run_checks

_CONFINED = ("--network=none", "--memory=2g", "--pids-limit=2048", "--cap-drop=ALL", "--security-opt=no-new-privileges")
#: A container has time for so many endless runs of each check. Other drafts and model solutions cause further runs.
_RUNS_PER_CHECK = 6
_MOST_BYTES = 100_000_000


class _MarkingJob(msgspec.Struct):
    submission: dict[str, Any]
    teachers: dict[str, Any]
    files: dict[str, bytes]
    seconds: int


class _JobResult(msgspec.Struct):
    """The container's reply, with the outputs by cell index or the reason why the notebook was not marked."""

    outputs: dict[int, list[dict[str, Any]]] = {}
    not_marked: str = ""


def run_checks_in(image: str, submission: NotebookNode, teachers: NotebookNode, folder: Path, seconds: int) -> Outputs:
    """Call `run_checks` in a new container of ``image`` that gets a copy of ``folder``. Raises `NotMarked`."""
    files = {str(file.relative_to(folder)): file.read_bytes() for file in folder.rglob("*") if file.is_file()}
    checks = {index for index, cell in enumerate(submission.cells) if is_check(cell)}
    limit = KERNEL_START_SECONDS + _RUNS_PER_CHECK * len(checks) * seconds
    result = _run_job(image, _MarkingJob(submission, teachers, files, seconds), limit)
    if result.not_marked or not checks <= result.outputs.keys():
        raise NotMarked(result.not_marked or "its container has not run all checks")
    return {index: nbformat.from_dict(outputs) for index, outputs in result.outputs.items()}


def _run_job(image: str, job: _MarkingJob, seconds: float) -> _JobResult:
    name = f"pghc-marking-{uuid4().hex[:12]}"
    command = ["docker", "run", "--rm", "--interactive", "--pull=never", f"--name={name}", *_CONFINED, image]
    command += ["python", "-m", __name__]
    pipe = subprocess.PIPE
    with tempfile.TemporaryFile() as log, subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=log) as docker:
        assert docker.stdin
        assert docker.stdout
        watchdog = threading.Timer(seconds, docker.kill)
        watchdog.start()
        try:
            with suppress(BrokenPipeError):  # the log says why
                docker.stdin.write(msgspec.json.encode(job) + b"\n")
                docker.stdin.flush()
            return msgspec.json.decode(docker.stdout.readline(_MOST_BYTES), type=_JobResult)
        except msgspec.DecodeError as error:
            log.seek(0)
            last_words = log.read()[-500:].decode(errors="replace").strip() or "no message"
            raise NotMarked(f"its container has ended without a result ({last_words})") from error
        finally:
            watchdog.cancel()
            subprocess.run(["docker", "rm", "--force", name], capture_output=True, timeout=120, check=False)
            docker.kill()


def _serve_job() -> None:
    """Inside the container, read one job from standard input, run its checks, and print the result."""
    job = msgspec.json.decode(sys.stdin.buffer.readline(), type=_MarkingJob)
    threading.Thread(target=_end_with_input, daemon=True).start()
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        result = _mark_in(Path(folder), job)
    sys.stdout.buffer.write(msgspec.json.encode(result) + b"\n")
    sys.stdout.flush()


def _mark_in(folder: Path, job: _MarkingJob) -> dict[str, object]:
    for name, content in job.files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
    try:
        with redirect_stdout(sys.stderr):
            notebooks = nbformat.from_dict(job.submission), nbformat.from_dict(job.teachers)
            return {"outputs": run_checks(*notebooks, folder, job.seconds)}
    except NotMarked as error:
        return {"not_marked": str(error)}


def _end_with_input() -> None:
    """Exit this process as soon as stdin closes or delivers another byte."""
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


if __name__ == "__main__":
    _serve_job()
