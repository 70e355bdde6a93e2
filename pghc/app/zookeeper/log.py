"""The total order: a log of sequential nodes in ZooKeeper. Take a position, read entries, wait for new ones.

::

    with Log(view) as log:
        position = log.take(Entry("us-east-primary", (request_id,)))
        entries = log.read(1, position)

`pghc.app.entries` has the format.

If the connection breaks while a node is created, the node may exist or not. `take` then creates another one with the
same request ids, and a request's second position is void. The recipe is from Hunt et al., "ZooKeeper: wait-free
coordination", 2010.

Old entries are deleted a segment at a time, so `rotate` ends a full segment and begins the next. It marks the segment's
node as ended, and then reads the last position. Entries are created in transactions that require an unmarked node, so
none can follow. Revoking the right to create would not do, because the leader checks rights against committed changes
only. A segment begins in a transaction that requires the marked node of the one before it, so a paused client cannot
recreate a deleted segment.
"""

import json
import math
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress

from kazoo import exceptions as zk
from kazoo.interfaces import IAsyncResult
from kazoo.protocol.states import KazooState, ZnodeStat

from pghc.app.arguments import remaining
from pghc.app.entries import BEGIN, LOG, SEGMENT_NAME, Entry, Segment, node_data, position_of
from pghc.app.zookeeper import orderings, terms, truncation
from pghc.app.zookeeper.client import LOST, Client, connect, create_if_missing
from pghc.app.zookeeper.terms import Term
from pghc.app.zookeeper.truncation import APPLIED, reported
from pghc.errors import ClusterError, Conflict, Indefinite, PghcError, Unavailable
from pghc.host.concurrency import Closing
from pghc.topology import View

#: Entries after which the next segment begins. `broadcast` has larger entries and its own limit.
SEGMENT_SIZE = 20_000
READS_IN_FLIGHT = 64
#: The least timeout of one check for new entries: a few round trips, even to a distant server.
LOOK_SECONDS = 2.0


class Log(Closing):
    """The log of the lab's writers, read and written from one region in one ZooKeeper session. Safe for many threads.

    To order your own transactions, use `pghc.Sequencer`, which takes a kazoo client.

    ``timeout``: default limit of each call in seconds. ``client``: a started client to use and to end, instead of a new
    one. Calls raise `Unavailable` if there was no quorum and nothing was sent, `Indefinite` if something was sent and
    not answered, `ClusterError` if the log no longer exists.
    """

    client: Client

    def __init__(
        self, view: View, *, timeout: float = 10.0, segment_size: int = SEGMENT_SIZE, client: Client | None = None
    ) -> None:
        deadline = time.monotonic() + timeout
        self._view = view
        self.region = view.region
        self.timeout = timeout
        self.segment_size = segment_size
        self._segments: list[Segment] = []  # ascending; the last one takes entries
        self._known: dict[int, Segment] = {}  # the same by number
        self._born = 0  # ZooKeeper's transaction that created the log
        self._seen = 0  # the transaction that last added or deleted a segment
        self._loaded = threading.Lock()  # for updates of the segments; never held while waiting
        self._doubted = False  # after a lost session, ZooKeeper may have lost its data
        self._closed = False
        self._changed = threading.Event()
        self._connected = threading.Event()
        self._connected.set()
        self._room = threading.Event()  # cleared while the log is full
        self._room.set()
        self._full = ""  # why the log is full
        self.client = connect(view, timeout=timeout) if client is None else client
        self.client.add_listener(self._on_state)
        try:
            self._open(remaining(deadline))
        except BaseException:
            self.close()
            raise

    def _open(self, timeout: float) -> None:
        """Create the nodes that a new cluster lacks, and learn which segments there are."""
        with self._guarded("open the log", timeout) as deadline:
            for path in ("/pghc", APPLIED, orderings.CHAINS):
                create_if_missing(self.client, path, b"", remaining(deadline))
            if not self.client.exists_async(LOG).get(timeout=remaining(deadline)):
                self._begin_first(deadline)
            self._load(deadline)
            terms.current(self.client, self._view, self.region, remaining(deadline))  # so there is a term to follow

    def close(self) -> None:
        """Close the connection. Calls that wait for it or for room end with an error."""
        self._closed = True
        self.client.end()
        self._connected.set()
        self._room.set()

    # Appending

    def take(self, entry: Entry, timeout: float | None = None) -> int:
        """Append ``entry`` to the log. Returns its position, which is above all that were taken before the call.

        If a reply is lost, the entry is created again, and the log has its requests twice. Raises `Unavailable` if the
        entry is certainly not in the log, else `Indefinite`.
        """
        data = entry.encode()
        reply_lost = False
        deadline = self._deadline(timeout)
        try:
            while True:
                self.await_room("append to the log", remaining(deadline))
                segment = self._current_segment(remaining(deadline))
                try:
                    results = self._create(segment, data).get(timeout=remaining(deadline))
                except LOST:
                    reply_lost = True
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
            if not reply_lost:
                raise
            raise Indefinite(
                f"{self.region}: append to the log: no answer in time; it may have happened",
                "Retry with the same request id: it happens once, however often it is tried",
                node=f"{self.region}-zookeeper",
            ) from error

    def take_async(self, entry: Entry) -> tuple[Segment, IAsyncResult]:
        """Send ``entry`` to the current segment without waiting. Returns that segment and kazoo's pending result.

        The entry's position is ``position_of(segment, result.get(...))``. Entries of one session keep their order.
        Unlike `take`, it does not wait for room, retry, or rotate a full segment.
        """
        segment = self._current_segment(1.0)
        return segment, self._create(segment, entry.encode())

    def _current_segment(self, timeout: float) -> Segment:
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
        transaction.check(segment.path, 0)  # version 0: the segment has not ended
        transaction.create(f"{segment.path}/n-", data, sequence=True)
        return transaction.commit_async()

    def begin_chain(self, after: int, timeout: float | None = None) -> int:
        """Begin a new chain in all regions, at the returned position. Entries before that belong to older chains.

        The position is above ``after``, the highest that any region has settled, even if ZooKeeper has lost its data.
        Raises `Unavailable`, `Indefinite`, `ClusterError`.
        """
        deadline = self._deadline(timeout)
        tip = self.tip(remaining(deadline))
        while tip < after:  # again if another client has rotated to a lower one
            tip = self.rotate(timeout=remaining(deadline), base=after).base
        return self.take(BEGIN, remaining(deadline))

    # Reading

    def read(self, first: int, last: int, timeout: float | None = None) -> list[Entry]:
        """The entries from position ``first`` to ``last``, or as many of them as this region's server has.

        Raises `ClusterError` if they have been truncated.
        """
        entries: list[Entry] = []
        with self._guarded("read the log", timeout) as deadline:
            while first <= last:
                segment = self._segment_of(first)
                parent = self.client.exists_async(segment.path)  # answered first, so all entries that it counts exist
                window = range(first, min(first + READS_IN_FLIGHT, last + 1))
                answers = [self.client.get_async(segment.node(position)) for position in window]
                end = segment.base
                try:
                    end = self._last_in(segment, parent, deadline)
                    existing = max(end + 1 - first, 0)
                    for answer in answers[:existing]:
                        data, _ = answer.get(timeout=remaining(deadline))
                        entries.append(Entry.decode(data))
                        first += 1
                except zk.NoNodeError:
                    if first <= end:
                        filled = self._fill(segment, first, deadline)
                        if not filled:
                            break  # the entry was deleted
                if end < first <= last:  # the remaining entries are not in this segment
                    self._load(deadline)
                    continues_in = self._segment_of(first)
                    if continues_in == segment:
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
        void.check(_segment_path(segment.number + 1), -1)  # any version: the next segment exists
        void.create(segment.node(position), b"")
        results = void.commit_async().get(timeout=remaining(deadline))
        created = results[-1]
        return isinstance(created, str | zk.NodeExistsError)

    def wait_beyond(self, position: int, timeout: float) -> int:
        """Wait until this region's server has entries after ``position``; woken by a watch, no polling.

        Returns the last position in the segment that holds the next one, or ``position`` itself after a timeout.
        """
        end = time.monotonic() + timeout
        while (left := end - time.monotonic()) > 0:
            self._changed.clear()
            try:
                # With a shorter timeout, the check would never reach the next segment on a distant server
                last = self._look_beyond(position, max(left, LOOK_SECONDS))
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
        """Check once for entries after ``position``. Returns a higher position if there are some.

        Returns ``position`` if there are none and a watch is set, and less if the caller must check again at once.
        """
        with self._guarded("watch the log", timeout) as deadline:
            segment = self._segment_of(position + 1)
            try:
                parent = self.client.exists_async(segment.path)
                last = self._last_in(segment, parent, deadline)
                if last > position:
                    return last
                entry = self.client.exists_async(segment.node(position + 1), watch=self._wake)
                following = self.client.exists_async(_segment_path(segment.number + 1), watch=self._wake)
                parent = self.client.exists_async(segment.path)
                entry_exists = entry.get(timeout=remaining(deadline))
                if entry_exists and self._last_in(segment, parent, deadline) > position:
                    return position + 1
            except zk.NoNodeError:  # truncated, so the next segment exists
                self._load(deadline)
                continues_in = self._segment_of(position + 1)
                if continues_in == segment:
                    raise self._unavailable("watch the log") from None
                return position - 1
            rotated = following.get(timeout=remaining(deadline))
            if rotated:
                self._load(deadline)
                continues_in = self._segment_of(position + 1)
                if continues_in != segment:
                    return position - 1
            return position

    def tip(self, timeout: float | None = None) -> int:
        """The highest log position that has been assigned so far.

        A `sync` first lets our server catch up with its leader. That is not strictly linearizable, because a `sync`
        asks no quorum: a leader that was just deposed can still answer.
        """
        with self._guarded("read the log's tip", timeout) as deadline:
            self.client.sync_async(LOG).get(timeout=remaining(deadline))
            self._load(deadline)
            with suppress(zk.NoNodeError):
                return self._end(self._segments[-1], deadline)
            self._load(deadline)  # that segment has just been truncated, or the whole log deleted
            return self._end(self._segments[-1], deadline)

    def times(self, positions: Iterable[int], timeout: float | None = None) -> dict[int, int]:
        """When these positions were agreed on, in milliseconds since 1970, by the clock of ZooKeeper's leader.

        Truncated and future positions are left out.
        """
        with self._guarded("read the log's times", timeout) as deadline:
            oldest = self._load(deadline)[0]
            asked = {}
            for position in positions:
                if position > oldest.base:
                    path = self._segment_of(position).node(position)
                    asked[position] = self.client.exists_async(path)
            stats = {position: answer.get(timeout=remaining(deadline)) for position, answer in asked.items()}
        return {position: int(stat.ctime) for position, stat in stats.items() if stat}

    @property
    def begins_after(self) -> int:
        """The position before the log's first one, as far as is known here."""
        return self._segments[0].base

    def check(self, node: str, position: int, first: float = math.inf, timeout: float | None = None) -> int:
        """The log's tip. Raises `ClusterError` if the log does not continue at ``position``, where ``node`` is.

        ``first``: `begins_after`, read before ``node`` was asked. The log may have been truncated since.
        """
        tip = self.tip(timeout)
        first = min(first, self.begins_after)
        if position > tip:
            raise ClusterError(
                f"{node}: has settled log position {position}, but the log ends at {tip}: "
                "ZooKeeper's data was deleted, or is older than the database's",
                "Restore ZooKeeper's data, or begin a new chain without these rows, as `pghc run` does",
                node=node,
            )
        if position < first:
            raise ClusterError(
                f"{node}: has settled log position {position}, but the log begins after {first}: "
                "the database's data is older than what all regions had reported",
                "Restore the primary's data, or begin a new chain without these rows, as `pghc run` does",
                node=node,
            )
        return tip

    # Decisions beside the log

    def ordering(self, chain: int, proposed: str = "", timeout: float | None = None) -> str:
        """How the chain that began at position ``chain`` is ordered. The first proposal decides.

        Stores ``proposed`` if there is no decision yet. Returns an empty string if there is neither. Retries after a
        lost connection, and raises `Unavailable` after ``timeout`` seconds.
        """
        deadline = self._deadline(timeout)
        while True:
            try:
                with self._guarded("learn how the chain is ordered", remaining(deadline)):
                    return orderings.decide(self.client, chain, proposed, remaining(deadline))
            except Unavailable:
                if time.monotonic() >= deadline:
                    raise

    def term(self, timeout: float | None = None) -> Term:
        """The region's primary, and the epoch of its term."""
        with self._guarded("learn who is the primary", timeout) as deadline:
            return terms.current(self.client, self._view, self.region, remaining(deadline))

    # Truncation and quota

    def report(self, position: int, term: Term, timeout: float | None = None) -> dict[str, int]:
        """Report that this region has all entries up to ``position`` on more than one server.

        ``term`` is that of the primary which was asked. Raises `Conflict` if the term is over: a deposed primary may
        have entries that its successor still needs from the log. Returns the reports of all regions, 0 for none.
        """
        with self._guarded("report progress", timeout) as deadline:
            if position:
                self._report(position, term, deadline)
            return self.reports(remaining(deadline))

    def _report(self, position: int, term: Term, deadline: float) -> None:
        """Store ``position`` as the region's report if it is higher. Raises `Conflict` if ``term`` is over.

        Another writer of the region may have reported more, and the log may be truncated.
        """
        path = f"{APPLIED}/{self.region}"
        create_if_missing(self.client, path, b"0", remaining(deadline))
        before, stat = self.client.get_async(path).get(timeout=remaining(deadline))
        transaction = self.client.transaction()
        transaction.check(terms.path(self.region), term.epoch)
        if position > reported(before):
            transaction.set_data(path, str(position).encode(), stat.version)
        results = transaction.commit_async().get(timeout=remaining(deadline))
        term_check = results[0]  # rolled back if another writer has reported first
        if isinstance(term_check, Exception) and not isinstance(term_check, zk.RolledBackError):
            raise Conflict(f"{term.node}: its term as primary is over, it has reported nothing", node=term.node)

    def reports(self, timeout: float | None = None) -> dict[str, int]:
        """The position that each region has last reported with `report`, by the region's name; 0 for none."""
        with self._guarded("read reports", timeout) as deadline:
            return truncation.reports(self.client, self._view.topology.names, deadline)

    def truncate(self, below: int, timeout: float | None = None) -> int:
        """Delete ended segments without any position above ``below``. Returns how many."""
        with self._guarded("truncate the log", timeout) as deadline:
            segments = self._load(deadline)
            return truncation.truncate(self.client, segments, below, deadline)

    def size(self, timeout: float = 1.0) -> int | None:
        """About how many bytes this region's ZooKeeper server holds; None if it does not answer."""
        server = self._view.topology.region(self.region).zookeeper
        return truncation.server_bytes(self._view.addresses[server], timeout)

    def allow(self, room: bool, why_not: str = "") -> None:
        """Let this object's `take` and `await_room` proceed, or make them wait because the log is full.

        ``why_not`` goes into their error, and names the region that is behind.
        """
        self._full = "" if room else why_not
        if room:
            self._room.set()
        else:
            self._room.clear()

    def await_room(self, what: str, timeout: float) -> None:
        """Wait for a quorum, and for room in the log. Raises `Unavailable`, which names ``what`` was to be done."""
        deadline = time.monotonic() + timeout
        self.await_quorum(what, timeout)
        if not self._room.wait(remaining(deadline)):
            raise Unavailable(
                f"{self.region}: {what}: the log is full, nothing was written: {self._full}",
                "Bring back a region that is behind (`pghc status`, `pghc up`), or send more slowly",
                node=f"{self.region}-zookeeper",
            )

    # Segments

    def rotate(self, segment: Segment | None = None, timeout: float | None = None, base: int = 0) -> Segment:
        """End ``segment`` (default: the current one) and begin the next. Returns the current segment.

        Idempotent, also with many callers at once: all of them begin the next segment with the same base. With
        ``base``, positions up to there are skipped.
        """
        with self._guarded("rotate the log", timeout) as deadline:
            segment = segment or self._load(deadline)[-1]
            with suppress(zk.NoNodeError, ValueError, LookupError, TypeError):  # or its content is not ours
                # After ZooKeeper lost its data, this number may have another base
                data, _ = self.client.get_async(segment.path).get(timeout=remaining(deadline))
                segment = Segment(segment.number, json.loads(data)["base"])
            ended = node_data(base=segment.base, ended=True)
            with suppress(zk.BadVersionError, zk.NoNodeError):  # ended before, or truncated
                self.client.set_async(segment.path, ended, 0).get(timeout=remaining(deadline))
            with suppress(zk.NoNodeError):
                last = self._end(segment, deadline)
                following = Segment(segment.number + 1, max(last, base))
                begin = self.client.transaction()
                begin.check(segment.path, 1)  # it has ended and still exists
                begin.create(following.path, node_data(base=following.base))
                begin.commit_async().get(timeout=remaining(deadline))
            return self._load(deadline)[-1]

    def next_segment(self, ended: Segment, timeout: float | None = None) -> None:
        """Use the segment after ``ended`` from now on, and begin it if it does not exist yet."""
        with self._guarded("find the log's next segment", timeout) as deadline:
            current = self._load(deadline)[-1]
            if current.number <= ended.number:
                self.rotate(ended, remaining(deadline))

    def _begin_first(self, deadline: float) -> None:
        """Create the log together with its first segment, unless another client just did."""
        begin = self.client.transaction()
        begin.create(LOG, node_data(first=1))
        begin.create(_segment_path(1), node_data(base=0))
        begin.commit_async().get(timeout=remaining(deadline))

    def _load(self, deadline: float) -> list[Segment]:
        """Refresh the list of segments from this region's server, and return it."""
        try:
            names, log = self.client.get_children_async(LOG, include_data=True).get(timeout=remaining(deadline))
        except zk.NoNodeError:
            raise self._missing_log_error() from None
        if not names:  # the log always has a segment
            raise self._missing_log_error()
        if log.czxid != self._born:  # another log: ZooKeeper had lost its data
            self._born = log.czxid
            self._seen = 0
            self._known = {}
        numbers = sorted(int(name[1:]) for name in names if SEGMENT_NAME.fullmatch(name))  # ignore others
        asked = {}
        for number in numbers:
            if number not in self._known:
                asked[number] = self.client.get_async(_segment_path(number))
        for number, answer in asked.items():  # after a timeout the next call asks for the rest
            with suppress(zk.NoNodeError):  # truncated just now
                data, _ = answer.get(timeout=remaining(deadline))
                self._known[number] = Segment(number, json.loads(data)["base"])
        segments = [self._known[number] for number in numbers if number in self._known]
        with self._loaded:
            if log.czxid == self._born and log.pzxid >= self._seen:  # else another thread has a newer answer
                self._seen = log.pzxid
                self._known = {segment.number: segment for segment in segments}
                self._segments = segments or self._segments
        return self._segments

    def _missing_log_error(self) -> ClusterError:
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
        return _last_position(segment, stat)

    def _last_in(self, segment: Segment, parent: IAsyncResult, deadline: float) -> int:
        """The last position in ``segment``, from the pending answer of its node, ``parent``. Raises `NoNodeError`.

        Nodes that were created by hand after the segment's end have no position: the next segment's base decides.
        """
        stat = parent.get(timeout=remaining(deadline))
        if stat is None:
            raise zk.NoNodeError
        has_ended = stat.version != 0
        if has_ended and stat.pzxid > stat.mzxid:  # its children have changed since it ended
            if segment.number + 1 not in self._known:
                self.next_segment(segment, remaining(deadline))
            following = self._known.get(segment.number + 1, segment)  # or both are truncated
            return min(_last_position(segment, stat), following.base)
        return _last_position(segment, stat)

    # The session

    @contextmanager
    def _guarded(self, what: str, timeout: float | None) -> Iterator[float]:
        """Run reads and idempotent changes before a deadline, with kazoo's errors translated."""
        deadline = self._deadline(timeout)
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

    def await_quorum(self, what: str, timeout: float) -> None:
        """Wait for a connection to a server with a quorum. Raises `Unavailable` after ``timeout``, or once closed."""
        if self._closed:
            raise self._unavailable(what)
        connected = self._connected.wait(timeout)
        if not connected or self._closed:  # `close` also ends the wait
            raise self._unavailable(what)

    def _unavailable(self, what: str) -> Unavailable:
        return Unavailable(
            f"{self.region}: {what}: no ZooKeeper server with a quorum answered in time",
            "A quorum is more than half of the servers: see `pghc status`",
            node=f"{self.region}-zookeeper",
        )

    def _on_state(self, state: str) -> None:
        """Record whether ZooKeeper is connected or the session is lost, and wake the waiting threads."""
        if state == KazooState.CONNECTED:
            self._connected.set()
        else:
            self._connected.clear()
            if state == KazooState.LOST:
                self._doubted = True
        self._wake()

    def _wake(self, _event: object = None) -> None:
        """Make the threads that wait for new entries check the log again."""
        self._changed.set()

    def _deadline(self, timeout: float | None) -> float:
        if timeout is None:
            timeout = self.timeout
        return time.monotonic() + timeout


def _segment_path(number: int) -> str:
    return Segment(number, base=0).path  # the path does not depend on the base


def _last_position(segment: Segment, stat: ZnodeStat) -> int:
    """The last position in ``segment``: its node counts creations plus deletions, and the remaining children."""
    created = (int(stat.cversion) + int(stat.numChildren)) // 2
    return segment.base + created
