"""Small seeded histories of transactions, and a judge of them that tries every order, straight from the definitions."""

from collections import defaultdict
from itertools import count

from pghc import Transaction

LEVELS = STRICT, SESSION, SERIAL, SNAPSHOT, COMMITTED = (
    "strictly serializable",
    "serializable in each client's order",
    "serializable",
    "snapshot isolation",
    "read committed",
)


def story(text):
    """Transactions such as "A r x 0, w x 1; B a log 1 !". They all overlap, unless "|" parts them in time.

    "r log 1 2" reads a list, and "-" is None. At the end, "!" means failed, "?" unknown, and "." a final read.
    """
    found = []
    for period, part in enumerate(text.split("|")):
        for each in map(str.strip, part.split(";")):
            outcome = {"!": "failed", "?": "unknown"}.get(each[-1], "committed")
            process, _, steps = each.rstrip("!?. ").partition(" ")
            answered = None if outcome == "unknown" else 10 * period + 5
            steps = [_step(*step.split()) for step in steps.split(",")]
            found.append(Transaction(process, steps, 10 * period, answered, outcome, final=each[-1] == "."))
    return found


def _step(op, key, *words):
    values = [None if word == "-" else int(word) for word in words]
    return {"r": "read", "w": "write", "a": "append"}[op], key, values if op == "r" and "log" in key else values[0]


def keeps(history, initial, level):
    """Whether some order of the committed transactions, and of any unknown ones, explains all reads."""

    def can_continue(left, order, states):
        if all(each.outcome == "unknown" for each in left):
            return True
        for place, each in enumerate(left):
            rest = left[:place] + left[place + 1 :]
            if any(_must_precede(other, each, level) for other in rest):
                continue
            results = (_run(each, visible, states[-1]) for visible in _views(each, order, states, level))
            state = next((result for result in results if result is not None), None)
            if state is not None and can_continue(rest, [*order, each], [*states, state]):
                return True
        return False

    return can_continue([each for each in history if each.outcome != "failed"], [], [dict(initial)])


def _must_precede(one, other, level):
    if one.outcome == "committed" and _is_final(other) and one.answered < other.invoked:
        return True
    if one.outcome != "committed" or level not in (STRICT, SESSION):
        return False
    is_earlier_of_process = one.process == other.process and one.invoked < other.invoked
    return is_earlier_of_process or (level == STRICT and one.answered < other.invoked)


def _is_final(transaction):
    return transaction.final and transaction.outcome == "committed"


def _views(transaction, order, states, level):
    """The choices of states that the transaction may read from."""
    if _is_final(transaction):
        return [states[-1:]]
    if level == COMMITTED:
        return [states]
    if level == SNAPSHOT:
        own = _changed(transaction)
        return [[state] for at, state in enumerate(states) if not any(own & _changed(each) for each in order[at:])]
    return [states[-1:]]


def _changed(transaction):
    return {key for op, key, _ in transaction.steps if op != "read"}


def _run(transaction, visible, latest):
    """The state after the transaction, or None if it cannot have read what it says."""
    own, appended = {}, {}
    for op, key, value in transaction.steps:
        if op == "write":
            own[key] = value
        elif op == "append":
            own[key] = (*(own.get(key) or latest.get(key) or ()), value)
            appended[key] = (*appended.get(key, ()), value)
        elif key in appended:
            if not any((*(state.get(key) or ()), *appended[key]) == value for state in visible):
                return None
        elif not any(
            state.get(key) == (None if value == () else value) for state in ([own] if key in own else visible)
        ):
            return None
    return latest | own


def any_history(chance):
    """The first values, and up to seven transactions with any anomaly, failures and timeouts."""
    initial, history = ({}, _from_any_versions(chance)) if chance.random() < 0.3 else _from_a_bad_server(chance)
    return dict.fromkeys("xyz") | initial, history


def _transaction(process, steps, invoked, answered, outcome):
    return Transaction(process, tuple(steps), invoked, None if outcome == "unknown" else answered, outcome)


def _from_any_versions(chance):
    """Each key has its own order of writers, and a read takes any version. This gives G0, G1c and long forks."""
    keys, op, new = "xyz"[: chance.choice([2, 2, 3])], chance.choice(["write", "append"]), count(1)
    repeats = op == "write" and chance.random() < 0.3
    writes = [
        {
            key: chance.randint(1, 2) if repeats else next(new)
            for key in chance.sample(keys, chance.choice([0, 0, 1, 1, 2]))
        }
        for _ in range(chance.randint(3, 6))
    ]
    writers = {key: [n for n, each in enumerate(writes) if key in each] for key in keys}
    for those in writers.values():
        chance.shuffle(those)
    found = []
    for n, own in enumerate(writes):
        steps = []
        for key in chance.sample(keys, chance.choice([0, 0, 1, 2]) if own else 2):
            end = writers[key].index(n) if key in own else chance.randint(0, len(writers[key]))
            seen = tuple(writes[writer][key] for writer in writers[key][:end])
            steps.append(("read", key, (seen if op == "append" else seen[-1]) if seen else None))
        steps += [(op, key, value) for key, value in own.items()]
        begin, outcome = chance.randint(0, 4), chance.choices(["committed", "unknown"], [5, 1])[0]
        found.append(_transaction(f"P{n}", steps, begin, begin + chance.randint(1, 6), outcome))
    return found


def _from_a_bad_server(chance):
    """Its snapshots lag, may change within a transaction, and may show what was never committed."""
    mode = chance.choice(["unique", "repeat", "list", "mixed", "read first", "compare-and-set"])
    keys = "x" if mode == "compare-and-set" else "xyz"[: chance.choice([1, 2, 2, 3])]
    lists = {key for key in keys if mode == "list" or (mode == "mixed" and chance.random() < 0.5)}
    initial = {key: 0 for key in keys if key not in lists and chance.random() < 0.6}
    noise, lag = chance.choice([0, 0, 0.05, 0.2]), chance.choice([0, 1, 3, 3])
    has_snapshots, loses_appends = chance.random() < 0.7, chance.random() < 0.15
    states, dirty, found, new, free = [initial], [], [], count(1), defaultdict(int)

    def some_state():
        return states[max(0, len(states) - 1 - chance.randint(0, lag))]

    for n in range(chance.randint(2, 7)):
        snapshot = some_state() if chance.random() < 0.85 else {key: some_state().get(key) for key in keys}
        own, steps = {}, []
        for _ in range(chance.randint(1, 2 if mode == "compare-and-set" else 4)):
            key, is_write = chance.choice(keys), chance.random() < 0.45
            snapshot = snapshot if has_snapshots else some_state()
            if not is_write or (mode == "read first" and key not in own):
                source = chance.choice(dirty + states) if chance.random() < noise else snapshot
                steps.append(("read", key, own.get(key, source.get(key))))
            if is_write and key in lists:
                before = own.get(key) or (snapshot if loses_appends else states[-1]).get(key) or ()
                own[key] = (*before, next(new))
                steps.append(("append", key, own[key][-1]))
            elif is_write:
                own[key] = next(new) if mode in ("unique", "read first") else chance.randint(0, 2)
                steps.append(("write", key, own[key]))
            dirty.append(states[-1] | own)
        outcome = chance.choices(["committed", "failed", "unknown"], [7, 1, 5 if mode == "compare-and-set" else 2])[0]
        if outcome == "committed" or (outcome == "unknown" and chance.random() < 0.6):
            states.append(states[-1] | own)
        process = chance.choice("ABCD")
        begin = max(free[process], 2 * n - chance.randint(0, 5))
        free[process] = max(begin + 1, 2 * n + chance.randint(0, 4))
        found.append(_transaction(process, steps, begin, free[process], outcome))
    if chance.random() < 0.15:  # this gives cycles against time
        a, b = chance.sample(range(len(found)), 2)
        found[a], found[b] = found[a]._replace(steps=found[b].steps), found[b]._replace(steps=found[a].steps)
    chance.shuffle(found)
    return initial, found
