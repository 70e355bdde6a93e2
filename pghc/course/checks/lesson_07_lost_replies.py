"""The checks of lesson 07: an idempotent sequencer, and a client that retries."""

import re
import time
from collections.abc import Callable, Sequence
from itertools import islice, product
from random import Random

from kazoo.client import KazooClient

from pghc.core import MaybeCommitted, NotCommitted
from pghc.course.checking.checker import checker
from pghc.course.checking.faults import Interruption, losses, pauses
from pghc.course.checking.harness import CheckCase
from pghc.course.checking.inputs import smallest_first
from pghc.course.checking.numbering_trials import Trials
from pghc.course.checking.quick_links import LONG_LOG, quick_links
from pghc.course.checking.watched_clients import CheckOver, WatchedClient, clients_of, move_to_new_folder
from pghc.errors import raised
from pghc.lab.database import Database
from pghc.lab.lab import Lab

Send = Callable[[str], object]
#: How an attempt ends: with this error, or with a result
Ending = type[Exception] | None
#: What a successful attempt returns. The lesson's own service returns None.
_RESULTS = ("the result", None, 0)
_RARER_RESULTS: tuple[object, ...] = (False, "", [], (None, None), ValueError("a result like any other"))
#: So many requests expose an id that has only a few random digits.
_MANY_CALLS_OF_RETRY = 3000
#: A case that takes longer has paused between its attempts. A pause that doubles allows no long case.
_PAUSING_SECONDS = 0.02

_UUID = "3f2b8c1e-7d4a-4e9b-a1c6-52e0d9f7b384"
#: Different ids that look alike after a careless step, such as a search, a split, a cut or a conversion
_SIMILAR_IDS = (
    ("b-a7", "a7", "A7", "7a", "a-7"),
    ("a7-1", "a7-0000000001", "a7-", "a7", "a"),
    ("007", "7", "0", "count", "next"),
    (_UUID, f"{_UUID[:-1]}5", f"4{_UUID[1:]}"),
)
#: An answer that needs more changes per request, or more time in all, gets fewer requests than `LONG_LOG`.
_MOST_CHANGES, _MANY_SECONDS = 12, 60
#: So many of the very first calls are paused, and so many of their messages are lost.
_FIRST_PAUSES, _FIRST_LOSSES = 5, 4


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
        with quick_links(lab):
            trials.similar_ids()
            trials.much_later()
        trials.empty_zookeeper()
        trials.together(rounds=1)
        trials.very_first()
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

    def much_later(self) -> None:
        """Many requests, and then retries of old ones in another region."""
        client = self._clients[1]  # usually next to the leader
        deadline = time.monotonic() + _MANY_SECONDS
        while len(self.answers) < LONG_LOG and time.monotonic() < deadline:
            earlier_changes = client.changes
            self.in_turn(client)
            if client.changes - earlier_changes > _MOST_CHANGES:
                break
        for request, number in sorted(self.answers, key=lambda answer: answer[1]):
            if number in (1, 9, 10, 11, 99, 100, 101):
                with self._trial(f"{request} is retried long after it has got the number {number}"):
                    self._ask(self._clients[-1], request)

    def similar_ids(self) -> None:
        """Requests whose ids are like each other, or like the names of the answer's own znodes. Then their retries."""
        client = self._clients[1]
        observer = self._db.zookeeper(client.region)
        znodes = sorted(observer.get_children(client.zk.chroot.removeprefix(observer.chroot)))
        names = [name for name in znodes if re.fullmatch("[A-Za-z0-9-]+", name)]
        for requests in [*_SIMILAR_IDS, names[:3]]:
            if self._calls_grow:
                self.empty_zookeeper()
            with self._trial("requests have similar ids, and then each is retried"):
                for request in [*requests, *requests]:
                    self._ask(client, request)

    def very_first(self) -> None:
        """Interrupt a request that finds no znode, while others create them."""
        faults = {"is paused": pauses(_FIRST_PAUSES), "loses a message": islice(losses(), _FIRST_LOSSES)}
        for what, each in faults.items():
            for fault in each:
                self.empty_zookeeper()
                super()._interrupt(f"ZooKeeper is empty, and the very first request {what}", fault)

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
    for place in range(4):
        _try_retry(retry, [*[NotCommitted] * place, MaybeCommitted, *[NotCommitted] * (4 - place)], _RESULTS[0], used)
    for rarer in _RARER_RESULTS:
        _try_retry(retry, [MaybeCommitted, None], rarer, used)
    for _ in range(_MANY_CALLS_OF_RETRY):
        _try_retry(retry, [None], _RESULTS[0], used)
    slow_in_a_row = 0
    for seeded in smallest_first(_some_endings, (4, 5, 6, 8, 11, 17, 26, 101), each=12):
        began = time.monotonic()
        _try_retry(retry, seeded, _RESULTS[0], used)
        slow_in_a_row = slow_in_a_row + 1 if time.monotonic() - began > _PAUSING_SECONDS else 0
        if slow_in_a_row == 3:
            break
    return "However the attempts ended, a request happened at most once, and you reported only what is certain."


def _some_endings(chance: Random, tries: int) -> list[Ending]:
    """Attempts that are all needed. In most cases, at most one may have committed."""
    endings: list[Ending] = [NotCommitted] * tries
    for place in chance.sample(range(tries), chance.choice([0, 1, 1, 1, 2, tries])):
        endings[place] = MaybeCommitted
    endings[-1] = chance.choice([endings[-1], endings[-1], None])
    return endings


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
        found = next(kind.__name__ for kind in (MaybeCommitted, NotCommitted, CheckOver) if isinstance(error, kind))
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
