"""The chain before and after a run: begins it, waits until all regions agree, and records it for the checker."""

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

from psycopg import ProgrammingError

from pghc.app.fold import Cursor
from pghc.app.histories.history import Read, Recorder
from pghc.app.lease import Lease
from pghc.app.postgres.reader import Primary
from pghc.app.postgres.store import Store
from pghc.app.writers.batching import AHEAD_ENTRIES
from pghc.app.writers.causal import Causal
from pghc.app.zookeeper.log import Log
from pghc.app.zookeeper.mutex import Mutex
from pghc.cluster import connections
from pghc.cluster.app_database import drift, usage
from pghc.cluster.app_database.mesh import disagree, reset, subscriber
from pghc.cluster.failover import drift_repair
from pghc.core.chain import Row
from pghc.core.support.statements import FLUSHED_END
from pghc.errors import ClusterError, Indefinite, PghcError, Unavailable
from pghc.host.concurrency import in_parallel
from pghc.topology import View

#: Seconds for which regions must remain equal.
EQUAL_SECONDS = 0.3
#: Seconds to wait for a primary's answer: at least, and at most.
LEAST_ANSWER_SECONDS, ANSWER_SECONDS = 2.0, 5.0


def begin_chain(views: Sequence[View], ordering: str | None = None) -> int:
    """Begin an empty chain in all regions, for writers with this ``ordering`` (None: its first writer decides).

    An entry of the log marks its beginning, so each append belongs either to the old chain or to the new one. Later
    appends to the old chain are refused, or indefinite. Errors after this log entry are `Indefinite`. Changes
    that a user has made by hand to the lab's tables and their replication are undone. Returns the entry's position.
    """
    central = next((view for view in views if view.region == view.topology.central), views[0])  # nearest to a quorum
    _look_at_all(views, 20)  # wait for lost primaries before taking the lock, because their replacement needs it
    with (
        Mutex(central, "begin") as mutex,
        mutex.hold(30),
        Log(central) as sequencer,
        ThreadPoolExecutor(1) as pool,  # an interrupt waits until all regions have begun
    ):
        now, positions = zip(*_look_at_all(views, 5), strict=True)  # a primary may have been replaced
        changed = drift.find(now)
        drift_repair.check(now, changed)
        return pool.submit(_begin, now, ordering, max(positions), sequencer, changed).result()


def _begin(
    views: Sequence[View],
    ordering: str | None,
    after: int,
    sequencer: Log,
    changed: Sequence[drift.Changes] = (),
) -> int:
    """Begin a chain in the log, then in every region. Raises `Indefinite` if the work may be half done."""
    try:
        position = sequencer.begin_chain(after)
    except Indefinite as error:
        raise Indefinite(error.what, "Run `pghc up`, which finishes it if it has begun, or begin another") from error
    try:
        if ordering:
            sequencer.ordering(position, ordering)
        if any(changed):
            drift_repair.remake(views, changed, position)
        reset(views, position)
        if ordering and ordering != "naive":  # which asks only its own database
            with Store(views[0]) as store:
                store.mark(position, ordering)
    except PghcError as error:  # even if this step certainly failed, the chain has begun in the log
        raise Indefinite(
            f"the chain has begun in the log, but not in every region: {error.what}",
            error.remedy
            if isinstance(error, connections.Blocked)
            else "Run `pghc up` to begin it there, then try again",
            node=error.node,
        ) from error
    return position


def _look_at_all(views: Sequence[View], timeout: float) -> list[tuple[View, int]]:
    """For each region, a view with its current primary, and the log position that this primary has settled."""
    return in_parallel(lambda view: _look(view, timeout), views)


def _look(view: View, timeout: float = 20) -> tuple[View, int]:
    """The view with the current primary, and the log position that this primary has settled.

    Raises `ClusterError` if an open transaction would keep the primary from beginning a chain.
    """
    with Primary(view, timeout=timeout, connections=1, admin=True) as primary:
        position = 0
        with primary.connection("read the cursor") as connection, suppress(ProgrammingError):  # changed by hand
            usage.wait_for_transactions(primary.node, connection)
            [position] = connection.execute("select position::bigint from pghc.cursor").fetchone() or [0]
        return replace(view, primaries={**view.primaries, view.region: primary.node}), position


#: The state of a primary. Programs may pass a plain tuple, whose fields `_ChainState` names.
State = tuple[int, int, str, Row | None, int]


class _ChainState(NamedTuple):
    """How far one primary has applied the log, and how its chain ends."""

    position: int  # in the log
    watermark: int
    hash: str  # of the entry at the watermark
    last: Row | None
    early: int  # how many entries have arrived above the watermark

    @property
    def chain(self) -> tuple[int, str, Row | None, int]:
        """The fields that are equal in regions with the same chain. Log positions may differ, as some are void."""
        return self.watermark, self.hash, self.last, self.early


class _HighestProgress(NamedTuple):
    """The highest progress that a region has reported."""

    position: int = 0
    watermark: int = 0


@dataclass(frozen=True)
class Settled:
    """The state of the regions when further waiting would not help.

    ``since``: when all had the same chain (monotonic clock, seconds), or None. ``behind``: each region that has not
    received everything, and what its servers say about it; missing entries there are not lost. ``states``: the last
    answer of each primary, or None.
    """

    since: float | None
    behind: Mapping[str, str]
    states: tuple[State | None, ...]

    def __bool__(self) -> bool:
        return self.since is not None


def settle(views: Sequence[View], limit: float = 15.0, still: float = 1.0) -> float | None:
    """Wait until all regions are equal, or cannot become equal. Returns when they became equal, or None."""
    return catch_up(views, limit, still).since


def catch_up(views: Sequence[View], limit: float = 30.0, still: float = 1.0, *, by_log: bool = False) -> Settled:
    """Wait until all regions are equal, or cannot become equal. The result says which, and names regions that lag.

    They cannot if the chain is forked, or if all regions have received everything and nothing has changed for ``still``
    seconds. The wait ends after ``limit`` seconds without progress. ``by_log``: regions apply the log, so their cursors
    show their lag. Otherwise only the state of replication does.
    """
    timeout = min(max(limit, LEAST_ANSWER_SECONDS), ANSWER_SECONDS)
    regions = [_WatchedPrimary(view, timeout) for view in views]
    try:
        since = time.monotonic()
        deadline = since + limit
        before = None
        reached = (_HighestProgress(),) * len(regions)
        while True:
            now = tuple(region.look() for region in regions)
            if now != before:
                before = now
                since = time.monotonic()
                was = reached
                reached = tuple(map(_farther, reached, now, strict=True))
                if was != reached and max(was) == max(reached):
                    deadline = since + limit  # no new appends, and a region is catching up: give it time
                for region in regions:
                    region.mark_end()
            quiet = time.monotonic() - since
            over = time.monotonic() > deadline
            if _have_same_chain(now):
                if quiet > EQUAL_SECONDS or over:
                    return Settled(since, {}, now)
            elif quiet > still or over:
                if all(now) and disagree(region.reader for region in regions):  # replication stops at a fork
                    return Settled(None, {}, now)
                behind = _find_lagging_regions(regions, by_log=by_log)
                if over or not behind:
                    return Settled(None, behind, now)
            time.sleep(0.02 if quiet < still else 0.1)  # no notification says that changes have ended
    finally:
        for region in regions:
            region.reader.close()


def _have_same_chain(states: Sequence[State | None]) -> bool:
    """Whether every region has answered, and all have the same chain."""
    chains = set()
    for state in states:
        if state is None:
            return False
        chains.add(_ChainState(*state).chain)
    return len(chains) == 1


def _farther(reached: _HighestProgress, state: State | None) -> _HighestProgress:
    """The greater of the progress so far and the progress in ``state``."""
    if state is None:
        return reached
    now = _ChainState(*state)
    return max(reached, _HighestProgress(now.position, now.watermark))


def have_moved(views: Sequence[View], since: Settled) -> bool:
    """Whether a region's chain has changed since it settled. Regions that do not answer are ignored."""
    return any(state and not _is_unchanged(view, state) for view, state in zip(views, since.states, strict=True))


def _is_unchanged(view: View, state: State) -> bool:
    region = _WatchedPrimary(view)
    try:
        return region.look() == state
    finally:
        region.reader.close()


class _WatchedPrimary:
    """The state of one region's primary, or None while it does not answer."""

    def __init__(self, view: View, timeout: float = ANSWER_SECONDS) -> None:
        self.name = view.region
        self.reader = Primary(view, timeout=timeout)
        self.state: State | None = None
        self.end: int | None = None

    def look(self) -> State | None:
        """Read, store and return the primary's state, which is None if the read fails."""
        try:
            cursor = self.reader.cursor()
            above = """select greatest(count(*), (select count(*) from pghc.early))::int
                       from public.chain where zk_id > %s"""
            [[early]] = self.reader.rows(above, cursor.zk_id, what="count entries")
            last = self.reader.last()
            self.state = _ChainState(cursor.position, cursor.zk_id, cursor.hash, last, early)
        except PghcError:
            self.state = None
        return self.state

    def mark_end(self) -> None:
        """Keep the end of this server's write-ahead log. A subscriber that confirms it has received everything."""
        self.end = None
        if self.state is None:  # another query would only time out, too
            return
        with suppress(PghcError):
            self.end = self.reader.rows(f"select {FLUSHED_END}", what="read the log's end")[0][0]

    def unconfirmed(self) -> list[str]:
        """The regions that have not confirmed this one's rows up to the marked end."""
        query = "select slot_name from pg_replication_slots where slot_type = 'logical' \
                 and database = current_database() \
                 and (confirmed_flush_lsn is null or confirmed_flush_lsn - '0/0' < %s)"
        if self.end is None:
            self.mark_end()
        return [subscriber(row[0]) for row in self.reader.rows(query, self.end, what="watch replication")]


def _find_lagging_regions(regions: Sequence[_WatchedPrimary], *, by_log: bool) -> dict[str, str]:
    """Each region that may still lack entries, with the reasons."""
    behind: dict[str, list[str]] = {}
    for region in regions:
        try:
            if region.state is None:
                raise Unavailable(f"{region.reader.node} does not answer")
            for name in region.unconfirmed():
                behind.setdefault(name, []).append(f"has not confirmed the rows of {region.name}")
        except PghcError as error:
            for other in regions:
                behind.setdefault(other.name, []).append(error.what)
    if by_log:
        positions = [(region.name, _ChainState(*region.state).position) for region in regions if region.state]
        farthest = max((position for _, position in positions), default=0)
        for name, position in positions:
            if position < farthest:
                behind.setdefault(name, []).append(f"is at log position {position} of {farthest}")
    return {name: "; ".join(reasons) for name, reasons in behind.items()}


# Recording what the regions contain

#: How often the end of a run is recorded at most, while the chain still changes.
ENDS = 4
#: Seconds without progress after which `complete_log` gives up.
STALL = 20.0


def lacks_entries_of(log: Log, cursor: Cursor) -> bool:
    """Whether the log has entries whose rows a writer will still insert in the region of this cursor."""
    return cursor.position < log.tip() and log.ordering(cursor.chain) == Causal.ordering


def complete_log(view: View) -> None:
    """Insert the rows of entries that earlier writers left in the log. Else they would appear during the next run.

    Raises `Unavailable`, and `ClusterError` if the region makes no progress for `STALL` seconds.
    """
    with Log(view) as log, Store(view) as store:
        cursor, tip = store.cursor(), log.tip()
        if not lacks_entries_of(log, cursor):
            return
        with Causal(view) as writer:
            settled, deadline = cursor.position, time.monotonic() + STALL
            while settled < tip:
                with suppress(PghcError):  # a server is away for a moment, or another writer was faster
                    writer.complete(settled + 1, log.read(settled + 1, min(tip, settled + AHEAD_ENTRIES)))
                if (now := store.wait_for(settled + 1, 0.2).position) > settled:
                    settled, deadline = now, time.monotonic() + STALL
                elif time.monotonic() > deadline:
                    raise ClusterError(
                        f"{store.node} is stuck before log position {settled + 1}; nothing new was appended",
                        "`pghc up` repairs servers and a chain that is half begun. `pghc run` begins a new chain.",
                        node=store.node,
                    )


def record_inheritance(recorder: Recorder, views: Sequence[View]) -> None:
    """Record the entries that exist before the first append, because no append of this history made them."""
    for view in views:
        with Store(view) as store:
            recorder.invoke(f"before/{view.region}", view.region, "read", None, store.node)
            mark, rows = store.recent(1, prefix=False)
            seen = Read(0, max(mark, rows[-1].zk_id if rows else 0), tuple(rows))
            recorder.ok(f"before/{view.region}", view.region, "read", None, store.node, seen)


def record_end(
    views: Sequence[View], path: Path, lease: Lease, settle: Callable[[Sequence[View]], Settled], patience: float
) -> tuple[Settled, dict[str, str]]:
    """Wait until the regions have settled, and record each region's whole chain. Repeat this if a chain has changed.

    An append whose client gave up may still arrive, or one of another program. If the chains keep changing, every
    region is marked as still receiving entries. Returns the state of the regions, and which are behind and why.
    ``patience``: seconds to wait for the quorum that confirms the lease.
    """

    def record(settled: Settled, behind: dict[str, str]) -> None:
        """Record the chains, and again if another program has begun to use them meanwhile."""
        silent = {view.region for view, state in zip(views, settled.states, strict=True) if state is None}
        alone = None
        while alone != lease.alone:
            alone = lease.alone
            record_finals(path, views, behind, silent, alone=alone)
            lease.try_check(patience)

    for _ in range(ENDS):
        settled = settle(views)
        lease.try_check(patience)
        behind = dict(settled.behind)
        record(settled, behind)
        if not have_moved(views, settled):
            return settled, behind
        if not lease.alone:  # another program continues to write
            break
    behind = {view.region: "its chain changed while the regions were read" for view in views}
    record(settled, behind)
    return replace(settled, since=None), behind


def record_finals(
    path: Path, views: Sequence[View], behind: dict[str, str], silent: Collection[str] = (), *, alone: bool
) -> None:
    """Record each region's whole chain. A region that is ``silent`` or cannot be read is added to ``behind``."""
    with Recorder(path) as recorder:
        for view in views:
            held = {"caught_up": view.region not in behind, "alone": alone}
            is_silent = view.region in silent  # another query would only time out, too
            trouble = f"{view.primary()} does not answer" if is_silent else _record_final(recorder, view, held)
            if trouble:
                behind[view.region] = f"could not be read at the end: {trouble}"
                recorder.unreadable(view.region, view.primary(), trouble, alone=alone)


def _record_final(recorder: Recorder, view: View, held: Mapping[str, bool]) -> str:
    """Record one region's chain. Returns why that has failed, or an empty string."""
    try:
        with Store(view, timeout=60 if held["caught_up"] else 5) as store, store.snapshot() as now:
            recorder.final(view.region, store.node, now.chain(), now.requests(), **held)
    except Unavailable as error:
        return error.what
    return ""


def require_chain(views: Sequence[View], settled: Settled, chain: int) -> None:
    """Raise `ClusterError` if a region has begun a chain after log position ``chain``. It needs no ZooKeeper.

    Regions that did not answer when they ``settled``, or do not answer now, are ignored.
    """
    for view, state in zip(views, settled.states, strict=True):
        if state is None:
            continue
        with suppress(Unavailable), Primary(view) as primary:
            if primary.cursor().chain > chain:
                raise ClusterError(
                    f"{view.region}: another program has begun a new chain",
                    "The run's appends cannot be judged. Run it again.",
                )
