"""The checks of lesson 19: certification by write sets, and by read sets.

Three regions get the same log, each with a memory of its own. The check knows which entries must commit and which must
abort. If a wrong commit gives an anomaly, the lab's checker names and draws it.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from random import Random
from typing import Any, NamedTuple

from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Wrong, checker
from pghc.course.checking.inputs import smallest_first
from pghc.lab.isolation.levels import SERIAL, SNAPSHOT, Level
from pghc.lab.isolation.transactions import Step, Transaction
from pghc.lab.kept import decide

Certify = Callable[[dict[str, Any], int, dict[Any, Any]], object]

REGIONS = ("us-east", "eu-west", "ap-south")
#: Some begin others, or differ only in their case.
KEYS = ("standing", "seated", "seat 1", "seat 10", "Seat 1", "position")
MOST_SHOWN = 8


class Entry(NamedTuple):
    """A transaction in the log. It has read the state after the position ``snapshot``."""

    snapshot: int
    reads: tuple[str, ...]
    writes: tuple[str, ...]

    def __str__(self) -> str:
        return f"snapshot {self.snapshot}, reads {list(self.reads)}, writes {list(self.writes)}"


class Rule(NamedTuple):
    """The keys whose change since its snapshot means that an entry must abort, and those for which it may."""

    level: Level
    must_abort: Callable[[Entry], tuple[str, ...]]
    may_abort: Callable[[Entry], tuple[str, ...]]


BY_WRITES = Rule(SNAPSHOT, lambda entry: entry.writes, lambda entry: entry.writes)
BY_READS = Rule(SERIAL, lambda entry: entry.reads if entry.writes else (), lambda entry: entry.reads + entry.writes)

_BOTH = KEYS[:2]
_STANDING, _SEATED = Entry(0, _BOTH, ("standing",)), Entry(0, _BOTH, ("seated",))
FIRST_LOGS = ([_STANDING], [_STANDING, _STANDING], [_STANDING, _SEATED], [_STANDING, _STANDING._replace(snapshot=1)])


@checker
def write_set_certification(certify: Certify) -> str:
    """Check that ``certify`` aborts exactly the entries that write a key which has changed since their snapshot."""
    count = _check(certify, BY_WRITES)
    return f"In {count:,} logs, all regions decided alike, and of two writers of a key only the first committed."


@checker
def read_set_certification(certify: Certify) -> str:
    """Check that the entries which ``certify`` commits are serializable, and that it aborts none without a conflict."""
    count = _check(certify, BY_READS)
    return f"In {count:,} logs, all regions decided alike, and the commits were serializable."


def _check(certify: Certify, rule: Rule) -> int:
    logs = list(map(partial(_play, certify, rule), _logs()))
    return len(logs)


def _logs() -> Iterator[Sequence[Entry]]:
    for log in FIRST_LOGS:
        new_case()
        yield log
    yield from smallest_first(_some_log, range(2, 7), 60)
    yield from smallest_first(_some_log, (30, 300), 3)
    new_case()
    others = [Entry(before, KEYS[2:3], KEYS[2:3]) for before in range(1, 1500)]
    yield [_STANDING, *others, _STANDING]  # a transaction may take very long


def _some_log(chance: Random, length: int) -> list[Entry]:
    """Most snapshots are recent. An entry may write keys that it has not read, and may read or write nothing."""
    keys = KEYS[: chance.randint(2, len(KEYS))]

    def some_keys() -> tuple[str, ...]:
        return tuple(chance.sample(keys, min(chance.choice([0, 1, 1, 1, 2, 2, 3]), len(keys))))

    lags = (chance.choice([0, 1, 1, 2, 3, length // 2, length]) for _ in range(length))
    return [Entry(max(before - lag, 0), some_keys(), some_keys()) for before, lag in enumerate(lags)]


def _play(certify: Certify, rule: Rule, log: Sequence[Entry]) -> None:
    """Deliver the log, entry by entry, to all regions. Raises `Wrong`."""
    memories: dict[str, dict[Any, Any]] = {region: {} for region in REGIONS}
    changed: dict[str, int] = {}
    decisions: list[bool] = []
    for position, entry in enumerate(log, 1):
        conflicts = {key: changed[key] for key in rule.may_abort(entry) if changed.get(key, 0) > entry.snapshot}
        answers = {region: certify(_as_given(entry, position), position, memories[region]) for region in REGIONS}
        commits = answers[REGIONS[0]]
        wrong = partial(_wrong, log[:position], decisions)
        if not isinstance(commits, bool):
            raise wrong(f"For entry {position}, your function returns {commits!r:.100} instead of True or False.")
        if any(answer is not commits for answer in answers.values()):
            raise wrong(f"The regions get the same log, but decide differently on entry {position}: {answers}.")
        decisions.append(commits)
        if not commits and not conflicts:
            which = "writes" if rule is BY_WRITES else "reads or writes"
            since = f"no committed entry after its snapshot has changed a key that it {which}"
            raise wrong(f"You abort entry {position}, although {since}.")
        if commits and (key := next(filter(conflicts.__contains__, rule.must_abort(entry)), None)):
            what = (
                f"You commit entry {position}, although entry {conflicts[key]} has changed {key!r} after its snapshot."
            )
            raise _with_anomaly(wrong(what), rule.level, log[:position], decisions)
        if commits:
            changed |= dict.fromkeys(entry.writes, position)


def _as_given(entry: Entry, position: int) -> dict[str, Any]:
    """A new copy in the lesson's form. The values repeat, because they do not matter."""
    writes = dict.fromkeys(entry.writes, position % 2)
    return {"id": f"id-{position}", "snapshot": entry.snapshot, "reads": list(entry.reads), "writes": writes}


def _wrong(log: Sequence[Entry], decisions: Sequence[bool], what: str) -> Wrong:
    outcomes = [*(" → commit" if commits else " → abort" for commits in decisions), ""]
    lines = [f"  {position}: {entry}{outcomes[position - 1]}" for position, entry in enumerate(log, 1)]
    return Wrong(
        "\n".join([what, "The log:" if len(lines) <= MOST_SHOWN else "The end of the log:", *lines[-MOST_SHOWN:]])
    )


def _with_anomaly(wrong: Wrong, level: Level, log: Sequence[Entry], decisions: Sequence[bool]) -> Wrong:
    """Add the checker's verdict, if the history breaks the level. Each write's value is its position."""
    states = [dict.fromkeys(KEYS, 0)]
    history = []
    for position, (entry, commits) in enumerate(zip(log, decisions, strict=True), 1):
        steps = [Step("read", key, states[entry.snapshot][key]) for key in entry.reads]
        steps += [Step("write", key, position) for key in entry.writes]
        outcome: Any = "committed" if commits else "failed"
        history.append(Transaction(f"entry {position}", tuple(steps), entry.snapshot, position, outcome))
        states.append(states[-1] | dict.fromkeys(entry.writes if commits else (), position))
    verdict = decide(history, "transactions", initial=states[0])
    if verdict.levels[level] is not False:
        return wrong
    return Wrong(f"{wrong}\n{verdict.summary}.", verdict.plot())
