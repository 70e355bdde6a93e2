"""The check of lesson 16. It runs a whole server under the random steps of many seeds."""

from __future__ import annotations

import inspect
import traceback
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from pghc.errors import BadInput
from pghc.lab._endless import Endless, stopping_endless
from pghc.lab._raft.judge import INVARIANT, Broken, Invariant
from pghc.lab._raft.simulation import Simulation
from pghc.lab._raft.steps import Step, random_steps
from pghc.lab._raft.story import Story
from pghc.lab._raft.world import CLIENT, World
from pghc.lab.checking import Result, Wrong, _attempt, checker

NAMES = "ABCDEFG"
SIZES = range(3, len(NAMES) + 1)
RUNS = 3000


def raft_simulation(
    server: type,
    *,
    sizes: Sequence[int] = (3,),
    reads: bool = False,
    invariant: Invariant | None = None,
    mutants: Sequence[type] = (),
    runs: int = RUNS,
    seed: int | None = None,
    graded: bool = True,
) -> Result:
    """The class ``server`` keeps the promises of a sequencer under the seeds below ``runs``, or under ``seed`` alone.

    ``sizes``: the numbers of servers, which the seeds take in turn. ``reads``: clients also read the last number.
    ``invariant`` gets the list of servers after each call. It must hold for ``server``, and fail for each of the wrong
    servers in ``mutants``. With ``graded=False``, red does not fail the cell under nbgrader. Raises `BadInput`.
    """
    if not all(isinstance(each, type) for each in (server, *mutants)):
        raise BadInput("the simulation needs the class of a server", "Pass its name, without parentheses.")
    if not isinstance(sizes, list | tuple | range) or not sizes or any(size not in SIZES for size in sizes):
        raise BadInput(f"sizes={sizes!r} cannot be simulated", f"Pass a list of numbers from 3 to {len(NAMES)}.")
    if runs < 1:
        raise BadInput(f"runs={runs} would test nothing", "Pass at least 1.")
    if mutants and not invariant:
        raise BadInput("mutants test an invariant, and there is none", "Pass invariant, too.")
    trial = _Trial(range(runs) if seed is None else [seed], sizes, reads, replay=seed is not None)

    def examine(server: type, invariant: Invariant | None) -> str:
        functions = _functions([server, *mutants], invariant)
        try:
            with stopping_endless(functions):
                passed = trial.demand_no_failure(server, invariant)
                caught = [trial.demand_catch(mutant, invariant) for mutant in mutants]
        except Endless as endless:
            place = _place(endless, functions)
            raise Wrong(f"Your code never ends. It was stopped in {place}\n{_again(trial.seed)}") from None
        return " ".join([passed, *caught])

    if graded:
        return checker(examine)(server, invariant=invariant)
    return _attempt(lambda: examine(server, invariant), [])


@dataclass
class _Trial:
    """``replay``: the reader has chosen the only seed. ``seed``: that of the current run."""

    seeds: Sequence[int]
    sizes: Sequence[int]
    reads: bool
    replay: bool
    seed: int = 0

    def demand_no_failure(self, server: type, invariant: Invariant | None) -> str:
        counts: Counter[str] = Counter()

        def count(world: World, step: Step) -> None:
            if world.events or step.kind == "restart":
                counts[step.kind] += 1
            counts["answers"] += sum(receiver == CLIENT for _, receiver, _ in world.events)
            if step.kind == "calm":
                counts["leaders"] += len(world.judge.leaders)

        for simulation, steps in self._runs(server, invariant):
            if broken := simulation.play(steps, count):
                raise _explained(simulation, steps, broken)
        if not counts["leaders"]:
            raise Wrong('No server ever had the role "leader", so the elections could not be judged.')
        runs = f"{len(self.seeds):,} runs" if len(self.seeds) > 1 else f"the run of seed {self.seed}"
        *smaller, largest = map(str, sorted({self._size(seed) for seed in self.seeds}))
        sizes = f"{', '.join(smaller)} or {largest}" if smaller else largest
        return (
            f"No failure in {runs} with {sizes} servers. Tried: {counts['leaders']:,} elected leaders, "
            f"{counts['restart']:,} restarts, {counts['repeat']:,} repeated messages besides lost and late ones, "
            f"{counts['retry']:,} retries and {counts['read']:,} reads. No term had two leaders, each request had a "
            f"number of its own, all {counts['answers']:,} answers were in real-time order, and a quorum made progress."
            + (" Your invariant always held." if invariant else "")
        )

    def demand_catch(self, mutant: type, invariant: Invariant | None) -> str:
        missed = None
        for simulation, steps in self._runs(mutant, invariant):
            if broken := simulation.play(steps):
                if broken.kind == INVARIANT:
                    return f"It catches {mutant.__name__} with seed {self.seed}."
                missed = missed or (simulation, steps, broken)
        text = f"Your invariant does not catch {mutant.__name__}."
        if missed:
            example = _explained(*missed)
            raise Wrong(f"{text} It misses this run of that server.\n{example}", example.picture)
        if self.replay:
            return f"This run does not test it against {mutant.__name__}, which breaks no promise. Remove the seed."
        raise Wrong(f"{text} That server breaks no other promise in these runs either.")

    def _runs(self, server: type, invariant: Invariant | None) -> Iterator[tuple[Simulation, list[Step]]]:
        for seed in self.seeds:
            self.seed = seed
            names = NAMES[: self._size(seed)]
            yield Simulation(server, names, seed, invariant), random_steps(seed, names, reads=self.reads)

    def _size(self, seed: int) -> int:
        return self.sizes[seed % len(self.sizes)]


def _explained(simulation: Simulation, steps: list[Step], broken: Broken) -> Wrong:
    from pghc.lab._raft.figure import logs

    fewer = simulation.shrink(steps, broken.kind)
    story = Story()
    shown = simulation.play(fewer, story.watch)
    if shown is None or str(simulation.play(steps)) != str(broken):
        remedy = "Take time and chance only from the clock. Keep state in self, not in the class or a global."
        return Wrong(f"{broken}.\nSeed {simulation.seed} gave another result when it ran again. {remedy}")
    if not story.moments:
        return Wrong(f"{shown}\nA server takes name, others, network, disk and clock, and has role, term and alarm.")
    shrunk = f"A run of {len(simulation.names)} servers was shrunk from {len(steps)} steps to {len(fewer)}."
    return Wrong(f"{shown}.\n{shrunk} {_again(simulation.seed)}", logs(story.moments, shown.kind))


def _again(seed: int) -> str:
    return f"To repeat only this run, add seed={seed} to the call."


def _functions(classes: Sequence[type], invariant: Invariant | None) -> list[Callable[..., object]]:
    functions: list[Callable[..., object]] = [invariant] if inspect.isfunction(invariant) else []
    for each in classes:
        functions += [method for _, method in inspect.getmembers(each, inspect.isfunction)]
    return functions


def _place(endless: Endless, functions: Sequence[Callable[..., object]]) -> str:
    """The reader's calls on the stack. The loop may be in any of them."""
    files = {function.__code__.co_filename for function in functions}
    frames = [frame for frame in traceback.extract_tb(endless.__traceback__) if frame.filename in files]
    return "\n  called by ".join(f"{frame.name}, line {frame.lineno}: {frame.line}" for frame in reversed(frames[-6:]))
