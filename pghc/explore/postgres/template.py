"""The databases of the scratch server: one with the user's schema and first rows, and copies of it."""

import os
import re
import secrets
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from importlib.resources import files
from typing import Any

import psycopg

from pghc.errors import ClusterError
from pghc.explore.postgres.catalog import Catalog
from pghc.host import Progress, environments, remedies, scratch_postgres
from pghc.host.postgres_connections import BoundedConnection, one_line
from pghc.host.scratch_postgres import NAME, PATIENCE_SECONDS, ScratchServer
from pghc.host.sql import loader, scripts

#: The role of the user's SQL.
OWNER = "app"
#: The role that puts rows back. That runs the user's checks, so it is not a superuser.
UNDOER = "pghc_undoer"
#: The database that gets the schema. It is filled once, so its own now() and random() are the same in all copies.
SCHEMA = "app"
#: Its name from then on.
TEMPLATE = "template"

_SETTINGS = f"""
    select unnest(setconfig) from pg_db_role_setting
    where setrole in (0, '{OWNER}'::regrole) and setdatabase in (0, (select oid from pg_database where datname = %s))
    order by setrole, setdatabase"""


@contextmanager
def started(timeout: float, progress: Progress, *, on_loopback: bool = False) -> Iterator[Scratch]:
    """A new server with the empty database `SCHEMA`. ``timeout``: for each transaction. Raises `ClusterError`."""
    with scratch_postgres.started(progress, on_loopback=on_loopback) as running:
        try:
            yield Scratch(running, timeout)
        except psycopg.Error as error:
            remedy = remedies.remedy(str(error)).replace("--dir", "TMPDIR")
            what = f"{NAME} failed: {one_line(error)}"
            raise ClusterError(what, remedy or "If it names a part of your schema, try without that part.") from error


class Scratch:
    """Makes the databases, and connects to them. Call `load`, then `install`, then `copy`.

    ``settings``: those of the schema's ``alter database ... set``, by name. A copy of a database lacks them.
    """

    def __init__(self, server: ScratchServer, timeout: float) -> None:
        self.server = server
        self.timeout = timeout
        self.password = secrets.token_urlsafe()
        self.settings: dict[str, str] = {}
        with self.connect("postgres") as admin:
            admin.execute(t"create role {OWNER:i} login password {self.password:l}")
            admin.execute(t"create role {UNDOER:i} bypassrls in role {OWNER:i}, pg_read_all_data, pg_write_all_data")
            admin.execute(t"create database {SCHEMA:i} owner {OWNER:i} strategy file_copy")

    def load(self, schema: Sequence[scripts.Script]) -> None:
        """Run the user's schema. Raises `BadInput`."""
        psql, conninfo = str(self.server.programs / "psql"), self.server.conninfo(SCHEMA)
        for script in schema:
            loader.load(psql, conninfo, script, role=OWNER, server=NAME, keep_roles=True)

    def install(self) -> Catalog:
        """Add the gates, the log and the undo. The present rows are the first rows of every run."""
        with self.connect("postgres") as admin:
            for (setting,) in admin.execute(_SETTINGS, [SCHEMA]):
                name, _, value = setting.partition("=")
                self.settings[name] = value
            admin.execute(f"alter database {SCHEMA} reset all")
            admin.execute(f"alter database {SCHEMA} rename to {TEMPLATE}")
        with self.connect(TEMPLATE) as admin:
            admin.execute("set event_triggers = off")
            for name in ("regions.sql", "heap_order.sql", "client.sql"):
                admin.execute((files(__package__) / name).read_bytes())
            return Catalog(admin)

    def copy(self, name: str, owners_settings: Mapping[str, str]) -> None:
        """Make a database with the first rows. ``owners_settings``: those that only a superuser can give."""
        with self.connect("postgres") as admin:
            admin.execute(t"create database {name:i} template {TEMPLATE:i} owner {OWNER:i} strategy file_copy")
            for setting, value in owners_settings.items():
                admin.execute(t"alter role {OWNER:i} in database {name:i} set {setting:i} = {value:l}")

    def connect(self, database: str) -> BoundedConnection:
        """A connection of the superuser."""
        with _without_session_variables():
            connection = BoundedConnection.connect(**self.server.conninfo(database), autocommit=True)
        connection.seconds = PATIENCE_SECONDS + self.timeout
        return connection

    def connect_as_owner(self, database: str) -> psycopg.Connection[Any]:
        """A connection for the user's SQL."""
        options = ""
        for name, value in self.settings.items():
            options += " -c" + re.sub(r"([\s\\])", r"\\\1", f"{name}={value}")
        address = self.server.conninfo(database)
        address |= {"user": OWNER, "password": self.password, "options": options, "client_encoding": "UTF8"}
        with _without_session_variables():
            return psycopg.connect(**address, autocommit=True, prepare_threshold=None)


@contextmanager
def _without_session_variables() -> Iterator[None]:
    """Hide the variables that no option of libpq overrides. The caller's own tests may need them afterwards."""
    hidden = {name: os.environ.pop(name) for name in environments.NOT_OVERRIDDEN if name in os.environ}
    try:
        yield
    finally:
        os.environ.update(hidden)
