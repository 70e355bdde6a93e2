"""Looks for the states in which a conflict can happen, such as the last of 20 places, as a coverage-guided fuzzer does.

A *walk* repeats one transaction on one database. Along the way, we run the transactions that use what it writes. Where
one of them first behaves in a new way, the states before and after that step become start states for its pairs. New
walks then begin at both states. All bounds are in steps, so the result is the same on every machine.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from collections.abc import Collection, Hashable, Iterable, Sequence
from dataclasses import replace
from itertools import combinations
from typing import NamedTuple

from pghc.cluster import Progress
from pghc.explore._model.evidence import Reach
from pghc.explore._model.rows import FIRST_ROWS, StartState, tables_in
from pghc.explore._model.transaction import Transaction
from pghc.explore._model.values import Column
from pghc.explore._replication.regions import Regions
from pghc.explore._search.conduct import Sample
from pghc.explore._search.sampler import Sampler, key_of
from pghc.explore._wording import printable

#: Along a longer walk, the other transactions run only after 1, 2, 4, ... steps.
SHORT_WALK = 12
#: The walks that begin at later states may together take so many times `repeats` steps.
DEEPER_WALKS = 4


class Lead(NamedTuple):
    """A pair, and a state from which it should be played."""

    start: StartState
    pair: tuple[Transaction, Transaction]


class _Walk(NamedTuple):
    """``is_one_client``: client 1 takes every step. Otherwise each step has a new client."""

    start: StartState
    walker: Transaction
    is_one_client: bool = False


class StartStateSearch:
    def __init__(
        self, regions: Regions, transactions: Sequence[Transaction], ignored: Collection[Column], repeats: int
    ) -> None:
        self.reach = Reach(repeats)
        self._transactions = transactions
        self._sampler = Sampler(regions, transactions, ignored)
        self._usage = self._sampler.usage
        self._with_client: set[str] = set()
        self._known: set[Hashable] = set()
        self._walks: deque[_Walk] = deque()
        self._rivals: deque[_Walk] = deque()  # they wait until no other walk is left
        self._steps_to_reorder = repeats
        self._meetings: dict[Hashable, Lead] = {}  # one transaction has changed how the other behaves
        self._neighbours: dict[Hashable, Lead] = {}

    @property
    def leads(self) -> list[Lead]:
        """The most promising first. Pairs that may be refused are last, because a refusal ends all runs."""
        leads = (self._meetings | self._neighbours).values()
        return sorted(leads, key=lambda lead: any(member.name in self._sampler.refusals for member in lead.pair))

    def run(self, progress: Progress) -> None:
        """Raises `TooSlow`."""
        self._survey_first_rows()
        for transaction in self._transactions:
            progress(f"repeating {printable(transaction.name)}")
            self._walk(_Walk(FIRST_ROWS, transaction))
            if transaction.name in self._with_client:
                self._walk(_Walk(FIRST_ROWS, transaction, is_one_client=True))
        progress("searching on from the states that were found")
        self._take_turns()
        most_steps = self._sampler.steps + DEEPER_WALKS * self.reach.repeats
        while (waiting := self._walks or self._rivals) and self._sampler.steps < most_steps:
            self._walk(waiting.popleft())
        self.reach.error = next(iter(self._sampler.refusals.values()), "")

    def _survey_first_rows(self) -> None:
        firsts = self._sampler.begin()
        picking_rows = set()
        for transaction, first in zip(self._transactions, firsts, strict=True):
            again = self._sampler.sample(FIRST_ROWS, transaction)
            self._is_new(transaction.name, again.conduct, frozenset())
            other = self._sampler.sample(FIRST_ROWS, replace(transaction, client=2)) if transaction.operation else again
            is_named = isinstance(transaction.operation, str) and "CLIENT" in transaction.operation
            if {row.identity for row in other.effect.removed} != self._sampler.replaced[transaction.name]:
                picking_rows.add(transaction.name)
            has_other_values = again.equal_parts(first) - again.equal_parts(other)
            if is_named or has_other_values or other.conduct != again.conduct or transaction.name in picking_rows:
                self._with_client.add(transaction.name)
        self._add_pairs_of_one_client(picking_rows)

    def _add_pairs_of_one_client(self, picking_rows: set[str]) -> None:
        """One user's requests reach two regions. A request that is sent again comes first."""
        twice = [(transaction, transaction) for transaction in self._transactions]
        for one, other in [*twice, *combinations(self._transactions, 2)]:
            names, mine, theirs = {one.name, other.name}, self._usage[one.name], self._usage[other.name]
            if (names <= self._with_client and mine.writes & theirs.writes) or (
                names & picking_rows and mine.meets(theirs)
            ):
                self._lead(self._meetings, _Walk(FIRST_ROWS, one, is_one_client=True), other)

    def _walk(self, walk: _Walk) -> None:
        walker, own = walk.walker, self._usage[walk.walker.name]
        others = [other for other in self._transactions if other is not walker]
        watchers = [other for other in others if self._sampler.uses(other, own.writes)]
        has_readers = watchers or own.writes & own.reads
        if not has_readers or not self._is_new(key_of(walk.start), walker.name, walk.is_one_client):
            return
        states = [walk.start]
        while len(states) <= self.reach.repeats:
            step = self._step(walk._replace(start=states[-1]))
            is_a_circle = any(step.after.changes == state.changes for state in states)
            if is_a_circle or not step.can_go_on:
                break
            states.append(step.after)
        self._compare(walk, states, walker, range(1, len(states)))
        if len(states) > self.reach.repeats or step.is_too_large:
            self.reach.endless.setdefault(walker.name, len(states) - 1)
        elif not (step.moves_on or walk.start.path) and self._sampler.sample(states[-1], walker).moves_on:
            # No limit has ended the walk, because client 1 can go on
            self.reach.unknown_clients[walker.name] = _new_client(states[-1])
            self._walk(_Walk(states[-1], walker, is_one_client=True))
        doubling = [2**power for power in range(len(states).bit_length()) if 2**power < len(states) - 1]
        is_again = walk.is_one_client or bool(walk.start.path)  # then its ends must do
        stops = [*(doubling[:1] if is_again else doubling), len(states) - 1]
        for other in watchers:
            self._compare(walk, states, other, range(1, len(states)) if len(states) <= SHORT_WALK else stops)

    def _compare(self, walk: _Walk, states: Sequence[StartState], other: Transaction, stops: Iterable[int]) -> None:
        """Run ``other`` at these stops of a walk. If it behaves otherwise than at the last stop, find the step."""

        def at(index: int) -> Sample:
            state = states[min(index, len(states) - 1)]
            return (
                self._step(walk._replace(start=state)) if other is walk.walker else self._sampler.sample(state, other)
            )

        def differs(index: int) -> bool:
            return at(index).conduct != at(last).conduct or not constant <= at(index).equal_parts(at(last))

        if len(states) == 1:
            return
        last, constant = 0, at(0).equal_parts(at(1))
        for stop in stops:
            while differs(stop):
                first = bisect_left(range(stop), True, lo=last + 1, key=differs)
                before, after = at(last), at(first)
                is_a_value = before.conduct == after.conduct
                changed = frozenset(constant - before.equal_parts(after) if is_a_value else ())
                is_writing = before.effect.changes or after.effect.changes
                change = other.name, after.conduct, changed
                if is_writing and self._is_new(walk.walker.name, walk.is_one_client, before.conduct, *change):
                    self._lead(self._meetings, walk._replace(start=states[first - 1]), other)
                    self._add_neighbours(_Walk(states[first - 1], other, walk.is_one_client))
                if not is_writing and self._is_new(other.name, after.conduct):  # a reader must be tested once
                    self._lead(self._meetings, walk._replace(start=states[first - 1]), other)
                if is_writing and self._is_new(*change):
                    self._found(_Walk(states[first], other, walk.is_one_client))
                    self._add_rivals(walk._replace(start=states[first - 1]), other)
                last, constant = first, constant - changed if is_a_value else after.equal_parts(at(first + 1))
            last = stop

    def _take_turns(self) -> None:
        """Run all transactions in the user's order, again and again. A step may need several others before it."""
        state, steps = FIRST_ROWS, 0
        previous: dict[str, StartState] = {}
        while steps < self.reach.repeats:
            movers = []
            for transaction in self._transactions:
                walk = _Walk(state, transaction)
                step = self._step(walk)
                if self._is_new(transaction.name, step.conduct, frozenset()):
                    self._add_neighbours(_Walk(previous.get(transaction.name, FIRST_ROWS), transaction))
                    self._found(walk)
                previous[transaction.name] = state
                if step.can_go_on:
                    state = step.after
                    movers.append(transaction)
            steps += len(self._transactions)
            if len(movers) < 2 or not any(map(self._sampler.is_read_by_others, movers)):
                return  # the walks have covered the rest

    def _add_neighbours(self, walk: _Walk) -> None:
        """The pairs of the walker with all that can meet it at the walk's start."""
        own, state = self._usage[walk.walker.name], walk.start
        for other in self._transactions if state.path and self._sampler.writes(state, walk.walker) else ():
            if own.meets(self._usage[other.name]) and self._sampler.writes(state, other):
                self._lead(self._neighbours, walk, other)

    def _found(self, walk: _Walk) -> None:
        """The walker behaves in a new way at the walk's start."""
        self._add_neighbours(walk)
        self._reorder(walk)
        self._walks.appendleft(walk)
        changed = tables_in(walk.start.changes)
        waiting = [usage.reads for usage in self._usage.values() if usage.reads & changed]
        for other in self._transactions:  # it may now reach something else, or give another what that still lacks
            is_awaited = any(self._usage[other.name].writes & reads for reads in waiting)
            if is_awaited or self._sampler.uses(other, changed):
                self._walks.append(walk._replace(walker=other))

    def _add_rivals(self, walk: _Walk, limited: Transaction) -> None:
        """One step before a limit, let the others walk. They may reach a second limit, which the first has hidden."""
        for rival in self._sampler.writers_for(limited):
            if rival is not walk.walker:
                self._rivals.append(walk._replace(walker=rival))

    def _reorder(self, walk: _Walk) -> None:
        """If the walker has waited for several others, then let each of them be the last to run."""
        path = walk.start.path
        for last in self._sampler.writers_for(walk.walker):
            own = [step for step in path if step.name == last.name]
            if 0 < len(own) < len(path) <= self._steps_to_reorder:
                self._steps_to_reorder -= len(path)
                start = self._sampler.states_along(FIRST_ROWS, [step for step in path if step not in own])[-1]
                states = self._sampler.states_along(start, own)
                self._compare(_Walk(start, last, walk.is_one_client), states, walk.walker, [len(states) - 1])

    def _lead(self, leads: dict[Hashable, Lead], walk: _Walk, other: Transaction) -> None:
        first, second = sorted([walk.walker, other], key=self._transactions.index)
        if walk.is_one_client and second.name in self._with_client:
            second = replace(second, client=1)
        if walk.start.path or second.client:  # the others have been played
            leads[key_of(walk.start), first.name, second.name, second.client] = Lead(walk.start, (first, second))

    def _step(self, walk: _Walk) -> Sample:
        if walk.is_one_client or walk.walker.name not in self._with_client:
            return self._sampler.sample(walk.start, walk.walker)
        return self._sampler.sample(walk.start, replace(walk.walker, client=_new_client(walk.start)))

    def _is_new(self, *key: Hashable) -> bool:
        is_new = key not in self._known
        self._known.add(key)
        return is_new


def _new_client(state: StartState) -> int:
    """Clients 1 and 2 are kept for the pairs."""
    return len(state.path) + 3
