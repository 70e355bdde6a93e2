"""Explains each anomaly: the expected value, the one that was found, and the evidence. Pure."""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import islice

from pghc.app.histories.hashchain import fork
from pghc.app.histories.history import Event
from pghc.app.histories.observations import ALWAYS, Observations, RegionChain, Requests, Who
from pghc.app.histories.verdict import MOST_NAMED, Anomaly, both, count, named, within
from pghc.core.chain import Row


class _ColumnIndex:
    """Finds the places of a value in a column, which must no longer change."""

    def __init__(self, column: Sequence[int]) -> None:
        self._value = column.__getitem__
        self._order = array("l", sorted(range(len(column)), key=self._value))

    def places(self, value: int) -> Sequence[int]:
        order = self._order
        return order[bisect_left(order, value, key=self._value) : bisect_right(order, value, key=self._value)]


class Explanations:
    """Explains the anomalies that only a history can show, not a single chain. Used after the last event."""

    def __init__(self, heard: Observations) -> None:
        self.heard, self.appends = heard, heard.appends

    # A search of the history for each anomaly would take quadratic time

    @cached_property
    def _requests(self) -> list[str]:
        return list(self.appends.index)

    @cached_property
    def _clients(self) -> list[Who]:
        return list(self.appends.who)

    @cached_property
    def _appends_by_entry(self) -> _ColumnIndex:
        return _ColumnIndex(self.appends.zk_id)

    @cached_property
    def _tables(self) -> list[tuple[RegionChain, Requests, _ColumnIndex]]:
        """Each region's table of requests, with an index of its entries."""
        chains = self.heard.chains.values()
        return [(each, each.requests, _ColumnIndex(each.requests.zk_ids)) for each in chains if each.requests]

    def _when(self, time: int) -> str:
        return f"{(time - self.heard.start) / 1e9:.6f} s"

    def _events(self, number: int) -> tuple[Event, ...]:
        """The events of an append that was acknowledged, or that a region's table of requests contains."""
        appends = self.appends
        request, who = self.request(number), self._clients
        (asker, home, node), (told, region, server) = who[appends.asker[number]], who[appends.told[number]]
        invoke = Event(appends.invoked[number], asker, home, "invoke", "append", request, node)
        ok = Event(appends.acked[number], told, region, "ok", "append", request, server, self.heard.row(number))
        asked = () if appends.invoked[number] == ALWAYS else (invoke,)
        return (*asked, ok) if appends.acknowledged(number) else asked

    def request(self, number: int) -> str:
        return self._requests[number]

    def _process(self, number: int) -> str:
        """The name of the process to which append ``number`` was acknowledged."""
        return self._clients[self.appends.told[number]][0]

    def _asker(self, number: int) -> str:
        """The name of the process that invoked append ``number``."""
        return self._clients[self.appends.asker[number]][0]

    def _where(self, number: int, zk_id: int) -> str:
        """The regions whose tables of requests contain this append as this entry."""
        return both(
            chain.region
            for chain, table, index in self._tables
            if any(table.numbers[place] == number for place in index.places(zk_id))
        )

    def _known_rows(self, zk_id: int) -> tuple[Row, ...]:
        return (self.heard.known[zk_id],) if zk_id in self.heard.known else ()

    def _named(self, zk_id: int) -> str:
        row = self.heard.known.get(zk_id)
        return named(row) if row else f"entry {zk_id} (a read's watermark)"

    def _first_acknowledged_with(self, row: Row) -> int:
        """The first append that was acknowledged with this entry, or -1."""
        numbers = self._appends_by_entry.places(row.zk_id)
        return next((number for number in numbers if self.heard.row(number) == row), -1)

    def claims(self, zk_id: int, rivals: Iterable[Row]) -> Anomaly:
        """Explain a fork: the entries that claim one place, and where each was seen."""

        def said(row: Row) -> str:
            """Name the row and where it was seen: in an acknowledgement, in final chains, or in a read."""
            number = self._first_acknowledged_with(row)
            words = [f"acknowledged to {self._process(number)}"] if number >= 0 else []
            words += [f"in the chain of {', '.join(holders)}"] if (holders := self.heard.holders(row)) else []
            return f"{named(row)}, {' and '.join(words) or 'returned by a read'}"

        rows = self.heard.known[zk_id], *rivals
        anomaly = fork(rows, "", said)
        common = self._appends_with(rows[0])
        for rival in rows[1:]:
            common &= self._appends_with(rival)
            if not common:  # at once, because each rival costs a look at all of them
                return anomaly
        clue = f"{'both' if len(rows) == 2 else 'all'} belong to one request, {self.request(min(common))}"
        return replace(anomaly, explanation=f"{anomaly.explanation}; {clue}")

    def _appends_with(self, row: Row) -> set[int]:
        """The appends that were acknowledged with this entry, or that a region which has it lists in its place."""
        numbers = {number for number in self._appends_by_entry.places(row.zk_id) if self.heard.row(number) == row}
        for chain, table, index in self._tables:
            if list(self.heard.rows(chain, row.zk_id)) == [row]:
                numbers.update(table.numbers[place] for place in index.places(row.zk_id))
        return numbers

    def repeated(self, number: int, first: Row, event: Event) -> Anomaly:
        again = event.value
        return Anomaly("repeated", max(first.zk_id, again.zk_id), event.region, "one entry for one append",
                       f"entries {first.zk_id} and {again.zk_id}",
                       f"append {event.request_id} was acknowledged with {named(first)} and again with {named(again)}",
                       (first, again), (*self._events(number), event))  # fmt: skip

    def shared(self, one: int, other: int) -> Anomaly:
        row, events = self.heard.row(one), (*self._events(one), *self._events(other))
        requests = " and ".join(str(self._events(number)[-1].request_id) for number in (one, other))
        return Anomaly("shared", row.zk_id, "", "one append for one entry", "two appends",
                       f"{named(row)} was acknowledged to two appends, {requests}", (row,), events)  # fmt: skip

    def lost(self, number: int) -> Anomaly:
        row = self.heard.row(number)
        without, found = [], dict[Row, None]()
        for chain in self.heard.chains.values():
            there = self.heard.rows(chain, row.zk_id)
            if row not in there and self.heard.tells(chain, row.zk_id):
                without.append(chain.region)
                found |= dict.fromkeys(there)
        instead = f"; {both(map(named, found))} is there instead" if found else ""
        return Anomaly("lost", row.zk_id, ", ".join(without), named(row), both(map(named, found)) or "nothing",
                       f"{named(row)} was acknowledged to {self._process(number)} at "
                       f"{self._when(self.appends.acked[number])} and is missing in {', '.join(without)}{instead}",
                       (row, *found)[:MOST_NAMED], self._events(number))  # fmt: skip

    def gone(self, zk_id: int) -> Anomaly:
        """Explain an entry that a client received and that no region has at the end."""
        why = f"{self._named(zk_id)} was returned to a client, and no region has it at the end"
        return Anomaly("lost", zk_id, "", self._named(zk_id), "nothing", why, self._known_rows(zk_id))

    def diverged(self, zk_id: int) -> Anomaly:
        chains = [chain for chain in self.heard.chains.values() if self.heard.tells(chain, zk_id)]
        there = [(chain.region, self.heard.rows(chain, zk_id)) for chain in chains]
        found = [f"{region} has {both(map(named, rows)) or 'nothing'}" for region, rows in there]
        rows = dict.fromkeys(row for _, rows in there for row in islice(rows, MOST_NAMED))
        return Anomaly("diverged", zk_id, "", "the same entry in every region", "; ".join(found),
                       f"the regions disagree about entry {zk_id}: {', '.join(found)}", tuple(rows))  # fmt: skip

    def excess(self, places: list[int], unaccounted: int) -> Anomaly:
        possible, last = count(len(places) - 1, "append"), places[-1]
        rows = tuple(row for zk_id in places[-10:] for row in self._known_rows(zk_id))
        return Anomaly("excess", last, "", f"at most {possible} without an answer",
                       f"{count(unaccounted, 'entry')} without an answer",
                       f"{count(len(places), 'entry')} up to {self._named(last)} came from no acknowledged append, but "
                       f"only {possible} can have happened: an append made two entries, or one that failed for "
                       "certain is in the chain", rows)  # fmt: skip

    def exactly_once(self, number: int, first: int, zk_id: int) -> Anomaly:
        made = both(f"entry {one}{within(self._where(number, one))}" for one in (first, zk_id))
        return Anomaly("exactly-once", zk_id, "", "one entry for one append", made,
                       f"append {self.request(number)} of {self._asker(number)} made more than one entry: {made}",
                       self._known_rows(first) + self._known_rows(zk_id))  # fmt: skip

    def two_requests(self, chain: RegionChain, zk_id: int, numbers: tuple[int, int]) -> Anomaly:
        requests = both(map(self.request, numbers))
        return Anomaly("shared", zk_id, chain.region, "one append for one entry", "two appends",
                       f"entry {zk_id} in {chain.region} belongs to two appends, {requests}",
                       tuple(self.heard.rows(chain, zk_id))[:MOST_NAMED])  # fmt: skip

    def aborted_read(self, number: int, zk_id: int) -> Anomaly:
        return Anomaly("aborted-read", zk_id, "", "nothing of an append that failed", f"entry {zk_id}",
                       f"append {self.request(number)} of {self._asker(number)} failed for certain, but it "
                       f"is entry {zk_id}{within(self._where(number, zk_id))}", self._known_rows(zk_id))  # fmt: skip

    def unexpected(self, number: int, zk_id: int) -> Anomaly:
        return Anomaly("unexpected", zk_id, "", "an append of this history", f"request {self.request(number)}",
                       f"entry {zk_id}{within(self._where(number, zk_id))} belongs to request {self.request(number)}, "
                       "which is not in this history", self._known_rows(zk_id))  # fmt: skip

    def unclaimed(self, chain: RegionChain, zk_id: int) -> Anomaly:
        """Explain an entry that has no request in its region's table."""
        return Anomaly("unexpected", zk_id, chain.region, "a request for each entry", "none",
                       f"entry {zk_id} in {chain.region} has no request in the region's table",
                       tuple(self.heard.rows(chain, zk_id))[:MOST_NAMED])  # fmt: skip

    def mismatch(self, chain: RegionChain, number: int, stands: list[int]) -> Anomaly:
        row = self.heard.row(number)
        found = both(f"entry {zk_id}" for zk_id in stands) if stands else "an entry of another append"
        instead = f"it is {found}" if stands else f"entry {row.zk_id} belongs to another append"
        return Anomaly("mismatch", row.zk_id, chain.region, named(row), found,
                       f"append {self.request(number)} was acknowledged to {self._process(number)} with {named(row)}, "
                       f"but in {chain.region} {instead}", (row,), self._events(number))  # fmt: skip

    def unwritten(self, chain: RegionChain, number: int, zk_id: int) -> Anomaly:
        """Explain a request in a region's table whose entry that region lacks."""
        why = f"append {self.request(number)} is entry {zk_id} in the table of {chain.region}, which lacks this entry"
        return Anomaly("lost", zk_id, chain.region, f"entry {zk_id}", "nothing", why, self._known_rows(zk_id))

    def reordered(self, earlier: int, later: int) -> Anomaly:
        one, other = self.heard.row(earlier), self.heard.row(later)
        invoked, acked = self._when(self.appends.invoked[later]), self._when(self.appends.acked[earlier])
        return Anomaly("reordered", other.zk_id, "", f"a zk_id above {one.zk_id}", f"zk_id {other.zk_id}",
                       f"{named(other)} was invoked by {self._process(later)} at {invoked}, after {named(one)} had "
                       f"been acknowledged to {self._process(earlier)} at {acked}, but comes before it in the chain",
                       (other, one), (*self._events(earlier), *self._events(later)))  # fmt: skip

    def future_read(self, number: int, reader: int, answered: int) -> Anomaly:
        row, invoked = self.heard.known[self.appends.zk_id[number]], self._when(self.appends.invoked[number])
        process, region, node = self._clients[reader]
        return Anomaly("future-read", row.zk_id, region, f"entries below {row.zk_id}", named(row),
                       f"{process} had read {named(row)} from {node or region} at {self._when(answered)}, before its "
                       f"append was invoked by {self._asker(number)} at {invoked}", (row,),
                       self._events(number))  # fmt: skip

    def hole(self, event: Event, missing: int, row: Row) -> Anomaly:
        return Anomaly("hole", missing, event.region, f"entry {missing}", named(row),
                       f"{event.process} read {named(row)} from {event.node or event.region} at "
                       f"{self._when(event.time)}, but not entry {missing} before it", (row,), (event,))  # fmt: skip

    def stale(self, event: Event, at: int) -> Anomaly:
        position = event.value.position
        return self._explain_old_read("stale", event, at, position, f"although it had passed position {position}")

    def own(self, event: Event, at: int, own: int, when: int) -> Anomaly:
        """Explain a read that violates read-your-writes."""
        why = f"although entry {own} had been acknowledged to it at {self._when(when)}"
        return self._explain_old_read("read-your-writes", event, at, own, why)

    def back(self, event: Event, at: int, seen: int, when: int) -> Anomaly:
        """Explain a read that violates monotonic reads."""
        why = f"although it had read up to {seen} at {self._when(when)}"
        return self._explain_old_read("monotonic-reads", event, at, seen, why)

    def _explain_old_read(self, kind: str, event: Event, at: int, expected: int, why: str) -> Anomaly:
        return Anomaly(kind, expected, event.region, f"entries up to {expected}", f"entries up to {at}",
                       f"{event.process} read only up to entry {at} from {event.node or event.region} at "
                       f"{self._when(event.time)}, {why}", event.value.rows[-1:], (event,))  # fmt: skip
