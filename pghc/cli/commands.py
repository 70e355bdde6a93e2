"""The commands of ``pghc``: their names, arguments and help. What a command does is in the module of its subject.

These modules are imported when a command runs, so that ``pghc --help`` answers at once.
"""

from __future__ import annotations

import logging
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, NoReturn
from uuid import UUID

import typer

from pghc.cli import advice, interrupts, outputs
from pghc.errors import BadInput, PghcError

if TYPE_CHECKING:
    from pghc.cluster import Backend
    from pghc.faults.injection import Faults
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

app = typer.Typer(
    help="A laboratory for consensus, total-order broadcast and causality on real Postgres and ZooKeeper servers.",
    epilog="Exit codes: 0 valid or done, 1 invalid, 2 unknown or an error, 130 after Ctrl-C.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def _aim(context: typer.Context, parameter: typer.CallbackParam, value: Any) -> Any:
    """Remember the option, so that the commands in our messages mean the same cluster."""
    source = context.get_parameter_source(parameter.name or "")
    if source and source.name == "COMMANDLINE":
        advice.aim[parameter.opts[0]] = str(value)
    return value


def _version(wanted: bool) -> None:
    if wanted:
        from importlib.metadata import version

        typer.echo(f"pghc {version('pghc')}")
        raise typer.Exit


@app.callback()
def _options(
    _: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Print the version and exit.")
    ] = False,
) -> None:
    pass


Where = Annotated[
    str,
    typer.Option(
        "--backend", envvar="PGHC_BACKEND", metavar="NAME", callback=_aim,
        help="Where the servers run. embedded: processes on this machine. kind: Kubernetes in containers. "
        "kubernetes: your own clusters, one per region.",
    ),
]  # fmt: skip
Directory = Annotated[
    Path | None,
    typer.Option(
        "--dir", envvar="PGHC_DIR", metavar="DIRECTORY", callback=_aim,
        help="Directory of the cluster. Each directory has its own cluster. Default: one directory per user.",
    ),
]  # fmt: skip
Region = Annotated[
    str | None, typer.Option("--region", "-r", metavar="REGION", help="The same as the argument REGION.")
]
RegionArgument = Annotated[
    str | None, typer.Argument(metavar="REGION", help="The region to use. Default: the first one.")
]
WriterName = Annotated[
    str,
    typer.Option("--writer", "-w", metavar="NAME", help="A writer from the list below, or your own as module:Class."),
]
AsJson = Annotated[bool, typer.Option("--json", help="Print JSON.")]


def _cluster(backend: str, directory: Path | None) -> Backend:
    from pghc.cluster import open_backend

    return open_backend(backend, directory)


def _view(backend: str, directory: Path | None, region: str | None) -> View:
    from pghc.cli import entries

    return entries.view_of(_cluster(backend, directory), region)


def _one(argument: str | None, option: str | None) -> str | None:
    if argument and option and argument != option:
        raise BadInput(f"two regions are named, {argument} and {option}", "Name one.")
    return argument or option


# The cluster


@app.command()
def up(
    topology: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Regions and delays of a new cluster. Default: three regions."),
    ] = None,
    durable: Annotated[
        bool | None,
        typer.Option(
            help="Flush every commit to disk, so that data survives a power failure. "
            "Default: the cluster's current setting (off for a new one)."
        ),
    ] = None,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Start the cluster, or repair a running one.

    On a running cluster, this restarts stopped servers and restores all links.
    """
    from pghc.cli import servers

    raise typer.Exit(servers.up(topology, durable, backend, directory, json))


@app.command()
def down(
    purge: Annotated[bool, typer.Option("--purge", help="Delete the cluster's data, too.")] = False,
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Stop every server of the cluster."""
    from pghc.cli import servers

    servers.down(_cluster(backend, directory), purge)


@app.command()
def status(backend: Where = "embedded", directory: Directory = None, json: AsJson = False) -> None:
    """Show every server and every changed link.

    Exit code 0: all is well. 1: something does not answer. 2: no cluster runs.
    """
    from pghc.cli import servers

    raise typer.Exit(servers.put_status(_cluster(backend, directory), json))


@app.command()
def promote(
    region: Annotated[str, typer.Argument(metavar="REGION", help="Region whose primary is lost or to be replaced.")],
    to: Annotated[str | None, typer.Option(metavar="SERVER", help="Default: the replica with the most data.")] = None,
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Make a replica the primary of its region.

    Entries that the replica had not received are restored from the log.
    """
    from pghc.cli import servers

    servers.promote(_cluster(backend, directory), region, to)


@app.command()
def rebuild(
    name: Annotated[str, typer.Argument(metavar="SERVER", help="A server or a whole region, as in `pghc status`.")],
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Copy lost data back to a server, or to a whole region."""
    from pghc.cli import servers

    servers.rebuild(_cluster(backend, directory), name)


# The chain


@app.command(epilog=LADDER)
def append(
    where: RegionArgument = None,
    region: Region = None,
    writer: WriterName = "causal",
    request_id: Annotated[
        UUID | None,
        typer.Option(metavar="UUID", help="Retry an append under the same id, and it happens once. Default: a new id."),
    ] = None,
    timeout: Annotated[
        float, typer.Option(min=0.1, max=600, metavar="SECONDS", help="How long to wait for the servers, in all.")
    ] = 10,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Append one entry to the chain and print it."""
    from pghc.cli import entries

    cluster, chosen = _cluster(backend, directory), _one(where, region)
    late = f"error: no answer within {timeout:g} s. Nothing was written.\n"
    with interrupts.limited(timeout, lambda: interrupts.say(late, 2)) as limit:  # from now: loading took its own time
        raise typer.Exit(entries.append(cluster, chosen, writer, request_id, timeout, limit, json))


@app.command()
def tail(
    where: RegionArgument = None,
    region: Region = None,
    last: Annotated[
        int, typer.Option("--last", "-n", min=1, max=1_000_000, metavar="N", help="Number of entries.")
    ] = 10,
    follow: Annotated[bool, typer.Option("--follow", "-f", help="Continue with new entries as they arrive.")] = False,
    everything: Annotated[
        bool, typer.Option("--all", help="Include entries whose predecessors have not arrived in the region.")
    ] = False,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Print the newest entries of one region's primary."""
    from pghc.cli import entries

    entries.tail(_view(backend, directory, _one(where, region)), last, follow, everything, json)


@app.command()
def verify(
    where: Annotated[
        str | None, typer.Argument(metavar="REGION", help="Verify this region only. Default: all, and compare them.")
    ] = None,
    last: Annotated[
        int | None, typer.Option("--last", "-n", min=1, metavar="N", help="Verify the last N entries. Default: all.")
    ] = None,
    region: Region = None,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Recompute the chain and compare the regions.

    Exit code 0: valid. 1: invalid. 2: unknown, for example because the chain is empty.
    """
    from pghc.cli import entries

    raise typer.Exit(entries.verify(_cluster(backend, directory), _one(where, region), last, json))


# Your own tools

Admin = Annotated[bool, typer.Option("--admin", help="Log in as the superuser.")]


@app.command()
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
    from pghc.cli import tools

    tools.psql(_cluster(backend, directory), where, admin, arguments or [])


@app.command()
def env(
    where: RegionArgument = None,
    admin: Admin = False,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Print the addresses and passwords for your own clients in a region.

    Use it as: eval "$(pghc env us-east)". The addresses of other regions have the delays and faults of the links.
    """
    from pghc.cli import tools

    tools.put_variables(_view(backend, directory, where), admin, json)


@app.command()
def begin(backend: Where = "embedded", directory: Directory = None) -> None:
    """Delete the chain, and begin an empty one in all regions."""
    from pghc.cli import tools

    tools.begin(_cluster(backend, directory))


# Histories


@app.command(epilog=LADDER)
def run(
    writer: Annotated[
        str,
        typer.Option(
            "--writer",
            "-w",
            metavar="NAME",
            help="A writer from the list below, or your own as module:Class. a+b: every region has clients of both. "
            "a/b: the regions take turns.",
        ),
    ] = "causal",
    clients: Annotated[
        int, typer.Option("--clients", "-c", min=1, max=1000, metavar="N", help="Clients per region.")
    ] = 2,
    seconds: Annotated[
        float, typer.Option("--seconds", "-s", min=0.1, max=86_400, metavar="SECONDS", help="Length of the run.")
    ] = 5,
    reads: Annotated[
        float, typer.Option(min=0, max=100, metavar="N", help="Reads from the region's replicas per append.")
    ] = 0,
    history: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Write the history here, compressed if it ends in .gz. Default: a new file."),
    ] = None,
    fresh: Annotated[
        bool, typer.Option("--fresh/--continue", help="Delete the chain and begin a new one, or continue it.")
    ] = True,
    timeout: Annotated[
        float, typer.Option(min=0.1, max=600, metavar="SECONDS", help="Limit for each append of a client.")
    ] = 10,
    nemesis: Annotated[
        bool, typer.Option("--nemesis", help="Inject random faults into servers, links and clients, then heal them.")
    ] = False,
    seed: Annotated[int, typer.Option(metavar="N", help="Repeats the same faults and random choices.")] = 0,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Let clients in every region append at once, and judge the result.

    Exit code 0: valid. 1: invalid. 2: unknown, or valid although every append failed. If a writer that must be
    valid fails under --nemesis, the command keeps the history, the faults and the servers' logs, and prints where.
    """
    from pghc.cli import histories

    done = histories.run(
        _cluster(backend, directory), writer, seconds, nemesis, seed, json,
        clients=clients, reads=reads, history_path=history, fresh=fresh, timeout=timeout,
    )  # fmt: skip
    raise typer.Exit(done)


@app.command()
def check(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="A history of this lab or of another program.")],
    edn: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Also write it as EDN, for the checkers of Jepsen and Elle.")
    ] = None,
    shiviz: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Also write it for ShiViz, which draws it.")
    ] = None,
    json: AsJson = False,
) -> None:
    """Judge a recorded history.

    Exit code 0: valid. 1: invalid. 2: unknown. Use - to read standard input.
    """
    from pghc.cli import histories

    raise typer.Exit(histories.check(file, edn, shiviz, json))


# Faults

faults = typer.Typer(
    no_args_is_help=True,
    rich_markup_mode=None,
    help="Break a server or a link for some seconds, then heal it. Ctrl-C heals it at once.",
)
app.add_typer(faults, name="fault")
Seconds = Annotated[
    float, typer.Option("--seconds", "-s", min=0.1, max=3600, metavar="SECONDS", help="Length of the fault.")
]
Source = Annotated[str, typer.Argument(metavar="FROM", help="A region.")]
Target = Annotated[str, typer.Argument(metavar="TO", help="Another region.")]
Server = Annotated[str, typer.Argument(metavar="SERVER", help="A server, as in `pghc status`.")]


def _faults(backend: str, directory: Path | None, server: str | None = None) -> Faults:
    from pghc.cli import servers
    from pghc.faults.injection import Faults

    cluster = _cluster(backend, directory)
    if server:
        servers.check_server(cluster, server)
    return Faults(cluster)


@faults.command()
def cut(
    source: Source, target: Target, seconds: Seconds = 5, backend: Where = "embedded", directory: Directory = None
) -> None:
    """Stop all traffic from one region to another, in one direction."""
    from pghc.cli import servers

    servers.hurt(_faults(backend, directory).cut(source, target), seconds, f"{source} → {target} cut")


@faults.command()
def partition(
    source: Source, target: Target, seconds: Seconds = 5, backend: Where = "embedded", directory: Directory = None
) -> None:
    """Stop all traffic between two regions, in both directions."""
    from pghc.cli import servers

    servers.hurt(_faults(backend, directory).partition(source, target), seconds, f"{source} | {target} partitioned")


@faults.command()
def slow(
    source: Source,
    target: Target,
    delay_ms: Annotated[float, typer.Argument(metavar="MS", min=0, max=60_000, help="Delay one way, in milliseconds.")],
    seconds: Seconds = 5,
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Change the delay from one region to another."""
    from pghc.cli import servers

    fault = _faults(backend, directory).slow(source, target, delay_ms)
    servers.hurt(fault, seconds, f"{source} → {target} at {delay_ms:g} ms")


@faults.command()
def reset(
    source: Source, target: Target, seconds: Seconds = 5, backend: Where = "embedded", directory: Directory = None
) -> None:
    """Close all connections between two regions and refuse new ones."""
    from pghc.cli import servers

    servers.hurt(_faults(backend, directory).reset(source, target), seconds, f"{source} | {target} reset")


@faults.command()
def kill(node: Server, seconds: Seconds = 5, backend: Where = "embedded", directory: Directory = None) -> None:
    """Kill a server (kill -9), then restart it."""
    from pghc.cli import servers

    servers.hurt(_faults(backend, directory, node).kill(node), seconds, f"{node} killed")


@faults.command()
def pause(node: Server, seconds: Seconds = 5, backend: Where = "embedded", directory: Directory = None) -> None:
    """Freeze a server; its connections stay open."""
    from pghc.cli import servers

    servers.hurt(_faults(backend, directory, node).pause(node), seconds, f"{node} paused")


@faults.command()
def random(
    seconds: Annotated[
        float, typer.Option("--seconds", "-s", min=6, max=3600, metavar="SECONDS", help="Length of the whole series.")
    ] = 30,
    seed: Annotated[int, typer.Option(metavar="N", help="Repeats the same faults.")] = 0,
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Kill and pause servers, and cut and slow links, at random.

    No server loses its data. Run your own clients meanwhile, and `pghc verify` afterwards.
    """
    from pghc.cli import tools

    tools.random_faults(_cluster(backend, directory), seconds, seed)


@faults.command()
def lose(
    name: Annotated[str, typer.Argument(metavar="SERVER", help="A server or a whole region, as in `pghc status`.")],
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Kill a server or a region and delete its data.

    This does not heal by itself. `pghc promote` and `pghc rebuild` replace what was lost.
    """
    from pghc.cli import servers

    servers.lose(_cluster(backend, directory), name)


# Guided tours and servers in the foreground


@app.command()
def demo(
    fast: Annotated[bool, typer.Option("--fast", help="Do not pause for reading.")] = False,
    directory: Annotated[
        Path | None,
        typer.Option(
            "--dir",
            metavar="DIRECTORY",
            help="A directory that does not exist yet. The demo deletes it at the end. Default: one of its own.",
        ),
    ] = None,
) -> None:
    """Tell the whole story in this terminal, in two minutes.

    Uncoordinated writes break the chain, and a total order repairs it. Exit code 0 if both were shown.
    """
    from pghc.cli import demo

    raise typer.Exit(0 if demo.show(directory, fast) else 1)


@app.command()
def watch(
    replay: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Play a saved history. This needs no cluster.")
    ] = None,
    port: Annotated[int, typer.Option(min=0, max=65_535, metavar="PORT", help="0: any free port.")] = 0,
    browser: Annotated[bool, typer.Option(help="Open a browser.")] = True,
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Open the live page: watch the regions, cut links, kill servers.

    Only the printed address gives access to the page, because it holds a secret token. Ctrl-C closes the page, and
    stops the cluster if this command started it.
    """
    from pghc.cli import pages

    pages.watch(replay, port, browser, backend, directory)


@app.command()
def lab(
    chosen: Annotated[
        Path | None,
        typer.Argument(metavar="LESSONS", help="Directory of your copy of the lessons. Default: ~/pghc-lessons."),
    ] = None,
    port: Annotated[int, typer.Option(min=0, max=65_535, metavar="PORT", help="0: any free port.")] = 8888,
    browser: Annotated[bool, typer.Option(help="Open a browser.")] = True,
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Open the lessons in JupyterLab, with a running cluster.

    The lessons are copied to LESSONS, without their outputs. A newer version of PGHC updates the files that you have
    not changed. A file that you changed is kept, and the new version is put beside it as NAME.VERSION.ipynb.

    Ctrl-C stops JupyterLab, and the cluster if this command started it.
    """
    from pghc.cli import lessons

    lessons.serve(chosen, port, browser, backend, directory)


@app.command(epilog=LADDER)
def api(
    where: RegionArgument = None,
    region: Region = None,
    writer: Annotated[
        str,
        typer.Option("--writer", "-w", envvar="PGHC_API_WRITER", metavar="NAME", help="A writer from the list below."),
    ] = "causal",
    host: Annotated[
        str, typer.Option(metavar="ADDRESS", help="Address to listen on. Outside loopback a token is required.")
    ] = "127.0.0.1",
    port: Annotated[int, typer.Option(min=0, max=65_535, metavar="PORT", help="0: any free port.")] = 8080,
    backend: Where = "embedded",
    directory: Directory = None,
) -> None:
    """Run one more HTTP API node of a region, in the foreground.

    PGHC_API_TOKEN_FILE names a file with the token that clients must send. docs/http-api.md describes the requests.
    """
    from pghc.cli import pages

    pages.api(_view(backend, directory, _one(where, region)), writer, host, port)


@app.command()
def bench(
    quick: Annotated[bool, typer.Option("--quick", help="Only the main numbers, in about a minute.")] = False,
    seconds: Annotated[
        float | None,
        typer.Option(min=0.1, metavar="SECONDS", help="Length of each measurement. Default: 5, or 2 with --quick."),
    ] = None,
    topology: Annotated[Path | None, typer.Option(metavar="FILE", help="Other regions and delays.")] = None,
    json: Annotated[Path | None, typer.Option(metavar="FILE", help="Write the numbers to this file.")] = None,
    figure: Annotated[Path | None, typer.Option(metavar="FILE", help="Draw them in this file (PNG or SVG).")] = None,
) -> None:
    """Compare the writers with alternatives, on a cluster of its own.

    The cluster is deleted at the end. On a busy machine, only ratios within one run mean something.
    """
    from runpy import run_module

    try:
        import matplotlib  # noqa: F401  # the figure needs it
    except ImportError as error:
        raise advice.lacking("the bench", error, "lab") from error
    outputs.check_distinct(topology, json, figure)
    given = {"--seconds": seconds, "--topology": topology, "--json": json, "--figure": figure}
    sys.argv = ["pghc bench", *(["--quick"] if quick else [])]
    sys.argv += [f"{option}={value}" for option, value in given.items() if value]
    carried = (Path(__file__).parents[1] / "benchmarks").is_dir()  # in a package that was built
    sys.path.append(str(Path(__file__).parents[2]))
    run_module("pghc.benchmarks.ladder" if carried else "benchmarks.ladder", run_name="__main__")


def main() -> NoReturn:
    """Run the command line. Every error becomes a message and an exit code."""
    logging.getLogger().addHandler(logging.NullHandler())  # our errors say what matters of libraries' warnings
    try:
        app()
    except SystemExit:
        if not interrupts.code:
            raise
    except PghcError as error:
        _put_error(error)
    except Exception as error:
        if os.environ.get("PGHC_DEBUG"):
            raise
        _put_error(advice.unexpected(error))
    if interrupts.code:
        from pghc.cli import terminal

        terminal.note(interrupts.farewell(), style="")
    sys.exit(interrupts.code or 2)


def _put_error(error: PghcError) -> None:
    from pghc.cli import terminal

    terminal.put_error(error)
