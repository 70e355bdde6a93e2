"""Judges final reads, which can prove that writes are lost and not merely late, or that copies have diverged."""

import math
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import NamedTuple

from pghc.errors import BadInput
from pghc.lab.consistency.final_reads import MOST_EXAMPLES, Loss
from pghc.lab.consistency.search import Pair
from pghc.lab.isolation.evidence import Dependency, Evidence, of_transactions
from pghc.lab.isolation.facts import Facts
from pghc.lab.isolation.transactions import Step, Transaction, shown, shown_key

#: The number of a transaction, and one of its steps.
Write = tuple[int, Step]
#: By key.
Writes = Mapping[Hashable, list[Write]]


class Losses(NamedTuple):
    """The ``loss``, or None without a final read. ``evidence``: the first of the ``losers``, and the final read."""

    loss: Loss | None
    losers: frozenset[int]
    evidence: Evidence | None


def differ_for_good(facts: Facts, finals: Sequence[int]) -> Evidence | None:
    """Two of these final reads with different values of a key, although no change of it was left for the later one."""
    if len(finals) < 2:
        return None
    last_change: dict[Hashable, float] = {}  # when it was acknowledged, or else when it began
    last_end = max(facts.ends[n] for n in finals)
    for n, transaction in enumerate(facts.transactions):
        if transaction.invoked > last_end:
            break
        for op, key, _ in transaction.steps:
            if op != "read" and transaction.outcome != "failed":
                time = transaction.invoked if transaction.answered is None else facts.ends[n]
                last_change[key] = max(time, last_change.get(key, time))
    first: dict[Hashable, tuple[int, Hashable]] = {}
    for n in finals:
        for _, key, value in facts.transactions[n].steps:
            if last_change.get(key, math.inf) < facts.transactions[n].invoked:
                other, others_value = first.setdefault(key, (n, value))
                if other != n and others_value != value:
                    one, two = facts.only_writer((key, others_value), other), facts.only_writer((key, value), n)
                    return of_transactions([each for each in (one, other, two, n) if each is not None], key)
    return None


def missed_by_finals(facts: Facts, evidence: Evidence | None) -> list[Dependency]:
    """Its rw edges from a final read to an acknowledged write before it, unless they hold only if some level does."""
    if evidence is None or any(each.why == "rw" or each.given for each in evidence.premises):
        return []
    misses = (each for each in evidence.dependencies if each.why == "rw" and each.earlier in facts.finals)
    return [each for each in misses if facts.ends[each.later] < facts.transactions[each.earlier].invoked]


def lost_writes(facts: Facts, proven: Iterable[Dependency]) -> Losses:
    """What the final read that lacks most has lost. ``proven``: edges of `missed_by_finals`.

    Raises `BadInput` if a final read leaves out a key, because a lost row is easily not told.
    """
    transactions = facts.transactions
    if not facts.finals:
        return Losses(None, frozenset(), None)
    writes: dict[Hashable, list[Write]] = defaultdict(list)
    for n, each in enumerate(transactions):
        if each.outcome != "committed":
            continue
        appends = [step for step in each.steps if step.op == "append"]
        last_writes = {step.key: step for step in each.steps if step.op == "write"}
        for step in [*appends, *last_writes.values()]:
            writes[step.key].append((n, step))
    earlier = {n: _before(facts, transactions[n], writes) for n in facts.finals}
    missing = {n: _missing(facts, transactions[n], earlier[n]) for n in facts.finals}
    for missed in proven:
        if not missing[missed.earlier]:
            missing[missed.earlier] = [write for write in writes[missed.key] if write[0] == missed.later]
    counts = {n: sum(map(len, those.values())) for n, those in earlier.items()}
    worst = max(facts.finals, key=lambda n: (len(missing[n]), counts[n]))
    lost = sorted(missing[worst], key=lambda write: write[0])
    examples = [_in_words(step) for _, step in lost[:MOST_EXAMPLES]]
    is_exact = facts.lists.issuperset(earlier[worst])
    loss = Loss(len(lost), counts[worst], is_exact, transactions[worst].process, examples)
    evidence = of_transactions([lost[0][0], worst], lost[0][1].key) if lost else None
    return Losses(loss, frozenset(n for n, _ in lost), evidence)


def _before(facts: Facts, final: Transaction, writes: Writes) -> Writes:
    """The writes that were acknowledged before the final read began."""
    earlier = {key: [write for write in those if facts.ends[write[0]] < final.invoked] for key, those in writes.items()}
    return {key: those for key, those in earlier.items() if those}


def _missing(facts: Facts, final: Transaction, writes: Writes) -> list[Write]:
    values = {step.key: step.value for step in final.steps}
    missing = []
    for key, those in writes.items():
        if key not in values:
            what = f"the final read of {final.process} does not tell {shown_key(key)}, which was changed"
            raise BadInput(what, "Tell each key, also one whose row is missing: `t.read(key, None)`.")
        is_list = key in facts.lists
        missing += _not_in_list(values[key], those) if is_list else _not_built_on(facts, (key, values[key]), those)
    return missing


def _not_in_list(seen: Hashable, appends: Sequence[Write]) -> list[Write]:
    assert isinstance(seen, tuple)
    values = set(seen)
    return [(n, step) for n, step in appends if step.value not in values]


def _not_built_on(facts: Facts, final: Pair, writes: Sequence[Write]) -> list[Write]:
    """The writes that are newer than the root of the final value, but did not lead to it.

    Go back from the final value, as long as each write of a value has read the same one before. The value at which
    this ends is the root. Of several writes of one value on the way, only one counts, and the last is taken for it.
    """
    key, value = final
    on_the_way = set()
    while value not in on_the_way:
        writers = facts.writers.get((key, value), [])
        before = {facts.replaced(n, key) for n in writers}
        if len(before) != 1 or facts.initial.get(key) == value or None in before:
            break
        on_the_way.add(value)
        [(_, value)] = filter(None, before)
    else:
        return []  # these values only explain each other
    sources = facts.sources((key, value), reader=len(facts.transactions))
    if not sources:
        return []  # a dirty read shows nothing about committed values
    root_ended = max((facts.ends[n] for n in facts.writers.get((key, value), ())), default=-math.inf)
    heirs = _heirs(facts, (key, value)) if len(sources) == 1 else set()
    writer = facts.only_writer((key, value), reader=len(facts.transactions))
    if writer is not None:  # it may have got no answer, but a reader of its value has
        seen = max(facts.first_seen.get((key, value), math.inf), facts.transactions[writer].invoked)
        root_ended = min(root_ended, seen)
    newer = [(n, step) for n, step in writes if n in heirs or facts.transactions[n].invoked > root_ended]
    surviving = {step.value: n for n, step in newer if step.value in on_the_way}
    return [(n, step) for n, step in newer if surviving.get(step.value) != n]


def _heirs(facts: Facts, root: Pair) -> set[int]:
    """The transactions that have replaced the root, or a value that only such transactions have written."""
    key = root[0]
    found: set[int] = set()
    left = [root]
    times: Counter[Pair] = Counter()
    while left:
        for n, value in facts.replacers.get(left.pop(), ()):
            if n not in found:
                found.add(n)
                times[key, value] += 1
                if times[key, value] == len(facts.writers[key, value]) and facts.initial.get(key) != value:
                    left.append((key, value))
    return found


def _in_words(write: Step) -> str:
    key, value = shown_key(write.key), shown(write.value)
    return f"{value} in {key}" if write.op == "append" else f"{key} = {value}"
