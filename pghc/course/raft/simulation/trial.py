"""Plays a server under many seeds, until a run fails."""

import inspect
import traceback
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace

from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Wrong
from pghc.course.checking.endless_loops import Endless, stopping_endless
from pghc.course.raft.simulation.explaining import explain, how_to_repeat, keep_prints
from pghc.course.raft.simulation.judge import INVARIANT, LIVENESS, OF_INVARIANT, Broken, Invariant, RunRule
from pghc.course.raft.simulation.playing import Simulation, shrink
from pghc.course.raft.simulation.random_runs import random_steps
from pghc.course.raft.simulation.steps import SimulationStep
from pghc.course.raft.simulation.story import SimulationStory
from pghc.course.raft.simulation.trace import Trace
from pghc.course.raft.simulation.world import CLIENT, NAMES, World
from pghc.course.raft.state import WITHOUT_LOG, Layout

Run = tuple[Simulation, list[SimulationStep]]

#: A shrunk run with more steps is hard to read, so the check looks for the same failure with fewer servers.
_READABLE_STEPS = 8
#: It tries this many seeds for that.
_SMALLER_RUNS = 500


@dataclass
class RunPlayer:
    """Plays a random run of a server for each seed, and explains one that fails.

    ``without``: the kinds of steps that no run has. ``current``: the latest run.
    """

    seeds: Sequence[int]
    sizes: Sequence[int]
    reads: bool
    without: Collection[str] = ()
    current: Run | None = None

    def demand_no_failure(
        self,
        server: type,
        invariant: Invariant | None,
        rules: Sequence[Callable[[], RunRule]] = (),
        layout: Layout = WITHOUT_LOG,
    ) -> Counter[str]:
        """Play all runs, and raise `Wrong` if one fails or if none has a leader.

        Returns the counts of "leaders", of "answers", and of each kind of step.
        """
        counts: Counter[str] = Counter()

        def count(world: World, step: SimulationStep) -> None:
            if world.events or step.kind == "restart":
                counts[step.kind] += 1
            counts["answers"] += [receiver for _, receiver, _ in world.events].count(CLIENT)
            if step is steps[-1]:
                counts["leaders"] += len(world.judge.leaders)

        for simulation, steps in self.generate_runs(server, invariant, rules, layout):
            if broken := simulation.play(steps, count):
                raise explain(*self._with_fewest_servers(simulation, steps, broken))
        if not counts["leaders"]:
            text = 'No server ever had the role "leader", so the elections could not be judged.'
            raise Wrong(text, trace=self._trace_of_current())
        return counts

    def demand_catch(self, mutant: type, invariant: Invariant | None, *, is_replay: bool) -> str:
        """Demand that the invariant fails for ``mutant`` in some run. Returns a sentence, or raises `Wrong`.

        ``is_replay``: the reader has chosen the only seed, so a run without any failure is accepted.
        """
        missed = None
        for simulation, steps in self.generate_runs(mutant, invariant, (), WITHOUT_LOG):
            if broken := simulation.play(steps):
                if broken.kind == INVARIANT:
                    return f"It catches {mutant.__name__} with seed {simulation.seed}."
                missed = missed or (simulation, steps, broken)
        text = f"Your invariant does not catch {mutant.__name__}."
        if missed:
            example = explain(*missed)
            raise Wrong(f"{text} It misses this run of that server.\n{example}", example.picture, trace=example.trace)
        if is_replay:
            return f"This run does not test it against {mutant.__name__}, which breaks no guarantee. Remove the seed."
        new_case()
        raise Wrong(f"{text} That server breaks no other guarantee in these runs either.")

    def demand_right_invariant(self, mutant: type, invariant: Invariant) -> None:
        """Play all runs of ``mutant``, and raise `Wrong` if the invariant is at fault. The mutant itself may fail."""
        for simulation, steps in self.generate_runs(mutant, invariant, (), WITHOUT_LOG):
            broken = simulation.play(steps)
            if broken and broken.kind in OF_INVARIANT:
                raise explain(simulation, steps, broken)

    def extent(self) -> str:
        """The runs and their sizes in words, such as "3,000 runs with 3 or 5 servers"."""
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
            text = f"Your code never ends. It was stopped in {_describe_stack(endless, functions)}"
            if self.current is None:
                raise Wrong(text) from None
            with stopping_endless(functions):
                trace = self._trace_of_current()
            raise Wrong(f"{text}\n{how_to_repeat(self.current[0].seed)}", trace=trace) from None

    def generate_runs(
        self, server: type, invariant: Invariant | None, rules: Sequence[Callable[[], RunRule]], layout: Layout
    ) -> Iterator[Run]:
        """Yield a simulation and its random steps for each seed, each as a new case of the check."""
        has_clients = "request" not in self.without
        for number, seed in enumerate(self.seeds, 1):
            new_case(f"run {number:,} of {len(self.seeds):,} of {server.__name__}")
            names = NAMES[: self._size(seed)]
            steps = [step for step in random_steps(seed, names, reads=self.reads) if step.kind not in self.without]
            self.current = (Simulation(server, names, seed, invariant, rules, has_clients, layout), steps)
            yield self.current

    def _with_fewest_servers(
        self, simulation: Simulation, steps: list[SimulationStep], broken: Broken
    ) -> tuple[Simulation, list[SimulationStep], Broken]:
        """The failed run, or in place of a long one, a later run that fails in the same way with the fewest servers."""
        fewest = min(self.sizes)
        seeds = [seed for seed in self.seeds if seed > simulation.seed and self._size(seed) == fewest]
        if len(simulation.names) == fewest or not seeds or broken.kind in LIVENESS:  # those are slow to shrink
            return simulation, steps, broken
        if len(shrink(simulation.play, steps, broken.kind)) > _READABLE_STEPS:
            smaller = replace(self, seeds=seeds[:_SMALLER_RUNS])
            for other, its_steps in smaller.generate_runs(
                simulation.server, simulation.invariant, simulation.rules, simulation.layout
            ):
                self.current = smaller.current
                failure = other.play(its_steps)
                if failure and failure.kind == broken.kind:
                    return other, its_steps, failure
        self.current = (simulation, steps)
        return simulation, steps, broken

    def _trace_of_current(self) -> Trace | None:
        if self.current is None:
            return None
        simulation, steps = self.current
        story = SimulationStory(simulation, Layout())
        with suppress(Endless):
            story.tell(steps)
        keep_prints(story)
        return story.trace

    def _size(self, seed: int) -> int:
        """The number of servers in the run with this seed."""
        return self.sizes[seed % len(self.sizes)]


def _describe_stack(endless: Endless, functions: Sequence[Callable[..., object]]) -> str:
    """The reader's calls on the stack. The loop may be in any of them."""
    files = {function.__code__.co_filename for function in functions}
    frames = [frame for frame in traceback.extract_tb(endless.__traceback__) if frame.filename in files]
    return "\n  called by ".join(f"{frame.name}, line {frame.lineno}: {frame.line}" for frame in reversed(frames[-6:]))
