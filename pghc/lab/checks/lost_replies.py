"""The checks of lesson 07: an idempotent sequencer, and a client that retries."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import product

from kazoo.client import KazooClient

from pghc.core import MaybeCommitted, NotCommitted
from pghc.lab._course.captured_prints import new_case
from pghc.lab._course.checking import Wrong, checker
from pghc.lab._course.numbering_trials import Trials, clients_of
from pghc.lab.lab import Lab
from pghc.lab.plots import times_given

__all__ = ["idempotent_numbers", "retries"]

Send = Callable[[str], object]
#: How an attempt ends: with this error, or with a result
Ending = type[Exception] | None


@checker
def idempotent_numbers(lab: Lab, take_number: Callable[[KazooClient, str], int]) -> str:
    """Check that ``take_number`` gives n requests the numbers 1 to n, however often and wherever each is retried."""
    with lab.database() as db, clients_of(db) as clients:
        trials = Trials(clients, lambda client, request: take_number(client.zk, request), lambda *_: None)
        try:
            trials.together(rounds=2)
            trials.again()
            trials.lost()
            trials.paused()
            trials.again()
        except Wrong as wrong:
            given = [number for _, number in trials.answers]
            raise Wrong(str(wrong), times_given({"Your function": given}) if given else None) from wrong
    requests = len(trials.answers)
    return f"{requests} requests got the numbers 1 to {requests}, despite {trials.interruptions} pauses and losses."


@checker
def retries(retry: Callable[[Send, int], object]) -> str:
    """Check that ``retry`` keeps its request id, stops at a result, and never calls an unknown outcome a failure."""
    used: set[str] = set()
    for tries in (1, 2, 3):
        for endings in product((None, NotCommitted, MaybeCommitted), repeat=tries):
            request_id = _try_retry(retry, endings)
            if request_id in used:
                raise Wrong(f"Two calls of retry used the id {request_id!r}. The second request would be ignored.")
            used.add(request_id)
    return "Each request happens at most once, and your errors claim only what is certain."


def _try_retry(retry: Callable[[Send, int], object], endings: Sequence[Ending]) -> str:
    """The request id that ``retry`` used when its attempts ended like this."""
    new_case()
    needed = endings[: endings.index(None) + 1] if None in endings else endings
    names = ", then ".join(ending.__name__ if ending else "a result" for ending in needed)
    story = f"With tries={len(endings)}, send ends with {names}."
    sent: list[str] = []

    def send(request_id: str) -> str:
        sent.append(request_id)
        if len(sent) > len(needed):
            raise Wrong(f"{story} You call it once more.")
        if ending := needed[len(sent) - 1]:
            raise ending(f"attempt {len(sent)} failed")
        return "the result"

    try:
        found = repr(retry(send, len(endings)))
    except (NotCommitted, MaybeCommitted) as error:
        found = type(error).__name__
    if len(sent) > len(needed):  # the answer has caught the check's own exception
        raise Wrong(f"{story} You call it once more.")
    if len(sent) < len(needed):
        raise Wrong(f"{story} You give up after {len(sent)} of these attempts.")
    if MaybeCommitted in needed and len(set(sent[needed.index(MaybeCommitted) :])) > 1:
        raise Wrong(f"{story} You change the id after an attempt that may have committed, so it may commit twice.")
    if None in needed:
        expected = repr("the result")
        because = "the last attempt succeeded"
    elif MaybeCommitted in needed:
        expected = "MaybeCommitted"
        because = "one attempt may have committed, whatever became of the others"
    else:
        expected = "NotCommitted"
        because = "no attempt has committed"
    if found != expected:
        raise Wrong(f"{story} Your function ends with {found} instead of {expected}: {because}.")
    return sent[-1]
