"""The reader's servers in one thread, with their messages, disks and clocks. Nothing happens without a step."""

from __future__ import annotations

from functools import cache, partial
from itertools import permutations
from typing import Any

from pghc.lab._raft.devices import Clock, MemoryDisk, from_json, to_json
from pghc.lab._raft.simulation.judge import Broken, Judge

NAMES = "ABCDEFG"
CLIENT = "client"
#: A quorum has this much simulated time to answer. Its clients ask again each second.
CALM_SECONDS = 60
#: Then its leader must stay for this long.
IDLE_SECONDS = 10
#: A step with more calls of the servers counts as endless.
CALLS_PER_STEP = 20_000

_CAMPAIGN_ALARMS = 10
_DRINKS = ("tea", "milk", "soup", "cider", "coffee", "juice", "broth", "mate", "water", "cocoa", "lassi", "chai")


class World:
    """A link is the names of its sender and its receiver, such as "AB".

    ``events``: the sender, receiver and message of each delivery since `begin_step`. ``calls`` also counts alarms.
    Without ``has_clients``, the servers only have to elect leaders.
    """

    def __init__(self, server: type, names: str, seed: int, judge: Judge, *, has_clients: bool = True) -> None:
        self.names = names
        self._has_clients = has_clients
        self._has_sent = False
        self.judge = judge
        self.servers: dict[str, Any] = {}
        self.events: list[tuple[str, str, dict[str, Any]]] = []
        self.lost_a_save = False
        self._class = server
        self.calls = 0
        self._answers: list[dict[str, Any]] = []
        self._in_flight: dict[str, list[str]] = {link: [] for link in _links(names)}
        self._delivered: dict[str, list[str]] = {link: [] for link in _links(names)}
        self._times = dict.fromkeys(names, 0.0)
        self._clocks = {name: Clock(partial(self._times.__getitem__, name), f"{seed}{name}") for name in names}
        self._disks = {name: MemoryDisk() for name in names}
        self._saved_before_sending = {name: disk.text for name, disk in self._disks.items()}
        for name in names:
            self.restart(name)

    def begin_step(self) -> None:
        self.events = []
        self.calls = 0

    def restart(self, name: str) -> None:
        """The crash comes at the worst time, directly after its last message. No other server can tell."""
        disk = self._disks[name]
        self.lost_a_save = disk.text != self._saved_before_sending[name]
        disk.text = self._saved_before_sending[name]
        others = [other for other in self.names if other != name]
        self.servers[name] = self._class(name, others, partial(self._send, name), disk, self._clocks[name])
        for rule in self.judge.rules:
            rule.after_restart(name, self.servers[name])

    def ring(self, name: str) -> None:
        """Only this server's clock jumps to its alarm, so the clocks drift apart without limit."""
        self._times[name] = max(self._times[name], self.servers[name].alarm)
        self.servers[name].on_alarm()
        self._after_call(name)

    def campaign(self, name: str) -> None:
        """Ring until its term is above all others. A leader's alarm rings once."""
        server = self.servers[name]
        highest = max(each.term for each in self.servers.values())
        for _ in range(min(highest - server.term + 1, _CAMPAIGN_ALARMS)):
            self.ring(name)
            if server.role == "leader":
                return

    def deliver(self, link: str, pick: int) -> None:
        if waiting := self._in_flight[link]:
            self._delivered[link].append(waiting.pop(pick % len(waiting)))
            self.repeat(link, -1)

    def repeat(self, link: str, pick: int) -> None:
        if old := self._delivered[link]:
            self._arrive(link[0], link[1], from_json(old[pick % len(old)]))

    def lose(self, link: str) -> None:
        self._in_flight[link].clear()

    def talk(self, names: str) -> None:
        """Deliver the messages between these servers in order, with all replies."""
        links = _links(names)
        while busy := [link for link in links if self._in_flight[link]]:
            for link in busy:
                self.deliver(link, 0)

    def ask(self, name: str, kind: str) -> None:
        self._ask(name, self._new(kind))

    def retry(self, name: str, pick: int) -> None:
        if requests := self.judge.requests:
            self._ask(name, requests[pick % len(requests)])

    def calm(self, quorum: str, idle: int) -> None:
        """Only ``quorum`` runs, without faults. It must answer a new request, and then all earlier ones."""
        if self._has_clients:
            self._demand(quorum, [self._new("request")])
            self._demand(quorum, self.judge.requests)
        else:
            self._demand_leader(quorum)
        if self.judge.reads:
            self._demand_read(quorum)
        if idle:
            self._pass_time(quorum, IDLE_SECONDS)  # the answers may not have needed every server
            terms = [self.servers[name].term for name in quorum]
            self._pass_time(quorum, IDLE_SECONDS)
            if terms != [self.servers[name].term for name in quorum]:
                raise Broken("The leader does not last", "a new term begins, although no message is lost or late")

    def serve(self, count: int) -> None:
        """All servers run without faults, and get so many requests, one after the other."""
        for _ in range(count):
            self.begin_step()
            self._demand(self.names, [self._new("request")])
        self._pass_time(self.names, IDLE_SECONDS)

    def _demand_leader(self, quorum: str) -> None:
        servers = [self.servers[name] for name in quorum]
        for _ in range(CALM_SECONDS):
            self._pass_time(quorum, 1)
            terms = {server.term for server in servers}
            if len(terms) == 1 and any(server.role == "leader" for server in servers):
                return
        raise _no_progress("agree on a term and its leader")

    def _demand(self, quorum: str, requests: list[str]) -> None:
        """Even a request that has a number must be answered, since its client may have lost the first answer."""
        start = len(self.events)
        for _ in range(CALM_SECONDS):
            for request in requests:
                for name in quorum:
                    self._ask(name, request)
            self.talk(quorum)
            answered = {message["request"] for _, receiver, message in self.events[start:] if receiver == CLIENT}
            requests = [request for request in requests if request not in answered]
            if not requests:
                return
            self._pass_time(quorum, 1)
        raise _no_progress(f"answer “{requests[0]}”")

    def _demand_read(self, quorum: str) -> None:
        """Each attempt has a new request id, as with the client of the real servers."""
        start = len(self.judge.reads)
        for _ in range(CALM_SECONDS):
            read = self._new("read")
            for name in quorum:
                self._ask(name, read)
            self.talk(quorum)
            if any(each in self.judge.numbers for each in self.judge.reads[start:]):
                return
            self._pass_time(quorum, 1)
        raise _no_progress("answer a new read")

    def _pass_time(self, names: str, seconds: float) -> None:
        """The clocks run at one speed, alarms ring on time, and messages take no time."""
        while seconds > 0:
            waits = {name: max(self.servers[name].alarm - self._times[name], 0) for name in names}
            jump = min(seconds, *waits.values())
            seconds -= jump
            for name in names:
                self._times[name] += jump
                if waits[name] == jump:
                    self.ring(name)
            self.talk(names)

    def _new(self, kind: str) -> str:
        if kind == "read":
            request = f"read {len(self.judge.reads) + 1}"
        else:
            lap, index = divmod(len(self.judge.requests), len(_DRINKS))
            request = _DRINKS[index] + (str(lap + 1) if lap else "")
        self.judge.asked(kind, request)
        return request

    def _ask(self, name: str, request: str) -> None:
        kind = "read" if request in self.judge.reads else "request"
        self._arrive(CLIENT, name, {"kind": kind, "term": 0, "request": request})

    def _arrive(self, sender: str, receiver: str, message: dict[str, Any]) -> None:
        self.events.append((sender, receiver, message))
        self.servers[receiver].on_message(sender, **message)
        self._after_call(receiver)

    def _send(self, sender: str, receiver: str, message: dict[str, Any]) -> None:
        self._saved_before_sending[sender] = self._disks[sender].text
        text = to_json({**message})
        if receiver == CLIENT:
            self._answers.append(from_json(text))
            self.events.append((sender, CLIENT, self._answers[-1]))
        elif (link := f"{sender}{receiver}") in self._in_flight:
            self._in_flight[link].append(text)
            self._has_sent = True
        else:
            raise ValueError(f"{sender} sends to {receiver!r}, which is neither another server nor a client")

    def _after_call(self, name: str) -> None:
        """The judge works between calls, where the reader's code cannot catch its verdict."""
        for rule in self.judge.rules:
            rule.after_call(name, self.servers[name], has_sent=self._has_sent)
        self._has_sent = False
        while self._answers:
            self.judge.answered(self._answers.pop(0))
        self.judge.look(self.servers)
        self.calls += 1
        if self.calls > CALLS_PER_STEP:
            raise Broken("Your servers never rest", f"one step has over {CALLS_PER_STEP:,} messages and timeouts")


def is_request(text: str) -> bool:
    """Whether a client of the simulation may use this id."""
    stem = text.rstrip("0123456789")
    return stem in _DRINKS or stem == "read "


def _no_progress(task: str) -> Broken:
    detail = f"a quorum can talk for {CALM_SECONDS} simulated seconds, and does not {task}"
    return Broken("There is no progress", detail)


@cache
def _links(names: str) -> tuple[str, ...]:
    return tuple(sender + receiver for sender, receiver in permutations(names, 2))
