"""Turns a failed run into a red result: shrinks it, ends it at its first damage, and draws it."""

from contextlib import suppress
from dataclasses import replace
from functools import partial

from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Wrong
from pghc.course.checking.endless_loops import Endless
from pghc.course.raft.simulation.diagnosis import describe_repeats, describe_shared_state, first_damage
from pghc.course.raft.simulation.judge import EXCEPTION, INVARIANT, LIVENESS, NEVER_REST, Broken
from pghc.course.raft.simulation.layout import layout_of
from pghc.course.raft.simulation.playing import Simulation, shrink
from pghc.course.raft.simulation.random_runs import is_untidy
from pghc.course.raft.simulation.steps import SimulationStep
from pghc.course.raft.simulation.story import SimulationStory
from pghc.course.raft.state import NAME_ENDING, Layout
lazy from pghc.course.raft.figures import COMPACT, draw_logs

#: Shrinking plays a run hundreds of times. If its servers never rest, these calls of a step are enough to see that.
_CALLS_WHILE_SHRINKING = 1000
_INTERFACE = "A server takes name, others, network, disk and clock, and has role, term and alarm."


def explain(simulation: Simulation, steps: list[SimulationStep], broken: Broken, *, has_seed: bool = True) -> Wrong:
    """The failure, with the figure and the trace of its shrunk run. ``has_seed``: a seed has made the steps."""
    new_case("a run has failed, and is being shrunk")
    if str(simulation.play(steps)) != str(broken):
        return _not_repeatable(simulation, steps, broken)
    simulation, fewer = _shrink_to_symptom(simulation, steps, broken.kind)
    layout = Layout()
    with suppress(Endless):  # that would be another mistake
        layout = layout_of(simulation.server)
    damage = first_damage(simulation, layout, fewer) if _is_symptom(simulation, broken) else None
    if damage:
        fewer = shrink(partial(first_damage, simulation, layout), fewer, damage.kind)

    story = SimulationStory(simulation, layout, ends_at_damage=damage is not None)
    shown = story.tell(fewer)
    if shown is None:
        return _not_repeatable(simulation, steps, broken)
    sharing = describe_shared_state(simulation, fewer)
    keep_prints(story)
    if story.moments:
        text = _headline(story, shown, broken)
        if sharing:
            text += f"\n{sharing}"
        text += f"\nA run of {len(simulation.names)} servers was shrunk from {len(steps)} steps to {len(fewer)}."
        if is_untidy(simulation.seed):
            text += f" Your code knew A as “A{NAME_ENDING}” and so on, and each request had a client of its own."
        if has_seed:
            text += f" {how_to_repeat(simulation.seed)}"
        wrong = Wrong(text, draw_logs(story.moments, shown.kind, COMPACT), trace=story.trace)
    else:
        wrong = Wrong(f"{shown}\n{_INTERFACE}", trace=story.trace)
    wrong.__cause__ = shown.__cause__ or broken.__cause__  # the reader's exception, for %debug
    return wrong


def keep_prints(story: SimulationStory) -> None:
    """Let the red result show what the servers printed in this run."""
    new_case(printed="".join(call.printed for call in story.trace.calls))


def how_to_repeat(seed: int) -> str:
    return f"To repeat only this run, add seed={seed} to the call."


def _shrink_to_symptom(
    simulation: Simulation, steps: list[SimulationStep], kind: str
) -> tuple[Simulation, list[SimulationStep]]:
    """Fewer steps that fail in the same way, and the simulation in which they do so soonest."""
    if kind == NEVER_REST:
        impatient = replace(simulation, most_calls=_CALLS_WHILE_SHRINKING)
        fewer = shrink(impatient.play, steps, kind)
        if (confirmed := simulation.play(fewer)) and confirmed.kind == kind:
            return impatient, fewer
    return simulation, shrink(simulation.play, steps, kind)


def _is_symptom(simulation: Simulation, broken: Broken) -> bool:
    """Whether an earlier damage should replace this failure.

    Lesson 16's experiments are not strict. They show how a damage goes on to break a guarantee, so they run to its end.
    """
    return broken.kind in (*LIVENESS, EXCEPTION) or (bool(simulation.rules) and broken.kind != INVARIANT)


def _headline(story: SimulationStory, shown: Broken, symptom: Broken) -> str:
    if shown.kind in LIVENESS:
        return f"{shown}. {describe_repeats(story.last_step)}"
    if shown.kind != symptom.kind:
        later = symptom if symptom.kind == EXCEPTION else symptom.kind  # its details belong to the run before shrinking
        return f"{shown}.\nThe picture ends at this damage. The whole run fails later: {later}."
    return f"{shown}."


def _not_repeatable(simulation: Simulation, steps: list[SimulationStep], broken: Broken) -> Wrong:
    sharing = describe_shared_state(simulation, steps)
    new_case()
    remedy = "Take times and random numbers only from the clock. Keep state in self, not in the class or a global."
    return Wrong(f"{broken}.\nSeed {simulation.seed} gave another result when it ran again. {sharing or remedy}")
