"""The servers of an embedded cluster: their files, the commands that start them, and checks of readiness."""

from __future__ import annotations

import asyncio
import hashlib
import json
import os
import random
import shutil
import signal
import socket
import sys
import tempfile
from collections.abc import Collection, Coroutine, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from errno import ENOSPC
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import psycopg

from pghc.cluster import bootstrap, losses, settings
from pghc.cluster.local import places
from pghc.cluster.local.directory import Cluster
from pghc.cluster.local.fetch import Tools
from pghc.cluster.local.nameless import programs_for
from pghc.cluster.local.prepared import is_whole, keep
from pghc.cluster.local.processes import Command, Process, Processes, forget_shared_memory, runs_in
from pghc.cluster.probes import ask_api, ask_zookeeper
from pghc.cluster.settings import PORTS as PORTS
from pghc.cluster.settings import SERVICES, ZooKeeperAddresses, first_service
from pghc.cluster.surroundings import environment, python_environment, remedy
from pghc.cluster.wan import Wan
from pghc.errors import ClusterError
from pghc.store import complete
from pghc.topology import Address, Node, Topology, View

API_MODULE = "pghc.api"

#: Seconds: a started server must answer within the first, and hangs if it is silent for the second.
PATIENCE = 60.0
SILENCE = 10.0

MOVE_AWAY = (
    "If its data is damaged, move {} elsewhere: `pghc up` then starts the other servers, and `pghc status` names the "
    "command that copies the data from them."
)

#: While the template is made: a spare segment of the write-ahead log would be copied for every server.
NO_SPARE_WAL = ("-c", "wal_recycle=off")

Ports = Mapping[str, Mapping[str, int]]


class PortTakenError(ClusterError):
    """Another program took the port between its choice and its use, or while the server was down."""

    def __init__(self, node: Node, port: int) -> None:
        super().__init__(
            f"{node.name} needs port {port}, which another program has taken",
            f"End that program (`ss -ltnp sport = {port}` shows it), or `pghc down` and `pghc up` for new ports.",
            node=node.name,
        )


def nodes_to_run(topology: Topology) -> list[Node]:
    """All nodes, except API nodes if the packages of the optional group ``api`` are missing."""
    possible = all(find_spec(package) for package in ("fastapi", "httptools", "prometheus_client", "uvicorn"))
    return [node for node in topology.nodes if possible or node.role != "api"]


def choose_ports(nodes: Sequence[Node]) -> dict[str, dict[str, int]]:
    """A free port for each service of each node. Raises `ClusterError`."""
    wanted = [(node.name, service) for node in nodes for service in SERVICES[node.role]]
    free: dict[str, dict[str, int]] = {node.name: {} for node in nodes}
    for port in random.sample(PORTS, min(len(PORTS), 100 * len(wanted))):
        if not wanted:
            return free
        if is_free(port, also_reserved=False):
            node, service = wanted.pop()
            free[node][service] = port
    raise ClusterError(f"no {len(wanted)} free ports from {PORTS.start} to {PORTS.stop}")


def is_free(port: int, *, also_reserved: bool = True) -> bool:
    """Whether a server can listen there. Without ``also_reserved``, a port reserved by any cluster is not free."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, also_reserved)  # the servers set it
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def reserve(port: int) -> socket.socket:
    """Bind a port without listening, so that no other cluster chooses it while its server is down."""
    reserved = socket.socket()
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    with suppress(OSError):  # taken meanwhile: the server's start reports it
        reserved.bind(("127.0.0.1", port))
    return reserved


class Deployment:
    """The servers to run, with their ports, files and commands."""

    def __init__(self, cluster: Cluster, tools: Tools, processes: Processes, logs: Path) -> None:
        self.topology = cluster.topology
        self.data = cluster.data
        self._cluster, self._tools, self._processes, self._logs = cluster, tools, processes, logs
        first = {region.name: region.primary for region in cluster.topology.regions}
        self.primaries: dict[str, str] = first | dict(cluster.primaries)
        self._ids = settings.zookeeper_ids(cluster.topology)
        self.ports: Ports = {}
        self._reserved: list[socket.socket] = []
        self.nodes = nodes_to_run(cluster.topology)

    async def listen(self, wan: Wan) -> None:
        """Choose every service's port, and listen for it in the other regions."""
        self.release()
        self.ports = choose_ports(self.topology.nodes)
        if sys.platform == "linux":  # BSD kernels would refuse the server itself, too
            self._reserved = [reserve(port) for services in self.ports.values() for port in services.values()]
        for node in self.topology.nodes:
            for service in SERVICES[node.role]:
                for source in self.topology.names:
                    if source != node.region:
                        await wan.listen(source, node.name, service, self._direct(node.name, service))

    def release(self) -> None:
        """Release the reserved ports."""
        for each in self._reserved:
            each.close()
        self._reserved = []

    # Commands

    async def preload(self) -> None:
        """Import the API once for all API nodes."""
        if any(node.role == "api" for node in self.nodes):
            self._processes.preload(API_MODULE)

    def check_archive(self) -> None:
        """Do without the archive of classes if it was damaged since the cluster's start. Java would crash with it."""
        if self._tools.classes and not is_whole(self._tools.classes):
            self._tools = replace(self._tools, classes=None)

    def command(self, node: Node) -> Command:
        """The command that starts the node."""
        if node.role == "api":  # as ourselves: another user may not reach our packages
            return Command([sys.executable, "-m", API_MODULE, self._orders(node)], self.data, python_environment())
        return self._zookeeper(node) if node.role == "zookeeper" else self._postgres(node.region, self.data / node.name)

    def _postgres(self, region: str, directory: Path) -> Command:
        env = {
            "PGSERVICEFILE": str(self._services(region)),
            "PGPASSFILE": str(self._passwords),
            "LC_ALL": "C",
            "PATH": os.defpath,
        }
        return Command(
            [self._tools.postgres / "postgres", "-D", directory],
            self.data,
            env,
            self._tools.uid,
            stop=signal.SIGINT,  # "fast": ends sessions, writes a checkpoint
        )

    def _zookeeper(self, node: Node) -> Command:
        directory = self.data / node.name  # its working directory, so that no setting contains the path
        classpath = os.pathsep.join(map(str, self._tools.classpath))
        hasty = () if self._cluster.durable else settings.JVM_NOT_DURABLE
        options = [*settings.JVM, *settings.JVM_NO_TLS, *hasty, *settings.JVM_REMEMBERS, "-cp", classpath]
        if self._tools.classes:  # at a fixed address, so that servers share its pages
            archive = f"-XX:SharedArchiveFile={self._tools.classes}"
            options += [archive, "-XX:+UnlockDiagnosticVMOptions", "-XX:ArchiveRelocationMode=0"]
        argv = [str(self._tools.java), *options, settings.ZOOKEEPER_MAIN, "zoo.cfg"]
        return Command(argv, directory, {"PATH": os.defpath, **settings.JVM_ENVIRONMENT}, self._tools.uid)

    # Files

    @property
    def _passwords(self) -> Path:
        return self.data / "passwords"

    def _services(self, region: str) -> Path:
        return self.data / f"{region}.pg_service.conf"

    def _orders(self, node: Node) -> Path:
        return self.data / f"{node.name}.json"

    def _direct(self, node: str, service: str) -> Address:
        return Address("127.0.0.1", self.ports[node][service])

    def view(self, wan: Wan, region: str) -> dict[str, Address]:
        """Node name to the address that clients of ``region`` dial."""
        return {node.name: self._seen(wan, region, node.name, first_service(node.role)) for node in self.topology.nodes}

    def _seen(self, wan: Wan, region: str, node: str, service: str) -> Address:
        if self.topology.node(node).region == region:
            return self._direct(node, service)
        return wan.address(region, node, service)

    def delete_data(self) -> None:
        places.delete_own_files(self.data)

    def make_data_directory(self) -> None:
        """Make an empty data directory that the servers' user owns."""
        self.delete_data()
        self.data.mkdir(mode=0o700, exist_ok=True)
        self._own(self.data)
        for node in self.nodes:
            if node.role == "zookeeper":
                self._make_zookeeper(node.name)
                self._write(self.data / node.name / "initialize", "")

    def _make_zookeeper(self, name: str) -> None:
        (self.data / name).mkdir(mode=0o700)
        self._own(self.data / name)

    def remembers(self, node: Node) -> bool:
        """Whether a ZooKeeper server may vote: it has its data, or is new. See `settings.JVM_REMEMBERS`."""
        directory = self.data / node.name
        return (directory / "initialize").exists() or any((directory / "version-2").glob("snapshot.*"))

    def configure(self, wan: Wan) -> None:
        """Write the files that servers read when they start. Each start of the cluster uses new ports."""
        self._write(self._passwords, settings.password_file(self._cluster.replicator_password))
        for region in self.topology.regions:

            def seen(node: str, service: str, region: str = region.name) -> Address:
                return self._seen(wan, region, node, service)

            self.configure_services(wan, region.name)
            zookeepers = {
                each.name: ZooKeeperAddresses(
                    *(seen(each.zookeeper, service) for service in ("peer", "election", "client"))
                )
                for each in self.topology.regions
            }
            directory = self.data / region.zookeeper
            if not directory.exists():  # without "initialize": see JVM_REMEMBERS
                self._make_zookeeper(region.zookeeper)
            self._write(directory / "zoo.cfg", settings.zoo_cfg(self.topology, "./.", zookeepers))
            self._write(directory / "myid", f"{self._ids[region.name]}\n")
        for node in self.nodes:
            if node.role == "api":
                addresses, who = self.view(wan, node.region), self._cluster.credentials
                view = View(node.region, self.topology, addresses, who, self.primaries)
                at = self._direct(node.name, "http")
                self._write(self._orders(node), json.dumps({"view": view.to_dict(), "host": at.host, "port": at.port}))

    def configure_services(self, wan: Wan, region: str) -> None:
        """Write the addresses at which the region's servers reach each region's primary."""
        primaries = {
            each.primary: self._seen(wan, region, self.primaries[each.name], "postgres")
            for each in self.topology.regions
        }
        self._write(self._services(region), settings.service_file(primaries))

    def is_primary(self, node: Node) -> bool:
        return node.role in ("primary", "replica") and node.name == self.primaries[node.region]

    def lack(self, node: Node) -> str:
        """Why a database cannot start; empty if it can. A promotion removes a replica's file standby.signal."""
        directory = self.data / node.name
        if not losses.is_database(node):
            return ""
        if not (directory / "global/pg_control").exists():
            return losses.GONE
        if not self.is_primary(node) and not (directory / "standby.signal").exists():
            return losses.FORMER
        return ""

    async def copy(self, node: Node, source: str, *, primary: bool) -> None:
        """Replace the data of ``node`` by a base backup of region ``source``'s primary.

        A copied ``primary`` subscribes to no region yet. The copy is renamed into place once it is complete.
        """
        directory = self.data / f"{node.name}.new"
        await asyncio.to_thread(self.lose, node)
        program = str(self._tools.postgres / "pg_basebackup")
        service = f"service={self.topology.region(source).primary}"
        options = ["--wal-method=stream", "--checkpoint=fast", *([] if self._cluster.durable else ["--no-sync"])]
        argv = [program, "-D", str(directory), "-d", service, *options]
        environment = self._postgres(node.region, directory).env
        await self._run(argv, self._logs / f"{node.name}.log", f"copying data to {node.name}", environment)
        self._write(directory / "postgresql.auto.conf", "max_logical_replication_workers = 0\n" if primary else "")
        if not primary:
            self._write(directory / "standby.signal", "")
        self.configure_postgres(node, directory)
        directory.rename(self.data / node.name)

    def take_rows(self, node: Node) -> None:
        """Let a copied primary subscribe to the other regions from its next start on."""
        if node.role in ("primary", "replica"):
            self._write(self.data / node.name / "postgresql.auto.conf", "")

    def lose(self, node: Node) -> None:
        """Delete its data."""
        forget_shared_memory(self.data / node.name)
        for name in (node.name, f"{node.name}.new"):
            with suppress(FileNotFoundError):
                shutil.rmtree(self.data / name)

    def configure_postgres(self, node: Node, directory: Path | None = None) -> None:
        directory = directory or self.data / node.name
        conf = settings.postgres_conf(
            replace(node, role="primary" if self.is_primary(node) else "replica"),
            self.topology,
            version=self._tools.postgres_version,
            port=self.ports[node.name]["postgres"],
            durable=self._cluster.durable,
        )
        self._write(directory / "postgresql.conf", conf)
        self._write(directory / "pg_hba.conf", settings.pg_hba())
        self._forget_old_process(directory)

    def _forget_old_process(self, directory: Path) -> None:
        """Delete ``postmaster.pid`` unless its server runs. A crash leaves it empty, or with another process's id."""
        if not runs_in(directory):
            forget_shared_memory(directory)
            (directory / "postmaster.pid").unlink(missing_ok=True)

    def _write(self, path: Path, text: str) -> None:
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
            os.fchmod(file.fileno(), 0o600)  # libpq ignores passwords that others can read
            file.write(text)
        self._own(path)

    def _own(self, path: Path) -> None:
        if self._tools.uid is not None:
            os.chown(path, self._tools.uid, self._tools.uid)

    # The first start

    async def make_postgres(self) -> None:
        """Make the data directory of one Postgres server, and copy it for the others.

        For a replica, a copy of a stopped server is as good as a base backup, and faster. The first cluster that is
        made here leaves its directory in the cache, and later ones take that, which saves them a second or two.
        """
        template = self.data / "template"
        log = self._logs / "template.log"
        nodes = [node for node in self.nodes if node.role in ("primary", "replica")]
        kept = self._tools.cache / f"data-{self._made_of()}.tar"
        with programs_for(self._tools, self.data) as programs:
            if not await self._take(kept, programs, template, log):
                await self._make_template(programs, template, log)
                await self._keep(template, kept, log)
                await self._set_passwords(programs, template, log)
        await together(self._copy_tree(template, self.data / node.name, log) for node in nodes[1:])
        template.rename(self.data / nodes[0].name)
        for node in nodes:
            if not self.is_primary(node):
                self._write(self.data / node.name / "standby.signal", "")
        if self._cluster.durable:
            await asyncio.to_thread(os.sync)

    def _made_of(self) -> str:
        """A hash of all that a new data directory depends on, but for passwords."""
        program = self._tools.postgres / "postgres"
        parts = (str(program), program.stat().st_mtime_ns, settings.INITDB, settings.roles("", ""), bootstrap.schema())
        return hashlib.sha256(repr(parts).encode()).hexdigest()[:16]

    async def _copy_tree(self, source: Path, target: Path, log: Path) -> None:
        await self._run(["cp", "-R", source, target], log, f"copying the data to {target.name}")

    async def _take(self, kept: Path, programs: Path, template: Path, log: Path) -> bool:
        """Unpack the directory that an earlier cluster has kept. Returns False if there is none, or it is damaged."""
        try:
            if not is_whole(kept):
                return False
            template.mkdir(mode=0o700)
            await self._run(["tar", "-xpf", kept, "-C", template], log, "unpacking the data", as_us=True)
            await self._set_passwords(programs, template, log)
        except (ClusterError, OSError) as error:
            if os.strerror(ENOSPC) in str(error):  # initdb would fail, too
                raise
            shutil.rmtree(template, ignore_errors=True)
            return False
        return True

    async def _keep(self, template: Path, kept: Path, log: Path) -> None:
        """Keep the directory for later clusters, which do without it if this fails."""
        with suppress(ClusterError, OSError), tempfile.TemporaryDirectory(dir=kept.parent) as temporary:
            new = Path(temporary) / kept.name
            await self._run(["tar", "-cf", new, "-C", template, "."], log, "keeping the data", as_us=True)
            keep(new, kept)

    async def _set_passwords(self, programs: Path, template: Path, log: Path) -> None:
        who, orders = self._cluster.credentials, self.data / "passwords.sql"
        # Servers log in to each other often, and a random password needs no slow hash. The other roles keep the default
        # number of rounds, because some drivers demand it
        self._write(
            orders,
            f"alter role {settings.ADMIN} password '{who.admin_password}'\n"
            f"alter role {settings.APPLICATION} password '{who.password}'\n"
            "set scram_iterations = 1\n"
            f"alter role {settings.REPLICATOR} password '{self._cluster.replicator_password}'\n",
        )
        # Without a server that listens. A statement that fails is not logged, because it has a password
        single = '"$1" --single -D "$2" -c log_min_error_statement=panic postgres < "$3"'
        try:
            await self._run(["/bin/sh", "-c", single, "sh", programs / "postgres", template, orders], log, "passwords")
        finally:
            orders.unlink()

    async def _make_template(self, programs: Path, template: Path, log: Path) -> None:
        password = self.data / "initdb-password"
        self._write(password, self._cluster.credentials.admin_password)
        try:
            await self._run(
                [programs / "initdb", "-D", template, *settings.INITDB, *NO_SPARE_WAL, "--pwfile", password],
                log,
                "initdb",
            )
        finally:
            password.unlink()
        first = next(node for node in self.nodes if node.role == "primary")
        self.configure_postgres(first, template)
        command = self._postgres(first.region, template)
        server = self._processes.start(replace(command, argv=[*command.argv, *NO_SPARE_WAL]), log)
        try:
            await self.wait_for_postgres(first, server, database="postgres")
            await self._fill(first)
        finally:
            await self._processes.stop([server])
        for pattern in ("*_fsm", "*_vm"):  # a quarter of the files to copy; Postgres makes these maps again
            for path in template.rglob(pattern):
                path.unlink()

    async def _fill(self, node: Node) -> None:
        passwords = self._cluster.credentials.password, self._cluster.replicator_password
        async with self.connection(node, database="postgres") as connection:
            await bootstrap.make_database(connection, *passwords)
        async with self.connection(node) as connection:
            await bootstrap.make_schema(connection)

    async def make_slots(self) -> None:
        names = self.topology.names
        await together(self._on_primary(name, settings.slots(self.topology, name)) for name in names)

    async def make_mesh(self) -> None:
        names = self.topology.names
        await together(self._on_primary(n, [each]) for n in names for each in settings.subscriptions(self.topology, n))

    async def _on_primary(self, region: str, statements: Sequence[str]) -> None:
        node = self.topology.node(self.primaries[region])
        try:
            async with self.connection(node) as connection, asyncio.timeout(PATIENCE):
                await bootstrap.make(connection, statements)
        except (psycopg.Error, TimeoutError) as error:
            raise ClusterError(f"{node.name}: {str(error) or 'no answer'}", node=node.name) from error

    async def _run(
        self,
        argv: Sequence[str | Path],
        log: Path,
        what: str,
        more: Mapping[str, str] | None = None,
        *,
        as_us: bool = False,
    ) -> None:
        """Run a program to its end, as the servers' user or ``as_us``. Raises `ClusterError`."""
        env = environment() | {"LC_ALL": "C"} | dict(more or {})
        uid = None if as_us else self._tools.uid
        try:
            process = await self._processes.run(Command(argv, self.data, env, uid), log, PATIENCE)
        except TimeoutError:
            raise ClusterError(f"{what} did not end within {PATIENCE:g} s", "Is the disk very slow?") from None
        if process.exit_code:
            said = self._last_words(process)
            raise ClusterError(f"{what} failed; the end of its log:\n{tail(said)}", remedy(said))

    def _last_words(self, process: Process) -> str:
        """The end of a failed process's log. On a full disk the cause is added, because the log had no room for it."""
        said, full = process.written(), os.strerror(ENOSPC)
        with suppress(OSError):
            if full not in said and not shutil.disk_usage(self.data).free >> 20:
                return f"{said}\n{full}"
        return said

    # Readiness

    @asynccontextmanager
    async def connection(self, node: Node, database: str = settings.DATABASE) -> Any:
        """A superuser's direct connection to a node."""
        here = {node.name: self._direct(node.name, "postgres")}
        admin = View(node.region, self.topology, here, self._cluster.credentials).conninfo(node.name, admin=True)
        arguments = complete(admin | {"dbname": database})
        connection = await psycopg.AsyncConnection.connect(**arguments, autocommit=True)
        async with connection:
            yield connection

    async def answers(self, node: Node) -> bool:
        """Whether the server sends any answer within `SILENCE` seconds, even that it is starting or has no quorum."""
        with suppress(TimeoutError):
            async with asyncio.timeout(SILENCE):
                while not await self._says_anything(node):
                    await asyncio.sleep(0.2)
                return True
        return False

    async def _says_anything(self, node: Node) -> bool:
        at = self._direct(node.name, first_service(node.role))
        try:
            match node.role:
                case "zookeeper":
                    return bool(await ask_zookeeper(at, "srvr"))
                case "api":
                    return bool(await ask_api(at))
            async with self.connection(node):
                return True
        except psycopg.OperationalError as error:
            return "starting up" in str(error) or "shutting down" in str(error)
        except (OSError, ValueError):
            return False

    async def wait_for_postgres(self, node: Node, process: Process, database: str = settings.DATABASE) -> None:
        """Wait until it answers queries. Raises `ClusterError` with the end of its log."""

        async def answers() -> bool:
            try:
                async with asyncio.timeout(5), self.connection(node, database) as connection:
                    await connection.execute("select 1")
            except (psycopg.Error, TimeoutError):
                return False
            return True

        await self._wait(node, process, answers, "does not accept connections")

    async def wait_for_zookeeper(self, node: Node, process: Process, *, quorum: bool = True) -> None:
        """Wait until it leads or follows a quorum; without ``quorum``, only until it looks for one."""

        async def answers() -> bool:
            with suppress(OSError, TimeoutError):
                async with asyncio.timeout(2):
                    answer = await ask_zookeeper(self._direct(node.name, "client"), "srvr")
                    return "Mode: " in answer or (not quorum and bool(answer))
            return False

        await self._wait(node, process, answers, "has not joined a quorum" if quorum else "does not answer")

    async def wait_for_api(self, node: Node, process: Process) -> None:
        """Wait until it answers and can read from a server of its region."""

        async def answers() -> bool:
            with suppress(OSError, ValueError, TimeoutError):
                async with asyncio.timeout(2):
                    return bool((await ask_api(self._direct(node.name, "http"))).get("reads"))
            return False

        await self._wait(node, process, answers, "is not ready")

    async def _wait(self, node: Node, process: Process, answers: Any, missing: str) -> None:
        loop = asyncio.get_running_loop()
        deadline, pause = loop.time() + PATIENCE, 0.02
        while not await answers():
            log = process.written() if process.running else self._last_words(process)
            port = next((p for p in self.ports[node.name].values() if _says_taken(log, p)), None)
            if port:
                raise PortTakenError(node, port)
            if not process.running:
                raise ClusterError(
                    f"{node.name} did not start (exit code {process.exit_code}); the end of its log:\n{tail(log)}",
                    remedy(log) or ("" if node.role == "api" else MOVE_AWAY.format(self.data / node.name)),
                    node=node.name,
                )
            if loop.time() > deadline:
                raise ClusterError(
                    f"{node.name} {missing} after {PATIENCE:g} s; the end of its log:\n{tail(log)}",
                    "Is a link cut, or another server down? `pghc status` shows it.",
                    node=node.name,
                )
            await asyncio.sleep(pause)
            pause = min(1.5 * pause, 0.08)  # each question slows down the starting servers

    async def wait_for_streams(self, region: str, running: Collection[str], *, between_regions: bool = True) -> None:
        """Wait until every running replica and every other running primary reads this region's primary."""
        node = self.topology.node(self.primaries[region])
        if node.name not in running:
            return
        others = self.primaries.values() if between_regions else ()
        readers = {*self.topology.region(region).databases, *others} - {node.name}
        expected = len(readers & {*running})
        async with self.connection(node) as connection:
            deadline = asyncio.get_running_loop().time() + PATIENCE
            while True:
                if (streams := await bootstrap.streams(connection, replicas_only=not between_regions)) >= expected:
                    return
                if asyncio.get_running_loop().time() > deadline:
                    raise ClusterError(
                        f"{node.name}: {streams} of {expected} readers of its log came within {PATIENCE:g} s",
                        "The servers' logs say why.",
                        node=node.name,
                    )
                await asyncio.sleep(0.05)


async def together(coroutines: Iterable[Coroutine[Any, Any, None]]) -> None:
    """Run all in parallel. The first failure cancels the others and is raised."""
    try:
        async with asyncio.TaskGroup() as tasks:
            for each in coroutines:
                tasks.create_task(each)
    except BaseExceptionGroup as failures:
        raise failures.exceptions[0] from None


def _says_taken(log: str, port: int) -> bool:
    return str(port) in log and any(
        sign in log for sign in ("Address already in use", "could not bind", "BindException")
    )


def tail(log: str, lines: int = 12) -> str:
    return "\n".join(f"    {line}" for line in log.splitlines()[-lines:])
