"""The stages of the project "Raft from the paper". Each is a strict simulation without the faults of later stages."""

from collections.abc import Collection, Sequence
from functools import partial
from typing import Any, NamedTuple

from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import UNANSWERED, Result, Wrong, checker
from pghc.course.checks.lesson_16_simulation import RUNS
from pghc.course.raft.simulation.explaining import explain
from pghc.course.raft.simulation.invariants import VOTES, Invariants, unchecked_invariants
from pghc.course.raft.simulation.judge import Broken, RunRule
from pghc.course.raft.simulation.layout import layout_of
from pghc.course.raft.simulation.playing import Simulation
from pghc.course.raft.simulation.steps import SimulationStep
from pghc.course.raft.simulation.trial import RunPlayer
from pghc.course.raft.state import Layout, ServerState
from pghc.errors import BadInput

#: In the last stage, a log may keep this many committed entries.
KEPT_ENTRIES = 2
#: Without faults and with one request at a time, no log then has more entries than this.
LONGEST_LOG = 6


class Stage(NamedTuple):
    """The settings and the success message of a stage. ``without``: the kinds of steps that its runs lack."""

    praise: str
    sizes: Sequence[int] = (3,)
    without: Collection[str] = ()
    reads: bool = False


STAGES = {
    "election": Stage(
        "No term had two leaders, and a quorum kept one.", without=("request", "serve", "retry", "restart", "hurry")
    ),
    "replication": Stage("Each request got one number of its own, in real-time order.", without=("restart",)),
    "restarts": Stage("Your servers kept their terms, votes and entries through restarts."),
    "five servers": Stage("Your servers kept every guarantee with these larger quorums.", sizes=(4, 5)),
    "reads": Stage("All reads were linearizable.", sizes=(3, 5), reads=True),
    "snapshots": Stage("Your logs stayed short, and no request lost its number.", sizes=(3, 5)),
}


def raft_project(server: type, stage: str, *, runs: int = RUNS, seed: int | None = None) -> Result:
    """Check that the class ``server`` passes this stage under the seeds below ``runs``, or under ``seed`` alone.

    The stages are "election", "replication", "restarts", "five servers", "reads" and "snapshots". Raises `BadInput`.
    """
    if not isinstance(server, type):
        raise BadInput("the project needs the class of a server", "Pass its name, without parentheses.")
    if stage not in STAGES:
        raise BadInput(f"there is no stage {stage!r}", f"The stages are {', '.join(STAGES)}.")
    if runs < 1:
        raise BadInput(f"runs={runs} would test nothing", "Pass at least 1.")
    praise, sizes, without, reads = STAGES[stage]
    trial = RunPlayer(range(runs) if seed is None else [seed], sizes, reads, without)

    def examine(server: type) -> str:
        """Simulate the server class under this stage's rules. Returns the success message, or raises `Wrong`."""
        with trial.stopping_endless([server], None):
            layout = layout_of(server)
            rules: list[Any] = [partial(Invariants, layout)]
            if stage == "snapshots":
                _demand_short_logs(server, layout)
                rules.append(_Compacting)
            trial.demand_no_failure(server, None, rules, layout)
        _demand_attributes(layout, stage)
        return f"The stage “{stage}” is passed, in {trial.extent()}. {praise}"

    result = checker(examine)(server)
    if result.text == UNANSWERED:
        return Result(None, "There is no answer yet: write your server in raft.py, save it, and run this cell again.")
    return result


def _demand_attributes(layout: Layout, stage: str) -> None:
    """Raise `Wrong` if the server lacks an attribute that an invariant of this stage needs."""
    for invariant, attribute in unchecked_invariants(layout).items():
        if stage != "election" or invariant == VOTES:
            new_case()
            raise Wrong(f"The invariant “{invariant}” cannot be checked. Give your server {attribute}.")


def _demand_short_logs(server: type, layout: Layout) -> None:
    """Raise `Wrong` if a log keeps growing without faults. This ignores `commit`, which a server may never raise."""
    simulation = Simulation(server, "ABC", 0, None, [_ShortLogs], layout=layout)
    steps = [SimulationStep("serve", "ABC")] * (3 * LONGEST_LOG)
    if broken := simulation.play(steps):
        raise explain(simulation, steps, broken, has_seed=False)


class _ShortLogs(RunRule):
    """Demands that no log keeps more than `LONGEST_LOG` entries."""

    def after_call(self, name: str, state: ServerState, *, has_sent: bool) -> None:
        """Raise `Broken` if the server's log holds more than `LONGEST_LOG` entries."""
        if (length := len(state.log) - state.dropped) > LONGEST_LOG:
            why = "although each request was committed before the next one came"
            raise Broken("A log keeps growing", f"{name} has {length} entries, {why}. It may have {LONGEST_LOG}")


class _Compacting(RunRule):
    """Demands that no log keeps more than `KEPT_ENTRIES` committed entries."""

    def after_call(self, name: str, state: ServerState, *, has_sent: bool) -> None:
        """Raise `Broken` if the server's log holds more than `KEPT_ENTRIES` committed entries."""
        commit, dropped = state.commit, state.dropped
        if commit - dropped > KEPT_ENTRIES:
            detail = f"{name} has commit = {commit} and snapshot_index = {dropped}. They may differ by {KEPT_ENTRIES}"
            raise Broken("A log keeps committed entries", detail)
