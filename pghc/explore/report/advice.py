"""Why a run goes wrong, and its cure. The runs have checked what order or `ignore` cures, but no change of design."""

import json
from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import NamedTuple

from pghc.explore.analysis.causes import RootCause
from pghc.explore.analysis.plan import least_order
from pghc.explore.checker.normalization import SHORTEST_RANDOM
from pghc.explore.checker.outcome import GroupOutcome, GroupResult, Witness
from pghc.explore.model.findings import AnomalyKind, Finding, RunAnomaly, Variant
from pghc.explore.model.products import POSTGRES, title_of
from pghc.explore.model.values import Column
from pghc.explore.report import values
from pghc.explore.report.layout import tag
from pghc.explore.report.story import describe_start
from pghc.explore.wording import printable, quoted
from pghc.host.wording import listed

COUNTS = (
    "This is safe only if the client ignores how many rows a statement has changed. If it acts on that number, add "
    "RETURNING, which makes the rows a part of the answer. A function must return all that it acts on."
)
CAUSAL = "Causal order is enough: every region must apply each transaction after all that its home had seen."


class Advice(NamedTuple):
    """The reason why a run goes wrong, and a ``change`` of the design that needs no order, if there is one."""

    why: str
    change: str = ""


def for_cause(cause: RootCause) -> tuple[str, str]:
    """The reason and the cure of a cause, in words."""
    is_collision = cause.kind is AnomalyKind.SEQUENCE
    why, change = _for_sequences(cause.subjects) if is_collision else _for_anomaly(cause.anomaly, cause.told_with)
    if cause.anomaly.variant is Variant.COUNTER and cause.findings["causal"] == "unserial" != cause.findings["plain"]:
        why += " Two changes at the same time also give a lost update."
    if not cause.example:
        why = " ".join([*describe_start(cause.trial), why])
    if cause.ignorable:
        change = f"Ignore the column if its value does not matter: `{ignore_line(cause.ignorable)}`."
    if cause.findings["total"] != "safe":
        return why, change or "Order does not cure this. Change the operations."
    order = "Order these operations" + (" (causal order is enough)" if cause.findings["causal"] == "safe" else "")
    return why, f"{order}, or {change[0].lower()}{change[1:]}" if change else f"{order}."


def for_group(result: GroupResult) -> list[str]:
    """The sentences that say what to do about a group's findings."""
    outcome, sentences = result.worst("marked"), []
    if result.is_incomplete and not result.has_anomalies:
        sentences = ["The runs have not tested this pair in full. Order it, or complete a run."]
    elif outcome.collisions:
        sentences = list(_for_sequences(outcome.collisions))
    elif witnesses := outcome.witnesses(outcome.trial.deliveries["marked"]):
        sentences = list(dict.fromkeys(_cures(outcome, witnesses, result.findings["causal"])))
    elif outcome.has_other_counts:
        sentences = [COUNTS]
    for name, remains in result.doubts.items():
        if remains:
            sentences.append(f"The runs leave the doubt {tag(name)}. Test it, order its operations, or accept it.")
    if names := outcome.untested:
        sentences.append(
            f"{quoted(names)} never did {'its' if len(names) == 1 else 'their'} work. The warning says why."
        )
    return list(map(printable, sentences))


def setting(key: str, names: Iterable[str]) -> str:
    """A line for the TOML file, which is also an argument of `explore`."""
    return printable(f"{key} = {json.dumps(list(names), ensure_ascii=False)}")


def ignore_line(columns: Iterable[Column]) -> str:
    """The setting that ignores these columns, as the user would write it."""
    return setting("ignore", [str(column).replace('"', "") for column in columns])  # it needs no quotes of SQL


def _cures(outcome: GroupOutcome, witnesses: Sequence[Witness], causal: Finding) -> Iterator[str]:
    """First the least order that makes the group safe, then the changes of the design."""
    if names := least_order(outcome):
        if causal == "safe":
            yield CAUSAL
        run = f"Run {quoted(names)} through pghc.core"
        if all(transaction.statements for transaction in outcome.trial.transactions):
            yield f"{run}, and mark {'it' if len(names) == 1 else 'them'} with `-- ordered`."
        else:
            yield f"{run} or in one region, and say so with `{setting('ordered', names)}`."
    anomalies: dict[Hashable, RunAnomaly] = {}
    alone = {anomaly.topic for anomaly, _, _ in witnesses if anomaly.variant is Variant.ALONE}
    for anomaly, _, _ in witnesses:  # each of two updates undoes the other, and one sentence says both
        if anomaly.variant is Variant.ALONE or anomaly.topic not in alone:
            anomalies.setdefault(anomaly.tables if anomaly.kind is AnomalyKind.UNDONE else anomaly, anomaly)
    for anomaly in anomalies.values():
        why, change = _for_anomaly(anomaly, outcome.trial.replication)
        if change or not names:
            yield f"{why} {change}".strip()


def _for_sequences(names: Iterable[str | Column]) -> Advice:
    return Advice(
        f"Sequences are not replicated, so two regions draw the same number from {listed(map(str, names))}.",
        "Order does not cure that. Use UUIDs, or give each region its own range, which `--ranges` checks.",
    )


def _for_anomaly(anomaly: RunAnomaly, replication: str) -> Advice:
    if isinstance(anomaly.subject, Column):
        return _for_column(anomaly, anomaly.subject, replication)
    templates = _ADVICE.get((anomaly.kind, anomaly.variant)) or _ADVICE[anomaly.kind, Variant.PLAIN]
    if anomaly.variant is Variant.ALONE:
        templates = _ALONE
    related = values.some_fields(anomaly.related)
    facts = {
        "table": anomaly.subject,
        "name": quoted([anomaly.subject]),
        "product": title_of(replication),
        "related": related or "its answer",
        "where": f", which shows in {related}" if related else "",
    }
    return Advice(*(template.format(**facts) for template in templates))


def _for_column(anomaly: RunAnomaly, column: Column, replication: str) -> Advice:
    if anomaly.variant is Variant.INDIRECT:
        return Advice(f"What an operation does with {column} depends on which writes its region has seen.")
    if anomaly.kind is AnomalyKind.UNDONE:
        return _for_undone(column, list(map(str, anomaly.related)), replication)
    if anomaly.variant is Variant.COUNTER:
        return Advice(
            f"{column} is a counter, and replication sends its new value, not the change.",
            "Insert one row per change and add them up. A limit on that sum still needs order.",
        )
    if anomaly.variant is Variant.CLAIM:
        return Advice(f"Both regions find the old value of {column}, so both act on it. A row lock is local.")
    if replication == POSTGRES:
        return Advice(
            f"Each region keeps the version of a row of {column.table} that arrives last.",
            "Insert one row per change and read the latest, or write each row in one region only.",
        )
    return Advice(
        f"{title_of(replication)} keeps the later commit's version of a row of {column.table}, and drops the other.",
        "Insert one row per change, or write each row in one region only.",
    )


def _for_undone(column: Column, others: Sequence[str], replication: str) -> Advice:
    """Advice for a column whose update is undone by another update of the same row."""
    rule = "Replication sends whole rows" if replication == POSTGRES else "The later commit wins the whole row"
    update = f"an update of {listed(others)}" if others else "any update"
    why = f"{rule} of {column.table}, so {update} undoes one of {column.name}."
    if not others:
        return Advice(why, "Leave out an update that changes no value.")
    if len(others) > 1:
        return Advice(why, f"Move {column.name} to a table of its own.")
    return Advice(why, f"Keep {column.name} and {others[0]} in separate tables.")


_USE_A_UUID = "Let the application use a UUID, if it makes the key up."
_ALONE = Advice(
    "This is a limit of {product}, not a conflict. It applies a transaction row by row, and refuses this one even on "
    "the rows on which it ran: {related}.",
    "Order does not cure this. Change the transaction or {table}, so that each single write is valid in every region.",
)
#: A variant that is missing here gets the plain advice of its kind.
_ADVICE = {
    (AnomalyKind.KEY, Variant.PLAIN): Advice(
        "Each region checks a unique key only against its own rows, and so does ON CONFLICT.", _USE_A_UUID
    ),
    (AnomalyKind.KEY, Variant.REPLACED): Advice(
        "If two rows of {table} have the same unique key, {product} silently keeps only the later row.", _USE_A_UUID
    ),
    (AnomalyKind.ROW, Variant.PLAIN): Advice(
        "The regions insert, update or delete a row of {table} in different orders. {product} skips a write that "
        "finds no row."
    ),
    (AnomalyKind.ROW, Variant.TRUNCATE): Advice("{product} does not replicate TRUNCATE.", "Use DELETE on {table}."),
    (AnomalyKind.ROW, Variant.DISCARDED): Advice(
        "If an update finds no row of {table}, {product} discards its whole transaction."
    ),
    (AnomalyKind.UNLOGGED, Variant.PLAIN): Advice(
        "{table} is unlogged, so Postgres does not replicate it.", "Make it a plain table."
    ),
    (AnomalyKind.FOREIGN_KEY, Variant.PLAIN): Advice(
        "Postgres does not check foreign keys in replicated rows.",
        "Mark the rows of {related} as deleted and keep them.",
    ),
    (AnomalyKind.CONSTRAINT, Variant.PLAIN): Advice(
        "A row of {table} is valid in its own region, but a constraint or a trigger refuses it elsewhere."
    ),
    (AnomalyKind.CONSTRAINT, Variant.POLICY): Advice(
        "Postgres applies a replicated row as the owner of {table}, and refuses that under forced row-level security.",
        "Drop FORCE, or create the subscriptions as a superuser with `run_as_owner = true`, which was not tested.",
    ),
    (AnomalyKind.STALE_READ, Variant.PLAIN): Advice(
        "An operation reads {table}, and acts before another region's write of it has arrived."
    ),
    (AnomalyKind.READER, Variant.PLAIN): Advice(
        "A region can apply a write before the write of {table} on which it depends."
    ),
    (AnomalyKind.READER, Variant.CONCURRENT): Advice(
        "An operation reads {table}, and acts before another region's write of it has arrived. So it counts as the "
        "earlier one, although a reader has already seen that write."
    ),
    (AnomalyKind.PAIR, Variant.PLAIN): Advice("The report cannot tell which column or table causes this."),
    (AnomalyKind.EMULATION, Variant.PLAIN): Advice(
        "The emulation may differ from the product, because {related}.", "Test this on the product."
    ),
    (AnomalyKind.ROW_COUNT, Variant.PLAIN): Advice(
        "Two regions write {related} of the same row. On one database, a condition or a lock lets only one do so.",
        "Add RETURNING and answer with its rows, to see the story. If two winners do no harm, accept this cause.",
    ),
    (AnomalyKind.CHANCE, Variant.PLAIN): Advice(
        "On the same rows, {name} gives different values in {related}. That counts as a choice by chance, and one "
        "run says nothing about the next.",
        f"Use a fixed value for this check, or give a random id at least {SHORTEST_RANDOM} random characters. If it is "
        "a real choice, write each possible one as a transaction of its own.",
    ),
    (AnomalyKind.CHANCE, Variant.DRAW): Advice(
        "{name} makes a choice by chance, as with random(){where}. One run says nothing about the next.",
        "Write each possible choice as a transaction of its own.",
    ),
    (AnomalyKind.RANDOM_VALUE, Variant.PLAIN): Advice(
        "{name} puts a random value or a computed time into {related}, so that cannot be compared. It may hide what "
        "one transaction has read of the other's rows.",
        "Fix its random part or its clock for this check, and keep the rest of the value.",
    ),
    (AnomalyKind.RANDOM_VALUE, Variant.OPAQUE): Advice(
        "{name} returns an object whose contents cannot be compared, in {related}. They may depend on rows that "
        "another transaction writes.",
        "Return plain values in its place.",
    ),
}
