"""Whether one transaction may have read what another one writes. If a read set leaves that open, it may have."""

from collections.abc import Sequence
from functools import cached_property
from itertools import permutations

from pghc.explore.model.history import PlayedRun
from pghc.explore.model.schema import TableRow, net


class Dependencies:
    """Tells in which tables a transaction may have read another one's writes.

    The ``serial`` runs tell which tables a transaction reads. The ``watched`` runs, if any, also tell which rows.
    """

    def __init__(self, serial: Sequence[PlayedRun], watched: Sequence[PlayedRun] = ()) -> None:
        self._serial = serial
        self._watched = watched

    @cached_property
    def by_table(self) -> Dependencies:
        """The dependencies if reading a table counts as reading all its rows."""
        return Dependencies(self._serial)

    def read_from_others(self, transaction: int) -> set[str]:
        """The tables in which it may have read a row that another one changes."""
        return {table for _, reader, table in self._edges if reader == transaction}

    def read_by_others(self, transaction: int) -> set[str]:
        """The tables in which another one may have read a row that it changes."""
        return {table for writer, _, table in self._edges if writer == transaction}

    @cached_property
    def _edges(self) -> set[tuple[int, int, str]]:
        """Each writer and reader, with a table in which they may meet."""
        edges = set()
        for writer, reader in permutations(self._serial[0].effects, 2):
            effects = [run.effects[reader] for run in self._serial]
            replaced: set[TableRow] = set()  # a write reads the row that it finds
            for effect in effects:
                replaced.update(row.identity for row in effect.removed)
            apart = self._tables_without_meeting(writer, reader)
            for row in _changed_rows(self._serial, writer):
                table = row.table.name
                is_scanned = table not in apart and any(effect.reads.may_include(table) for effect in effects)
                if is_scanned or row in replaced:
                    edges.add((writer, reader, table))
        return edges

    def _tables_without_meeting(self, writer: int, reader: int) -> set[str]:
        """The watched tables in which ``reader`` has looked at no row that ``writer`` changes, in any order."""
        if not self._watched:
            return set()
        tables = set(self._watched[0].effects[reader].reads.watched)
        theirs = _changed_rows(self._watched, writer)
        for run in self._watched:
            tables -= {row.table.name for row in run.effects[reader].reads.rows if row.identity in theirs}
        return tables


def _changed_rows(runs: Sequence[PlayedRun], transaction: int) -> set[TableRow]:
    """The identities of the rows that the transaction changes. An update of only ignored columns does not count."""
    rows: set[TableRow] = set()
    for run in runs:
        rows.update(row.identity for row, _ in net(run.effects[transaction].changes))
    return rows
