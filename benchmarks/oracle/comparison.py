"""Gives one program to `explore` in one form, with and without the skipping of pairs."""

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager
from itertools import combinations_with_replacement
from typing import NamedTuple

from benchmarks.oracle import model, quotas
from benchmarks.oracle.forms import FORMS, PLAIN, SCHEMA, InPython
from pghc.explore import Result, exploration
from pghc.explore.exploration import Exploration
from pghc.explore.input import config, sources
from pghc.explore.replication.regions import ReplicatedRegions

FALSE_PASS = "unsafe programs pass"  # noqa: S105 (it is no password)
#: After so many repeats, an operation is at the model's widest limits, which lie beyond the search.
LONG_REPEATS = range(94, 105)
#: Enough to reach all limits of the quotas.
QUOTA_STEPS = 15


class Compared(NamedTuple):
    form: str
    seed: int
    pair: tuple[int, int]
    truth: str
    said: str

    @property
    def is_wrong(self) -> bool:
        """A disguise may hide a fault or its size. It may not turn unsafe into safe, or safe into a finding."""
        if self.form in PLAIN:
            return self.said != self.truth
        return self.said != "unknown" and (self.said == "safe") != (self.truth == "safe")


def started() -> AbstractContextManager[ReplicatedRegions]:
    return exploration.started(
        sources.read([SCHEMA, {"any": "select"}]).schema, 120, lambda _: None, for_operations=True
    )


def compare(regions: ReplicatedRegions, form: str, seed: int, count: int = 5) -> tuple[list[Compared], list[str]]:
    """The findings on the first rows, and the `_ending` of each run.

    Two different operations come twice: among all pairs, and ``together``, which skips nothing.
    """
    program = model.generate(seed, count)
    result = _explored(regions, form, program, together=False)
    compared, endings = [], []
    for one, other in combinations_with_replacement(range(count), 2):
        truth = model.finding(program[one], program[other])
        compared.append(Compared(form, seed, (one, other), truth, result[str(one), str(other)].plain))
        if one != other:
            alone = _explored(regions, form, [program[one], program[other]], together=True)
            compared.append(Compared(form, seed, (one, other), truth, alone.cases[0].plain))
            endings.append(_ending(alone, is_unsafe=truth != "safe"))
    return compared, [*endings, _ending(result, is_unsafe=any(pair.truth != "safe" for pair in compared))]


def judge_plan(
    regions: ReplicatedRegions, form: str, seed: int, count: int = 5, repeats: int = config.REPEATS
) -> Iterator[str]:
    """`explore`'s result for each pair that is unsafe within six steps or after long repeats, and the `_ending`."""
    program = model.generate(seed, count)
    states = model.states_within(program, 6) | model.states_after_repeats(program, LONG_REPEATS)
    result = _explored(regions, form, program, together=False, repeats=repeats)
    is_unsafe = False
    for one, other in combinations_with_replacement(range(count), 2):
        if any(model.finding(program[one], program[other], state) != "safe" for state in states):
            is_unsafe = True
            yield _fate(result, (one, other), is_later=model.finding(program[one], program[other]) == "safe")
    yield _ending(result, is_unsafe=is_unsafe)


def judge_quotas(regions: ReplicatedRegions, seed: int, repeats: int = config.REPEATS) -> Iterator[str]:
    """Like `judge_plan`, for a program of limits in SQL."""
    program = quotas.generate(seed)
    bodies = {str(kind): quotas.sql_of(program, kind) for kind in range(len(program))}
    given = sources.read([bodies], options=config.ExploreSettings(repeats=repeats))
    result = Exploration(given).run_on(regions, lambda _: None, lambda: None)
    unsafe = quotas.unsafe_within(program, QUOTA_STEPS)
    for pair in sorted(unsafe):
        yield _fate(result, pair, is_later=pair not in quotas.unsafe_within(program, 0))
    yield _ending(result, is_unsafe=bool(unsafe))


def _ending(result: Result, *, is_unsafe: bool) -> str:
    """Whether a program has an unsafe pair, and how its run ends. A true result is the exit code 0."""
    if is_unsafe:
        return FALSE_PASS if result else "unsafe programs fail"
    if result:
        return "safe programs pass"
    return "safe programs fail anyway" if result.causes or result.warnings else "safe programs fail for a doubt"


def _fate(result: Result, unsafe: tuple[int, int], *, is_later: bool) -> str:
    names = tuple(map(str, unsafe))
    if result[names].plain == "unknown":
        return "unknown"
    if result[names].plain != "safe":
        return "found later" if is_later else "found on the first rows"
    return "assumed" if any(names in assumption.pairs for assumption in result.plan.assumptions) else "wrong"


def _explored(
    regions: ReplicatedRegions, name: str, program: Sequence[model.Operation], *, together: bool, repeats: int = 0
) -> Result:
    form = FORMS[name]
    bodies = {str(number): form.body(operation) for number, operation in enumerate(program)}
    connects = isinstance(form, InPython) and form.connects
    settings = config.ExploreSettings(operations=bodies if connects else {}, repeats=repeats)
    given = sources.read([] if connects else [bodies], options=settings)
    return Exploration(given, together).run_on(regions, lambda _: None, lambda: None)
