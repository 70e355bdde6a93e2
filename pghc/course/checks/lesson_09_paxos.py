"""The check of lesson 09: a search through the runs of single-decree Paxos with the reader's choice of value.

A server refuses an older leader once it has promised a newer one. So every run is equivalent to one in which the
leaders act in the order of their epochs and some messages are lost, and only such runs are searched. Seeded answers
then add what the search lacks: more servers, large epochs with gaps, and values of other kinds.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import combinations, permutations
from random import Random
from typing import Any, NamedTuple

from pghc.course.checking.captured_prints import new_case, printed
from pghc.course.checking.checker import Wrong, checker
from pghc.course.checking.inputs import smallest_first
from pghc.course.checking.steps import CaseStep, counterexample

#: The epoch and the value that a server has accepted last
Accepted = tuple[int, str | None]
Choose = Callable[[list[Any], Any], object]

WISHES = ("tea", "coffee", "water", "juice")
EPOCHS = (1, 2, 3, 9, 10, 11, 99, 100, 1000, 2**32)
#: The leaders of one run want values of one of these kinds.
KINDS_OF_VALUES = (
    WISHES,
    ("Ann", "Anna", "ann", "O'Neil", "None", ""),
    (0, 1, 9, 10, -1),
    ((), (1, "tea"), (2, "tea")),
)


class State(NamedTuple):
    """Each server's accepted value, the value that a quorum has decided, and the steps that led here, one per line.

    ``printed``: by the reader's function in these steps.
    """

    servers: dict[str, Accepted]
    decided: str | None
    story: str
    printed: str = ""


@checker
def paxos_choice(choose: Choose) -> str:
    """Check that ``choose`` keeps agreement and validity, whichever servers each of four leaders reaches."""
    searched = sum(_search(choose, names, wishes) for names in ("abc", "abcde") for wishes in (WISHES, WISHES[::-1]))
    new_case()
    _demand_safe_value(choose, [(0, None), (3, "")], "tea")  # a value can be false in Python
    for answers, wanted in smallest_first(_some_answers, range(2, 7), 200):
        _demand_safe_value(choose, answers, wanted)
    return f"Agreement and validity hold in all {searched:,} states that four leaders reach with three or five servers."


def _some_answers(chance: Random, quorum: int) -> tuple[list[tuple[int, object]], object]:
    """A quorum's answers and the leader's wish. Each epoch has one value."""
    values: Sequence[object] = chance.choice(KINDS_OF_VALUES)
    proposals: list[tuple[int, object]] = [(epoch, chance.choice(values)) for epoch in chance.sample(EPOCHS, quorum)]
    return chance.choices([(0, None), *proposals], k=quorum), chance.choice(values)


def _demand_safe_value(choose: Choose, answers: list[tuple[int, object]], wanted: object) -> None:
    """Raise `Wrong` unless ``choose`` returns the only value that is safe in every run with these answers."""
    found = choose(list(answers), wanted)
    epoch, value = max(answers, key=lambda answer: answer[0])
    call = f"choose({answers}, {wanted!r}) → {found!r}"
    if not epoch and found != wanted:
        raise Wrong(f"Validity is broken: {call}, which perhaps no leader has wanted.")
    if epoch and found != value:
        others = f"those that have not answered may all have accepted {(epoch, value)}"
        why = f"With {2 * len(answers) - 1} servers, {others}, so it may be decided."
        raise Wrong(f"Agreement is broken: {call}. {why}\nExpected: {value!r}, from the highest epoch, {epoch}.")


def _search(choose: Choose, names: str, wishes: Sequence[str]) -> int:
    """Search all runs with a leader per wish, and return the number of different states. Raises `Wrong`."""
    states = [State(dict.fromkeys(names, (0, None)), None, f"The servers are {', '.join(names)}.")]
    searched = 0
    for epoch in range(1, len(wishes) + 1):
        different: dict[object, State] = {}
        for state in states:
            for after in _after_leader(choose, state, wishes[:epoch]):
                # States that differ only in the names of the servers have the same future
                different.setdefault((after.decided, *sorted(after.servers.values())), after)
        states = list(different.values())
        searched += len(states)
    return searched


def _after_leader(choose: Choose, state: State, wishes: Sequence[str]) -> Iterator[State]:
    """Each state that the leader with the last of ``wishes`` can leave behind."""
    epoch = len(wishes)
    quorum = len(state.servers) // 2 + 1
    for value, (story, output) in _proposals(choose, state, wishes, quorum).items():
        for size in range(len(state.servers) + 1):
            for reached in combinations(state.servers, size):
                decides = size >= quorum
                told = f"{story} It reaches {', '.join(reached) or 'no server'}"
                told += f", so {value} is decided." if decides else " and dies."
                if decides and state.decided not in (None, value):
                    new_case(printed=output)
                    happened = f"Agreement is broken: both {state.decided} and {value} are decided."
                    raise _wrong(happened, "once a quorum has accepted a value, no other value is decided", told)
                servers = state.servers | dict.fromkeys(reached, (epoch, value))
                yield State(servers, value if decides else state.decided, told, output)


def _proposals(choose: Choose, state: State, wishes: Sequence[str], quorum: int) -> dict[str, tuple[str, str]]:
    """Each value that the leader proposes for some quorum's answers, with the story and the output up to then."""
    proposals: dict[str, tuple[str, str]] = {}
    for asked in permutations(state.servers, quorum):
        answers = [state.servers[name] for name in asked]
        new_case(printed=state.printed)
        value = choose(list(answers), wishes[-1])
        heard = f"Leader {len(wishes)} hears from {', '.join(asked)}"
        story = f"{state.story}\n{heard}, and proposes choose({answers}, {wishes[-1]!r}) → {value!r}."
        if value is None:
            raise _wrong("Termination is broken: you return None.", "a leader with a quorum proposes a value", story)
        if not isinstance(value, str) or value not in wishes:
            raise _wrong(f"Validity is broken: no leader has wanted {value!r}.", f"one of {list(wishes)}", story)
        proposals.setdefault(value, (story, printed()))
    return proposals


def _wrong(happened: str, expected: str, story: str) -> Wrong:
    return counterexample(happened, expected, map(CaseStep, story.splitlines()))
