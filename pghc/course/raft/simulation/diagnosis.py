"""Finds the cause of a failed run: a forbidden call, a wrong read, state that the servers share, or a livelock.

The first call that does what Raft forbids is often long before a promise breaks. This only explains a failure. It never
decides a verdict, so it may demand more than safety needs.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

from pghc.course.raft.moments import ShownServer
from pghc.course.raft.simulation.invariants import Invariants
from pghc.course.raft.simulation.judge import REAL_TIME, Broken
from pghc.course.raft.simulation.playing import Simulation
from pghc.course.raft.simulation.recording import RecordingWorld, ServerCall
from pghc.course.raft.simulation.steps import SimulationStep
from pghc.course.raft.simulation.world import CLIENT, is_request
from pghc.course.raft.state import (
    BLANK,
    IN_SNAPSHOT,
    Layout,
    Log,
    RaftEntry,
    ServerState,
    StateReader,
    is_answer,
    lacks,
    show_log,
)


class DamageFinder:
    """Follows the calls of a run, and says for each whether it does something that Raft forbids.

    ``servers``: each after its last call. ``committed``: by position, the entry and the term of its commit.
    """

    def __init__(self, layout: Layout, names: str) -> None:
        self.servers = {name: ShownServer(name, "follower", 0, ()) for name in names}
        self.committed: dict[int, tuple[RaftEntry, int]] = {}
        self._reader = StateReader(layout, names, is_request)
        self._has_positions = False
        self._quorum = len(names) // 2 + 1
        self._invariants = Invariants(layout)
        self._reads = _ReadWatcher()
        self._has_commit = layout.has_commit
        self._heard = {name: {name} for name in names}  # in its current term
        self._alarms: dict[str, object] = {}
        self._sent_with: dict[str, Log] = dict.fromkeys(names, ())  # its log when it last sent to another server

    def damage_of(self, call: ServerCall, server: Any) -> Broken | None:
        """The forbidden action of this call, if it has one."""
        name = call.server
        state = self._reader.read(name, server)
        old = self.servers[name]
        new = self.servers[name] = ShownServer(name, state.role, state.term, state.log, state.vote, state.dropped)
        if state.unreadable or call.has_raised:  # the call's own failure says more
            return None
        has_sent = any(receiver != CLIENT for receiver, _ in call.sent)
        broken_invariant = self._check_invariants(call, state, has_sent=has_sent)
        details = {
            "A server leads without a quorum's votes": self._check_election(call, old, new),
            "A timer is not restarted": self._check_alarm(call, server),
        }
        self._has_positions = state.has_positions
        if self._has_positions:
            details["An entry is lost"] = self._check_dropped_entries(call, old, new)
            details["An entry is committed too early"] = self._check_commit(call, state.commit, new)
            details["A leader lacks a committed entry"] = self._check_leader_completeness(new)
        if has_sent:
            self._sent_with[name] = new.log
        forbidden = next((Broken(kind, detail) for kind, detail in details.items() if detail), None)
        wrong_read = self._reads.damage_of(call, old.log, state, self._committed_log())
        return broken_invariant or forbidden or wrong_read

    def commit_of(self, name: str) -> int | None:
        """The server's `commit` after its last call, or None if it has no such attribute."""
        return self._reader.states[name].commit if self._has_commit else None

    def lost(self) -> list[tuple[int, int]]:
        """The index of each leader that lacks a committed entry, with the first such position."""
        lost = []
        for index, server in enumerate(self.servers.values()):
            if position := self._first_lacking(server):
                lost.append((index, position))
        return lost

    def _committed_log(self) -> Log | None:
        """The entries that some server has committed, or None if the servers do not show that."""
        if self._has_commit and self._has_positions:
            return tuple(entry for entry, _ in self.committed.values())
        return None

    def _check_invariants(self, call: ServerCall, state: ServerState, *, has_sent: bool) -> Broken | None:
        try:
            if call.event in ("start", "restart"):
                self._invariants.after_restart(call.server, state)
            else:
                self._invariants.after_call(call.server, state, has_sent=has_sent)
        except Broken as broken:
            return broken
        return None

    def _check_election(self, call: ServerCall, old: ShownServer, new: ShownServer) -> str:
        if new.term != old.term:
            self._heard[new.name] = {new.name}
        heard = self._heard[new.name]
        if call.sender in self.servers:
            heard.add(str(call.sender))
        if new.role == old.role == "leader" and new.term != old.term:
            return f"{new.name} goes from term {old.term} to {new.term}, and stays the leader without an election"
        if new.role == "leader" and old.role != "leader" and len(heard) < self._quorum:
            count = f"only {len(heard)} of {len(self.servers)} servers, itself included"
            return f"{new.name} becomes the leader of term {new.term}, in which it has heard from {count}"
        return ""

    def _check_alarm(self, call: ServerCall, server: Any) -> str:
        """Describe the damage if a timeout expired and the server left its alarm unchanged, or else return ""."""
        old = self._alarms.get(call.server)
        self._alarms[call.server] = new = getattr(server, "alarm", None)
        is_stuck = call.event == "alarm" and new == old
        return f"{call.server}'s timeout expires, and its `alarm` is not set to a later time" if is_stuck else ""

    def _check_dropped_entries(self, call: ServerCall, old: ShownServer, new: ShownServer) -> str:
        if call.event == "restart":
            before = self._sent_with[new.name]
            for position, entry in enumerate(before, 1):
                if lacks(new.log, position, entry):
                    lost = f"{show_log((entry,))} at position {position}"
                    return f"{new.name} restarts without {lost}, which it had when it sent its last message"
            return ""
        for position, entry in enumerate(old.log, 1):
            if lacks(new.log, position, entry):
                if entry.term == new.term:
                    return f"{new.name} drops {show_log((entry,))}, which came from the leader of its current term"
                if self.committed.get(position, [None])[0] == entry:
                    return f"{new.name} drops {show_log((entry,))}, which is committed"
        return ""

    def _check_commit(self, call: ServerCall, commit: int, new: ShownServer) -> str:
        """Record newly committed entries, and describe a commit that comes too early. Otherwise the text is empty.

        A server shows that it takes an entry for committed by its `commit`, or by an answer to a client.
        """
        count = min(commit, len(new.log))
        requests = [entry.request for entry in new.log]
        for receiver, message in call.sent:
            if receiver == CLIENT and is_answer(message) and message.get("request") in requests:
                count = max(count, requests.index(message["request"]) + 1)
        agrees = not any(lacks(new.log, position, entry) for position, (entry, _) in self.committed.items())
        if count <= len(self.committed) or not agrees:
            return ""
        known = len(self.committed)
        for position, entry in enumerate(new.log[known:count], known + 1):
            self.committed[position] = (entry, new.term)
        last = new.log[count - 1]
        if last == IN_SNAPSHOT:
            return ""
        copies = self._copies(count, last)
        claim = f"{new.name} treats {show_log((last,))} as committed"
        if copies < self._quorum:
            return f"{claim}, which only {copies} of {len(self.servers)} servers have"
        has_counted = new.role == "leader" and call.sender != CLIENT  # a retry may get what an earlier leader committed
        if has_counted and copies < len(self.servers) and not self._has_own_entry_on_quorum(new):
            return f"{claim}, although no quorum has an entry of its own term {new.term}"
        return ""

    def _copies(self, position: int, entry: RaftEntry) -> int:
        """The number of servers that have this entry at this position."""
        return len([each for each in self.servers.values() if not lacks(each.log, position, entry)])

    def _has_own_entry_on_quorum(self, leader: ShownServer) -> bool:
        for position, entry in enumerate(leader.log, 1):
            if entry.term == leader.term and self._copies(position, entry) >= self._quorum:
                return True
        return False

    def _check_leader_completeness(self, server: ShownServer) -> str:
        if position := self._first_lacking(server):
            entry, term = self.committed[position]
            without = f"{server.name} leads term {server.term} without {show_log((entry,))}"
            return f"{without}, which was committed at position {position} in term {term}"
        return ""

    def _first_lacking(self, server: ShownServer) -> int:
        """The first position committed in or before a leader's term that its log lacks, or 0 if there is none."""
        if server.role == "leader" and self._has_positions:
            for position, (entry, term) in self.committed.items():
                if term <= server.term and lacks(server.log, position, entry):
                    return position
        return 0


def first_damage(simulation: Simulation, layout: Layout, steps: list[SimulationStep]) -> Broken | None:
    """Play the steps up to their first damage, and return it. None if they have none."""
    examiner = DamageFinder(layout, simulation.names)
    found = []

    def stop_at_damage(call: ServerCall, server: Any) -> None:
        if damage := examiner.damage_of(call, server):
            found.append(damage)
            raise damage

    simulation.play(steps, new_world=partial(RecordingWorld, stop_at_damage, finds_changes=False))
    return found[0] if found else None


# Wrong reads, explained by what their server knew at that moment


class _GivenNumber(NamedTuple):
    """A number that a client has got, from a server in this term."""

    number: int
    server: str
    term: int


class _ReadWatcher:
    """Follows the calls of a run, and finds an answer to a read that is too low or too high."""

    def __init__(self) -> None:
        self._highest = _GivenNumber(0, "", 0)
        self._highest_before: dict[str, _GivenNumber] = {}  # by read
        self._lengths: dict[tuple[str, str], int] = {}  # by server and read: of the log when the read arrived

    def damage_of(self, call: ServerCall, old_log: Log, state: ServerState, committed: Log | None) -> Broken | None:
        """The wrong answer of this call. ``committed``: by any server so far, or None if the servers do not show it."""
        if call.sender == CLIENT and call.message and call.message["kind"] == "read":
            self._highest_before.setdefault(call.message["request"], self._highest)
            self._lengths.setdefault((call.server, call.message["request"]), len(old_log))
        damage = None
        for receiver, message in call.sent:
            if receiver == CLIENT and _is_well_formed(message):
                request, number = message["request"], message["number"]
                if request in self._highest_before:
                    damage = damage or self._judge(call.server, request, number, state, committed)
                if number > self._highest.number:
                    self._highest = _GivenNumber(number, call.server, state.term)
        return damage

    def _judge(self, name: str, read: str, number: int, state: ServerState, committed: Log | None) -> Broken | None:
        answers = f"{name} answers “{read}” with the number {number}"
        before = self._highest_before[read]
        if number < before.number:
            given = f"{before.server} gave out {before.number} in term {before.term}, before this read began"
            facts = [f"{answers}, but {given}"]
            if state.term < before.term:
                facts.append(f"{name} is still in term {state.term}")
            if committed is not None:
                facts += self._describe_commit(name, read, state)
            return Broken(REAL_TIME, ". ".join(facts))
        if committed is not None and IN_SNAPSHOT not in committed:
            count = len({entry.request for entry in committed} - {BLANK})
            if number > count:
                return Broken("A read runs ahead", f"{answers}, but the count of the committed requests is {count}")
        return None

    def _describe_commit(self, name: str, read: str, state: ServerState) -> list[str]:
        """What a leader had not yet committed when it answered, in at most one sentence."""
        if state.role != "leader":
            return []
        committed = state.log[: state.commit]
        if IN_SNAPSHOT not in committed[-1:] and all(entry.term != state.term for entry in committed):
            return [f"{name}'s commit is {state.commit}, so it has committed no entry of its own term {state.term} yet"]
        first_new = self._lengths.get((name, read), len(state.log)) + 1
        if state.commit < first_new <= len(state.log):
            return [f"{name}'s commit is {state.commit}, and its first entry after the read has position {first_new}"]
        return []


def _is_well_formed(message: Mapping[str, Any]) -> bool:
    return is_answer(message) and isinstance(message.get("request"), str) and type(message.get("number")) is int


# State that the servers share by mistake, as an attribute of their class

_CONTAINERS = (list, set, dict, deque)


def describe_shared_state(simulation: Simulation, steps: list[SimulationStep]) -> str:
    """Sentences about a list, set or dictionary of the class that the servers write to, or "" if there is none."""
    shared = _containers_of(simulation.server)
    texts = {name: repr(value) for name, value in shared.items()}
    first_changes: dict[str, ServerCall] = {}

    def look(call: ServerCall, _server: Any) -> None:
        for name, value in shared.items():
            if repr(value) != texts[name]:
                first_changes.setdefault(name, call)

    if shared:
        simulation.play(steps, new_world=partial(RecordingWorld, look, finds_changes=False))
    for name, value in shared.items():
        if call := first_changes.get(name):
            when = f"in step {call.step}" if call.step else "when it starts"
            evidence = f"{call.server} changes it for all of them {when}"
        elif any(server in value for server in simulation.names):  # earlier runs have filled it
            evidence = "It still holds the names of servers from earlier runs"
        else:
            continue
        cause = f"All servers share one `{name}`, because it is an attribute of their class. {evidence}."
        return f"{cause} Give each server its own, by assigning to `self.{name}` in a method."
    return ""


def _containers_of(server: type) -> dict[str, Any]:
    attributes: dict[str, Any] = {}
    for kind in reversed(server.__mro__):
        attributes |= vars(kind)
    return {name: value for name, value in attributes.items() if isinstance(value, _CONTAINERS) and name[:2] != "__"}


# Livelocks: the calls that keep repeating in a step without progress

#: A call repeats if it comes this often. So many different ones are named.
_OFTEN, _NAMED = 3, 5


class CallAndState(NamedTuple):
    call: ServerCall
    server: ShownServer  # after the call


def describe_repeats(step: Sequence[CallAndState]) -> str:
    """Sentences about the second half of a step's calls, in which the servers have settled into their loop."""
    late = step[len(step) // 2 :]
    if not late:
        return "No timeout expires, and no message is sent."
    counts = Counter(_in_words(call) for call, server in late if call.sender != CLIENT or server.role == "leader")
    repeated = [f"\n    {text}" for text, count in counts.items() if count >= _OFTEN]
    calls = f"\nThese calls keep repeating:{''.join(repeated[:_NAMED])}" if repeated else ""
    return _describe_elections(late) + calls


def _describe_elections(late: Sequence[CallAndState]) -> str:
    candidates: defaultdict[int, set[str]] = defaultdict(set)  # by term
    for _, server in late:
        if server.role == "candidate":
            candidates[server.term].add(server.name)
    leaders = {server.term for _, server in late if server.role == "leader"}
    if len(leaders) > 1:
        return "One leader after another is elected and deposed."
    if leaders or len(candidates) < _OFTEN:
        last = {server.name: server for _, server in late}
        states = [f"{name} has the role “{each.role}” in term {each.term}" for name, each in sorted(last.items())]
        return f"In the end, {', and '.join(states)}."
    standing = sorted(set().union(*candidates.values()))
    who = " and ".join(standing)
    split_terms = [term for term, names in candidates.items() if len(names) > 1]
    if 2 * len(split_terms) > len(candidates):
        return f"A split vote repeats: {who} stand for election in the same terms."
    text = f"The elections of {who} fail again and again."
    for call, _ in late:
        if call.server not in standing and call.message and "alarm" in call.changed:
            return f"{text} {call.server} never stands, because {_arrival(call)} postpones its timeout."
    return text


def _in_words(call: ServerCall) -> str:
    cause = f"{call.server} gets {_arrival(call)}" if call.message else f"{call.server}'s timeout expires"
    kinds = dict.fromkeys(f"“{message.get('kind')}”" for _, message in call.sent)
    return f"{cause}, and it sends {' and '.join(kinds) or 'nothing'}."


def _arrival(call: ServerCall) -> str:
    """Name the message that a call received, by its sender and its kind."""
    sender = "a client" if call.sender == CLIENT else call.sender
    return f"{sender}'s “{(call.message or {}).get('kind')}”"
