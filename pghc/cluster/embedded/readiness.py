"""Waits until started servers answer and replicate, and says why if one does not."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress

import psycopg

from pghc.cluster import settings
from pghc.cluster.app_database import bootstrap
from pghc.cluster.embedded.deployment import LocalDeployment, PortTakenError, tail
from pghc.cluster.embedded.slow_starts import STALL_SECONDS, Stalled, is_overloaded, until
from pghc.cluster.probes import ask_api, ask_zookeeper
from pghc.cluster.settings import first_service
from pghc.errors import ClusterError
from pghc.host.free_ports import is_free
from pghc.host.processes import Process
from pghc.host.remedies import remedy
from pghc.topology import Node

#: A running server hangs if it is silent for this long, unless the machine is overloaded.
SILENCE_SECONDS = 10.0
#: For one question to a server that starts. A busy machine takes many seconds for a login.
_QUESTION_SECONDS = 20.0

MOVE_AWAY = "If its data is damaged, move {} elsewhere: `pghc up` then copies the data from the other servers."


class Readiness:
    """Waits until started servers answer, and says why if they do not."""

    def __init__(self, deployment: LocalDeployment, is_new: Callable[[], bool] = lambda: False) -> None:
        self._deployment = deployment
        self._patience = deployment.patience
        self._is_new = is_new

    async def answers(self, node: Node) -> bool:
        """Whether the server sends any answer within `SILENCE_SECONDS`, even that it is starting or has no quorum."""
        with suppress(TimeoutError):
            async with asyncio.timeout(STALL_SECONDS if is_overloaded() else SILENCE_SECONDS):
                while not await self._says_anything(node):
                    await asyncio.sleep(0.2)
                return True
        return False

    async def _says_anything(self, node: Node) -> bool:
        """Whether the server responds at all, even if only to say that it is starting or stopping."""
        at = self._deployment.address(node.name, first_service(node.role))
        try:
            match node.role:
                case "zookeeper":
                    return bool(await ask_zookeeper(at, "srvr"))
                case "api":
                    return bool(await ask_api(at))
            async with self._deployment.connection(node):
                return True
        except psycopg.OperationalError as error:
            return "starting up" in str(error) or "shutting down" in str(error)
        except OSError, ValueError:
            return False

    async def wait_for_postgres(self, node: Node, process: Process, database: str = settings.DATABASE) -> None:
        """Wait until the server answers queries. Raises `ClusterError` with the end of its log."""

        async def answers() -> bool:
            try:
                async with (
                    asyncio.timeout(_QUESTION_SECONDS),
                    self._deployment.connection(node, database) as connection,
                ):
                    await connection.execute("select 1")
            except psycopg.Error, TimeoutError:
                return False
            return True

        await self._wait(node, process, answers, "does not accept connections")

    async def wait_for_zookeeper(self, node: Node, process: Process, *, quorum: bool = True) -> None:
        """Wait until the server leads or follows a quorum; without ``quorum``, only until it looks for one."""

        async def answers() -> bool:
            with suppress(OSError, TimeoutError):
                async with asyncio.timeout(_QUESTION_SECONDS):
                    answer = await ask_zookeeper(self._deployment.address(node.name, "client"), "srvr")
                    return "Mode: " in answer or (not quorum and bool(answer))
            return False

        await self._wait(node, process, answers, "has not joined a quorum" if quorum else "does not answer")

    async def wait_for_api(self, node: Node, process: Process) -> None:
        """Wait until the API node answers and can read from a server of its region."""

        async def answers() -> bool:
            with suppress(OSError, ValueError, TimeoutError):
                async with asyncio.timeout(_QUESTION_SECONDS):
                    return bool((await ask_api(self._deployment.address(node.name, "http"))).get("reads"))
            return False

        await self._wait(node, process, answers, "is not ready")

    async def unless_one_dies(self, work: Awaitable[None], servers: Mapping[str, Process]) -> None:
        """Wait for ``work``. Raises `ClusterError` as soon as one of the ``servers`` has ended. It may add some."""
        task = asyncio.ensure_future(work)
        try:
            while not task.done():
                for name, process in servers.items():
                    if not process.running:
                        self._check_alive(self._deployment.topology.node(name), process)
                await asyncio.wait([task], timeout=0.5)
        finally:
            task.cancel()
            await asyncio.wait([task])  # it ends the programs that it has started
        task.result()

    async def _wait(self, node: Node, process: Process, answers: Callable[[], Awaitable[bool]], missing: str) -> None:
        async def is_ready() -> bool:
            if await answers():
                return True
            self._check_alive(node, process)
            return False

        port = self._deployment.address(node.name, first_service(node.role)).port
        try:
            await self._patience.wait(until(is_ready), process, listens=lambda: not is_free(port))
        except Stalled as stalled:
            # A ZooKeeper server that waits logs only its failed connections
            log = "" if node.role == "zookeeper" else f"; the end of its log:\n{tail(process.written())}"
            raise ClusterError(
                f"{node.name} {missing} {stalled}{log}",
                "Is a link cut, or another server down? `pghc status` shows it.",
                node=node.name,
            ) from None

    def _check_alive(self, node: Node, process: Process) -> None:
        """Raise `ClusterError` if the server has ended, or did not get one of its ports."""
        log = process.written() if process.running else self._deployment.last_words(process)
        for port in self._deployment.ports[node.name].values():
            if _says_taken(log, port):
                raise PortTakenError(node, port)
        if not process.running:
            has_data = node.role != "api" and not self._is_new()  # a failed first start deletes its data
            raise ClusterError(
                f"{node.name} did not start (exit code {process.exit_code}); the end of its log:\n{tail(log)}",
                remedy(log) or (MOVE_AWAY.format(self._deployment.data / node.name) if has_data else ""),
                node=node.name,
            )

    async def wait_for_streams(self, region: str, running: Collection[str], *, between_regions: bool = True) -> None:
        """Wait until every running replica and every other running primary reads this region's primary."""
        node = self._deployment.topology.node(self._deployment.primaries[region])
        if node.name not in running:
            return
        others = self._deployment.primaries.values() if between_regions else ()
        readers = {*self._deployment.topology.region(region).databases, *others} - {node.name}
        expected = len(readers & {*running})
        streams = 0

        async def all_read() -> bool:
            """Whether all expected replication streams are connected to the primary."""
            nonlocal streams
            streams = await bootstrap.streams(connection, replicas_only=not between_regions)
            return streams >= expected

        async with self._deployment.connection(node) as connection:
            try:
                await self._patience.wait(until(all_read), None)
            except Stalled as stalled:
                raise ClusterError(
                    f"{node.name}: only {streams} of {expected} readers of its log have come {stalled}",
                    "The servers' logs say why.",
                    node=node.name,
                ) from None


def _says_taken(log: str, port: int) -> bool:
    """Whether a server's log says that the port is already in use."""
    return str(port) in log and any(
        sign in log for sign in ("Address already in use", "could not bind", "BindException")
    )
