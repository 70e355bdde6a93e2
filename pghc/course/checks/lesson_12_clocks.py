"""The checks of lesson 12: vector clocks, and the SQL condition that holds back a write until its causes arrive."""

import json
from collections.abc import Callable, Iterator, Mapping
from itertools import permutations, product
from random import Random
from typing import NamedTuple

import psycopg
from psycopg.types.json import Jsonb

from pghc.app.histories.vector_clocks import join, precedes
from pghc.cluster.connections import Connection
from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Wrong, checker, expect
from pghc.course.checking.inputs import smallest_first
from pghc.lab.lab import Lab

Clock = dict[str, int]

NAMES_OF_REGIONS = (
    "us",
    "eu",
    "ap",
    "US",
    "us-east",
    "us-east-1",
    "eu-west",
    "ap-south",
    "São Paulo",
    "St John's",
    "9",
    "10",
)
TOGETHER = "that vector knows exactly the writes that one of the two knows"
REASONS = {
    "before": "the second knows all that the first knows, and more",
    "after": "the first knows all that the second knows, and more",
    "same": "they know the same",
    "concurrent": "each knows a write that the other does not know",
}

#: Two clocks, their merge, and why.
MERGES: list[tuple[Clock, Clock, Clock, str]] = [
    ({"us": 2, "eu": 1}, {"us": 1, "eu": 3}, {"us": 2, "eu": 3}, TOGETHER),
    ({"us": 1}, {"eu": 1}, {"us": 1, "eu": 1}, "a region that a clock does not name counts 0"),
    ({"us": 1}, {"us": 1}, {"us": 1}, "both know the same write, and a merge is not a write"),
    ({}, {"ap": 4}, {"ap": 4}, "the first knew nothing, so it learns everything from the second"),
    ({"sa": 10}, {"sa": 9}, {"sa": 10}, "ten is more than nine, and a region may have any name"),
]

#: Two clocks, the right answer of `compare`, and why.
STANDS: list[tuple[Clock, Clock, str, str]] = [
    ({"us": 1, "eu": 0}, {"us": 1, "eu": 1}, "before", "the second knows all that the first knows, and more"),
    ({"us": 1, "eu": 2}, {"us": 3, "eu": 2}, "before", "no count of the first is larger, and one is smaller"),
    ({"us": 1}, {"us": 1, "eu": 1}, "before", "a region that a clock does not name counts 0"),
    (
        {"us": 0, "eu": 5},
        {"us": 1, "eu": 0},
        "concurrent",
        "each knows a write that the other does not know, and the sums do not matter",
    ),
    ({"us": 2, "eu": 0}, {"us": 1, "eu": 2}, "concurrent", "each knows a write that the other does not know"),
    ({"us": 1}, {"eu": 1}, "concurrent", "neither knows of the other"),
    ({"us": 2, "eu": 1}, {"us": 2, "eu": 1}, "same", "they know the same"),
    ({"us": 2, "eu": 1}, {"eu": 1, "us": 2}, "same", "they know the same, in whatever order a clock names the regions"),
    ({"us": 2, "eu": 0}, {"us": 2}, "same", "a region that a clock does not name counts 0"),
    ({}, {"us": 1}, "before", "the first has seen no write, so the second has seen all that the first has"),
    ({}, {"us": 0}, "same", "both know nothing"),
    ({"sa": 9}, {"sa": 10}, "before", "nine is less than ten, and a region may have any name"),
]


@checker
def vector_clocks(merge: Callable[[Clock, Clock], Clock], compare: Callable[[Clock, Clock], str]) -> str:
    """Check that `merge` combines two clocks, and `compare` tells which of two writes could have caused the other."""
    for one, other, both, because in MERGES:
        _check_merge(merge, dict(one), other, both, because)
        _check_merge(merge, dict(other), one, both, because)
    turned = {"before": "after", "concurrent": "concurrent", "same": "same"}
    for one, other, said, because in STANDS:
        _check_comparison(compare, one, other, said, because)
        _check_comparison(compare, other, one, turned[said], f"the other way round, {because}")
    for one, other, third in smallest_first(_some_clocks, [1, 2, 3, 4, 6, len(NAMES_OF_REGIONS)], 400):
        less, greater = precedes(one, other), precedes(other, one)
        said = "before" if less else "after" if greater else "same" if _counts(one) == _counts(other) else "concurrent"
        _check_comparison(compare, one, other, said, REASONS[said])
        both = dict(one)
        join(both, other)
        first = _check_merge(merge, one, other, both, TOGETHER)
        join(both, third)
        _check_merge(merge, first, third, both, TOGETHER)  # merges a merge
    return "Your merge and compare are right for all vectors that were tried, and leave their arguments unchanged."


def _some_clocks(chance: Random, size: int) -> list[Clock]:
    """Three similar clocks of ``size`` regions, so that every answer occurs. Some leave out regions that count 0."""
    regions = chance.sample(NAMES_OF_REGIONS, size)
    most = chance.choice([1, 3, 20, 120, 1000, 10**10])
    middle = {region: chance.randint(0, most) for region in regions}
    found = []
    for _ in range(3):
        changes = chance.choice([[0], [0, 1], [0, -1], [-1, 0, 1], [0, most], [0, 0, 0, 0, -most], [0] * size + [1]])
        counts = {region: max(0, count + chance.choice(changes)) for region, count in middle.items()}
        named = [region for region in regions if counts[region] or chance.random() < 0.5]
        found.append({region: counts[region] for region in chance.sample(named, len(named))})
    return found


def _check_merge(merge: Callable[[Clock, Clock], Clock], a: Clock, b: Clock, both: Clock, because: str) -> Clock:
    """Check one merge and return it. ``a`` is passed without a copy."""
    new_case()
    given, other = dict(a), dict(b)
    found = merge(a, other)
    _demand_unchanged_arguments("merge", (given, b), (a, other))
    expect(_counts(found), _counts(both), f"the merge of {given} and {b}", because)
    _demand_json(found)
    return found


def _check_comparison(compare: Callable[[Clock, Clock], str], a: Clock, b: Clock, said: str, because: str) -> None:
    new_case()
    one, other = dict(a), dict(b)
    found = compare(one, other)
    _demand_unchanged_arguments("compare", (a, b), (one, other))
    expect(found, said, f"{a} beside {b}", because)


def _demand_unchanged_arguments(name: str, given: tuple[Clock, Clock], left: tuple[Clock, Clock]) -> None:
    if left != given:
        raise Wrong(
            f"Your {name} changes its arguments: {given[0]} and {given[1]} became {left[0]} and {left[1]}. "
            "They are the clocks of other writes, so leave them as they are."
        )


def _demand_json(clock: Clock) -> None:
    try:
        json.dumps(clock)
    except TypeError as error:
        raise Wrong(
            f"Your merge returns {clock!r}. The counts are right, but the lesson stores each vector as JSON: {error}. "
            "Return a dict of Python's own integers."
        ) from None


def _counts(clock: object) -> object:
    """The clock without the regions that count 0, because a clock may leave them out."""
    return {region: count for region, count in clock.items() if count} if isinstance(clock, Mapping) else clock


# Causal delivery

REGIONS = US, EU, AP = "us-east", "eu-west", "ap-south"
#: The lesson's table, with the same columns.
CLOCK = "create table clock (region text primary key, writes int default 0, stamp jsonb)"
#: Counts of the systematic cases. As text, 10 sorts before 9.
COUNTS = (0, 1, 9, 10)


class _DeliveryCase(NamedTuple):
    """A write of ``sender`` with ``stamp`` arrives in ``receiver``, which has ``delivered`` so many writes."""

    sender: str
    receiver: str
    stamp: dict[str, int]
    delivered: dict[str, int]
    remark: str = ""  # on the mistake that this case is likely to reveal

    @property
    def missing(self) -> list[str]:
        """The regions of which a cause has not been delivered."""
        return [each for each in REGIONS if each != self.sender and self.delivered[each] < self.stamp[each]]


def _story_case(stamp: tuple[int, int, int], delivered: tuple[int, int, int], remark: str) -> _DeliveryCase:
    """A case in which Bob's write arrives in Carol's region."""
    return _DeliveryCase(
        EU, AP, dict(zip(REGIONS, stamp, strict=True)), dict(zip(REGIONS, delivered, strict=True)), remark
    )


STORIES = [
    _story_case(
        (1, 1, 0), (0, 0, 0), "Carol would read the answer without its question. Every region's count matters."
    ),
    _story_case(
        (1, 1, 0), (1, 0, 0), "The sender's count includes the arriving write, which must not wait for itself."
    ),
    _story_case(
        (1, 1, 0), (2, 0, 0), "The receiver may be ahead of the timestamp, because it delivers concurrent writes."
    ),
    _story_case(
        (1, 1, 0), (1, 0, 3), "The receiver may be ahead of the timestamp, because it makes writes of its own."
    ),
    _story_case(
        (1, 1, 0), (0, 0, 3), "Writes of one region cannot replace those of another, so compare count by count."
    ),
    _story_case((2, 1, 0), (1, 0, 0), "The sender had delivered two writes of that region, and both are causes."),
    _story_case((1, 3, 0), (1, 2, 0), "Only the sender's count is behind the timestamp, and it lacks only this write."),
    _story_case((10, 1, 0), (9, 0, 0), "Compare the counts as numbers: as text, '10' is less than '9'."),
]


@checker
def causal_delivery(lab: Lab, condition: str) -> str:
    """Check that the SQL ``condition`` is true exactly if ``clock`` counts all causes of the arriving row ``new``."""
    # Without a line break after the condition, as in the lesson's trigger
    function = f"""create function may_deliver(new clock, old clock) returns boolean language plpgsql
                   as $lesson$ begin if ({condition}) then return true; end if; return false; end $lesson$"""
    cases = [*STORIES, *_possible_cases(), *smallest_first(_some_case, [2, 10, 100, 100_000], 80)]
    with lab.database(CLOCK) as db, db.connect(db.regions[0]) as connection:
        try:
            with connection.transaction(force_rollback=True):
                connection.execute("set local statement_timeout = '10s'")
                connection.execute(function.encode())
                for case in cases:
                    _judge(case, delivers=_delivers(connection, case))
        except psycopg.Error as error:
            if connection.closed:
                raise
            raise Wrong(_refusal(error)) from error
    return f"In {len(cases)} cases, your condition holds a write back while a cause is missing, and never longer."


def _possible_cases() -> Iterator[_DeliveryCase]:
    """Yield systematic cases that can really occur, for each sender and receiver.

    Links are FIFO, so the receiver has the sender's earlier writes. It also has all of its own.
    """
    for sender, receiver, third in permutations(REGIONS):
        for known, here, (own_known, own) in product(COUNTS, COUNTS, [(0, 0), (0, 2), (2, 2)]):
            sent = 1 + own_known
            stamp, delivered = {sender: sent, third: known, receiver: own_known}, {sender: sent - 1, third: here}
            delivered[receiver] = own
            yield _DeliveryCase(
                sender, receiver, _in_order(stamp), _in_order(delivered), "The rule is the same for all regions."
            )


def _some_case(chance: Random, most: int) -> _DeliveryCase:
    """A possible case with independent counts, which are small or near ``most``."""
    sender, receiver, third = chance.sample(REGIONS, 3)
    counts = [0, 1, most // 2, most - 1, most, most + 1]
    delivered = {region: chance.choice(counts) for region in REGIONS}
    stamp = {
        sender: delivered[sender] + 1,
        receiver: min(delivered[receiver], chance.choice(counts)),
        third: chance.choice(counts),
    }
    return _DeliveryCase(sender, receiver, _in_order(stamp), delivered)


def _in_order(counts: dict[str, int]) -> dict[str, int]:
    """The same counts, with their keys in the order of `REGIONS`."""
    return {region: counts[region] for region in REGIONS}


def _delivers(connection: Connection, case: _DeliveryCase) -> bool:
    """Whether the reader's condition delivers the write. Each delivered write's stamp names only its own region."""
    fill = """insert into clock
              select key, value::int, case when value <> '0' then jsonb_build_object(key, value::int) end
              from jsonb_each_text(%s)
              on conflict (region) do update set writes = excluded.writes, stamp = excluded.stamp"""
    connection.execute(fill, [Jsonb(case.delivered)])
    new = [case.sender, case.stamp[case.sender], Jsonb(case.stamp)]
    as_in_the_trigger = "select may_deliver((%s, %s, %s), clock) from clock where region = %s"
    return connection.execute(as_in_the_trigger, [*new, case.sender]).fetchall() == [(True,)]


def _judge(case: _DeliveryCase, *, delivers: bool) -> None:
    """Raise `Wrong` if the condition delivers a write that lacks a cause, or holds back a write that lacks none."""
    if delivers != bool(case.missing):
        return
    what = (
        f"A write of {case.sender} with the timestamp {json.dumps(case.stamp)} arrives in {case.receiver}, "
        f"which has delivered {json.dumps(case.delivered)}."
    )
    if delivers:
        [region] = case.missing
        verdict = f"You deliver it, but write {case.stamp[region]} of {region} happened before it and is missing."
    else:
        verdict = "You hold it back, but all its causes are there, so it would wait forever."
    raise Wrong(f"{what} {verdict} {case.remark}".strip())


def _refusal(error: psycopg.Error) -> str:
    """The message for a condition that Postgres refuses, with a hint for that kind of error."""
    said = f"Postgres refuses your condition: {error.diag.message_primary}."
    if isinstance(error, psycopg.errors.UndefinedColumn | psycopg.errors.UndefinedTable):
        return f"{said} The columns `region` and `writes` exist only inside a query on the table `clock`."
    if isinstance(error, psycopg.errors.UndefinedFunction):
        return f"{said} `(new.stamp ->> region)::int` gives a count as a number."
    if isinstance(error, psycopg.errors.CardinalityViolation):
        return f"{said} `clock` has a row per region, and the condition must be one truth value for all of them."
    return f"{said} Write one expression as after `where`, without a semicolon."
