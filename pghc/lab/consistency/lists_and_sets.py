"""Judges the histories of a list or a set, without a search.

A read returns the whole object, and each value is written once. So if one order explains all reads, each read extends
the shorter ones, and its length gives its place in that order. Sets of values are the bits of an integer.
"""

import math
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence
from functools import cached_property, reduce
from itertools import count, filterfalse, pairwise
from operator import or_
from typing import Literal, NamedTuple

from pghc.lab.consistency.operations import Operation, Value
from pghc.lab.consistency.orders import Model, allows, process_order

Guarantee = Literal["read your writes", "monotonic reads", "monotonic writes", "writes follow reads"]
GUARANTEES: tuple[Guarantee, ...] = ("read your writes", "monotonic reads", "monotonic writes", "writes follow reads")

#: Under the other two guarantees, a read must show earlier writes, and not earlier reads.
_ABOUT_READS = ("monotonic reads", "writes follow reads")
#: Under the other two, a read answers for the past of each write that it shows, and not for its own.
_ABOUT_OWN_PAST = ("read your writes", "monotonic reads")


class Lapse(NamedTuple):
    """A broken guarantee: ``read`` lacks ``value`` of ``earlier``, which precedes ``later`` in one process.

    ``later`` is the read itself, or a write that it shows.
    """

    earlier: int
    later: int
    read: int
    value: Value


class Collection:
    """The judge of a list or a set. A value of ``written`` may appear at any time if its write is not judged."""

    def __init__(self, operations: Sequence[Operation], written: Container[Value], *, is_list: bool) -> None:
        self.operations = operations
        self.is_list = is_list
        numbers: dict[Value, int] = defaultdict(count().__next__)
        self._values = [tuple(map(numbers.__getitem__, each.values)) for each in operations]
        self._names = list(numbers)
        self._bits = [1 << number for number in numbers.values()]
        self._masks = [self._mask_of(values) for values in self._values]
        self._unwritten = self._mask_of(number for name, number in numbers.items() if name not in written)

    def keeps(self, model: Model, part: Sequence[int]) -> bool:
        """Whether this part of the history satisfies the model."""
        if model != "causal":
            return self._has_order(model, part)
        # The four guarantees make each read show all its causes. It remains to order the reads of each process
        if any(next(self._lapses(guarantee, part), None) for guarantee in self.lapses):
            return False
        by_process = defaultdict(list)
        for n in part:
            by_process[self.operations[n].process].append(n)
        return all(self.keeps("sequentially consistent", own) for own in by_process.values())

    # One order

    def _has_order(self, model: Model, part: Sequence[int]) -> bool:
        reads = sorted(self._reads(part), key=lambda n: len(self._values[n]))
        if not all(map(self._is_possible, reads)) or not all(self._extends(*pair) for pair in pairwise(reads[::-1])):
            return False
        return allows(model, self.operations, part, self._places(part, reads))

    def _places(self, part: Sequence[int], reads: Sequence[int]) -> dict[int, float]:
        """The place of each operation in the one order, as the object's length. Equal places may go in any order."""
        places = {n: len(self._values[n]) + 0.5 for n in reads}
        positions = {value: position for position, value in enumerate(self._values[reads[-1]], 1)} if reads else {}
        for n in filterfalse(places.__contains__, part):
            [value] = self._values[n]
            if value not in positions:
                places[n] = math.inf
            elif self.is_list:
                places[n] = positions[value]
            else:
                places[n] = len(self._values[self._first_showing(value, reads)])
        return places

    def _first_showing(self, value: int, reads: Sequence[int]) -> int:
        return reads[bisect_left(reads, 1, key=lambda n: self._masks[n] & self._bits[value])]

    def _is_possible(self, read: int) -> bool:
        """Whether it returns only written values, and each of them once."""
        mask = self._masks[read]
        return not mask & self._unwritten and mask.bit_count() == len(self._values[read])

    def _extends(self, longer: int, shorter: int) -> bool:
        if self.is_list:
            return self._values[longer][: len(self._values[shorter])] == self._values[shorter]
        return self._masks[longer] | self._masks[shorter] == self._masks[longer]

    # Session guarantees

    @cached_property
    def lapses(self) -> dict[Guarantee, Lapse]:
        """The first lapse of each guarantee that the whole history breaks."""
        everything = range(len(self.operations))
        return {each: lapse for each in GUARANTEES if (lapse := next(self._lapses(each, everything), None))}

    def times_applied(self, guarantee: Guarantee) -> int:
        """The number of reads of which the guarantee demands something."""
        everything = range(len(self.operations))
        past = self._pasts(guarantee, everything)
        if guarantee in _ABOUT_OWN_PAST:
            return len([n for n in self._reads(everything) if past[n]])
        with_past = self._mask_of(value for value, n in self._writes(everything).items() if past[n])
        return len([n for n in self._reads(everything) if self._masks[n] & with_past])

    def _lapses(self, guarantee: Guarantee, part: Sequence[int]) -> Iterator[Lapse]:
        past = self._pasts(guarantee, part)
        own = ((n, n, self._masks[n]) for n in self._reads(part))
        debts = own if guarantee in _ABOUT_OWN_PAST else self._shown_writes(part)
        for read, later, shown in debts:
            if missing := (past[later] | shown) ^ shown:
                sources = (n for n in part if self._counts(guarantee, n) and self._masks[n] & missing)
                earlier = next(n for n in sources if self.operations[n].process == self.operations[later].process)
                value = next(value for value in self._values[earlier] if self._bits[value] & missing)
                yield Lapse(earlier, later, read, self._names[value])

    def _pasts(self, guarantee: Guarantee, part: Sequence[int]) -> dict[int, int]:
        """For each operation, the values that its process had read, or had written, before it."""
        past = dict.fromkeys(part, 0)
        for earlier, later in process_order(self.operations, part):
            past[later] = past[earlier] | self._masks[earlier] if self._counts(guarantee, earlier) else past[earlier]
        return past

    def _counts(self, guarantee: Guarantee, n: int) -> bool:
        return (self.operations[n].op == "read") == (guarantee in _ABOUT_READS)

    def _shown_writes(self, part: Sequence[int]) -> Iterator[tuple[int, int, int]]:
        """Each read, each write that it shows, and the values with that write: in a list, only those up to it.

        A read that extends its process's previous one yields only the new writes.
        """
        writes = self._writes(part)
        previous = {later: earlier for earlier, later in process_order(self.operations, self._reads(part))}
        for read in self._reads(part):
            shown = 0 if self.is_list else self._masks[read]
            old: set[int] = set()
            if read in previous and self._extends(read, previous[read]):
                shown |= self._masks[previous[read]]
                old = set(self._values[previous[read]])
            for value in filterfalse(old.__contains__, self._values[read]):
                shown |= self._bits[value]
                if value in writes:
                    yield read, writes[value], shown

    def _reads(self, part: Iterable[int]) -> list[int]:
        return [n for n in part if self.operations[n].op == "read"]

    def _writes(self, part: Iterable[int]) -> dict[int, int]:
        return {self._values[n][0]: n for n in part if self.operations[n].op != "read"}

    def _mask_of(self, values: Iterable[int]) -> int:
        return reduce(or_, map(self._bits.__getitem__, values), 0)
