"""The arguments and options that several commands share."""

from pathlib import Path
from typing import Annotated, Any

import typer

from pghc.cli import advice
from pghc.cluster.backends import open_backend
from pghc.cluster.interface import Backend
from pghc.errors import BadInput
from pghc.topology import View

#: One line about each writer.
WRITERS = {
    "naive": "does not coordinate: forks and duplicate numbers",
    "numbered": "takes a number from ZooKeeper: broken links and gaps",
    "locked": "holds a distributed lock for each append: valid, slow",
    "causal": "takes a number, waits for all entries before it: valid",
    "broadcast": "sends entries through ZooKeeper's log: valid, fast",
}
LADDER = "\b\nWriters:\n" + "\n".join(f"  {name:<10} {what}" for name, what in WRITERS.items())


def _remember_cluster_option(context: typer.Context, parameter: typer.CallbackParam, value: Any) -> Any:
    """Remember the option, so that the commands in our messages mean the same cluster."""
    source = context.get_parameter_source(parameter.name or "")
    if source and source.name == "COMMANDLINE":
        advice.aim[parameter.opts[0]] = str(value)
    return value


Where = Annotated[
    str,
    typer.Option(
        "--backend",
        envvar="PGHC_BACKEND",
        metavar="NAME",
        callback=_remember_cluster_option,
        help="Where the servers run. embedded: processes on this machine. kind: Kubernetes in containers. "
        "kubernetes: your own clusters, one per region.",
    ),
]
Directory = Annotated[
    Path | None,
    typer.Option(
        "--dir",
        envvar="PGHC_DIR",
        metavar="DIRECTORY",
        callback=_remember_cluster_option,
        help="Directory of the cluster. Each directory has its own cluster. Default: one directory per user.",
    ),
]
RegionOption = Annotated[
    str | None, typer.Option("--region", "-r", metavar="REGION", help="The same as the argument REGION.")
]
RegionArgument = Annotated[
    str | None, typer.Argument(metavar="REGION", help="The region to use. Default: the first one.")
]
AsJson = Annotated[bool, typer.Option("--json", help="Print JSON.")]


def view_of(cluster: Backend, region: str | None) -> View:
    return cluster.view(cluster.topology.region(region).name if region else cluster.topology.names[0])


def open_view(backend: str, directory: Path | None, region: str | None) -> View:
    return view_of(open_backend(backend, directory), region)


def one_region(argument: str | None, option: str | None) -> str | None:
    """The region that the argument or the option names, if any. Raises `BadInput` if they differ."""
    if argument and option and argument != option:
        raise BadInput(f"two regions are named, {argument} and {option}", "Name one.")
    return argument or option
