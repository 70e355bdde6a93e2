"""Makes the databases of a new cluster: their data directories, the schema, slots and subscriptions."""

import asyncio
import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import psycopg

from pghc.cluster import lost_data, settings
from pghc.cluster.app_database import bootstrap
from pghc.cluster.embedded.deployment import PATIENCE_SECONDS, LocalDeployment
from pghc.cluster.embedded.directory import Cluster
from pghc.cluster.embedded.readiness import Readiness
from pghc.cluster.embedded.slow_starts import Stalled
from pghc.errors import ClusterError
from pghc.host import postgres_settings
from pghc.host.initdb import prepared_initdb
from pghc.host.processes import Children, together
from pghc.host.programs.servers import Tools

#: While the template is made: a spare segment of the write-ahead log would be copied for every server.
NO_SPARE_WAL = ("-c", "wal_recycle=off")


class Creation:
    """Makes the databases of a new cluster.

    The steps in their order: `make_postgres`; when the primaries run, `make_slots`; then `make_mesh`.
    """

    def __init__(
        self, deployment: LocalDeployment, cluster: Cluster, tools: Tools, processes: Children, logs: Path
    ) -> None:
        self._deployment = deployment
        self._patience = deployment.patience
        self._cluster = cluster
        self._tools = tools
        self._processes = processes
        self._template = cluster.data / "template"
        self._log = logs / "template.log"

    async def make_postgres(self) -> None:
        """Make the data directory of one Postgres server, and copy it for the others.

        For a replica, a copy of a stopped server is as good as a base backup, and faster.
        """
        deployment = self._deployment
        first, *others = filter(lost_data.is_database, deployment.nodes)
        await self._initdb()
        await self._fill_template()
        await together(self._copy_template(node.name) for node in others)
        self._template.rename(deployment.data / first.name)
        for node in (first, *others):
            if not deployment.is_primary(node):
                deployment.write(deployment.data / node.name / "standby.signal", "")
        if self._cluster.durable:
            await asyncio.to_thread(os.sync)

    async def make_slots(self) -> None:
        topology = self._cluster.topology
        await together(self._execute_on_primary(region, settings.slots(topology, region)) for region in topology.names)

    async def make_mesh(self) -> None:
        topology = self._cluster.topology
        await together(
            self._execute_on_primary(region, [statement])
            for region in topology.names
            for statement in settings.subscriptions(topology, region)
        )

    async def _initdb(self) -> None:
        tools = self._tools
        options = [*postgres_settings.INITDB, *NO_SPARE_WAL]
        password = self._cluster.credentials.admin_password
        with prepared_initdb(tools.postgres, self._template, options, password, tools.uid, tools.nss_wrapper) as initdb:
            await self._deployment.run(initdb.argv, self._log, "initdb", initdb.variables)

    async def _fill_template(self) -> None:
        """Run Postgres on the template directory to create the database and schema, then stop it cleanly."""
        deployment = self._deployment
        node = next(node for node in deployment.nodes if node.role == "primary")
        deployment.configure_postgres(node, self._template)
        command = deployment.postgres_command(node.region, self._template)
        server = self._processes.start(replace(command, argv=[*command.argv, *NO_SPARE_WAL]), self._log)
        try:
            await Readiness(deployment, is_new=lambda: True).wait_for_postgres(node, server, database="postgres")
            async with deployment.connection(node, database="postgres") as connection:
                password = self._cluster.credentials.password
                await bootstrap.make_database(connection, password, self._cluster.replicator_password)
            async with deployment.connection(node) as connection:
                await bootstrap.make_schema(connection)
            await self._processes.stop([server], PATIENCE_SECONDS)  # the copies need a clean shutdown
        finally:
            await self._processes.stop([server])

    async def _copy_template(self, name: str) -> None:
        argv: list[str | Path] = ["cp", "-R", self._template, self._cluster.data / name]
        await self._deployment.run(argv, self._log, f"copying the data to {name}", {})

    async def _execute_on_primary(self, region: str, statements: Sequence[str]) -> None:
        node = self._cluster.topology.node(self._deployment.primaries[region])
        try:
            async with self._deployment.connection(node) as connection:
                await self._patience.wait(bootstrap.make(connection, statements), None)
        except Stalled as stalled:
            raise ClusterError(f"{node.name}: no answer {stalled}", node=node.name) from None
        except psycopg.Error as error:
            raise ClusterError(f"{node.name}: {error}", node=node.name) from error
