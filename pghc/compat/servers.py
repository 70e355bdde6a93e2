"""Released names of the embedded backend whose mechanisms are gone: archives of classes, forks, the early start."""

from __future__ import annotations

import subprocess
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from pghc._host import directories, environments
from pghc._host import server_programs as today
from pghc._host.processes import Children, Process
from pghc.cluster import Progress, settings
from pghc.cluster.local.creation import Creation
from pghc.cluster.local.deployment import LocalDeployment
from pghc.cluster.local.directory import Cluster
from pghc.cluster.local.readiness import Readiness
from pghc.topology import Node

__all__ = [
    "ANSWER",
    "FORK_NAME",
    "OPTIONS",
    "PR_SET_NAME",
    "START",
    "UNUSED",
    "Child",
    "Deployment",
    "Processes",
    "Tools",
    "ahead",
    "class_archive",
    "find_tools",
    "is_whole",
    "keep",
    "list_classes",
    "owned",
    "programs_for",
]

ANSWER = 10.0
FORK_NAME = "pghc-api"
OPTIONS = (*settings.JVM, *settings.JVM_NO_TLS)
PR_SET_NAME = 15
START = 60.0
UNUSED = 30


class Child(Protocol):
    """Every child is a `subprocess.Popen` now."""

    pid: int
    returncode: int | None

    def poll(self) -> int | None: ...


class Processes(Children):
    """Extends `Children` by the method that loaded a module before processes were forked."""

    def preload(self, module: str) -> None:
        """Does nothing."""


@dataclass(frozen=True, init=False)
class Tools(today.Tools):
    """With the two fields that have no effect now, at their released places."""

    classes: Path | None = None
    cache: Path = Path()

    def __init__(
        self,
        postgres: Path,
        postgres_version: int,
        java: Path,
        classpath: tuple[Path, ...],
        classes: Path | None,
        uid: int | None,
        cache: Path,
        nss_wrapper: Path | None = None,
    ) -> None:
        super().__init__(postgres, postgres_version, java, classpath, uid, nss_wrapper)
        vars(self).update(classes=classes, cache=cache)

    @classmethod
    def from_json(cls, data: dict[str, Any]) -> Tools:
        return cls(**vars(today.Tools.from_json(data)), classes=None, cache=directories.cache())


def find_tools(progress: Progress, *, archive: bool = True) -> Tools:
    return Tools.from_json(today.find_tools(progress).to_json())


class Deployment(LocalDeployment):
    """Extends `LocalDeployment` by the methods that `Creation` and `Readiness` have now."""

    def __init__(self, cluster: Cluster, tools: today.Tools, processes: Children, logs: Path) -> None:
        super().__init__(cluster, tools, processes, logs)
        self._creation = Creation(self, cluster, tools, processes, logs)
        self._readiness = Readiness(self)

    async def preload(self) -> None:
        """Does nothing."""

    def check_archive(self) -> None:
        """Does nothing."""

    async def make_postgres(self) -> None:
        await self._creation.make_postgres()

    async def make_slots(self) -> None:
        await self._creation.make_slots()

    async def make_mesh(self) -> None:
        await self._creation.make_mesh()

    async def answers(self, node: Node) -> bool:
        return await self._readiness.answers(node)

    async def wait_for_postgres(self, node: Node, process: Process, database: str = settings.DATABASE) -> None:
        await self._readiness.wait_for_postgres(node, process, database)

    async def wait_for_zookeeper(self, node: Node, process: Process, *, quorum: bool = True) -> None:
        await self._readiness.wait_for_zookeeper(node, process, quorum=quorum)

    async def wait_for_api(self, node: Node, process: Process) -> None:
        await self._readiness.wait_for_api(node, process)

    async def wait_for_streams(self, region: str, running: Collection[str], *, between_regions: bool = True) -> None:
        await self._readiness.wait_for_streams(region, running, between_regions=between_regions)


@contextmanager
def ahead() -> Iterator[None]:
    """Prepare this process's environment, and start nothing. `launch` starts the supervisor when it is needed."""
    environments.prepare()
    yield


@contextmanager
def programs_for(tools: today.Tools, place: Path) -> Iterator[Path]:
    """Postgres' own programs serve every user."""
    yield tools.postgres


def class_archive(
    java: Path, classpath: tuple[Path, ...], cache: Path, progress: Progress, *, make: bool = True
) -> Path | None:
    """No archive is made, which callers had to expect before, too."""
    return None


def list_classes(java: list[str], names: Path) -> bool:
    """No list is made, which callers had to expect before, too."""
    return False


def keep(new: Path, kept: Path) -> None:
    new.replace(kept)


def is_whole(path: Path) -> bool:
    return path.is_file()


@contextmanager
def owned(command: list[str], directory: Path) -> Iterator[subprocess.Popen[bytes]]:
    """A process that ends with the block."""
    with subprocess.Popen(
        command,
        cwd=directory,
        env=environments.environment() | settings.JVM_ENVIRONMENT,
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    ) as process:
        try:
            yield process
        finally:
            process.kill()
