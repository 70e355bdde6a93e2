"""Generated programs whose conflicts need a later state, and their unsafe pairs. This file imports nothing of PGHC.

Operation number n inserts an entry of kind n if its conditions hold. Each condition counts the entries of some kinds.
"""

import random
from collections.abc import Sequence
from itertools import product
from typing import NamedTuple

#: The kinds of all entries, sorted.
State = tuple[int, ...]


class Condition(NamedTuple):
    kinds: tuple[int, ...]
    low: int
    high: int


Program = Sequence[Sequence[Condition]]


def generate(seed: int, count: int = 3) -> Program:
    """Each operation has up to two limits, and may have to wait for earlier operations."""
    chance = random.Random(seed)  # noqa: S311
    program = []
    for kind in range(count):
        conditions = []
        for _ in range(chance.randint(0, 2)):
            counted = chance.sample(range(count), chance.randint(1, count))
            conditions.append(Condition(tuple(counted), 0, chance.randint(2, 7)))
        for earlier in range(kind):
            if chance.random() < 0.3:
                conditions.append(Condition((earlier,), chance.randint(1, 3), 9999))
        program.append(conditions)
    return program


def sql_of(program: Program, kind: int) -> str:
    tests = ["true"]
    for kinds, low, high in program[kind]:
        count = f"(select count(*) from entry where a::int = any(array{list(kinds)}))"
        tests.append(f"{count} between {low} and {high - 1}")
    return f"insert into entry (a) select {kind} where {' and '.join(tests)} returning a"


def unsafe_within(program: Program, steps: int) -> set[tuple[int, int]]:
    """A pair is unsafe on a state if the insert of one decides whether the other goes ahead."""
    pairs = set()
    states: set[State] = {()}
    for _ in range(steps + 1):
        next_states = set()
        for state, one in product(states, range(len(program))):
            if _holds(program[one], state):
                after = tuple(sorted([*state, one]))
                next_states.add(after)
                for other, conditions in enumerate(program):
                    if _holds(conditions, state) != _holds(conditions, after):
                        pairs.add((min(one, other), max(one, other)))
        states = next_states
    return pairs


def _holds(conditions: Sequence[Condition], state: State) -> bool:
    return all(low <= sum(map(state.count, kinds)) < high for kinds, low, high in conditions)
