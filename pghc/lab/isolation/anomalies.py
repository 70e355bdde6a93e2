"""The anomalies. Each has its name, its sentence, and the predicate without which evidence does not get that name.

A popular name stands for one shape. Any other cycle gets its class, as Adya defines it (*Weak Consistency*, 1999), with
Elle's suffix if it needs real time or a client's order.
"""

from collections.abc import Callable, Collection, Hashable
from dataclasses import dataclass
from itertools import combinations, pairwise
from typing import NamedTuple

from pghc.lab.isolation import patterns
from pghc.lab.isolation.evidence import IN_TIME, MOST_SHOWN, Dependency, Evidence
from pghc.lab.isolation.facts import Facts
from pghc.lab.isolation.final_reads import differ_for_good, missed_by_finals
from pghc.lab.isolation.levels import COMMITTED, SERIAL, SESSION, SNAPSHOT, STRICT, Level


class Anomaly(NamedTuple):
    """The words for some evidence. ``name`` may be empty without a cycle. ``code``: the class of a popular name."""

    name: str
    code: str
    sentence: str


@dataclass(frozen=True)
class Case:
    """What a predicate looks at. ``losers``: the transactions of which a final read lacks a write."""

    facts: Facts
    evidence: Evidence
    losers: Collection[int]

    @property
    def shown(self) -> tuple[int, ...]:
        return self.evidence.numbers[:MOST_SHOWN]

    @property
    def cycle(self) -> tuple[Dependency, ...]:
        """The dependencies if they form a cycle, beginning with an rw edge if there is one."""
        edges = self.evidence.dependencies
        start = next((place for place, each in enumerate(edges) if each.why == "rw"), 0)
        return (*edges[start:], *edges[:start]) if len(edges) > 1 else ()

    @property
    def kinds(self) -> list[str]:
        return [each.why for each in self.cycle]

    @property
    def has_rw_in_a_row(self) -> bool:
        return ("rw", "rw") in pairwise(self.kinds * 2)

    def has_shape(self, *shape: str) -> bool:
        """Whether the cycle has these edges. "time" is any edge of time, and "wr" a ww edge whose write was read."""
        return len(self.cycle) == len(shape) and all(map(self._is_a, self.cycle, shape, strict=True))

    def _is_a(self, edge: Dependency, kind: str) -> bool:
        if kind == "wr" and edge.why == "ww" and not edge.given:
            return (edge.key, self.facts.effects[edge.earlier].writes[edge.key]) in self.facts.told_reads[edge.later]
        return edge.why in IN_TIME if kind == "time" else edge.why == kind

    def changes(self, n: int, key: Hashable) -> bool:
        return key in self.facts.effects[n].writes

    def lists_read(self) -> list[tuple[Hashable, tuple[Hashable, ...]]]:
        """The reads of lists, if the evidence consists of such reads."""
        if self.evidence.dependencies:
            return []
        return [read for n in self.shown for read in self.facts.list_reads(n) if read[0] in self.evidence.keys]


Predicate = Callable[[Case], bool]


class Definition(NamedTuple):
    """An anomaly with its predicate. It names only evidence ``against`` these levels, or it would deny a kept one."""

    anomaly: Anomaly
    against: Collection[Level]
    holds: Predicate


#: The first one that holds gives the name.
DEFINITIONS: list[Definition] = []
NAMELESS = Anomaly("", "", "no order explains what these transactions have read")


def anomaly_of(case: Case, level: Level) -> Anomaly:
    """The anomaly of this evidence against the level."""
    # An order of writes that rests on an rw edge holds only if the level does. The server may have had another
    if any(each.why == "rw" for each in case.evidence.premises):
        return _class_of(case, level)
    for anomaly, against, holds in DEFINITIONS:
        if level in against and holds(case):
            return anomaly
    return _class_of(case, level) if case.cycle else NAMELESS


def _defines(name: str, code: str, sentence: str, *against: Level) -> Callable[[Predicate], Predicate]:
    def add(holds: Predicate) -> Predicate:
        DEFINITIONS.append(Definition(Anomaly(name, code, sentence), against, holds))
        return holds

    return add


# Against read committed


def _outcome_of_dirty_write(case: Case) -> str:
    """A single wr edge is the evidence of a dirty read. Empty for any other evidence."""
    match case.evidence.dependencies:
        case [Dependency(earlier=writer, why="wr")]:
            return case.facts.transactions[writer].outcome
    return ""


@_defines("aborted read", "G1a", "a dirty read has returned the value of a transaction that failed", COMMITTED)
def _is_aborted_read(case: Case) -> bool:
    return _outcome_of_dirty_write(case) == "failed"


@_defines(
    "intermediate read",
    "G1b",
    "a dirty read has returned only a part of another transaction's changes to a key",
    COMMITTED,
)
def _is_intermediate_read(case: Case) -> bool:
    if _outcome_of_dirty_write(case) not in ("committed", "unknown"):
        return False
    [(writer, reader, _, key, _)] = case.evidence.dependencies
    if key not in case.facts.lists:
        return True
    appended = {step.value for step in case.facts.transactions[writer].steps if step[:2] == ("append", key)}
    reads = (values for each, values in case.facts.list_reads(reader) if each == key)
    return any(set() < appended.intersection(values) < appended for values in reads)


@_defines("duplicate append", "", "a list has a value twice that was appended once", COMMITTED)
def _is_duplicate_append(case: Case) -> bool:
    return any(len(set(values)) < len(values) for _, values in case.lists_read())


@_defines("diverging list", "", "two reads of one list disagree about its beginning", COMMITTED)
def _is_diverging_list(case: Case) -> bool:
    for (key, one), (other_key, other) in combinations(case.lists_read(), 2):
        if key == other_key and one[: len(other)] != other[: len(one)]:
            return True
    return False


@_defines("divergence", "", "two final reads have found different values of one key", COMMITTED)
def _is_divergence(case: Case) -> bool:
    finals = [n for n in case.shown if n in case.facts.finals]
    return not case.cycle and differ_for_good(case.facts, finals) is not None


@_defines("dirty write", "G0", "each transaction has changed a key after the one before it, in a cycle", COMMITTED)
def _is_dirty_write(case: Case) -> bool:
    return set(case.kinds) == {"ww"}


@_defines(
    "circular information flow",
    "G1c",
    "each transaction has read or followed a write of the one before it, in a cycle",
    COMMITTED,
)
def _is_circular_information_flow(case: Case) -> bool:
    return set(case.kinds) in ({"wr"}, {"wr", "ww"})


# Against snapshot isolation


@_defines("non-repeatable read", "", "a transaction has read one key twice, and got two values", SNAPSHOT)
def _is_non_repeatable_read(case: Case) -> bool:
    return len(case.evidence.keys) == 1 and any(map(case.facts.twice_read, case.shown))


@_defines(
    "lost update",
    "G-single",
    "a transaction has read a key, missed another's change to it, and changed it too",
    SNAPSHOT,
)
def _is_lost_update(case: Case) -> bool:
    if case.has_shape("rw", "ww") or case.has_shape("rw", "rw"):
        return case.cycle[0].key == case.cycle[1].key
    # Without a cycle: these transactions have all replaced a value that was written less often
    numbers, facts = case.evidence.numbers, case.facts
    for pair in facts.told_reads[numbers[0]]:
        if all(pair in facts.told_reads[n] and case.changes(n, pair[0]) for n in numbers):
            return not case.cycle and len(numbers) > facts.times_written(pair)
    return False


@_defines("lost write", "", "a final read lacks a write that was acknowledged before it began", COMMITTED, SNAPSHOT)
def _is_lost_write(case: Case) -> bool:
    if case.cycle:
        return case.has_shape("rw", "final") and bool(missed_by_finals(case.facts, case.evidence))
    return len(case.shown) == 2 and case.shown[0] in case.losers and case.shown[1] in case.facts.finals


@_defines("read skew", "G-single", "a transaction has seen some effects of another, but not all", SNAPSHOT)
def _is_read_skew(case: Case) -> bool:
    return case.has_shape("rw", "wr") and case.cycle[0].key != case.cycle[1].key


@_defines(
    "long fork", "G-nonadjacent", "two transactions have each seen one of two writers, and missed the other", SNAPSHOT
)
def _is_long_fork(case: Case) -> bool:
    return case.has_shape("rw", "wr", "rw", "wr")


# Against serializability


@_defines("write skew", "G2-item", "transactions have each changed something that another one had read", SERIAL)
def _is_write_skew(case: Case) -> bool:
    return set(case.kinds) == {"rw"}


@_defines(
    "read-only anomaly",
    "G2-item",
    "a transaction that only reads has seen one writer, but missed another that must come before it",
    SERIAL,
)
def _is_read_only_anomaly(case: Case) -> bool:
    if case.has_shape("rw", "rw", "wr"):
        reader, missed, seen = (each.earlier for each in case.cycle)
    elif case.has_shape("rw", "wr", "rw"):
        missed, seen, reader = (each.earlier for each in case.cycle)
    else:
        return False
    return not case.facts.effects[reader].writes and (seen, missed) not in case.facts.dependencies


# Against the order of time


@_defines("stale read", "", "a transaction has missed a write that had ended before it began", SESSION, STRICT)
def _is_stale_read(case: Case) -> bool:
    if not case.cycle:
        return patterns.stale_read(case.facts, case.shown, case.shown) is not None
    reader, writer = case.cycle[0].earlier, case.cycle[0].later
    has_ended = case.facts.ends[writer] < case.facts.transactions[reader].invoked
    return case.has_shape("rw", "time") or (case.kinds.count("rw") == 1 and has_ended)


@_defines(
    "causal reverse",
    "",
    "a transaction has seen the second of two writers but not the first, which had ended before the second began",
    SESSION,
    STRICT,
)
def _is_causal_reverse(case: Case) -> bool:
    return case.has_shape("rw", "time", "wr")


@_defines("reordering", "", "a transaction has taken effect before one that had ended before it began", SESSION, STRICT)
def _is_reordering(case: Case) -> bool:
    return "rw" not in case.kinds and len([kind for kind in case.kinds if kind in IN_TIME]) == 1


# Any other cycle


def _class_of(case: Case, level: Level) -> Anomaly:
    """Adya's class, with a sentence about the edges."""
    misses = case.kinds.count("rw")
    if not misses:
        code, who = "G1c" if "wr" in case.kinds else "G0", "no transaction has"
    elif case.has_rw_in_a_row:
        code, who = "G2-item", "two transactions in a row have each"
    elif level == SERIAL:  # its premises have the two rw edges in a row, or snapshot isolation would be broken
        code, who = "G2-item", "at least one transaction has"
    elif misses == 1:
        code, who = "G-single", "exactly one transaction has"
    else:
        code, who = "G-nonadjacent", "several transactions, but no two in a row, have"
    sentence = f"in this cycle, {who} missed a write of the next"
    kinds = {each.why for each in (*case.cycle, *case.evidence.premises)}
    if "real time" in kinds or "final" in kinds:
        return Anomaly(f"{code}-realtime", "", f"{sentence}, and the cycle needs real time")
    if "process" in kinds:
        return Anomaly(f"{code}-process", "", f"{sentence}, and the cycle needs a client's own order")
    return Anomaly(code, "", sentence)
