"""The total order: a log of sequential nodes in ZooKeeper. Take a position, read entries, wait for new ones.

Creating a node is agreed on by a quorum, and its place among its siblings is its *log position*. Positions start at 1,
have no gaps, and continue across sessions, servers and segments::

    /pghc/log                                         {"first": 1}       the number of the oldest segment
    /pghc/log/s0000000001                             {"base": 0}        a segment: positions base + 1, base + 2, ...
    /pghc/log/s0000000001/n-0000000000                position 1: {"node_id": ..., "requests": ...}

If the connection breaks while a node is created, the node may exist or not. `take` then creates another one with the
same request ids, and a request's second position is void. The recipe is from Hunt et al., "ZooKeeper: wait-free
coordination", 2010.

Old entries are deleted a segment at a time, so `rotate` ends a full segment and begins the next. It marks the segment's
node as ended, and then reads the last position. Entries are created in transactions that require an unmarked node, so
none can follow. Revoking the right to create would not do, because the leader checks rights against committed changes
only. A segment begins in a transaction that requires the marked node of the one before it, so a paused client cannot
recreate a deleted segment.
"""

from __future__ import annotations

import json
import re
import struct
import threading
import time
from base64 import b64decode, b64encode
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import NamedTuple, Self

from kazoo import exceptions as zk
from kazoo.client import KazooClient
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.interfaces import IAsyncResult
from kazoo.protocol.states import KazooState, ZnodeStat
from kazoo.retry import RetryFailedError

from pghc.arguments import REQUEST_ID, remaining
from pghc.chain import NODE_ID
from pghc.errors import ClusterError, Indefinite, PghcError, Unavailable

LOG = "/pghc/log"
SEGMENT_SIZE = 20_000  # entries, after which the next segment begins; `broadcast` has larger entries and its own limit

#: Seconds to look for new entries: a few round trips, even to a distant server.
LOOK = 2.0

#: A broken connection to ZooKeeper: what was asked may have happened.
LOST = (
    zk.ConnectionLoss,
    zk.ConnectionClosedError,
    zk.OperationTimeoutError,
    zk.SessionExpiredError,
    zk.SessionMovedError,
    KazooTimeoutError,
    RetryFailedError,  # a command of kazoo's lock, which is tried once
)

_GROUPS = struct.Struct("8s4s4s4s12s")  # of a UUID's text, between the hyphens
_SEGMENT = re.compile(r"s[0-9]{10}")


class Entry(NamedTuple):
    """An entry of the log: the database node that accepts the rows, and the request ids of the appends.

    ``everywhere``: the entry is of `broadcast`, so each region inserts the rows itself, and none are replicated.
    ``begins``: a new chain begins here.
    """

    node_id: str
    requests: tuple[str, ...]
    everywhere: bool = False
    begins: bool = False

    def encode(self) -> bytes:
        """JSON, with the ids in base64: as a list of strings they cost ZooKeeper a third more time."""
        flags = {name: True for name in ("everywhere", "begins") if getattr(self, name)}
        packed = b64encode(bytes.fromhex("".join(self.requests).replace("-", ""))).decode()
        return json.dumps({"node_id": self.node_id, "requests": packed} | flags).encode()

    @classmethod
    def decode(cls, data: bytes | None) -> Entry:
        """The entry; `VOID`, which has no appends, if ``data`` cannot be read.

        All readers must agree on it. So nested data is refused, and numbers stay text: how deep and how long they may
        be depends on the reader's Python.
        """
        if not data or data.count(b"{") > 1 or data.count(b"[") > 1:
            return VOID
        try:
            fields = json.loads(data, parse_int=str)
            node_id, requests = fields["node_id"], fields["requests"]
            if fields.get("begins") is True:
                return BEGIN
            if type(requests) is list and all(map(REQUEST_ID.fullmatch, requests)):  # an older format
                found = tuple(requests)
            else:
                groups = _GROUPS.iter_unpack(b64decode(requests, validate=True).hex().encode())
                found = tuple([b"-".join(each).decode() for each in groups])
            if NODE_ID.fullmatch(node_id):
                return cls(node_id, found, fields.get("everywhere") is True)
        except (ValueError, TypeError, KeyError, AttributeError, struct.error):
            pass
        return VOID


VOID, BEGIN = Entry("", ()), Entry("", (), begins=True)


class Segment(NamedTuple):
    number: int
    base: int

    @property
    def path(self) -> str:
        return f"{LOG}/s{self.number:010d}"

    def node(self, position: int) -> str:
        return f"{self.path}/n-{position - self.base - 1:010d}"

    def position(self, created: str) -> int:
        return self.base + int(created[-10:]) + 1


class Log:
    """The log, read and written from one region. Safe for many threads. `pghc.sequencer` adds the connection.

    ``timeout``: default limit of each call in seconds. Calls raise `Unavailable` if there was no quorum and nothing was
    sent, `Indefinite` if something was sent and not answered, `ClusterError` if the log no longer exists.
    """

    def __init__(self, client: KazooClient, region: str, timeout: float, segment_size: int) -> None:
        self.client, self.region, self.timeout, self.segment_size = client, region, timeout, segment_size
        self._segments: list[Segment] = []  # ascending; the last one takes entries
        self._known: dict[int, Segment] = {}  # the same by number
        self._born, self._seen = 0, 0  # transactions: the log's creation, its last change
        self._loaded = threading.Lock()  # for updates of the segments; never held while waiting
        self._doubted = self._closed = False  # doubted after a lost session: ZooKeeper may have lost its data
        self._changed, self._connected = threading.Event(), threading.Event()
        self._connected.set()
        client.add_listener(self._on_state)

    def take(self, entry: Entry, timeout: float | None = None) -> int:
        """Append ``entry`` to the log. Returns its position, which is above all that were taken before the call.

        If a reply is lost, the entry is created again, and the log has its requests twice. Raises `Unavailable` if the
        entry is certainly not in the log, else `Indefinite`.
        """
        data, lost = entry.encode(), False
        deadline = time.monotonic() + (self.timeout if timeout is None else timeout)
        try:
            while True:
                self.await_room("append to the log", remaining(deadline))
                segment = self._current(remaining(deadline))
                try:
                    results = self._create(segment, data).get(timeout=remaining(deadline))
                except LOST:
                    lost = True
                    if time.monotonic() >= deadline:
                        raise
                    continue
                position = position_of(segment, results)
                if position is None:  # not created: this segment has ended
                    with suppress(Unavailable):  # the client reconnects
                        self.next_segment(segment, remaining(deadline))
                    if time.monotonic() >= deadline:
                        raise self._unavailable("append to the log")
                    continue
                if position - segment.base >= self.segment_size:
                    with suppress(PghcError):  # this entry is in the log, and the next caller will rotate
                        self.rotate(segment, remaining(deadline))
                return position
        except (Unavailable, ClusterError, *LOST) as error:
            if not lost:
                raise
            raise Indefinite(
                f"{self.region}: append to the log: no answer in time; it may have happened",
                "Retry with the same request id: it happens once, however often it is tried",
                node=f"{self.region}-zookeeper",
            ) from error

    def take_async(self, entry: Entry) -> tuple[Segment, IAsyncResult]:
        """Begin to append ``entry`` in the current segment, for callers that have many entries in flight.

        Its position is ``position_of(segment, result.get(...))``. Entries of one session keep their order.
        """
        segment = self._current(1.0)
        return segment, self._create(segment, entry.encode())

    def _current(self, timeout: float) -> Segment:
        """The segment in which to create entries."""
        if self._doubted:
            with self._guarded("look at the log again", timeout) as deadline:
                self._doubted = False
                try:
                    self._load(deadline)
                except BaseException:
                    self._doubted = True
                    raise
        return self._segments[-1]

    def _create(self, segment: Segment, data: bytes) -> IAsyncResult:
        transaction = self.client.transaction()
        transaction.check(segment.path, 0)
        transaction.create(f"{segment.path}/n-", data, sequence=True)
        return transaction.commit_async()

    def read(self, first: int, last: int, timeout: float | None = None) -> list[Entry]:
        """The entries from position ``first`` to ``last``, or as many of them as this region's server has.

        Raises `ClusterError` if they have been truncated.
        """
        entries: list[Entry] = []
        with self._guarded("read the log", timeout) as deadline:
            while first <= last:
                segment = self._segment_of(first)
                parent = self.client.exists_async(segment.path)  # answered first, so all entries that it counts exist
                window = range(first, min(first + 64, last + 1))  # reads in flight
                answers = [self.client.get_async(segment.node(position)) for position in window]
                end = segment.base
                try:
                    end = self._last_in(segment, parent, deadline)
                    for answer in answers[: max(end + 1 - first, 0)]:
                        entries.append(Entry.decode(answer.get(timeout=remaining(deadline))[0]))
                        first += 1
                except zk.NoNodeError:
                    if first <= end and not self._fill(segment, first, deadline):
                        break  # the entry was deleted
                if first > end and first <= last and self._load(deadline)._segment_of(first) == segment:
                    break  # there is no next segment yet
        return entries

    def _fill(self, segment: Segment, position: int, deadline: float) -> bool:
        """Make ``position`` void if no entry can be there, because a foreign node has used its sequence number.

        An empty node in the entry's place decides that for all readers. It uses a number itself, so the segment is
        ended first. Returns False if a node was deleted here: it may have been this entry, and others may have read it.
        """
        stat = self.client.exists_async(segment.path).get(timeout=remaining(deadline))
        if not stat or stat.cversion != stat.numChildren:
            return False
        self.rotate(segment, remaining(deadline))
        void = self.client.transaction()
        void.check(Segment(segment.number + 1, 0).path, -1)
        void.create(segment.node(position), b"")
        created = void.commit_async().get(timeout=remaining(deadline))[-1]
        return isinstance(created, str | zk.NodeExistsError)

    def wait_beyond(self, position: int, timeout: float) -> int:
        """Wait until this region's server has entries after ``position``; woken by a watch, no polling.

        Returns the last position in the segment that holds the next one, or ``position`` itself after a time-out.
        """
        end = time.monotonic() + timeout
        while (left := end - time.monotonic()) > 0:
            self._changed.clear()
            try:
                # At least LOOK seconds: shorter ones would never reach the next segment on a distant server
                last = self._look_beyond(position, max(left, LOOK))
            except Unavailable:
                if time.monotonic() < end:
                    raise
                return position
            if last > position:
                return last
            if last == position:
                self._changed.wait(end - time.monotonic())
        return position

    def _look_beyond(self, position: int, timeout: float) -> int:
        """One look for `wait_beyond`: its answer, ``position`` if there is no entry yet, or less to look again."""
        with self._guarded("watch the log", timeout) as deadline:
            segment = self._segment_of(position + 1)
            try:
                last = self._last_in(segment, self.client.exists_async(segment.path), deadline)
                if last > position:
                    return last
                entry = self.client.exists_async(segment.node(position + 1), watch=self._wake)
                following = self.client.exists_async(Segment(segment.number + 1, 0).path, watch=self._wake)
                parent = self.client.exists_async(segment.path)
                if entry.get(timeout=remaining(deadline)) and self._last_in(segment, parent, deadline) > position:
                    return position + 1
            except zk.NoNodeError:  # truncated, so the next segment exists
                if self._load(deadline)._segment_of(position + 1) == segment:
                    raise self._unavailable("watch the log") from None
                return position - 1
            rotated = following.get(timeout=remaining(deadline))
            if rotated and self._load(deadline)._segment_of(position + 1) != segment:
                return position - 1
            return position

    def tip(self, timeout: float | None = None) -> int:
        """The last position given so far.

        A `sync` first lets our server catch up with its leader. That is not strictly linearizable, because a `sync`
        asks no quorum: a leader that was just deposed can still answer.
        """
        with self._guarded("read the log's tip", timeout) as deadline:
            self.client.sync_async(LOG).get(timeout=remaining(deadline))
            self._load(deadline)
            return self._end(self._segments[-1], deadline)

    def rotate(self, segment: Segment | None = None, timeout: float | None = None, base: int = 0) -> Segment:
        """End ``segment`` (default: the current one) and begin the next. Returns the current segment.

        Idempotent, also with many callers at once: all of them begin the next segment with the same base. With
        ``base``, positions up to there are skipped.
        """
        with self._guarded("rotate the log", timeout) as deadline:
            segment = segment or self._load(deadline)._segments[-1]
            with suppress(zk.NoNodeError, ValueError, LookupError, TypeError):  # or its content is not ours
                # After ZooKeeper lost its data, this number may have another base
                data, _ = self.client.get_async(segment.path).get(timeout=remaining(deadline))
                segment = Segment(segment.number, json.loads(data)["base"])
            ended = _json(base=segment.base, ended=True)
            with suppress(zk.BadVersionError, zk.NoNodeError):  # ended before, or truncated
                self.client.set_async(segment.path, ended, 0).get(timeout=remaining(deadline))
            with suppress(zk.NoNodeError):
                following = Segment(segment.number + 1, max(self._end(segment, deadline), base))
                begin = self.client.transaction()
                begin.check(segment.path, 1)  # it has ended and still exists
                begin.create(following.path, _json(base=following.base))
                begin.commit_async().get(timeout=remaining(deadline))
            return self._load(deadline)._segments[-1]

    def next_segment(self, ended: Segment, timeout: float | None = None) -> None:
        """Use the segment after ``ended`` from now on, and begin it if it does not exist yet."""
        with self._guarded("find the log's next segment", timeout) as deadline:
            if self._load(deadline)._segments[-1].number <= ended.number:
                self.rotate(ended, remaining(deadline))

    def _begin_first(self, deadline: float) -> None:
        """Create the log together with its first segment, unless another client just did."""
        begin = self.client.transaction()
        begin.create(LOG, _json(first=1))
        begin.create(Segment(1, 0).path, _json(base=0))
        begin.commit_async().get(timeout=remaining(deadline))

    def _load(self, deadline: float) -> Self:
        """Learn which segments there are, from this region's server."""
        try:
            names, log = self.client.get_children_async(LOG, include_data=True).get(timeout=remaining(deadline))
        except zk.NoNodeError:
            raise self._gone() from None
        if not names:  # the log always has a segment
            raise self._gone()
        if log.czxid != self._born:  # another log: ZooKeeper had lost its data
            self._born, self._seen, self._known = log.czxid, 0, {}
        numbers = sorted(int(name[1:]) for name in names if _SEGMENT.fullmatch(name))  # ignore others
        asked = {n: self.client.get_async(Segment(n, 0).path) for n in numbers if n not in self._known}
        for number, answer in asked.items():  # after a time-out the next call asks for the rest
            with suppress(zk.NoNodeError):  # truncated just now
                self._known[number] = Segment(number, json.loads(answer.get(timeout=remaining(deadline))[0])["base"])
        segments = [self._known[number] for number in numbers if number in self._known]
        with self._loaded:
            if log.czxid == self._born and log.pzxid >= self._seen:  # else another thread has a newer answer
                self._seen, self._known = log.pzxid, {segment.number: segment for segment in segments}
                self._segments = segments or self._segments
        return self

    def _gone(self) -> ClusterError:
        return ClusterError(
            f"{self.region}: the log is missing in ZooKeeper, whose data was deleted",
            "Restore ZooKeeper's data, or begin a new chain without these rows, as `pghc run` does",
            node=f"{self.region}-zookeeper",
        )

    def _segment_of(self, position: int) -> Segment:
        for segment in reversed(self._segments):
            if segment.base < position:
                return segment
        raise ClusterError(
            f"{self.region}: log position {position} has been truncated, it begins at {self._segments[0].base + 1}",
            "Only entries that all regions have applied are truncated: is this server's data from an older cluster?",
        )

    def _end(self, segment: Segment, deadline: float) -> int:
        """The last position in ``segment``."""
        stat = self.client.exists_async(segment.path).get(timeout=remaining(deadline))
        if stat is None:
            raise zk.NoNodeError
        return _last(segment, stat)

    def _last_in(self, segment: Segment, parent: IAsyncResult, deadline: float) -> int:
        """The last position in ``segment``, from the pending answer of its node, ``parent``. Raises `NoNodeError`.

        Nodes that were created by hand after the segment's end have no position: the next segment's base decides.
        """
        stat = parent.get(timeout=remaining(deadline))
        if stat is None:
            raise zk.NoNodeError
        if stat.version and stat.pzxid > stat.mzxid:
            if segment.number + 1 not in self._known:
                self.next_segment(segment, remaining(deadline))
            following = self._known.get(segment.number + 1, segment)  # or both are truncated
            return min(_last(segment, stat), following.base)
        return _last(segment, stat)

    @contextmanager
    def _guarded(self, what: str, timeout: float | None) -> Iterator[float]:
        """Run reads and idempotent changes before a deadline, with kazoo's errors translated."""
        deadline = time.monotonic() + (self.timeout if timeout is None else timeout)
        self.await_quorum(what, remaining(deadline))
        try:
            yield deadline
        except LOST as error:
            raise self._unavailable(what) from error
        except zk.KazooException as error:
            raise ClusterError(
                f"{self.region}: {what}: ZooKeeper refused: {type(error).__name__}",
                "Is its data that of this cluster? See `pghc status`",
                node=f"{self.region}-zookeeper",
            ) from error

    def await_room(self, what: str, timeout: float) -> None:
        """Wait until an entry can be created; in `Sequencer` also until the log has room. Raises `Unavailable`."""
        self.await_quorum(what, timeout)

    def await_quorum(self, what: str, timeout: float) -> None:
        """Wait for a server with a quorum. Raises `Unavailable`."""
        if self._closed or not self._connected.wait(timeout) or self._closed:
            raise self._unavailable(what)

    def _unavailable(self, what: str) -> Unavailable:
        return Unavailable(
            f"{self.region}: {what}: no ZooKeeper server with a quorum answered in time",
            "A quorum is more than half of the servers: see `pghc status`",
            node=f"{self.region}-zookeeper",
        )

    def _on_state(self, state: str) -> None:
        if state == KazooState.CONNECTED:
            self._connected.set()
        else:
            self._connected.clear()
            self._doubted = self._doubted or state == KazooState.LOST
        self._wake()

    def _wake(self, _event: object = None) -> None:
        self._changed.set()


def _last(segment: Segment, stat: ZnodeStat) -> int:
    """The last position in ``segment``: its node counts creations plus deletions, and the remaining children."""
    return segment.base + (int(stat.cversion) + int(stat.numChildren)) // 2


def position_of(segment: Segment, results: Sequence[object]) -> int | None:
    """The position of the created entry, from its transaction's results; None if ``segment`` has ended."""
    created = results[-1]
    return segment.position(created) if isinstance(created, str) else None


def _json(**fields: object) -> bytes:
    return json.dumps(fields).encode()
