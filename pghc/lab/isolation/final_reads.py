"""Counts the committed writes that a final read lacks. Those are lost, and not merely late."""

import math
from collections import Counter, defaultdict
from collections.abc import Hashable, Mapping, Sequence

from pghc.errors import BadInput
from pghc.lab.consistency.final_reads import MOST_EXAMPLES, Loss
from pghc.lab.consistency.search import Pair
from pghc.lab.isolation.facts import Facts
from pghc.lab.isolation.transactions import Step, Transaction, shown, shown_key

#: The number of a transaction, and one of its steps.
Write = tuple[int, Step]
#: By key.
Writes = Mapping[Hashable, list[Write]]


def lost_writes(facts: Facts) -> tuple[Loss | None, frozenset[int]]:
    """The loss, or None without a final read, and the transactions that have lost a write.

    Raises `BadInput` if a final read leaves out a key, because a lost row is easily not told.
    """
    transactions = facts.transactions
    committed = [n for n, each in enumerate(transactions) if each.outcome == "committed"]
    finals = [transactions[n] for n in committed if transactions[n].final]
    if not finals:
        return None, frozenset()
    writes: dict[Hashable, list[Write]] = defaultdict(list)
    for n in committed:
        appends = [step for step in transactions[n].steps if step.op == "append"]
        last_writes = {step.key: step for step in transactions[n].steps if step.op == "write"}
        for step in [*appends, *last_writes.values()]:
            writes[step.key].append((n, step))
    earlier = [_before(facts, final, writes) for final in finals]
    missing = [_missing(facts, final, those) for final, those in zip(finals, earlier, strict=True)]
    counts = [sum(map(len, those.values())) for those in earlier]
    worst = max(range(len(finals)), key=lambda place: (len(missing[place]), counts[place]))
    lost = sorted(missing[worst], key=lambda write: write[0])
    examples = [_in_words(step) for _, step in lost[:MOST_EXAMPLES]]
    is_exact = facts.lists.issuperset(earlier[worst])
    differ = len({frozenset(final.steps) for final in finals}) > 1
    loss = Loss(len(lost), counts[worst], is_exact, finals[worst].process, examples, differ)
    return loss, frozenset(n for n, _ in lost)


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
