"""Finds the limits that may lie beyond the search, such as a coupon for 100 uses.

A transaction can count only the rows that it looks at, and Postgres tells which those are. So an insert that reads
nothing has no limit, and nor has a look-up of its own new row. But the rows of today do not clear a transaction if
further repeats may bring other rows into its view, or if it was refused before it got to its limit.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial

from pghc.explore.checker.ignored_columns import hide_if_ignored, net_without
from pghc.explore.model import sql_text
from pghc.explore.model.evidence import PossibleLimit
from pghc.explore.model.history import Effect
from pghc.explore.model.schema import StartState, TableRow
from pghc.explore.model.transaction import Transaction
from pghc.explore.model.values import Column
from pghc.explore.search.conduct import Part
from pghc.explore.search.sampler import Sampler, Stretch


def limits_beyond(
    stretches: Iterable[Stretch],
    transactions: Sequence[Transaction],
    sampler: Sampler,
    ignored: Collection[Column],
    random: Mapping[str, set[Part]],
) -> Iterator[PossibleLimit]:
    """Find the transactions that may act on the rows of a repeated transaction, up to a limit beyond the search.

    ``stretches``: repeats that found no end. Only a transaction that writes can act on a limit.
    ``random``: the values of each transaction that differ between two runs on one state.
    """
    by_name = {transaction.name: transaction for transaction in transactions}
    writers = [transaction for transaction in transactions if sampler.usage[transaction.name].writes]
    has_written: dict[PossibleLimit, bool] = {}
    for stretch in stretches:
        trend = _Trend(stretch, by_name[stretch.name], sampler, ignored, random[stretch.name])
        for reader in writers:
            if not (tables := trend.tables & sampler.queried[reader.name]):
                continue
            limiting = trend.seen_by(reader) | trend.ahead_of(reader)
            for table in sorted(tables):
                limit = PossibleLimit(reader.name, stretch.name, table)
                if table in limiting:
                    yield limit
                has_written[limit] = has_written.get(limit) or trend.lets_write(reader)
    yield from (limit for limit in has_written if not has_written[limit])


class _Trend:
    """What the repeats of one transaction were still doing when they ended.

    ``tables``: those in which they add rows, work through the rows, or move a value.
    """

    def __init__(
        self, stretch: Stretch, writer: Transaction, sampler: Sampler, ignored: Collection[Column], random: set[Part]
    ) -> None:
        self._sampler, self._ignored = sampler, ignored
        self._start, self._end = start, end = stretch.start, stretch.end
        self._has_repeated = sum(step.name == writer.name for step in end.path[len(start.path) :]) > 1
        changes = net_without(ignored, [*end.changes, *((row, -count) for row, count in start.changes)])
        own = sampler.usage[writer.name].writes  # in a mix, the others have written, too
        difference = [(row, count) for row, count in changes if row.table.name in own]
        self._replaced = {row.identity for row, count in difference if count < 0}
        self._inserted = {row.identity for row, _ in difference} - self._replaced

        # The client is the same in both samples. So what differs, and is not random, builds on the earlier repeats
        first, last = sampler.sample(start, writer), sampler.sample(end, writer)
        parts = (first.values.keys() & last.values.keys()) - first.equal_parts(last) - random
        self._moving = {place for place, _ in parts if isinstance(place, Column)}
        self._moving |= sampler.times.between(first.effect, last.effect, end, writer)
        self._counters = self._identities(_rows_updated_in(self._moving, last.effect))
        next_rows = self._identities(last.effect.removed) - self._identities(first.effect.removed)
        self._worked_through = _tables_with(self._replaced) & _tables_with(next_rows)
        self.tables = (
            _tables_with(self._inserted | self._counters) | _tables_with(self._replaced, 2) | self._worked_through
        )

    def seen_by(self, reader: Transaction) -> set[str]:
        """The tables in which the reader may look at the rows of the repeats."""
        # Reading one of many rows is only a look-up, unless it holds a value that moves, such as a running total
        moving = {column.table for column in self._moving}
        alike = {row for row in self._inserted if self._has_repeated and row.table.name not in moving}
        tables = self._counted(reader, self._end, (self._inserted - alike) | self._counters, least=1)
        tables |= self._counted(reader, self._end, alike, least=2)
        for state in (self._start, self._end):  # the reader may count the free seats or the occupied seats
            tables |= self._counted(reader, state, self._replaced, least=2)
        return tables

    def ahead_of(self, reader: Transaction) -> set[str]:
        """The tables in which further repeats may bring a row into the reader's view.

        They may get to its row, or move a value until its condition holds, as in ``where uses >= 100``.
        """
        effect = self._sampler.sample(self._end, reader).effect
        counters = _tables_with(self._counters)
        shared = _tables_with(self._counters & self._identities(effect.removed))  # that conflict needs no limit
        tables = set(self._worked_through)
        for column in self._moving:
            table, name = column.table, column.name.lower()
            is_compared = any(name in sql_text.compared_words(text) for text in effect.sql)
            decides = any(name in sql_text.deciding_words(text) for text in effect.sql)
            if table in counters:
                is_limit = decides and table not in shared
            else:  # a look-up of a new row by its number is no limit, unless that row is still to come
                is_limit = is_compared or (decides and self._finds_nothing(reader, table))
            if is_limit:
                tables.add(table)
        return tables

    def lets_write(self, reader: Transaction) -> bool:
        """Whether the reader goes ahead after the repeats. If not, another condition may hide its limit."""
        return self._sampler.writes(self._end, reader)

    def _finds_nothing(self, reader: Transaction, table: str) -> bool:
        """Whether the reader searches the table after the repeats, and no row meets its condition."""
        if table not in self._sampler.queried[reader.name]:
            return False
        effect = self._sampler.watched(self._end, reader, {table})
        if effect is None or table not in effect.reads.watched & effect.searched:
            return False
        return table not in _tables_with(effect.reads.rows)

    def _counted(self, reader: Transaction, state: StartState, rows: set[TableRow], least: int) -> set[str]:
        """The tables in which the reader may look at so many of these rows, without writing them."""
        tables = _tables_with(rows, least) & self._sampler.queried[reader.name]
        effect = self._sampler.watched(state, reader, tables) if tables else None
        if effect is None:
            return tables
        seen = (self._identities(effect.reads.rows) & rows) - self._identities(effect.removed)
        cleared = (effect.reads.watched & effect.searched) - _tables_with(seen, least)
        return tables - cleared

    def _identities(self, rows: Iterable[TableRow]) -> set[TableRow]:
        return {row.rewritten(partial(hide_if_ignored, self._ignored)).identity for row in rows}


def _rows_updated_in(columns: Collection[Column], effect: Effect) -> Iterator[TableRow]:
    """The rows in which the transaction has changed one of these columns."""
    for row, update in effect.updates.items():
        if any(Column(row.table.name, name) in columns for name in update.columns):
            yield row


def _tables_with(rows: Iterable[TableRow], least: int = 1) -> set[str]:
    """The names of the tables that have ``least`` or more of these rows."""
    counts = Counter(row.table.name for row in rows)
    return {table for table, count in counts.items() if count >= least}
