"""The check of lesson 05b: the reader's auditor judges the regions' answers to ``GET /chain/recent``."""

from collections.abc import Callable, Iterator, Sequence
from itertools import combinations, pairwise
from random import Random
from typing import NamedTuple

from pghc.core.chain import ROOT, Row, extend, link
from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Wrong, checker
from pghc.course.checking.inputs import REGIONS as MORE_REGIONS
from pghc.course.checking.inputs import smallest_first, some_chain, with_typo
from pghc.errors import raised

#: By region, the entries as JSON has them, newest first.
Answers = dict[str, list[dict[str, object]]]

REGIONS = US, EU, AP = ("us-east", "eu-west", "ap-south")
#: The regions that have sold the seats 1, 2, 3, ...
SELLERS = (US, EU, EU, AP, US, AP, EU, US, US, EU, AP, EU, US, AP)


class AuditCase(NamedTuple):
    """Each region's entries in ascending order, their verdict, and the reason for it."""

    entries: dict[str, list[Row]]
    verdict: str
    because: str


@checker
def auditor(audit: Callable[[Answers], str]) -> str:
    """Check that ``audit`` tells valid, broken and forked chains apart, and calls none valid without evidence."""
    chain = _continued([], SELLERS)
    named = [*_of_one_region(chain), *_lagging(chain), *_broken(chain), *_forked(chain), *_unknown(chain)]
    for case in [*named, *map(_judged, smallest_first(_some_lists, (1, 2, 3, 4, 11), each=150))]:
        new_case()
        answers = {region: [row._asdict() for row in reversed(rows)] for region, rows in case.entries.items()}
        try:
            found: object = audit(answers)
        except NotImplementedError:
            raise
        except Exception as error:
            raise Wrong(_explain(case, f"raises {raised(error)}")) from error
        if not isinstance(found, str) or found != case.verdict:
            raise Wrong(_explain(case, f"returns {found!r}"))
    return "Your auditor finds wrong hashes, gaps and forks. It accepts a lagging region, but not an empty answer."


def _explain(case: AuditCase, outcome: str) -> str:
    lines = [
        f"Your function {outcome}",
        f"Expected: {case.verdict!r}, because {case.because}.",
        "These were the answers, with each dictionary shortened to its three values:",
    ]
    for region, rows in case.entries.items():
        entries = ", ".join(f"({row.zk_id}, {row.node_id}, {row.hash[:4]}…)" for row in reversed(rows))
        lines.append(f"{region}: [{entries}]")
    return "\n".join(lines)


def _continued(rows: Sequence[Row], sellers: Sequence[str]) -> list[Row]:
    """The rows, followed by a right entry for each seller."""
    return [*rows, *extend(rows[-1] if rows else None, [f"{region}-primary" for region in sellers])]


def _with_entry(rows: Sequence[Row], zk_id: int, built_on: Row) -> list[Row]:
    """The rows, followed by an entry with this number whose hash is computed from that of ``built_on``."""
    node_id = f"{EU}-primary"
    return [*rows, Row(zk_id, node_id, link(zk_id, node_id, built_on.hash))]


def _everywhere(rows: list[Row]) -> dict[str, list[Row]]:
    return dict.fromkeys(REGIONS, rows)


def _of_one_region(chain: list[Row]) -> Iterator[AuditCase]:
    because = "each hash follows from the entry with the preceding number, and a single region agrees with itself"
    yield AuditCase({US: chain[:3]}, "valid", because)
    yield AuditCase({US: []}, "unknown", "an empty answer proves nothing")
    yield AuditCase({US: chain[:1]}, "valid", 'the hash of entry 1 follows from ""')
    for first in (2, 5):
        because = f"entry {first} must be trusted, as its predecessor is not in the answer, and all others follow"
        yield AuditCase({AP: chain[first - 1 : first + 2]}, "valid", because)
    yield AuditCase({EU: _with_entry(chain[:2], 3, chain[0])}, "broken", "entry 3 was built on entry 1")
    yield AuditCase({EU: _with_entry(chain[:2], 4, chain[1])}, "broken", "entry 3 is missing, although all hashes fit")
    yield AuditCase({EU: _with_entry(chain[:2], 2, chain[1])}, "broken", "entry 2 is followed by another entry 2")
    yield AuditCase({US: [chain[0], chain[0]]}, "broken", "entry 1 is followed by another entry 1")
    wrong_first = _with_entry([], 1, chain[0])
    for rows in (wrong_first, _continued(wrong_first, [US, AP])):
        yield AuditCase({US: rows}, "broken", 'the hash of entry 1 does not follow from ""')


def _lagging(chain: list[Row]) -> Iterator[AuditCase]:
    yield AuditCase(_everywhere(chain[:3]), "valid", "all regions have the same right entries")
    yield AuditCase(_everywhere(chain), "valid", "all regions have the same right entries")
    for region in REGIONS:
        because = f"{region} only lags, and agrees with the others on each number that they both have"
        yield AuditCase(_everywhere(chain[:4]) | {region: chain[:2]}, "valid", because)
        yield AuditCase(_everywhere(chain[4:8]) | {region: chain[2:6]}, "valid", because)
        yield AuditCase(_everywhere(chain[4:8]) | {region: chain[1:5]}, "valid", because)


def _broken(chain: list[Row]) -> Iterator[AuditCase]:
    for zk_id in range(3, len(chain) + 1):
        rows = _continued(_with_entry(chain[1 : zk_id - 1], zk_id, chain[zk_id - 3]), SELLERS[zk_id:])
        because = f"entry {zk_id} was built on entry {zk_id - 2}, although the regions agree"
        yield AuditCase(_everywhere(rows), "broken", because)
    changed = [*chain[4:6], chain[6]._replace(node_id=f"{AP}-primary"), chain[7]]
    for region in REGIONS:
        yield AuditCase(
            _everywhere(chain[4:8]) | {region: changed}, "broken", f"the hash of entry 7 in {region} does not fit"
        )
        yield AuditCase(
            _everywhere(chain[4:8]) | {region: [*chain[4:6], chain[7]]}, "broken", f"{region} lacks entry 7"
        )
    both = {US: chain[:2], EU: _continued([], [EU, EU]), AP: _with_entry(chain[:2], 3, chain[0])}
    yield AuditCase(both, "broken", f"entry 3 of {AP} was built on entry 1, and that counts before a fork")


def _forked(chain: list[Row]) -> Iterator[AuditCase]:
    alone = {region: _continued([], [region] * 3) for region in REGIONS}
    yield AuditCase(alone, "forked", "each region has another entry 1, although each chain is right by itself")
    rival = _continued(chain[:5], [EU, *SELLERS[6:]])  # only entry 6 has another seller
    yield AuditCase({US: chain[3:6], EU: rival[3:6]}, "forked", "the regions have different entries 6")
    for region in REGIONS:
        because = f"{region} has another entry 6 than the others"
        yield AuditCase(_everywhere(chain[2:6]) | {region: rival[2:6]}, "forked", because)
        yield AuditCase(_everywhere(chain[4:8]) | {region: rival[2:6]}, "forked", because)
        yield AuditCase(_everywhere(chain[2:6]) | {region: rival[5:9]}, "forked", because)
        because = f"the hashes of {region} differ from the others', so the chain has forked before entry 9"
        yield AuditCase(_everywhere(chain[8:12]) | {region: rival[8:12]}, "forked", because)
    for region in REGIONS:
        one, other = (each for each in REGIONS if each != region)
        for lagging in (chain[:4], []):
            entries = _everywhere(lagging) | {one: chain[2:6], other: rival[2:6]}
            yield AuditCase(entries, "forked", f"{one} and {other} have different entries 6, whatever {region} has")


def _unknown(chain: list[Row]) -> Iterator[AuditCase]:
    yield AuditCase(_everywhere([]), "unknown", "empty answers prove nothing")
    for region in REGIONS:
        because = f"{region} has no number in common with the others, so it may be on another branch"
        yield AuditCase(_everywhere(chain[:3]) | {region: []}, "unknown", because)
        yield AuditCase(_everywhere(chain[4:8]) | {region: chain[:4]}, "unknown", because)
    empty_and_broken = {US: [], EU: _with_entry(chain[:2], 3, chain[0])}
    yield AuditCase(empty_and_broken, "broken", f"entry 3 of {EU} was built on entry 1, whatever {US} has")


def _some_lists(chance: Random, longest: int) -> dict[str, list[Row]]:
    """Up to five regions' parts of one chain. Some lag, and some have left it, with or without damage."""
    start = chance.choice([0, 0, 0, 1, 7, 9, 97, 99, 998])
    before = Row(start, US, link(start, US, ROOT)) if start else None
    chain = some_chain(chance, 2 * longest + 1, after=before)
    lists = {}
    for region in chance.sample(MORE_REGIONS, chance.choice([1, 2, 2, 3, 3, 3, 3, 4, 5])):
        rows = chain
        if chance.random() < 0.25:
            shared = chain[: chance.randint(0, longest + 1)]
            rows = shared + some_chain(chance, longest, chance.randint(0, 1), after=shared[-1] if shared else before)
        first = chance.randint(0, chance.choice([1, longest]))
        rows = rows[first : first + chance.choice([longest, longest, longest, chance.randint(0, longest)])]
        if rows and chance.random() < 0.1:  # only the hash of a trusted entry counts
            rows[0] = chance.choice([with_typo(rows[0]), rows[0]._replace(node_id=f"{EU}-primary")])
        lists[region] = [row for row in rows if row.zk_id > 0]
    return lists


def _judged(lists: dict[str, list[Row]]) -> AuditCase:
    """The lists with the verdict that the lesson's table gives them."""
    for region, rows in lists.items():
        if because := _break_in(rows):
            return AuditCase(lists, "broken", f"in {region}, {because}")
    hashes = {region: {row.zk_id: row.hash for row in rows} for region, rows in lists.items()}
    for one, other in combinations(hashes, 2):
        for number in sorted(hashes[one].keys() & hashes[other].keys()):
            if (ours := hashes[one][number]) != (theirs := hashes[other][number]):
                return AuditCase(
                    lists, "forked", f"entry {number} has the hash {ours} in {one}, but {theirs} in {other}"
                )
    if common := set.intersection(*map(set, hashes.values())):
        because = f"no list is broken, no two hashes of a number differ, and all regions have entry {min(common)}"
        return AuditCase(lists, "valid", because)
    return AuditCase(lists, "unknown", "there is no number that all the regions have")


def _break_in(rows: list[Row]) -> str:
    """A clause on the first entry that does not follow the one before it, or an empty string."""
    if rows and rows[0].zk_id == 1:
        rows = [Row(0, "", ROOT), *rows]
    for older, row in pairwise(rows):
        if row.zk_id != older.zk_id + 1:
            return f"entry {older.zk_id} is followed by an entry {row.zk_id}"
        if row.hash != (fitting := link(row.zk_id, row.node_id, older.hash)):
            return f"the hash of entry {row.zk_id} is {row.hash}, and not {fitting}"
    return ""
