"""`pghc api`: run one more node of the HTTP API."""

from typing import Annotated

import typer

from pghc.cli import advice
from pghc.cli.options import Directory, RegionArgument, RegionOption, Where, one_region, open_view


def api(
    where: RegionArgument = None,
    region: RegionOption = None,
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

    PGHC_API_TOKEN_FILE names a file with the token that clients must send. docs/lab/http-api.md describes the requests.
    """
    view = open_view(backend, directory, one_region(where, region))
    try:
        from pghc.app.api.server import serve
        from pghc.app.api.settings import Settings
    except ImportError as error:
        raise advice.lacking("the API", error, "api") from error
    serve(view, Settings.from_environment(writer=writer, host=host, port=port))
