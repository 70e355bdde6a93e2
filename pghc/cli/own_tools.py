"""`pghc psql` and `pghc env`: connect the user's own tools to the servers."""

import os
import shlex
from typing import Annotated
from urllib.parse import quote

import typer
from psycopg import pq

from pghc.cli import terminal
from pghc.cli.options import AsJson, Directory, RegionArgument, Where, open_view
from pghc.cluster.backends import open_backend
from pghc.cluster.settings import identifier
from pghc.errors import BadInput
from pghc.host.programs.servers import find_psql
from pghc.topology import View

Admin = Annotated[bool, typer.Option("--admin", help="Log in as the superuser.")]


def psql(
    where: Annotated[
        str | None, typer.Argument(metavar="REGION", help="A region or a Postgres server. Default: the first region.")
    ] = None,
    arguments: Annotated[list[str] | None, typer.Argument(metavar="-- OPTIONS", help="Options of psql.")] = None,
    admin: Admin = False,
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Open psql on a region's primary, or on a replica.

    Example: pghc psql us-east -- -c 'select * from chain'
    """
    cluster = open_backend(backend, directory)
    topology = cluster.topology
    where = where or topology.names[0]
    if where in topology.names:
        view = cluster.view(where)
        node = view.primary()
    else:
        node = where
        servers = {name: region.name for region in topology.regions for name in region.databases}
        if node not in servers:
            raise BadInput(
                f"{node!r} is not a region or a Postgres server", f"Use {', '.join([*topology.names, *servers])}."
            )
        view = cluster.view(servers[node])
    program = find_psql(terminal.note)
    theirs = {option.envvar.decode() for option in pq.Conninfo.get_defaults() if option.envvar}  # for other servers
    others = {name: value for name, value in os.environ.items() if name not in theirs}
    # The password is in the environment, so no list of processes shows it
    os.execve(program, [program, *(arguments or [])], others | _libpq_variables(view, node, admin))  # noqa: S606 (no shell is wanted)


def env(
    where: RegionArgument = None,
    admin: Admin = False,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Print a region's addresses and passwords for your own clients.

    Use it as: eval "$(pghc env us-east)". The addresses of other regions have the delays and faults of the links.
    """
    view = open_view(backend, directory, where)
    who = view.credentials
    variables = _libpq_variables(view, view.primary(), admin) | {
        "NODE_ID": view.primary(),
        "DATABASE_URL": _url(view, view.primary(), admin),
        **{
            f"DATABASE_URL_{identifier(name).upper()}": _url(view, view.primary(name), admin)
            for name in view.topology.names
        },
        "ZOOKEEPER_HOSTS": view.zookeeper_hosts,
        "ZOOKEEPER_DIGEST": f"{who.zookeeper_user}:{who.zookeeper_password}",
    }
    if json:
        terminal.put_json(variables)
    else:
        terminal.out.file.writelines(f"export {name}={shlex.quote(value)}\n" for name, value in variables.items())


def _libpq_variables(view: View, node: str, admin: bool) -> dict[str, str]:
    options = view.conninfo(node, admin=admin)
    names = {"PGHOST": "host", "PGPORT": "port", "PGDATABASE": "dbname", "PGUSER": "user", "PGPASSWORD": "password"}
    names |= {"PGSSLMODE": "sslmode", "PGCONNECT_TIMEOUT": "connect_timeout"}
    return {variable: str(options[option]) for variable, option in names.items()}


def _url(view: View, node: str, admin: bool) -> str:
    options = view.conninfo(node, admin=admin)
    login = f"{options['user']}:{quote(str(options['password']), safe='')}"
    return f"postgresql://{login}@{view.addresses[node]}/{options['dbname']}?sslmode=disable"
