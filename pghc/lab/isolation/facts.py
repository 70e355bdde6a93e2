"""What holds in every order of a history: which transactions have committed, and which must precede which.

A list is treated as a key that holds its last value. An append then reads the value before its own.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from functools import cached_property

from pghc.lab.consistency.search import Edge, Effect, Pair
from pghc.lab.isolation.evidence import Dependency, Evidence, of_cycle, of_transactions
from pghc.lab.isolation.refusals import unwritten
from pghc.lab.isolation.transactions import Transaction, Values

#: Stands for the writer of the first values.
INITIAL = -1
#: About so many "rw" edges are kept for one value. Without the others, the search only has more to do.
MOST_MISSES = 2000

#: By key, each of its writers with the transactions that have certainly read that writer's value. A list has
#: no such readers, because its reads tell the order of its writers themselves.
Rivals = dict[Hashable, dict[int, list[int]]]


class Facts:
    """The facts of transactions that `refusals.checked` has returned. A transaction is known by its index.

    ``effects``: of each transaction that may have committed and can matter. ``sure``: the transactions that report a
    commit, or are the only writer of a value that a sure one has read. ``optional``: the others.
    ``flaw``: a read that no level allows, or None. ``ends``: when each has certainly committed, or infinity.
    ``finals``: the final reads that have committed.
    """

    def __init__(self, transactions: Sequence[Transaction], initial: Values) -> None:
        self.transactions = transactions
        self.lists = {step.key for each in transactions for step in each.steps if step.op == "append"}
        written = {step.key for each in transactions for step in each.steps if step.op == "write"}
        self.initial = {key: initial[key] for key in written if key in initial}
        self._changing = self.lists | written
        self.ends: list[float] = [_end_of(each) for each in transactions]
        self.writers: dict[Pair, list[int]] = defaultdict(list)
        self.appender: dict[Pair, int] = {}
        self._appends: dict[tuple[int, Hashable], list[Hashable]] = defaultdict(list)
        self._reads: dict[int, dict[Pair, None]] = {}  # in a fixed order, so that every run gives the same anomaly
        self.effects = {n: self._effect(n) for n, each in enumerate(transactions) if each.outcome != "failed"}
        #: Later, the ``effects`` also get the value before each append.
        self.told_reads = {n: list(reads) for n, reads in self._reads.items()}
        self.sure = {n for n in self.effects if transactions[n].outcome == "committed"}
        self.finals = [n for n in sorted(self.sure) if transactions[n].final]
        #: For an append that no read shows: the last value that is known to precede it.
        self.after: dict[int, list[Pair]] = defaultdict(list)
        self._longest: dict[Hashable, tuple[tuple[Hashable, ...], int]] = {}  # each list's longest read, and its reader
        self.flaw = self._follow_reads() or self._order_appends()
        self.optional = self._possibly_read()
        self.effects = {n: effect for n, effect in self.effects.items() if n in self.sure or n in self.optional}

    @property
    def are_complete(self) -> bool:
        """Whether an order of the ``effects`` proves a level. It does not if an optional one has read a list."""
        steps = (step for n in self.optional for step in self.transactions[n].steps)
        return not any(step.op == "read" and step.key in self.lists for step in steps)

    @property
    def orders_all_writes(self) -> bool:
        """Whether each key is read before it is written, and never gets a value twice. Then any search is short."""
        return not self.blind_rivals and not self.repeats_values

    @cached_property
    def repeats_values(self) -> bool:
        return any(self.times_written(pair) > 1 for pair in self.writers)

    def needs(self, n: int) -> list[Pair]:
        """The values that another transaction must have committed before this one."""
        pairs = (*self.effects[n].reads, *self.after.get(n, ()))
        return [(key, value) for key, value in pairs if self.initial.get(key) != value]

    def times_written(self, pair: Pair) -> int:
        """How often the key may have got this value, including at first."""
        writes = len(self.writers.get(pair, ()))
        return writes + 1 if self.initial.get(pair[0]) == pair[1] else writes

    def twice_read(self, n: int) -> list[Pair]:
        """Two different values that the transaction has found for one key, or none."""
        first: dict[Hashable, Pair] = {}
        for pair in self.told_reads[n]:
            if first.setdefault(pair[0], pair) != pair:
                return [first[pair[0]], pair]
        return []

    def read_in_order(self, first: int, second: int, key: Hashable) -> tuple[Hashable, Hashable] | None:
        """An append of each to the list, if its longest read has the first one, and the other later or not at all."""
        seen = self.longest_read(key)
        one, other = self._appends[first, key][0], self._appends[second, key][-1]
        return (one, other) if one in seen and other not in seen[: seen.index(one)] else None

    def has_read_append(self, reader: int, writer: int, key: Hashable) -> bool:
        """Whether a read of this list has an append of the writer, at whatever place."""
        appends = set(self._appends.get((writer, key), ()))
        return any(each == key and not appends.isdisjoint(values) for each, values in self.list_reads(reader))

    def longest_read(self, key: Hashable) -> tuple[Hashable, ...]:
        return self._longest[key][0] if key in self._longest else ()

    def replaced(self, n: int, key: Hashable) -> Pair | None:
        """The key with the value that the transaction has read before it wrote it. None unless there is exactly one."""
        return self._replaced.get((n, key))

    @cached_property
    def first_seen(self) -> dict[Pair, float]:
        """For a key's value, when the first transaction that has read it has committed."""
        found: dict[Pair, float] = {}
        for n in sorted(self.sure, key=self.ends.__getitem__, reverse=True):
            found |= dict.fromkeys(self.told_reads[n], self.ends[n])
        return found

    @cached_property
    def replacers(self) -> dict[Pair, list[tuple[int, Hashable]]]:
        """For a key's value, the transactions that have `replaced` it, each with its new value."""
        found = defaultdict(list)
        for (key, value), those in self.writers.items():
            for n in those:
                if old := self.replaced(n, key):
                    found[old].append((n, value))
        return found

    @cached_property
    def _replaced(self) -> dict[tuple[int, Hashable], Pair | None]:
        found: dict[tuple[int, Hashable], Pair | None] = {}
        for n, reads in self._reads.items():
            for pair in reads:
                found[n, pair[0]] = None if (n, pair[0]) in found else pair
        return found

    def sources(self, pair: Pair, reader: int) -> list[int]:
        """The transactions that may have written this value for the reader. Of more than two, some are left out."""
        first = [INITIAL] if self.initial.get(pair[0]) == pair[1] else []
        return first + [n for n in self.writers.get(pair, ())[:3] if n != reader]

    def only_writer(self, pair: Pair, reader: int) -> int | None:
        """The one transaction that can have written this value for the reader. None if it may have another source."""
        sources = self.sources(pair, reader)
        return sources[0] if len(sources) == 1 and sources != [INITIAL] else None

    def _effect(self, n: int) -> Effect:
        """The values that the transaction has found, and the last one that it has given each key."""
        reads = self._reads[n] = {}
        writes: dict[Hashable, Hashable] = {}
        for op, key, value in self.transactions[n].steps:
            if op != "read":
                writes[key] = value
                if op == "append":
                    self.appender[key, value] = n
                    self._appends[n, key].append(value)
            elif key in self.lists:
                assert isinstance(value, tuple)
                found = len(value) - len(self._appends.get((n, key), ()))
                reads[key, value[found - 1] if found else None] = None
            elif key in self._changing and key not in writes:
                reads[key, value] = None
        for pair in writes.items():
            self.writers[pair].append(n)
        return Effect(reads.keys(), writes)

    def _follow_reads(self) -> Evidence | None:
        """Find the longest read of each list, and the unanswered transactions that must have committed."""
        left = sorted(self.sure, reverse=True)
        while left:
            n = left.pop()
            needed = list(self._reads[n])
            for key, seen in self.list_reads(n):
                known, other = self._longest.get(key, ((), n))
                if known[: len(seen)] != seen[: len(known)]:
                    return of_transactions([other, n], key)
                if len(seen) > len(known):
                    self._longest[key] = seen, n
                for value in seen[len(known) :]:
                    owner = self.appender.get((key, value))
                    if owner is None:
                        return self._dirty_read(n, key, value)
                    if owner != n:
                        needed.append((key, self._appends[owner, key][-1]))
            for pair in needed:
                match self.sources(pair, n):
                    case []:
                        return self._dirty_read(n, *pair)
                    case [source] if source != INITIAL and source not in self.sure:
                        self.sure.add(source)
                        left.append(source)
        return None

    def list_reads(self, n: int) -> Iterator[tuple[Hashable, tuple[Hashable, ...]]]:
        """Each read of a list, without the reader's own appends, which others may still overtake."""
        own: Counter[Hashable] = Counter()
        for op, key, value in self.transactions[n].steps:
            if op == "append":
                own[key] += 1
            elif op == "read" and key in self.lists:
                assert isinstance(value, tuple)
                yield key, value[: len(value) - own[key]]

    def _dirty_read(self, reader: int, key: Hashable, value: Hashable) -> Evidence:
        """The evidence of a value that no other transaction has left behind."""
        steps = {("write", key, value), ("append", key, value)}
        writers = [n for n, each in enumerate(self.transactions) if not steps.isdisjoint(each.steps)]
        if not writers:
            raise unwritten(self.transactions[reader], key, value)
        writer = min(writers, key=lambda n: (n == reader, abs(n - reader)))
        return _seen_by(reader, writer, key)

    def _order_appends(self) -> Evidence | None:
        """Let each append read the value before it in the longest read of its list."""
        last: dict[Hashable, Hashable] = {}
        unseen = dict(self._appends)
        for key, (seen, reader) in self._longest.items():
            if len(set(seen)) < len(seen):
                return of_transactions([reader], key)
            place = 0
            while place < len(seen):
                n = self.appender[key, seen[place]]
                own = unseen.pop((n, key))
                found = seen[place : place + len(own)]
                if list(found) != own[: len(found)]:
                    return self._torn_appends(n, key)
                self._reads[n][key, last.get(key)] = None
                last[key] = own[-1]
                place += len(own)
        for n, key in unseen:
            self.after[n].append((key, last.get(key)))
        return None

    def _torn_appends(self, n: int, key: Hashable) -> Evidence:
        """The evidence that the longest read does not have all appends of the transaction in a row."""
        seen, reader = self._longest[key]
        owners = [self.appender[key, value] for value in seen]
        count = len(self._appends[n, key])
        if owners.count(n) < count:
            return _seen_by(reader, n, key)
        for other in owners[owners.index(n) :][:count]:
            if other != n and self.read_in_order(n, other, key) and self.read_in_order(other, n, key):
                return of_cycle([Dependency(n, other, "ww", key), Dependency(other, n, "ww", key)])
        return of_transactions([n, reader], key)

    def _possibly_read(self) -> set[int]:
        """The unanswered transactions that a sure one may depend on. The others may as well have failed."""
        found: set[int] = set()
        asked: set[Pair] = set()
        left = list(self.sure)
        while left:
            for pair in self._reads[left.pop()]:
                if pair not in asked:
                    asked.add(pair)
                    new = [n for n in self.writers.get(pair, ()) if n not in self.sure and n not in found]
                    found.update(new)
                    left += new
        return found

    @cached_property
    def dependencies(self) -> dict[Edge, Dependency]:
        """The edges that follow from values with one possible source. Of several, "ww" counts most, then "wr"."""
        found: dict[Edge, Dependency] = {}
        readers: dict[tuple[Hashable, int], list[int]] = defaultdict(list)  # by key and source
        successors: dict[tuple[Hashable, int], list[int]] = defaultdict(list)
        for n in sorted(self.sure):
            reads, writes = self.effects[n]
            told = set(self.told_reads[n])  # an append has missed nothing
            blind = dict(writes)
            for pair in dict.fromkeys([*reads, *self.after.get(n, ())]):
                sources = self.sources(pair, n)
                if len(sources) != 1:
                    continue
                key, source = pair[0], sources[0]
                if pair in told:
                    readers[key, source].append(n)
                if key in writes:
                    successors[key, source].append(n)
                    blind.pop(key, None)
                if source != INITIAL and (key in writes or (source, n) not in found):
                    found[source, n] = Dependency(source, n, "ww" if key in writes else "wr", key)
            for key in blind:
                successors[key, INITIAL].append(n)
        for (key, source), those in readers.items():
            for later in successors.get((key, source), ())[: max(4, MOST_MISSES // len(those))]:
                for n in those:
                    if n != later and (n, later) not in found:
                        found[n, later] = Dependency(n, later, "rw", key)
        return found

    @cached_property
    def blind_rivals(self) -> Rivals:
        """The writers of each key that some transaction has written without reading it."""
        keys = {key for n in self.sure for key in self.effects[n].writes if (n, key) not in self._replaced}
        return self._rivals(keys, sorted(self.sure))

    @cached_property
    def rivals_of_finals(self) -> Rivals:
        """The writers of each key that a final read tells, with only the final reads as their readers."""
        return self._rivals({key for n in self.finals for key, _ in self.told_reads[n]}, self.finals)

    def _rivals(self, keys: Collection[Hashable], readers: Iterable[int]) -> Rivals:
        found: Rivals = defaultdict(dict)
        for n in sorted(self.sure):
            for key in self.effects[n].writes:
                if key in keys:
                    found[key][n] = []
        for n in readers:
            for pair in self.told_reads[n]:
                if pair[0] in keys and pair[0] not in self.lists and (source := self.only_writer(pair, n)) is not None:
                    found[pair[0]][source].append(n)
        return {key: writers for key, writers in found.items() if len(writers) > 1}


def _end_of(transaction: Transaction) -> float:
    return math.inf if transaction.answered is None else transaction.answered


def _seen_by(reader: int, writer: int, key: Hashable) -> Evidence:
    """The evidence of a dirty read. A transaction may also have read its own later append."""
    if writer == reader:
        return of_transactions([reader], key)
    return Evidence((writer, reader), (key,), (Dependency(writer, reader, "wr", key),))
