"""Why an operation without a finding may still need order. "Anywhere" needs evidence, and a group needs none."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence

from pghc.explore.analysis.assumptions import Assumed, Premise
from pghc.explore.analysis.conflicts import GroupConflict
from pghc.explore.checker.ignored_columns import net_without
from pghc.explore.checker.survey import Survey
from pghc.explore.checker.warnings import Behaviour
from pghc.explore.input.accept import AcceptLine, name_for_operation
from pghc.explore.model import sql_text
from pghc.explore.model.findings import AnomalyKind, DoubtKind, Sign, WarningKind
from pghc.explore.model.schema import Schema, tables_in
from pghc.explore.model.sql_text import WrittenTable
from pghc.explore.model.values import Column

UNRUN = {"inserts into": Assumed.NO_INSERT, "updates": Assumed.NO_UPDATE, "deletes from": Assumed.NO_DELETE}
#: The doubts with a name of their own. That about a reader goes with the reader's warning.
NAMED = {Assumed(kind.label): kind for kind in DoubtKind}


def doubts_of(
    surveys: Sequence[Survey], accepted: Sequence[GroupConflict], readers: Collection[str]
) -> Iterator[Premise]:
    """The reasons why operations without a finding may still need order.

    The pairs of each doubt share their first operation. ``readers``: the `plain_readers` that are not accepted.
    """
    survey = surveys[0]
    writers = {}
    for behaviour in survey.behaviours:
        if tables := _altered_tables(behaviour, survey.ignored):
            writers[behaviour.name] = tables
    yield from _limit_doubts(survey, writers, accepted)
    for behaviour in survey.behaviours:
        yield from _writes_that_never_ran(survey, behaviour, writers)
        if behaviour.name in readers:
            tables = survey.usage[behaviour.name].tables
            others = [other for other in writers if writers[other] & tables]
            yield _doubt(Assumed.READER, behaviour.name, tables, [behaviour.name, *others])
    if survey.evidence.reach.repeats:  # otherwise the user has asked only about the first rows
        for each in surveys:
            yield from (_doubt_about_a_pair(Assumed.IDLE, pair) for pair in each.idle)
    yield from (_doubt_about_a_pair(Assumed.UNTRIED, pair) for pair in survey.evidence.reach.untried)


def name_of(doubt: Premise) -> str:
    """The name that accepts this `NAMED` doubt."""
    kind = NAMED[doubt.kind]
    if kind.subject == "operations":
        return kind.name_for(doubt.target)
    return name_for_operation(kind, doubt.target, doubt.operations[0])


def accepting_entry(doubt: Premise, entries: Iterable[AcceptLine]) -> AcceptLine | None:
    """The first entry that has the doubt's kind, its target and its operation."""
    if doubt.kind not in NAMED:
        return None
    for entry in entries:
        if entry.name == name_of(doubt) or entry.covers(NAMED[doubt.kind], doubt.target, doubt.operations[:1]):
            return entry
    return None


def _doubt(kind: Assumed, name: str, tables: Iterable[str], others: Iterable[str]) -> Premise:
    """A premise about ``tables`` that pairs the operation ``name`` with each of ``others``."""
    return Premise(kind, tuple(sorted(tables)), tuple((name, other) for other in others))


def _doubt_about_a_pair(kind: Assumed, pair: tuple[str, ...]) -> Premise:
    return Premise(kind, pairs=(pair,), target=" + ".join(sorted(pair)))


def _limit_doubts(survey: Survey, writers: Collection[str], accepted: Sequence[GroupConflict]) -> Iterator[Premise]:
    """The doubts about limits that may lie beyond the search.

    A limit would show as a stale read. So only a user who has accepted that of this pair and table is not told.
    """
    excused = set()
    for conflict in accepted:
        if conflict.kind is AnomalyKind.STALE_READ:
            excused.add((frozenset(conflict.outcome.trial.names), conflict.subject))
    repeated: dict[tuple[str, str], list[str]] = defaultdict(list)
    for reader, writer, table in survey.evidence.reach.limits:
        if reader in writers and writer in writers and (frozenset([reader, writer]), table) not in excused:
            repeated[reader, table].append(writer)
    for (reader, table), others in repeated.items():
        yield _doubt(Assumed.LIMIT, reader, [table], others)._replace(target=table)


def _writes_that_never_ran(survey: Survey, behaviour: Behaviour, writers: Collection[str]) -> Iterator[Premise]:
    warned: set[str] = set()  # that warning holds the users of its tables back, until the user accepts it
    for warning in survey.warnings:
        if warning.kind is WarningKind.NO_ROW and warning.subject == behaviour.name:
            warned |= warning.tables
    for write, tables in _unrun_writes(behaviour, survey.evidence.schema):
        if not tables <= warned:
            users = [other for other in writers if survey.usage[other].tables & tables]
            doubt = _doubt(UNRUN[write.verb], behaviour.name, tables, dict.fromkeys([behaviour.name, *users]))
            yield doubt._replace(target=write.table if write.table.isidentifier() else f'"{write.table}"')


def plain_readers(survey: Survey) -> set[str]:
    """The untested operations that have succeeded, and whose SQL only reads, apart from ignored columns."""
    signs = {warning.subject: warning.sign for warning in survey.warnings if warning.kind is WarningKind.UNTESTED}
    readers = set()
    for behaviour in survey.behaviours:
        # A function that gives no answer may have returned before its write
        sign = Sign.DOES_NOTHING if behaviour.transaction.statements else Sign.NEVER_MATTERS
        if signs.get(behaviour.name) is not sign or not behaviour.reads:
            continue
        if behaviour.targets <= _altered_tables(behaviour) and not any(
            _unrun_writes(behaviour, survey.evidence.schema)
        ):
            readers.add(behaviour.name)
    return readers


def _altered_tables(behaviour: Behaviour, ignored: Collection[Column] = ()) -> set[str]:
    """The tables in which the transaction has changed a value."""
    return set[str]().union(*(tables_in(net_without(ignored, effect.changes)) for effect in behaviour.effects))


# Writes that no run has made


def _unrun_writes(behaviour: Behaviour, schema: Schema) -> Iterator[tuple[WrittenTable, set[str]]]:
    """Each write in its SQL of a kind that no run has made where it writes, with all tables that its name uses.

    A write is known only by its kind and its table's name, in lower case. So these are missed:

    - the second of two inserts into one table, also through a view or a partition,
    - a delete from a table that a cascade deletes from,
    - an unsent TRUNCATE or COPY, and an unsent write with a comment between its first words,
    - in a trigger that tests TG_OP, a write to a table that the operation has not written.

    These can raise a needless doubt: the triggers and rules of a view or a partitioned table that the SQL only names, a
    message that looks like a call, and a branch that an argument turns off.
    """
    writes = _writes_in_sql(behaviour, schema)
    destinations = {write: _destinations(write, writes, behaviour.targets, schema) for write in writes}
    unrun = {}
    for write, tables in destinations.items():
        verbs = {other.verb for other in writes if destinations[other] & tables}
        is_updated = verbs != {"inserts into", "deletes from"}  # a foreign key may update, too
        if tables and write.verb not in _verbs_seen(behaviour, tables, is_updated=is_updated):
            unrun[write._replace(schema="")] = _tables_behind(write, schema)
    yield from unrun.items()


def _writes_in_sql(behaviour: Behaviour, schema: Schema) -> list[WrittenTable]:
    targets = set(map(sql_text.bare_name, behaviour.targets))
    on_writes = [schema.definitions.get(sql_text.on_write(table), "") for table in behaviour.targets]
    of_other_events = sql_text.reachable_statements(on_writes, schema.definitions) - _trigger_statements(
        behaviour, schema
    )
    texts = list(behaviour.transaction.writing_texts)
    for text in behaviour.transaction.texts:
        texts += [schema.definitions.get(function, "") for function in sql_text.calls(text)]
    in_function = sql_text.reachable_statements(texts, schema.definitions)
    writes = []
    for statement in sorted(behaviour.sql | in_function):
        for write in sql_text.branches(statement):
            if statement not in of_other_events or write.tables(schema.definitions) & targets:
                writes.append(write)
    return list(dict.fromkeys(writes))


def _destinations(write: WrittenTable, writes: Iterable[WrittenTable], targets: set[str], schema: Schema) -> set[str]:
    """The tables whose changes show that the write has run. A table that its view only reads shows nothing."""
    namesakes = schema.destinations.get((write.verb, write.table), {})
    if write.schema:
        schemas = {write.schema} & namesakes.keys()
    else:  # the search path is not known, but a target that no other write names must be this one's
        named = {other.schema for other in writes if (other.verb, other.table) == (write.verb, write.table)}
        schemas = {name for name in namesakes if name not in named and namesakes[name] & targets} or set(namesakes)
    tables = set[str]().union(*(namesakes[name] for name in schemas))
    return tables or _tables_behind(write, schema)  # the writes of a view's triggers and rules are judged by themselves


def _tables_behind(write: WrittenTable, schema: Schema) -> set[str]:
    """The schema's tables that a write may reach through the name in its statement."""
    return schema.tables_among(write.tables(schema.definitions))


def _trigger_statements(behaviour: Behaviour, schema: Schema) -> set[str]:
    """The statements of the triggers that it has fired, unless they also serve other events, by TG_OP."""
    statements: set[str] = set()
    for table in behaviour.targets:
        for verb in _verbs_seen(behaviour, {table}, is_updated=True):
            for function in schema.definitions.get(sql_text.on_event(verb, table), "").split(";"):
                code = sql_text.reachable_statements([function], schema.definitions)
                if "tg_op" not in sql_text.all_words(code):
                    statements |= code
    return statements


def _verbs_seen(behaviour: Behaviour, tables: Collection[str], *, is_updated: bool) -> set[str]:
    """The kinds of write that the transaction has made in these tables, as the verbs of `WrittenTable`.

    An update looks like a delete and an insert. ``is_updated``: take such a pair for an update.
    """
    verbs = set()
    for effect in behaviour.effects:
        added = len([row for row in effect.added if row.table.name in tables])
        removed = len([row for row in effect.removed if row.table.name in tables])
        updated = min(added, removed) if is_updated else 0
        counts = {"inserts into": added - updated, "updates": updated, "deletes from": removed - updated}
        verbs |= {verb for verb, count in counts.items() if count}
    return verbs
