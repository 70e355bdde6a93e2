"""A scratch Postgres that has loaded a real product. Like that of `pghc explore`, it disappears with its owner."""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from benchmarks.products.programs import Programs
from pghc.host import scratch_postgres
from pghc.host.programs import servers

USER = "postgres"
#: Only the owner of the server's folder can reach its socket.
_INITDB = ["-U", USER, "--auth=trust", "-E", "UTF8", "--no-locale", "--no-sync"]
_SETTINGS = {
    "listen_addresses": "",
    "dynamic_shared_memory_type": "mmap",
    "fsync": "off",
    "jit": "off",
    "autovacuum": "off",
    "timezone": "UTC",
    "wal_level": "logical",
    "max_worker_processes": "30",
    "max_wal_senders": "20",
    "max_replication_slots": "20",
    "wal_sender_timeout": "1h",  # a link is silent while it waits at a gate
}


@contextmanager
def started(programs: Programs, settings: Mapping[str, str], plugin: str) -> Iterator[scratch_postgres.ScratchServer]:
    """``plugin``: the product's output plugin. Raises `ClusterError`."""
    uid = servers.NOBODY if os.geteuid() == 0 else None
    with scratch_postgres.temporary_folder(uid) as folder:
        server = scratch_postgres.ScratchServer(folder, programs.folder, password="", port=5432)
        scratch_postgres.make_data(server, uid, _INITDB, programs.variables)
        options = {**_SETTINGS, **programs.settings, **settings, "unix_socket_directories": str(folder)}
        if "output_plugin_libraries" in (server.data / "postgresql.conf").read_text():  # only in recent releases
            options["output_plugin_libraries"] = plugin
        with scratch_postgres.running(server, uid, options, programs.variables):
            yield server
