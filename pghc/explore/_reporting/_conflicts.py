"""Lists what is wrong in all cases, one column or table at a time, and applies the entries of ``[accept]``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from pghc.explore._case import Case, columns_of, findings
from pghc.explore._reporting._names import Entry
from pghc.explore._stories._diagnosis import Sighting

#: If so many operations write their time into a column, it only records their activity, as ``last_seen`` does.
STAMPING_OPERATIONS = 3


class Conflict(NamedTuple):
    """One subject of a cause in one case.

    ``remains``: it occurs although the ordered operations are ordered. ``entry``: the one that accepts it, if any.
    """

    kind: str
    subject: str
    replication: str
    case: Case
    sightings: Sequence[Sighting]
    remains: bool
    entry: Entry | None = None


def conflicts_of(cases: Mapping[str, Sequence[Case]], entries: Sequence[Entry]) -> list[Conflict]:
    """``cases``: by their replication. Every unsafe case has a conflict, unless it is only untested."""
    found: list[Conflict] = []
    for replication, own_cases in cases.items():
        for case in own_cases:
            found += _of_case(replication, case)
    stamps = _stamps(found)
    accepted = []
    for conflict in _without_repeats(found):
        kind = "column" if conflict.kind == "undone" and conflict.subject in stamps else conflict.kind
        covering = [entry for entry in entries if entry.covers(kind, conflict.subject, conflict.case.transactions)]
        accepted.append(conflict._replace(kind=kind, entry=covering[0] if covering else None))
    return accepted


def is_within(smaller: Sequence[str], larger: Sequence[str]) -> bool:
    """Whether a pair is a part of a triple, or is the same group."""
    return Counter(smaller) <= Counter(larger)


def _of_case(replication: str, case: Case) -> Iterator[Conflict]:
    if case.diagnosis is None:
        if set(findings(case)) != {"safe"} and not case.untested:
            yield Conflict("pair", " + ".join(sorted(case.transactions)), replication, case, (), remains=not case)
        return
    columns = columns_of(case.diagnosis.judged)
    plain = _by_subject(case.diagnosis.sightings(columns["plain"]))
    marked = _by_subject(case.diagnosis.sightings(columns["marked"]))
    if case.collisions:  # the same transactions with ranges are a case of their own, which has all other causes
        sightings: list[Sighting] = []
        for group in (marked or plain).values():
            sightings.extend(group)
        keys = [sighting for sighting in sightings if sighting.blame.kind == "key"]
        for sequence in case.collisions:
            yield Conflict("sequence", sequence, replication, case, keys or sightings, remains=True)
        return
    for (kind, subject), sightings in (plain | marked).items():
        yield Conflict(kind, subject, replication, case, sightings, remains=(kind, subject) in marked)


def _by_subject(sightings: Sequence[Sighting]) -> dict[tuple[str, str], list[Sighting]]:
    groups: dict[tuple[str, str], list[Sighting]] = {}
    for sighting in sightings:
        groups.setdefault((sighting.blame.kind, sighting.blame.subject), []).append(sighting)
    return groups


def _stamps(conflicts: Sequence[Conflict]) -> Collection[str]:
    """The columns into which many operations write their time. Such a column is one cause, also where it is undone."""
    writers: dict[str, set[str]] = {}
    for conflict in conflicts:
        if conflict.kind == "column" and conflict.sightings[0].blame.how == "time":
            writers.setdefault(conflict.subject, set()).update(conflict.case.transactions)
    return {column for column, names in writers.items() if len(names) >= STAMPING_OPERATIONS}


def _without_repeats(conflicts: Sequence[Conflict]) -> Iterator[Conflict]:
    """Leaves out the conflict of a triple if one of its pairs has it. The third operation is then a bystander."""
    pairs: dict[tuple[str, str, str], list[Conflict]] = {}
    for conflict in conflicts:
        if len(conflict.case.transactions) == 2:
            pairs.setdefault((conflict.replication, conflict.kind, conflict.subject), []).append(conflict)
    for conflict in conflicts:
        group = conflict.case.transactions
        same = pairs.get((conflict.replication, conflict.kind, conflict.subject), []) if len(group) > 2 else []
        inner = [pair for pair in same if is_within(pair.case.transactions, group)]
        if not any(pair.remains or not conflict.remains for pair in inner):
            yield conflict
