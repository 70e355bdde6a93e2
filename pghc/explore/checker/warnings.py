"""Finds the warnings and notes: work that no run has tested, state that real regions do not share, and caches."""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain

from pghc.explore.checker.ignored_columns import hide_if_ignored, net_without
from pghc.explore.checker.present_time import is_coarse_present
from pghc.explore.checker.serializability import Check
from pghc.explore.model import sql_text
from pghc.explore.model.evidence import Probe, Request, SearchEvidence, UnrepeatableWork
from pghc.explore.model.findings import Caveat, Note, OperationWrites, Sign, WarningKind
from pghc.explore.model.history import Effect, Usage
from pghc.explore.model.schema import Schema, Table, TableRow, net, tables_in
from pghc.explore.model.transaction import Transaction
from pghc.explore.model.values import (
    IGNORED,
    STAMP_IN_A_KEY,
    Column,
    Field,
    Value,
    shows_day_or_time,
    shows_seconds,
    stamps_in,
)


def of_untested_work(behaviours: Sequence[Behaviour], evidence: SearchEvidence) -> list[Caveat]:
    """Warn of gaps in the runs, such as untested transactions, writes that changed no row, and skipped policies."""
    found: list[Caveat] = []
    for behaviour in behaviours:
        found += _parameter_warnings(behaviour)
        if sign := _why_untested(behaviour, evidence):
            answer, output = behaviour.effects[0].answer, evidence.observations.outputs.get(behaviour.name, "")
            found.append(Caveat(WarningKind.UNTESTED, behaviour.name, sign, answer=answer, output=output))
        elif writes := _writes_without_rows(behaviour, evidence.schema.definitions):
            items, statement = tuple(sorted(writes)), writes[min(writes)]
            tables = frozenset(behaviour.targets - behaviour.writes)
            found.append(Caveat(WarningKind.NO_ROW, behaviour.name, items=items, statement=statement, tables=tables))
        found += _unlike_clients(behaviour)
    if not found and not any(behaviour.writes or behaviour.draws for behaviour in behaviours):
        found.append(Caveat(WarningKind.NO_WRITES, "all"))
    return [*found, *_skipped_policies(behaviours, evidence.schema)]


def notes(behaviours: Sequence[Behaviour], checks: Sequence[Check], evidence: SearchEvidence) -> Iterator[Note]:
    """Note the transactions that always answer with errors, or that were safe while both regions wrote equal values."""
    refused = [behaviour.name for behaviour in behaviours if all(map(_lists_errors, behaviour.effects))]
    if refused and not evidence.reach.repeats:  # after a search, that is a warning
        yield Note("errors", tuple(refused))
    if alike := [check.trial.names[0] for check in checks if _is_safe_with_equal_values(check)]:
        has_commands = any(behaviour.transaction.operation for behaviour in behaviours)
        yield Note("same values of a command" if has_commands else "same values", tuple(alike))


def _is_safe_with_equal_values(check: Check) -> bool:
    """Whether a transaction is safe beside itself, while both regions give one row the same new values."""
    if (
        not check.trial.is_one_twice
        or check.trial.transactions[0].is_ordered
        or check.finding(lambda _: True) != "safe"
    ):
        return False
    for verdict in check.verdicts:
        updated: Counter[TableRow] = Counter()
        for effect in verdict.run.effects.values():
            changes = net(effect.changes)
            updated.update(new for old, new in effect.updates.values() if (old, -1) in changes)
        if verdict.run.schedule.concurrency and max(updated.values(), default=0) > 1:
            return True
    return False


def _lists_errors(effect: Effect) -> bool:
    """Whether a successful answer has a list "errors". GraphQL refuses a request so, with the HTTP status 200."""
    return not effect.failed and any(where.path[:2] == ("errors", "0") for where, _ in effect.answer.fields())


def _parameter_warnings(behaviour: Behaviour) -> Iterator[Caveat]:
    """Warn of a placeholder such as ``@id`` in the transaction's SQL.

    sqlc writes ``where id = @id``. Postgres reads that as ``where id = abs(id)``, and does not complain.
    """
    for statement in behaviour.transaction.statements:
        if found := [name for name in sql_text.parameters(statement.sql) if name.startswith("@")]:
            yield Caveat(WarningKind.PARAMETER, behaviour.name, items=(found[0],), statement=statement.sql)
            return


def _why_untested(behaviour: Behaviour, evidence: SearchEvidence) -> Sign | None:
    """The reason why the transaction counts as untested, or None if it has done its work in some order."""
    transaction, effects = behaviour.transaction, behaviour.effects
    has_answered = any(effect.answer and not effect.failed for effect in effects)
    if all(effect.failed for effect in effects):
        return Sign.ALWAYS_FAILS
    if transaction.operation and not behaviour.sql:
        return Sign.NEVER_CONNECTS
    if evidence.reach.repeats and all(map(_lists_errors, effects)):
        return Sign.ALWAYS_LISTS_ERRORS
    if not (behaviour.writes or has_answered):
        return Sign.DOES_NOTHING
    if not behaviour.sql:
        return Sign.SENDS_NO_SQL
    if transaction.operation and not behaviour.has_mattered:  # a client may end with code 0 after a refusal
        return Sign.NEVER_MATTERS
    if not behaviour.writes and (behaviour.targets or transaction.has_literal_write):
        return Sign.NEVER_WRITES
    if not has_answered and not any(net(effect.changes) for effect in effects):
        return Sign.WRITES_SAME_VALUES
    return None


def _writes_without_rows(behaviour: Behaviour, definitions: sql_text.Definitions) -> dict[str, str]:
    """The writes that have run but never changed a row, each with its statement.

    For example, "deletes from job" with its statement if there is no job, beside an insert into a log.

    Postgres tells which tables were targets, but a cascade has targets, too. So the SQL must also name the write.
    """
    targets = set(map(sql_text.bare_name, behaviour.targets))
    written = set(map(sql_text.bare_name, behaviour.writes))
    found = {}
    for statement in sorted(behaviour.sql):
        for write in sql_text.writes(statement):
            tables = write.tables(definitions)
            if tables & targets and not tables & written:
                found[f"{write.verb} {write.table}"] = statement
    return found


def _unlike_clients(behaviour: Behaviour) -> Iterator[Caveat]:
    """Warn if an operation does different work for different clients, or never changes the same row for two.

    For example, CLIENT picks the user, and the seed has made only the first. Or each user has a row of their own.
    """
    if len(behaviour.by_client) < 2:
        return
    first, *others = [_client_writes(client, effect) for client, effect in sorted(behaviour.by_client.items())]
    for other in others:
        if (other.failed, other.tables) != (first.failed, first.tables):
            yield Caveat(WarningKind.CLIENT, behaviour.name, clients=(first, other))
            return
    rows, other_rows = _replaced_identities(behaviour.by_client[1]), _replaced_identities(behaviour.by_client[2])
    if rows and other_rows and rows.isdisjoint(other_rows) and not behaviour.has_met_its_client:
        tables = tuple(sorted({row.table.name for row in rows}))
        yield Caveat(WarningKind.CLIENT, behaviour.name, Sign.CLIENTS_HAVE_OWN_ROWS, tables)


def _client_writes(client: int, effect: Effect) -> OperationWrites:
    tables = {row.table.name for row, _ in effect.changes if not row.is_ignored}
    return OperationWrites(client, effect.failed, () if effect.failed else tuple(sorted(tables)))


def _replaced_identities(effect: Effect) -> set[TableRow]:
    """The identities of the first rows that it has updated or deleted."""
    return {row.identity for row, count in net(effect.changes) if count < 0}


def _skipped_policies(behaviours: Sequence[Behaviour], schema: Schema) -> Iterator[Caveat]:
    """Warn of each table whose row-level security the runs have skipped.

    The SQL runs as the owner of the tables, unless it sets a role. The owner skips a policy that is not forced.
    """
    users: dict[str, list[str]] = {}
    for behaviour in behaviours:
        used = (behaviour.reads | behaviour.targets | behaviour.writes) & schema.unforced_policies.keys()
        if used and not any(map(sql_text.sets_role, behaviour.sql)):
            for table in {schema.unforced_policies[name] for name in used}:
                users.setdefault(table, []).append(behaviour.name)
    for table, names in sorted(users.items()):
        yield Caveat(WarningKind.POLICY, table, items=tuple(names))


# State that our regions share, and real ones do not: a clock, locks, counters, and the order of numbers

_COUNTER = re.compile(
    r"xmin|setval|"
    r"(txid_current|pg_current_xact_id)(_if_assigned)?|(txid|pg)_current_snapshot|pg_current_wal_(\w+_)?lsn"
)


def of_local_state(behaviours: Sequence[Behaviour], evidence: SearchEvidence) -> Iterator[Caveat]:
    """Warn of clocks in checks and keys, kept advisory locks, server counters, and sorting by generated numbers."""
    schema = evidence.schema
    for table in sorted(set[str]().union(*(behaviour.writes for behaviour in behaviours))):
        if checks := [
            check for check in schema.tables[table].checks if sql_text.reads_clock(check, schema.definitions)
        ]:
            yield Caveat(WarningKind.CLOCK_CHECK, table, statement=checks[0])
    yield from _time_keys(behaviours, evidence.numbered)
    for behaviour in behaviours:
        if any(effect.keeps_lock for effect in behaviour.effects):
            statement = behaviour.statement_with(lambda word: "advisory_lock" in word)
            yield Caveat(WarningKind.ADVISORY_LOCK, behaviour.name, statement=statement)
        words = sql_text.all_words(behaviour.sql)
        if counters := sorted(filter(_COUNTER.fullmatch, words)):
            statement = behaviour.statement_with(_COUNTER.fullmatch)
            yield Caveat(WarningKind.COUNTER, behaviour.name, items=tuple(counters), statement=statement)
        if columns := _sorted_numbers(behaviour, evidence):
            items = tuple(sorted(map(str, columns)))
            yield Caveat(WarningKind.SORTS, behaviour.name, items=items, statement=columns[min(columns)])


def _time_keys(behaviours: Sequence[Behaviour], numbered: Collection[Column]) -> Iterator[Caveat]:
    """Warn of each table with a unique key that relies on the present time to tell rows apart.

    For example, the key (sensor, at), if ``at`` is the present millisecond and two runs have the same sensor.
    """
    columns_by_table: dict[str, tuple[str, ...]] = {}
    for behaviour in behaviours:
        for key, runs in Counter(chain.from_iterable(map(_keys_with_a_time, behaviour.effects))).items():
            # One fine time in a thousand is a whole millisecond
            is_usual = runs > max(1, len(behaviour.effects) // 20)
            if is_usual and not any(column in numbered for column in key.table.fields):
                columns_by_table.setdefault(key.table.name, key.table.columns)
    for table, columns in sorted(columns_by_table.items()):
        yield Caveat(WarningKind.TIME_KEY, table, items=columns)


def _keys_with_a_time(effect: Effect) -> set[TableRow]:
    """The unique keys of its new rows that hold the present in whole milliseconds, each without that time."""
    new = effect.new_values()

    def without_time(_: Field, value: Value) -> Value:
        return STAMP_IN_A_KEY.sub(unless_coarse, value) if isinstance(value, str) and value in new else value

    def unless_coarse(match: re.Match[str]) -> str:
        """The matched text, or an empty string if it shows the present time in milliseconds or coarser units."""
        return "" if any(is_coarse_present(stamp, effect.clock) for stamp in stamps_in(match[0])) else match[0]

    keys: set[TableRow] = set()
    for row in effect.added:
        for columns in row.table.unique:
            key = TableRow(Table(row.table.name, columns), tuple(map(row.cells.get, columns)))
            if (rest := key.rewritten(without_time)) != key:
                keys.add(rest)
    return keys


def _sorted_numbers(behaviour: Behaviour, evidence: SearchEvidence) -> dict[Column, str]:
    """The columns with a sequence's numbers on whose order the transaction relies, each with such a statement."""
    columns = {}
    for statement in sorted(behaviour.sql):
        for column, row in evidence.numbered.items():
            if _relies_on_order(statement, row, column.name, evidence.schema.definitions):
                columns[column] = statement
    return columns


def _relies_on_order(statement: str, row: TableRow, column: str, definitions: sql_text.Definitions) -> bool:
    """Whether the statement sorts or compares by the column, other than to break ties between times.

    ``order by id desc limit 1`` relies on the order of id. In ``order by created_at, id`` it only breaks ties.
    """
    context = sql_text.reachable_statements([statement], definitions)
    has_one_row = any(key and set(key) <= sql_text.lookup_columns(statement) for key in row.table.unique)
    if has_one_row or not any(sql_text.has_name(text, sql_text.bare_name(row.table.name)) for text in context):
        return False
    times = {name.lower() for name, value in row.cells.items() if shows_seconds(value)}
    deciding = sql_text.compared_words(statement)
    for key in sql_text.sort_keys(statement):
        if key in times:
            break
        deciding.add(key)
    return not deciding.isdisjoint(sql_text.aliases(column.lower(), context))


# Work outside an operation's one transaction: more commits, timers and caches


def of_caches_and_timers(seen: UnrepeatableWork, ignored: Collection[Column]) -> Iterator[Caveat]:
    """Warn of several commits per operation, second databases, reads and writes outside operations, and caches."""
    written: set[str] = set()
    for operation, requests in seen.requests.items():
        most: list[set[str]] = []
        for request in requests:
            commits = list(filter(None, (tables_in(net_without(ignored, commit)) for commit in request.commits)))
            written = written.union(*commits)
            most = max(most, commits, key=len)
        if len(most) > 1:
            items = tuple(", ".join(sorted(tables)) for tables in most)
            yield Caveat(WarningKind.COMMITS, operation, items=items, commits=len(most))
    for database in sorted(seen.second_databases):
        yield Caveat(WarningKind.SECOND_DATABASE, database)

    stray_writes = set[str]().union(*(tables_in(net_without(ignored, commit)) for commit in seen.stray_commits))
    at_times = {operation: _read_only_at_times(requests) for operation, requests in seen.requests.items()}
    lazily = _read_by_first_requests(seen) & set[str]().union(*at_times.values())
    for table in sorted(stray_writes):
        yield Caveat(WarningKind.STRAY_WRITE, table, statement=seen.statements.get(table, ""))
    for table in sorted(written - stray_writes):
        warning = Caveat(WarningKind.STRAY_READ, table, statement=seen.statements.get(table, ""))
        if table in seen.stray_reads:
            yield warning
        elif table in seen.read_at_start | lazily and not _is_read_by_all(seen, table):
            yield warning._replace(sign=Sign.READS_AT_START)

    for operation, probe in seen.probes.items():
        cached = (at_times[operation] & written) - stray_writes - seen.stray_reads - lazily
        for sign, names in [(Sign.READS_AT_TIMES, cached), *_differences(probe, ignored)]:
            if names:
                yield Caveat(WarningKind.CACHE, operation, sign, tuple(sorted(names)), tables=frozenset(cached))
                break


def _read_by_first_requests(seen: UnrepeatableWork) -> frozenset[str]:
    """The tables that a new server reads in its first request, whichever operation that is.

    Such a read belongs to the server's start.
    """
    by_operation = {}
    for operation, requests in seen.requests.items():
        for request in requests:
            if request.is_first and request.scanned is not None:
                by_operation[operation] = request.scanned
    return frozenset.intersection(*by_operation.values()) if len(by_operation) > 1 else frozenset()


def _is_read_by_all(seen: UnrepeatableWork, table: str) -> bool:
    """Whether every request whose reads are known has read the table.

    Then no operation seems to rely on a copy. For example, every request looks up its user.
    """
    return all(request.scanned is None or table in request.scanned for request in chain(*seen.requests.values()))


def _read_only_at_times(requests: Sequence[Request]) -> set[str]:
    """The tables that one client has read in some runs on the first rows, but not in all."""
    by_client: dict[int, list[frozenset[str]]] = defaultdict(list)
    for request in requests:
        if request.scanned is not None:
            by_client[request.client].append(request.scanned)
    tables: set[str] = set()
    for runs in by_client.values():
        tables |= frozenset.union(*runs) - frozenset.intersection(*runs)
    return tables


def _differences(probe: Probe, ignored: Collection[Column]) -> Iterator[tuple[Sign, set[str]]]:
    """The tables and fields in which a used server differs from a new one. A value of only one run is random."""
    first, changed, _, last = (tables_in(net_without(ignored, effect.changes)) for effect in probe)
    yield Sign.WRITES_OTHER_TABLES, (first ^ changed) | (last ^ changed)
    new, used, used_later, new_later = (_cells(effect, ignored) for effect in probe)
    yield Sign.GIVES_OTHER_VALUES, {str(where) for where, _ in (used & used_later) - (new & new_later)}
    if (used_later & new_later) - (new | used):
        yield Sign.DEPENDS_ON_PREVIOUS, {str(where) for where, _ in (new & used) - (used_later | new_later)}


def _cells(effect: Effect, ignored: Collection[Column]) -> set[tuple[Field, Value]]:
    """The values of a transaction's rows and answer, without ignored values and times.

    A time may be rounded to a minute.
    """
    cells = set()
    for where, value in chain(effect.fields(), *map(TableRow.fields, effect.removed)):
        if hide_if_ignored(ignored, where, value) != IGNORED and not shows_day_or_time(value):
            cells.add((where, value))
    return cells


# The behaviour of each transaction


@dataclass
class Behaviour:
    """What a transaction has done in the serial runs of its groups.

    ``reads`` and ``targets`` are those of the runs in which it has not failed. See `Effect` for the fields.
    """

    transaction: Transaction
    effects: list[Effect] = field(default_factory=list)
    sql: set[str] = field(default_factory=set)
    reads: set[str] = field(default_factory=set)
    targets: set[str] = field(default_factory=set)
    writes: set[str] = field(default_factory=set)
    draws: set[str] = field(default_factory=set)
    #: Whether it has altered a column that is not ignored, or its answer has depended on another transaction.
    has_mattered: bool = False
    #: Whether it has run beside itself with the same CLIENT.
    has_met_its_client: bool = False
    #: An operation's effect on the start state as each client, without the ignored values.
    by_client: dict[int, Effect] = field(default_factory=dict)

    @property
    def name(self) -> str:
        return self.transaction.name

    def usage(self, schema: Schema) -> Usage:
        usage = Usage()
        for effect in self.effects:
            usage.add(effect, schema)
        return usage

    def statement_with(self, is_wanted: Callable[[str], object]) -> str:
        """Its shortest statement with such a word."""
        found = [statement for statement in self.sql if any(map(is_wanted, sql_text.words(statement)))]
        return min(sorted(found), key=len, default="")

    def add(self, check: Check, number: int) -> None:
        """Record the transaction's serial runs in one group. ``number``: its place in that group."""
        for run in check.trial.runs.serial:
            effect = run.effects[number]
            self.effects.append(effect)
            self.sql |= effect.sql
            self.draws |= effect.draws
            self.writes |= effect.writes
            if not effect.failed:
                self.reads |= effect.reads.tables
                self.targets |= effect.targets
        compared = [run.effects[number] for run in check.serial]
        self.has_mattered |= len({effect.answer for effect in compared}) > 1
        self.has_mattered |= any(net(effect.changes) for effect in compared)
        self.has_met_its_client |= check.trial.is_one_twice and check.trial.has_one_client
        if (
            not check.trial.is_further
            and self.transaction.operation
            and set(check.trial.names) == {self.name}
            and not check.by_chance
        ):
            for run in check.serial:
                if not run.schedule.seen_by(number):
                    self.by_client[number + 1] = run.effects[number]


def behaviours_of(transactions: Sequence[Transaction], checks: Sequence[Check]) -> list[Behaviour]:
    """The behaviour of each transaction that has run.

    A transaction beside itself comes first, so that its first effect is one on the start state.
    """
    by_name = {transaction.name: Behaviour(transaction) for transaction in transactions}
    for check in sorted(checks, key=lambda check: not check.trial.is_one_twice):
        for number, name in enumerate(check.trial.names):
            by_name[name].add(check, number)
    return [behaviour for behaviour in by_name.values() if behaviour.effects]
