"""Finds the anomalies that only the whole history shows, and gives the verdict. Pure."""

from array import array
from bisect import bisect_left, bisect_right
from functools import partial
from itertools import groupby

from pghc.app.histories.explanations import Explanations
from pghc.app.histories.hashchain import Walk
from pghc.app.histories.observations import NEVER, Observations, RegionChain, Requests
from pghc.app.histories.verdict import Findings, HistoryVerdict, count, few
from pghc.core.chain import ROOT, Row
from pghc.errors import BadInput


class Judgement:
    """Finds the anomalies that only the whole history shows, and gives the verdict."""

    def __init__(self, heard: Observations, findings: Findings, explain: Explanations) -> None:
        self._heard, self._findings, self._explain = heard, findings, explain
        self._appends, self._known, self._chains = heard.appends, heard.known, list(heard.chains.values())
        self._inherited = heard.inherited()

    def verdict(self) -> HistoryVerdict:
        appends, heard = self._appends, self._heard
        appends.leave_out_failures()
        order = sorted(filter(appends.acknowledged, range(len(appends))), key=appends.zk_id.__getitem__)
        indefinite = sum(map(appends.indefinite, range(len(appends))))
        foreign = sum(map(appends.foreign, range(len(appends))))
        checked = {
            "appends": len(order),
            "indefinite": indefinite,
            "failed": len(appends) - len(order) - indefinite - foreign,
            "reads": heard.reads,
            "chains": len(self._chains),
            "entries": len(self._known) + sum(map(len, heard.rivals.values())),
            "links": sum(chain.walk.links for chain in self._chains),
        }
        self._find_awaited()
        if not self._chains:
            self._find_broken_links_in_answers()
        for zk_id, rivals in heard.rivals.items():
            self._findings.add("fork", zk_id, partial(self._explain.claims, zk_id, rivals))
        self._find_shared(order)
        self._find_lost(order)
        self._find_diverged()
        if any(chain.requests is not None for chain in self._chains):
            checked["requests"], placed = self._find_by_request(order)
            order = sorted([*order, *placed], key=appends.zk_id.__getitem__)
        else:
            self._find_excess(order, indefinite)
        self._find_reordered(order)
        self._find_future_reads(order)
        unchecked = self._unchecked_parts()
        if self._findings.counts:
            return self._findings.verdict(checked, unchecked)
        if reason := self._why_unknown():
            return HistoryVerdict(None, reason, checked=checked, unchecked=unchecked)
        return HistoryVerdict(True, self._why_valid(checked["appends"]), checked=checked, unchecked=unchecked)

    # Verdicts without an anomaly

    def _unchecked_parts(self) -> tuple[str, ...]:
        if not self._chains:
            return ("lost appends and regions that disagree, as no chain was read at the end",)
        unchecked = []
        if missing := ", ".join(few(self._heard.unread())):
            unchecked.append(f"the chain of {missing}, which was not read at the end")
        for chain in self._chains:
            if not chain.whole:
                unchecked.append(f"the chain of {chain.region} above entry {chain.walk.at}, where its final is cut")
            if chain.unreadable:
                unchecked.append(f"the chain of {chain.region}, which could not be read")
            elif places := self._heard.awaited.get((chain.region, chain.node)):
                unchecked.append(f"{count(len(places), 'entry')} that {chain.region} may still receive")
        return tuple(unchecked)

    def _why_unknown(self) -> str:
        """Why the verdict is unknown, or an empty string."""
        if not self._known:
            return "the history has no entry: no append was acknowledged, and no read or final chain shows one"
        for chain in self._chains:
            if not chain.whole:
                return f"the final chain of {chain.region} is incomplete. The part that was read is in order"
        if away := ", ".join(chain.region for chain in self._chains if chain.unreadable):
            return f"{away} did not answer at the end of the run. No anomaly was found in what could be read"
        for (region, _), places in self._heard.awaited.items():
            if places:
                lacks = f"lacked {count(len(places), 'entry')} that it may still receive"
                return f"{region} had not caught up when its chain was read: it {lacks}. Nothing else is wrong"
        if uninvoked := sum(map(self._appends.uninvoked, range(len(self._appends)))):
            appends = count(uninvoked, "acknowledged append")
            return f"the history has no invoke for {appends}, so the real-time order cannot be checked"
        return ""

    def _why_valid(self, acknowledged: int) -> str:
        parts = []
        if acknowledged:
            parts.append(f"{count(acknowledged, 'acknowledged append')} in real-time order, each in its place once")
        if self._chains:
            same = "agree" if len(self._chains) > 1 else "stands"
            length = count(self._chains[0].walk.entries, "entry")
            parts.append(f"{count(len(self._chains), 'chain')} of {length} {same}, every link holds")
        if self._heard.reads:
            parts.append(f"{count(self._heard.reads, 'read')} saw a prefix and never went back")
        if others := len(self._known) - acknowledged:
            parts.append(f"{count(others, 'entry')} of indefinite appends or of others")
        return "; ".join(parts)

    # What to look for

    def _find_awaited(self) -> None:
        """Excuse entries that a region lacks because it had not caught up, if other regions have or may have them."""
        without_final = self._heard.unread()
        for key, chain in self._heard.chains.items():
            if chain.caught_up:
                continue
            others = [other for other in self._chains if other is not chain]
            # a chain that was not read to its end may have any entry
            unread = without_final or chain.unreadable or any(o.unreadable or not o.whole for o in others)
            missing = [
                zk_id
                for zk_id in sorted(self._heard.places())
                if chain.lacks(zk_id) and (unread or not all(other.lacks(zk_id) for other in others))
            ]
            places = self._heard.awaited[key] = set(missing)
            for first, last, explain in chain.walk.unjudged:
                if unread:
                    places.add(first)
                elif bisect_right(missing, last) - bisect_left(missing, first) <= last - first:
                    self._findings.add("gap", first, explain)

    def _find_broken_links_in_answers(self) -> None:
        below = Row(0, "", ROOT)
        for zk_id in sorted(self._known):
            row = self._known[zk_id]
            if zk_id == below.zk_id + 1:
                Walk(self._findings, "", below if zk_id > 1 else None).feed((row,))
            below = row

    def _find_shared(self, order: list[int]) -> None:
        """Report different appends that were acknowledged with the same row."""
        for zk_id, group in groupby(order, self._appends.zk_id.__getitem__):
            first: dict[Row, int] = {}
            for number in group:
                other = first.setdefault(self._heard.row(number), number)
                if other != number:
                    self._findings.add("shared", zk_id, partial(self._explain.shared, other, number))

    def _find_lost(self, order: list[int]) -> None:
        """Find the entries that clients received and that are missing at the end.

        Entries are counted, not places: after a fork, several acknowledged entries of one place may be missing.
        """
        heard, zk_id_of = self._heard, self._appends.zk_id
        lost: set[Row] = set()
        for chain in self._chains:
            # a chain without gaps and forks can only lack entries after its end
            regular = not (chain.odd or chain.walk.gaps or heard.rival_acks)
            candidates = order[bisect_right(order, chain.walk.at, key=zk_id_of.__getitem__) :] if regular else order
            for number in candidates:
                zk_id, row = zk_id_of[number], heard.row(number)
                if heard.tells(chain, zk_id) and row not in lost and row not in heard.rows(chain, zk_id):
                    lost.add(row)
                    self._findings.add("lost", zk_id, partial(self._explain.lost, number), anew=True)
        if not self._chains:
            return
        lowest = 0 if any(chain.walk.gaps for chain in self._chains) else min(chain.walk.at for chain in self._chains)
        for zk_id in [zk_id for zk_id in heard.places() if zk_id > lowest]:
            if all(heard.tells(chain, zk_id) and chain.lacks(zk_id) for chain in self._chains):
                self._findings.add("lost", zk_id, partial(self._explain.gone, zk_id))

    def _find_diverged(self) -> None:
        heard, chains = self._heard, self._chains
        shapes = {(chain.walk.at, tuple(chain.walk.gaps), bool(chain.odd)) for chain in chains}
        if len(shapes) < 2 and not (chains and chains[0].odd):
            return
        for zk_id in sorted(self._known):
            if len({frozenset(heard.rows(one, zk_id)) for one in chains if heard.tells(one, zk_id)}) > 1:
                self._findings.add("diverged", zk_id, partial(self._explain.diverged, zk_id))

    def _find_excess(self, order: list[int], indefinite: int) -> None:
        """Find more entries than acknowledged and indefinite appends. Entries of an earlier run do not count."""
        told = set(map(self._appends.zk_id.__getitem__, order))
        rest = sorted(zk_id for zk_id in self._heard.places() if zk_id > self._inherited and zk_id not in told)
        if not all(chain.alone for chain in self._chains):
            return
        if len(rest) > indefinite:
            explain = partial(self._explain.excess, rest[: indefinite + 1], len(rest))
            self._findings.add("excess", rest[indefinite], explain, times=len(rest) - indefinite)

    def _find_by_request(self, order: list[int]) -> tuple[int, list[int]]:
        """Find the anomalies in the regions' tables of requests.

        Returns the number of requests in them, and the indefinite appends whose places they show.
        """
        if self._heard.nameless:
            why = f"{self._heard.nameless} appends without a request id, but the finals contain request ids"
            raise BadInput(why, "Record request ids, or finals without requests.")
        stands = array("q", bytes(8 * len(self._appends)))
        twice: dict[int, set[int]] = {}
        judged: list[tuple[Requests, bool]] = []
        for chain in self._chains:
            if (table := chain.requests) is None:
                continue
            # a second region with the same table and a chain without gaps and forks shows nothing new
            plain = not (chain.odd or chain.walk.gaps) and table.zk_ids == array("q", range(1, chain.walk.at + 1))
            if plain and (table, chain.alone) in judged:
                continue
            if plain:
                judged.append((table, chain.alone))
            first = self._find_in_table(chain, table, stands, twice)
            if not plain:
                self._find_unclaimed(chain, first)
            self._find_mismatched(chain, table, first, order)
        for number, places in twice.items():
            lowest, *more = sorted(places)
            for zk_id in more:
                self._findings.add("exactly-once", zk_id, partial(self._explain.exactly_once, number, lowest, zk_id))
        placed = []
        for number, zk_id in enumerate(stands):
            if zk_id in self._known and number not in twice and self._appends.indefinite(number):
                self._appends.zk_id[number] = zk_id
                placed.append(number)
        return len(stands) - stands.count(0), placed

    def _find_in_table(
        self, chain: RegionChain, table: Requests, stands: array[int], twice: dict[int, set[int]]
    ) -> dict[int, int]:
        """Find the anomalies in one table. Returns the first append for each place."""
        appends, add, explain = self._appends, self._findings.add, self._explain
        first: dict[int, int] = {}
        for number, zk_id in table.pairs():
            if zk_id < 1:
                continue
            other = first.setdefault(zk_id, number)
            if other != number:
                add("shared", zk_id, partial(explain.two_requests, chain, zk_id, (other, number)))
            before = stands[number]
            if not before:
                stands[number] = zk_id
            elif before != zk_id:
                twice.setdefault(number, {before}).add(zk_id)
            if appends.acked[number] == NEVER and appends.open[number] <= 0:
                if not appends.foreign(number):
                    add("aborted-read", zk_id, partial(explain.aborted_read, number, zk_id))
                elif chain.alone and zk_id > self._inherited:
                    add("unexpected", zk_id, partial(explain.unexpected, number, zk_id))
        return first

    def _find_unclaimed(self, chain: RegionChain, first: dict[int, int]) -> None:
        """Find entries without a request in the region's table, and requests without their entry."""
        if chain.whole:
            for zk_id in self._known:
                if zk_id > self._inherited and zk_id not in first and not chain.lacks(zk_id):
                    self._findings.add("unexpected", zk_id, partial(self._explain.unclaimed, chain, zk_id))
        for zk_id, number in first.items():  # both arrive in one transaction, so this entry is not late
            if chain.tells(zk_id) and chain.lacks(zk_id):
                self._findings.add("lost", zk_id, partial(self._explain.unwritten, chain, number, zk_id))

    def _find_mismatched(self, chain: RegionChain, table: Requests, first: dict[int, int], order: list[int]) -> None:
        """Report appends whose acknowledged entry contradicts the server's table of requests."""
        heard, where = self._heard, dict[int, set[int]]()
        for number in order:
            zk_id = self._appends.zk_id[number]
            if first.get(zk_id) == number:
                continue
            if not where:
                for one, place in table.pairs():
                    if place > 0:
                        where.setdefault(one, set()).add(place)
            if places := where.get(number):
                wrong = zk_id not in places
            else:  # its row belongs to another request
                wrong = chain.whole and zk_id in first and heard.row(number) in heard.rows(chain, zk_id)
            if wrong:
                stands = sorted(places or ())
                self._findings.add("mismatch", zk_id, partial(self._explain.mismatch, chain, number, stands))

    def _find_reordered(self, order: list[int]) -> None:
        appends, earliest, earliest_number = self._appends, NEVER, -1
        for _, group in groupby(reversed(order), appends.zk_id.__getitem__):
            numbers = list(group)
            for number in numbers:
                if earliest < appends.invoked[number]:
                    explain = partial(self._explain.reordered, earliest_number, number)
                    self._findings.add("reordered", appends.zk_id[number], explain)
            for number in numbers:
                if appends.acked[number] < earliest:
                    earliest, earliest_number = appends.acked[number], number
        for number, earlier in appends.follows.items():
            if 0 < appends.zk_id[number] < appends.zk_id[earlier] and number not in appends.asked:
                explain = partial(self._explain.reordered, earlier, number)
                self._findings.add("reordered", appends.zk_id[number], explain)

    def _find_future_reads(self, order: list[int]) -> None:
        appends, heard = self._appends, self._heard
        reads = sorted(heard.shown.items())
        if not reads:
            return
        earliest, reader = NEVER, -1
        for number in reversed(order):
            zk_id = appends.zk_id[number]
            while reads and reads[-1][0] >= zk_id:  # a read returns a prefix
                earliest, reader = min((earliest, reader), reads.pop()[1])
            if earliest < appends.invoked[number] and zk_id not in heard.rivals:
                explain = partial(self._explain.future_read, number, reader, earliest)
                self._findings.add("future-read", zk_id, explain)
