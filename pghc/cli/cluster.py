"""`pghc up`, `down`, `status`, `promote` and `rebuild`: start, stop, show and replace servers.

Other commands that need a running cluster start it with `attach` and `start_cluster`.
"""

import os
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Table
from rich.text import Text

from pghc.cli import advice, interrupts, terminal
from pghc.cli.options import AsJson, Directory, Where
from pghc.cluster.backends import open_backend
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.embedded.directory import ClusterDirectory
from pghc.cluster.interface import Backend, Status, breakable, default_directory, loss_notes
from pghc.cluster.kubernetes.kind import cluster_name
from pghc.cluster.repair import repair
from pghc.cluster.topology_files import load
from pghc.errors import BadInput, PghcError
from pghc.host.directories import cache, place
from pghc.lab.runs.results import own_place

STATES = {"running": "green", "paused": "yellow", "stopped": "red", "unreachable": "red", "rebuilding": "yellow"}


def up(
    topology: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Regions and delays of a new cluster. Default: three regions."),
    ] = None,
    durable: Annotated[
        bool | None,
        typer.Option(
            help="Flush every commit to disk, so that data survives a power failure. "
            "Default: the cluster's current setting (on for a new one)."
        ),
    ] = None,
    afresh: Annotated[
        bool, typer.Option("--afresh", help="First delete the data of all servers: the chain and all databases.")
    ] = False,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Start the cluster, or repair a running one.

    On a running cluster, this restarts stopped servers, replaces lost ones and restores all links.
    """
    cluster = open_backend(backend, directory, load(str(topology)) if topology else None)
    if isinstance(cluster, Embedded):
        cluster.durable = durable
    elif durable is False:
        raise BadInput(f"servers on the backend {cluster.name} always flush to disk", "Leave --no-durable out.")
    start_cluster(cluster, afresh=afresh)
    now = cluster.status_after_start() if isinstance(cluster, Embedded) else cluster.status()
    code = put_status(now, json)
    tell_losses(cluster)  # last, so that the table does not hide them
    raise typer.Exit(2 if code else 0)


def tell_losses(backend: Backend) -> None:
    """After `start_cluster`, say which writes its repair may have cost."""
    for line in loss_notes(backend):
        terminal.note(line, style="yellow")


def start_cluster(backend: Backend, *, afresh: bool = False) -> None:
    """Start the cluster with a progress bar. If the start is interrupted, stop again what it has started."""
    before = backend.status()
    interrupts.leaves("the cluster runs as before" if before.running else "the cluster is stopped")
    if afresh:
        interrupts.leaves("the cluster's data may be deleted: `pghc up` completes the start")
    elif before.running and not before.healthy:
        interrupts.leaves("the repair may be half done: `pghc up` completes it")
    # Only an embedded cluster is known to be new. Of a kind cluster, up.sh itself removes what is unfinished
    new = backend.name == "embedded" and not before.running and not Path(before.directory).exists()
    try:
        with terminal.steps("repairing the cluster" if before.running else "starting the cluster") as progress:
            repair(backend, progress, afresh=afresh)
        for line in getattr(backend, "news", ()):  # about the chain of an older version's cluster
            terminal.note(line, style="")
    except BaseException:
        if interrupts.code and not before.running:
            with interrupts.held(), terminal.bar("stopping the cluster"):
                backend.down(purge=new)
        raise
    interrupts.leaves("the cluster runs as before" if before.running else "the cluster runs: `pghc down` stops it")


def start_even_if_broken(backend: Backend) -> bool:
    """Start the cluster for a page that offers the way back, and return whether it works.

    If its servers run but cannot be repaired, the error is only printed.
    """
    try:
        start_cluster(backend)
    except PghcError as error:
        if interrupts.code or not backend.status().running:
            raise
        terminal.put_error(error)
        return False
    tell_losses(backend)
    return True


def attach(backend: str, directory: Path | None) -> tuple[Backend, bool]:
    """The cluster, and whether this command starts it and must therefore stop it.

    Child processes, and the commands that we show, use the same cluster.
    """
    cluster = open_backend(backend, directory)
    if directory:
        if backend == "kind":  # its name depends on where the directory comes from
            os.environ["PGHC_KIND"] = cluster_name(place(directory))
        os.environ["PGHC_DIR"] = str(place(directory))
    ours = backend == "embedded" and not cluster.status().running
    if ours:
        cluster = Embedded(default_directory(), owner=True)
    return cluster, ours


def down(
    purge: Annotated[bool, typer.Option("--purge", help="Delete the cluster's data, too.")] = False,
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Stop every server of the cluster."""
    stop_cluster(open_backend(backend, directory), purge)


def stop_cluster(cluster: Backend, purge: bool) -> None:
    """Stop the cluster, and print what was stopped, deleted and kept."""
    interrupts.leaves("the cluster is stopped")
    said = "The cluster is stopped."
    with suppress(Exception):  # a cluster is stopped in any state
        before = cluster.status()
        where = f"{before.backend} cluster in {before.directory}"
        said = f"The {where} is stopped." if before.running else f"No {where} was running."
    absent = purge and isinstance(cluster, Embedded) and not ClusterDirectory(cluster.directory).holds_cluster()
    left = ClusterDirectory(cluster.directory).data_left_behind() if purge and isinstance(cluster, Embedded) else None
    with interrupts.held(), terminal.bar("stopping the cluster"):
        cluster.down(purge=purge)
    terminal.note(said)
    if purge:
        runs = own_place("runs")
        deleted = "There is no cluster to delete." if absent else "Its data is deleted."
        if left:
            deleted = (
                f"Its settings are deleted, but not its data: the cluster was moved or copied here without {left}. "
                "Delete that directory, unless the original of a copy still uses it."
            )
        terminal.note(f"{deleted} Histories of runs are kept in {runs}, downloads in {cache()}.")


def status(backend: Where = "embedded", directory: Directory = None, json: AsJson = False) -> None:
    """Show every server and every changed link.

    Exit code 0: all is well. 1: something does not answer, or a region has two primaries. 2: no cluster runs.
    """
    raise typer.Exit(put_status(open_backend(backend, directory).status(), json))


def put_status(now: Status, json: bool) -> int:
    """Print the cluster's state. Returns the exit code: 0 if all is well, 1 if not, and 2 if nothing runs."""
    if json:
        terminal.put_json(asdict(now) | {"healthy": now.healthy})
    elif now.running:
        terminal.put_table(status_table(now))
        for link in now.links:
            if link.state != "open" or link.delay_ms != link.nominal_ms or link.jitter_ms:
                line = f"link {link.source} -> {link.target}: {link.state}, {link.delay_ms:g} ms one way"
                jitter = f", plus up to {link.jitter_ms:g} ms of jitter (seed {link.seed})" if link.jitter_ms else ""
                terminal.say(line + jitter)
        for gateway, why in now.silent_gateways.items():
            terminal.say(f"{gateway} carries no traffic between the regions: {why}", style="yellow")
        started = f", started in {now.up_seconds:.1f} s" if now.up_seconds is not None else ""
        memory = f": {now.memory / 1e6:.0f} MB" if now.memory else ""
        terminal.say(f"{now.backend} cluster in {now.directory}{memory}{started}")
        power = "and a power failure" if now.durable else "but not a power failure"
        terminal.say(f"Acknowledged appends survive the death of any process, {power}.")
        if now.forked:
            forked = "The lab's chain is forked: regions hold different entries under one number."
            terminal.say(f"{forked} The next run begins a new chain.", style="yellow")
        if any(link.state != "open" for link in now.links):
            terminal.say(advice.aimed("Not every link is open. `pghc up` restores the links."), style="yellow")
        for node in now.second_primaries:
            remedy = f"`pghc up` makes {node.name} a replica, and deletes the writes that only it has."
            terminal.say(advice.aimed(f"{node.region} has two primaries. {remedy}"), style="yellow")
        if now.silent_gateways or not all(node.accessible for node in now.nodes):
            terminal.say(f"Not everything answers. {advice.aimed(now.remedy)}", style="yellow")
    else:
        terminal.say(advice.aimed(f"No {now.backend} cluster runs in {now.directory}. `pghc up` starts one."))
    return 0 if now.healthy else 1 if now.running else 2


def status_table(now: Status) -> Table:
    """A table with each server's state, port and process id."""
    regions = tuple(dict.fromkeys(node.region for node in now.nodes))
    servers = terminal.table("server", "state", "port", "pid", "")
    for node in now.nodes:
        servers.add_row(
            Text(node.name, terminal.colour(node.name, regions)),
            Text(node.state, STATES[node.state]),
            str(node.port or ""),
            str(node.pid or ""),
            node.detail,
        )
    servers.columns[-1].no_wrap = False
    return servers


def promote(
    region: Annotated[str, typer.Argument(metavar="REGION", help="Region whose primary is lost or to be replaced.")],
    to: Annotated[str | None, typer.Option(metavar="SERVER", help="Default: the replica with the most data.")] = None,
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Make a replica the primary of its region.

    This fences the old primary by shutting it down first. Entries that the replica had not received are restored from
    the log.
    """
    cluster = open_backend(backend, directory)
    interrupts.leaves("the promotion may be half done: `pghc up` completes it")
    with terminal.steps(f"promoting a replica in {region}") as say:
        node = breakable(cluster).promote(region, to, say)
    for line in (f"{node} is the primary of {region}.", *loss_notes(cluster)):
        terminal.say(line)


def rebuild(
    name: Annotated[str, typer.Argument(metavar="SERVER", help="A server or a whole region, as in `pghc status`.")],
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Copy lost data back to a server, or to a whole region."""
    cluster = open_backend(backend, directory)
    interrupts.leaves("the copy continues in the background: `pghc up` completes it")
    with terminal.steps(f"rebuilding {name}") as say:
        breakable(cluster).rebuild(name, say)
    for line in (f"{name} is rebuilt.", *loss_notes(cluster)):
        terminal.say(line)
