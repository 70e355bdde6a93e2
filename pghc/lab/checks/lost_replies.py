"""The checks of lesson 07: an idempotent sequencer, and a client that retries."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import product

from kazoo.client import KazooClient

from pghc.core import MaybeCommitted, NotCommitted
from pghc.errors import raised
from pghc.lab._checking.checking import checker
from pghc.lab._checking.faults import Interruption
from pghc.lab._checking.harness import CheckCase
from pghc.lab._checking.interruptible_clients import CheckOver, WatchedClient, clients_of, move_to_new_folder
from pghc.lab._checking.numbering_trials import Trials
from pghc.lab.database import Database
from pghc.lab.lab import Lab

__all__ = ["idempotent_numbers", "retries"]

Send = Callable[[str], object]
#: How an attempt ends: with this error, or with a result
Ending = type[Exception] | None
#: What a successful attempt returns. The lesson's own service returns None.
_RESULTS = ("the result", None, 0)


@checker
def idempotent_numbers(lab: Lab, take_number: Callable[[KazooClient, str], int]) -> str:
    """Check that ``take_number`` gives n requests the numbers 1 to n, however often and wherever each is retried."""
    with lab.database() as db, clients_of(db) as clients:
        trials = _SequencerTrials(db, clients, take_number)
        trials.empty_zookeeper()
        trials.in_turn(clients[0])
        trials.again()
        trials.measure_growth()
        trials.lost()
        trials.paused()
        trials.together(rounds=1)
        trials.again()
        trials.empty_zookeeper()
        trials.together(rounds=1)
    return f"Each request got one number, and none was skipped or shared, in {trials.interruptions} pauses and losses."


class _SequencerTrials(Trials):
    """Trials that also end for an answer which visits every earlier number.

    Each trial adds requests, so the pauses would never reach the last call of such an answer. Its trials therefore
    each begin again, with one earlier request.
    """

    def __init__(
        self, db: Database, clients: list[WatchedClient], take_number: Callable[[KazooClient, str], int]
    ) -> None:
        label = "take_number(zk, {request!r})"
        super().__init__(clients, lambda each, request: take_number(each.zk, request), lambda *_: None, label=label)
        self._db = db
        self._calls_grow = False

    def empty_zookeeper(self) -> None:
        move_to_new_folder(self._db, self._clients)
        self.answers.clear()

    def measure_growth(self) -> None:
        """Find out whether a new request needs more calls than the one before it."""
        client = self._clients[1]
        needed = []
        for _ in range(2):
            before = client.calls
            self.in_turn(client)
            needed.append(client.calls - before)
        self._calls_grow = needed[1] > needed[0]

    def _interrupt(self, situation: str, fault: Interruption) -> None:
        if self._calls_grow:
            self.empty_zookeeper()
            self.in_turn(self._clients[1])
        super()._interrupt(situation, fault)


@checker
def retries(retry: Callable[[Send, int], object]) -> str:
    """Check that ``retry`` keeps its request id, stops at a result, and never calls an unknown outcome a failure."""
    used: set[str] = set()
    for result, tries in product(_RESULTS, (1, 2, 3)):
        for endings in product((None, NotCommitted, MaybeCommitted), repeat=tries):
            _try_retry(retry, endings, result, used)
    _try_retry(retry, [*[MaybeCommitted] * 4, None], _RESULTS[0], used)
    _try_retry(retry, [MaybeCommitted, *[NotCommitted] * 4], _RESULTS[0], used)
    return "However up to three attempts end, a request happens at most once, and you report only what is certain."


def _try_retry(retry: Callable[[Send, int], object], endings: Sequence[Ending], result: object, used: set[str]) -> None:
    """Raise `Wrong` unless ``retry`` is right when its attempts end like this. Adds its request id to ``used``."""
    needed = endings[: endings.index(None) + 1] if None in endings else endings
    if None in needed:
        expected = repr(result)
        because = "an attempt that raises no error has succeeded"
    elif MaybeCommitted in needed:
        expected = "MaybeCommitted"
        because = "one attempt may have committed, whatever became of the others"
    else:
        expected = "NotCommitted"
        because = "no attempt has committed"
    goal = f"you end with {expected} after attempt {len(needed)}, because {because}"
    case = CheckCase(f"the check calls retry(send, {len(endings)})", goal)
    sent: list[str] = []

    def send(request_id: str) -> object:
        sent.append(request_id)
        if len(sent) > len(needed) + 1:
            raise CheckOver
        if len(sent) > len(needed):  # a result also ends a loop that catches every error
            case.note(f"send({request_id!r}) is called")
            return _RESULTS[0]
        ending = needed[len(sent) - 1]
        case.note(f"send({request_id!r}) → {ending.__name__ if ending else repr(result)}")
        if ending:
            raise ending(f"attempt {len(sent)} failed")
        return result

    try:
        found = repr(retry(send, len(endings)))
    except (NotCommitted, MaybeCommitted, CheckOver) as error:
        found = type(error).__name__
    except NotImplementedError:
        raise
    except Exception as error:
        raise case.wrong(f"Your function raised the exception {raised(error)}") from error
    if len(sent) > len(needed):
        raise case.wrong(f"After attempt {len(needed)}, you call send once more.")
    if len(sent) < len(needed):
        raise case.wrong(f"You give up with {found} after {len(sent)} of {len(endings)} attempts.")
    if MaybeCommitted in needed and len(set(sent[needed.index(MaybeCommitted) :])) > 1:
        raise case.wrong("You change the id after MaybeCommitted, so it may commit twice.", "one id for all attempts")
    if found != expected:
        raise case.wrong(f"Your function ends with {found} instead of {expected}.")
    if sent[-1] in used:
        happened = f"Two calls of retry used the id {sent[-1]!r}, so the second request would be ignored."
        raise case.wrong(happened, "each call of retry has a new id")
    used.add(sent[-1])
