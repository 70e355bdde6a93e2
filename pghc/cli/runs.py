"""`pghc run` and `pghc check`: record a history with a run of many clients, and judge a history."""

import math
from dataclasses import asdict
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.table import Table
from rich.text import Text

from pghc.app.histories import history
from pghc.app.histories.checker import check_history
from pghc.app.histories.exports import EDN_EXPORT, SHIVIZ_LOG, to_edn, to_shiviz
from pghc.app.histories.merge import ordered
from pghc.app.writers.choosing import NAMES, writer_class
from pghc.cli import interrupts, terminal
from pghc.cli.options import AsJson, Directory, Where
from pghc.cluster.backends import open_backend
from pghc.cluster.interface import Backend
from pghc.errors import BadInput, ClusterError
from pghc.host.output_files import check_distinct, check_writable
from pghc.lab.runs import runner
from pghc.lab.runs.disturbing import default_seconds
from pghc.lab.runs.fault_trials import trial
from pghc.lab.runs.results import Run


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
        float | None,
        typer.Option(
            "--seconds",
            "-s",
            min=0.1,
            max=86_400,
            metavar="SECONDS",
            help="Length of the run. Default: 5, and 15 with --nemesis.",
        ),
    ] = None,
    reads: Annotated[
        float, typer.Option(min=0, max=100, metavar="N", help="Reads from the region's replicas per append.")
    ] = 0,
    history_path: Annotated[
        Path | None,
        typer.Option(
            "--history",
            metavar="FILE",
            help="Write the history here, compressed if it ends in .gz. Default: a new file.",
        ),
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
    seed: Annotated[
        int | None, typer.Option(metavar="N", help="Repeats the same faults and random choices. Default: 0.")
    ] = None,
    backend: Where = "embedded",
    directory: Directory = None,
    json: AsJson = False,
) -> None:
    """Let clients in every region append at once, and judge the result.

    Exit code 0: valid. 1: invalid. 2: unknown, or valid although every append failed. Progress is printed, and does
    not change the code. If a writer that must be valid fails under --nemesis, the command keeps the history, the
    faults and the servers' logs, and prints where.
    """
    seconds = seconds or default_seconds(5.0, nemesis=nemesis)
    cluster = open_backend(backend, directory)
    options: dict[str, Any] = {
        "clients": clients,
        "reads": reads,
        "history_path": history_path,
        "fresh": fresh,
        "timeout": timeout,
    }
    _check_shared({name for _, name in runner.assign(writer, cluster.topology.names)})
    interrupts.leaves(
        "what was appended stays in the chain, and no history is kept" + ("; all faults are healed" if nemesis else "")
    )
    if nemesis:
        tried = trial(cluster, writer, seed or 0, seconds, run=run_with_bar, say=terminal.note, **options)
        done = tried.run
        for trouble in done.faults.troubles:
            terminal.note(f"not healed by itself: {trouble}", style="")
        if tried.diagnostics:
            terminal.note(f"diagnostics: {tried.diagnostics}", style="")
    else:
        if seed is not None and reads % 1:
            options["seed"] = seed
        elif seed is not None:
            terminal.note("This run has no random faults, so its seed has no effect. Add --nemesis.", style="")
        done = run_with_bar(cluster, writer, seconds=seconds, **options)
    verdict = done.verdict
    for name, reason in done.behind.items():
        terminal.note(f"{name} did not catch up in time: {reason}", style="")
    if json:
        terminal.put_json(_as_json(done))
    else:
        terminal.put_table(_table(done))
        terminal.say(
            f"{done.appends} appends in {done.seconds:.1f} s, {done.rate:.1f} per second; "
            f"{done.failed} failed, {done.unknown} indefinite"
        )
        for error, count in done.errors.most_common(3):
            terminal.say(f"  {count} x {error}")
        terminal.say(f"history: {done.path}")
        terminal.say(str(done.progress))
        terminal.put_verdict(verdict, cluster.topology.names)
    if verdict.valid and done.failed and not (done.appends or done.unknown):  # valid only for earlier runs' entries
        raise ClusterError(
            f"every append of this run failed: {done.errors.most_common(1)[0][0]}",
            "Without --continue, a run begins a new chain for its writer. `pghc status` checks the servers",
        )
    raise typer.Exit(verdict.exit_code)


def run_with_bar(backend: Backend, writer: str, *, seconds: float, **options: Any) -> Run:
    """Let clients append by `runner.run`, with a progress bar."""
    with terminal.bar(f"{writer}: clients append") as (progress, task):
        progress.update(task, total=seconds)

        def report(elapsed: float, acknowledged: int, failed: int) -> None:
            counts = f"{acknowledged} appends" + (f", {failed} failed" if failed else "")
            progress.update(task, completed=elapsed, note=counts)

        return runner.run(backend, writer, seconds=seconds, progress=report, **options)


def _check_shared(writers: set[str]) -> None:
    """Refuse writers of the lab that would refuse each other's chain. Raises `BadInput`."""
    ours = [name for name in NAMES if name in writers]
    if len({writer_class(name).ordering for name in ours}) > 1:
        raise BadInput(
            f"{' and '.join(ours)} cannot share a chain; nothing was written",
            "Run them one after the other. Only causal and broadcast can share a chain.",
        )


def _table(done: Run) -> Table:
    """A table with each region's acknowledged appends and their latencies."""
    regions = terminal.table("region", "appends", "median ms", "99 % ms")
    for region, count in done.acknowledged.items():
        latencies = [f"{done.latency_ms(quantile, region):.1f}" if count else "" for quantile in (0.5, 0.99)]
        regions.add_row(Text(region, terminal.colour(region, tuple(done.acknowledged))), str(count), *latencies)
    for column in regions.columns[1:]:
        column.justify = "right"
    return regions


def _as_json(done: Run) -> dict[str, Any]:
    """A run for a program to read."""
    return {
        "writer": done.writer,
        "seconds": done.seconds,
        "appends": done.acknowledged,
        "failed": done.failed,
        "indefinite": done.unknown,
        "reads": done.reads,
        "errors": done.errors,
        "latency_ms": {
            name: {"p50": done.latency_ms(0.5, name), "p99": done.latency_ms(0.99, name)}
            for name, count in done.acknowledged.items()
            if count
        },
        "caught_up_seconds": done.caught_up_seconds,
        "behind": done.behind,
        "history": done.path,
        "faults": [fault._asdict() | {"end": None if fault.end == math.inf else fault.end} for fault in done.faults],
        "progress": asdict(done.progress),
        "verdict": done.verdict.to_dict(),
    }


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
    if str(file) == "-":
        file = Path("/dev/stdin")
    check_distinct(file, edn, shiviz)
    check_writable(edn, EDN_EXPORT)
    check_writable(shiviz, SHIVIZ_LOG)
    with terminal.bar("judging the history"), ordered(file) as whole:
        verdict = check_history(history.read_history(whole))
        if edn:
            to_edn(history.read_history(whole), edn)
        if shiviz:
            to_shiviz(history.read_history(whole), shiviz)
    if json:
        terminal.put_json(verdict.to_dict())
    else:
        terminal.put_verdict(verdict)
    raise typer.Exit(verdict.exit_code)
