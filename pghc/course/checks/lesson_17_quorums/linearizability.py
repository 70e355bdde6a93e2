"""The first check of lesson 17: the reader's checker of linearizability, on generated histories."""

import inspect
import math
import sys
from ast import literal_eval
from collections.abc import Callable, Iterator, Sequence
from itertools import chain
from random import Random

from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Wrong, checker
from pghc.course.checking.inputs import smallest_first
from pghc.errors import raised
from pghc.lab.linearizability import Call, explanation, linearization
lazy from pghc.lab.plots.histories import histories

Checker = Callable[[list[Call]], object]

CLIENTS = ("Alice", "Bob", "Carol", "Dan", "Erin", "Frank", "Grace")
VALUES = ("tea", "coffee", "water")
#: By their number of calls, how many histories are tried. An answer may try all 5,040 orders of the longest ones.
HISTORIES = {0: 1, 1: 20, 2: 100, 3: 400, 4: 1000, 5: 1000, 6: 400, 7: 30}
#: So many further ones have the times of a real clock, as in the lesson's experiments.
WITH_REAL_TIMES = 200
#: By their number of calls, how many histories have other values, times and clients, and more overlap.
UNTIDY = {2: 100, 3: 300, 4: 600, 5: 600, 6: 200, 7: 20}
KINDS_OF_VALUES = (("tea", "coffee"), ("", "tea", "teapot"), ("None", "tea", "Tea"), (0, 1), (1000, 1001, 1002))
#: The first time of a history, and the distance between two times.
CLOCKS = ((0, 1), (95, 1), (0, 2**-14), (1_800_000_000, 2**-10), (1_800_000_000_000, 250))


@checker
def linearizability(answer: Checker) -> str:
    """Check that ``answer`` tells the linearizable histories of a register from the others."""
    call_class = _call_class_of(answer)
    untidy = (smallest_first(_untidy_history, [length], count) for length, count in UNTIDY.items())
    histories = chain(generate_histories(), _with_real_times(), *untidy)
    verdicts = [_compare(answer, history, call_class) for history in histories]
    return f"Your checker is right about {len(verdicts):,} histories, of which {sum(verdicts):,} are linearizable."


def _call_class_of(answer: Checker) -> Callable[..., Call]:
    """The class `Call` of the reader's notebook or file, because the answer may test for it. Without one, ours."""
    names = getattr(inspect.unwrap(answer), "__globals__", vars(sys.modules["__main__"]))
    theirs = names.get("Call")
    return theirs if isinstance(theirs, type) and getattr(theirs, "__match_args__", ()) == Call._fields else Call


def _compare(answer: Checker, history: list[Call], call_class: Callable[..., Call]) -> bool:
    """Whether the history is linearizable. Raises `Wrong` unless ``answer`` says the same."""
    new_case(f"histories of {len(history)} calls")
    expected = linearization(history) is not None
    given = [call_class(*call) for call in history]
    original = list(given)
    try:
        found = answer(given)
    except NotImplementedError:
        raise
    except Exception as error:
        raise _wrong(f"Your function raised {raised(error)}.", history) from error
    if found not in (True, False):  # 1 and NumPy's True are equal to True
        raise _wrong(f"Your function returns {found!r} instead of True or False.", history)
    if found != expected:
        truth = "linearizable" if expected else "not linearizable"
        raise _wrong(f"Your function returns {found}, but this history is {truth}. {explanation(history)}.", history)
    if len(given) != len(original) or any(call not in given for call in original):
        raise _wrong("Your function changes which calls its list has, but its caller still needs them.", history)
    return expected


def _wrong(text: str, history: list[Call]) -> Wrong:
    """A failure that shows the history as a figure, and as code that the reader can paste into a cell."""
    if not history:
        return Wrong(f"{text}\nhistory = []")
    lines = [text, "history = ["]
    for call in history:
        end = call.end if call.is_answered else 'float("inf")'
        lines.append(f"    Call({call.client!r}, {call.kind!r}, {call.value!r}, {call.start}, {end}),")
    return Wrong("\n".join([*lines, "]"]), histories({"The history of this case": history}))


def generate_histories() -> Iterator[list[Call]]:
    """Yield the same random histories each time. Short ones come first, so that a counterexample is short."""
    chance = Random(17)  # noqa: S311 (no secret)
    for length, count in HISTORIES.items():
        for _ in range(count):
            yield random_history(chance, length)


def _with_real_times() -> Iterator[list[Call]]:
    """Histories whose times are fractions of a second, long after the clock's start."""
    chance = Random(18)  # noqa: S311 (no secret)
    for _ in range(WITH_REAL_TIMES):
        calls = random_history(chance, 4)
        yield [call._replace(start=5000 + call.start / 64, end=5000 + call.end / 64) for call in calls]


def _untidy_history(chance: Random, length: int) -> list[Call]:
    """A history whose clients continue after a write without a reply. Equal values are different objects."""
    values: Sequence[object] = chance.choice(KINDS_OF_VALUES)
    calls = random_history(chance, length, values, duration=chance.choice([0.5, 1, 3]))
    first, tick = chance.choice(CLOCKS)
    last_client = None
    untidy = []
    for call in sorted(calls, key=lambda each: each.start):
        start, end = (first + tick * (time - 1) for time in (call.start, call.end))
        untidy.append(Call(last_client or call.client, call.kind, literal_eval(repr(call.value)), start, end))
        last_client = None if call.is_answered else call.client
    return chance.sample(untidy, length)


def random_history(chance: Random, length: int, values: Sequence[object] = VALUES, duration: float = 1) -> list[Call]:
    """A history of a right register, in any order. In half of them, one read then gets a value by chance."""
    calls = _right_history(chance, length, values, duration)
    reads = [index for index, call in enumerate(calls) if call.kind == "read"]
    if reads and chance.random() < 0.5:
        index = chance.choice(reads)
        written = [call.value for call in calls if call.kind == "write"]
        others = [value for value in [None, *written] if value != calls[index].value]
        calls[index] = calls[index]._replace(value=chance.choice(others or values))
    calls = _with_clients(_with_whole_times(calls))
    chance.shuffle(calls)
    return calls


def _right_history(chance: Random, length: int, values: Sequence[object], duration: float) -> list[Call]:
    """A linearizable history, in which call n takes effect at the time n, unless it is a write that gets lost."""
    calls = []
    register: object = None
    for moment in range(length):
        start = moment - duration * chance.expovariate(1.0)
        end = moment + duration * chance.expovariate(1.0)
        if chance.random() < 0.5:
            calls.append(Call("", "read", register, start, end))
            continue
        value = chance.choice(values)
        is_answered = chance.random() < 0.85
        calls.append(Call("", "write", value, start, end if is_answered else math.inf))
        if is_answered or chance.random() < 0.5:
            register = value
    return calls


def _with_whole_times(calls: list[Call]) -> list[Call]:
    """The calls with each finite time replaced by its rank: 1, 2, 3 and so on."""
    times = sorted({call.start for call in calls} | {call.end for call in calls})
    ranks: dict[float, float] = {time: rank for rank, time in enumerate(times, 1)}
    ranks[math.inf] = math.inf
    return [call._replace(start=ranks[call.start], end=ranks[call.end]) for call in calls]


def _with_clients(calls: list[Call]) -> list[Call]:
    """The calls with names of clients, such that each client makes one call at a time."""
    busy_until = dict.fromkeys(CLIENTS, 0.0)
    named = []
    for call in sorted(calls, key=lambda each: each.start):
        client = next(name for name in CLIENTS if busy_until[name] < call.start)
        busy_until[client] = call.end
        named.append(call._replace(client=client))
    return named
