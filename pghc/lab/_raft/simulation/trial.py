"""Plays a server under many seeds, and explains the first run that fails."""

from __future__ import annotations

import inspect
import traceback
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from pghc.lab._course.captured_prints import new_case
from pghc.lab._course.checking import Wrong
from pghc.lab._course.endless_loops import Endless, stopping_endless
from pghc.lab._raft.simulation.judge import INVARIANT, Broken, Invariant, Rule
from pghc.lab._raft.simulation.layout import Layout, layout_of
from pghc.lab._raft.simulation.playing import Simulation
from pghc.lab._raft.simulation.steps import Step, random_steps
from pghc.lab._raft.simulation.story import Story
from pghc.lab._raft.simulation.trace import Trace
from pghc.lab._raft.simulation.world import CLIENT, NAMES, World

Run = tuple[Simulation, list[Step]]


@dataclass
class Trial:
    """``without``: the kinds of steps that no run has. ``current``: the latest run."""

    seeds: Sequence[int]
    sizes: Sequence[int]
    reads: bool
    without: Collection[str] = ()
    current: Run | None = None

    def demand_no_failure(
        self, server: type, invariant: Invariant | None, rules: Sequence[Callable[[], Rule]] = ()
    ) -> Counter[str]:
        """Raises `Wrong`. Returns the counts of "leaders", of "answers", and of each kind of step."""
        counts: Counter[str] = Counter()

        def count(world: World, step: Step) -> None:
            if world.events or step.kind == "restart":
                counts[step.kind] += 1
            counts["answers"] += [receiver for _, receiver, _ in world.events].count(CLIENT)
            if step.kind == "calm":
                counts["leaders"] += len(world.judge.leaders)

        for simulation, steps in self._runs(server, invariant, rules):
            if broken := simulation.play(steps, count):
                raise explained(simulation, steps, broken)
        if not counts["leaders"]:
            text = 'No server ever had the role "leader", so the elections could not be judged.'
            raise Wrong(text, trace=self._trace_of_current())
        return counts

    def demand_catch(self, mutant: type, invariant: Invariant | None, *, is_replay: bool) -> str:
        """``is_replay``: the reader has chosen the only seed."""
        missed = None
        for simulation, steps in self._runs(mutant, invariant, ()):
            if broken := simulation.play(steps):
                if broken.kind == INVARIANT:
                    return f"It catches {mutant.__name__} with seed {simulation.seed}."
                missed = missed or (simulation, steps, broken)
        text = f"Your invariant does not catch {mutant.__name__}."
        if missed:
            example = explained(*missed)
            raise Wrong(f"{text} It misses this run of that server.\n{example}", example.picture, trace=example.trace)
        if is_replay:
            return f"This run does not test it against {mutant.__name__}, which breaks no guarantee. Remove the seed."
        new_case()
        raise Wrong(f"{text} That server breaks no other guarantee in these runs either.")

    def extent(self) -> str:
        """Such as "3,000 runs with 3 or 5 servers"."""
        runs = f"{len(self.seeds):,} runs" if len(self.seeds) > 1 else f"the run of seed {self.seeds[0]}"
        *smaller, largest = map(str, sorted({self._size(seed) for seed in self.seeds}))
        sizes = f"{', '.join(smaller)} or {largest}" if smaller else largest
        return f"{runs} with {sizes} servers"

    @contextmanager
    def stopping_endless(self, classes: Sequence[type], invariant: Invariant | None) -> Iterator[None]:
        """Raise `Wrong` if a call of the reader's code in the block does not end."""
        functions: list[Callable[..., object]] = [invariant] if inspect.isfunction(invariant) else []
        for each in classes:
            functions += [method for _, method in inspect.getmembers(each, inspect.isfunction)]
        try:
            with stopping_endless(functions):
                yield
        except Endless as endless:
            text = f"Your code never ends. It was stopped in {_place(endless, functions)}"
            if self.current is None:
                raise Wrong(text) from None
            with stopping_endless(functions):
                trace = self._trace_of_current()
            raise Wrong(f"{text}\n{_again(self.current[0].seed)}", trace=trace) from None

    def _runs(self, server: type, invariant: Invariant | None, rules: Sequence[Callable[[], Rule]]) -> Iterator[Run]:
        has_clients = "request" not in self.without
        for number, seed in enumerate(self.seeds, 1):
            new_case(f"run {number:,} of {len(self.seeds):,} of {server.__name__}")
            names = NAMES[: self._size(seed)]
            steps = [step for step in random_steps(seed, names, reads=self.reads) if step.kind not in self.without]
            self.current = (Simulation(server, names, seed, invariant, rules, has_clients), steps)
            yield self.current

    def _trace_of_current(self) -> Trace | None:
        if self.current is None:
            return None
        simulation, steps = self.current
        story = Story(simulation, Layout())
        with suppress(Endless):
            story.tell(steps)
        _keep_prints(story)
        return story.trace

    def _size(self, seed: int) -> int:
        return self.sizes[seed % len(self.sizes)]


def explained(simulation: Simulation, steps: list[Step], broken: Broken, *, has_seed: bool = True) -> Wrong:
    """The failure, with the figure and the trace of its shrunk run. ``has_seed``: a seed has made the steps."""
    from pghc.lab._raft.figure import COMPACT, logs

    new_case("a run has failed, and is being shrunk")
    fewer = simulation.shrink(steps, broken.kind)
    repeats = str(simulation.play(steps)) == str(broken)
    layout = Layout()
    with suppress(Endless):  # that would be another mistake
        layout = layout_of(simulation.server)
    story = Story(simulation, layout)
    shown = story.tell(fewer)
    if shown is None or not repeats:
        new_case()
        remedy = "Take time and chance only from the clock. Keep state in self, not in the class or a global."
        return Wrong(f"{broken}.\nSeed {simulation.seed} gave another result when it ran again. {remedy}")
    _keep_prints(story)
    if not story.moments:
        interface = "A server takes name, others, network, disk and clock, and has role, term and alarm."
        return Wrong(f"{shown}\n{interface}", trace=story.trace)
    text = f"{shown}.\nA run of {len(simulation.names)} servers was shrunk from {len(steps)} steps to {len(fewer)}."
    if has_seed:
        text += f" {_again(simulation.seed)}"
    return Wrong(text, logs(story.moments, shown.kind, COMPACT), trace=story.trace)


def _keep_prints(story: Story) -> None:
    new_case(printed="".join(call.printed for call in story.trace.calls))


def _again(seed: int) -> str:
    return f"To repeat only this run, add seed={seed} to the call."


def _place(endless: Endless, functions: Sequence[Callable[..., object]]) -> str:
    """The reader's calls on the stack. The loop may be in any of them."""
    files = {function.__code__.co_filename for function in functions}
    frames = [frame for frame in traceback.extract_tb(endless.__traceback__) if frame.filename in files]
    return "\n  called by ".join(f"{frame.name}, line {frame.lineno}: {frame.line}" for frame in reversed(frames[-6:]))
