"""`pghc bench`: run the benchmark ``benchmarks/ladder.py``, which compares the writers with alternatives."""

import sys
from pathlib import Path
from runpy import run_module
from typing import Annotated

import typer

from pghc.cli import advice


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
    try:
        import matplotlib  # noqa: F401  # the figure needs it
    except ImportError as error:
        raise advice.lacking("the bench", error, "lab") from error
    given = {"--seconds": seconds, "--topology": topology, "--json": json, "--figure": figure}
    sys.argv = ["pghc bench", *(["--quick"] if quick else [])]
    sys.argv += [f"{option}={value}" for option, value in given.items() if value]
    carried = (Path(__file__).parents[1] / "benchmarks").is_dir()  # in a package that was built
    sys.path.append(str(Path(__file__).parents[2]))
    run_module("pghc.benchmarks.ladder" if carried else "benchmarks.ladder", run_name="__main__")
