"""The user's shell commands. They and all their children end with their owner, however it ends.

As a program, this module ends the commands of one folder. The owner's guard runs it.
"""

import os
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

from pghc.host.concurrency import polls
from pghc.host.ownership import guarded_folder
from pghc.host.processes import UNREADABLE, is_alive

#: Between SIGTERM and SIGKILL.
GRACE_SECONDS = 3.0
#: A process may start another one while it is being ended.
_ROUNDS = (signal.SIGTERM, signal.SIGKILL, signal.SIGKILL, signal.SIGKILL)
#: Of a command's output, a message shows this much. The cause of a crash is above its stack trace.
SHOWN_LINES = 50
SHOWN_BYTES = 8000


class Folder:
    """The temporary files of one run. Only ``scratch`` is the user's."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.scratch = path / "scratch"
        #: An empty file for each running command, named by its process id and its start time.
        self.running = path / "running"


@contextmanager
def guarded() -> Iterator[Folder]:
    """A new folder. At the end it is removed, and every `ShellCommand` of it is ended."""
    with guarded_folder("pghc-application-", None, __name__, lambda path: _remove(Folder(path))) as path:
        folder = Folder(path)
        folder.scratch.mkdir()
        folder.running.mkdir()
        yield folder


class ShellCommand:
    """A started shell command. ``variables`` must name the folder's ``SCRATCH``, by which its daemons are found.

    It writes to files, because a child in the background would keep a pipe open.
    """

    def __init__(
        self,
        text: str,
        folder: Folder,
        directory: Path,
        variables: Mapping[str, str],
        name: str,
        *,
        has_input: bool = False,
    ) -> None:
        """Start the command. ``has_input``: its standard input stays open. Some servers end with their input."""
        self._folder = folder
        self._output, self._errors = folder.path / f"{name}.out", folder.path / f"{name}.err"
        self._output.unlink(missing_ok=True)  # a child of an earlier command may still write to it
        self._errors.unlink(missing_ok=True)
        self._earlier = set(psutil.pids())  # start times would move with the clock
        with self._output.open("ab") as output, self._errors.open("ab") as errors:
            self._popen = subprocess.Popen(
                ["/bin/sh", "-c", text],
                cwd=directory,
                env=variables,
                stdin=subprocess.PIPE if has_input else subprocess.DEVNULL,
                stdout=output,
                stderr=errors,
                start_new_session=True,
            )
        self._note = folder.running / f"{self._popen.pid} {_start_time(self._popen.pid)}"
        self._note.touch()
        # Popen.wait with a timeout would poll, and see the end up to 50 ms late
        self._waiter = threading.Thread(target=self._popen.wait, daemon=True)
        self._waiter.start()

    def exit_code(self, seconds: float = 0) -> int | None:
        """Wait up to ``seconds`` for the command's exit code. None if it still runs."""
        self._waiter.join(seconds)
        return self._popen.returncode

    @property
    def size(self) -> int:
        """The bytes that it has printed."""
        return self._output.stat().st_size + self._errors.stat().st_size

    def output(self) -> str:
        return self._output.read_bytes().decode(errors="backslashreplace")

    def last_lines(self) -> list[str]:
        """The end of its standard output, and that of its standard error."""
        return [*_last_lines(self._output), *_last_lines(self._errors)]

    def has_processes(self) -> bool:
        """Whether the command runs, or has left a daemon."""
        return bool(_members(self._folder, {self._popen.pid}, self._earlier))

    def end(self) -> None:
        """End the command and all that it has started."""
        _end(self._folder, {self._popen.pid}, self._earlier)
        if self._popen.stdin:
            self._popen.stdin.close()
        self.forget()

    def forget(self) -> None:
        """Stop tracking the command if its whole process group has ended, because its process id may be reused."""
        try:
            os.killpg(self._popen.pid, 0)
        except OSError:  # no child is left in its group
            self._note.unlink(missing_ok=True)


def _last_lines(file: Path) -> list[str]:
    with file.open("rb") as opened:
        opened.seek(max(0, file.stat().st_size - SHOWN_BYTES))
        lines = opened.read(SHOWN_BYTES).decode(errors="replace").splitlines()
    return [line for line in lines if line.strip()][-SHOWN_LINES:]


def _remove(folder: Folder) -> None:
    """End the folder's commands, and delete it."""
    sessions = set()
    for note in folder.running.glob("*"):
        pid, began = note.name.split()
        if not _is_reused(int(pid), float(began)):
            sessions.add(int(pid))
    _end(folder, sessions, earlier=set())
    shutil.rmtree(folder.path, ignore_errors=True)


def _start_time(pid: int) -> float:
    """Seconds from the boot to the start of a process. A step of the clock moves both."""
    return psutil.Process(pid).create_time() - psutil.boot_time()


def _is_reused(pid: int, began: float) -> bool:
    """Whether a later process has this id. Each reader calculates the time of the boot, which may differ a little."""
    with suppress(psutil.Error):
        return abs(_start_time(pid) - began) > 2
    return False


def _end(folder: Folder, sessions: set[int], earlier: set[int]) -> None:
    """End the commands' processes and their children, with SIGTERM first and then SIGKILL."""
    members: set[psutil.Process] = set()
    for number in _ROUNDS:
        members = set(filter(is_alive, members)) | _members(folder, sessions, earlier)
        if not members:
            return
        for process in members:
            with suppress(psutil.Error):
                process.send_signal(number)
        _wait_for_end(members)


def _wait_for_end(members: set[psutil.Process]) -> None:
    for _ in polls(GRACE_SECONDS, 0.01):
        if not any(map(is_alive, members)):
            return


def _members(folder: Folder, sessions: set[int], earlier: set[int]) -> set[psutil.Process]:
    """The processes of these sessions, the daemons whose ids are not in ``earlier``, and all their descendants."""
    found = set()
    scratch = str(folder.scratch)
    for process in psutil.process_iter():
        with suppress(*UNREADABLE):
            if process.pid == os.getpid():
                continue
            is_new = process.pid not in earlier
            if os.getsid(process.pid) in sessions or (is_new and process.environ().get("SCRATCH") == scratch):
                found |= {process, *process.children(recursive=True)}
    return set(filter(is_alive, found))


if __name__ == "__main__":
    _remove(Folder(Path(sys.argv[1])))
