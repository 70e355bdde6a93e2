"""The findings and all anomalies of one group: from one start state, and the worst over all its start states.

One anomaly may hide another. If every request updates ``last_seen``, every pair ends with different regions, and a
check looks no further. So the runs are checked again without the spoiled columns, until no new column is spoiled. Every
run that is not safe gets at least one anomaly. The exit code and the plan rely on that.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from typing import NamedTuple

from pghc.explore.checker import one_winner
from pghc.explore.checker.classification import anomalies_of
from pghc.explore.checker.serializability import Check, RunVerdict, with_same_end
from pghc.explore.model.findings import AnomalyKind, Finding, RunAnomaly, Variant, rank, worst
from pghc.explore.model.schedule import Admits
from pghc.explore.model.values import Column

#: These name a table that a transaction has read, which need not be the table that has made the difference.
_BY_READS = (AnomalyKind.STALE_READ, AnomalyKind.READER)


class Witness(NamedTuple):
    """A run in which an anomaly shows. ``position``: its place among the replicated runs of the trial."""

    anomaly: RunAnomaly
    verdict: RunVerdict
    position: int


class GroupOutcome:
    """The findings and all anomalies of one group of transactions, from one start state.

    ``collisions``: the sequences that cause the finding. ``untested``: transactions that never did their work.
    """

    def __init__(self, check: Check, collisions: tuple[str, ...] = (), untested: tuple[str, ...] = ()) -> None:
        self.check, self.trial = check, check.trial
        self.collisions, self.untested = collisions, untested
        self.findings: dict[str, Finding] = {}
        for delivery, admits in self.trial.deliveries.items():
            # Order may spare these rows a collision, as when the second buyer is refused. Other rows still collide
            is_doubtful = untested or (collisions and delivery in ("causal", "total"))
            self.findings[delivery] = worst([check.finding(admits), "unknown" if is_doubtful else "safe"])

        self._checks = {frozenset[Column](): check}
        self._wrong = [position for position, verdict in enumerate(check.verdicts) if verdict.finding != "safe"]
        self._rounds: list[tuple[Check, dict[int, list[RunAnomaly]]]] = []
        self._spoilers: list[RunAnomaly] = []
        while not self._rounds or _spoiled_by(self._spoilers) not in self._checks:
            again = self._check_without(_spoiled_by(self._spoilers))
            found = {position: anomalies_of(again.verdicts[position]) for position in self._wrong}
            self._rounds.append((again, found))
            self._spoilers += [anomaly for anomaly in dict.fromkeys(chain(*found.values())) if anomaly.spoiled]
        self._of_columns = [anomaly for anomaly in self._spoilers if isinstance(anomaly.subject, Column)]
        self._witnesses = list(chain.from_iterable(map(self._witnesses_of, self._wrong)))

    def witnesses(self, admits: Admits) -> list[Witness]:
        """The witnesses of the runs that this kind of delivery admits. Each run that is not safe has at least one."""
        return [witness for witness in self._witnesses if witness.verdict.occurs(admits)]

    def isolated(self, witnesses: Sequence[Witness]) -> list[Witness]:
        """These witnesses as they look without the columns of all other anomalies."""
        anomalies = [witness.anomaly for witness in witnesses]
        if tables := set[str]().union(*(anomaly.tables for anomaly in anomalies)):
            own = _spoiled_by(anomalies)
            others = {column for column in _spoiled_by(self._spoilers) if column.table not in tables}
            others |= _spoiled_by(self._of_columns) - own if own else set()  # a refused row is shown whole
            verdicts = self._check_without(frozenset(others)).verdicts
            alone = [witness._replace(verdict=verdicts[witness.position]) for witness in witnesses]
            if wrong := [witness for witness in alone if witness.verdict.is_counterexample]:
                return wrong
        latest = {witness.position: witness.verdict for witness in witnesses}
        return [witness for witness in witnesses if witness.verdict is latest[witness.position]]

    @property
    def has_other_counts(self) -> bool:
        """Whether a client that acts on the number of changed rows could be misled, as marked."""
        runs = [verdict.run for verdict in self.check.verdicts if verdict.occurs(self.trial.deliveries["marked"])]
        return any(one_winner.has_other_counts(run, with_same_end(run, self.check.serial)) for run in runs)

    def _witnesses_of(self, position: int) -> list[Witness]:
        """A witness for each anomaly that the replicated run at ``position`` shows, over all rounds of the check."""
        found: list[Witness] = []
        for check, anomalies in self._rounds:
            verdict = check.verdicts[position]
            named = [anomaly for anomaly in anomalies[position] if not self._is_bystander(anomaly, position)]
            if verdict.finding != "safe" and not named and not any(map(_spreads, found)):
                named = self._as_last_resort(position)
            found += [Witness(anomaly, verdict, position) for anomaly in named]
        return found

    def _is_bystander(self, anomaly: RunAnomaly, position: int) -> bool:
        """Whether it names one table, although the run is wrong only in the spoiled columns of others."""
        tables = {column.table for column in _spoiled_by(self._spoilers)}
        return anomaly.kind in _BY_READS and anomaly.subject not in tables and self._is_right_otherwise(position)

    def _is_right_otherwise(self, position: int) -> bool:
        """Whether the run is safe apart from the columns that have an anomaly of their own."""
        return self._check_without(_spoiled_by(self._of_columns)).verdicts[position].finding == "safe"

    def _as_last_resort(self, position: int) -> list[RunAnomaly]:
        """The anomalies for a wrong run that no rule explains."""
        if self._is_right_otherwise(position):
            return [anomaly._replace(variant=Variant.INDIRECT) for anomaly in self._of_columns]
        return [RunAnomaly(AnomalyKind.PAIR, " + ".join(sorted(self.trial.names)))]

    def _check_without(self, columns: frozenset[Column]) -> Check:
        """The check of the same runs with ``columns`` ignored too. The result is cached."""
        if columns not in self._checks:
            self._checks[columns] = Check(self.trial, self.check.ignored | columns)
        return self._checks[columns]


def _spoiled_by(anomalies: Iterable[RunAnomaly]) -> frozenset[Column]:
    """All columns that any of the anomalies spoils."""
    return frozenset[Column]().union(*(anomaly.spoiled for anomaly in anomalies))


def _spreads(witness: Witness) -> bool:
    """Whether it explains why the run stays wrong without its column. Other rows and answers copy a lost update."""
    return witness.anomaly.variant is not Variant.TIME and witness.anomaly.kind is not AnomalyKind.UNLOGGED


class GroupResult:
    """The worst findings of one group of transactions, over all start states.

    The first of the ``outcomes`` is that of the first rows. ``is_incomplete``: the exploration ended early.
    ``doubts``: by name, the doubts about its pairs, each with whether it remains as marked.

    A group stays one case, however many start states it is played from.
    """

    def __init__(
        self, outcomes: Sequence[GroupOutcome], doubts: Mapping[str, bool] | None = None, *, is_incomplete: bool = False
    ) -> None:
        self.outcomes, self.doubts, self.is_incomplete = outcomes, doubts or {}, is_incomplete
        self.trial, self.collisions, self.untested = outcomes[0].trial, outcomes[0].collisions, outcomes[0].untested
        self.has_anomalies = any(outcome.witnesses(lambda _: True) for outcome in outcomes)
        is_doubted = {
            "plain": bool(doubts),
            "causal": bool(doubts),
            "total": False,
            "marked": any(self.doubts.values()),
        }
        self.findings: dict[str, Finding] = {}
        for delivery in self.trial.deliveries:
            at_best: Finding = "unknown" if is_incomplete or is_doubted[delivery] else "safe"
            self.findings[delivery] = worst([self.worst(delivery).findings[delivery], at_best])

    def worst(self, delivery: str) -> GroupOutcome:
        return min(self.outcomes, key=lambda outcome: (rank(outcome.findings[delivery]), len(outcome.trial.start.path)))
