"""Groups the conflicts of all pairs into causes. Each cause gets the one run that shows its worst harm."""

from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain

from pghc.explore.analysis.conflicts import GroupConflict
from pghc.explore.analysis.counterexample import Counterexample, most_telling
from pghc.explore.analysis.ignore_offer import decides_nothing
from pghc.explore.checker.outcome import GroupOutcome, Witness
from pghc.explore.checker.survey import Survey
from pghc.explore.input.accept import AcceptLine
from pghc.explore.model.evidence import PlayedGroup
from pghc.explore.model.findings import AnomalyKind, Finding, RunAnomaly, Variant, rank, worst
from pghc.explore.model.values import Column


@dataclass(frozen=True)
class RootCause:
    """Related conflicts of one or more groups, which the report tells as one cause.

    ``findings``: its worst one under each kind of delivery. ``replications``: that as marked, under each of them.

    ``anomaly``: the one in its ``example``, which is a run of ``trial``. An unknown has no example.
    """

    kind: AnomalyKind
    subjects: Sequence[str | Column]
    groups: tuple[tuple[str, ...], ...]
    operations: tuple[str, ...]
    findings: Mapping[str, Finding]
    replications: Mapping[str, Finding]
    anomaly: RunAnomaly
    example: Counterexample | None
    trial: PlayedGroup
    ignorable: tuple[Column, ...]
    entry: AcceptLine | None

    @property
    def told_with(self) -> str:
        """The replication under which its example ran."""
        return self.trial.replication

    @property
    def name(self) -> str:
        return self.kind.name_for(*self.subjects)

    @property
    def is_time_stamp(self) -> bool:
        return self.anomaly.variant is Variant.TIME and self.kind is AnomalyKind.COLUMN

    @property
    def is_open(self) -> bool:
        """Whether the user has neither cured it by order nor accepted it."""
        return self.findings["marked"] != "safe" and self.entry is None


def causes_of(
    conflicts: Sequence[GroupConflict], surveys: Sequence[Survey], operations: Sequence[str]
) -> list[RootCause]:
    """Group the conflicts into causes, in the order of the report.

    The worst causes are first. Time stamps follow, and accepted or cured causes are last.
    """

    def place(cause: RootCause) -> tuple[int, ...]:
        """The sort key: open causes first, then those that are not time stamps, then by their findings."""
        return not cause.is_open, cause.is_time_stamp, rank(cause.findings["marked"]), rank(cause.findings["plain"])

    return sorted((_cause(group, surveys, operations) for group in _group_by_cause(conflicts)), key=place)


def _group_by_cause(conflicts: Sequence[GroupConflict]) -> list[list[GroupConflict]]:
    """The conflicts of each cause. Where order has cured a subject in some groups only, the others are its cause."""
    remaining = {conflict.topic for conflict in conflicts if conflict.remains}
    by_topic: dict[Hashable, list[GroupConflict]] = {}
    for conflict in conflicts:
        if conflict.remains or conflict.topic not in remaining:
            entry = conflict.entry if conflict.remains else None
            by_topic.setdefault((conflict.topic, entry), []).append(conflict._replace(entry=entry))
    groups: dict[Hashable, list[GroupConflict]] = {}
    for same in by_topic.values():
        first = same[0]
        groups.setdefault((first.kind, first.remains, first.entry, _cause_key(same)), []).extend(same)
    return list(groups.values())


def _cause_key(conflicts: Sequence[GroupConflict]) -> Hashable:
    """A key shared by the subjects of one cause, such as two columns that are always written together."""
    kind, subject = conflicts[0].topic
    groups = frozenset(conflict.outcome.trial.names for conflict in conflicts)
    if kind is AnomalyKind.SEQUENCE:
        return None
    if isinstance(subject, Column):
        witnesses = chain.from_iterable(_witnesses([conflict], "plain") for conflict in conflicts)
        is_time = any(witness.anomaly.variant is Variant.TIME for witness in witnesses)
        return subject.table if kind is AnomalyKind.UNDONE else (subject.table, groups, is_time)
    return groups if kind in (AnomalyKind.STALE_READ, AnomalyKind.READER, AnomalyKind.ROW_COUNT) else subject


def _cause(conflicts: Sequence[GroupConflict], surveys: Sequence[Survey], operations: Sequence[str]) -> RootCause:
    """Merge related conflicts into one root cause, with their worst findings and one example run."""
    first = conflicts[0]
    by_outcome: dict[GroupOutcome, list[GroupConflict]] = defaultdict(list)
    for conflict in conflicts:
        by_outcome[conflict.outcome].append(conflict)
    findings: dict[str, Finding] = {}
    replications: dict[str, Finding] = {}
    candidates: list[tuple[GroupOutcome, Witness]] = []
    for outcome, own in by_outcome.items():
        for delivery, of_the_group in outcome.findings.items():
            witnesses = outcome.isolated(_witnesses(own, delivery))
            finding = of_the_group if outcome.collisions else worst(witness.verdict.finding for witness in witnesses)
            _worsen(findings, delivery, finding)
            if delivery == "marked":
                _worsen(replications, outcome.trial.replication, finding)
            if delivery == ("marked" if first.remains else "plain"):
                candidates += [(outcome, witness) for witness in witnesses]

    subjects = sorted({conflict.subject for conflict in conflicts}, key=str)
    groups = tuple(dict.fromkeys(outcome.trial.names for outcome in by_outcome))
    touched = set[str]().union(*groups)
    if first.kind is AnomalyKind.SEQUENCE:  # after the first collision, all users had ranges
        for survey in surveys:
            touched.update(*(check.trial.names for check in survey.checks if check.trial.ranged))
    trial, anomaly, example = most_telling(candidates)
    columns = [subject for subject in subjects if isinstance(subject, Column)]
    is_ignorable = first.kind is AnomalyKind.COLUMN and all(decides_nothing(column, surveys) for column in columns)
    return RootCause(
        kind=first.kind,
        subjects=subjects,
        groups=groups,
        operations=tuple(name for name in operations if name in touched),
        findings=findings,
        replications=replications,
        anomaly=anomaly,
        example=example,
        trial=trial,
        ignorable=tuple(columns) if is_ignorable else (),
        entry=first.entry,
    )


def _witnesses(conflicts: Sequence[GroupConflict], delivery: str) -> list[Witness]:
    """The runs that show these conflicts under one kind of delivery.

    ``conflicts``: of one group. A collision of sequences shows best in a key.
    """
    outcome, topics = conflicts[0].outcome, {conflict.topic for conflict in conflicts}
    witnesses = outcome.witnesses(outcome.trial.deliveries[delivery])
    if outcome.collisions:
        return [witness for witness in witnesses if witness.anomaly.kind is AnomalyKind.KEY] or witnesses
    return [witness for witness in witnesses if witness.anomaly.topic in topics]


def _worsen(findings: dict[str, Finding], key: str, finding: Finding) -> None:
    """Store ``finding`` under ``key``, unless a worse finding is already there."""
    findings[key] = worst([findings.get(key, "safe"), finding])
