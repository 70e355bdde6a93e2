"""Looks for the states in which a conflict can happen, such as the last of 20 places, as a coverage-guided fuzzer does.

A *walk* repeats one transaction on one database. Along the way, we run the transactions that use what it writes. Where
one of them first behaves in a new way, the states before and after that step become start states for its pairs. New
walks then begin at both states. All bounds are in steps, so the result is the same on every machine.
"""

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from math import ceil
from typing import NamedTuple

from pghc.explore.model.evidence import Reach
from pghc.explore.model.schema import FIRST_ROWS, StartState, tables_in
from pghc.explore.model.transaction import Transaction
from pghc.explore.model.values import Column
from pghc.explore.replication.regions import ReplicatedRegions
from pghc.explore.search.conduct import Part, Sample
from pghc.explore.search.limits import limits_beyond
from pghc.explore.search.listener import Listener
from pghc.explore.search.sampler import Sampler, Stretch, key_of
from pghc.explore.wording import printable

#: Along a longer walk, the other transactions run only after 1, 2, 4, ... steps, unless they are so few.
SHORT_WALK, FEW_WATCHERS = 12, 2
#: The mixes, the walks from later states, and the search for crossings may each take so many times `repeats` steps.
BUDGET_PER_REPEAT = 4
#: Enough turns to tell a counter from a value that changes once.
FEW_ROUNDS = 3


class Lead(NamedTuple):
    """A pair, and a state from which it should be played."""

    start: StartState
    pair: tuple[Transaction, Transaction]


class _StateWalk(NamedTuple):
    """A transaction to repeat, and the state at which its repeats begin.

    ``is_one_client``: client 1 takes every step. Otherwise each step has a new client.
    """

    start: StartState
    walker: Transaction
    is_one_client: bool = False


class _Crossing(NamedTuple):
    """A part of a mix in which some step has changed how the walker behaves.

    In a mix, the walker behaves otherwise at ``end`` than at the walk's start. ``changed``: as in `_Threshold`.
    """

    walk: _StateWalk
    end: StartState
    changed: frozenset[Part]


class StartStateSearch:
    def __init__(
        self, regions: ReplicatedRegions, transactions: Sequence[Transaction], ignored: Collection[Column], repeats: int
    ) -> None:
        self.reach = Reach(repeats)
        self._transactions, self._ignored = transactions, ignored
        self._sampler = Sampler(regions, transactions, ignored)
        self._usage = self._sampler.usage
        self._with_client: set[str] = set()
        self._noise: dict[str, set[Part]] = {}
        self._random: dict[str, set[Part]] = {}  # the noise that does not come from the client's number
        self._known: set[Hashable] = set()
        self._walks: deque[_StateWalk] = deque()
        self._rivals: deque[_StateWalk] = deque()  # they wait until no other walk is left
        self._crossings: deque[_Crossing] = deque()
        self._budget = BUDGET_PER_REPEAT * repeats
        self._steps_to_reorder = repeats
        self._open: list[Stretch] = []  # the walks that no limit has ended
        self._mixed: list[Stretch] = []  # the turns of each transaction that was still writing at the end of a mix
        self._walked: set[str] = set()
        self._meetings: dict[Hashable, Lead] = {}  # one transaction has changed how the other behaves
        self._neighbours: dict[Hashable, Lead] = {}

    @property
    def leads(self) -> list[Lead]:
        """The most promising first. Pairs that may be refused are last, because a refusal ends all runs."""
        leads = (self._meetings | self._neighbours).values()
        return sorted(leads, key=lambda lead: any(member.name in self._sampler.refusals for member in lead.pair))

    def run(self, listener: Listener) -> None:
        """Search for start states, and fill `leads` and ``reach``. Raises `TooSlow`, `Crashed`."""
        parts = {
            "mixing the operations": self._mix,
            "searching on from the states that were found": self._search_on,
            "looking for limits beyond the search": self._look_beyond,
        }
        listener.stage("searching for start states", len(self._transactions) + len(parts))
        self._survey_first_rows()
        for transaction in self._transactions:
            listener.begins(f"repeating {printable(transaction.name)}")
            self._walk(_StateWalk(FIRST_ROWS, transaction))
            if transaction.name in self._with_client:
                self._walk(_StateWalk(FIRST_ROWS, transaction, is_one_client=True))
            listener.advances()
        for name, part in parts.items():
            listener.begins(name)
            part()
            listener.advances()
        self.reach.refusals = self._sampler.refusals

    def _search_on(self) -> None:
        """Work through the queued walks, and then the crossings, each within the budget."""
        most_steps = self._sampler.steps + self._budget
        while (waiting := self._walks or self._rivals) and self._sampler.steps < most_steps:
            self._walk(waiting.popleft())
        most_steps = self._sampler.steps + self._budget
        while self._crossings and self._sampler.steps < most_steps:
            self._add_crossing(*self._crossings.popleft())
        for crossing in self._crossings:
            self.reach.untried += self._suspects_of(crossing)

    def _suspects_of(self, crossing: _Crossing) -> Iterator[tuple[str, ...]]:
        """The pairs of the crossing's walker with each step that may have changed how it behaves."""
        walker = crossing.walk.walker
        steps = {step.name for step in crossing.end.path[len(crossing.walk.start.path) :]}
        for other in self._sampler.writers_for(walker):
            if other.name in steps and self._usage[walker.name].writes:
                yield tuple(member.name for member in sorted([walker, other], key=self._transactions.index))

    def _look_beyond(self) -> None:
        """Record the limits that may lie beyond the walks that found no end.

        If a transaction was never repeated, its one step has found no end either. A mix can repeat a write that no walk
        can, such as the checkout of a cart that another transaction fills.
        """
        stretches = [
            *self._open,
            *(step for step in self._sampler.first_steps.values() if step.name not in self._walked),
        ]
        by_name = {transaction.name: transaction for transaction in self._transactions}

        def work(stretch: Stretch) -> Hashable:
            return stretch.name, self._step(_StateWalk(stretch.end, by_name[stretch.name])).conduct.writes

        known = set(map(work, self._open))
        for stretch in self._mixed:
            if work(stretch) not in known:
                known.add(work(stretch))
                stretches.append(stretch)
        limits = limits_beyond(stretches, self._transactions, self._sampler, self._ignored, self._random)
        self.reach.limits = list(dict.fromkeys(limits))

    def _survey_first_rows(self) -> None:
        """Learn each transaction's noise and whether its client matters, and add the leads with one client."""
        firsts = self._sampler.sample_first_rows()
        picking_rows = set()
        for transaction, first in zip(self._transactions, firsts, strict=True):
            again = self._sampler.sample(FIRST_ROWS, transaction)
            self._is_new(transaction.name, again.conduct, frozenset())
            other = self._sampler.sample(FIRST_ROWS, replace(transaction, client=2)) if transaction.operation else again
            is_named = isinstance(transaction.operation, str) and "CLIENT" in transaction.operation
            if {row.identity for row in other.effect.removed} != self._sampler.replaced[transaction.name]:
                picking_rows.add(transaction.name)
            has_other_values = again.equal_parts(first) - again.equal_parts(other)
            self._random[transaction.name] = again.values.keys() - again.equal_parts(first)
            self._noise[transaction.name] = self._random[transaction.name] | has_other_values
            if is_named or has_other_values or other.conduct != again.conduct or transaction.name in picking_rows:
                self._with_client.add(transaction.name)
        self._add_pairs_of_one_client(picking_rows)

    def _add_pairs_of_one_client(self, picking_rows: set[str]) -> None:
        """Add leads in which one user's requests reach two regions. A request that is sent again comes first."""
        twice = [(transaction, transaction) for transaction in self._transactions]
        for one, other in [*twice, *combinations(self._transactions, 2)]:
            names, mine, theirs = {one.name, other.name}, self._usage[one.name], self._usage[other.name]
            if (names <= self._with_client and mine.writes & theirs.writes) or (
                names & picking_rows and mine.meets(theirs)
            ):
                self._add_lead(self._meetings, _StateWalk(FIRST_ROWS, one, is_one_client=True), other)

    def _walk(self, walk: _StateWalk) -> None:
        """Repeat the walker, and follow up each step at which it or a user of its tables behaves otherwise."""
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
        stretch = Stretch(walker.name, walk.start, states[-1])
        if len(states) > 1:
            self._walked.add(walker.name)
        if len(states) > self.reach.repeats or step.is_too_large:
            self.reach.endless.append(walker.name)
            self._open.append(stretch)
        elif not (step.moves_on or walk.start.path) and self._sampler.sample(states[-1], walker).moves_on:
            # No limit has ended the walk, because client 1 can go on
            self.reach.unknown_clients[walker.name] = _new_client(states[-1])
            self._open.append(stretch._replace(end=self._sampler.sample(states[-1], walker).after))
            self._walk(_StateWalk(states[-1], walker, is_one_client=True))
        elif len(states) > 2 and self._creeps(walk._replace(start=states[-2])):
            # A limit on that time may advance with the clock, even between the search and the pair's runs
            self._open.append(stretch._replace(end=states[-2]))
        doubling = [2**power for power in range(len(states).bit_length()) if 2**power < len(states) - 1]
        is_again = walk.is_one_client or bool(walk.start.path)  # then its ends must do
        stops = [*(doubling[:1] if is_again else doubling), len(states) - 1]
        is_cheap = len(states) <= SHORT_WALK or (len(watchers) <= FEW_WATCHERS and not is_again)
        for other in watchers:
            self._compare(walk, states, other, range(1, len(states)) if is_cheap else stops)

    def _creeps(self, walk: _StateWalk) -> bool:
        """Whether the walker's step moves a time by less than a day."""
        step = self._step(walk)
        return self._sampler.times.creeps(step.effect, walk.start, step.after.path[-1])

    def _compare(
        self, walk: _StateWalk, states: Sequence[StartState], other: Transaction, stops: Iterable[int]
    ) -> None:
        """Follow up the thresholds that ``other`` has along a walk."""

        def sample(step: int) -> Sample:
            if other is walk.walker:
                return self._step(walk._replace(start=states[step]))
            return self._sampler.sample(states[step], other)

        if len(states) == 1:
            return
        series = _Series(sample, len(states) - 1, self._noise[other.name])
        for step, before, after, changed in series.thresholds(stops, series.steady_parts(0)):
            just_before = walk._replace(start=states[step - 1])
            change = other.name, after.conduct, changed
            if not (before.effect.changes or after.effect.changes):
                if self._is_new(other.name, after.conduct):  # a reader must be tested once
                    self._add_lead(self._meetings, just_before, other)
                continue
            if self._is_new(walk.walker.name, walk.is_one_client, before.conduct, *change):
                self._add_lead(self._meetings, just_before, other)
                self._add_neighbours(just_before._replace(walker=other))
            if self._is_new(*change):
                self._follow_new_behaviour(_StateWalk(states[step], other, walk.is_one_client))
                self._add_rivals(just_before, other)

    def _mix(self) -> None:
        """Run all transactions in turns, to reach states that no single walk reaches.

        A step may need several others before it, and one more may block or undo them. So each also sits out.
        """
        count = len(self._transactions)
        rounds = max(FEW_ROUNDS, ceil(self.reach.repeats / count))
        most_steps = self._sampler.steps + self._budget
        self._take_turns(self._transactions, rounds)
        fair_share = max(FEW_ROUNDS, min(rounds, self._budget // count**2))
        for blocker in filter(self._sampler.is_read_by_others, self._transactions):
            others = [other for other in self._transactions if other is not blocker]
            if self._sampler.steps < most_steps and len(others) > 1:
                self._take_turns(others, fair_share)

    def _take_turns(self, transactions: Sequence[Transaction], rounds: int) -> None:
        """Run these transactions in the user's order, again and again."""
        state = FIRST_ROWS
        turns = {transaction.name: [FIRST_ROWS] for transaction in transactions}
        moves: dict[str, list[StartState]] = defaultdict(list)
        for _ in range(rounds):
            movers = []
            for transaction in transactions:
                turns[transaction.name].append(state)
                step = self._step(_StateWalk(state, transaction))
                if step.can_go_on:
                    moves[transaction.name].append(state)
                    state = step.after
                    movers.append(transaction)
            if len(movers) < 2 or not any(map(self._sampler.is_read_by_others, movers)):
                break  # the walks have covered the rest
        for name, starts in moves.items():
            if len(starts) > 1 and any(start is starts[-1] for start in turns[name][-FEW_ROUNDS:]):
                self._mixed.append(Stretch(name, starts[0], starts[-1]))
        for transaction in transactions:
            self._compare_turns([_StateWalk(start, transaction) for start in turns[transaction.name]])

    def _compare_turns(self, turns: Sequence[_StateWalk]) -> None:
        """Follow up the thresholds that one transaction has between its turns in a mix.

        The first is on the first rows. Less than a round lies between it and the next, so a counter may rest.
        """
        name = turns[0].walker.name
        series = _Series(lambda turn: self._step(turns[turn]), len(turns) - 1, self._noise[name])
        for turn, _, after, changed in series.thresholds(range(1, len(turns)), series.steady_parts(1)):
            if changed and not after.effect.changes:
                continue
            self._crossings.append(_Crossing(turns[turn - 1], turns[turn].start, changed))
            if self._is_new(name, after.conduct, changed):
                self._add_neighbours(turns[turn - 1])
                self._follow_new_behaviour(turns[turn])

    def _add_crossing(self, walk: _StateWalk, end: StartState, changed: frozenset[Part]) -> None:
        """Add a lead for each step between the walk's start and ``end`` that crosses a threshold of the walker."""
        name = walk.walker.name
        states = self._sampler.states_along(walk.start, end.path[len(walk.start.path) :])
        series = _Series(lambda step: self._step(walk._replace(start=states[step])), len(states) - 1, self._noise[name])
        for step, before, after, parts in series.thresholds([len(states) - 1], changed):
            crosser = next(other for other in self._transactions if other.name == states[step].path[-1].name)
            if self._is_new(crosser.name, name, (before.conduct, after.conduct, parts)):
                self._add_lead(self._meetings, _StateWalk(states[step - 1], crosser), walk.walker)

    def _add_neighbours(self, walk: _StateWalk) -> None:
        """Add a lead for each transaction that can meet the walker, if both write at the walk's start."""
        own, state = self._usage[walk.walker.name], walk.start
        if not state.path or not self._sampler.writes(state, walk.walker):
            return
        for other in self._transactions:
            if own.meets(self._usage[other.name]) and self._sampler.writes(state, other):
                self._add_lead(self._neighbours, walk, other)

    def _follow_new_behaviour(self, walk: _StateWalk) -> None:
        """Add leads and queue further walks, because the walker behaves in a new way at the walk's start."""
        self._add_neighbours(walk)
        self._reorder(walk)
        self._walks.appendleft(walk)
        changed = tables_in(walk.start.changes)
        waiting = [usage.reads for usage in self._usage.values() if usage.reads & changed]
        for other in self._transactions:  # it may now reach something else, or give another what that still lacks
            is_awaited = any(self._usage[other.name].writes & reads for reads in waiting)
            if is_awaited or self._sampler.uses(other, changed):
                self._walks.append(walk._replace(walker=other))

    def _add_rivals(self, walk: _StateWalk, limited: Transaction) -> None:
        """One step before a limit, try the other ways to it.

        Another transaction may reach a second limit, which the first has hidden. Client 1 may take smaller steps.
        """
        for rival in self._sampler.writers_for(limited):
            if rival is not walk.walker:
                self._rivals.append(walk._replace(walker=rival))
            elif rival.name in self._with_client and not walk.is_one_client:
                self._rivals.append(walk._replace(is_one_client=True))

    def _reorder(self, walk: _StateWalk) -> None:
        """If the walker has waited for several others, then let each of them be the last to run."""
        path = walk.start.path
        for last in self._sampler.writers_for(walk.walker):
            own = [step for step in path if step.name == last.name]
            if 0 < len(own) < len(path) <= self._steps_to_reorder:
                self._steps_to_reorder -= len(path)
                start = self._sampler.states_along(FIRST_ROWS, [step for step in path if step not in own])[-1]
                states = self._sampler.states_along(start, own)
                self._compare(_StateWalk(start, last, walk.is_one_client), states, walk.walker, [len(states) - 1])

    def _add_lead(self, leads: dict[Hashable, Lead], walk: _StateWalk, other: Transaction) -> None:
        """Record the walk's transaction and ``other`` as a pair to play from the walk's start, unless played before."""
        first, second = sorted([walk.walker, other], key=self._transactions.index)
        if walk.is_one_client and second.name in self._with_client:
            second = replace(second, client=1)
        if walk.start.path or second.client:  # the others have been played
            leads[key_of(walk.start), first.name, second.name, second.client] = Lead(walk.start, (first, second))

    def _step(self, walk: _StateWalk) -> Sample:
        """Sample the walk's transaction on its start state, as a new client if the walk changes clients."""
        if walk.is_one_client or walk.walker.name not in self._with_client:
            return self._sampler.sample(walk.start, walk.walker)
        return self._sampler.sample(walk.start, replace(walk.walker, client=_new_client(walk.start)))

    def _is_new(self, *key: Hashable) -> bool:
        """Remember the key, and return whether it was new."""
        is_new = key not in self._known
        self._known.add(key)
        return is_new


def _new_client(state: StartState) -> int:
    """Clients 1 and 2 are kept for the pairs."""
    return len(state.path) + 3


# Thresholds


class _Threshold(NamedTuple):
    """A step of a path at which a transaction begins to behave otherwise.

    ``step``: the first with the new behaviour. ``changed``: the values that differ, if the conduct is the same.
    """

    step: int
    before: Sample
    after: Sample
    changed: frozenset[Part]


@dataclass(frozen=True)
class _Series:
    """One transaction on the states of a path. ``noise``: its values that differ even on the same state."""

    sample: Callable[[int], Sample]
    last_step: int
    noise: set[Part]

    def thresholds(self, stops: Iterable[int], steady: Iterable[Part]) -> Iterator[_Threshold]:
        """Find the steps at which the transaction begins to behave otherwise.

        Run it at these stops. If its conduct or a ``steady`` part has changed, find the step by bisection.
        """

        def differs(step: int) -> bool:
            before, after = self._at(last), self._at(step)
            return before.conduct != after.conduct or not compared <= before.equal_parts(after)

        last, compared = 0, set(steady).intersection(self._at(0).values)
        for stop in stops:
            while differs(stop):
                step = bisect_left(range(stop), True, lo=last + 1, key=differs)
                before, after = self._at(last), self._at(step)
                changed = frozenset(compared - before.equal_parts(after) if before.conduct == after.conduct else ())
                yield _Threshold(step, before, after, changed)
                last, compared = step, compared - changed if changed else self.steady_parts(step)
            last = stop

    def steady_parts(self, step: int) -> set[Part]:
        """The parts at this step that are not counters. A part with three different values in a row is a counter."""
        first, second = self._at(step), self._at(step + 1)
        steady = first.equal_parts(second)
        if changed := first.values.keys() - steady - self.noise:
            third = self._at(step + 2)
            steady |= changed & (third.equal_parts(first) | third.equal_parts(second))
        return steady if step < self.last_step else steady - self.noise

    def _at(self, step: int) -> Sample:
        """The sample at a step, or the last sample if the step is beyond the end."""
        return self.sample(min(step, self.last_step))
