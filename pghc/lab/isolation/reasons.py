"""Says in words why one transaction must come before another."""

from collections.abc import Hashable

from pghc.lab.isolation.evidence import Dependency, Evidence
from pghc.lab.isolation.facts import Facts
from pghc.lab.isolation.transactions import Step, shown_key


def reasons_of(facts: Facts, evidence: Evidence) -> dict[Dependency, str]:
    """The reason of each premise and of each dependency."""
    reasons = {}
    for each in (*evidence.premises, *evidence.dependencies):
        is_direct = each.given == (each.earlier, each.later) and not evidence.premises
        reasons[each] = _direct_order(facts, each) if is_direct else _reason(facts, each)
    return reasons


def _direct_order(facts: Facts, writes: Dependency) -> str:
    """The two writers of a lost update have an order because of another key, or else because of their times."""
    cause = facts.dependencies.get((writes.earlier, writes.later))
    if cause is None or cause.why == "rw" or cause.key == writes.key:
        cause = Dependency(writes.earlier, writes.later, "real time")
    return f"both changed {shown_key(writes.key)}, and {_reason(facts, cause)}"


def _reason(facts: Facts, dependency: Dependency) -> str:
    earlier, later, why, key, given = dependency
    match why:
        case "process":
            return f"T{earlier} ended before the same client began T{later}"
        case "real time":
            return f"T{earlier} ended before T{later} began"
        case "final":
            return f"T{earlier} ended before the final read T{later} began"
        case "wr":
            return f"T{later} saw T{earlier}'s {_seen(facts, earlier, later, key).as_noun}"
        case "rw" if given:
            seen, missed = _write(facts, given[0], key), _changes(facts, later, key)[-1].as_noun
            return f"T{earlier} saw {seen}, but not T{later}'s later {missed}"
        case "rw":
            is_twice = any(pair[0] == key for pair in facts.twice_read(earlier))
            return f"{'one read of ' if is_twice else ''}T{earlier} did not see {_write(facts, later, key)}"
        case "ww":
            return _order_of_writes(facts, dependency)


def _order_of_writes(facts: Facts, dependency: Dependency) -> str:
    earlier, later, _, key, given = dependency
    name = shown_key(key)
    if given == (earlier, later):
        return f"both changed {name}, so they cannot overlap, and T{earlier} comes first"
    if given:
        return f"both changed {name}, and T{given[1]}, which comes after T{earlier}, saw {_write(facts, later, key)}"
    if key in facts.lists and (values := facts.read_in_order(earlier, later, key)):
        one, other = (Step("append", key, value).as_noun for value in values)
        link = " before" if values[1] in facts.longest_read(key) else ", but not"
        return f"a read has T{earlier}'s {one}{link} T{later}'s {other}"
    return f"T{later} changed {name} after {_write(facts, earlier, key)}"


def _write(facts: Facts, n: int, key: Hashable) -> str:
    return f"T{n}'s {_changes(facts, n, key)[-1].as_noun}"


def _changes(facts: Facts, n: int, key: Hashable) -> list[Step]:
    return [step for step in facts.transactions[n].steps if step.op != "read" and step.key == key]


def _seen(facts: Facts, writer: int, reader: int, key: Hashable) -> Step:
    """The writer's change that the reader has seen. In a dirty read, it is one that no commit has left behind."""
    values: set[Hashable] = set()
    for op, read_key, value in facts.transactions[reader].steps:
        if op == "write" and read_key == key:
            break  # from here on, it reads its own value
        if op == "read" and read_key == key:
            values.update(value if key in facts.lists and isinstance(value, tuple) else [value])
    seen = [step for step in _changes(facts, writer, key) if step.value in values]
    return next((step for step in seen if not facts.sources((key, step.value), reader)), seen[-1])
