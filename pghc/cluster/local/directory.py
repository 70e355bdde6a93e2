"""The directory of an embedded cluster: its settings, its lock and its data."""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import secrets
import shutil
import signal
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any

import psutil

from pghc.cluster import topologies
from pghc.cluster.local.launch import SUPERVISOR
from pghc.cluster.local.processes import forget_shared_memory
from pghc.cluster.surroundings import remedy
from pghc.errors import ClusterError
from pghc.topology import Credentials, Topology

SUPERVISOR_ONCE = "pghc.backends.supervisor"  # in clusters of format 1, which may still run
FORMAT = 5
DAMAGED = "It holds the passwords: restore it from a copy. Without one only `pghc down --purge` and a new cluster help."


@dataclass(frozen=True)
class Cluster:
    """The settings in cluster.json, which the first `up` writes. They last as long as the data."""

    topology: Topology
    credentials: Credentials
    replicator_password: str = field(repr=False)
    data: Path
    complete: bool  # the first start succeeded
    primaries: Mapping[str, str] = field(default_factory=dict)  # by region, if it is not the first one
    durable: bool = False  # acknowledged commits are flushed to disk


class ClusterDirectory:
    """The directory and its files.

    cluster.json: topology and passwords (0600). supervisor.json: the running supervisor's process, address and key, and
    the servers' addresses (0600). lock: held by the supervisor. logs/: one file per server, and the supervisor's.
    data/: the servers' data; elsewhere if root's servers, which do not run as root, cannot reach it.
    """

    def __init__(self, directory: Path) -> None:
        self.directory = directory.absolute()
        self.lock = self.directory / "lock"
        self.logs = self.directory / "logs"
        self._cluster = self.directory / "cluster.json"
        self._supervisor = self.directory / "supervisor.json"

    def make(self, data: Path) -> None:
        """Make this directory, that of ``data``, and their parents. Root's servers may pass through them."""
        try:
            for directory in (self.directory, data.parent):
                for step in reversed([directory, *directory.parents]):
                    if not step.exists():
                        step.mkdir()
                        step.chmod(0o711 if os.geteuid() == 0 else 0o700)  # regardless of the umask
            self.logs.mkdir(mode=0o700, exist_ok=True)
        except OSError as error:
            raise _failed("make", self.directory, error) from error

    def log(self, node: str) -> Path:
        return self.logs / f"{node}.log"

    # cluster.json

    def is_older(self) -> bool:
        """Whether an older version made the cluster: see `pghc.cluster.local.migration`."""
        made = (_read(self._cluster) or {}).get("format")
        return isinstance(made, int) and made < FORMAT

    def cluster(self) -> Cluster | None:
        """The settings of the cluster; None if this version has made none here yet. Raises `ClusterError`."""
        saved = _read(self._cluster)
        if saved is None or self.is_older():
            return None
        try:
            if saved["format"] != FORMAT:
                raise ClusterError(
                    f"{self.directory} was made by a newer version of pghc", "Use that version, or another --dir."
                )
            return Cluster(
                topologies.parse(saved["topology"], str(self._cluster)),
                Credentials(**saved["credentials"]),
                saved["replicator_password"],
                Path(saved["data"]),
                saved["complete"],
                saved.get("primaries", {}),
                saved.get("durable", False),
            )
        except (KeyError, TypeError) as error:
            raise ClusterError(f"{self._cluster} is damaged ({error!r})", DAMAGED) from error

    def new_cluster(self, topology: Topology) -> Cluster:
        """A new cluster, with new passwords."""
        return Cluster(
            topology,
            Credentials(
                password=secrets.token_urlsafe(24),
                admin_password=secrets.token_urlsafe(24),
                zookeeper_password=secrets.token_urlsafe(24),
            ),
            secrets.token_urlsafe(24),
            self._place_for_data(),
            complete=False,
        )

    def save(self, cluster: Cluster) -> None:
        _write(
            self._cluster,
            {
                "format": FORMAT,
                "topology": cluster.topology.to_dict(),
                "credentials": vars(cluster.credentials),
                "replicator_password": cluster.replicator_password,
                "data": str(cluster.data),
                "complete": cluster.complete,
                "primaries": dict(cluster.primaries),
                "durable": cluster.durable,
            },
        )

    def _place_for_data(self) -> Path:
        inside = self.directory / "data"
        if os.geteuid() != 0 or _passable_by_all(self.directory):
            return inside
        name = hashlib.sha256(str(self.directory).encode()).hexdigest()[:16]
        return Path("/var/lib/pghc") / f"data-{name}"

    def data(self) -> Path:
        """Where the servers keep their data, also if cluster.json is damaged or of another version."""
        with suppress(ClusterError):
            if saved := _read(self._cluster):
                return Path(str(saved["data"])) if "data" in saved else self._place_for_data()
        return self._place_for_data()

    def purge(self) -> None:
        """Delete the files listed above, and the directory if nothing else is in it. Only while `locked`."""
        try:
            for path in (self.data(), self.logs):
                for server in path.glob("*/postmaster.pid"):
                    forget_shared_memory(server.parent)
                if path.exists():
                    shutil.rmtree(path)
            for path in (self._supervisor, self._cluster, self.lock):
                path.unlink(missing_ok=True)
            if self.directory.exists() and not any(self.directory.iterdir()):
                self.directory.rmdir()
        except OSError as error:
            raise _failed("delete", Path(error.filename or self.directory), error) from error

    # The lock and supervisor.json

    def supervisor(self) -> dict[str, Any] | None:
        """What the running supervisor wrote; None: none runs, or it is stopping its servers.

        The lock tells whether one runs: process ids are reused, and start times change when the clock is set.
        """
        saved = self._saved_supervisor()
        if not saved or saved.get("stopping") or not self.in_use() or not _supervisor_process(saved):
            return None
        return saved

    def _saved_supervisor(self) -> dict[str, Any]:
        try:
            return _read(self._supervisor) or {}
        except ClusterError as error:
            if isinstance(error.__cause__, ValueError):  # damaged: the next supervisor writes it again
                return {}
            raise

    def in_use(self) -> bool:
        """Whether a supervisor has the lock, or the guard that ends the servers of a dead one."""
        with suppress(FileNotFoundError, NotADirectoryError), open(self.lock) as lock:
            return not lock_within(0, lock, shared=True)
        return False

    @contextmanager
    def locked(self, patience: float) -> Iterator[bool]:
        """Let no supervisor start while the block runs. Yields False if one still runs after ``patience`` seconds."""
        try:
            lock = open(self.lock)  # noqa: SIM115 -- closed below
        except (FileNotFoundError, NotADirectoryError):
            yield True
            return
        with lock:
            yield lock_within(patience, lock)

    def save_supervisor(self, state: Mapping[str, Any]) -> None:
        _write(self._supervisor, state)

    def forget_supervisor(self) -> None:
        self._supervisor.unlink(missing_ok=True)

    def signal_supervisor(self, number: signal.Signals) -> None:
        """To one that does not stop by itself."""
        if process := _supervisor_process(self._saved_supervisor()):
            with suppress(psutil.Error):
                process.send_signal(number)


def lock_within(patience: float, lock: IO[str], *, shared: bool = False) -> bool:
    """Try to get the lock for ``patience`` seconds; it is held until the file is closed."""
    deadline = time.monotonic() + patience
    while True:
        try:
            fcntl.flock(lock, (fcntl.LOCK_SH if shared else fcntl.LOCK_EX) | fcntl.LOCK_NB)
        except BlockingIOError:
            if time.monotonic() > deadline:
                return False
            time.sleep(0.02)
        else:
            return True


def _supervisor_process(saved: Mapping[str, Any]) -> psutil.Process | None:
    with suppress(psutil.Error):
        process = psutil.Process(saved.get("pid", 0))
        if {SUPERVISOR, SUPERVISOR_ONCE} & {*process.cmdline()}:  # else another program has the id of a dead one
            return process
    return None


def _passable_by_all(directory: Path) -> bool:
    """Whether every user can reach files in ``directory``, which may not exist yet."""
    directory = directory.resolve()
    return all(step.stat().st_mode & 0o001 for step in (directory, *directory.parents) if step.exists())


def _read(path: Path) -> dict[str, Any] | None:
    try:
        saved = json.loads(path.read_text())
    except (FileNotFoundError, NotADirectoryError):
        return None
    except OSError as error:
        raise _failed("read", path, error) from error
    except ValueError as error:
        raise ClusterError(f"{path} is damaged: {error}", DAMAGED) from error
    return saved if isinstance(saved, dict) else {}


def _write(path: Path, data: Mapping[str, Any]) -> None:
    """Write a file atomically, readable by its owner only."""
    new = path.with_suffix(".new")
    try:
        with open(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
            json.dump(data, file, indent=1)
        new.replace(path)
    except OSError as error:
        raise _failed("write", path, error) from error


def _failed(verb: str, path: Path, error: OSError) -> ClusterError:
    return ClusterError(f"could not {verb} {path}: {error.strerror or error}", remedy(str(error)))
