"""The checks of lesson 16: a whole server under the random steps of many seeds, and the reader's invariant."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Result, Wrong, checker, run_check
from pghc.course.raft.simulation.invariants import COMMITS, LOGS, TERMS, VOTES, Invariants, unchecked_invariants
from pghc.course.raft.simulation.judge import Invariant
from pghc.course.raft.simulation.layout import layout_of
from pghc.course.raft.simulation.leader_completeness import ComparedInvariant, demand_false_in_incomplete_states
from pghc.course.raft.simulation.trial import RunPlayer
from pghc.course.raft.simulation.world import NAMES
from pghc.course.raft.state import WITHOUT_LOG, Layout
from pghc.errors import BadInput

SIZES = range(3, len(NAMES) + 1)
RUNS = 3000


def raft_simulation(
    server: type,
    *,
    sizes: Sequence[int] = (3,),
    reads: bool = False,
    strict: bool = False,
    invariant: Invariant | None = None,
    mutants: Sequence[type] = (),
    runs: int = RUNS,
    seed: int | None = None,
    graded: bool = True,
) -> Result:
    """Check that the class ``server`` keeps the guarantees of a sequencer in simulated runs.

    The runs have the seeds below ``runs``, or ``seed`` alone.

    ``sizes``: the numbers of servers, which the seeds take in turn. ``reads``: clients also read the last number.
    ``strict``: after each call, also check Raft's invariants on ``term``, ``voted_for``, ``log`` and ``commit``.
    ``invariant`` gets the list of servers after each call. It must hold for ``server``, and fail for each of the wrong
    servers in ``mutants``. With ``graded=False``, red does not fail the cell under nbgrader. A red result has a
    ``trace``. Raises `BadInput`.

    The class needs the constructor, ``on_message``, ``on_alarm``, ``role``, ``term`` and ``alarm`` of lesson 16, and
    its messages to clients. It must answer a request's ``sender``. A run has 3 to 7 servers, and a call may take 3 s of
    CPU time. Green does not prove it right: random runs rarely hit a mistake that needs many exact steps.

    The strict invariants are these. A green result names those for which the server lacks an attribute.

    - A term never falls, and a vote lasts for its term, also through a restart.
    - Two logs with an entry of the same term at one position are equal up to there.
    - No position ever has two different committed entries.

    An entry may be a dictionary, an object, or a sequence whose only integer is the term. A log may begin with a dummy.
    A server that drops entries must count them in ``snapshot_index``, and its snapshot is trusted.

    The ``trace`` is a DataFrame with a row for each call of a server: the figure's ``step``, the ``server``, the
    ``time`` on its clock, the ``event``, the ``sender`` and ``message``, each ``changed`` attribute, what was
    ``loaded`` from the disk and ``saved`` to it, and what was ``sent`` and ``printed``.
    """
    if not all(isinstance(each, type) for each in (server, *mutants)):
        raise BadInput("the simulation needs the class of a server", "Pass its name, without parentheses.")
    if not isinstance(sizes, list | tuple | range) or not sizes or any(size not in SIZES for size in sizes):
        raise BadInput(f"sizes={sizes!r} cannot be simulated", f"Pass a list of numbers from 3 to {len(NAMES)}.")
    if runs < 1:
        raise BadInput(f"runs={runs} would test nothing", "Pass at least 1.")
    if mutants and not invariant:
        raise BadInput("mutants test an invariant, and there is none", "Pass invariant, too.")
    trial = RunPlayer(range(runs) if seed is None else [seed], sizes, reads, without=["hurry"])

    def examine(server: type, *mutants: type, invariant: Invariant | None) -> str:
        """Demand that the server passes all runs and that the invariant catches each mutant. Returns a summary."""
        with trial.stopping_endless([server, *mutants], invariant):
            layout = layout_of(server) if strict else WITHOUT_LOG
            rules = [partial(Invariants, layout)] if strict else []
            sentences = [_describe_runs(trial, trial.demand_no_failure(server, invariant, rules, layout))]
            if strict:
                sentences.append(_describe_invariants(layout))
            if invariant:
                sentences.append("Your invariant always held.")
            sentences += [trial.demand_catch(mutant, invariant, is_replay=seed is not None) for mutant in mutants]
        return " ".join(sentences)

    if graded:
        return checker(examine)(server, *mutants, invariant=invariant)
    return run_check(examine, [server, *mutants], {"invariant": invariant})


def _describe_runs(trial: RunPlayer, counts: Counter[str]) -> str:
    return (
        f"No failure in {trial.extent()}. Tried: {counts['leaders']:,} elected leaders, "
        f"{counts['restart']:,} restarts, {counts['repeat']:,} repeated messages besides lost and late ones, "
        f"{counts['retry']:,} retries and {counts['read']:,} reads. No term had two leaders, each request had a "
        f"number of its own, all {counts['answers']:,} answers were in real-time order, and a quorum made progress."
    )


def _describe_invariants(layout: Layout) -> str:
    lacks = unchecked_invariants(layout)
    held = [name for name in (TERMS, VOTES, LOGS, COMMITS) if name not in lacks]
    text = f"These invariants held after each call: {', '.join(held)}."
    for name, attribute in lacks.items():
        text += f" “{name.capitalize()}” was not checked, because the server has no {attribute}."
    return text


#: The lesson's mutants break the guarantee in hundreds of states of so many runs.
MUTANT_RUNS = 600


def raft_invariant(
    invariant: Invariant, server: type, *, mutants: Sequence[type], runs: int = RUNS, seed: int | None = None
) -> Result:
    """Check that ``invariant`` always holds for lesson 16's ``server``, and that it states Leader Completeness.

    It must be false in every state of the ``mutants`` in which a leader lacks an entry that some server has committed
    in an earlier term, and in seeded states of that kind. ``runs`` and ``seed`` are those of `raft_simulation`.
    Raises `BadInput`.
    """
    if not mutants or not all(isinstance(each, type) for each in (server, *mutants)):
        raise BadInput("the check needs the classes of a server and its mutants", "Pass names, without parentheses.")
    if runs < 1:
        raise BadInput(f"runs={runs} would test nothing", "Pass at least 1.")
    trial = RunPlayer(range(runs) if seed is None else [seed], sizes=(3,), reads=False, without=["hurry"])
    shorter_trial = replace(trial, seeds=trial.seeds[:MUTANT_RUNS])

    def examine(invariant: Invariant, server: type, *mutants: type) -> str:
        with trial.stopping_endless([server], invariant):
            trial.demand_no_failure(server, ComparedInvariant(invariant, server.__name__).demand_true)
        sentences = [f"Your invariant always held for {server.__name__}, in {trial.extent()}."]
        with shorter_trial.stopping_endless(mutants, invariant):
            sentences += [examine_mutant(invariant, mutant) for mutant in mutants]
        if seed is None:
            demand_false_in_incomplete_states(invariant, server)
        return " ".join(sentences)

    def examine_mutant(invariant: Invariant, mutant: type) -> str:
        compared = ComparedInvariant(invariant, mutant.__name__)
        shorter_trial.demand_right_invariant(mutant, compared.demand_false_if_incomplete)
        if count := compared.incomplete_states:
            states = f"all {count:,} states in which a leader of {mutant.__name__} lacked a committed entry"
            return f"In {shorter_trial.extent()}, it was false in {states}."
        untested = f"No leader of {mutant.__name__} lacked a committed entry, so that mutant has not tested it."
        if seed is None:
            new_case()
            raise Wrong(f"Your invariant could not be judged. {untested} Use the lesson's mutants, and more runs.")
        return f"{untested} Remove the seed."

    return checker(examine)(invariant, server, *mutants)
