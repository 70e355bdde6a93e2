"""One case of a check on real servers. It notes each step, so that a failure comes with its counterexample."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from typing import Literal

from kazoo.exceptions import ConnectionLoss

from pghc.errors import raised
from pghc.lab._course.captured_prints import new_case
from pghc.lab._course.checking import Wrong
from pghc.lab._course.interruptible_clients import Client, Interruption
from pghc.lab._notebook.time_limits import ends_within, in_thread, is_set_within

Work = Callable[[], object]
Loss = Literal["request", "reply"] | None

LOSSES: tuple[Loss, ...] = ("reply", "request")
ANSWER_SECONDS = 20.0
ATTEMPTS = 3
#: A function that polls has no last call, so only this many are interrupted.
MOST_CALLS = 12


class CheckCase:
    """One case of a check, which calls the reader's function and keeps the steps for a counterexample.

    ``description``: for the line of progress. The calls of the ``watched`` clients become steps.
    """

    def __init__(self, description: str, watched: Iterable[Client] = ()) -> None:
        new_case(description)
        self.steps: list[str] = []
        for client in watched:
            client._tell = client._tell_sql = self.note

    def note(self, sentence: str) -> None:
        self.steps.append(sentence)

    def wrong(self, what: str) -> Wrong:
        """The failure ``what``, with the steps so far."""
        return Wrong(with_steps(what, self.steps))

    def call(self, work: Work) -> object:
        """Call the reader's function in a thread, and return its result. Raises `Wrong` if it fails or hangs."""
        return self.result(in_thread(lambda: _with_retries(work)))

    def interrupt(self, client: Client, interruption: Interruption, work: Work) -> Future[object]:
        """Begin ``work``, and return once it is paused or has ended. `resume` gives its result."""
        client.interruption = interruption
        running = in_thread(lambda: _with_retries(work))
        running.add_done_callback(lambda _: interruption.reached.set())
        is_set_within(interruption.reached, ANSWER_SECONDS)
        if interruption.call:
            what = f"loses the {interruption.lose} of" if interruption.lose else "is paused after"
            self.note(f"Your function {what} {interruption.call}.")
        else:
            client.interruption = None
            ends_within(running, ANSWER_SECONDS)
        self.end_session(client)
        return running

    def resume(self, client: Client, running: Future[object]) -> object:
        """Let the interrupted function continue. After a lost message, it is called again unless it retries itself."""
        if interruption := client.interruption:
            self.note(f"The interrupted call continues{' with ConnectionLoss' if interruption.lose else ''}.")
            interruption.resumed.set()
        result = self.result(running)
        client.interruption = None
        return result

    def end_session(self, client: Client) -> None:
        """Let the client's session expire, if that changes anything."""
        if client.has_ephemeral_nodes:
            client.expire_session()
            self.note(f"The session in {client.region} expires, and ZooKeeper deletes its ephemeral nodes.")

    def result(self, running: Future[object]) -> object:
        """Wait for the result of the reader's function. Raises `Wrong` if it fails or hangs."""
        if not ends_within(running, ANSWER_SECONDS):
            raise self.wrong(f"Your function did not return within {ANSWER_SECONDS:g} s.")
        error = running.exception()
        if isinstance(error, NotImplementedError):
            raise error
        if error:
            raise self.wrong(f"Your function raised {raised(error)}.") from error
        return running.result()


def with_steps(failure: str, steps: Iterable[str]) -> str:
    """The failure, and below it the numbered steps that led to it."""
    lines = [f"{number}. {sentence}" for number, sentence in enumerate(steps, 1)]
    return "\n".join([failure, *lines])


def interruptions(lose: Loss, most: int = MOST_CALLS) -> Iterator[Interruption]:
    """Yield an interruption of the first call, of the second, and so on, until a function ends without meeting one."""
    for at in range(1, most + 1):
        interruption = Interruption(at, lose)
        yield interruption
        if interruption.call is None:
            return


def _with_retries(work: Work) -> object:
    for _ in range(ATTEMPTS - 1):
        with suppress(ConnectionLoss):
            return work()
    return work()
