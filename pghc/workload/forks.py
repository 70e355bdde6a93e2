"""Starts the client processes of a run as forks of one Python, because importing takes longer than a short run."""

from __future__ import annotations

import gc
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import BinaryIO, NoReturn

from pghc.cluster.surroundings import python_environment

#: The input and the output of a process.
Pipes = tuple[BinaryIO, BinaryIO]

#: Seconds that the processes have to end after their input has ended.
ENDING = 10.0
#: Elsewhere, forking without exec is not safe.
FORKING = sys.platform == "linux"


@contextmanager
def started(module: str, count: int) -> Iterator[list[Pipes]]:
    """The pipes of ``count`` processes of ``python -m module``, which end with the block. The caller closes outputs.

    The module must call `split` first, and end when its input ends.
    """
    groups = [count] if FORKING else [1] * count
    with ExitStack() as stack:
        yield [pipes for size in groups for pipes in stack.enter_context(_group(module, size))]


@contextmanager
def _group(module: str, count: int) -> Iterator[list[Pipes]]:
    ours: list[Pipes] = []
    theirs: list[int] = []
    try:
        while len(ours) < count:
            (their_input, our_input), (our_output, their_output) = os.pipe(), os.pipe()
            theirs += their_input, their_output
            ours.append((os.fdopen(our_input, "wb"), os.fdopen(our_output, "rb")))
        command, nowhere = [sys.executable, "-m", module, *map(str, theirs)], subprocess.DEVNULL
        process = subprocess.Popen(
            command, stdin=nowhere, stdout=nowhere, pass_fds=theirs, process_group=0, env=python_environment()
        )
    finally:
        for each in theirs:
            os.close(each)
    try:
        yield ours
    finally:
        for given, _ in ours:
            with suppress(OSError):
                given.close()
        try:
            process.wait(ENDING)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def split() -> Pipes:
    """Return once in each process that `started` has asked for, with its ends of its pipes."""
    ends = [int(each) for each in sys.argv[1:]]
    pairs = list(zip(ends[::2], ends[1::2], strict=True))
    gc.freeze()  # else a collection in a fork would copy every page
    owner = os.getppid()
    mine = next((pair for pair in pairs if not os.fork()), None) if FORKING else pairs[0]
    for each in {*ends} - {*(mine or ())}:
        os.close(each)
    if mine is None:
        _watch_over_forks(owner)
    return os.fdopen(mine[0], "rb"), os.fdopen(mine[1], "wb")


def _watch_over_forks(owner: int) -> NoReturn:
    """When the forks or their owner have ended, kill this process group: a user's writer may hang, or start more."""

    def look(*_: object) -> None:
        if os.getppid() != owner:
            os.killpg(os.getpid(), signal.SIGKILL)

    signal.signal(signal.SIGALRM, look)
    signal.setitimer(signal.ITIMER_REAL, 1, 1)
    with suppress(ChildProcessError):
        while True:
            os.wait()
    os.killpg(os.getpid(), signal.SIGKILL)
    os._exit(0)
