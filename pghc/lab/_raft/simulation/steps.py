"""A step of a simulated run. `playing.take` says what each kind does."""

from typing import NamedTuple

#: The kinds in which a quorum runs by itself for a while.
LONG_STEPS = ("calm", "serve", "hurry", "lossy")


class SimulationStep(NamedTuple):
    """``names``: its servers, one letter each. ``pick`` chooses among several messages or requests."""

    kind: str
    names: str
    pick: int = 0
