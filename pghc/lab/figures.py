"""Figures of a running cluster and of runs on it, made by `pghc.lab.plots`: the lessons' ``lab.plot``."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import permutations

from pghc.app.histories.history import Final
from pghc.app.histories.verdict import Anomaly
from pghc.cluster.interface import Backend
from pghc.core.chain import Row
from pghc.errors import BadInput
from pghc.lab import plots, timeline
from pghc.lab.database import Database
from pghc.lab.election import Observation
from pghc.lab.linearizability import Call, checked_history
from pghc.lab.notebook.waits import waiting_for
from pghc.lab.plots import Message, Plot
from pghc.lab.plots.base import check_panels
from pghc.lab.plots.deliveries import deliveries
from pghc.lab.plots.elections import sequence
from pghc.lab.plots.histories import histories
from pghc.lab.plots.regions import regions
from pghc.lab.plots.replicated import replicated
from pghc.lab.plots.request_path import request_path
from pghc.lab.plots.spacetime_diagrams import replication
from pghc.lab.race import Race
from pghc.lab.runs.results import Run, by_name
from pghc.lab.tracing import PastHold, changes
from pghc.lab.writes import check_drawable
from pghc.topology import Topology, View


class Figures:
    """Figures of the cluster that ``backend`` runs."""

    def __init__(self, backend: Backend) -> None:
        self._backend = backend

    @property
    def _topology(self) -> Topology:
        return self._backend.topology

    @property
    def _views(self) -> Mapping[str, View]:
        return {name: self._backend.view(name) for name in self._topology.names}

    def regions(self, people: Mapping[str, str] | None = None, *, zookeeper: bool = False) -> Plot:
        """The regions with their servers, and the links between them with the delays that they have without faults.

        ``people``: by region, the name of its user. ``zookeeper``: also draw ZooKeeper's servers and their links.
        """
        known = {self._topology.region(name).name: person for name, person in (people or {}).items()}
        return regions(self._topology, known, zookeeper=zookeeper)

    def request_path(self, region: str) -> Plot:
        """The steps of an append and of a read at the API node of ``region``, with the writer "causal"."""
        return request_path(self._topology, self._topology.region(region).name)

    def spacetime(self, run: Run, first: int | None = None, entries: int = 5) -> Plot:
        """When entries of ``run`` were logged, written and seen, around the first anomaly or from ``first`` on.

        If the writer orders its entries, an entry is seen once all earlier ones have arrived, too. The servers keep
        these times only for the last run. Raises `BadInput` for an older one.
        """
        anomaly = next(iter(run.verdict.anomalies), None)
        first = first or (max(1, anomaly.zk_id - max(entries - 2, 0)) if anomaly else 1)
        if isinstance(run, Race):
            messages = [each for each in run.writes if first <= int(each.label.split()[0]) < first + entries]
            return plots.spacetime(
                self._topology.names, messages, *self._offending_labels_and_heading(anomaly, messages)
            )
        messages = timeline.writes(list(self._views.values()), first, first + entries - 1)
        check_drawable(len(messages))
        chains = final_chains(run)
        known = {row for rows in chains.values() for row in rows if first <= row.zk_id < first + entries}
        if not messages or not {self._row(known, message) for message in messages} <= known:
            raise BadInput("the servers no longer have the chain of this run", "Run it again, then draw it.")
        ends = "the row arrives"
        if run.ordered and not any(each.refused for each in messages):  # a fork has no single prefix
            messages, ends = plots.shown(messages), "the region has this entry and all earlier ones"
        labels, heading = self._offending_labels_and_heading(anomaly, messages)
        return plots.spacetime(self._topology.names, messages, labels, heading, ends)

    @waiting_for("the rows to arrive in all regions, and for their figure")
    def arrivals(self, db: Database, table: str, *more: str) -> Plot:
        """When the rows of traced tables were written, and when they arrived in other regions and traced replicas.

        A row is red if a region showed it before one of its causes. Concurrent rows may arrive in any order.
        """
        db.settle()
        return plots.spacetime(self._topology.names, db.writes(table, *more), ends="the row becomes visible")

    @waiting_for("the rows to arrive in all regions, and for their figure")
    def replication(
        self, db: Database, table: str, *more: str | Mapping[str, str] | None, people: Mapping[str, str] | None = None
    ) -> Plot:
        """A few inserts, updates and deletes of traced tables, and which regions applied, refused or skipped each.

        ``people``: by region, the name of its user. It may also follow the tables without a keyword. A bar shows each
        hold that has ended. Postgres keeps no time for a change that it skips, so the figure shows the earliest time
        at which that change can have arrived.
        """
        tables = [table]
        for each in more:
            if each is None or isinstance(each, Mapping):
                people = each
            else:
                tables.append(each)
        known = {self._topology.region(name).name: person for name, person in (people or {}).items()}
        links = db.settle()
        past_holds = db.past_holds
        with db.open_primaries() as primaries:
            messages = changes(primaries, tables, links, past_holds, self._topology, known, db.traced_replicas)
        holds = [(hold.begin_ms, hold.end_ms, hold.name) for hold in past_holds]
        return replication(self._topology.names, messages, [*holds, *_reconnections(past_holds, messages)])

    def deliveries(self, region: str, runs: Mapping[str, Sequence[Message]], fault: str = "") -> Plot:
        """The order in which ``region`` delivered a few writes. ``runs``: results of `Database.writes`, by name.

        ``region`` may also be a traced replica. ``fault``: a few words, such as "the pod is away", if the region was
        down while all these writes were made.
        """
        if not any(region in each.databases for each in self._topology.regions):
            self._topology.region(region)
        return deliveries(self._topology.names, region, runs, fault)

    def histories(self, named: Mapping[str, Sequence[Call]]) -> Plot:
        """Histories of one register by name, each with the order that makes it linearizable, or the reads that do not.

        A call is a tuple (client, "read" or "write", value, start, end). The register holds None at first.
        Raises `BadInput` for an empty history or a malformed call.
        """
        check_panels(named, "calls")
        return histories({name: checked_history(name, calls) for name, calls in named.items()})

    def sequence(self, seen: Observation, fault: str) -> Plot:
        """The numbers and the leaders that `Lab.observe` has seen. ``fault``: its name in the figure."""
        return sequence(self._topology.names, seen, fault)

    def replicated(
        self, seen: Observation, fault: str, sent: Sequence[str], delivered: Mapping[str, Sequence[str]]
    ) -> Plot:
        """The messages that each region has ``delivered``, and whether that is a total-order broadcast of ``sent``.

        The name of a message begins with its sender's region. The numbers of ``seen`` count a region's deliveries.
        """
        if missing := [name for name in self._topology.names if name not in delivered]:
            raise BadInput(f"the deliveries of {', '.join(missing)} are missing", "Give a list for each region.")
        return replicated(seen, fault, sent, delivered)

    def comeback(self, region: str, written: Sequence[Message], lost: float) -> Plot:
        """When the entries that a lost primary of ``region`` had came back to its successor.

        ``written``: the result of `Lab.writes` before the loss. ``lost``: when that was, as ``time.time`` gives it.
        """
        now = timeline.writes(list(self._views.values()), *_span(written))
        returned = {message.label: message.seen[region] for message in now if region in message.seen}
        succeeded = timeline.term_began(self._backend.view(region))
        return plots.comeback(self._topology.names, region, written, returned, 1000 * lost, succeeded)

    def forks(self, run: Run, first: int | None = None, entries: int = 8) -> Plot:
        """The entries of all regions, each linked to the one that it was made after, around the first anomaly."""
        rows = [row for chain in final_chains(run).values() for row in chain]
        anomaly = next(iter(run.verdict.anomalies), None)
        first = first or (max(1, anomaly.zk_id - 2) if anomaly else 1)
        nodes = [region.name if isinstance(run, Race) else region.primary for region in self._topology.regions]
        return plots.fork_tree(rows, first, first + entries - 1, nodes)

    def progress(self, lag: timeline.Lag, *faults: tuple[float, float, str]) -> Plot:
        """The newest entry on each server over time. ``faults``: (from, to, name) in the seconds of ``lag``."""
        return plots.progress(lag.seconds, lag.has, faults, silent=lag.silent, regions=self._topology.names)

    def ladder(self, *runs: Run, heading: str = "", **named: Run) -> Plot:
        """Appends per second and verdict of each run, by the name of its writer or the one given here.

        A run in which a region fell silent has no rate here, because a dead writer is not a slow one.
        """
        return plots.ladder([plots.Rung.of(name, run) for name, run in by_name(runs, named)], heading)

    def appends(self, *runs: Run, **named: Run) -> Plot:
        """Each region's appends over time, with the faults shaded. Each run has a panel, named as in `ladder`."""
        return plots.appends(by_name(runs, named), self._topology.names)

    def _row(self, known: Iterable[Row], message: Message) -> Row | None:
        """The known row with the message's number that the message's region wrote, or None."""
        number, _, named = message.label.partition(" ")
        nodes = self._topology.region(named or message.origin).databases
        return next((row for row in known if row.zk_id == int(number) and row.node_id in nodes), None)

    def _offending_labels_and_heading(
        self, anomaly: Anomaly | None, messages: Sequence[Message]
    ) -> tuple[list[str], str]:
        """The labels of the entries that cannot all be right, and the heading about them."""
        if anomaly is None:
            return [], "" if plots.inversions(messages) else "Each writer had all earlier entries when it wrote"
        origin = {node.name: node.region for node in self._topology.nodes}
        origin |= {name: name for name in self._topology.names}  # the node_ids of a race
        at = {message.label: message for message in messages}
        rows = [row for row in dict.fromkeys(anomaly.rows) if row.node_id in origin]
        names = [f"{row.zk_id}" if f"{row.zk_id}" in at else f"{row.zk_id} {origin[row.node_id]}" for row in rows]
        names = [name for name in dict.fromkeys(names) if name in at]
        if anomaly.kind == "link" and len(names) >= 2:
            before, row = at[names[-2]], at[names[-1]]
            late = before.seen.get(row.origin, float("inf")) - row.seen[row.origin]
            heading = f"{row.origin} did not build entry {row.label} on entry {before.label}"
            if 0 < late < float("inf"):
                wrote = f"{row.origin} wrote entry {row.label}"
                heading = f"{wrote}, but entry {before.label} only arrived there {late:,.0f} ms later"
            return [before.label, row.label], heading
        if anomaly.kind == "fork" and len(names) >= 2:
            names = [label for label in at if label.split()[0] == str(anomaly.zk_id)]  # the anomaly names only two
            heading = f"{len(names)} regions each wrote an entry {anomaly.zk_id}"
            pairs = permutations([at[name] for name in names], 2)
            if all(one.seen[one.origin] < other.seen.get(one.origin, float("inf")) for one, other in pairs):
                heading += f" before any other entry {anomaly.zk_id} had arrived"
            return names, heading
        return names, f"The run is invalid at entry {anomaly.zk_id} ({anomaly.kind})"


def _reconnections(holds: Sequence[PastHold], messages: Sequence[Message]) -> Iterator[tuple[float, float, str]]:
    """For each hold that has kept a change back, the time from its end until its slowest link delivered again."""
    for hold in holds:
        firsts = []
        for source, target in hold.links:
            kept = [each for each in messages if each.origin == source and each.seen[source] < hold.end_ms]
            arrivals = [{**each.seen, **each.arrived}.get(target, 0.0) for each in kept]
            firsts += sorted(ms for ms in arrivals if ms > hold.end_ms)[:1]
        if firsts:
            yield hold.end_ms, max(firsts), "reconnecting after the hold"


def _span(messages: Sequence[Message]) -> tuple[int, int]:
    """The smallest and the largest number of these entries."""
    numbers = [int(message.label.split()[0]) for message in messages]
    return min(numbers), max(numbers)


def final_chains(run: Run) -> dict[str, list[Row]]:
    """Each region's chain after the run."""
    chains: dict[str, list[Row]] = {}
    for event in run.events():
        if isinstance(event.value, Final):
            chains.setdefault(event.region, []).extend(event.value.rows)
    return chains
