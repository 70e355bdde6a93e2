"""One database of a run: it takes a start state, and tells which rows have changed since."""

from collections import Counter
from collections.abc import Collection, Sequence
from itertools import chain
from typing import NamedTuple

from pghc.errors import BadInput
from pghc.explore.model.schema import (
    FIRST_ROWS,
    MOST_ROWS,
    UNCHANGED,
    Change,
    SequencePosition,
    StartState,
    State,
    net,
    net_in_order,
    tables_in,
)
from pghc.explore.postgres import row_sql
from pghc.explore.postgres.catalog import Catalog
from pghc.host.postgres_connections import BoundedConnection

#: Tables with so few first rows are always kept in order. A larger one is, once its order has shown in a run.
ALWAYS_IN_ORDER = 50
#: After so many runs, a database removes its dead rows.
RUNS_PER_VACUUM = 200

_ENTRIES = """
    select number, xid::text, (extract(epoch from began) * 1e6)::bigint, (extract(epoch from noted) * 1e6)::bigint,
        relation, sign, image
    from _explore.log where number > %s order by number limit %s"""
_POSITIONS = "select name, last_value, is_called from unnest(%s::text[]) name, pg_get_sequence_data(name::regclass)"
_SET_POSITIONS = "select setval(unnest(%s::text[])::regclass, unnest(%s::bigint[]), unnest(%s::boolean[]))"


class Commit(NamedTuple):
    """The changes of one committed transaction.

    ``began``: the transaction's now(). ``ended``: the moment of its last write.
    """

    began: int
    ended: int
    changes: list[Change]


class ScratchDatabase:
    """A copy of the template. The time of each method grows only with what the transactions have used.

    ``state``: its rows after the last step. ``admin``: a connection of the superuser, whose writes are not replicated,
    and fire only the triggers that are enabled for replicas.
    """

    def __init__(self, name: str, admin: BoundedConnection, catalog: Catalog) -> None:
        self.name = name
        self.admin = admin
        self.state: State = UNCHANGED
        self.last_entry = 0
        #: The sequences that may have left their first position.
        self.drawn: set[str] = set()
        #: The larger tables that are kept in order, too.
        self.kept_in_order: set[str] = set()
        self._catalog = catalog
        self._changes: list[Change] = []  # since the first rows
        self._out_of_order: set[str] = set()
        self._with_dead_rows: set[str] = set()
        admin.execute("set session_replication_role = replica")
        admin.execute("select pg_replication_origin_create(%s)", [name])
        admin.execute("select pg_replication_origin_session_setup(%s)", [name])

    def load(self, start: StartState) -> None:
        """Reset the rows and the sequences to a start state."""
        if start.changes and list(start.changes) == net_in_order(self._changes):
            self.admin.execute("delete from _explore.marker")
        else:
            self._replace_rows(start.changes)
        self.set_positions([self._catalog.schema.sequences[name] for name in self.drawn])
        self.drawn.clear()
        self.set_positions(start.sequences)
        self._changes = list(start.changes)
        self.state = UNCHANGED

    def _replace_rows(self, changes: Sequence[Change]) -> None:
        ((undone,),) = self.admin.execute("select _explore.undo()")
        self._out_of_order |= self._catalog.names_of(undone) | tables_in(changes)
        self._with_dead_rows |= self._catalog.names_of(undone)
        if changes:
            with self.admin.transaction():
                row_sql.put(self.admin, self._catalog, changes)
            self.skip_commits()

    def snapshot(self) -> StartState:
        """Its present rows and sequences, from which another database can start."""
        return StartState(tuple(net_in_order(self._changes)), self.positions(self.drawn))

    def positions(self, sequences: Collection[str]) -> tuple[SequencePosition, ...]:
        return (
            tuple(map(SequencePosition._make, self.admin.execute(_POSITIONS, [sorted(sequences)]))) if sequences else ()
        )

    def set_positions(self, positions: Collection[SequencePosition]) -> None:
        if positions:
            self.admin.execute(_SET_POSITIONS, list(map(list, zip(*positions, strict=True))))
            self.drawn.update(position.sequence for position in positions)

    def read_commits(self, writer: str) -> list[Commit]:
        """Read the commits since the last call, and add them to `state`. ``writer``: their cause, for a message."""
        commits: dict[str, Commit] = {}
        changes: list[Change] = []
        entries = self.admin.execute(_ENTRIES, [self.last_entry, 2 * MOST_ROWS + 1])
        for number, xid, began, noted, relation, sign, image in entries:
            changes.append((self._catalog.relations[relation].row(image), sign))
            commits[xid] = Commit(began, noted, commits[xid].changes if xid in commits else [])
            commits[xid].changes.append(changes[-1])
            self.last_entry = number
        self._changes += changes
        if max(Counter(sign for _, sign in changes).values(), default=0) > MOST_ROWS:
            raise BadInput(f"{writer} changes more than {MOST_ROWS:,} rows", "Let it change fewer rows.")
        self._out_of_order |= tables_in(changes)
        self.state = net([*self.state, *changes])
        return list(commits.values())

    def read_changes(self, writer: str) -> tuple[Change, ...]:
        return tuple(chain.from_iterable(commit.changes for commit in self.read_commits(writer)))

    def skip_commits(self) -> None:
        """Let `read_commits` ignore all commits so far."""
        ((self.last_entry,),) = self.admin.execute("select coalesce(max(number), 0) from _explore.log")

    def arrange(self, *, all_tables: bool = False) -> None:
        """Put the rows in order, so that a query without ORDER BY finds the same rows in the same order."""
        due = []
        for table in self._out_of_order:
            relation = self._catalog.by_name[table]
            is_wanted = all_tables or table in self.kept_in_order
            if relation.size is not None and (relation.size <= ALWAYS_IN_ORDER or is_wanted):
                due.append(relation.oid)
        if due:
            self.admin.execute("select _explore.arrange(unnest(%s::oid[]))", [due])
            self._out_of_order -= self._catalog.names_of(due)

    def vacuum(self) -> None:
        """Return to the first rows, and remove the dead ones. `arrange` would have to fill the gaps in a table."""
        self.load(FIRST_ROWS)
        self.admin.execute("vacuum (truncate off) _explore.log, _explore.marker")
        while self._with_dead_rows:
            relation = self._catalog.by_name[self._with_dead_rows.pop()]
            option = "truncate off" if relation.size is None else "full"
            self.admin.execute(f"vacuum ({option}) only {relation.quoted}".encode())
