"""The verdict on a history: valid, invalid with the first wrong entry, or unknown. Pure.

`check_history` finds these anomalies:

===================  ===========================================================================================
malformed            a zk_id is below 1, or a node_id is not a valid name
fork                 different entries claim one place
duplicate            one chain contains an entry twice
repeated             one append was acknowledged with two entries
shared               two appends were acknowledged with one entry, or a table of requests says so
link                 a hash does not follow from the entry before
gap                  a number is missing
lost                 at the end, a region lacks an acknowledged entry or one from its own table of requests, or all
                     regions lack an entry that a client has read
diverged             the regions differ at the end
excess               there are more entries than appends that can have happened
exactly-once         one append made two entries, in one region or in different ones
aborted-read         an append that failed for certain is in the chain
unexpected           an entry belongs to no append of this history
mismatch             an append was acknowledged with one entry and made another
reordered            an append was acknowledged before another was invoked, but comes after it in the chain
future-read          a read returned an entry whose append was invoked only after the answer
hole                 a read did not return a prefix: an entry inside it is missing
stale                a read is older than the position that the client passed
read-your-writes     a read lacks an append that was acknowledged to the same process before
monotonic-reads      a read is older than an earlier one of the same process
===================  ===========================================================================================

The names are those of Jepsen and Elle where these have one. The last two kinds apply to each process, whether or not it
passes a position. A client without such guarantees uses a new process name for each read. Entries that were read before
the first append belong to an earlier run.

The chain contains no request ids. If the finals contain each region's table of requests, the checker knows which append
made each entry (*exactly-once* to *mismatch*). Without these tables it can only count: *excess* names the first
entry for which neither an acknowledged nor an indefinite append is left.

If a region was still receiving entries when it was read (``caught_up`` false), an entry that is missing only there
makes the verdict unknown, never invalid. An acknowledged append without an invoke also makes it unknown.

Times of different processes are compared only if they differ, so a coarse clock causes no false anomaly. Within a
process, the order of the events decides at equal times. An append counts as invoked when its first attempt began that
did not fail for certain.
"""

from collections.abc import Iterable
from functools import partial
from os import PathLike

from pghc.app.histories.explanations import Explanations
from pghc.app.histories.hashchain import malformed
from pghc.app.histories.history import OPS, TYPES, TYPES_AND_OPS, Event, Final, Read
from pghc.app.histories.judgement import Judgement
from pghc.app.histories.observations import ALWAYS, FOR_GOOD, NEVER, Observations, RegionChain, Session
from pghc.app.histories.verdict import Findings, HistoryVerdict
from pghc.core.chain import NODE_ID, Row
from pghc.errors import BadInput


def check_history(events: Iterable[Event], *, keep: int = 10) -> HistoryVerdict:
    """The verdict on a whole history. The module describes what is checked.

    Without finals, only the answers to clients are checked. ``keep``: how many anomalies of each kind to explain.
    Raises `BadInput` if the events cannot be a record of one run: a type or op is unknown, the events of a process are
    not in order of time, an answer does not fit the open requests of its process, an old read was never invoked, or
    the rows of a final do not ascend.
    """
    if isinstance(events, str | PathLike):
        raise BadInput("check_history takes events, and not a file's name", "Pass read_history(path).")
    heard, findings = Observations(), Findings(keep)
    explain = Explanations(heard)
    _EventChecker(heard, findings, explain).hear(events)
    return Judgement(heard, findings, explain).verdict()


def _refuse_if_waiting(answer: Event, session: Session) -> None:
    """Raise `BadInput` for this answer without an invoke, if it may be meant for another request of its process."""
    if session.appends or session.reads:
        what = f"{answer.process}'s {answer.type} {answer.op} at {answer.time} answers none of its open requests"
        raise BadInput(what, "Give each answer the op and the request_id of its invoke.")


class _EventChecker:
    """Takes the events one by one, and finds the anomalies that a single event shows."""

    def __init__(self, heard: Observations, findings: Findings, explain: Explanations) -> None:
        self._heard, self._findings, self._explain = heard, findings, explain
        self._node_ids: set[str] = set()

    def hear(self, events: Iterable[Event]) -> None:
        """Record and check each event. Raises `BadInput` if a process's events are not in order of time."""
        sessions, appends = self._heard.sessions, self._heard.appends
        index, opened, invoked = appends.index, appends.open, appends.invoked
        for event in events:
            when, process, _, kind, op, request, _, _, _ = event
            if kind not in TYPES or op not in OPS:
                raise BadInput(f"{process}'s event at {when} has the type {kind!r} and the op {op!r}", TYPES_AND_OPS)
            if when < self._heard.start:
                self._heard.start = when
            if kind == "final":
                self._take_final(event)
                continue
            session = sessions.get(process)
            if session is None:
                session = sessions[process] = Session()
                self._heard.regions.setdefault(event.region)
            if when < session.now:
                what = f"{process}'s event at {when} comes after its event at {session.now}"
                raise BadInput(what, "Order the events by time. All times must be from the same clock.")
            session.now = when
            if op == "read":
                self._check_read(event, session)
                continue
            if when < self._heard.first_append:
                self._heard.first_append = when
            if request is None:
                number = self._number_unnamed_append(event, session)
            elif (number := index.get(request, -1)) < 0:
                number = appends.new(request, event)
            if kind != "invoke" and invoked[number] == ALWAYS:
                _refuse_if_waiting(event, session)
            asked = self._track_attempt(event, session.appends)
            if kind == "invoke":
                if invoked[number] == ALWAYS:
                    invoked[number] = when
                    if when == session.made[0]:
                        appends.follows[number] = session.made[1]
                else:
                    appends.asked_again(number, event)
                opened[number] += 1
            elif kind == "ok":
                self._take_acknowledgement(number, event, session)
            elif kind == "info":
                opened[number] += FOR_GOOD
            else:
                opened[number] -= 1
                appends.failed[number].append(asked)

    # Answers to clients

    def _track_attempt(self, event: Event, in_flight: dict[str | None, list[int]]) -> int:
        """Keep how many attempts of this request are in flight, and when the first was invoked.

        Returns when the answered attempt was invoked, or `ALWAYS` if that is unknown.
        """
        request = event.request_id
        if event.type == "invoke":
            attempts, first_invoked, peak = in_flight.get(request, (0, event.time, 0))
            attempts += 1
            peak = max(peak, attempts)
            in_flight[request] = [attempts, first_invoked, peak]
            return ALWAYS
        if request not in in_flight:
            return ALWAYS
        attempts, first_invoked, peak = in_flight[request]
        attempts -= 1
        if attempts > 0:
            in_flight[request] = [attempts, first_invoked, peak]
            return ALWAYS
        del in_flight[request]
        return first_invoked if peak == 1 else ALWAYS  # an answer does not say which concurrent attempt it ends

    def _number_unnamed_append(self, event: Event, session: Session) -> int:
        """The number of an append without a request id. Its process must have no other append in flight."""
        number, session.append = session.append, -1
        invoke = event.type == "invoke"
        if invoke and number >= 0:
            raise BadInput(f"{event.process} invokes an append while another is in flight", "Give them request ids.")
        if number < 0:
            self._heard.nameless = event.process
            number = self._heard.appends.new(f"{event.process}, append {len(self._heard.appends)}", event)
        if invoke:
            session.append = number
        return number

    def _take_acknowledgement(self, number: int, event: Event, session: Session) -> None:
        appends, row = self._heard.appends, event.value
        if not isinstance(row, Row):
            raise BadInput(f"an append acknowledged to {event.process} at {event.time} has no row")
        zk_id = row.zk_id
        if not self._keep_row(row, event.region):
            appends.open[number] += FOR_GOOD
            return
        if zk_id > session.own:
            session.own, session.own_time = zk_id, event.time
        if appends.acked[number] == NEVER:
            appends.acked[number], appends.zk_id[number] = event.time, zk_id
            appends.told[number] = appends.by(event)
            first = self._heard.known[zk_id]
            if first is not row and first != row:
                self._heard.rival_acks[number] = row
        elif self._heard.row(number) != row:
            first = self._heard.row(number)
            place = max(first.zk_id, zk_id)
            self._findings.add("repeated", place, partial(self._explain.repeated, number, first, event))
        elif event.time < appends.acked[number]:
            appends.acked[number] = event.time
        if event.time > session.made[0] or appends.zk_id[number] > appends.zk_id[session.made[1]]:
            session.made = event.time, number

    def _keep_row(self, row: Row, where: str) -> bool:
        """Keep the row for its place. Returns False if it has no valid place."""
        zk_id, node_id, _ = row
        if zk_id < 1 or node_id not in self._node_ids:
            if zk_id > 0 and NODE_ID.fullmatch(node_id):
                self._node_ids.add(node_id)
            else:
                self._findings.add("malformed", zk_id, partial(malformed, row, where))
            if zk_id < 1:
                return False
        first = self._heard.known.setdefault(zk_id, row)
        if first is not row and first != row:
            self._keep_rival(row)
        return True

    def _keep_rival(self, row: Row) -> None:
        """Remember a row that claims the same number as a different, known row."""
        self._heard.rivals.setdefault(row.zk_id, {})[row] = None

    def _check_read(self, event: Event, session: Session) -> None:
        if event.type == "invoke":
            self._track_attempt(event, session.reads)
            now = session.own, session.own_time, session.seen, session.seen_time
            session.told.setdefault(event.request_id, now)
            if isinstance(event.value, dict) and (position := event.value.get("position")):
                session.passed.setdefault(event.request_id, set()).add(str(position).removesuffix(".0"))
            return
        is_invoked = event.request_id in session.told
        if not is_invoked:
            _refuse_if_waiting(event, session)
        passed = session.passed.get(event.request_id)
        own, own_time, seen, seen_time = session.told.get(event.request_id, (0, 0, 0, 0))
        self._track_attempt(event, session.reads)
        if event.request_id not in session.reads:
            session.told.pop(event.request_id, None)
            session.passed.pop(event.request_id, None)
        if event.type != "ok":
            return
        read = event.value
        if not isinstance(read, Read):
            raise BadInput(f"a read of {event.process} at {event.time} has no watermark")
        if passed and str(read.position) not in passed:
            what = f"{event.process}'s read at {event.time} has position {read.position}, but its invoke has another"
            raise BadInput(what, "Repeat the position in the value of the answer, because the checker reads it there.")
        self._heard.reads += 1
        add = self._findings.add
        at, below = read.watermark, 0
        for row in read.rows:
            if not self._keep_row(row, event.region):
                continue
            if row.zk_id < below:
                raise BadInput(f"the rows that {event.process} read at {event.time} do not ascend")
            expected = (below or read.watermark) + 1
            if row.zk_id > expected:
                add("hole", expected, partial(self._explain.hole, event, expected, row), anew=True)
            below = row.zk_id
            at = max(at, below)
        if not is_invoked and at < max(session.own, session.seen):
            what = f"{event.process}'s read at {event.time} lacks entries that it knew by then, but has no invoke"
            raise BadInput(what, "Record an invoke before each read: only that shows whether the read went back.")
        if at < read.position:
            add("stale", read.position, partial(self._explain.stale, event, at), anew=True)
        if at < own:
            add("read-your-writes", own, partial(self._explain.own, event, at, own, own_time), anew=True)
        if at < seen:
            add("monotonic-reads", seen, partial(self._explain.back, event, at, seen, seen_time), anew=True)
        if at > session.seen:
            session.seen, session.seen_time = at, event.time
        first = self._heard.shown.get(at)
        if first is None or event.time < first[0]:
            self._heard.shown[at] = event.time, self._heard.appends.by(event)
        if self._heard.first_append == NEVER:
            self._heard.read_first = max(self._heard.read_first, at)

    # The chains at the end

    def _take_final(self, event: Event) -> None:
        """Add the rows and requests of a ``final`` event to the chain of its server."""
        if not isinstance(event.value, Final):
            raise BadInput(f"the final of {event.region} at {event.time} has no rows")
        key = event.region, event.node
        chain = self._heard.chains.get(key)
        if chain is None:
            chain = self._heard.chains[key] = RegionChain(self._findings, event)
            self._heard.regions.setdefault(event.region)
        for row in chain.feed(event.value, self._heard.known, self._heard.proven):
            self._keep_rival(row)
        if chain.requests is not None:
            chain.requests.feed(event, self._heard.appends)
        if chain.sound:
            self._heard.proven = max(self._heard.proven, chain.walk.at)
