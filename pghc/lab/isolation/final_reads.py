"""Counts the committed writes that a final read lacks. Those are lost, and not merely late."""

import math
from collections import defaultdict
from collections.abc import Hashable, Sequence

from pghc.errors import BadInput
from pghc.lab.consistency.final_reads import MOST_EXAMPLES, Loss
from pghc.lab.consistency.search import Pair
from pghc.lab.isolation.facts import Facts
from pghc.lab.isolation.transactions import Step, shown, shown_key

#: The number of a transaction, and one of its steps.
Write = tuple[int, Step]


def lost_writes(facts: Facts) -> tuple[Loss | None, frozenset[int]]:
    """The loss, or None without a final read, and the transactions that have lost a write.

    Raises `BadInput` if the final reads leave out a key, because a lost row is easily not told.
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
    told = {step.key for final in finals for step in final.steps}
    for key, [(n, _), *_] in writes.items():
        if key not in told and facts.ends[n] < finals[-1].invoked:
            what = f"no final read tells {shown_key(key)}, which {transactions[n].process} has changed"
            raise BadInput(what, "Tell each key, also one whose row is missing: `t.read(key, None)`.")
    acknowledged: set[Write] = set()
    lost: set[Write] = set()
    readers: dict[str, None] = {}
    for final in finals:
        for _, key, value in final.steps:
            earlier = [(n, step) for n, step in writes.get(key, ()) if facts.ends[n] < final.invoked]
            acknowledged.update(earlier)
            missing = (
                _not_in_list(value, earlier) if key in facts.lists else _not_built_on(facts, (key, value), earlier)
            )
            if missing:
                lost.update(missing)
                readers[final.process] = None
    examples = [
        _in_words(step) for _, step in sorted(lost, key=lambda write: (write[0], str(write[1])))[:MOST_EXAMPLES]
    ]
    is_exact = all(step.op == "append" for _, step in acknowledged)
    return Loss(len(lost), len(acknowledged), is_exact, list(readers), examples), frozenset(n for n, _ in lost)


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
    root_ended = max((facts.ends[n] for n in facts.writers.get((key, value), ())), default=-math.inf)
    newer = [(n, step) for n, step in writes if facts.transactions[n].invoked > root_ended]
    surviving = {step.value: n for n, step in newer if step.value in on_the_way}
    return [(n, step) for n, step in newer if surviving.get(step.value) != n]


def _in_words(write: Step) -> str:
    key, value = shown_key(write.key), shown(write.value)
    return f"{value} in {key}" if write.op == "append" else f"{key} = {value}"
