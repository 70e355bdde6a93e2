"""Confirms the printed text of a verdict on transactions from their steps alone. It shares no code with the checker."""

import re
from itertools import combinations, pairwise, permutations
from typing import NamedTuple

from tests.helpers.transactions import COMMITTED, SERIAL, SESSION, SNAPSHOT, STRICT, keeps

FIRST = "the first value"
_CHANGE = r"(?:write (\w+) = (\w+)|append of (\w+) to (\w+))"


class Edge(NamedTuple):
    earlier: int
    later: int
    kind: str
    key: str | None = None


def _change(groups):
    """The key and the value of a match of `_CHANGE`."""
    key, value = groups[:2] if groups[0] else groups[:1:-1]
    return key, None if value == "None" else int(value)


class Referee:
    def __init__(self, verdict):
        self.history, self.initial = verdict.transactions, verdict.initial
        self.level, self.shown = verdict.why_no_more.promise, list(verdict.why_no_more.transactions)
        self.title, *self.lines = str(verdict.why_no_more).splitlines()
        self.lists = {key for each in self.history for op, key, _ in each.steps if op == "append"}
        self.possible = [n for n, each in enumerate(self.history) if each.outcome != "failed"]
        self.sure = {n for n in self.possible if self.history[n].outcome == "committed"}
        for _ in self.history:
            self.sure |= {m for n in self.sure for m in self._needed_by(n)}
        self.cycle = []

    def confirm(self):
        """Raises AssertionError unless each edge and the title are true. Returns the anomaly's name."""
        premises = []
        for place, line in enumerate(self.lines):
            if found := re.fullmatch(r" *T(\d+) must come before T(\d+), because (.*)", line):
                is_premise = any("With that" in each for each in self.lines[place:])
                edge = self._edge(int(found[1]), int(found[2]), found[3], premises)
                assert edge, line
                (premises if is_premise else self.cycle).append(edge)
        if len(self.cycle) > 1:
            assert all(a.later == b.earlier for a, b in pairwise(self.cycle * 2)), "the cycle is open"
            assert {each.earlier for each in self.cycle + premises} <= self.sure & set(self.shown)
            assert self._is_forbidden(self.cycle) or self.title.startswith("Lost update"), "the level allows the cycle"
        name, code = re.match(r"(?:([\w -]+?)(?: \((.+)\))?: )?", self.title).groups()
        if name and name.startswith("G"):
            assert self._has_class(name, self.cycle + premises), self.title
            return name
        name = (name or "nameless").lower()
        assert getattr(self, "is_" + re.sub(r"\W", "_", name))(), self.title
        assert not code or len(self.cycle) < 2 or name == "lost update" or self._has_class(code, []), self.title
        return name

    # The steps

    def changes(self, n, key):
        return [value for op, each, value in self.history[n].steps if op != "read" and each == key]

    def reads(self, n, key):
        """What the transaction has found, apart from its own changes."""
        found, own = [], 0
        for op, each, value in self.history[n].steps:
            if each == key and op != "read":
                own += 1
            elif each == key and key in self.lists:
                found.append(value[: len(value) - own])
            elif each == key and not own:
                found.append(value)
        return found

    def keys(self, n):
        return {key for _, key, _ in self.history[n].steps}

    def sources(self, key, value, reader):
        if key in self.lists:
            return [n for n in self.possible if value[-1] in self.changes(n, key)] if value else [FIRST]
        writers = [n for n in self.possible if n != reader and self.changes(n, key)[-1:] == [value]]
        return [FIRST, *writers] if self.initial.get(key) == value else writers

    def _needed_by(self, n):
        for key in self.keys(n):
            for read in self.reads(n, key):
                for value in [(each,) for each in read] if key in self.lists else [read]:
                    if len(sources := self.sources(key, value, n)) == 1 and sources != [FIRST]:
                        yield sources[0]

    def saw(self, reader, writer, key):
        if key in self.lists:
            return any(set(read) & set(self.changes(writer, key)) for read in self.reads(reader, key))
        return any(self.sources(key, value, reader) == [writer] for value in self.reads(reader, key))

    def saw_any(self, reader, writer):
        return any(self.saw(reader, writer, key) for key in self.keys(writer))

    def ended_before(self, one, other):
        end, begin = self.history[one].answered, self.history[other].invoked
        is_same_client = self.history[one].process == self.history[other].process
        return end is not None and (end < begin or (end == begin and is_same_client and one < other))

    def replaced(self, earlier, later, key):
        """Whether reads show, perhaps over several steps, that the second has changed the key after the first."""
        reached, writers = {earlier}, [n for n in self.sure if self.changes(n, key)]
        for _ in writers:
            reached |= {b for a in reached for b in writers if self.saw(b, a, key) or self._listed(a, b, key)}
        return later in reached

    def _listed(self, one, other, key):
        if key not in self.lists:
            return False
        pairs = [(a, b) for a in self.changes(one, key) for b in self.changes(other, key) if one != other]
        return any(self._read_in_order(key, *pair) for pair in pairs)

    def _read_in_order(self, key, one, other):
        reads = [read for n in self.sure for read in self.reads(n, key)]
        return any(one in read and other not in read[: read.index(one)] for read in reads)

    def missed(self, reader, writer, key):
        """Whether a read has certainly returned an older value than the writer's."""
        for value in self.reads(reader, key) if self.changes(writer, key) else ():
            if key in self.lists:
                if self.changes(writer, key)[-1] not in value:
                    return True
                continue
            match self.sources(key, value, reader):
                case [source] if source != writer and (source == FIRST or self.replaced(source, writer, key)):
                    return True
        return False

    def missed_in_time(self, reader, writer, key):
        """Whether all that the read may have returned was written before the writer began."""
        for value in self.reads(reader, key) if self.changes(writer, key) else ():
            if key in self.lists and set(value) & set(self.changes(writer, key)):
                continue
            sources = self.sources(key, value, reader)
            in_time = [n for n in sources if n == FIRST or self.history[n].invoked <= self._end(reader)]
            if in_time and all(n == FIRST or self.ended_before(n, writer) for n in in_time):
                return True
        return False

    def _end(self, n):
        return float("inf") if self.history[n].answered is None else self.history[n].answered

    # The edges

    def _edge(self, a, b, reason, premises):
        """The edge, if its reason is true."""
        is_lost_update = self.title.startswith("Lost update")
        if reason == f"T{a} ended before the final read T{b} began":
            return self.ended_before(a, b) and self.history[b].final and Edge(a, b, "final")
        if re.fullmatch(rf"T{a} ended before (T{b} began|the same client began T{b})", reason):
            is_one_client = self.history[a].process == self.history[b].process
            if "client" in reason or (self.level == SESSION and is_one_client):
                return self.ended_before(a, b) and is_one_client and Edge(a, b, "process")
            return self.ended_before(a, b) and (self.level == STRICT or is_lost_update) and Edge(a, b, "real time")
        if found := re.fullmatch(rf"both changed (\w+), so they cannot overlap, and T{a} comes first", reason):
            is_true = self.changes(a, found[1]) and self.changes(b, found[1]) and self._leads(a, b, premises, "any")
            return is_true and self.level != COMMITTED and Edge(a, b, "ww", found[1])
        if found := re.fullmatch(
            rf"both changed \w+, and T(\d+), which comes after T{a}, saw T{b}'s {_CHANGE}", reason
        ):
            witness, (key, value) = int(found[1]), _change(found.groups()[1:])
            has_seen = self._wrote(b, key, value) and self._saw_last(witness, b, key) and self.changes(a, key)
            return has_seen and self._leads(a, witness, premises) and Edge(a, b, "ww", key)
        if found := re.fullmatch(rf"T{a} saw T(\d+)'s {_CHANGE}, but not T{b}'s later {_CHANGE}", reason):
            source, (key, seen), missed = int(found[1]), _change(found.groups()[1:5]), _change(found.groups()[5:])
            has_seen = self._wrote(source, key, seen) and self._saw_last(a, source, key) and missed[0] == key
            has_seen = has_seen and not self.saw(a, b, key)
            return has_seen and self._wrote(b, *missed) and self._leads(source, b, premises) and Edge(a, b, "rw", key)
        if found := re.fullmatch(r"both changed (\w+), and (.*)", reason):
            cause = self._edge(a, b, found[2], premises)
            is_true = self.changes(a, found[1]) and self.changes(b, found[1]) and cause and cause.kind != "rw"
            return is_true and is_lost_update and Edge(a, b, "ww", found[1])
        return self._plain_edge(a, b, reason)

    def _plain_edge(self, a, b, reason):
        if found := re.fullmatch(rf"T{b} saw T{a}'s {_CHANGE}", reason):
            key, value = _change(found.groups())
            reads = self.reads(b, key)
            has_read = any(value in each for each in reads) if key in self.lists else value in reads
            is_only_writer = key in self.lists or self.sources(key, value, b) in ([a], [])
            return has_read and is_only_writer and value in self.changes(a, key) and Edge(a, b, "wr", key)
        if found := re.fullmatch(rf"(one read of )?T{a} did not see T{b}'s {_CHANGE}", reason):
            key, value = _change(found.groups()[1:])
            in_time = (self.level == STRICT or self.history[a].final) and self.missed_in_time(a, b, key)
            is_true = self._wrote(b, key, value) and (self.missed(a, b, key) or in_time)
            return is_true and (found[1] or not self.saw(a, b, key)) and Edge(a, b, "rw", key)
        if found := re.fullmatch(rf"a read has T{a}'s {_CHANGE}( before|, but not) T{b}'s {_CHANGE}", reason):
            (key, one), (_, other) = _change(found.groups()[:4]), _change(found.groups()[5:])
            reads = [read for n in self.sure for read in self.reads(n, key) if one in read]
            if found[5] == " before":
                is_read = any(other in read[read.index(one) :] for read in reads)
            else:
                is_read = any(other not in read for read in reads)
            return is_read and one in self.changes(a, key) and other in self.changes(b, key) and Edge(a, b, "ww", key)
        if found := re.fullmatch(rf"T{b} changed \w+ after T{a}'s {_CHANGE}", reason):
            key, value = _change(found.groups())
            is_shown = key not in self.lists or self.saw(b, a, key) or self._is_read(b, key) or self.reads(b, key)
            return self._wrote(a, key, value) and self.replaced(a, b, key) and is_shown and Edge(a, b, "ww", key)
        return None

    def _is_read(self, writer, key):
        return any(self.saw(n, writer, key) for n in self.sure)

    def _wrote(self, n, key, value):
        return self.changes(n, key)[-1:] == [value]

    def _saw_last(self, reader, writer, key):
        """Whether the read shows the state at the reader's place in the order, with this writer's value as the last."""
        is_current = self.level != COMMITTED or self.history[reader].final
        return is_current and any(self.sources(key, value, reader) == [writer] for value in self.reads(reader, key))

    def _leads(self, a, b, premises, ends="committed"):
        """Whether the premises put a before b. With snapshots, an rw edge leads only from a snapshot to a commit."""
        has_snapshots = self.level == SNAPSHOT
        reached = {(a, has_snapshots and ends == "committed")}  # a transaction, and whether only its commit is reached
        for _ in premises:
            for each in premises:
                if (each.earlier, False) in reached or ((each.earlier, True) in reached and each.kind != "rw"):
                    reached.add((each.later, has_snapshots and each.kind == "rw"))
        return (b, False) in reached or (ends == "any" and (b, True) in reached)

    def _is_forbidden(self, cycle):
        if self.level == COMMITTED:
            return all(self.history[each.earlier].final for each in cycle if each.kind == "rw")
        return self.level != SNAPSHOT or ("rw", "rw") not in pairwise(self.kinds * 2)

    @property
    def kinds(self):
        return [each.kind for each in self.cycle]

    def _has_class(self, name, edges):
        code = name.removesuffix("-realtime").removesuffix("-process")
        kinds, misses = {each.kind for each in edges}, self.kinds.count("rw")
        suffix = "-realtime" if kinds & {"real time", "final"} else "-process" if "process" in kinds else ""
        in_a_row = ("rw", "rw") in pairwise(self.kinds * 2)
        fits = {
            "G0": not misses and "wr" not in self.kinds,
            "G1c": not misses,
            "G-single": misses == 1 and self.level != SERIAL,
            "G-nonadjacent": misses > 1 and not in_a_row and self.level != SERIAL,
            "G2-item": in_a_row or (misses and "in a row" not in self.title),
        }
        return len(self.cycle) > 1 and fits[code] and name == code + suffix

    # The sentences

    @property
    def members(self):
        return [each.earlier for each in self.cycle]

    def lacks(self, reader, writer):
        return any(each[:3] == (reader, writer, "rw") for each in self.cycle)

    def has_seen(self, reader, writer):
        return self.saw_any(reader, writer) and any(each[:2] == (writer, reader) for each in self.cycle)

    def is_aborted_read(self):
        [edge] = self.cycle
        return self.history[edge.earlier].outcome == "failed"

    def is_intermediate_read(self):
        [(writer, reader, _, key)] = self.cycle
        *early, last = self.changes(writer, key)
        reads = [each if key in self.lists else (each,) for each in self.reads(reader, key)]
        if key in self.lists:
            return writer in self.possible and any(
                set() < set(each) & {*early, last} < {*early, last} for each in reads
            )
        return writer in self.possible and any(value in early and value != last for [value] in reads)

    def _lists_read(self):
        return [(key, read) for n in self.shown for key in self.lists for read in self.reads(n, key)]

    def is_duplicate_append(self):
        return any(read.count(value) > 1 for _, read in self._lists_read() for value in read)

    def is_diverging_list(self):
        pairs = [(one, other) for (a, one), (b, other) in combinations(self._lists_read(), 2) if a == b]
        return any(x != y for one, other in pairs for x, y in zip(one, other, strict=False))

    def is_divergence(self):
        finals = [n for n in self.shown if self.history[n].final]
        return any(self.reads(a, key) != self.reads(b, key) for a, b in combinations(finals, 2) for key in self.keys(a))

    def is_dirty_write(self):
        return set(self.kinds) == {"ww"}

    def is_circular_information_flow(self):
        return len(self.cycle) > 1 and set(self.kinds) <= {"wr", "ww"}

    def is_non_repeatable_read(self):
        return any(len(set(self.reads(n, key))) > 1 for n in self.shown for key in self.keys(n))

    def is_lost_update(self):
        if self.cycle:
            one, other = sorted(self.cycle, key=lambda each: each.kind)
            is_one_key = one.key == other.key and all(self.changes(n, one.key) for n in self.members)
            is_ordered = other.kind == "ww" or not self._shows_order(*self.members, one.key)
            return is_one_key and one.kind == "rw" and other.kind in ("rw", "ww") and is_ordered
        for key in self.keys(self.shown[0]):
            for value in self.reads(self.shown[0], key):
                have_replaced = all(value in self.reads(n, key) and self.changes(n, key) for n in self.shown)
                if have_replaced and len(self.shown) > len(self.sources(key, value, None)):
                    return True
        return False

    def _shows_order(self, one, other, key):
        for a, b in ((one, other), (other, one)):
            finals = [n for n in self.sure if self.history[n].final and self.ended_before(a, n)]
            if self._listed(a, b, key) or self._end(a) < self.history[b].invoked:
                return True
            if key not in self.lists and any(self.saw(n, b, key) for n in finals):
                return True
        return False

    def is_lost_write(self):
        for writer, final in permutations(self.shown, 2):
            if self.history[final].final and self.ended_before(writer, final):
                changed = [key for key in self.keys(writer) if self.changes(writer, key)]
                if self.lacks(final, writer) or any(not self.saw(final, writer, key) for key in changed):
                    return True
        return False

    def is_read_skew(self):
        return len(self.cycle) == 2 and any(
            self.lacks(a, b) and self.has_seen(a, b) for a, b in permutations(self.members)
        )

    def is_long_fork(self):
        return len(self.cycle) == 4 and any(
            self.has_seen(r, v) and self.lacks(r, w) and self.has_seen(s, w) and self.lacks(s, v)
            for r, s, v, w in permutations(self.members)
        )

    def is_write_skew(self):
        is_circle = all(self.reads(a, key) and self.changes(b, key) for a, b, _, key in self.cycle)
        return set(self.kinds) == {"rw"} and is_circle

    def is_read_only_anomaly(self):
        return len(self.cycle) == 3 and any(
            not any(self.changes(reader, key) for key in self.keys(reader))
            and self.has_seen(reader, seen)
            and self.lacks(reader, missed)
            and self.lacks(missed, seen)
            for reader, seen, missed in permutations(self.members)
        )

    def is_stale_read(self):
        return any(
            self.ended_before(writer, reader)
            and (
                self.lacks(reader, writer) or any(self.missed_in_time(reader, writer, key) for key in self.keys(reader))
            )
            for reader, writer in permutations(self.shown, 2)
        )

    def is_causal_reverse(self):
        return len(self.cycle) == 3 and any(
            self.has_seen(reader, second)
            and self.lacks(reader, first)
            and self.ended_before(first, second)
            and not self._end(first) < self.history[reader].invoked
            for reader, first, second in permutations(self.members)
        )

    def is_reordering(self):
        in_time = [each for each in self.cycle if each.key is None]
        return len(in_time) == 1 and "rw" not in self.kinds

    def is_nameless(self):
        """No order explains the shown transactions, whichever writes of the others have happened."""
        excerpt = []
        for n, each in enumerate(self.history):
            writes = tuple(step for step in each.steps if step[0] != "read")
            if n in self.shown:
                excerpt.append(each._replace(outcome="committed", answered=self._end(n)) if n in self.sure else each)
            elif n in self.possible and writes:
                excerpt.append(each._replace(steps=writes, answered=None, outcome="unknown"))
        return len(self.cycle) < 2 and (len(excerpt) > 9 or not keeps(excerpt, self.initial, self.level))
