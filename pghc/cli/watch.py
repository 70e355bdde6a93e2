"""`pghc watch`: serve the live page of a cluster or of a saved history."""

from contextlib import closing
from pathlib import Path
from typing import Annotated

import typer

from pghc.cli import advice, interrupts, terminal
from pghc.cli.cluster import attach, start_even_if_broken
from pghc.cli.options import Directory, Where
from pghc.host import web_browser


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
    try:
        from pghc.lab.live import show
        from pghc.lab.live.page import Server
    except ImportError as error:
        raise advice.lacking("the live page", error, "api") from error

    def tell(address: str) -> None:
        """Print the live page's address, and open it in a browser if requested."""
        terminal.say(f"Live page: {address}\nCtrl-C closes it.")
        if browser:
            web_browser.open_page(address)

    if replay:
        Server(show.replay(replay), port, tell).run()
        return
    cluster, ours = attach(backend, directory)
    try:
        start_even_if_broken(cluster)
        if ours:
            interrupts.leaves("the cluster is stopped")
        with closing(show.watch(cluster)) as shown:
            Server(shown, port, tell).run()
    finally:
        interrupts.install()  # the page's server has replaced the signal handlers
        if ours:
            with interrupts.held(), terminal.bar("stopping the cluster"):
                cluster.down()
