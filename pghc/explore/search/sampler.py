"""Runs single transactions on one database for the search, each once per state, and learns which tables they use."""

import time
from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Sequence
from typing import NamedTuple

from pghc.errors import BadInput
from pghc.explore.checker.present_time import BLUR_SECONDS, is_ambiguous
from pghc.explore.executors.contract import Crashed, TooSlow
from pghc.explore.model import sql_text
from pghc.explore.model.history import Effect, Usage
from pghc.explore.model.schema import FIRST_ROWS, StartState, TableRow
from pghc.explore.model.transaction import Transaction
from pghc.explore.model.values import Column
from pghc.explore.replication.regions import ReplicatedRegions
from pghc.explore.search.conduct import Sample, sample_of
from pghc.explore.search.moving_times import MovingTimes


class Stretch(NamedTuple):
    """Repeats of one transaction lead from ``start`` to ``end``."""

    name: str
    start: StartState
    end: StartState


class Sampler:
    """Runs single transactions on given states, caches the samples, and records which tables each one uses.

    Running a transaction raises `TooSlow` or `Crashed`. All dictionaries have a transaction's name as their key.
    """

    def __init__(
        self, regions: ReplicatedRegions, transactions: Sequence[Transaction], ignored: Collection[Column]
    ) -> None:
        self.usage = {transaction.name: Usage() for transaction in transactions}
        #: The tables that it reads by its own SQL, and not only to check a foreign key.
        self.queried: dict[str, set[str]] = {transaction.name: set() for transaction in transactions}
        self.first_steps: dict[str, Stretch] = {}
        #: The first rows that it updates or deletes.
        self.replaced: dict[str, set[TableRow]] = {}
        #: Why it could not be judged on some state.
        self.refusals: dict[str, str] = {}
        self.times = MovingTimes(self._try_step, ignored)
        self._regions, self._transactions, self._ignored = regions, transactions, ignored
        self._samples: dict[Hashable, Sample] = {}
        self._only_inserted: dict[str, set[str]] = defaultdict(set)

    @property
    def steps(self) -> int:
        """The number of distinct samples taken so far."""
        return len(self._samples)

    def sample_first_rows(self) -> list[Sample]:
        """Run each transaction on the first rows."""
        firsts = [self.sample(FIRST_ROWS, transaction) for transaction in self._transactions]
        for transaction, first in zip(self._transactions, firsts, strict=True):
            self.replaced[transaction.name] = {row.identity for row in first.effect.removed}
        self._samples.clear()  # they could not know the contested rows
        return firsts

    def sample(self, state: StartState, transaction: Transaction) -> Sample:
        """How a transaction behaves on a state. The result is cached per state, transaction and client."""
        key = key_of(state), transaction.name, transaction.client
        if key not in self._samples:
            effect, after = self._try_step(state, transaction)
            if is_ambiguous(effect):
                time.sleep(2 * BLUR_SECONDS)
                effect, after = self._try_step(state, transaction)
            self._note_tables(transaction.name, effect)
            of_others = [rows for name, rows in self.replaced.items() if name != transaction.name]
            sample = sample_of(effect, after, self._ignored, set[TableRow]().union(*of_others))
            moves_on = sample.moves_on or self.times.goes_on(state, transaction, effect, after)
            self._samples[key] = sample._replace(moves_on=moves_on)
            if moves_on:
                self.first_steps.setdefault(transaction.name, Stretch(transaction.name, state, after))
        return self._samples[key]

    def watched(self, state: StartState, transaction: Transaction, tables: set[str]) -> Effect | None:
        """Run the transaction, and return its effect with the rows that it looks at in these tables.

        None if it does something else while it is watched.
        """
        usual = self.sample(state, transaction).effect
        try:
            with self._regions.watching([transaction], tables):
                effect, _ = self._regions.step(state, transaction)
        except TooSlow, Crashed:
            raise
        except BadInput:
            return None
        return effect if effect.outline == usual.outline else None

    def states_along(self, start: StartState, path: Iterable[Transaction]) -> list[StartState]:
        states = [start]
        for transaction in path:
            step = self.sample(states[-1], transaction)
            if step.can_go_on:
                states.append(step.after)
        return states

    def writes(self, state: StartState, transaction: Transaction) -> bool:
        return bool(self.sample(state, transaction).effect.changes)

    def uses(self, transaction: Transaction, tables: set[str]) -> bool:
        return bool(self.usage[transaction.name].tables & tables)

    def writers_for(self, user: Transaction) -> list[Transaction]:
        """The transactions that write a table that ``user`` uses."""
        return [other for other in self._transactions if self.uses(user, self.usage[other.name].writes)]

    def is_read_by_others(self, transaction: Transaction) -> bool:
        own = self.usage[transaction.name]
        return any(own.writes & usage.reads for usage in self.usage.values() if usage is not own)

    def _note_tables(self, name: str, effect: Effect) -> None:
        """Record which tables a transaction uses, and which of them its own SQL reads.

        After an error, Postgres no longer tells what was read. But a plain insert that fails has still read nothing.
        """
        schema, words = self._regions.catalog.schema, sql_text.all_words(effect.sql)
        self.usage[name].add(effect, schema)
        if effect.reads.is_complete:
            self._only_inserted[name] |= effect.writes - effect.searched
        for table, aliases in schema.aliases.items():
            is_plain = table in self._only_inserted[name]
            is_read = table in effect.reads.tables if is_plain else effect.reads.may_include(table)
            is_built = "execute" in words and table in effect.reads.tables  # its SQL may put the name together
            if is_built or (is_read and any(alias.lower() in words for _, alias in aliases)):
                self.queried[name].add(table)

    def _try_step(self, state: StartState, transaction: Transaction) -> tuple[Effect, StartState]:
        """Run the transaction on the state. Record a refusal, and return it as a failure.

        If a transaction cannot be judged on this state, the others still can.
        """
        try:
            return self._regions.step(state, transaction)
        except TooSlow, Crashed:
            raise
        except BadInput as error:
            self.refusals[transaction.name] = error.what
            return Effect(failed=True), state


def key_of(state: StartState) -> Hashable:
    """Identify a state by the transactions and clients that led to it."""
    return tuple((transaction.name, transaction.client) for transaction in state.path)
