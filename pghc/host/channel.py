"""A child process that exchanges objects with its parent, and ends with it.

The child leads a process group. Ctrl-C therefore reaches only the parent, and any process that a user's writer has
started ends with the child.
"""

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from typing import Any, NoReturn

from pghc.host.environments import python_environment


class Channel:
    """The pipes to another process. Any thread may send, and one thread reads the messages."""

    def __init__(self, incoming: Connection, outgoing: Connection) -> None:
        self._incoming = incoming
        self._outgoing = outgoing
        self._sending = threading.Lock()

    def send(self, message: object) -> None:
        """Send an object to the other process.

        Does nothing if the other process has ended. The reader of `messages` notices that.
        """
        with self._sending, suppress(OSError):
            self._outgoing.send(message)

    def messages(self) -> Iterator[Any]:
        """What the other process sends, until it ends."""
        with self._incoming, suppress(EOFError, OSError):
            while True:
                yield self._incoming.recv()

    def close(self) -> None:
        """End the other process's `messages`."""
        with self._sending:
            self._outgoing.close()


@contextmanager
def started(module: str) -> Iterator[Channel]:
    """The channel to ``python -m module``, which is killed at the end of the block.

    The module gets its channel from `to_parent`. It must call `end_process` when the messages end, because its parent
    may have been killed.
    """
    their_incoming, outgoing = Pipe(duplex=False)
    incoming, their_outgoing = Pipe(duplex=False)
    channel = Channel(incoming, outgoing)
    with their_incoming, their_outgoing:
        descriptors = [their_incoming.fileno(), their_outgoing.fileno()]
        process = subprocess.Popen(
            [sys.executable, "-m", module, *map(str, descriptors)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            pass_fds=descriptors,
            process_group=0,
            env=python_environment(),
        )
    try:
        yield channel
    finally:
        _kill_group(process.pid)
        process.wait()
        channel.close()


def to_parent() -> Channel:
    """The channel of a process that `started` has started."""
    incoming, outgoing = map(int, sys.argv[1:])
    return Channel(Connection(incoming, writable=False), Connection(outgoing, readable=False))


def end_process() -> NoReturn:
    """End this process at once, with all that it has started. Any thread may call this."""
    _kill_group(os.getpid())
    os._exit(0)


def _kill_group(leader: int) -> None:
    with suppress(ProcessLookupError, PermissionError):  # macOS refuses a group in which all have ended
        os.killpg(leader, signal.SIGKILL)
