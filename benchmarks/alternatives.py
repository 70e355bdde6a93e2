"""Alternatives to the lab's writers: one primary for all regions, or compare-and-set of the chain's end.

Each is a writer with a ``write``, so it gets the same clients, processes and queue as `causal`. Each stores its entries
with their request ids. None deduplicates retries. `benchmarks.etcd_writer` has the third alternative.
"""

import json
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager

from psycopg import ClientCursor, sql

from pghc.app.arguments import remaining
from pghc.app.entries import Entry
from pghc.app.postgres.reader import Reader
from pghc.app.writers.base import Base, Step, may_have_happened, no_step
from pghc.app.zookeeper.log import Log
from pghc.cluster.app_database.mesh import subscription
from pghc.core.chain import ROOT, Row, extend
from pghc.errors import Unavailable
from pghc.topology import View

EMPTY = Row(0, "", ROOT)

ONE_PRIMARY = """
create function public.bench_append(node text, requests uuid[]) returns setof public.chain language plpgsql as $$
declare
  c pghc.cursor;
  n int := cardinality(requests);
  zk_ids bigint[];
  hashes text[];
begin
  select * into c from pghc.cursor for update;
  for i in 1..n loop
    zk_ids[i] := c.zk_id + i;
    hashes[i] := md5(zk_ids[i] || node || coalesce(hashes[i - 1], c.hash));
  end loop;
  perform pghc.apply(c.chain, c.position, c.zk_id, c.position + 1, zk_ids[n], hashes[n],
                     zk_ids, array_fill(node, array[n]), hashes, requests, array_fill(c.position + 1, array[n]));
  return query select u.zk_id, node, u.hash from unnest(zk_ids, hashes) u (zk_id, hash);
end $$"""

#: One round trip. The first commit frees the lock at once. The second waits until another region has both, and only
#: then is the client answered. Readers of the primary can therefore see an entry before it is safe.
APPEND = """begin; set local synchronous_commit = local; select * from public.bench_append(%s, %s::uuid[]); commit;
            select pg_logical_emit_message(true, 'bench', '')"""


class OnePrimary(Base):
    """All regions write to the central region's primary. Use it within `one_primary`."""

    def __init__(self, view: View, step: Step = no_step) -> None:
        super().__init__(view, step)
        self.home = self._resources.enter_context(Reader(view, view.primary(view.topology.central), timeout=20))
        with self.home.connection("connect"), self.home.connection("connect"):  # before the time is measured
            pass

    def write(self, requests: Sequence[str], deadline: float) -> dict[str, Row]:
        with self.home.connection("append", writes=True, timeout=remaining(deadline)) as connection:
            rows = ClientCursor(connection).execute(APPEND, (self.home.node, list(requests)))
            rows.nextset()  # past "begin"
            rows.nextset()  # past "set"
            return dict(zip(requests, map(Row._make, rows), strict=True))


@contextmanager
def one_primary(views: Mapping[str, View], home: str) -> Iterator[None]:
    """Let each commit in ``home`` wait until half of the other regions have it."""

    def run(region: str, *statements: object) -> None:
        with Reader(views[region], views[region].primary(), admin=True, timeout=30) as reader:
            run_sql(reader, *statements)

    standbys = f'ANY {len(views) // 2} ("{subscription(home)}")'  # the name of the other primaries' connections
    with ExitStack() as stack:
        run(home, ONE_PRIMARY)
        stack.callback(run, home, "drop function public.bench_append(text, uuid[])")
        run(home, f"alter system set synchronous_standby_names = '{standbys}'", "select pg_reload_conf()")
        stack.callback(run, home, "alter system reset synchronous_standby_names", "select pg_reload_conf()")
        change = sql.SQL("alter subscription {} set (synchronous_commit = {})")
        for name in views.keys() - {home}:  # subscribers confirm at once, not some seconds later
            run(name, change.format(sql.Identifier(subscription(home)), "on"))
            stack.callback(run, name, change.format(sql.Identifier(subscription(home)), "off"))
        yield


def run_sql(reader: Reader, *statements: object) -> None:
    with reader.connection("bench", writes=True) as connection:
        for statement in statements:
            connection.execute(statement)  # type: ignore[call-overload]


class CompareAndSet(Base, ABC):
    """One transaction moves the chain's end and stores the batch. A writer that comes second tries again."""

    sequencer: Log
    entries_in_flight = 1  # a second one would only compete with the first

    def write(self, requests: Sequence[str], deadline: float) -> dict[str, Row]:
        batch = Entry(self.node_id, tuple(requests)).encode()
        with may_have_happened(self.node_id, "compare and set"):
            while time.monotonic() < deadline:
                last, version = self.end()
                rows = list(extend(last, [self.node_id] * len(requests)))
                if self.swap(version, rows[-1], batch):
                    return dict(zip(requests, rows, strict=True))
        what = f"{self.node_id}: other regions won every compare-and-set, nothing was written"
        raise Unavailable(what, "Try again", node=self.node_id)

    def verdict(self, acknowledged: int) -> str:
        """Recompute the chain from the stored batches. It must reach the stored end and lack no append."""
        entries = [Entry.decode(batch) for batch in self.batches()]
        rows = [EMPTY, *extend(None, (entry.node_id for entry in entries for _ in entry.requests))]
        if rows[-1] != self.end()[0]:
            return "invalid: the batches do not lead to the chain's end"
        return "valid" if rows[-1].zk_id >= acknowledged else "invalid: acknowledged appends are missing"

    @abstractmethod
    def end(self) -> tuple[Row, int]:
        """The last entry and its version, as far as this region knows."""

    @abstractmethod
    def swap(self, version: int, last: Row, batch: bytes) -> bool:
        """Store the batch and its last entry, if the end still has this version."""

    @abstractmethod
    def batches(self) -> list[bytes]:
        """All stored batches, in order. They may be deleted afterwards."""


class ZooKeeper(CompareAndSet):
    """The chain's end is a node, and the batches are its children."""

    def __init__(self, view: View, step: Step = no_step) -> None:
        super().__init__(view, step)
        self.client, self.path = self.sequencer.client, f"/pghc/bench-{self.store.cursor().chain}"
        self.client.ensure_path_async(self.path).get(timeout=20)

    def end(self) -> tuple[Row, int]:
        data, stat = self.client.get_async(self.path).get(timeout=20)
        return Row(*json.loads(data)) if data else EMPTY, stat.version

    def swap(self, version: int, last: Row, batch: bytes) -> bool:
        transaction = self.client.transaction()
        transaction.set_data(self.path, json.dumps(last).encode(), version)
        transaction.create(f"{self.path}/{version}", batch)
        return isinstance(transaction.commit_async().get(timeout=20)[-1], str)

    def batches(self) -> list[bytes]:
        paths = [f"{self.path}/{number}" for number in range(self.end()[1])]
        found = [self.client.get_async(path).get(timeout=20)[0] for path in paths]
        for deleted in list(map(self.client.delete_async, paths)):  # they count towards the quota of the log
            deleted.get(timeout=20)
        return found
