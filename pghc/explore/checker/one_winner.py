"""Two regions may both make a write that one database makes once. The rows end right, and no answer need show it.

That is harmless if the application only skips a write that is not needed. It is not if it has asked for one winner: by
a lock, or by a condition in the write, as in ``set version = 2 where version = 1``. Both clients believe that they won.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from itertools import groupby

from pghc.explore.model import sql_text
from pghc.explore.model.findings import AnomalyKind, RunAnomaly
from pghc.explore.model.history import Effect, PlayedRun
from pghc.explore.model.schema import Change, TableRow, net
from pghc.explore.model.values import Column


def second_winners(run: PlayedRun, equivalent: Sequence[PlayedRun]) -> Iterator[RunAnomaly]:
    """Find the tables in which two regions have both won a write that one database grants only once.

    ``equivalent``: the serial runs that end like this run. In each of them, some transaction must have lost.
    """
    writers: Counter[TableRow] = Counter()
    for effect in run.effects.values():
        writers.update({row.identity for row, _ in net(effect.changes)})
    contested = {row for row, count in writers.items() if count > 1}
    lost = [set(_lost_columns(run, serial, contested)) for serial in equivalent]
    columns = sorted(set[Column]().union(*lost)) if all(lost) else []
    for table, of_table in groupby(columns, lambda column: column.table):
        yield RunAnomaly(AnomalyKind.ROW_COUNT, table, related=tuple(of_table))


def has_other_counts(run: PlayedRun, equivalent: Sequence[PlayedRun]) -> bool:
    """Whether a client sees another number of changed rows than on one database with the same end."""
    counts = {number: len(effect.changes) for number, effect in run.effects.items()}
    for serial in equivalent:
        if all(len(serial.effects[number].changes) == count for number, count in counts.items()):
            return False
    return not run.schedule.is_total


def _lost_columns(run: PlayedRun, serial: PlayedRun, contested: Collection[TableRow]) -> Iterator[Column]:
    """The columns that a transaction has won in its region, and has asked for in vain on one database."""
    if not contested:
        return
    for number, winner in run.effects.items():
        loser = serial.effects[number]
        has_locked = any(map(sql_text.takes_lock, loser.sql))
        for row, sign in _writes(winner) - _writes(loser):
            # Every delete has a condition, and most clients only want the row to be gone
            has_condition = sign > 0 and row.table.name in loser.targets
            if row in contested and (has_locked or has_condition):
                changed = winner.updates[row].columns if row in winner.updates else row.table.key
                yield from (Column(row.table.name, name) for name in changed or row.table.columns)


def _writes(effect: Effect) -> Counter[Change]:
    """Count the transaction's added and removed rows by their identity."""
    return Counter((row.identity, sign) for row, sign in effect.changes)
