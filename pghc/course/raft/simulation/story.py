"""Tells a simulated run: a moment of the figure for each step, and several for a last step in which it fails."""

from functools import partial
from textwrap import shorten
from typing import Any

from pghc.course.raft.moments import Moment
from pghc.course.raft.simulation.diagnosis import CallAndState, DamageFinder
from pghc.course.raft.simulation.judge import Broken
from pghc.course.raft.simulation.playing import Simulation
from pghc.course.raft.simulation.recording import RecordingWorld, ServerCall
from pghc.course.raft.simulation.steps import LONG_STEPS, SimulationStep
from pghc.course.raft.simulation.trace import Trace
from pghc.course.raft.simulation.world import CLIENT, World
from pghc.course.raft.state import Layout, is_answer

#: A panel has room for a title with this many characters.
_CHARACTERS = 160
#: An unfolded step keeps this many of its first moments, and of its last.
_UNFOLDED = 4


class SimulationStory:
    """Replays a run to collect the panels of its figure and its trace.

    `tell` fills ``moments``, ``trace``, and ``last_step`` with the calls of the step that has failed.
    """

    def __init__(self, simulation: Simulation, layout: Layout, *, ends_at_damage: bool = False) -> None:
        self.last_step: list[CallAndState] = []
        self.moments: list[Moment] = []
        self.trace = Trace()
        self._simulation = simulation
        self._ends_at_damage = ends_at_damage
        self._hides_positions = layout.compacts and not layout.is_readable
        self._examiner = DamageFinder(layout, simulation.names)
        self._inner: list[Moment] = []  # after the notable calls of the current step
        self._answers: set[str] = set()

    def tell(self, steps: list[SimulationStep]) -> Broken | None:
        """Play the steps, and return their failure."""
        broken = self._simulation.play(steps, self._after_step, partial(RecordingWorld, self._after_call))
        if broken and self.moments:
            if steps[len(self.trace.titles) - 1].kind in LONG_STEPS:
                self._unfold_last_step()
            if self.trace.damage is None:
                self.trace.damage = (len(self.trace.calls) - 1, "")
                self.moments[-1] = self.moments[-1]._replace(damage="The check notices the failure here")
        return broken

    def _after_call(self, call: ServerCall, server: Any) -> None:
        calls = self.trace.calls
        if calls and calls[-1].step != call.step:
            self._inner = []
            self.last_step = []
        calls.append(call)
        old = self._examiner.servers[call.server]
        damage = self._examiner.damage_of(call, server)
        new = self._examiner.servers[call.server]
        self.last_step.append(CallAndState(call, new))
        mark = ""
        if damage and self.trace.damage is None:
            self.trace.damage = (len(calls) - 1, damage.detail)
            mark = _damage_caption(damage.detail)
        news = [answer for answer in _describe_answers(call.server, call.sent) if answer not in self._answers]
        self._answers.update(news)
        if new.role == "leader" and old.role != "leader":
            news.insert(0, f"{new.name} leads term {new.term}")
        if new.log[: len(old.log)] != old.log and not self._hides_positions:
            news.append(f"{new.name} replaces entries")
        if news or mark:
            self._inner.append(self._moment_after(call, news)._replace(damage=mark))
        if damage and self._ends_at_damage:
            raise damage

    def _after_step(self, world: World, step: SimulationStep) -> None:
        sentences = [_describe_step(world, step)]
        for sender, receiver, message in world.events:
            sentences += _describe_answers(sender, [(receiver, message)])
        arrow = None
        if step.kind in ("deliver", "repeat", "talk") and world.events:
            sender, receiver, _ = world.events[0]
            arrow = (world.names.index(sender), world.names.index(receiver))
        self.trace.titles.append(sentences[0])
        number = len(self.trace.titles)
        moment = self._moment(sentences, arrow)._replace(label=str(number))
        if self.trace.damage and self.trace.calls[self.trace.damage[0]].step == number:
            moment = moment._replace(damage=_damage_caption(self.trace.damage[1]))
        self.moments.append(moment)

    def _unfold_last_step(self) -> None:
        """Replace the last step's moment by moments of its notable calls, because it may contain whole elections."""
        whole = self.moments.pop()
        last_call = self.trace.calls[-1]
        inner = self._inner if str(last_call.step) == whole.label else []
        ending = self._moment_after(last_call, [])
        if not inner or inner[-1].label != ending.label:
            inner.append(ending)
        kept = [
            moment
            for index, moment in enumerate(inner)
            if moment.damage or index < _UNFOLDED or index >= len(inner) - _UNFOLDED
        ]
        kept[0] = kept[0]._replace(text=f"{self.trace.titles[-1]}. {kept[0].text}")
        self.moments += kept

    def _moment_after(self, call: ServerCall, news: list[str]) -> Moment:
        """The moment after the latest call."""
        names = self._simulation.names
        message = call.message or {}
        arrow = None
        if call.sender is None:
            cause = f"{call.server}'s timeout expires"
        elif call.sender == CLIENT:
            cause = f"{call.server} gets the {message['kind']} {message['request']}"
        else:
            cause = f"{call.server} gets {call.sender}'s “{message.get('kind')}” of term {message.get('term')}"
            arrow = (names.index(call.sender), names.index(call.server))
        return self._moment([cause, *news], arrow)._replace(label=f"{call.step}, call {len(self.trace.calls) - 1}")

    def _moment(self, sentences: list[str], arrow: tuple[int, int] | None) -> Moment:
        """A snapshot of the servers for the figure, with the sentences as its caption."""
        examiner = self._examiner
        text = shorten(". ".join(dict.fromkeys(sentences)), _CHARACTERS)
        committed = {(position, entry) for position, (entry, _) in examiner.committed.items()}
        servers = list(examiner.servers.values())
        if self._simulation.invariant:  # the figure must show all that the invariant could see
            servers = [server._replace(commit=examiner.commit_of(server.name)) for server in servers]
        return Moment(text, servers, committed, arrow, examiner.lost())


def _damage_caption(damage: str) -> str:
    return f"The damage: {damage}"


def _describe_answers(server: str, sent: list[tuple[str, dict[str, Any]]]) -> list[str]:
    to_clients = [message for receiver, message in sent if receiver == CLIENT and is_answer(message)]
    return [
        f"{server} answers {message.get('request')} with the number {message.get('number')}" for message in to_clients
    ]


def _describe_messages(world: World) -> str:
    """The kinds of the step's messages between servers, with the term of each one whose receiver is in another term."""
    kinds = []
    for _, receiver, message in world.events:
        if receiver != CLIENT:
            is_current = message.get("term") == getattr(world.servers[receiver], "term", None)
            kinds.append(f"“{message.get('kind')}”" + ("" if is_current else f" of term {message.get('term')}"))
    return ", ".join(dict.fromkeys(kinds))


def _describe_step(world: World, step: SimulationStep) -> str:
    one, other = step.names[0], step.names[-1]
    group = f"{', '.join(step.names[:-1])} and {other}"
    messages = [message for _, receiver, message in world.events if receiver != CLIENT]
    first = messages[0] if messages else {}
    arrival = f"{other} gets {one}'s “{first.get('kind')}” of term {first.get('term')}"
    crash = "crashes after it sends and before it saves, and restarts" if world.lost_a_save else "restarts"
    return {
        "alarm": f"{one}'s timeout expires",
        "campaign": f"{one}'s timeout expires" + (f" {world.calls} times" if world.calls > 1 else ""),
        "deliver": arrival,
        "repeat": f"{arrival} a second time",
        "talk": f"{group} exchange {_describe_messages(world)}",
        "lose": f"{one}'s messages to {other} are lost",
        "restart": f"{one} {crash}",
        "request": f"{one} gets the request {first.get('request')}",
        "retry": f"{one} gets a retry of {first.get('request')}",
        "read": f"{one} gets {first.get('request')}",
        "lossy": f"Only {group} run, and the first reply to each kind of message is lost",
        "hurry": f"Only {group} run, and {one}'s clock is fast",
        "serve": "The leader gets one request, and nothing fails",
        "calm": f"Only {group} run, without faults, and clients ask them",
    }[step.kind]
