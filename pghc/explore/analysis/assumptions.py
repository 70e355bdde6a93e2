"""What a plan takes for granted. A router sees operations, and not the ids and values with which they were tried."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from enum import StrEnum
from itertools import chain, combinations, combinations_with_replacement
from typing import NamedTuple

from pghc.explore.checker.survey import Survey
from pghc.explore.model.history import Effect, effects_of
from pghc.explore.model.order_groups import share_a_group
from pghc.explore.model.values import Column, NewUuid, Value, only_symbol


class Assumed(StrEnum):
    """The kinds of assumptions, and of the reasons for a group without a finding, as JSON has them."""

    OTHER_ROWS = "other rows"
    IDLE = "idle"
    UNTRIED = "untried"
    SEARCH = "search"
    KEYS = "uncontested keys"
    TABLES = "unwritten tables"
    IGNORED = "ignored columns"
    LEFT_OUT = "left out"
    OTHER_DATABASE = "other database"
    CLIENTS = "unknown clients"
    # These are only reasons
    LIMIT = "limit"
    NO_INSERT = "no insert"
    NO_UPDATE = "no update"
    NO_DELETE = "no delete"
    READER = "reader"


class Premise(NamedTuple):
    """An assumption of the plan, or a doubt for which it orders some operations.

    ``subjects``: tables, keys, columns, operations or variables, as the kind says.
    """

    kind: Assumed
    subjects: tuple[str, ...] = ()
    pairs: tuple[tuple[str, ...], ...] = ()
    #: What a doubt is named after: a table, a pair, or the name in the statement of a write that never ran.
    #: ``subjects`` has all tables that may be behind that name.
    target: str = ""

    @property
    def operations(self) -> list[str]:
        return list(dict.fromkeys(chain.from_iterable(self.pairs)))


def premises_of(surveys: Sequence[Survey], groups: Sequence[Collection[str]]) -> Iterator[Premise]:
    """The assumptions on which a plan with these groups rests.

    ``groups``: those of the plan. An unsafe pair within one needs no assumption, because order cures all of it.
    """
    survey, evidence = surveys[0], surveys[0].evidence
    usage, reach = survey.usage, evidence.reach
    unsafe = {result.trial.names for result in survey.results if result.findings["plain"] != "safe"}
    keys = _chosen_keys(survey)
    by_table: dict[str, list[tuple[str, ...]]] = defaultdict(list)
    combine = combinations if evidence.together else combinations_with_replacement
    for one, other in combine(usage, 2):
        is_cured = (one, other) in unsafe and share_a_group(groups, (one, other))
        if usage[one].writes and usage[other].writes and not is_cured:
            read = (usage[one].writes & usage[other].reads) | (usage[other].writes & usage[one].reads)
            for table in read | (usage[one].writes & usage[other].writes & keys.keys()):
                by_table[table].append((one, other))
    for table, pairs in sorted(by_table.items()):
        yield Premise(Assumed.OTHER_ROWS, (table,), tuple(pairs))
    yield Premise(Assumed.SEARCH, tuple(dict.fromkeys(reach.endless)))

    written = set[str]().union(*(behaviour.writes for behaviour in survey.behaviours))
    others = [
        Premise(Assumed.IDLE, pairs=tuple(survey.idle)),
        Premise(Assumed.UNTRIED, pairs=tuple(dict.fromkeys(reach.untried))),
        Premise(Assumed.CLIENTS, tuple(f"{name} at CLIENT {client}" for name, client in reach.unknown_clients.items())),
        Premise(Assumed.KEYS, tuple(_uncontested_keys(keys, surveys))),
        Premise(Assumed.TABLES, tuple(sorted(evidence.schema.tables.keys() - written))),
        Premise(Assumed.IGNORED, tuple(sorted(map(str, survey.ignored)))),
        Premise(Assumed.LEFT_OUT, evidence.left_out),
        Premise(Assumed.OTHER_DATABASE, evidence.other_databases),
    ]
    yield from (premise for premise in others if premise.subjects or premise.pairs)


def _chosen_keys(survey: Survey) -> dict[str, set[tuple[str, ...]]]:
    """By table, the unique keys whose values an operation chooses.

    A ranged number cannot collide, and nor can a new UUID as a row's id. Any other random value may be test data, which
    stands for a name that two users want.
    """
    keys: dict[str, set[tuple[str, ...]]] = defaultdict(set)
    for effect in effects_of(chain.from_iterable(check.serial for check in survey.checks)):
        for name, key, values in _new_keys(effect):
            table = survey.evidence.schema.tables[name]
            is_numbered = any(Column(name, column) in survey.numbered for column in key)
            ids = [value for column, value in zip(key, values, strict=True) if column in table.key + table.references]
            if not is_numbered and not any(isinstance(only_symbol(value), NewUuid) for value in ids):
                keys[name].add(key)
    return keys


def _uncontested_keys(keys: Mapping[str, set[tuple[str, ...]]], surveys: Sequence[Survey]) -> Iterator[str]:
    """The unique keys to which no two transactions of a run have given the same value."""
    contested = set()
    for check in chain.from_iterable(survey.checks for survey in surveys):
        for run in check.trial.runs.replicated:
            writers = Counter(chain.from_iterable(map(_new_keys, run.effects.values())))
            contested.update({(table, key) for (table, key, _), count in writers.items() if count > 1})
    for table in sorted(keys):
        yield from (f"{table} ({', '.join(key)})" for key in sorted(keys[table]) if (table, key) not in contested)


def _new_keys(effect: Effect) -> set[tuple[str, tuple[str, ...], tuple[Value, ...]]]:
    """The values that a transaction has added to unique keys, each as table, columns and values."""
    total: Counter[tuple[str, tuple[str, ...], tuple[Value, ...]]] = Counter()
    for row, count in effect.changes:
        for key in row.table.unique:
            total[row.table.name, key, tuple(map(row.cells.get, key))] += count
    return set(+total)
