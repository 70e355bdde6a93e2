"""Verdicts on running servers: each region's chain verified in its database, then the regions compared.

The databases recompute the links. Rows are read only to explain an anomaly. If the links of two chains hold and one
entry is equal, all entries before it are equal, too. So regions are compared by binary search.
"""

import time
from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from itertools import pairwise
from operator import itemgetter
from typing import Literal

from pghc.app.histories.hashchain import verify_chain
from pghc.app.histories.verdict import Anomaly, HistoryVerdict, counted
from pghc.app.postgres.reader import ENTRIES, Primary, Reader
from pghc.core.chain import Row
from pghc.errors import ClusterError, Unavailable
from pghc.topology import View

#: Seconds that a gap may last: longer than the slowest link, or the recovery of a writer.
SETTLE_SECONDS = 3.0
_CHAIN = "the lab's chain"
#: A user who has just written through `pghc.core` expects entries here.
_EMPTY = (
    f"{_CHAIN} is empty, so there is nothing to verify. "
    "Each lab.database has a chain of its own, which pghc.core.verify reads"
)


def audit(reader: Reader, last: int | None = None, *, patience: float = SETTLE_SECONDS) -> HistoryVerdict:
    """The verdict on the last ``last`` entries (None: all) that this server has. Raises `Unavailable`.

    Entries from different regions may arrive out of order, so a gap may last ``patience`` seconds. If it lasts longer,
    the verdict is unknown, unless the entry was here before. `audit_regions` can tell whether the entry exists.
    """
    with _judge_snapshot(reader, last, patience) as (now, verdict, missing):
        if missing > now.cursor().zk_id:
            why = f"entry {missing} is not here, and later ones are; only all regions together tell whether it exists"
            verdict = replace(verdict, valid=None, reason=why)
        return _naming_the_chain(verdict)


def audit_regions(
    views: Mapping[str, View], last: int | None = None
) -> tuple[HistoryVerdict, dict[str, HistoryVerdict]]:
    """The verdict on the whole cluster, and on each region's primary alone.

    Invalid if any region is, or if two regions have different entries in one place. Unknown if any region is. A region
    may lag behind others, but if it has later entries and lacks one before them, it is unknown.
    """
    whole, each = _judge_regions(views, last)
    return _naming_the_chain(whole), each


def _naming_the_chain(verdict: HistoryVerdict) -> HistoryVerdict:
    """The verdict, with a reason that a user of `pghc.core` cannot mistake for one about their own data."""
    if _CHAIN in verdict.reason:
        return verdict
    return replace(verdict, reason=f"{verdict.reason} (in {_CHAIN})")


def _judge_regions(views: Mapping[str, View], last: int | None) -> tuple[HistoryVerdict, dict[str, HistoryVerdict]]:
    with ExitStack() as stack:
        primaries = [stack.enter_context(Primary(view, timeout=60)) for view in views.values()]
        judged = [stack.enter_context(_judge_snapshot(primary, last, SETTLE_SECONDS)) for primary in primaries]
        each = dict(zip(views, (verdict for _, verdict, _ in judged), strict=True))
        reached = []  # by each region, without a gap
        for name, (now, verdict, first) in zip(views, judged, strict=True):
            if first > now.cursor().zk_id and _is_somewhere(first, [now for now, _, _ in judged], primaries):
                why = f"entry {first} has not arrived yet, and later ones have"
                each[name] = HistoryVerdict(None, why, checked=verdict.checked)
                reached.append((first - 1, now))
            else:
                end = now.last()
                reached.append((end.zk_id if end else 0, now))
        if (invalid := _first_verdict_with(False, each)) is not None:
            return invalid, each
        anomaly = _first_difference(reached)
        if anomaly and len({now.cursor().chain for now, _, _ in judged}) > 1:
            return HistoryVerdict(None, "a new chain has begun in some regions, and not yet in all"), each
    if anomaly:
        return HistoryVerdict(False, anomaly.explanation, (anomaly,), {"fork": 1}), each
    if (unknown := _first_verdict_with(None, each)) is not None:
        return unknown, each
    count = max(verdict.checked["entries"] for verdict in each.values())
    ends = dict(zip(views, (end for end, _ in reached), strict=True))
    behind = "".join(f"; {name} is behind, at entry {end}" for name, end in ends.items() if end < max(ends.values()))
    return HistoryVerdict(True, f"{_intact(count)}, {len(each)} regions agree{behind}"), each


@contextmanager
def _judge_snapshot(reader: Reader, last: int | None, patience: float) -> Iterator[tuple[Reader, HistoryVerdict, int]]:
    """The server in one snapshot, the verdict on it, and the first missing entry (0 if anything else offends).

    Explanations and comparisons must read from the same snapshot.
    """
    deadline = time.monotonic() + patience
    while True:
        with reader.snapshot() as now:
            anchor, count, anomalies = now.anomalies(last)
            only_gaps = not any(expected for _, _, _, expected, _ in anomalies)
            if not anomalies or not only_gaps or time.monotonic() > deadline:
                missing = (anomalies[0][4] or max(anchor - 1, 0)) + 1 if anomalies and only_gaps else 0
                deleted = _judge_deleted_tail(now)
                yield now, _verdict(now, anchor, count, bool(anomalies)) if deleted is None else deleted, missing
                return
        time.sleep(0.1)  # stalled replication sends no notification


def _judge_deleted_tail(now: Reader) -> HistoryVerdict | None:
    """The verdict on a server whose newest entries were deleted. All links hold, but its cursor is beyond them."""
    newest, reached = now.last(), now.cursor().zk_id
    first = (newest.zk_id if newest else 0) + 1
    if first > reached:
        return None
    why = f"entry {first} is missing, and {now.node} had all up to {reached}"
    gap = Anomaly("gap", first, "", f"entry {first}", "none", why, (newest,) if newest else ())
    return HistoryVerdict(False, why, (gap,), {"gap": 1})


def _verdict(now: Reader, anchor: int, count: int, offends: bool) -> HistoryVerdict:
    """The verdict on one server's chain. If the database found an anomaly, verifies the rows after ``anchor``."""
    if not count:
        return HistoryVerdict(None, _EMPTY, checked={"entries": 0, "links": 0})
    if not offends:
        return HistoryVerdict(True, _intact(count), checked={"entries": count, "links": count})
    after = _entry(now, anchor, "<=")  # if it is missing, the entry after it is the anomaly
    verdict = verify_chain(now.chain(after=anchor), after=after, whole=after is None)
    if verdict.valid:
        raise ClusterError(f"{now.node}: the database finds anomalies that its rows do not show")
    return verdict


def _intact(count: int) -> str:
    return f"{counted(count)} of {_CHAIN}, every link holds"


def _first_verdict_with(valid: bool | None, each: Mapping[str, HistoryVerdict]) -> HistoryVerdict | None:
    for name, verdict in each.items():
        if verdict.valid is valid:
            return HistoryVerdict(valid, f"{name}: {verdict.reason}", verdict.anomalies, verdict.counts)
    return None


def _is_somewhere(zk_id: int, then: Sequence[Reader], now: Sequence[Reader]) -> bool:
    """Whether another region has this entry, in its snapshot or by now.

    True also if a region does not answer in time. Our snapshots may block a client that begins a new chain, which in
    turn blocks us.
    """
    try:
        return any(_entry(reader, zk_id) for reader in then) or any(_entry(reader, zk_id, timeout=1) for reader in now)
    except Unavailable:
        return True


def _first_difference(chains: Sequence[tuple[int, Reader]]) -> Anomaly | None:
    """The first place in which two of these chains differ. Each is given by its verified length and its server.

    Chains are sorted by length and compared with their neighbours: a chain whose last entry is also in the next longer
    one is equal to its beginning.
    """
    places = []
    for (reached, one), (_, other) in pairwise(sorted(chains, key=itemgetter(0))):

        def differ(place: int, one: Reader = one, other: Reader = other) -> bool:
            rows = {_entry(one, place), _entry(other, place)}
            return len(rows - {None}) > 1  # one may lack it, before its verified part

        if differ(reached):
            places.append(bisect_left(range(reached), True, lo=1, key=differ))
    if not places:
        return None
    place = min(places)
    found = {reader.node: _entry(reader, place) for _, reader in chains}
    rows = tuple(dict.fromkeys(row for row in found.values() if row))
    claims = " and ".join(f"{row.node_id} {row.hash[:8]}" for row in rows)
    where = "; ".join(f"{node} holds {row.hash[:8] if row else 'none'}" for node, row in found.items())
    return Anomaly("fork", place, "", "one entry", claims, f"{len(rows)} entries claim place {place}: {where}", rows)


def _entry(
    reader: Reader, zk_id: int, comparison: Literal["=", "<="] = "=", timeout: float | None = None
) -> Row | None:
    """The entry with this number, or with "<=" the last one up to it."""
    query = f"{ENTRIES} where zk_id {comparison} %s order by zk_id desc limit 1"
    rows = reader.rows(query, zk_id, what=f"read entry {zk_id}", timeout=timeout)
    return Row(*rows[0]) if rows else None
