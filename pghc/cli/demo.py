"""`pghc demo`: tell in a terminal how causality breaks on real servers, and how a total order repairs it.

Every number printed is of this very run.
"""

import secrets
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from functools import cached_property
from pathlib import Path
from typing import Annotated

import typer
from psycopg import Connection
from rich.console import Console
from rich.table import Table
from rich.text import Text

from pghc.app.histories.verdict import HistoryVerdict
from pghc.app.postgres.reader import Primary
from pghc.cli import interrupts, terminal
from pghc.cli.cluster import start_cluster, tell_losses
from pghc.cli.runs import run_with_bar
from pghc.cli.terminal import colour, rows_table
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.interface import Backend, default_directory
from pghc.core.chain import Row
from pghc.errors import BadInput
from pghc.host.directories import place
from pghc.lab.database import Database
from pghc.lab.live.commands_elsewhere import program
from pghc.lab.runs.latency import round_trips, take_numbers
from pghc.lab.runs.results import Run
from pghc.topology import View

#: Gives a connection to a region's primary, whose statements commit at the end of the block.
Transaction = Callable[[str], AbstractContextManager[Connection]]

#: Characters that a reader takes in per second. The story waits accordingly.
READING_PACE = 70.0
NAIVE_SECONDS, CAUSAL_SECONDS = 3.0, 8.0
WIDTH = 100
#: What the checker's kinds of anomaly mean, each after a count.
WORDS = {
    "fork": "numbers that more than one entry has",
    "link": "entries whose hash does not fit the entry before them",
    "gap": "missing numbers",
    "lost": "acknowledged entries that at least one region lacks",
    "diverged": "numbers under which the regions hold different entries",
    "reordered": "entries placed behind ones that were written later",
}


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
    chosen = place(directory or default_directory().with_name(f"demo-{secrets.token_hex(3)}"))
    if chosen.exists():
        raise BadInput(f"{chosen} exists, and the demo would delete it", "Choose another --dir.")
    interrupts.leaves("the demo's cluster is deleted")
    backend = Embedded(chosen, owner=True, durable=False)  # it is deleted at the end
    try:
        story = _Story(backend, terminal.out, pace=0 if fast or not terminal.out.is_terminal else 1)
        story.opening()
        start_cluster(backend)
        tell_losses(backend)
        is_shown = story.tell()
    finally:
        with interrupts.held(), terminal.bar("stopping the cluster"):
            backend.down(purge=True)
    raise typer.Exit(0 if is_shown else 1)


class _Story:
    """Tells the story on the cluster of ``backend``, which must run after the `opening`.

    ``pace``: 1 leaves time for reading, 0 does not pause.
    """

    def __init__(self, backend: Backend, console: Console, pace: float = 1.0) -> None:
        self.backend, self.pace = backend, pace
        self.names = backend.topology.names
        self.console = console
        self.width = min(console.width, WIDTH)

    @cached_property
    def views(self) -> dict[str, View]:
        return {name: self.backend.view(name) for name in self.names}

    def tell(self) -> bool:
        """Tell the story. Returns whether everything broke without order and held with it."""
        self.regions()
        naive = self.naive()
        if naive.verdict.valid is not False:
            self.say("This time no two naive writers met, so the chain is not broken. Run the demo again.")
            return False
        self.numbers()
        causal = self.causal()
        if not causal.verdict.valid:
            self.say("The causal chain must be valid, and it is not. This is a defect of PGHC.")
            return False
        self.cost(naive, causal)
        if not self.own_data():
            return False
        self.farewell()
        return True

    # The chapters

    def opening(self) -> None:
        """Print the first paragraph, to be read while the cluster starts."""
        self.title("Three regions of real servers")
        self.console.print(
            "Each region has a Postgres primary that accepts writes, two replicas, and a ZooKeeper server. The "
            "primaries replicate to each other. A proxy delays all traffic between regions as an ocean would.",
            soft_wrap=False,
            width=self.width,
        )

    def regions(self) -> None:
        """Show the measured round trips between the regions."""
        trips = round_trips(self.views)
        table = terminal.table("round trip, measured", *self.names)
        for source in self.names:
            cells = [f"{trips[source, target]:.0f} ms" if source != target else "-" for target in self.names]
            city = self.backend.topology.region(source).city
            table.add_row(Text(f"{source} ({city})", self.colour(source)), *cells)
        self.show(table)

    def naive(self) -> Run:
        """Run the naive writer, and show its verdict and its first fork."""
        self.title("Every region writes without coordinating")
        self.say(
            "The entries form a chain. Each has a number and a hash (MD5, a checksum) of itself and the entry before "
            "it, which shows what its writer had seen."
        )
        self.say(
            f"Two clients in every region now append for {NAIVE_SECONDS:g} seconds. Each looks up the last entry in "
            "its own region's database and adds the next one."
        )
        run = run_with_bar(self.backend, "naive", clients=2, seconds=NAIVE_SECONDS)
        verdict = run.verdict
        style = terminal.VERDICTS[verdict.valid]
        self.say(
            f"{run.appends} appends were acknowledged: the database answered that they are done, after a median of "
            f"{run.latency_ms():.1f} ms. PGHC recorded every request, every answer and every region's "
            f"chain, and checks them: the chain is [{style}]{verdict.word}[/]."
        )
        if verdict.counts:
            self.show(_findings(verdict))
        fork = next((each for each in verdict.anomalies if len({row.node_id for row in each.rows}) > 1), None)
        if fork:
            self.say(f"The first fork: these entries all have number {fork.zk_id}, and a chain has room for one.")
            self.show(rows_table(fork.rows, self.names))
            self.say(
                "Their writers did not know of each other, because the news was still on its way. From here on, each "
                "region has its own version of the chain. Replication has stopped, because no database accepts a "
                "second entry with the same number."
            )
        return run

    def numbers(self) -> None:
        """Take numbers from ZooKeeper in all regions, and show them."""
        self.title("A number that all agree on")
        self.say(
            "ZooKeeper gives out numbers. A quorum, more than half of its servers, must agree on each number. So no "
            "number is given out twice, even when all regions ask at once."
        )
        taken = take_numbers(self.views)
        table = terminal.table("number", "taken by a client in", "which took")
        for number, region, took in taken:
            table.add_row(str(number), Text(region, self.colour(region)), f"{took:.0f} ms")
        self.show(table)
        self.say(
            "A number orders entries, but it does not deliver them. A causal writer therefore takes a number, waits "
            "until every entry with a lower number has arrived in its region, and only then inserts its own."
        )

    def causal(self) -> Run:
        """Run the causal writer, and show its verdict and each region's newest entry."""
        self.title("Number, wait, insert")
        self.say(f"The same clients append for {CAUSAL_SECONDS:g} seconds, now with the causal writer.")
        run = run_with_bar(self.backend, "causal", clients=2, seconds=CAUSAL_SECONDS)
        verdict = run.verdict
        self.say(f"[{terminal.VERDICTS[verdict.valid]}]{verdict.word.capitalize()}[/]: {verdict.reason}.")
        table = terminal.table("newest entry in", "zk_id", "node_id", "hash")
        for name, row in self.newest().items():
            table.add_row(Text(name, self.colour(name)), str(row.zk_id), row.node_id, row.hash)
        self.show(table)
        return run

    def cost(self, naive: Run, causal: Run) -> None:
        """Show the latencies and rates of the two runs side by side."""
        self.title("What order costs")
        table = terminal.table("median append", "naive", "causal", "farthest region, one way")
        topology = self.backend.topology
        for name in self.names:
            farthest = max(topology.delay_ms(other, name) for other in self.names)
            table.add_row(
                Text(name, self.colour(name)),
                *(f"{run.latency_ms(0.5, name):.1f} ms" if run.acknowledged[name] else "" for run in (naive, causal)),
                f"{farthest:.0f} ms",
            )
        self.show(table)
        self.say(
            f"Without order: {naive.rate:.0f} appends per second, and a broken chain. With order: {causal.rate:.0f} "
            "per second, and a valid one. Ordering needs messages, and messages need time to travel. The lessons "
            "measure how much of this price is physics, and how much you can avoid."
        )

    def own_data(self) -> bool:
        """Show an update that overtakes its insert, and then the same steps with order.

        Returns whether the regions differed without order, and were equal with it.
        """
        if len(self.names) < 3:  # nothing can overtake between two regions
            return True
        first, second, third = self.names[:3]
        self.title("The same for your own data")
        self.say(
            f"A client in {first} opens an account with a balance of 100. A client in {second} sees it and sets the "
            f"balance to 50. Meanwhile, the replication from {first} to {third} is delayed."
        )
        with Database(self.backend, "create table account (id int primary key, balance int)") as db:
            plain = self.overtake(db, 1, lambda region: nullcontext(db[region]))
            self.say(
                f"In {third}, the update overtook the insert and found no row, so Postgres skipped it. The regions "
                "now differ for good. Here are the same steps, each inside `with writer.transaction()`."
            )
            ordered = self.overtake(db, 2, lambda region: db.writer(region).transaction())
        self.say(
            f"The update reached {third} early again, but a trigger there held it back until its turn. Writes that "
            "follow each other need only that. For simultaneous ones, ZooKeeper decides whose turn it is. "
            "Both parts are in pghc/core, a folder that you can copy."
        )
        return len(plain) > 1 and len(ordered) == 1

    def overtake(self, db: Database, account: int, transaction: Transaction) -> set[int]:
        """Let an update overtake its insert. Returns the balances that the regions end with."""
        first, second, third = self.names[:3]
        with db.hold(first, third):
            with transaction(first) as connection:
                connection.execute("insert into account values (%s, 100)", [account])
            db.settle()
            with transaction(second) as connection:
                connection.execute("update account set balance = 50 where id = %s", [account])
            db.settle()
        db.settle()
        table = terminal.table("in the end", "balance")
        balances = set()
        for name in self.names:
            [(balance,)] = db[name].execute("select balance from account where id = %s", [account])
            table.add_row(Text(name, self.colour(name)), str(balance))
            balances.add(balance)
        self.show(table)
        return balances

    def farewell(self) -> None:
        self.title("What next")
        checkout = Path(__file__).parents[2]
        make = "make" if (checkout / "Makefile").exists() and checkout == Path.cwd() else program()
        for command, what in (
            (f"{make} watch", "break the regions yourself, on a page in your browser"),
            (f"{make} lab", "the lessons: predict, break and repair, in notebooks"),
            (f"{program()} --help", "all commands"),
        ):
            self.console.print(Text.assemble((f"  {command}", "bold"), f"\n      {what}"))

    # Printing

    def title(self, text: str) -> None:
        self.console.print()
        self.console.print(Text(text, "bold underline"))

    def say(self, text: str) -> None:
        self.console.print(text, soft_wrap=False, width=self.width)
        self.pause(len(text) / READING_PACE)

    def show(self, table: Table) -> None:
        terminal.put_table(table, self.console)
        self.pause(1.5)

    def pause(self, seconds: float) -> None:
        time.sleep(self.pace * seconds)

    def colour(self, name: str) -> str:
        return colour(name, self.names)

    def newest(self) -> dict[str, Row]:
        found = {}
        for name, view in self.views.items():
            with Primary(view) as reader:
                if row := reader.last():
                    found[name] = row
        return found


def _findings(verdict: HistoryVerdict) -> Table:
    """How many entries or numbers each kind of anomaly concerns."""
    table = terminal.table("", "")
    table.show_header = False
    for kind, count in verdict.counts.items():
        table.add_row(str(count), WORDS.get(kind, kind))
    table.columns[0].justify = "right"
    return table
