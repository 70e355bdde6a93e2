"""Groups the conflicts of all cases into causes, each with one story and its cure."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from pghc.explore import _products
from pghc.explore._case import Case, columns_of, findings
from pghc.explore._judging._judge import Finding, Judge, JudgedRun, rank, worst
from pghc.explore._reporting._conflicts import Conflict
from pghc.explore._reporting._names import name_of
from pghc.explore._stories import _advice, _plot, _story
from pghc.explore._stories._advice import Advice
from pghc.explore._stories._diagnosis import Sighting
from pghc.explore._stories._story import Story

COLUMNS = ("plain", "causal", "total", "marked")
#: A column is probably bookkeeping if this share of the operations writes it, and at least so many do.
BUSY_SHARE, BUSY_OPERATIONS = 2 / 3, 4


@dataclass(frozen=True)
class Cause:
    """One reason for findings, such as a column or a key. It is true if it does not fail the run.

    ``cases``: the pairs or groups that it touches. ``plain`` to ``marked``: its worst finding in these cases.
    ``replications``: ``marked`` for each replication under which it occurs. ``told_with``: the replication of its story
    and its advice. ``ignore``: its columns, if they look like bookkeeping. ``accepted``: the user's reason.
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


class _Share(NamedTuple):
    """One case's part in a cause. ``verdicts``: its wrong runs, as ``judge`` sees them without the other causes."""

    replication: str
    case: Case
    remains: bool
    sightings: Sequence[Sighting]
    findings: Mapping[str, Finding]
    judge: Judge | None = None
    verdicts: Sequence[JudgedRun] = ()


def causes_of(conflicts: Sequence[Conflict], operations: Sequence[str]) -> list[Cause]:
    """Bookkeeping first, because one line removes it. Then the worst first, and those that do not fail the run last."""
    causes = [_cause(group, operations) for group in _grouped(conflicts)]
    return sorted(causes, key=lambda cause: (bool(cause), not cause.ignore, rank(cause.marked), rank(cause.plain)))


def _grouped(conflicts: Sequence[Conflict]) -> list[list[Conflict]]:
    """The conflicts of each cause. Where order has cured a subject in some cases only, the others are its cause."""
    remaining = {(conflict.kind, conflict.subject) for conflict in conflicts if conflict.remains}
    by_subject: dict[Hashable, list[Conflict]] = {}
    for conflict in conflicts:
        if conflict.remains or (conflict.kind, conflict.subject) not in remaining:
            entry = conflict.entry if conflict.remains else None
            by_subject.setdefault((conflict.kind, conflict.subject, entry), []).append(conflict._replace(entry=entry))
    groups: dict[Hashable, list[Conflict]] = {}
    for same in by_subject.values():
        first = same[0]
        groups.setdefault((first.kind, first.remains, first.entry, _kinship(same)), []).extend(same)
    return list(groups.values())


def _kinship(conflicts: Sequence[Conflict]) -> Hashable:
    """Equal for the subjects that make one cause, such as two columns that are always written together."""
    first = conflicts[0]
    table = first.subject.rpartition(".")[0]
    cases = frozenset(conflict.case.transactions for conflict in conflicts)
    if first.kind == "sequence":
        return None
    if first.kind == "undone":
        return table
    if first.kind == "column":
        return table, cases, _is_time(conflicts)
    if first.kind in ("stale read", "reader", "row count"):
        return cases
    return first.subject


def _cause(conflicts: Sequence[Conflict], operations: Sequence[str]) -> Cause:
    first = conflicts[0]
    subjects = sorted({conflict.subject for conflict in conflicts})
    cases = tuple(dict.fromkeys(conflict.case.transactions for conflict in conflicts))
    names_in_cases = set[str]().union(*cases)
    touched = tuple(name for name in operations if name in names_in_cases)
    shares = _worst_shares(conflicts)
    found = {}
    for column in COLUMNS:
        found[column] = worst(share.findings[column] for share in shares)
    replications: dict[str, Finding] = {conflict.replication: "safe" for conflict in conflicts}
    for share in shares:
        replications[share.replication] = worst([replications[share.replication], share.findings["marked"]])
    example = min(shares, key=_clarity)
    advice = _advice_of(first.kind, subjects, example)
    ignore = tuple(subjects) if _is_bookkeeping(conflicts, touched, operations) else ()
    return Cause(
        name=name_of(first.kind, subjects),
        operations=touched,
        cases=cases,
        plain=found["plain"],
        causal=found["causal"],
        total=found["total"],
        marked=found["marked"],
        replications=replications,
        told_with=example.replication,
        story=_story_of(example),
        why=advice.why,
        cure=_cure(advice, found, ignore),
        ignore=ignore,
        accepted=first.entry.reason if first.entry else None,
    )


def _worst_shares(conflicts: Sequence[Conflict]) -> list[_Share]:
    """The cases that decide the cause's findings, each judged without its other causes.

    That takes time, and can only make a finding milder. So it is skipped for a case that is no worse than one before.
    """
    by_case: dict[int, list[Conflict]] = {}
    for conflict in conflicts:
        by_case.setdefault(id(conflict.case), []).append(conflict)
    decisive: list[_Share] = []
    for share in sorted(map(_share, by_case.values()), key=_clarity):
        earlier = [other for other in decisive if other.replication == share.replication]
        if not any(_is_as_bad(other, share) for other in earlier):
            decisive.append(_isolated(share))
    return decisive


def _is_as_bad(one: _Share, other: _Share) -> bool:
    return all(rank(one.findings[column]) <= rank(other.findings[column]) for column in COLUMNS)


def _share(conflicts: Sequence[Conflict]) -> _Share:
    """``conflicts``: those of one cause in one case. Other causes of the case still count in its findings."""
    first, case = conflicts[0], conflicts[0].case
    sightings = _sightings(conflicts)
    found = dict(zip(COLUMNS, findings(case), strict=True))
    if not case.collisions:
        for column, seen in _by_column(case, sightings).items():
            found[column] = worst(sighting.verdict.finding for sighting in seen)
    return _Share(first.replication, case, first.remains, sightings, found)


def _isolated(share: _Share) -> _Share:
    diagnosis = share.case.diagnosis
    if diagnosis is None:
        return share
    columns, found = columns_of(diagnosis.judged), dict(share.findings)
    for column, seen in _by_column(share.case, share.sightings).items():
        if seen and not share.case.collisions:
            _, verdicts = diagnosis.alone(seen, columns[column])
            found[column] = worst(verdict.finding for verdict in verdicts)
    judge, verdicts = diagnosis.alone(share.sightings, columns["marked" if share.remains else "plain"])
    return share._replace(findings=found, judge=judge, verdicts=verdicts)


def _by_column(case: Case, sightings: Sequence[Sighting]) -> dict[str, list[Sighting]]:
    """For each column of the table, the sightings of the same subjects in the schedules that it admits."""
    if case.diagnosis is None:
        return {}
    subjects = {(blame.kind, blame.subject) for blame, _, _ in sightings}
    found = {}
    for column, admits in columns_of(case.diagnosis.judged).items():
        admitted = case.diagnosis.sightings(admits)
        found[column] = [other for other in admitted if (other.blame.kind, other.blame.subject) in subjects]
    return found


def _clarity(share: _Share) -> tuple[int, ...]:
    """Lower for the case with the better story: a product's silent loss, the worst finding, and the fewest writes."""
    writes = 0
    if share.sightings:
        writes = sum(len(effect.changes) for effect in share.sightings[0].verdict.raw.effects.values())
    has_no_story = share.findings["marked"] in ("safe", "unknown")
    is_postgres = share.replication == _products.POSTGRES
    severity = rank(share.findings["marked"]), rank(share.findings["plain"])
    names = share.case.transactions
    return has_no_story, is_postgres, *severity, len(names), writes, sum(map(len, names))


def _story_of(share: _Share) -> Story | None:
    """Two operations at the same time are easier to follow than one that overtakes another, so they come first."""
    verdicts = [verdict for verdict in share.verdicts if verdict.finding != "unknown"]
    verdicts = [verdict for verdict in verdicts if verdict.run.schedule.is_causal] or verdicts
    if not verdicts or not share.judge or not share.case.diagnosis:
        return None
    finding = worst(verdict.finding for verdict in verdicts)
    plot = _plot.shortest(share.judge, [verdict for verdict in verdicts if verdict.finding == finding])
    tables: set[str] = set()
    if all(sighting.blame.tables for sighting in share.sightings):
        tables = tables.union(*(sighting.blame.tables for sighting in share.sightings))
    return _story.short(share.case.diagnosis.judged, share.judge, plot, tables)


def _advice_of(kind: str, subjects: Sequence[str], share: _Share) -> Advice:
    if kind == "sequence":
        return _advice.sequences(subjects)
    if not share.sightings:
        return Advice(" ".join(share.case.advice))
    blames = [sighting.blame for sighting in share.sightings]
    clearest = min(blames, key=lambda blame: blame.how == "time")  # an undone time of the change interests few
    return _advice.for_blame(clearest, share.replication)


def _cure(advice: Advice, found: Mapping[str, Finding], ignore: Sequence[str]) -> str:
    """``found``: the cause's finding in each column, which says whether order cures it."""
    order = "order these operations" if found["total"] == "safe" else ""
    if ignore:
        columns = [column.replace('"', "") for column in ignore]  # `ignore` needs no quotes of SQL
        line = f"If its value does not matter: `{_advice.setting('ignore', columns)}`."
        return f"{line} Otherwise {order}." if order else line
    if not order:
        return advice.change or "Order does not cure this. Change the operations."
    causal = " (causal order is enough)" if found["causal"] == "safe" else ""
    if not advice.change:
        return f"Order these operations{causal}."
    return f"Order these operations{causal}, or {advice.change[0].lower()}{advice.change[1:]}"


def _is_bookkeeping(conflicts: Sequence[Conflict], touched: Collection[str], operations: Collection[str]) -> bool:
    """Whether the cause is a time of the last change, or a column that nearly every operation writes."""
    if conflicts[0].kind != "column":
        return False
    return _is_time(conflicts) or len(touched) >= max(BUSY_OPERATIONS, BUSY_SHARE * len(operations))


def _is_time(conflicts: Sequence[Conflict]) -> bool:
    return any(sighting.blame.how == "time" for sighting in _sightings(conflicts))


def _sightings(conflicts: Sequence[Conflict]) -> list[Sighting]:
    sightings: list[Sighting] = []
    for conflict in conflicts:
        sightings.extend(conflict.sightings)
    return sightings
