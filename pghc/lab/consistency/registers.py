"""Judges the histories of a register.

A read whose value was written once names its write. In one order, a write and its reads stand together, so it remains
to sort these groups (Gibbons and Korach). A read whose value was written several times needs a bounded search.
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from graphlib import CycleError, TopologicalSorter
from itertools import product

from pghc.lab.consistency.operations import Operation, Value, span
from pghc.lab.consistency.orders import MODELS, Model, allows, moments, process_order, within_processes
from pghc.lab.consistency.search import NO_EFFECT, Budget, Effect, Search, twins

#: Stands for the write of the value that the register has at first.
INITIAL = -1


class Register:
    """The judge of a register. A write that is not in the judged part may have happened at any time, or never."""

    def __init__(self, operations: Sequence[Operation], initial: Value | None = None) -> None:
        self.operations = operations
        self._initial = () if initial is None else (initial,)
        self._writes: dict[tuple[Value, ...], list[int]] = defaultdict(list, {self._initial: [INITIAL]})
        for n, each in enumerate(operations):
            if each.op != "read":
                self._writes[each.values].append(n)
        self._budgets = {model: Budget(len(operations)) for model in MODELS}

    def sources(self, n: int) -> list[int]:
        """The writes that a read may have returned. A write is its own source."""
        return self._writes[self.operations[n].values] if self.operations[n].op == "read" else [n]

    def keeps(self, model: Model, part: Sequence[int]) -> bool:
        """Whether this part of the history satisfies the model. Raises `Undecided`."""
        if model != "causal":
            return self.order(model, part) is not None
        certain = self._certain(part)
        if certain is None or not self._is_causal(certain):
            return False
        if len(certain) == len(part):
            return True
        for sources in product(*map(self.sources, part)):
            self._budgets[model].spend(len(part))
            if self._is_causal(dict(zip(part, sources, strict=True))):
                return True
        return False

    def order(self, model: Model, part: Sequence[int]) -> list[int] | None:
        """One order of ``part`` that satisfies the model, which is not "causal", or None. Raises `Undecided`."""
        certain = self._certain(part)
        if certain is None:
            return None
        order = self._sorted(model, certain)
        return order if order is None or len(certain) == len(part) else self._search(model, part)

    def _certain(self, part: Sequence[int]) -> dict[int, int] | None:
        """The source of each operation that has only one. None if a read has none."""
        sources = {n: self.sources(n) for n in part}
        return {n: each[0] for n, each in sources.items() if len(each) == 1} if all(sources.values()) else None

    def _sorted(self, model: Model, source: Mapping[int, int]) -> list[int] | None:
        """An order that the model allows, in which each write is directly followed by its reads."""
        follows = {write: {INITIAL} for write in source.values()}
        follows[INITIAL] = set()
        for earlier, later in within_processes(model, self.operations, list(source)):
            if source[earlier] != source[later] or later == source[later]:  # a read before its own write is a loop
                follows[source[later]].add(source[earlier])
        writes = _topological(follows)
        if writes is None:
            return None
        if model == "linearizable":
            writes.sort(key=self._zones(source).__getitem__)
        place = {write: place for place, write in enumerate(writes)}
        order = sorted(source, key=lambda n: (place[source[n]], n != source[n], span(self.operations[n])))
        return order if allows(model, self.operations, list(source), {n: at for at, n in enumerate(order)}) else None

    def _zones(self, source: Mapping[int, int]) -> dict[int, list[float]]:
        """For each group, the times of its first answer and its last request, the earlier one first.

        If real time puts one group before another, and not also after it, then its zone is not the greater one.
        """
        answer = dict.fromkeys(source.values(), math.inf) | {INITIAL: -math.inf}
        request = dict.fromkeys(answer, -math.inf)
        for n, write in source.items():
            each = self.operations[n]
            request[write] = max(request[write], each.invoked)
            if each.answered is not None:
                answer[write] = min(answer[write], each.answered)
        return {write: sorted([answer[write], request[write]]) for write in answer}

    def _is_causal(self, source: Mapping[int, int]) -> bool:
        """Whether each read returns its process's latest value, or a write that is not yet in that process's past."""
        previous = {later: earlier for earlier, later in process_order(self.operations, source)}
        causes = {n: {previous.get(n, n), source[n]} - {n} for n in source}
        order = _topological(causes)
        if order is None:
            return False
        past: dict[int, int] = {}  # the writes that happen before an operation, or are it, as bits
        for n in order:
            past[n] = _bit(INITIAL) | _bit(source.get(n, n))
            for cause in causes.get(n, ()):
                past[n] |= past[cause]
        return not any(source[n] != source[last] and past[last] & _bit(source[n]) for n, last in previous.items())

    def _search(self, model: Model, part: Sequence[int]) -> list[int] | None:
        operations = self.operations
        read = {operations[n].values for n in part if operations[n].op == "read"}
        others = sorted({n for values in read for n in self._writes[values]} - {INITIAL, *part})
        unanswered = [n for n in part if operations[n].answered is None]
        likeliest = sorted(
            part, key=lambda n: operations[n].invoked if operations[n].op == "read" else span(operations[n])[1]
        )
        effects = {n: _effect(operations[n]) for n in [*likeliest, *others]}
        edges = [*within_processes(model, operations, part), *twins(effects, others)]
        if model == "linearizable":
            edges += [(a, b) for a, b in twins(effects, unanswered) if operations[a].invoked < operations[b].invoked]
            edges += moments(operations, part)
            effects = {later: NO_EFFECT for _, later in edges if later not in effects} | effects
        order = Search(effects, edges, {*others, *unanswered}, {0: self._initial}, self._budgets[model]).order()
        if order is None:
            return None
        judged = set(part)
        return list(dict.fromkeys([*filter(judged.__contains__, order), *unanswered]))


def _effect(operation: Operation) -> Effect:
    """The register is a single key."""
    return Effect({(0, operation.values)}, {}) if operation.op == "read" else Effect(frozenset(), {0: operation.values})


def _bit(n: int) -> int:
    return 1 << (n - INITIAL)


def _topological(predecessors: Mapping[int, Iterable[int]]) -> list[int] | None:
    try:
        return list(TopologicalSorter(predecessors).static_order())
    except CycleError:
        return None
