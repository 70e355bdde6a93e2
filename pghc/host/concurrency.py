"""Threads, polling with a timeout, and a base class for objects that must be closed.

The caller can give up most of these threads, if their code hangs or Ctrl-C is pressed.
"""

import queue
import threading
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import Self


class Worker:
    """One thread for one call after another. Unlike that of an executor, it does not keep Python from ending."""

    def __init__(self, name: str) -> None:
        self._work: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        threading.Thread(target=self._serve, name=name, daemon=True).start()

    def submit[Result](self, work: Callable[[], Result]) -> Future[Result]:
        future: Future[Result] = Future()

        def report() -> None:
            """Do the work, and store its result or exception in the future."""
            try:
                future.set_result(work())
            except BaseException as error:
                future.set_exception(error)

        self._work.put(report)
        return future

    def close(self) -> None:
        """Let the thread end after the submitted work. Does not wait for it."""
        self._work.put(None)

    def _serve(self) -> None:
        while work := self._work.get():
            work()


def in_parallel[Item, Result](ask: Callable[[Item], Result], items: Iterable[Item]) -> list[Result]:
    """The answer for each item, each from its own thread. An error or Ctrl-C does not wait for the other threads."""
    answers = []
    for item in items:
        worker = Worker("question")
        answers.append(worker.submit(partial(ask, item)))
        worker.close()
    return [answer.result() for answer in answers]


def in_parallel_to_end[Item, Result](do: Callable[[Item], Result], items: Collection[Item]) -> list[Result]:
    """As `in_parallel`, but an error or Ctrl-C waits for the calls that have begun."""
    with ThreadPoolExecutor(len(items) or 1) as pool:
        return list(pool.map(do, items))


def polls(seconds: float, every: float = 0.02) -> Iterator[None]:
    """Yield at once, and then after each sleep of ``every`` seconds, until ``seconds`` have passed."""
    deadline = time.monotonic() + seconds
    yield
    while time.monotonic() <= deadline:
        time.sleep(every)
        yield


class Closing:
    """A context manager that calls the subclass's ``close`` at the end of the ``with`` block."""

    def close(self) -> None:
        raise NotImplementedError

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
