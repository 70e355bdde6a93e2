"""Last-writer-wins on stock Postgres. pgoutput tells what a transaction has written, and plain SQL applies that.

`ArrivingTransaction` applies the rules of a product. Where the real product may differ from this emulation, the run is
unknown, and so never safe.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from importlib.resources import files
from typing import NamedTuple

import psycopg

from pghc.explore.model.history import Effect, Loss, Refusal
from pghc.explore.model.products import Gap, Product, ProductRules
from pghc.explore.model.schedule import Schedule, Step
from pghc.explore.model.schema import Change, TableRow
from pghc.explore.postgres import row_sql
from pghc.explore.postgres.catalog import Catalog, Hook, Relation, UniqueKey
from pghc.explore.postgres.database import ScratchDatabase
from pghc.explore.postgres.pgoutput import Decoder, RowChange, Values
from pghc.explore.postgres.row_sql import Sql
from pghc.explore.postgres.template import Scratch
from pghc.explore.replication.links import Delivery
from pghc.host.postgres_connections import BoundedConnection

#: The classes of SQLSTATE that blame the scratch server. Any other error is one that the product would meet, too.
_OF_THE_SERVER = ("08", "53", "57", "58", "XX")


@contextmanager
def linked(
    scratch: Scratch, catalog: Catalog, regions: Sequence[ScratchDatabase], product: Product
) -> Iterator[Emulation]:
    """Links that act like the product. After an error, their slots end with their connections."""
    with ExitStack() as connections:
        decoders = []
        for number, database in enumerate(regions):
            database.admin.execute((files(__package__) / "last_writer_wins.sql").read_bytes())
            connection = connections.enter_context(closing(scratch.connect(database.name)))
            decoders.append(Decoder(connection, f"emulation_{number}"))
        yield Emulation(catalog, regions, decoders, product)
        for decoder in decoders:
            decoder.close()


class _FailedWrite(NamedTuple):
    """A replicated write that could not be applied, with its error."""

    write: RowChange
    error: ProductRefused | psycopg.Error

    def refusal(self, table: str) -> Refusal:
        if isinstance(self.error, ProductRefused):
            return self.error.refusal
        message = self.error.diag.message_primary or type(self.error).__name__
        if isinstance(self.error, psycopg.errors.UniqueViolation):
            key = re.match(r"(?s)Key (.*) already exists", self.error.diag.message_detail or "")
            return Refusal("key", table, message, key[1] if key else "")
        return Refusal("constraint", table, message)


class Emulation:
    """The `Links` of a product. The clock is the order of the commits, so no two transactions have the same time."""

    depends_on_clock = True

    def __init__(
        self, catalog: Catalog, regions: Sequence[ScratchDatabase], decoders: Sequence[Decoder], product: Product
    ) -> None:
        self._catalog = catalog
        self._regions = regions
        self._decoders = decoders
        self._product = product
        self._sent: dict[int, list[RowChange]] = {}

    def prepare(self, transactions: int) -> None:
        self._sent.clear()

    def send(self, step: Step) -> None:
        writes = self._decoders[step.region].commits()[-1]
        self._sent[step.transaction] = [write for write in writes if write.relation in self._catalog.relations]

    def deliver(self, step: Step, schedule: Schedule, effects: Mapping[int, Effect]) -> Delivery:
        database, number = self._regions[step.region], step.transaction
        if not self._sent[number]:
            return Delivery()
        commits = list(effects)
        arriving = Arriving(
            self._sent[number],
            effects[number].changes,
            seen={number, *schedule.seen_by(number)},
            newer=commits[commits.index(number) + 1 :],
        )
        arrival = ArrivingTransaction(database.admin, self._catalog, self._product.rules, arriving)
        failure = self._commit(database, number, arrival)
        changes = database.read_changes("a replicated transaction")
        unmatched = next(self._gaps(arriving, arrival.losses, failure, changes), "")
        if failure is None:
            return Delivery(losses=tuple(arrival.losses), unmatched=unmatched)
        refusal = failure.refusal(self._catalog.names[failure.write.relation])
        if self._product.rules.failed_transaction == "stops the link":
            return Delivery(refusal, unmatched=unmatched)
        loss = Loss("discarded", arrival.row(failure.write), failure.write.kind, refusal=refusal)
        return Delivery(losses=(loss,), unmatched=unmatched)

    def drain(self, schedule: Schedule, blocked: Step, under_way: Sequence[Step]) -> None:
        """Do nothing, because no transaction waits in the server."""

    def _commit(self, database: ScratchDatabase, number: int, arrival: ArrivingTransaction) -> _FailedWrite | None:
        """Apply all writes of a transaction, or none of them."""
        writes = self._sent[number]
        write = writes[0]
        try:
            with database.admin.transaction():
                database.admin.execute("insert into _explore.marker values (%s)", [number])
                with self._only_the_products_triggers(database.admin, writes):
                    for write in writes:
                        arrival.apply(write)
        except ProductRefused as error:
            return _FailedWrite(write, error)
        except psycopg.Error as error:
            if not error.sqlstate or error.sqlstate.startswith(_OF_THE_SERVER):
                raise
            return _FailedWrite(write, error)
        return None

    @contextmanager
    def _only_the_products_triggers(self, admin: BoundedConnection, writes: Sequence[RowChange]) -> Iterator[None]:
        """Disable the triggers and rules that the product would not fire, until the block ends.

        SQL would also fire rules, and triggers per statement or per column. A rollback enables them again.
        """
        hooks: list[tuple[Relation, Hook]] = []
        for oid in {write.relation for write in writes}:
            target = self._catalog.relations[oid]
            hooks += [(target, hook) for hook in target.hooks]
        fires = self._product.rules.fires_replica_triggers
        muted = [(target, hook) for target, hook in hooks if not (fires and hook.is_per_row)]
        for target, hook in muted:
            row_sql.disable(target, hook).run(admin)
        yield
        if hooks:  # a table with a deferred trigger that has yet to fire cannot be altered
            Sql("set constraints all immediate").run(admin)
        for target, hook in muted:
            row_sql.enable(target, hook).run(admin)

    def _gaps(
        self, arriving: Arriving, losses: Sequence[Loss], failure: _FailedWrite | None, changes: Sequence[Change]
    ) -> Iterator[str]:
        """The reasons why the real product may treat this arrival differently."""
        kinds: dict[int, set[str]] = {}
        for write in arriving.writes:
            kinds.setdefault(write.relation, set()).add(write.kind)
        at_home = set(arriving.changes)
        with_other_rows = {row.table.name for row, count in changes if count > 0 and (row, count) not in at_home}
        for relation in kinds:
            name = self._catalog.names[relation]
            seen = _ArrivedWrites(
                self._catalog.relations[relation],
                kinds[relation],
                losses=[loss for loss in losses if loss.row.table.name == name],
                error=failure.error if failure and failure.write.relation == relation else None,
                has_other_rows=name in with_other_rows,
            )
            yield from _emulation_gaps(self._product, seen)


# Applying a product's rules


class Arriving(NamedTuple):
    """A transaction as its home has committed it.

    ``seen``: the transactions that its home had then, and itself. ``newer``: all later commits.
    """

    writes: Sequence[RowChange]
    changes: Sequence[Change]
    seen: Collection[int]
    newer: Collection[int]


class _LocalRow(NamedTuple):
    """A row that the region has. ``writer`` is None for one of the first rows."""

    place: str
    writer: int | None
    row: TableRow


class ProductRefused(Exception):
    """The product raises an error where plain SQL would not."""

    def __init__(self, refusal: Refusal) -> None:
        super().__init__(refusal.message)
        self.refusal = refusal


class ArrivingTransaction:
    """Applies one transaction in one region, by a product's rules. ``losses`` grows with each write."""

    def __init__(self, admin: BoundedConnection, catalog: Catalog, rules: ProductRules, arriving: Arriving) -> None:
        self.losses: list[Loss] = []
        self._admin = admin
        self._catalog = catalog
        self._rules = rules
        self._arriving = arriving

    def apply(self, write: RowChange) -> None:
        """Apply one write. Raises `ProductRefused`, or Postgres' error for a constraint or a trigger."""
        relation = self._catalog.relations[write.relation]
        if write.kind == "insert":
            self._insert(relation, write)
        elif write.kind == "update":
            self._update(relation, write)
        elif write.kind == "delete":
            self._delete(relation, write)
        else:
            self._truncate(relation, write)

    # The rules

    def _insert(self, relation: Relation, write: RowChange) -> None:
        for key in self._searched_keys(relation):
            if found := self._find(relation, key, write.new):
                self._keep_the_newer(relation, write, found[0])
                return
        row_sql.insert(relation, write.new).run(self._admin)
        self._check_deferrable_keys(relation, write)

    def _update(self, relation: Relation, write: RowChange) -> None:
        if found := self._find(relation, relation.identity, write.old):
            self._keep_the_newer(relation, write, found[0])
        elif self._rules.update_of_missing_row == "fails":
            raise ProductRefused(Refusal("missing row", relation.table.name, "the row to be updated is missing"))
        else:
            self.losses.append(Loss("missing", self.row(write), write.kind))

    def _delete(self, relation: Relation, write: RowChange) -> None:
        if found := self._find(relation, relation.identity, write.old):
            self._note_overwritten(write, found[0])
            row_sql.delete(relation, row_sql.at(found[0].place)).run(self._admin)
        else:
            self.losses.append(Loss("missing", self.row(write), write.kind))

    def _truncate(self, relation: Relation, write: RowChange) -> None:
        if self._rules.sends_truncate:
            row_sql.truncate([relation]).run(self._admin)
        else:
            self.losses.append(Loss("truncate", self.row(write), write.kind))

    def _keep_the_newer(self, relation: Relation, write: RowChange, local: _LocalRow) -> None:
        if local.writer in self._arriving.newer:
            self.losses.append(Loss("older", self.row(write), write.kind, local.writer))
            return
        self._note_overwritten(write, local)
        row_sql.update(relation, row_sql.at(local.place), write.new).run(self._admin)
        self._check_deferrable_keys(relation, write)

    def _searched_keys(self, relation: Relation) -> list[UniqueKey]:
        """The unique keys in which an arriving insert looks for a conflicting row, in the product's order."""
        keys = [key for key in relation.keys if self._rules.searches_partial_keys or not key.condition]
        if self._rules.insert_searches == "the primary key":
            return [key for key in keys if key.is_identity]
        if self._rules.insert_searches == "the primary key, then the others":
            return sorted(keys, key=lambda key: not key.is_identity)
        return keys

    def _check_deferrable_keys(self, relation: Relation, write: RowChange) -> None:
        """Raise `ProductRefused` for a duplicate in a deferrable key, if the product does so.

        Postgres checks these keys with a trigger, which does not fire in a replica.
        """
        if self._rules.duplicate_in_deferrable_key == "fails":
            for key in relation.keys:
                if key.is_deferrable and len(self._find(relation, key, write.new)) > 1:
                    message = f"the deferrable key ({', '.join(key.columns)}) has a duplicate"
                    raise ProductRefused(Refusal("key", relation.table.name, message))

    # What is lost

    def _note_overwritten(self, write: RowChange, local: _LocalRow) -> None:
        """Record a loss if the write replaces a row that it did not expect.

        An update or a delete is meant to replace the version that it has seen. An insert expects no row at all.
        """
        is_unseen = local.writer is not None and local.writer not in self._arriving.seen
        if is_unseen or write.kind == "insert":
            self.losses.append(Loss("overwritten", local.row, write.kind, local.writer))

    def row(self, write: RowChange) -> TableRow:
        """The whole row that a write has added or deleted in its home. pgoutput may send only a part of it."""
        table = self._catalog.relations[write.relation].table
        sent, sign = (write.old, -1) if write.kind in ("delete", "truncate") else (write.new, 1)
        for row, count in self._arriving.changes:
            if row.table == table and count == sign and sent.items() <= row.cells.items():
                return row
        return TableRow(table, tuple(sent.get(column) for column in table.columns))

    # The region

    def _find(self, relation: Relation, key: UniqueKey | None, values: Values) -> list[_LocalRow]:
        if key is None or not values.keys() >= set(key.columns):  # see `_emulation_gaps`
            return []
        query = row_sql.select(relation, key, values)
        found = self._admin.execute(
            "select * from _explore.find(%s, %s, %s)", [relation.oid, query.text, list(query.values)]
        )
        return [_LocalRow(place, writer, relation.row(image)) for place, writer, image in found]


# Where the real product may differ

#: The errors of a rule, a constraint or a trigger. Any other may come from the emulation's own SQL.
_EXPECTED = (ProductRefused, psycopg.IntegrityError, psycopg.errors.RaiseException)


class _ArrivedWrites(NamedTuple):
    """The writes of one arrival to one table, and their outcome.

    ``kinds``: of its writes. ``has_other_rows``: it has left a row that the transaction's home never had.
    """

    target: Relation
    kinds: set[str]
    losses: Sequence[Loss]
    error: Exception | None
    has_other_rows: bool


def _emulation_gaps(product: Product, seen: _ArrivedWrites) -> Iterator[str]:
    """Why the real product may treat these writes differently. Each reason is a clause that can follow "because"."""
    yield from _of_all_products(product, seen)
    for gap in product.gaps:
        if _is_met(gap, seen):
            yield gap.value.format(product=product.title, table=seen.target.table.name)


def _of_all_products(product: Product, seen: _ArrivedWrites) -> Iterator[str]:
    """The reasons to doubt the emulation of these writes, from the checks that all products share."""
    title, name, target = product.title, seen.target.table.name, seen.target
    if seen.error and not isinstance(seen.error, _EXPECTED):
        yield f"the emulation of {title} could not write to {name}: {str(seen.error).splitlines()[0]}"
    if seen.kinds & {"update", "delete"} and target.identity is None:
        yield f"{title} needs a key to find a row of {name}, and its replica identity is not a plain unique index"
    if target.has_temporal_key:
        yield f"{title} was not compared on a key WITHOUT OVERLAPS, which {name} has"
    if any(key.is_generated for key in target.keys) and (seen.losses or seen.error):
        yield f"{title} may resolve a conflict by the unique key on a generated column of {name}"
    if seen.has_other_rows and any(column.is_generated for column in target.attributes.values()):
        yield f"{title} may keep a generated column of {name} that does not fit the rest of its row"
    if target.has_deferrable_exclusion and product.rules.duplicate_in_deferrable_key == "fails":
        yield f"{title} may stop at the deferrable exclusion constraint of {name}"


def _is_met(gap: Gap, seen: _ArrivedWrites) -> bool:
    """Whether the arrived writes meet the condition of a known gap in the emulation."""
    match gap:
        case Gap.BEFORE_TRIGGER:
            has_conflict = any(loss.kind == "older" or loss.write == "insert" for loss in seen.losses)
            return has_conflict and any(hook.is_per_row and hook.is_before for hook in seen.target.hooks)
        case Gap.TRUNCATE_OF_A_PARENT:
            return "truncate" in seen.kinds and seen.target.is_referenced
        case Gap.BROKEN_CHECK:
            return isinstance(seen.error, psycopg.errors.CheckViolation | psycopg.errors.NotNullViolation)
        case Gap.INCLUDED_COLUMNS:
            return any(key.includes_more for key in seen.target.keys)
