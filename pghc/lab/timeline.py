"""When and where things happened, from the times that the servers themselves keep.

For each write there are three: its commit time where it was written (Postgres, ``track_commit_timestamp``), the time at
which each other region's primary got it (``pghc.request.seen``), and the time at which its log entry was agreed on
(ZooKeeper). All come from the clocks of the servers' machines, which are one clock on one machine.
"""

import threading
import time
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import Self

from pghc.app.postgres.reader import Primary, Reader
from pghc.app.zookeeper import terms
from pghc.app.zookeeper.client import connect
from pghc.app.zookeeper.log import Log
from pghc.cluster.app_database.mesh import publisher
from pghc.core.chain import Row
from pghc.errors import PghcError
from pghc.lab.writes import Message
from pghc.topology import Topology, View

#: Seconds after which a server counts as silent, until it answers.
PATIENCE = 0.5

# A replicated row has the commit time of the region that wrote it, which is not always the node that it names. The
# subscription tells which region that was. Rows that were applied from the log were made here.
# The request tells, because a row that was held back is inserted by a later transaction.
_WRITES = """
    select r.position, c.zk_id, c.node_id, c.hash,
           1000 * extract(epoch from case w.roident when 0 then pg_xact_commit_timestamp(r.xmin)
                                                    else r.seen end)::float,
           w.roident = 0 or o.roname = 'log', s.subname
    from pghc.request r join public.chain c using (zk_id)
         cross join lateral pg_xact_commit_timestamp_origin(r.xmin) w
         left join pg_replication_origin o on o.roident = w.roident
         left join pg_subscription s on o.roname = 'pg_' || s.oid
    where c.zk_id between %s and %s"""


def writes(views: Sequence[View], first: int = 1, last: int = 1 << 62) -> list[Message]:
    """When the entries ``first`` to ``last`` were logged, written and seen, in order.

    ``views``: one per region. The label is the zk_id, with the region if several entries claim this number. Raises
    `Unavailable` when a primary cannot be reached.
    """
    origin_of = {node.name: node.region for view in views for node in view.topology.nodes}
    seen: dict[Row, dict[str, float]] = {}  # not by request, because a faulty writer may give one request two rows
    sources: dict[Row, dict[str, str]] = {}
    positions: dict[Row, int] = {}
    for view in views:
        with Primary(view) as reader:
            for position, zk_id, node_id, digest, had, here, way in reader.rows(_WRITES, first, last):
                row = Row(zk_id, node_id, digest)
                positions[row] = position
                seen.setdefault(row, {})[view.region] = had
                if here or way:  # else the row was copied when a lost server was rebuilt
                    sources.setdefault(row, {})[view.region] = view.region if here else publisher(way)
    with Log(views[0]) as sequencer:
        logged = sequencer.times(set(positions.values()))
    claims = Counter(row.zk_id for row in seen)
    taken = {(row.zk_id, region): ms for row, regions in seen.items() for region, ms in regions.items()}
    messages = []
    for row in sorted(seen):
        named = origin_of.get(row.node_id, "")
        # Another region can make the row from the log, and the one that it names may never get it
        origin = named if named in seen[row] else min(seen[row], key=seen[row].__getitem__)
        label = str(row.zk_id) if claims[row.zk_id] == 1 and origin == named else f"{row.zk_id} {named or origin}"
        holders = [view.region for view in views if (row.zk_id, view.region) in taken]
        earliest = refused(views[0].topology, origin, seen[row], holders)
        not_here = {region: max(ms, taken[row.zk_id, region]) for region, ms in earliest.items()}  # a link was cut
        when = logged.get(positions[row])
        messages.append(Message(label, origin, seen[row], when, not_here, sources.get(row, {})))
    return messages


def refused(topology: Topology, origin: str, seen: Mapping[str, float], taken: Collection[str]) -> dict[str, float]:
    """The regions that refused a row because its place was ``taken``, and the earliest time at which it arrived."""
    if origin not in seen:
        return {}
    there = [region for region in topology.names if region in taken and region not in seen]
    return {region: seen[origin] + topology.delay_ms(origin, region) for region in there}


def term_began(view: View) -> float:
    """When the region's current term began, in milliseconds since 1970, by the clock of ZooKeeper's leader."""
    client = connect(view)
    try:
        _, stat = client.get_async(terms.path(view.region)).get(timeout=20)
    finally:
        client.end()
    return float(stat.mtime)


class Lag:
    """How many entries each server lacks, measured all the time while its ``with`` block runs.

    ``nodes``: for each server, the view from which to ask it, as in ``{"us-east-primary": lab.view("us-east")}``.
    A server lags by the difference between its newest entry and the newest one on any server. A server that does not
    answer keeps its last value, and ``silent`` says at which moments.
    """

    def __init__(self, nodes: Mapping[str, View], every: float = 0.05) -> None:
        self._readers = {node: Reader(view, node, timeout=2, connections=1) for node, view in nodes.items()}
        self._every, self._began = every, 0.0
        self.seconds: list[float] = []
        self.has: dict[str, list[int]] = {node: [] for node in nodes}
        #: At which of ``seconds`` a server did not answer.
        self.silent: dict[str, list[bool]] = {node: [] for node in nodes}
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name="lag", daemon=True)

    @property
    def behind(self) -> dict[str, list[int]]:
        """How many entries each server lacked at each of ``seconds``."""
        most = [max(values) for values in zip(*self.has.values(), strict=True)]
        return {node: [top - had for top, had in zip(most, values, strict=True)] for node, values in self.has.items()}

    @property
    def now(self) -> float:
        """Seconds since the measurement began."""
        return time.monotonic() - self._began

    def __enter__(self) -> Self:
        self._began = time.monotonic()
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join(timeout=10)
        for reader in self._readers.values():
            reader.close()

    def _run(self) -> None:
        """Sample every server's progress until stopped. A server that does not answer keeps its last value."""
        with ThreadPoolExecutor(len(self._readers)) as pool:
            asked: dict[str, Future[int | None]] = {}
            while not self._stop.is_set():
                self.seconds.append(self.now)
                asked |= {node: pool.submit(self._ask, node) for node in self._readers if node not in asked}
                wait(asked.values(), timeout=PATIENCE)  # a lost server must not hold up the others
                for node, known in self.has.items():
                    value = asked.pop(node).result() if asked[node].done() else None
                    self.silent[node].append(value is None)
                    known.append(value if value is not None else known[-1] if known else 0)
                self._stop.wait(self._every)

    def _ask(self, node: str) -> int | None:
        """The number of the newest entry there; None without an answer."""
        try:
            last = self._readers[node].last()
        except PghcError:
            return None
        return last.zk_id if last else 0
