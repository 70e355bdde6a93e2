"""The orders that the models demand, as edges between the indexes of operations.

``part`` is always some of these indexes, in ascending order. Edges that follow from others are left out.
"""

import math
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, pairwise
from typing import Literal, Protocol

from pghc.lab.consistency.operations import FinalRead, Operation
from pghc.lab.consistency.search import Edge

Model = Literal["linearizable", "sequentially consistent", "causal"]

#: The strongest first.
MODELS: tuple[Model, ...] = ("linearizable", "sequentially consistent", "causal")


class Timed(Protocol):
    """An operation or a transaction."""

    @property
    def process(self) -> str: ...
    @property
    def invoked(self) -> int: ...
    @property
    def answered(self) -> int | None: ...


def allows(model: Model, operations: Sequence[Operation], part: Sequence[int], place: Mapping[int, float]) -> bool:
    """Whether no edge of the model leads to an earlier place. The edges of real time can be too many to list."""
    if model == "linearizable":
        latest = -math.inf  # the last place of an answered operation
        for _, event, n in _events(operations, part):
            if event == "answer":
                latest = max(latest, place[n])
            elif place[n] < latest:
                return False
    return all(place[earlier] <= place[later] for earlier, later in within_processes(model, operations, part))


def within_processes(model: Model, operations: Sequence[Operation], part: Sequence[int]) -> Iterator[Edge]:
    """The edges of the model, apart from those of real time."""
    if model == "linearizable":
        return _touching(operations, part)
    return chain(process_order(operations, part), before_finals(operations, part))


def before_finals(operations: Sequence[Operation], part: Sequence[int]) -> Iterator[Edge]:
    """An edge to each final read from the last operation of each process that had ended before it."""
    if not any(isinstance(operations[n], FinalRead) for n in part):
        return
    last: dict[str, int] = {}
    for _, event, n in _events(operations, part):
        if event == "answer":
            last[operations[n].process] = n
        elif isinstance(operations[n], FinalRead):
            yield from ((earlier, n) for earlier in last.values())


def process_order(operations: Sequence[Timed], part: Iterable[int]) -> Iterator[Edge]:
    """An edge to each operation from the last one of its process that was answered."""
    last: dict[str, int] = {}
    for n in part:
        process = operations[n].process
        if process in last:
            yield last[process], n
        if operations[n].answered is not None:
            last[process] = n


def real_time(operations: Sequence[Operation], part: Sequence[int]) -> Iterator[Edge]:
    """Edges whose paths lead from each operation to all that it is `Operation.before`."""
    newest: frozenset[int] = frozenset()  # the answered operations that are before no other answered one
    direct: dict[int, frozenset[int]] = {}
    for _, event, n in _events(operations, part):
        if event == "answer":
            newest = (newest - direct.pop(n)) | {n}
        else:
            direct[n] = newest
            yield from ((earlier, n) for earlier in newest)
    yield from _touching(operations, part)


def moments(operations: Sequence[Timed], part: Sequence[int]) -> Iterator[Edge]:
    """Few edges whose paths lead from each operation to all that began after its answer.

    They pass further nodes: with n operations, node n + i is the moment of operation i's answer.
    """
    size = len(operations)
    answers = sorted((time, n) for n in part if (time := operations[n].answered) is not None)
    yield from ((n, size + n) for _, n in answers)
    yield from pairwise(size + n for _, n in answers)
    for n in part:
        if earlier := bisect_left(answers, (operations[n].invoked,)):
            yield size + answers[earlier - 1][1], n


def _touching(operations: Sequence[Operation], part: Sequence[int]) -> Iterator[Edge]:
    """An edge to each operation from those of its process that were answered just when it was invoked."""
    ended = defaultdict(list)
    for n in part:
        ended[operations[n].process, operations[n].answered].append(n)
    for n in part:
        touching = ended.get((operations[n].process, operations[n].invoked), [])
        yield from ((earlier, n) for earlier in touching if operations[earlier].before(operations[n]))


def _events(operations: Sequence[Operation], part: Sequence[int]) -> list[tuple[int, str, int]]:
    """The requests and answers in the order of time. At equal times, the requests come first."""
    answers = [(time, "answer", n) for n in part if (time := operations[n].answered) is not None]
    return sorted(answers + [(operations[n].invoked, "a request", n) for n in part])
