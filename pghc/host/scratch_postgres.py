"""Runs a scratch Postgres in a temporary folder, and reads its log.

The server and its folder disappear with their owner, however it ends. The owner's guard then runs
``python -m pghc.host.scratch_postgres FOLDER``.
"""

import os
import random
import re
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from pghc.errors import ClusterError
from pghc.host import Progress, free_ports, postgres_settings, processes, remedies
from pghc.host.concurrency import polls
from pghc.host.initdb import prepared_initdb
from pghc.host.ownership import guarded_folder
from pghc.host.postgres_connections import libpq_options
from pghc.host.programs import nameless_user, servers
from pghc.topology import LIBPQ

NAME = "the scratch Postgres"
LOOPBACK = "127.0.0.1"
PREFIX = "pghc-explore-"
PATIENCE_SECONDS = 120.0
#: The path of a socket may have about 100 bytes.
LONGEST_TEMPORARY = 60
#: Unicode's rules for upper and lower case, whichever locales the machine has.
LOCALE = ("--locale-provider=builtin", "--builtin-locale=C.UTF-8")
#: The server's ``log_line_prefix``.
LINE_PREFIX = "[%b] "

SETTINGS = {
    **postgres_settings.POSTGRES,
    **postgres_settings.newer_settings(postgres_settings.POSTGRES_VERSION),
    **postgres_settings.POSTGRES_NOT_DURABLE,
    "max_connections": 200,  # an application has a pool
    "max_active_replication_origins": 32,
    "log_connections": "authorization",
    "shared_buffers": "64MB",
    "max_locks_per_transaction": 256,  # the set-up locks all tables at once
    "max_slot_wal_keep_size": -1,
    "temp_file_limit": "1GB",
    "autovacuum": "off",  # the undo finds rows by their position
    "wal_sender_timeout": 0,  # a link is silent while it waits at a gate
    "wal_receiver_timeout": 0,
    "wal_retrieve_retry_interval": "5ms",
    "log_line_prefix": LINE_PREFIX,
    "log_min_messages": "error",
}


@dataclass(frozen=True)
class ScratchServer:
    """The address, the files and the password of a scratch Postgres.

    It listens on a socket in ``folder``, which other users cannot enter. Every connection needs a password.
    """

    folder: Path
    programs: Path
    password: str
    port: int

    @property
    def data(self) -> Path:
        return self.folder / "data"

    @property
    def log(self) -> Path:
        return self.folder / "log"

    def conninfo(self, database: str) -> dict[str, Any]:
        """The superuser's options for libpq."""
        login: dict[str, Any] = {"user": postgres_settings.ADMIN, "password": self.password, "connect_timeout": 120}
        return libpq_options({"host": str(self.folder), "port": self.port, "dbname": database, **LIBPQ, **login})


@contextmanager
def started(progress: Progress, *, on_loopback: bool = False) -> Iterator[ScratchServer]:
    """A new server, which accepts connections. Fetches Postgres if this machine has none. Raises `ClusterError`."""
    programs, uid = servers.find_postgres(progress)
    nss_wrapper = nameless_user.find_nss_wrapper(uid, progress)
    progress("starting Postgres")
    with ExitStack() as stack:
        try:
            port = free_port() if on_loopback else 5432
            server = ScratchServer(stack.enter_context(temporary_folder(uid)), programs, secrets.token_urlsafe(), port)
            make_data(server, uid, [*postgres_settings.INITDB, *LOCALE], {}, nss_wrapper)
            settings = SETTINGS | {"unix_socket_directories": f'"{server.folder}"', "port": port}
            settings["listen_addresses"] = LOOPBACK if on_loopback else ""
            stack.enter_context(running(server, uid, settings, {}))
        except OSError as error:
            raise _start_error(str(error)) from error
        yield server


def free_port() -> int:
    """A port of loopback that the kernel does not give to outgoing connections. Raises `ClusterError`."""
    for port in random.sample(free_ports.PORTS, 100):
        if free_ports.is_free(port, also_reserved=False):
            return port
    raise ClusterError(f"no port from {free_ports.PORTS.start} to {free_ports.PORTS.stop} is free", "End some servers.")


def remove(folder: Path) -> None:
    """End the server in this folder, free its shared memory, and delete the folder."""
    processes.sweep(folder)
    processes.forget_shared_memory(folder / "data")
    shutil.rmtree(folder, ignore_errors=True)


@contextmanager
def temporary_folder(uid: int | None) -> Iterator[Path]:
    """A temporary folder for the server, owned by ``uid``. It is in /tmp if Postgres cannot use the default place."""
    parent = Path(tempfile.gettempdir()).resolve()
    is_closed = uid is not None and not all(path.stat().st_mode & 0o001 for path in (parent, *parent.parents))
    is_unfit = is_closed or len(bytes(parent)) > LONGEST_TEMPORARY or bool(set(str(parent)) & set(',"'))
    with guarded_folder(PREFIX, "/tmp" if is_unfit else None, __name__, remove) as folder:  # noqa: S108 (private)
        os.chown(folder, -1 if uid is None else uid, -1)
        yield folder


def make_data(
    server: ScratchServer,
    uid: int | None,
    options: Sequence[str],
    variables: Mapping[str, str],
    nss_wrapper: Path | None = None,
) -> None:
    """Run initdb with these ``options``, as user ``uid``. Raises `ClusterError`, `OSError`."""
    with (
        prepared_initdb(server.programs, server.data, options, server.password, uid, nss_wrapper) as initdb,
        _process(server, uid, initdb.argv, {**variables, **initdb.variables}) as process,
    ):
        with suppress(subprocess.TimeoutExpired):
            process.wait(PATIENCE_SECONDS)
        if process.returncode != 0:
            raise _start_error(end_of_log(server))


@contextmanager
def running(
    server: ScratchServer, uid: int | None, settings: Mapping[str, object], variables: Mapping[str, str]
) -> Iterator[None]:
    """Run Postgres on the data from `make_data`. It accepts connections in the block. Raises as `make_data` does."""
    arguments = [f"--{name}={value}" for name, value in settings.items()]
    with _process(server, uid, [server.programs / "postgres", "-D", server.data, *arguments], variables) as postgres:
        _wait_until_ready(server, postgres)
        yield


@contextmanager
def _process(
    server: ScratchServer, uid: int | None, argv: Sequence[str | Path], variables: Mapping[str, str]
) -> Iterator[subprocess.Popen[bytes]]:
    """Run a Postgres program in the server's folder, and send it SIGQUIT when the block ends."""
    command = processes.Command(argv, server.folder, {"PATH": os.defpath, "LC_ALL": "C", **variables}, uid)
    with processes.appending(server.log) as log:
        process = processes.spawn(command, log.fileno())
    try:
        yield process
    finally:
        process.send_signal(signal.SIGQUIT)  # "immediate": no checkpoint
        with suppress(subprocess.TimeoutExpired):
            process.wait(10)


def _wait_until_ready(server: ScratchServer, postgres: subprocess.Popen[bytes]) -> None:
    status = server.data / "postmaster.pid"
    for _ in polls(PATIENCE_SECONDS, 0.01):
        if status.exists() and b"\nready" in status.read_bytes():  # as pg_ctl does it
            return
        if postgres.poll() is not None:
            break
    raise _start_error(end_of_log(server))


def end_of_log(server: ScratchServer) -> str:
    """The last lines of the server's log, as one line for an error."""
    return " ".join(server.log.read_text(errors="replace").strip().splitlines()[-3:]) or "it gave no answer"


def _start_error(why: str) -> ClusterError:
    remedy = remedies.remedy(why).replace("--dir", "TMPDIR")
    return ClusterError(f"{NAME} did not start: {why}", remedy or "Check the temporary folder (TMPDIR), and try again.")


# The server's log

#: The further lines of a message begin with a tab.
_MESSAGE = re.compile(r"^\[(.*?)\] ([A-Z]+):  (.*(?:\n\t.*)*)(?:\n\[\1\] DETAIL:  (.*(?:\n\t.*)*))?", re.MULTILINE)


class LogMessage(NamedTuple):
    """One message of the server's log. ``process``: the kind of its process, such as "client backend"."""

    process: str
    level: str
    text: str
    detail: str


class ServerLog:
    """The part of the log that is written from now on."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._start = path.stat().st_size

    def messages(self) -> list[LogMessage]:
        with self._path.open("rb") as file:
            file.seek(self._start)
            found = _MESSAGE.findall(file.read().decode(errors="replace"))
        return [
            LogMessage(process, level, text.replace("\n\t", "\n"), detail) for process, level, text, detail in found
        ]

    def take(self) -> list[LogMessage]:
        """The messages so far. The next call begins after them."""
        end = self._path.stat().st_size
        messages = self.messages()
        self._start = end
        return messages


if __name__ == "__main__":
    remove(Path(sys.argv[1]))
