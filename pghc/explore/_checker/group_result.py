"""One pair or group may be played from several start states. It stays one case, with its worst finding."""

from __future__ import annotations

from collections.abc import Sequence

from pghc.explore._checker.outcome import GroupOutcome
from pghc.explore._model.anomaly import Finding, rank, worst


class GroupResult:
    """The worst findings of one group of transactions, over all start states.

    The first of the ``outcomes`` is that of the first rows.
    ``is_unproven``: nothing ever happened in its runs, or the exploration is incomplete.
    """

    def __init__(self, outcomes: Sequence[GroupOutcome], *, is_unproven: bool = False) -> None:
        self.outcomes, self.is_unproven = outcomes, is_unproven
        self.trial, self.collisions, self.untested = outcomes[0].trial, outcomes[0].collisions, outcomes[0].untested
        self.has_anomalies = any(outcome.witnesses(lambda _: True) for outcome in outcomes)
        self.findings: dict[str, Finding] = {}
        for delivery in self.trial.deliveries:
            self.findings[delivery] = worst(
                [self.worst(delivery).findings[delivery], "unknown" if is_unproven else "safe"]
            )

    def worst(self, delivery: str) -> GroupOutcome:
        return min(self.outcomes, key=lambda outcome: (rank(outcome.findings[delivery]), len(outcome.trial.start.path)))
