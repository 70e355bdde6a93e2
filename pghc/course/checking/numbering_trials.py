"""Trials of a reader's function that gives each request a number: at the same time, again, paused, and with losses."""

from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from itertools import count
from numbers import Integral

from pghc.course.checking.checker import Wrong
from pghc.course.checking.faults import Interruption, Overtaking, losses, pauses
from pghc.course.checking.harness import CheckCase, RunningCall
from pghc.course.checking.watched_clients import WatchedClient
from pghc.lab.transient_errors import OF_ZOOKEEPER

NUMBERED = "n different requests get the numbers 1 to n, and a retry gets the number of its request"


class Trials:
    """Calls ``function(client, request_id)``. Each method is a trial, and raises `Wrong` with its steps.

    ``examine(client, request_id, number)`` is called after each answer, and raises `Wrong` for what else is wrong.
    """

    def __init__(
        self,
        clients: list[WatchedClient],
        function: Callable[[WatchedClient, str], object],
        examine: Callable[[WatchedClient, str, int], None],
        *,
        label: str = "your function for {request!r}",
        expected: str = NUMBERED,
    ) -> None:
        self._clients = clients
        self._function = function
        self._examine = examine
        self._label = label
        self._expected = expected
        self._ids = (f"request-{n}" for n in count(1))
        #: Each pair of a request id and a number that was returned
        self.answers: set[tuple[str, int]] = set()
        self.interruptions = 0
        #: The newest state of ZooKeeper that a finished call has seen
        self._newest_zxid = 0

    def in_turn(self, *clients: WatchedClient) -> None:
        """One new request of each client, one after the other."""
        for client in clients:
            with self._trial("only one request is under way"):
                self._ask(client, next(self._ids))

    def together(self, rounds: int) -> None:
        """New requests of all regions at the same time."""
        for _ in range(rounds):
            with self._trial("all regions ask at the same time"):
                requests = {next(self._ids): client for client in self._clients}
                calls = {request: self._begin(client, request) for request, client in requests.items()}
                for request, call in calls.items():
                    self._finish(call, request)

    def again(self) -> None:
        """Retries after another client's request: in the same region, in another one, and of the oldest request."""
        one = self._clients[0]
        other = self._clients[-1]
        with self._trial("two new requests are made one after the other, and then requests are repeated"):
            similar = next(self._ids)
            request = f"{similar}000"  # a new id may be part of an earlier one
            self._ask(one, request)
            self._ask(other, similar)
            self._ask(one, request)
            self._ask(other, request)
            self._ask(other, "request-1")

    def paused(self) -> None:
        """Pause a request after its first call, the next request after its second call, and so on. Then after many."""
        for pause in pauses():
            self._interrupt("a request is paused, and others overtake it", pause)
        rivals: dict[str, RunningCall] = {}

        def begin_rival() -> Future[object]:
            request = next(self._ids)
            rivals[request] = self._begin(self._clients[1], request)
            return rivals[request].future

        with self._trial("a request is overtaken many times in a row"):
            slow = next(self._ids)
            self._finish(self._begin(self._clients[0], slow, Overtaking(begin_rival)), slow)
            for request, call in rivals.items():
                self._finish(call, request)

    def lost(self) -> None:
        """Each change in ZooKeeper in turn loses its reply or its request, once or many times in a row."""
        for loss in losses():
            self._interrupt("messages to or from ZooKeeper are lost", loss)
        if not self.interruptions:
            expected = "all state is in ZooKeeper, because real regions share no Python variables"
            raise self.case.wrong("Your function changes nothing in ZooKeeper.", expected)

    def _interrupt(self, situation: str, fault: Interruption) -> None:
        """Let other clients make requests while the first one is interrupted."""
        request = next(self._ids)
        with self._trial(situation):
            call = self._begin(self._clients[0], request, fault)
            if call.is_interrupted:
                self.interruptions += 1
                self._ask(self._clients[1], next(self._ids))
                if not fault.lose:  # its user has timed out, and retries elsewhere
                    self._ask(self._clients[-1], request)
            self._finish(call, request)

    @contextmanager
    def _trial(self, situation: str) -> Iterator[None]:
        """Begin a case, and demand numbers without a gap at its end."""
        self.case = CheckCase(
            f"{situation}. The next free number is {len(self.answers) + 1}", self._expected, OF_ZOOKEEPER
        )
        yield
        numbers = {number for _, number in self.answers}
        if missing := set(range(1, len(numbers) + 1)) - numbers:
            raise self.case.wrong(f"No request has number {min(missing)}.")

    def _ask(self, client: WatchedClient, request: str) -> None:
        self._finish(self._begin(client, request), request)

    def _begin(self, client: WatchedClient, request: str, fault: Interruption | None = None) -> RunningCall:
        label = self._label.format(region=client.region, request=request)
        client.zk.lags_before_zxid = self._newest_zxid
        return self.case.begin(client, label, partial(self._function, client, request), fault)

    def _finish(self, call: RunningCall, request: str) -> None:
        """Wait for a request's number and record it. Raises `Wrong` if the call fails or the number is wrong."""
        answer = self.case.finish(call)
        self._newest_zxid = max(self._newest_zxid, call.client.zk.last_zxid)
        if not isinstance(answer, Integral):
            raise self.case.wrong(f"Your function returned {answer!r} instead of a number.")
        number = int(answer)
        earlier = sorted(self.answers)
        self.answers.add((request, number))
        try:
            self._examine(call.client, request, number)
        except Wrong as wrong:
            raise self.case.wrong(str(wrong)) from wrong
        for other, its in earlier:
            if other == request and its != number:
                raise self.case.wrong(f"One request has two numbers: {request} got {its} and then {number}.")
            if other != request and its == number:
                raise self.case.wrong(f"Two requests have one number: {other} and {request} both got {number}.")
