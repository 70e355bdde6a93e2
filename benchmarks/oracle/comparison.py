"""Gives one program to `explore` in one form, with and without the skipping of pairs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager
from itertools import combinations_with_replacement
from typing import NamedTuple

from benchmarks.oracle import model, quotas
from benchmarks.oracle.forms import FORMS, PLAIN, SCHEMA, InPython
from pghc.explore import Result, _exploration
from pghc.explore._exploration import Exploration
from pghc.explore._input import config, sources
from pghc.explore._replication.regions import ReplicatedRegions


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
    return _exploration.started(
        sources.read([SCHEMA, {"any": "select"}]).schema, 120, lambda _: None, for_operations=True
    )


def compare(regions: ReplicatedRegions, form: str, seed: int, count: int = 5) -> Iterator[Compared]:
    """Two different operations come twice: among all pairs, and ``together``, which skips nothing."""
    program = model.generate(seed, count)
    result = _explored(regions, form, program, together=False)
    for one, other in combinations_with_replacement(range(count), 2):
        truth = model.finding(program[one], program[other])
        yield Compared(form, seed, (one, other), truth, result[str(one), str(other)].plain)
        if one != other:
            (case,) = _explored(regions, form, [program[one], program[other]], together=True)
            yield Compared(form, seed, (one, other), truth, case.plain)


def judge_plan(regions: ReplicatedRegions, form: str, seed: int) -> Iterator[str]:
    """For each pair that is unsafe within six steps, what `explore` has made of it."""
    program = model.generate(seed)
    states = model.states_within(program, 6)
    result = _explored(regions, form, program, together=False, repeats=config.REPEATS)
    for one, other in combinations_with_replacement(range(len(program)), 2):
        if any(model.finding(program[one], program[other], state) != "safe" for state in states):
            yield _fate(result, (one, other), is_later=model.finding(program[one], program[other]) == "safe")


def judge_quotas(regions: ReplicatedRegions, seed: int) -> Iterator[str]:
    """Like `judge_plan`, for a program of limits in SQL."""
    program = quotas.generate(seed)
    given = sources.read([{str(kind): quotas.sql_of(program, kind) for kind in range(len(program))}])
    result = Exploration(given).run_on(regions, lambda _: None, lambda: None)
    for pair in sorted(quotas.unsafe_within(program, 6)):
        yield _fate(result, pair, is_later=pair not in quotas.unsafe_within(program, 0))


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
