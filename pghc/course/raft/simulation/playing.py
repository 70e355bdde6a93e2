"""Plays the steps of a run, and shrinks a run that fails."""

from bdb import BdbQuit
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import combinations

from pghc.course.raft.simulation.judge import (
    EXCEPTION,
    NO_LASTING_LEADER,
    NO_PROGRESS,
    Broken,
    Invariant,
    Judge,
    RunRule,
)
from pghc.course.raft.simulation.steps import SimulationStep
from pghc.course.raft.simulation.world import CALLS_PER_STEP, CLIENT, World
from pghc.course.raft.state import WITHOUT_LOG, Layout
from pghc.errors import raised

#: In a longer run, there are too many pairs of steps to try.
_PAIRS_UP_TO = 24


def take(world: World, step: SimulationStep) -> None:
    """Let the world take one step."""
    match step.kind:
        case "alarm":  # at any time, as if this server's clock ran fast
            world.ring(step.names)
        case "campaign":  # several timeouts, until its term is the highest
            world.campaign(step.names)
        case "deliver":  # any one message of a link, so the others are late
            world.deliver(step.names, step.pick)
        case "talk":  # all messages between some servers, with their replies
            world.talk(step.names)
        case "repeat":  # a message that has arrived before
            world.repeat(step.names, step.pick)
        case "lose":  # all messages on a link
            world.lose(step.names)
        case "restart":  # a new object gets the old disk
            world.restart(step.names)
        case "request" | "read":  # a client asks one server
            world.ask(step.names, step.kind)
        case "retry":  # with an earlier request id
            world.retry(step.names, step.pick)
        case "lossy":  # a quorum runs, and the first reply to each kind of message is lost
            world.run_lossy(step.names)
        case "hurry":  # only in the project: a quorum must elect a leader, with one fast clock
            _elect_with_fast_clock(world, step.names)
        case "serve":  # one request goes to the leader, which must answer
            serve(world, step.names)
        case "calm":  # the last step: a quorum runs without faults, and must answer
            _calm(world, step.names, step.pick)


@dataclass(frozen=True)
class Simulation:
    """The servers and the demands of a run. Each of ``rules`` makes a further rule, which may need the ``layout``."""

    server: type
    names: str
    seed: int
    invariant: Invariant | None
    rules: Sequence[Callable[[], RunRule]] = ()
    has_clients: bool = True
    layout: Layout = WITHOUT_LOG
    most_calls: int = CALLS_PER_STEP

    def play(
        self,
        steps: Sequence[SimulationStep],
        watch: Callable[[World, SimulationStep], None] | None = None,
        new_world: Callable[..., World] = World,
    ) -> Broken | None:
        """The first failure of new servers under these steps. ``watch`` sees each step, also one that fails."""
        judge = Judge(self.invariant, [new_rule() for new_rule in self.rules])
        try:
            world = new_world(
                self.server, self.names, self.seed, judge, has_clients=self.has_clients, layout=self.layout
            )
            world.most_calls = self.most_calls
            for step in steps:
                world.begin_step()
                try:
                    take(world, step)
                finally:
                    if watch:
                        watch(world, step)
        except Broken as broken:
            return broken
        except BdbQuit:  # the reader has left the debugger
            raise
        except (Exception, SystemExit) as error:
            failure = Broken(EXCEPTION, raised(error))
            failure.__cause__ = error
            return failure
        return None


def shrink(
    play: Callable[[list[SimulationStep]], Broken | None], steps: list[SimulationStep], kind: str
) -> list[SimulationStep]:
    """Fewer steps that fail in the same way, and no longer do without any one of them."""

    def fails(fewer: list[SimulationStep]) -> bool:
        broken = play(fewer)
        return broken is not None and broken.kind == kind

    steps = _drop_needless_steps(steps, fails)
    for index in reversed(range(len(steps))):  # one exchange may replace several single messages
        if index < len(steps) and steps[index].kind == "deliver":
            merged = [*steps[:index], SimulationStep("talk", steps[index].names), *steps[index + 1 :]]
            if fails(merged):
                steps = min(steps, _drop_needless_steps(merged, fails), key=len)
    if 2 < len(steps) <= _PAIRS_UP_TO:  # two rivals may each have an election too many
        for fewer in combinations(steps, len(steps) - 2):
            if fails(list(fewer)):
                return shrink(play, list(fewer), kind)
    return steps


def _drop_needless_steps(
    steps: list[SimulationStep], fails: Callable[[list[SimulationStep]], bool]
) -> list[SimulationStep]:
    """Drop the steps that the failure does not need, first long stretches and then single steps."""
    length = len(steps)
    for width in (32, 16, 8, 4, 2, 1):
        for start in reversed(range(0, len(steps), width)):
            if fails(fewer := steps[:start] + steps[start + width :]):
                steps = fewer
    return steps if len(steps) == length else _drop_needless_steps(steps, fails)


# The steps in which a quorum can talk. Each raises `Broken` if it makes no progress

#: A quorum has this much simulated time to answer. Its clients ask again each second.
CALM_SECONDS = 60
#: Then its leader must stay for this long.
IDLE_SECONDS = 10
#: The longest election timeout on such a clock is shorter than the shortest one on the others.
FAST_CLOCK = 4


def _calm(world: World, quorum: str, idle: int) -> None:
    """Run only ``quorum``, without faults. It must answer a new request, and then all earlier ones."""
    if world.has_clients:
        _demand_answers(world, quorum, [world.new_request("request")])
        _demand_answers(world, quorum, world.judge.requests)
    else:
        _demand_leader(world, quorum)
    if world.judge.reads:
        _demand_read(world, quorum)
    if idle:
        world.pass_time(quorum, IDLE_SECONDS)  # the answers may not have needed every server
        terms = [world.states[name].term for name in quorum]
        world.pass_time(quorum, IDLE_SECONDS)
        if terms != [world.states[name].term for name in quorum]:
            raise Broken(NO_LASTING_LEADER, "a new term begins, although no message is lost or late")


def serve(world: World, quorum: str) -> None:
    """A client sends one new request to the leader, and waits for the answer."""
    _demand_answers(world, quorum, [world.new_request("request")], only_leaders=True)


def _elect_with_fast_clock(world: World, quorum: str) -> None:
    """The clock of the first server runs fast, until ``quorum`` elects a leader. That leader need not last."""
    elections = len(world.judge.leaders)
    for _ in range(CALM_SECONDS):
        if _leaders(world, quorum) or len(world.judge.leaders) > elections:
            return
        world.pass_time(quorum, 1, {quorum[0]: FAST_CLOCK})
    raise _no_progress(f"elect a leader while the clock of {quorum[0]} runs {FAST_CLOCK} times as fast")


def _demand_leader(world: World, quorum: str) -> None:
    for _ in range(CALM_SECONDS):
        world.pass_time(quorum, 1)
        terms = {world.states[name].term for name in quorum}
        if len(terms) == 1 and _leaders(world, quorum):
            return
    raise _no_progress("agree on a term and its leader")


def _demand_answers(world: World, quorum: str, requests: list[str], *, only_leaders: bool = False) -> None:
    """Send the requests again each second, and raise `Broken` unless all are answered in time.

    Even a request that has a number must be answered, since its client may have lost the first answer.
    """
    start = len(world.events)

    def unanswered() -> list[str]:
        answered = {message["request"] for _, receiver, message in world.events[start:] if receiver == CLIENT}
        return [request for request in requests if request not in answered]

    for _ in range(CALM_SECONDS):
        receivers = _leaders(world, quorum) if only_leaders else quorum
        for request in unanswered():
            for name in receivers:
                world.send_request(name, request)
        world.talk(quorum)
        if not unanswered():
            return
        world.pass_time(quorum, 1)
    if missing := unanswered():
        raise _no_progress(f"answer “{missing[0]}”")


def _demand_read(world: World, quorum: str) -> None:
    """Send a read each second, and raise `Broken` unless one is answered in time.

    As with the client of the real servers, each attempt has a new request id, and gives up the previous one.
    """
    for _ in range(CALM_SECONDS):
        read = world.new_request("read")
        for name in quorum:
            world.send_request(name, read)
        world.talk(quorum)
        if read not in world.judge.numbers:
            world.pass_time(quorum, 1)
        if read in world.judge.numbers:
            return
    raise _no_progress("answer a read before its client gives it up, which it does after a second")


def _leaders(world: World, quorum: str) -> str:
    """The members of the quorum that consider themselves leader, as a string of one-letter names."""
    return "".join(name for name in quorum if world.states[name].role == "leader")


def _no_progress(task: str) -> Broken:
    return Broken(NO_PROGRESS, f"a quorum can talk for {CALM_SECONDS} simulated seconds, and does not {task}")
