"""Verifies one chain: recomputes each hash, and finds gaps, forks and duplicates. Pure."""

import re
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import islice

from msgspec import ValidationError, convert

from pghc.app.histories.verdict import MOST_NAMED, Anomaly, Findings, HistoryVerdict, count, few, named, short, within
from pghc.core.chain import NODE_ID, ROOT, Row, link
from pghc.errors import BadInput

#: How far back to search for the entry from which a broken link was computed.
RECENT = 32
#: After a fork, the links of this many nodes are checked. Each node costs a hash for every rival of the fork.
MOST_NODES = 100


def verify_chain(
    rows: Iterable[Row], after: Row | None = None, *, whole: bool = False, keep: int = 10
) -> HistoryVerdict:
    """The verdict on the entries ``rows`` of one chain, ascending by zk_id. Tuples and lists work, too.

    ``after``: the entry before the first one. Without it, a chain that begins at 1 begins with the empty hash. If it
    begins later, its first entry is trusted: the verdict says that this link was not checked. ``whole``: the rows are
    the whole chain, so a chain that begins later has a gap. ``keep``: how many anomalies of each kind to explain.
    Without a link to check, the verdict is unknown. Raises `BadInput` if the rows do not ascend, if one is not
    ``(int, str, str)``, or if no chain can have ``after`` before them.
    """
    if after is not None:
        [after] = _as_rows([after])
        if (after.zk_id, after.hash) != (0, ROOT) and (whole or after.zk_id < 1):
            what = f"{after!r} cannot come before the first entry of a chain"
            raise BadInput(what, "Leave out `after` if the rows begin a chain, and `whole` if they do not.")
    findings = Findings(keep)
    walk = Walk(findings, "", after)
    rest = _as_rows(rows)
    first = next(rest, None)
    if first is None:
        return HistoryVerdict(None, "there is no entry to verify", checked={"entries": 0, "links": 0})
    if anchored := after is None and not whole and first[0] > 1:
        walk.anchor(first)
    walk.feed((first,))
    while stretch := tuple(islice(rest, 10_000)):
        walk.feed(stretch)
    checked = {"entries": walk.entries, "links": walk.links}
    unchecked = (f"entry {first[0]} is trusted, its own link was not checked",) if anchored else ()
    if findings.counts:
        return findings.verdict(checked, unchecked)
    if not walk.links:
        return HistoryVerdict(None, "there is no link to verify", checked=checked, unchecked=unchecked)
    span = f"entry {first[0]}" if walk.entries == 1 else f"entries {first[0]} to {walk.at}"
    return HistoryVerdict(True, f"{span} without gap or fork, {count(walk.links, 'link')} recomputed", checked=checked,
                   unchecked=unchecked)  # fmt: skip


def _as_rows(given: Iterable[object]) -> Iterator[Row]:
    """A user's rows with their types checked. msgspec would pass a `Row` unchecked, so it converts to plain tuples."""
    rest = iter(given)
    while stretch := tuple(islice(rest, 100)):
        try:
            yield from map(Row._make, convert(stretch, list[tuple[int, str, str]]))
        except ValidationError as error:
            row = stretch[int(re.findall(r"\$\[(\d+)\]", str(error))[-1])]
            remedy = "Give each entry as (zk_id, node_id, hash): an integer and two strings."
            raise BadInput(f"{row!r:.200} is not an entry of a chain", remedy) from error


class Walk:
    """Follows one chain upwards.

    A ``lagging`` chain may still receive entries. Its gaps are kept in `unjudged` instead of being reported, and the
    entry after a gap is trusted.
    """

    def __init__(self, findings: Findings, where: str, after: Row | None = None, *, lagging: bool = False) -> None:
        self.findings, self.where, self.lagging = findings, where, lagging
        self.unjudged: list[tuple[int, int, Callable[[], Anomaly]]] = []
        self.entries = self.links = 0
        self.at, self.gaps = (after[0] if after else 0), list[tuple[int, int]]()
        self._here, self._before = _Place([after] if after else []), _Place([])
        self._anchored = False
        self._recent: deque[Row] = deque(self._here.rows, maxlen=RECENT)
        self._node_ids: set[str] = set()

    def anchor(self, first: Row) -> None:
        """Trust the link of ``first``, which comes next."""
        self.at, self._anchored = first[0] - 1, True

    def feed(self, rows: Sequence[Row]) -> bool:
        """Take the next entries, ascending. Returns whether they are right. Raises `BadInput`."""
        passed = self._skip_if_valid(rows)
        if not passed:
            self._inspect(rows)
        return passed

    def _skip_if_valid(self, rows: Sequence[Row]) -> bool:
        """Whether these entries are right. If so, go past them. C functions do the work for each entry."""
        if not rows:
            return True
        zk_ids, node_ids, digests = zip(*rows, strict=True)
        if any(map(int.__ne__, zk_ids, range(self.at + 1, self.at + 1 + len(rows)), strict=True)):
            return False
        if not all(map(NODE_ID.fullmatch, {*node_ids})):
            return False
        before = (self._here.rows[0][2] if self._here.rows else ROOT, *digests[:-1])
        if any(map(str.__ne__, map(link, zk_ids, node_ids, before, strict=True), digests, strict=True)):
            return False
        self.skip(rows)
        return True

    def skip(self, rows: Sequence[Row]) -> None:
        """Go past entries that are known to be right."""
        self.entries += len(rows)
        self.links += len(rows)
        self._before = _Place([rows[-2]]) if len(rows) > 1 else self._here
        self.at, self._here = rows[-1][0], _Place([rows[-1]])
        self._recent.extend(rows[-RECENT:])

    def _inspect(self, rows: Iterable[Row]) -> None:
        """Check entries one by one, to name each anomaly."""
        findings, node_ids, recent = self.findings, self._node_ids, self._recent
        at, here, before = self.at, self._here, self._before
        for row in rows:
            zk_id, node_id, digest = row
            self.entries += 1
            if zk_id > at:
                if zk_id != at + 1:
                    self.gaps.append((at + 1, zk_id - 1))
                    explain = partial(self._explain_gap, at + 1, zk_id - 1, here.rows[-1:], row)
                    if self.lagging:
                        self.unjudged.append((*self.gaps[-1], explain))
                        here, self._anchored = _Place([]), True
                    else:
                        findings.add("gap", at + 1, explain)
                before, here, at = here, _Place([row]), zk_id
            elif zk_id < 1:
                findings.add("malformed", zk_id, partial(malformed, row, self.where))
                continue
            elif zk_id < at:
                raise BadInput(f"entry {zk_id}{within(self.where)} comes after entry {at}", "Order the rows by zk_id.")
            elif row in here.known:
                findings.add("duplicate", zk_id, partial(self._explain_duplicate, row))
                continue
            else:
                findings.add("fork", zk_id, partial(fork, here.rows, self.where))
                here.add(row)
            if node_id not in node_ids:
                if NODE_ID.fullmatch(node_id):
                    node_ids.add(node_id)
                else:
                    findings.add("malformed", zk_id, partial(malformed, row, self.where))
            if before.rows:
                self.links += 1
                if not before.leads_to(row):
                    findings.add("link", zk_id, partial(self._explain_broken_link, row, before.rows[0], tuple(recent)))
            elif not self._anchored:
                self.links += 1
                if link(zk_id, node_id, ROOT) != digest:
                    findings.add("link", zk_id, partial(self._explain_broken_link, row, None, ()))
            recent.append(row)
        self.at, self._here, self._before = at, here, before

    def _explain_gap(self, first: int, last: int, below: list[Row], above: Row) -> Anomaly:
        missing = f"entry {first} is" if first == last else f"entries {first} to {last} are"
        next_one = f"{'after ' + named(below[0]) if below else 'at the beginning'} comes {named(above)}"
        return Anomaly("gap", first, self.where, f"entry {first}", named(above),
                       f"{missing} missing{within(self.where)}: {next_one}", (*below, above))  # fmt: skip

    def _explain_duplicate(self, row: Row) -> Anomaly:
        return Anomaly("duplicate", row[0], self.where, "one entry", "the same entry twice",
                       f"{named(row)} is there twice{within(self.where)}", (row, row))  # fmt: skip

    def _explain_broken_link(self, row: Row, before: Row | None, recent: tuple[Row, ...]) -> Anomaly:
        zk_id, node_id, digest = row
        expected = link(zk_id, node_id, before[2] if before else ROOT)
        why = f"entry {zk_id} of {node_id}{within(self.where)} holds hash {digest[:64]!r}, "
        why += f"but after {named(before)} it must be {expected}" if before else f"but the first must hold {expected}"
        followed = next((one for one in reversed(recent) if link(zk_id, node_id, one[2]) == digest), None)
        if followed:
            why += f"; it was computed from {named(followed)}"
        elif before and link(zk_id, node_id, ROOT) == digest:
            why += "; it was computed as if the chain were empty"
        rows = tuple(one for one in (followed, before, row) if one)
        return Anomaly("link", zk_id, self.where, expected, digest, why, rows)


class _Place:
    """The different entries of one chain that have the same zk_id. There are several only after a fork."""

    def __init__(self, rows: list[Row]) -> None:
        self.rows, self.known = rows, set(rows)
        self._links: dict[tuple[int, str], set[str]] = {}

    def add(self, row: Row) -> None:
        self.rows.append(row)
        self.known.add(row)

    def leads_to(self, row: Row) -> bool:
        """Whether the row's hash follows from the hash of any entry here."""
        zk_id, node_id, digest = row
        if len(self.rows) == 1:
            return link(zk_id, node_id, self.rows[0][2]) == digest
        if (zk_id, node_id) not in self._links:
            if len(self._links) == MOST_NODES:
                return True  # the fork makes the chain invalid anyway
            self._links[zk_id, node_id] = {link(zk_id, node_id, one[2]) for one in self.rows}
        return digest in self._links[zk_id, node_id]


def fork(rows: Sequence[Row], where: str, say: Callable[[Row], str] = named) -> Anomaly:
    """The anomaly of several entries in one place. ``say`` describes one of them."""
    claims = "; ".join(few(map(say, rows), len(rows)))
    found = ", ".join(few(f"{row[1]} {short(row[2])}" for row in rows))
    number = "two entries claim" if len(rows) == 2 else f"{len(rows):,} entries claim"
    return Anomaly("fork", rows[0][0], where, "one entry", found,
                   f"{number} place {rows[0][0]}{within(where)}: {claims}", tuple(rows[:MOST_NAMED]))  # fmt: skip


def malformed(row: Row, where: str) -> Anomaly:
    """The anomaly of an entry with an invalid zk_id or node_id."""
    expected = "a zk_id of at least 1" if row[0] < 1 else f"a node_id that matches {NODE_ID.pattern}"
    found = str(row[0]) if row[0] < 1 else repr(row[1][:64])
    return Anomaly("malformed", row[0], where, expected, found,
                   f"entry {row[0]}{within(where)} has {found} instead of {expected}", (row,))  # fmt: skip
