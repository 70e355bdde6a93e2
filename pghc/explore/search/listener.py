"""How an exploration tells its caller what it does."""

from collections.abc import Callable
from typing import NamedTuple

from pghc.explore.model.evidence import PlayedGroup
from pghc.explore.model.findings import Finding


def _nothing(*_: object) -> None:
    pass


class Listener(NamedTuple):
    """The callbacks through which an exploration reports its progress."""

    #: With the name of each step.
    begins: Callable[[str], None] = _nothing
    #: With the name of each stage and the number of its parts. ``advances`` follows each part.
    stage: Callable[[str, int], None] = _nothing
    advances: Callable[[], None] = _nothing
    #: With each trial that is not safe as marked, as soon as that is known.
    finds: Callable[[PlayedGroup, Finding], None] = _nothing
