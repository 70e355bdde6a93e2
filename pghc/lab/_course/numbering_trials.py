"""Trials of a reader's function that gives each request a number: at the same time, again, paused, and with losses.

After each trial, n requests must have the numbers 1 to n, and each request must have had only one number.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import count
from numbers import Integral

from kazoo.exceptions import ConnectionLoss, SessionExpiredError

from pghc.errors import raised
from pghc.lab._course.captured_prints import new_case
from pghc.lab._course.checking import Wrong
from pghc.lab._course.interruptible_clients import Client, Interruption
from pghc.lab._notebook.time_limits import ends_within, in_thread, is_set_within
from pghc.lab.database import Database

__all__ = ["Trials", "clients_of"]

ANSWER_SECONDS = 20.0
#: How often a request is tried before a lost connection counts as the function's fault
ATTEMPTS = 5
#: A function that polls has no last call, so only this many are interrupted
MOST_CALLS = 40


@contextmanager
def clients_of(db: Database) -> Iterator[list[Client]]:
    """One client per region."""
    with ExitStack() as stack:
        yield [stack.enter_context(closing(Client(db, region))) for region in db.regions]


class Trials:
    """Calls ``function(client, request_id)``. Each method is a trial, and raises `Wrong` with the story of it.

    ``examine(client, request_id, number)`` is called after each answer, and raises `Wrong` for what else is wrong.
    """

    def __init__(
        self,
        clients: list[Client],
        function: Callable[[Client, str], object],
        examine: Callable[[Client, str, int], None],
    ) -> None:
        self._clients = clients
        self._function = function
        self._examine = examine
        self._ids = (f"request-{n}" for n in count(1))
        self._trials = count(1)
        self._story: list[str] = []
        #: Each pair of a request id and a number that was returned
        self.answers: set[tuple[str, int]] = set()
        self.interruptions = 0

    def in_turn(self, *clients: Client) -> None:
        """One new request of each client, one after the other."""
        with self._trial():
            for client in clients:
                self._ask(client, next(self._ids))

    def together(self, rounds: int) -> None:
        """New requests of all regions at the same time."""
        for _ in range(rounds):
            with self._trial():
                self._story.append("All regions begin at the same time.")
                requests = {client: next(self._ids) for client in self._clients}
                running = {client: self._start(client, request) for client, request in requests.items()}
                for client, future in running.items():
                    self._finish(client, requests[client], future)

    def again(self) -> None:
        """Retries after another client's request: in the same region, in another one, and of the oldest request."""
        one = self._clients[0]
        other = self._clients[-1]
        with self._trial():
            request = next(self._ids)
            self._ask(one, request)
            self._ask(other, next(self._ids))
            self._ask(one, request)
            self._ask(other, request)
            self._ask(other, "request-1")

    def paused(self) -> None:
        """Pause a request after its first call, the next request after its second call, and so on."""
        for at in range(1, MOST_CALLS + 1):
            if not self._run_interrupted(Interruption(at)):
                break

    def lost(self) -> None:
        """Each change in ZooKeeper in turn loses its reply, and then its request."""
        for at in range(1, MOST_CALLS + 1):
            if not (
                self._run_interrupted(Interruption(at, "reply")) and self._run_interrupted(Interruption(at, "request"))
            ):
                break
        if not self.interruptions:
            raise Wrong("Your function changes nothing in ZooKeeper. Real regions do not share Python variables.")

    def _run_interrupted(self, interruption: Interruption) -> bool:
        """Run a trial with this interruption. Returns whether the function made enough calls to reach it."""
        victim = self._clients[0]
        request = next(self._ids)
        with self._trial():
            victim.interruption = interruption
            future = self._start(victim, request)
            future.add_done_callback(lambda _: interruption.reached.set())
            is_set_within(interruption.reached, ANSWER_SECONDS)
            if interruption.call:
                self._overtake(victim, request, interruption)
            interruption.resumed.set()
            self._finish(victim, request, future)
            victim.interruption = None
        return interruption.call is not None

    def _overtake(self, victim: Client, request: str, interruption: Interruption) -> None:
        """Let other clients make requests while ``victim`` is interrupted."""
        self.interruptions += 1
        what = f"loses the {interruption.lose} of" if interruption.lose else "is paused after"
        self._story.append(f"{victim.region} begins {request} and {what} {interruption.call}.")
        if victim.has_ephemeral_nodes:  # otherwise the end of its session would change nothing
            victim.expire_session()
            self._story.append("Its session expires.")
        self._ask(self._clients[1], next(self._ids))
        if not interruption.lose:  # its user has timed out, and retries elsewhere
            self._ask(self._clients[-1], request)
        self._story.append(f"{victim.region} continues{' with ConnectionLoss' if interruption.lose else ''}.")

    @contextmanager
    def _trial(self) -> Iterator[None]:
        """Begin a case, demand numbers without a gap at its end, and add its story to any `Wrong`."""
        self._story = []
        new_case(f"trial {next(self._trials)}")
        try:
            yield
            numbers = {number for _, number in self.answers}
            if missing := set(range(1, len(numbers) + 1)) - numbers:
                raise Wrong(f"No request has number {min(missing)}.")  # noqa: TRY301 (it needs the story, too)
        except Wrong as wrong:
            raise Wrong(f"{wrong} The trial: {' '.join(self._story)}") from wrong

    def _ask(self, client: Client, request: str) -> None:
        """Get a request's number from the reader's function, then check and record the number."""
        self._finish(client, request, self._start(client, request))

    def _start(self, client: Client, request: str) -> Future[object]:
        """Call the reader's function in a thread, with retries after a lost connection or an expired session."""

        def call_with_retries() -> object:
            for _ in range(ATTEMPTS - 1):
                with suppress(ConnectionLoss, SessionExpiredError):
                    return self._function(client, request)
            return self._function(client, request)

        return in_thread(call_with_retries)

    def _finish(self, client: Client, request: str, future: Future[object]) -> None:
        """Wait for a request's number and record it. Raises `Wrong` if the call fails or the number is wrong."""
        asks = f"{client.region} asks for {request}"
        if not ends_within(future, ANSWER_SECONDS):
            self._story.append(f"{asks} and waits.")
            raise Wrong(f"Your function did not return within {ANSWER_SECONDS:g} s.")
        if error := future.exception():
            self._story.append(f"{asks} and fails.")
            raise Wrong(f"Your function raised {raised(error)}.") from error
        answer = future.result()
        self._story.append(f"{client.region} gets {answer!r} for {request}.")
        if not isinstance(answer, Integral):
            raise Wrong(f"Your function returned {answer!r} instead of a number.")
        number = int(answer)
        earlier = sorted(self.answers)
        self.answers.add((request, number))
        self._examine(client, request, number)
        for other, its in earlier:
            if other == request and its != number:
                raise Wrong(f"One request has two numbers: {request} got {its} and then {number}.")
            if other != request and its == number:
                raise Wrong(f"Two requests have one number: {other} and {request} both got {number}.")
