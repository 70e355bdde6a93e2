"""The reader's servers in one thread, with their messages, disks and clocks. Nothing happens without a step."""

from collections.abc import Mapping
from functools import cache, partial
from itertools import permutations
from typing import Any

from pghc.course.raft.devices import Clock, MemoryDisk, from_json, to_json
from pghc.course.raft.simulation.judge import NEVER_REST, Broken, Judge
from pghc.course.raft.simulation.random_runs import SIMILAR_REQUESTS, is_untidy
from pghc.course.raft.state import NAME_ENDING, WITHOUT_LOG, Layout, ServerState, StateReader, is_answer

NAMES = "ABCDEFG"
CLIENT = "client"
#: A step with more calls of the servers counts as endless.
CALLS_PER_STEP = 20_000

_CAMPAIGN_ALARMS = 10
_LOSSY_SECONDS = 3
_DRINKS = ("tea", "milk", "soup", "cider", "coffee", "juice", "broth", "mate", "water", "cocoa", "lassi", "chai")


class World:
    """The reader's servers with a simulated network, disks and clocks.

    A link is the names of its sender and its receiver, such as "AB".

    ``events``: the sender, receiver and message of each delivery since `begin_step`. ``calls`` also counts alarms.
    Without ``has_clients``, the servers only have to elect leaders.
    """

    def __init__(
        self,
        server: type,
        names: str,
        seed: int,
        judge: Judge,
        *,
        has_clients: bool = True,
        layout: Layout = WITHOUT_LOG,
    ) -> None:
        self.names = names
        self.has_clients = has_clients
        self._is_untidy = is_untidy(seed)
        #: The names that the reader's code gets for the servers and the clients, and what they stand for
        self._short_names = {self._full_name(name): name for name in names}
        self._wrong_client: Broken | None = None  # raised after the call, where the reader's code cannot catch it
        self._has_sent = False
        self.judge = judge
        self.servers: dict[str, Any] = {}
        self.events: list[tuple[str, str, dict[str, Any]]] = []
        self.lost_a_save = False
        self._class = server
        self.calls = 0
        self.most_calls = CALLS_PER_STEP
        self._reader = StateReader(layout, names, is_request)
        self.states = self._reader.states
        self._lost_replies: set[tuple[str, str]] | None = None  # during `run_lossy`: each link and kind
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
        """Replace a server by a new object with its old disk, or start it for the first time.

        The crash comes at the worst time, directly after its last message. No other server can tell.
        """
        disk = self._disks[name]
        self.lost_a_save = disk.text != self._saved_before_sending[name]
        disk.text = self._saved_before_sending[name]
        others = [self._full_name(other) for other in self.names if other != name]
        network = partial(self._send_to_full_name if self._is_untidy else self._send, name)
        self.servers[name] = self._class(self._full_name(name), others, network, disk, self._clocks[name])
        state = self._read(name)
        for rule in self.judge.rules:
            rule.after_restart(name, state)

    def ring(self, name: str) -> None:
        """Let a server's timeout expire.

        Only this server's clock jumps to its alarm, so the clocks drift apart without limit.
        """
        self._times[name] = max(self._times[name], self.servers[name].alarm)
        self.servers[name].on_alarm()
        self._after_call(name)

    def campaign(self, name: str) -> None:
        """Ring a server's alarm until its term is above all others. A leader's alarm rings once."""
        highest = max(state.term for state in self.states.values())
        for _ in range(min(highest - self.states[name].term + 1, _CAMPAIGN_ALARMS)):
            self.ring(name)
            if self.states[name].role == "leader":
                return

    def deliver(self, link: str, pick: int) -> None:
        if waiting := self._in_flight[link]:
            self._delivered[link].append(waiting.pop(pick % len(waiting)))
            self.repeat(link, -1)

    def repeat(self, link: str, pick: int) -> None:
        """Deliver again one of the messages that this link has delivered."""
        if old := self._delivered[link]:
            message = from_json(old[pick % len(old)])
            if self._lost_replies is None:
                self._arrive(link[0], link[1], message)
            else:
                self._arrive_and_lose_first_reply(link, message, self._lost_replies)

    def lose(self, link: str) -> None:
        self._in_flight[link].clear()

    def talk(self, names: str) -> None:
        """Deliver the messages between these servers in order, with all replies."""
        links = _links(names)
        while busy := [link for link in links if self._in_flight[link]]:
            for link in busy:
                self.deliver(link, 0)

    def ask(self, name: str, kind: str) -> None:
        """Send a new client request of this kind to a server."""
        self.send_request(name, self.new_request(kind))

    def retry(self, name: str, pick: int) -> None:
        """Resend the earlier client request that ``pick`` selects to a server, if there is one."""
        if requests := self.judge.requests:
            self.send_request(name, requests[pick % len(requests)])

    def run_lossy(self, names: str) -> None:
        """These servers run for a while. On each link, the first reply to each kind of message is lost."""
        self._lost_replies = set()
        self.pass_time(names, _LOSSY_SECONDS)
        self._lost_replies = None

    def pass_time(self, names: str, seconds: float, fast_clocks: Mapping[str, float] | None = None) -> None:
        """Run the servers ``names`` for so many simulated seconds.

        Alarms ring on time, and messages take no time. ``fast_clocks``: the speeds that are not 1.
        """
        speeds = {**dict.fromkeys(names, 1.0), **(fast_clocks or {})}
        while seconds > 0:
            waits = {name: max(self.servers[name].alarm - self._times[name], 0) / speeds[name] for name in names}
            jump = min(seconds, *waits.values())
            seconds -= jump
            for name in names:
                self._times[name] += jump * speeds[name]
                if waits[name] == jump:
                    self.ring(name)
            self.talk(names)

    def new_request(self, kind: str) -> str:
        if kind == "read":
            request = f"read R{len(self.judge.reads) + 1}"
        elif self._is_untidy and len(self.judge.requests) < len(SIMILAR_REQUESTS):
            request = SIMILAR_REQUESTS[len(self.judge.requests)]
        else:
            lap, index = divmod(len(self.judge.requests), len(_DRINKS))
            request = _DRINKS[index] + (str(lap + 1) if lap else "")
        self.judge.record_request(kind, request)
        self._short_names[_client_of(request)] = CLIENT
        return request

    def send_request(self, name: str, request: str) -> None:
        kind = "read" if request in self.judge.reads else "request"
        self._arrive(CLIENT, name, {"kind": kind, "term": 0, "request": request})

    def _arrive(self, sender: str, receiver: str, message: dict[str, Any]) -> None:
        self.events.append((sender, receiver, message))
        if self._is_untidy:
            sender = _client_of(message["request"]) if sender == CLIENT else self._full_name(sender)
        try:
            self.servers[receiver].on_message(sender, **message)
        except TypeError as error:
            if error.__traceback__ and error.__traceback__.tb_next:  # the method has begun
                raise
            detail = f"the keys of {message} become its arguments, after the sender. But {error}"
            raise Broken("A message does not fit on_message", detail) from None
        self._after_call(receiver)

    def _full_name(self, name: str) -> str:
        return name + NAME_ENDING if self._is_untidy else name

    def _send_to_full_name(self, sender: str, receiver: str, message: dict[str, Any]) -> None:
        if receiver not in self._short_names:
            raise ValueError(f"{sender} sends to {receiver!r}, which is not the name of a server or of a client")
        self._send(sender, self._short_names[receiver], message)
        request = message.get("request")
        if self._short_names[receiver] == CLIENT and is_answer(message) and receiver != _client_of(request):
            detail = f"{sender} sends the number of “{request}” to the {receiver}"
            self._wrong_client = Broken("An answer goes to the wrong client", detail)

    def _send(self, sender: str, receiver: str, message: dict[str, Any]) -> None:
        self._saved_before_sending[sender] = self._disks[sender].text
        text = to_json({**message})
        if receiver == CLIENT:
            if is_answer(message):
                self._answers.append(from_json(text))
                self.events.append((sender, CLIENT, self._answers[-1]))
        elif (link := f"{sender}{receiver}") in self._in_flight:
            self._in_flight[link].append(text)
            self._has_sent = True
        else:
            raise ValueError(f"{sender} sends to {receiver!r}, which is neither another server nor a client")

    def _arrive_and_lose_first_reply(self, link: str, message: dict[str, Any], lost: set[tuple[str, str]]) -> None:
        way_back = self._in_flight[link[::-1]]
        earlier = len(way_back)
        self._arrive(link[0], link[1], message)
        question = (link, str(message.get("kind")))
        if len(way_back) > earlier and question not in lost:
            lost.add(question)
            del way_back[earlier:]

    def _read(self, name: str) -> ServerState:
        """A server's current state. Raises `Broken` if its attributes cannot be interpreted."""
        state = self._reader.read(name, self.servers[name])
        if state.unreadable:
            raise Broken("The check cannot read your server", state.unreadable)
        return state

    def _after_call(self, name: str) -> None:
        """Judge a server's new state and its answers, and end a step that has too many calls.

        The judge works between calls, where the reader's code cannot catch its verdict.
        """
        state = self._read(name)
        for rule in self.judge.rules:
            rule.after_call(name, state, has_sent=self._has_sent)
        self._has_sent = False
        while self._answers:
            self.judge.check_answer(self._answers.pop(0))
        if self._wrong_client:
            raise self._wrong_client
        self.judge.check_servers(name, state, self.servers)
        self.calls += 1
        if self.calls > self.most_calls:
            raise Broken(NEVER_REST, f"one step has over {CALLS_PER_STEP:,} messages and timeouts")


def is_request(text: str) -> bool:
    """Whether a client of the simulation may use this id."""
    stem = text.rstrip("0123456789")
    return stem in _DRINKS or stem == "read R"


def _client_of(request: object) -> str:
    return f"{CLIENT} of {request}"


@cache
def _links(names: str) -> tuple[str, ...]:
    """All directed links between the servers, each as the sender's letter followed by the receiver's."""
    return tuple(sender + receiver for sender, receiver in permutations(names, 2))
