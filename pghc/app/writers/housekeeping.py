"""A writer's background work on the log.

It reports the region's progress, truncates the log below the progress of all regions, keeps the log from filling
ZooKeeper's memory, and notices a log that does not belong to the database.

A region reports only entries that are also on a replica's disk. If a primary is lost with its disk, the replica that is
promoted reads the missing entries from the log.
"""

import threading
from collections.abc import Callable

from pghc.app.fold import Cursor
from pghc.app.postgres.reader import Reader
from pghc.app.postgres.replicas import Ends, Secured
from pghc.app.postgres.store import Store
from pghc.app.zookeeper.log import Log
from pghc.app.zookeeper.terms import Term
from pghc.app.zookeeper.truncation import LOG_BYTES
from pghc.errors import ClusterError, PghcError

EVERY_SECONDS = 1.0
STALLED_TURNS = 10  # without progress for so long, missing rows are inserted even if no append waits for them
IDLE_TURNS = 5  # skipped in a row while neither ZooKeeper nor the region changes
SMALL_LOG_ENTRIES = 200  # the size of a shorter log is not measured


class Housekeeping:
    """A thread that works on the log for a writer, and blocks new entries while the log is full.

    ``tell`` is called after each turn with the error, or None. ``stalled`` is called with the log's end if the region
    has not progressed for long. ``log`` must not be the session that reads: ZooKeeper answers a session in order, so
    reads would wait for each report's round trip to the leader.
    """

    def __init__(
        self,
        store: Store,
        log: Log,
        tell: Callable[[PghcError | None], None],
        stalled: Callable[[int], None] = lambda _tip: None,
    ) -> None:
        self._store = store
        self._log = log
        self._tell = tell
        self._stalled = stalled
        self._stop = threading.Event()
        self._standstill = 0  # turns without progress
        self._skips = 0
        self._state: object = None
        self._cursor = Cursor()
        self._replicas = store.view.topology.region(store.view.region).replicas
        self._term: Term | None = None
        self._primary: Reader | None = None
        self._thread = threading.Thread(target=self._run, name=f"housekeeping {store.node}", daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._stop.set()
        self._thread.join(timeout=2)
        if self._primary:
            self._primary.close()

    def _run(self) -> None:
        while not self._stop.wait(EVERY_SECONDS):
            try:
                self._turn()
            except PghcError as error:  # most often a server does not answer; try again in the next turn
                self._tell(error)
            except Exception as error:  # this thread must live: it limits the log
                self._tell(PghcError(f"{self._store.node}: housekeeping: {error!r}", node=self._store.node))
            else:
                self._tell(None)

    def _begin_term(self, term: Term) -> None:
        """From now on ask the primary of ``term``, in whose name progress is reported."""
        if self._primary:
            self._primary.close()
        self._term = term
        self._secured = Secured(self._replicas)
        self._primary = Reader(self._store.view, term.node, connections=1)

    def _turn(self) -> None:
        """Read the primary's progress and maintain the log. Skips most maintenance while nothing changes."""
        skips = self._skips
        self._skips = 0  # after an error, the next turn is not skipped
        term = self._log.term()
        if term != self._term:
            self._begin_term(term)
        assert self._primary
        first = self._log.begins_after
        now = self._primary.ends()
        before = self._cursor
        self._cursor = now.cursor
        state = self._state
        self._state = self._log.client.last_zxid, now
        if skips and state == self._state:
            self._skips = skips - 1
        else:
            self._tend(term, first, now, before)
            self._skips = IDLE_TURNS if state == self._state and not self._standstill else 0

    def _tend(self, term: Term, first: int, now: Ends, before: Cursor) -> None:
        """Report progress, truncate the log, and look for a stall. ``before``: the cursor of the last turn."""
        assert self._primary
        if self._log.ordering(self._cursor.chain) != "log":  # its rows do not come from the log
            self._limit_log_size("the log of a chain with another ordering is not truncated; begin a chain with causal")
            return
        tip = self._log.check(term.node, self._cursor.position, first)
        secured = self._secured.look(now)
        reports = self._log.reports()
        if secured > reports[self._log.region]:  # a report needs the quorum
            reports = self._log.report(secured, term)
        behind = min(reports, key=reports.__getitem__)
        self._log.truncate(reports[behind])
        if tip - reports[behind] > SMALL_LOG_ENTRIES:
            self._limit_log_size(f"it waits for {behind}, which has safely settled it up to position {reports[behind]}")
        else:
            self._log.allow(True)
        self._standstill = self._standstill + 1 if before == self._cursor and self._cursor.position < tip else 0
        if not self._standstill:
            return
        # Now: reading voids a position that was used by a foreign node, which is impossible once that node is deleted
        following = self._cursor.position + 1
        truncated = None
        try:
            there = self._log.read(following, following)
        except ClusterError as error:
            there = []
            truncated = error
        if there:
            if self._standstill >= STALLED_TURNS:
                self._stalled(tip)
        elif self._primary.ends().cursor != self._cursor:
            return  # the region has progressed, so the log may have been truncated
        elif truncated:
            raise truncated
        elif self._standstill >= STALLED_TURNS:
            raise ClusterError(
                f"{term.node}: log position {following} lacks its entry: something was deleted from ZooKeeper",
                "Begin a new chain, as `pghc run` does",
                node=term.node,
            )

    def _limit_log_size(self, why: str) -> None:
        """Block new entries while the log is full. ``why`` it does not shrink is for the error."""
        if (size := self._log.size()) is not None:
            self._log.allow(size < LOG_BYTES, f"{size / 1e6:.0f} MB: {why}")
