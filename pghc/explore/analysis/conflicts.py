"""Lists what is wrong in all groups, one column or table at a time, and applies the entries of ``[accept]``."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from pghc.explore.checker.outcome import GroupOutcome
from pghc.explore.input.accept import AcceptLine
from pghc.explore.model.findings import AnomalyKind, Topic
from pghc.explore.model.values import Column


class GroupConflict(NamedTuple):
    """The anomalies with one name in one group.

    ``remains``: they occur although the ordered operations are ordered. ``entry``: the one that accepts them, if any.
    """

    kind: AnomalyKind
    subject: str | Column
    outcome: GroupOutcome
    remains: bool
    entry: AcceptLine | None

    @property
    def topic(self) -> Topic:
        """The conflict's kind and subject, which identify it across groups."""
        return self.kind, self.subject

    def is_part_of(self, outcome: GroupOutcome) -> bool:
        """Whether the outcome's group includes this conflict's group, under the same replication."""
        mine, theirs = self.outcome.trial, outcome.trial
        return mine.replication == theirs.replication and is_within(mine.names, theirs.names)


def conflicts_of(outcomes: Iterable[GroupOutcome], entries: Sequence[AcceptLine]) -> list[GroupConflict]:
    """The conflicts of all groups, each with the entry that accepts it, if any.

    Every unsafe group has a conflict, unless it is only untested, or only repeats that of one of its pairs.
    """
    found: list[GroupConflict] = []
    for outcome in outcomes:
        for (kind, subject), remains in _topics(outcome).items():
            found.append(GroupConflict(kind, subject, outcome, remains, _entry_for((kind, subject), outcome, entries)))
    of_pairs = [conflict for conflict in found if len(conflict.outcome.trial.names) == 2]
    return [conflict for conflict in found if not _repeats_a_pair(conflict, of_pairs)]


def is_within(smaller: Sequence[str], larger: Sequence[str]) -> bool:
    """Whether a pair is a part of a triple, or is the same group."""
    return Counter(smaller) <= Counter(larger)


def _topics(outcome: GroupOutcome) -> dict[Topic, bool]:
    """The topics of a group's anomalies, each with whether it remains as marked."""
    if outcome.collisions:  # the same transactions with ranges have an outcome of their own, with all other causes
        return {(AnomalyKind.SEQUENCE, sequence): True for sequence in outcome.collisions}
    topics = {}
    for delivery in ("plain", "marked"):
        for witness in outcome.witnesses(outcome.trial.deliveries[delivery]):
            topics[witness.anomaly.topic] = delivery == "marked"
    return topics


def _entry_for(topic: Topic, outcome: GroupOutcome, entries: Sequence[AcceptLine]) -> AcceptLine | None:
    """The entry that accepts the topic."""
    return next((entry for entry in entries if entry.covers(*topic, outcome.trial.names)), None)


def _repeats_a_pair(conflict: GroupConflict, of_pairs: Sequence[GroupConflict]) -> bool:
    """Whether a triple's conflict is only that of one of its pairs, so that the third operation is a bystander."""
    if len(conflict.outcome.trial.names) <= 2:
        return False
    for pair in of_pairs:
        if (
            pair.topic == conflict.topic
            and pair.is_part_of(conflict.outcome)
            and (pair.remains or not conflict.remains)
        ):
            return True
    return False
