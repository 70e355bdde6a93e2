"""Runs child processes, and pauses or ends them with their descendants. None outlives its owner.

`run` runs a short program to its end, with a timeout. `Children` owns the servers of a cluster.

Servers end with the supervisor, however it ends. On Linux the kernel kills them (PR_SET_PDEATHSIG). On every system, a
*guard* process waits for the supervisor's end and kills the remaining servers, such as the children of a paused
Postgres, which do not notice that their parent is dead.
"""

import asyncio
import ctypes
import os
import signal
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any

import psutil

#: psutil's errors for a process that has ended or is another user's. On macOS, they include SystemError.
UNREADABLE = (psutil.Error, OSError, SystemError)

#: The program of an API node: today, and in a cluster that an earlier version has left running.
_API_MODULES = {"pghc.app.api", "pghc.api"}

PR_SET_PDEATHSIG = 1
IPC_RMID = 0
_libc = ctypes.CDLL(None, use_errno=True) if sys.platform == "linux" else None


@dataclass(frozen=True)
class Command:
    """A command that starts a server or a short program. ``uid``: the user to run it as; None: the current one."""

    argv: Sequence[str | Path]
    cwd: Path
    env: Mapping[str, str]
    uid: int | None = None
    stop: signal.Signals = signal.SIGTERM

    @property
    def module(self) -> str:
        """The module of a command ``python -m module`` that runs as the current user; else empty."""
        python = len(self.argv) > 2 and list(self.argv[:2]) == [sys.executable, "-m"] and self.uid is None
        return str(self.argv[2]) if python else ""


@dataclass(eq=False)
class Process:
    """A started command, with the beginning of its output in the log."""

    command: Command
    log: Path
    log_begin: int
    popen: subprocess.Popen[bytes]
    ended: asyncio.Event = field(default_factory=asyncio.Event)
    paused: bool = False

    @property
    def pid(self) -> int:
        return self.popen.pid

    @property
    def running(self) -> bool:
        return not self.ended.is_set()

    @property
    def exit_code(self) -> int | None:
        return self.popen.returncode

    def written(self, longest: int = 20_000) -> str:
        """The last ``longest`` bytes that the process has written to its log."""
        with suppress(OSError), open(self.log, "rb") as file:
            file.seek(max(self.log_begin, file.seek(0, os.SEEK_END) - longest))
            return file.read().decode(errors="replace")
        return ""


class Children:
    """All children of this process. Use it in the main thread, because the kernel ties children to their thread."""

    def __init__(self) -> None:
        self._living: set[Process] = set()
        asyncio.get_running_loop().add_signal_handler(signal.SIGCHLD, self._reap)

    @property
    def living(self) -> list[Process]:
        return list(self._living)

    def start(self, command: Command, log: Path) -> Process:
        """Start the command, with its output at the end of ``log``. Raises `OSError`."""
        with appending(log) as file:
            begin = file.tell()
            process = Process(command, log, begin, spawn(command, file.fileno()))
        self._living.add(process)
        return process

    async def run(self, command: Command, log: Path, timeout: float = 60) -> Process:
        """Run a short program to its end, or kill it. Raises `OSError`, `TimeoutError`."""
        process = self.start(command, log)
        try:
            async with asyncio.timeout(timeout):
                await process.ended.wait()
        finally:
            if process.running:
                await kill(process)
        return process

    async def stop(self, processes: Sequence[Process], patience: float = 5) -> None:
        """Shut servers down, and kill any that still run after ``patience`` seconds."""
        for process in processes:
            if process.running:
                if process.paused:
                    resume(process)
                _signal_to(process.pid, process.command.stop)
        with suppress(TimeoutError):
            async with asyncio.timeout(patience):
                await _wait_until_ended(processes)
        await asyncio.gather(*map(kill, processes))

    def _reap(self) -> None:
        """Mark the children that have exited as ended. Runs on SIGCHLD."""
        for process in self.living:
            if process.popen.poll() is not None:
                self._living.discard(process)
                process.ended.set()


def run(
    command: Sequence[str | Path],
    seconds: float,
    env: Mapping[str, str] | None,
    *,
    cwd: str | Path | None = None,
    uid: int | None = None,
    own_session: bool = False,
    stdin: str | None = None,
) -> subprocess.CompletedProcess[str]:
    """The program's exit code and its two outputs. It is killed if this call is interrupted.

    ``env``: None gives it all our variables. ``uid``: the user to run it as. With ``own_session``, the terminal's
    Ctrl-C does not reach it, and its children are killed with it. ``stdin``: its whole input.
    Raises `OSError`, `subprocess.TimeoutExpired`.
    """
    with subprocess.Popen(
        command,
        cwd=cwd,
        env=env,
        user=uid,
        group=uid,
        extra_groups=None if uid is None else [],
        stdin=subprocess.DEVNULL if stdin is None else subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        errors="replace",
        start_new_session=own_session,
    ) as process:
        try:
            output, errors = process.communicate(stdin, timeout=seconds)
        except BaseException:
            if own_session:
                with suppress(ProcessLookupError):  # it has just ended
                    os.killpg(process.pid, signal.SIGKILL)
            else:
                process.kill()
            process.wait()
            raise
    return subprocess.CompletedProcess(command, process.returncode, output, errors)


def spawn(command: Command, log: int) -> subprocess.Popen[bytes]:
    """Start a process that writes to the file descriptor ``log``. On Linux it ends with this thread."""
    return subprocess.Popen(
        command.argv,
        cwd=command.cwd,
        env=command.env,
        stdin=subprocess.DEVNULL,
        stdout=log,
        stderr=subprocess.STDOUT,
        start_new_session=True,
        preexec_fn=_die_with(os.getpid()),  # other threads may run, so it makes only system calls
        user=command.uid,
        group=command.uid,
        extra_groups=None if command.uid is None else [],
    )


async def together(coroutines: Iterable[Coroutine[Any, Any, None]]) -> None:
    """Run all in parallel. The first failure cancels the others and is raised."""
    try:
        async with asyncio.TaskGroup() as tasks:
            for each in coroutines:
                tasks.create_task(each)
    except BaseExceptionGroup as failures:
        raise failures.exceptions[0] from None


async def _wait_until_ended(processes: Sequence[Process]) -> None:
    for process in processes:
        await process.ended.wait()


async def kill(process: Process, patience: float = 10) -> None:
    """Kill the process and its descendants, and wait until all have ended. Raises `TimeoutError`.

    A new Postgres would refuse to start while a child of the old one still uses the shared memory. The process is
    suspended first, so that it starts no further children.
    """
    if not process.running:
        return
    _signal_to(process.pid, signal.SIGSTOP)
    tree = _tree(process.pid)
    for each in tree:
        _signal_to(each.pid, signal.SIGKILL)
    async with asyncio.timeout(patience):
        await process.ended.wait()
        while any(map(is_alive, tree)):
            await asyncio.sleep(0.005)  # there is no notification for grandchildren


def pause(process: Process) -> None:
    """Suspend the process, then its descendants."""
    _signal_to(process.pid, signal.SIGSTOP)
    for each in _tree(process.pid):
        _signal_to(each.pid, signal.SIGSTOP)
    process.paused = True


def resume(process: Process) -> None:
    """Undo `pause`."""
    for each in reversed(_tree(process.pid)):
        _signal_to(each.pid, signal.SIGCONT)
    process.paused = False


def _signal_to(pid: int, number: signal.Signals) -> None:
    """Send the signal, unless the process has ended."""
    with suppress(ProcessLookupError):
        os.kill(pid, number)


def _tree(pid: int) -> list[psutil.Process]:
    """The process, then its descendants."""
    try:
        process = psutil.Process(pid)
        return [process, *process.children(recursive=True)]
    except psutil.NoSuchProcess:
        return []


def is_alive(process: psutil.Process) -> bool:
    """Whether it runs; a zombie does not, as only its id is left."""
    with suppress(psutil.NoSuchProcess):
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    return False


def memory(pid: int) -> int:
    """Bytes of memory of a process. Shared pages count once (PSS) if the system knows."""
    with suppress(psutil.Error):
        process = psutil.Process(pid)
        try:
            full = process.memory_full_info()
            return int(getattr(full, "pss", full.uss))
        except psutil.AccessDenied:
            return int(process.memory_info().rss)
    return 0


def memory_of_trees(pids: Iterable[int]) -> dict[int, int]:
    """Bytes of memory of each process with its descendants. The system's table of processes is read only once."""
    children = defaultdict(list)
    for process in psutil.process_iter(["ppid"]):
        children[process.info["ppid"]].append(process.pid)
    found = {}
    for pid in pids:
        tree = [pid]
        for each in tree:
            tree += children[each]
        found[pid] = sum(map(memory, tree))
    return found


def sweep(data: Path, patience: float = 10) -> list[int]:
    """Kill every server that works below ``data``. Returns the ids of remaining processes."""
    # The kernel reports resolved paths. But if data itself is a link, a copy of the cluster may run behind it.
    data = data.parent.resolve() / data.name
    deadline = time.monotonic() + patience
    while left := [process for process in psutil.process_iter() if _works_below(process, data)]:
        if time.monotonic() > deadline:
            break
        for process in left:
            with suppress(psutil.Error):
                process.kill()
        psutil.wait_procs(left, timeout=1)
    return [process.pid for process in left]


def sweeping(data: Path) -> list[str]:
    """The command line that runs `sweep` in another process."""
    return [sys.executable, "-m", __name__, str(data)]


def _works_below(process: psutil.Process, data: Path) -> bool:
    """Whether it is one of our servers, and not a shell in that directory."""
    with suppress(*UNREADABLE):
        name = process.name().lower()  # "Python" on macOS
        ours = name in ("postgres", "java")
        ours = ours or (name.startswith("python") and not _API_MODULES.isdisjoint(process.cmdline()))
        return ours and process.status() != psutil.STATUS_ZOMBIE and Path(process.cwd()).is_relative_to(data)
    return False


def _die_with(parent: int) -> Callable[[], None]:
    """A ``preexec_fn`` that has the kernel kill the child when the parent's main thread ends.

    A change of user would undo this.
    """

    def arrange() -> None:
        """In the child, request SIGKILL at the parent's death, and exit if the parent is already gone."""
        if _libc:
            _libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
            if os.getppid() != parent:  # the parent has ended meanwhile
                os._exit(1)

    return arrange


def appending(log: Path) -> IO[bytes]:
    """The log, open at its end. A new one is readable only by its owner."""
    file = open(os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), "ab")  # noqa: SIM115 -- the caller closes it
    file.seek(0, os.SEEK_END)
    return file


def runs_in(data: Path) -> bool:
    """Whether the Postgres that ``postmaster.pid`` names runs in this data directory."""
    with suppress(OSError, ValueError, IndexError, psutil.Error):
        process = psutil.Process(int((data / "postmaster.pid").read_bytes().split()[0]))
        return process.name() == "postgres" and data.samefile(process.cwd())
    return False


def forget_shared_memory(data: Path) -> None:
    """Free the shared memory that a killed Postgres has left behind, before its ``postmaster.pid`` is deleted.

    That file has the memory's key and id. In a copy of the directory they are the original's, and after a restart of
    the machine the id may be another program's.
    """
    with suppress(OSError, ValueError, IndexError):
        lines = (data / "postmaster.pid").read_bytes().splitlines()
        directory = os.fsdecode(lines[1])
        key, memory_id = map(int, lines[6].split())
        libc = _libc or ctypes.CDLL(None)
        if data.samefile(directory) and libc.shmget(ctypes.c_int(key), ctypes.c_size_t(0), 0) == memory_id:
            libc.shmctl(memory_id, IPC_RMID, None)


if __name__ == "__main__":
    sweep(Path(sys.argv[1]))
