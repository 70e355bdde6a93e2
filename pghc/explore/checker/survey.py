"""The outcomes, warnings and notes of all groups under one replication. No later stage changes them."""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain

from pghc.explore.checker import warnings
from pghc.explore.checker.outcome import GroupOutcome, GroupResult
from pghc.explore.checker.serializability import Check
from pghc.explore.checker.warnings import Behaviour, behaviours_of
from pghc.explore.model.evidence import SearchEvidence
from pghc.explore.model.findings import Caveat, Note, WarningKind
from pghc.explore.model.history import effects_of
from pghc.explore.model.values import Column


class Survey:
    """The outcomes, warnings and notes of all groups under one replication.

    ``collision``: the check of the first group whose sequences collided. From there on, all groups had ranges.
    """

    def __init__(self, evidence: SearchEvidence, checks: Sequence[Check], collision: Check | None = None) -> None:
        self.evidence, self.checks, self._collision = evidence, checks, collision
        self.replication = evidence.replication
        self.ignored = checks[0].ignored
        first_checks = [check for check in checks if not check.trial.is_further]
        self.skipped = sum(check.trial.orders for check in first_checks if not check.trial.runs.replicated)
        self.behaviours = behaviours_of(evidence.transactions, checks)  # only for transactions that have run
        self.usage = {behaviour.name: behaviour.usage(evidence.schema) for behaviour in self.behaviours}
        self.numbered = {**evidence.numbered, **evidence.reach.numbered}
        self.warnings = self._warnings()
        self.notes = [*warnings.notes(self.behaviours, first_checks, evidence), *self._notes()]

        self.outcomes = list(self._outcomes())
        by_group: dict[Hashable, list[GroupOutcome]] = defaultdict(list)
        for outcome in self.outcomes:
            by_group[outcome.trial.names, outcome.collisions].append(outcome)
        self.idle = [outcomes[0].trial.names for outcomes in by_group.values() if self._is_idle(outcomes)]
        self.results = [GroupResult(own, is_incomplete=bool(evidence.why_incomplete)) for own in by_group.values()]

    def ignoring(self, columns: Iterable[Column]) -> Survey:
        """What the same runs give if these columns are ignored, too."""
        ignored = self.ignored.union(columns)
        collision = Check(self._collision.trial, ignored) if self._collision else None
        return Survey(self.evidence, [Check(check.trial, ignored) for check in self.checks], collision)

    def _warnings(self) -> list[Caveat]:
        """The warnings of all start states. A later one may remove a warning of the first rows, or add one."""
        evidence = replace(self.evidence, numbered=self.numbered)
        found = (
            [] if evidence.stop else warnings.of_untested_work(self.behaviours, evidence)
        )  # they speak of all orders
        found += warnings.of_local_state(self.behaviours, evidence)
        if not evidence.has_ranges and not self._has_single_users:
            found += [Caveat(WarningKind.SEQUENCE, sequence) for sequence in _drawn_sequences(self.behaviours)]
        for observations in (evidence.observations, evidence.reach.observations):
            found += warnings.of_caches_and_timers(observations, self.ignored)
        found += [Caveat(WarningKind.REFUSED, name, items=(why,)) for name, why in evidence.reach.refusals.items()]
        return found

    def _notes(self) -> Iterator[Note]:
        """The report's notes on the search itself: a change of date, omitted operations, and sequence ranges."""
        if self.evidence.has_crossed_midnight:
            yield Note("midnight")
        if self.evidence.left_out and any(warning.kind is WarningKind.UNTESTED for warning in self.warnings):
            yield Note("only")
        if any(check.trial.ranged for check in self.checks) and not self.evidence.stop:  # it claims a finished check
            yield Note("ranges")
        if not self.evidence.has_ranges and self._has_single_users and (drawn := _drawn_sequences(self.behaviours)):
            yield Note("no ranges", drawn)

    @property
    def _has_single_users(self) -> bool:
        """Whether the transactions run ``together``, and no two of them share a sequence.

        ``together`` asks about one moment, in which a sequence with a single user does no harm.
        """
        return self.evidence.together and not any(check.trial.shared for check in self.checks)

    def _is_idle(self, outcomes: Sequence[GroupOutcome]) -> bool:
        """Whether two writers could meet, but neither has written in any of their runs."""
        names, by_name = outcomes[0].trial.names, {behaviour.name: behaviour for behaviour in self.behaviours}
        if self.evidence.why_incomplete or len(names) != 2 or outcomes[0].untested:
            return False
        if not all(by_name[name].writes for name in names):
            return False
        effects = [by_name[name].effects[0] for name in names]  # on the first rows, also if the pair was skipped
        effects += effects_of(chain.from_iterable(outcome.trial.runs.serial for outcome in outcomes))
        return bool(self.usage[names[0]].meets(self.usage[names[1]])) and not any(effect.changes for effect in effects)

    def _outcomes(self) -> Iterator[GroupOutcome]:
        """The outcome of each check.

        The collision comes first, and speaks for all sequences. Its group follows only if ranges leave a finding.
        """
        untested = {warning.subject for warning in self.warnings if warning.kind is WarningKind.UNTESTED}

        def outcome(check: Check, collisions: Iterable[str] = ()) -> GroupOutcome:
            own = tuple(name for name in dict.fromkeys(check.trial.names) if name in untested)
            return GroupOutcome(check, tuple(sorted(collisions)), own)

        if self._collision:
            yield outcome(self._collision, set[str]().union(*(check.trial.ranged for check in self.checks)))
        for check in self.checks:
            has_collided = self._collision and self._collision.trial.names == check.trial.names
            if not has_collided or check.finding(lambda _: True) != "safe":
                yield outcome(check)


def _drawn_sequences(behaviours: Iterable[Behaviour]) -> tuple[str, ...]:
    """The sorted names of the sequences from which any transaction has taken a value."""
    return tuple(sorted(set[str]().union(*(behaviour.draws for behaviour in behaviours))))
