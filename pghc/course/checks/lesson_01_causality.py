"""The check of lesson 01."""

from collections.abc import Callable, Iterable
from itertools import permutations
from random import Random

from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Wrong, checker
from pghc.course.checking.inputs import smallest_first
from pghc.course.checking.steps import brief

Comment = dict[str, str | None]
Visible = Callable[[list[Comment]], Iterable[str]]
#: In the order of arrival, each comment's id and the id of the comment that it answers
Arrived = dict[str, str | None]

#: Each comment's id, and the id of the comment that it answers.
_REPLY_TO = {
    "question": None,
    "answer": "question",
    "thanks": "answer",
    "news": None,
    "welcome": "thanks",
    "tip": "question",
}
#: Ids that are parts of each other, or that look alike.
_IDS = ("1", "10", "01", "9", "100", "re", "Re", "re: re", "re-1", "re,1", "re/1", "it's", "tip", "tips", "c", "c1")
#: The lengths of further threads, which a fixed number of passes does not get through.
_LONG_THREADS = (30, 105)


@checker
def visible(visible: Visible) -> str:
    """Check that `visible` gives the ids of the comments that may be shown, none before the one that it answers."""
    for size in range(len(_REPLY_TO)):
        for order in permutations(_REPLY_TO, size):
            _try(visible, {name: _REPLY_TO[name] for name in order})
    for arrived in smallest_first(_some_comments, (2, 3, 4, 6, 9, 16), each=30):
        _try(visible, arrived)
    for length in _LONG_THREADS:
        _try_long_thread(visible, length)
    return (
        "Your page is right for all comments that were tried, in many orders of arrival, "
        f"and for a thread of {_LONG_THREADS[-1]}."
    )


def _some_comments(chance: Random, size: int) -> Arrived:
    """A few threads in any order of arrival. Often a comment has not arrived."""
    ids = chance.sample(_IDS, size)
    comments = [(name, chance.choice([None, *ids[:place]])) for place, name in enumerate(ids)]
    return dict(chance.sample(comments, size - chance.choice([0, 1, size // 3])))


def _try(visible: Visible, arrived: Arrived) -> None:
    shown = _page(visible, arrived)
    if mistake := _mistake(arrived, shown):
        possible = [name for name in arrived if not _missing_cause(arrived, name)]
        right = sorted(possible, key=lambda name: len(_causes(arrived, name)))
        raise Wrong(f"{mistake}\nvisible({_comments(arrived)}) returns {shown!r}.\nExpected: a list such as {right}.")


def _page(visible: Visible, arrived: Arrived) -> object:
    """What the answer returns in a new case. Any collection becomes a list."""
    new_case()
    shown: object = visible(_comments(arrived))
    return list(shown) if isinstance(shown, Iterable) and not isinstance(shown, str) else shown


def _try_long_thread(visible: Visible, length: int) -> None:
    """Raise `Wrong` unless a thread that arrives backwards is hidden without its first comment, and shown with it."""
    ids = [f"c{number}" for number in range(1, length + 1)]
    thread = list(zip(ids, [None, *ids], strict=False))
    for arrived, right in [(thread, ids), (thread[1:], [])]:
        shown = _page(visible, dict(reversed(arrived)))
        if shown != right:
            expected = f"all of them, from c1 to {ids[-1]}" if right else "an empty list, because c1 has not arrived"
            raise Wrong(
                f"Your page is wrong for a long thread, in which c2 answers c1, c3 answers c2, and so on.\n"
                f"The comments arrive backwards, from {ids[-1]} to {arrived[0][0]}, and you return {brief(shown)}.\n"
                f"Expected: {expected}."
            )


def _comments(arrived: Arrived) -> list[Comment]:
    """The comments in the form that the reader's function takes."""
    return [{"id": name, "reply_to": parent} for name, parent in arrived.items()]


def _mistake(arrived: Arrived, shown: object) -> str | None:
    """A sentence on the first comment that is wrongly shown, hidden or placed, or None if all are right."""
    if not isinstance(shown, list) or not all(isinstance(name, str) for name in shown):
        return "You return something other than a list of ids."
    for name in shown:
        if name not in arrived:
            return f"You show {name!r}, which has not arrived."
        if shown.count(name) > 1:
            return f"You show {name!r} twice."
    for name, parent in arrived.items():
        missing = _missing_cause(arrived, name)
        if name not in shown:
            if not missing:
                return f"You hide {name!r}, although everything that it answers has arrived."
        elif missing:
            return f"You show {name!r}, although it depends on {missing!r}, which has not arrived."
        elif parent in shown[shown.index(name) :]:
            return f"You show {name!r} above {parent!r}, which it answers."
    return None


def _missing_cause(arrived: Arrived, name: str) -> str | None:
    """The comment that this one answers, directly or not, and that has not arrived."""
    cause = arrived[name]
    while cause in arrived:
        cause = arrived[cause]
    return cause


def _causes(arrived: Arrived, name: str) -> list[str]:
    """The comments that this one answers, directly or not. All must have arrived."""
    parent = arrived[name]
    return [parent, *_causes(arrived, parent)] if parent else []
