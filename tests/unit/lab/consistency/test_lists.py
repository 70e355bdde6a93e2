"""Which promise a short history kept: as the definitions say, tried out on all orders, and explained by the least."""

from itertools import product

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from pghc import Operation, decide
from pghc.app.histories.checker import check_history
from pghc.app.histories.history import Event, Read, Type
from pghc.core.chain import Row, extend
from pghc.errors import BadInput
from pghc.lab.consistency.lists_and_sets import GUARANTEES
from pghc.lab.consistency.orders import MODELS
from tests.helpers import models


@st.composite
def histories(draw: st.DrawFn, most: int = 6, processes: str = "pqr") -> list[Operation]:
    """Tiny ones, many of them nearly right: a process reads more and more of an order of its own, or of everybody's."""
    kinds = draw(st.lists(st.tuples(st.sampled_from(processes), st.booleans()), min_size=1, max_size=most))
    letters = "abcdefghi"[: sum(append for _, append in kinds)]
    everybodys = tuple(letters if draw(st.booleans()) else draw(st.permutations(letters)))
    order = {each: draw(st.just(everybodys) | st.permutations(letters).map(tuple)) for each in processes}
    clock, seen, used = dict.fromkeys(processes, 0), dict.fromkeys(processes, 0), iter(letters)
    found = []
    for process, append in kinds:
        invoked = clock[process] + draw(st.integers(1, 4))
        answered: int | None = invoked + draw(st.integers(0, 4))
        clock[process] = answered or 0
        if append:
            values = (next(used),)
            if draw(st.booleans()):
                seen[process] = max(seen[process], order[process].index(values[0]) + 1)
            answered = None if draw(st.integers(0, 7)) == 7 else answered
        elif draw(st.integers(0, 9)) == 9:
            values = tuple(draw(st.lists(st.sampled_from([*letters, "z"]), max_size=3)))
        else:
            least = draw(st.sampled_from([seen[process], seen[process], 0]))
            seen[process] = draw(st.integers(least, len(letters)))
            values = order[process][: seen[process]]
        found.append(Operation(process, "append" if append else "read", values, invoked, answered))
    return found


def story(text: str) -> list[Operation]:
    """Calls one after the other: who, + for an append or : for a read, and the values."""
    calls = [each.split() for each in text.split(", ")]
    return [
        Operation(who, "append" if sign == "+" else "read", tuple(values), 10 * n, 10 * n + 5)
        for n, (who, sign, *values) in enumerate(calls)
    ]


# Against the definitions


@settings(max_examples=80)
@given(histories())
def test_a_promise_is_found_broken_exactly_where_no_order_keeps_it(operations: list[Operation]) -> None:
    assert decide(operations).broken.keys() == models.broken(operations)


def test_so_it_is_in_every_history_of_a_small_shape_and_each_answer_occurs() -> None:
    """Two write and read, a third reads twice; all that they can have read."""
    lists = ((), ("a",), ("b",), ("a", "b"), ("b", "a"))
    answers = set()
    for one, other, first, second in product(lists, repeat=4):
        shapes = (("p", "append", ("a",)), ("q", "read", other), ("p", "read", one), ("q", "append", ("b",)),
                  ("r", "read", first), ("q", "read", second))  # fmt: skip
        operations = [Operation(who, op, values, 10 * n, 10 * n + 5) for n, (who, op, values) in enumerate(shapes)]  # type: ignore[arg-type]
        kept = decide(operations)
        answers.add(kept.strongest)
        assert kept.broken.keys() == models.broken(operations), list(map(str, operations))
    assert answers == {*MODELS, "only session guarantees", "none"}


# By name


NAMED = {
    "a stale read": ("p + a, q :", "sequentially consistent"),
    "a fork": ("p + a, q + b, p : a, q : b", "causal"),
    "a read that misses one's own append": ("p + a, q : a, q : a, p :", "only session guarantees"),
    "a read that goes back": ("p + a, q : a, p : a, q :", "only session guarantees"),
    "an answer without its question": ("p + a, q : a, q + b, q : a b, r : b", "only session guarantees"),
    "an entry that nobody appended": ("p + a, q : z", "none"),
    "an entry twice": ("p + a, q : a a", "none"),
    "nothing": ("p :", "linearizable"),
}


@pytest.mark.parametrize("name", NAMED)
def test_what_the_literature_has_a_name_for_gets_its_place(name: str) -> None:
    text, answer = NAMED[name]
    assert decide(story(text)).strongest == answer


def test_a_history_without_a_model_names_the_guarantees_that_it_kept_and_broke() -> None:
    kept = decide(story("p + a, q : a, q : a, p :"))
    assert kept.summary == "keeps only monotonic reads; breaks read your writes"
    assert str(kept).startswith("The history is not causal: it breaks “read your writes”.")
    assert "The history keeps “monotonic reads”." in str(kept)
    assert decide(story("p + a, p :, q : a, q :")).summary == "breaks read your writes and monotonic reads"
    assert decide(story("p + a, q :")).summary == "sequentially consistent"


def test_calls_that_overlap_may_stand_in_either_order() -> None:
    append, read = Operation("p", "append", ("a",), 0, 10), Operation("q", "read", (), 5, 7)
    assert decide([append, read]).strongest == "linearizable"
    assert decide([append, read._replace(values=("a",))]).strongest == "linearizable"
    assert decide([append, read._replace(invoked=10, answered=12)]).strongest == "linearizable", "a coarse clock"
    assert decide([append, read._replace(invoked=11, answered=12)]).strongest == "sequentially consistent"


def test_an_append_without_an_answer_may_have_happened_at_any_time_since_or_never() -> None:
    lost = Operation("p", "append", ("a",), 0, None)
    reads = [Operation("q", "read", (), 10, 11), Operation("q", "read", ("a",), 20, 21)]
    for happened in (reads, reads[:1], reads[1:]):
        assert decide([lost, *happened]).strongest == "linearizable"
    assert decide([lost, *reads, Operation("q", "read", (), 30, 31)]).strongest == "none"
    before = Operation("q", "read", ("a",), -20, -10)
    assert "linearizable" in decide([lost, before]).broken


def test_a_value_that_is_appended_twice_is_refused() -> None:
    with pytest.raises(BadInput, match="a was appended twice"):
        decide(story("p + a, q + a"))


def test_a_guarantee_that_had_nothing_to_keep_is_not_praised() -> None:
    kept = decide(story("p + a, p :"))
    assert kept.broken.keys() == {*MODELS, "read your writes"}
    assert (kept.strongest, kept.guarantees) == ("none", ())
    assert "it never applied" in kept._repr_html_()


# Explanations


@settings(max_examples=60)
@given(histories())
def test_an_explanation_contradicts_and_without_any_one_of_its_operations_does_not(operations: list[Operation]) -> None:
    """What is left out of a history is forgotten: a read altogether, of an append only by whom and when."""
    for promise, contradiction in decide(operations).broken.items():
        those = contradiction.operations
        assert promise in models.broken(remembering(operations, those))
        for one in those:
            rest = [each for each in those if each is not one]
            assert promise not in models.broken(remembering(operations, rest)), str(one)


def remembering(operations: list[Operation], those: list[Operation] | tuple[Operation, ...]) -> list[Operation]:
    nobodys = [
        Operation("", "append", each.values, -1000, None)
        for each in operations
        if each.op == "append" and each not in those
    ]
    return [*those, *nobodys]


def test_the_explanation_is_what_contradicted_first_in_words() -> None:
    kept = decide(story("p + a, q : a, r :, q : a, p + b, r :"))
    assert str(kept).splitlines() == [
        "The history is sequentially consistent, but is not linearizable: it has a stale read.",
        "Stale read: a read has missed a write that had ended before it began.",
        "  p appended a",
        "  r read nothing",
        "Calls: 6 committed, 0 failed and 0 unknown.",
        "The calls were judged as reads and unconditional writes of one list.",
    ]
    fork = decide(story("p + a, p : a, q + b, q : b, p : a, q : b")).why_no_more
    assert fork
    assert [str(each) for each in fork.operations] == ["p read a", "q read b"]


def test_a_broken_guarantee_names_two_or_three_operations() -> None:
    found = decide(story("p + a, q : a, q + b, p + c, p :, r : c, r : b, q :")).broken
    assert {name: found[name].explanation for name in GUARANTEES} == {
        "read your writes": "p appended a, and then read nothing",
        "monotonic reads": "r read c, and then b",
        "monotonic writes": "p appended a, and then c; r read c",
        "writes follow reads": "q read a, and then appended b; r read b",
    }


@pytest.mark.parametrize(
    ("text", "broken"),
    [
        ("p + a, q :, q : a, r :", set()),
        ("p + a, q + b, r : b, r : a b", set()),
        ("p + a, q + b, q : a b, r : b", set()),
        ("p + a, p :, p : a", {"read your writes"}),
        ("p + a, q + b, r : a, r : b", {"monotonic reads"}),
        ("p + a, p + b, q : b a", {"monotonic writes"}),
        ("p + a, q : a, q + b, r : b a", {"writes follow reads"}),
        ("p + a, p + b, p : b", {"read your writes", "monotonic writes"}),
        ("p + a, q : a, q :, q + b, r : b", {"monotonic reads", "writes follow reads"}),
    ],
)
def test_a_story_breaks_exactly_these_session_guarantees(text: str, broken: set[str]) -> None:
    assert decide(story(text)).broken.keys() - MODELS == broken


# Histories of the chain


def event(time: int, who: str, kind: Type, request: str | None, value: Row | Read | None = None) -> Event:
    return Event(time, who, "us-east", kind, "read" if request is None else "append", request, "us-east-primary", value)


def as_events(operations: list[Operation], order: list[str]) -> list[Event]:
    """The same as a history of a chain in which the values stand in that order."""
    rows = dict(zip(order, extend(None, ["us-east-primary"] * len(order)), strict=True))
    found = []
    for number, each in enumerate(operations):
        request = each.values[0] if each.op == "append" else None
        shown = tuple(rows[value] for value in each.values)
        told = shown[0] if each.op == "append" else Read(0, len(shown), shown)
        found.append((each.invoked, 1, number, event(each.invoked, each.process, "invoke", request)))
        if each.answered is not None:
            at_once = 2 if each.answered == each.invoked else 0
            found.append((each.answered, at_once, number, event(each.answered, each.process, "ok", request, told)))
    return [each for *_, each in sorted(found, key=lambda pair: pair[:3])]


@settings(max_examples=60)
@given(histories(most=9), st.data())
def test_what_the_checker_of_long_histories_calls_valid_is_sequentially_consistent(
    operations: list[Operation], data: st.DataObject
) -> None:
    """The reads are cut so that none shows a later append, because that checker does not look for those."""
    letters = [each.values[0] for each in operations if each.op == "append"]
    order = data.draw(st.just(letters) | st.permutations(letters))
    asked = {each.values[0]: each.invoked for each in operations if each.op == "append"}
    answered = []
    for each in operations:
        now = each.invoked if each.answered is None else each.answered
        past = next((n for n, value in enumerate(order) if asked[value] >= now), len(order))
        values = each.values if each.op == "append" else tuple(order[: min(len(each.values), past)])
        answered.append(each._replace(values=values, answered=now))
    if check_history(as_events(answered, order)).valid is not False:
        assert "sequentially consistent" not in decide(answered).broken
