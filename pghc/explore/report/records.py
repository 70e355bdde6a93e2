"""The cases and causes as a program gets them, with their stories and advice in words."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from pghc.explore.analysis import counterexample
from pghc.explore.analysis.causes import RootCause
from pghc.explore.checker.outcome import GroupResult
from pghc.explore.model.findings import Finding
from pghc.explore.report import advice
from pghc.explore.report.story import Story


@dataclass(frozen=True)
class Case:
    """The findings for one pair of transactions, or for a larger group. True if it is safe as marked.

    ``marked``: the finding if the ordered transactions go through `pghc.core`. ``orders``: the number of schedules.
    ``stories``: one for each of the four columns that has a finding. ``ranges``: the sequences of which each region had
    a range of its own. ``collisions``: the sequences that cause this finding. ``untested``: its transactions that never
    did their work. ``diagnosis`` is the checker's record.

    ``plain``, ``causal`` and ``total`` are the findings of the table's columns, and ``advice`` is a list of sentences.
    """

    transactions: tuple[str, ...]
    plain: Finding
    causal: Finding
    total: Finding
    marked: Finding
    orders: int
    stories: Mapping[str, Story] = field(repr=False)
    advice: Sequence[str] = field(repr=False)
    ranges: tuple[str, ...] = field(default=(), repr=False)
    collisions: tuple[str, ...] = field(default=(), repr=False)
    untested: tuple[str, ...] = field(default=(), repr=False)
    diagnosis: GroupResult | None = field(default=None, repr=False, compare=False)

    def __bool__(self) -> bool:
        return self.marked == "safe"

    @property
    def story(self) -> Story | None:
        """The shortest story of the finding ``marked``. None if that is safe or unknown."""
        return self.stories.get("marked")


@dataclass(frozen=True)
class Cause:
    """One reason for findings, such as a column or a key. It is true if it does not fail the run.

    ``cases``: the pairs or groups that it touches. ``plain`` to ``marked``: its worst finding in these cases.
    ``replications``: ``marked`` for each replication under which it occurs. ``told_with``: the replication of its story
    and its advice. ``ignore``: its columns, if they decide nothing. ``accepted``: the user's reason.
    """

    name: str
    operations: tuple[str, ...]
    cases: tuple[tuple[str, ...], ...] = field(repr=False)
    plain: Finding = field(repr=False)
    causal: Finding = field(repr=False)
    total: Finding = field(repr=False)
    marked: Finding
    replications: Mapping[str, Finding] = field(repr=False)
    told_with: str = field(repr=False)
    story: Story | None = field(repr=False)
    why: str = field(repr=False)
    cure: str = field(repr=False)
    ignore: tuple[str, ...] = field(repr=False)
    accepted: str | None

    def __bool__(self) -> bool:
        return self.marked == "safe" or self.accepted is not None


def case_of(result: GroupResult) -> Case:
    stories = {}
    for delivery in result.findings:
        if example := counterexample.counterexample_of(result.worst(delivery), delivery):
            stories[delivery] = Story(example, briefly=False)
    plain, causal, total, marked = result.findings.values()
    return Case(
        result.trial.names,
        plain,
        causal,
        total,
        marked,
        result.trial.orders,
        stories,
        advice.for_group(result),
        result.trial.ranged,
        result.collisions,
        result.untested,
        diagnosis=result if result.has_anomalies else None,
    )


def cause_of(cause: RootCause) -> Cause:
    plain, causal, total, marked = cause.findings.values()
    why, cure = advice.for_cause(cause)
    return Cause(
        cause.name,
        cause.operations,
        cause.groups,
        plain,
        causal,
        total,
        marked,
        cause.replications,
        cause.told_with,
        Story(cause.example, briefly=True) if cause.example else None,
        why,
        cure,
        ignore=tuple(map(str, cause.ignorable)),
        accepted=cause.entry.reason if cause.entry else None,
    )
