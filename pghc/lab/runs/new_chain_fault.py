"""Starts a new chain during a run, as a fault, and keeps the part of the history that can still be judged."""

import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Self

from pghc.app.histories.history import Event, Recorder, read_history
from pghc.app.histories.merge import merge
from pghc.errors import ClusterError, PghcError
from pghc.lab.runs.chains import begin_chain
from pghc.topology import View

RETRY_SECONDS = 0.5


class ChainBeginner:
    """Begins a chain in a thread. Servers may be down, so it retries until the end of its ``with`` block."""

    def __init__(self, views: Sequence[View]) -> None:
        self._closed = threading.Event()
        self._pool = ThreadPoolExecutor(1)
        self._span = self._pool.submit(self._begin, views)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._closed.set()
        self._pool.shutdown()

    def span(self, timeout: float) -> tuple[int, int]:
        """When it started and ended, in nanoseconds of the monotonic clock. Raises `ClusterError`."""
        try:
            return self._span.result(timeout)
        except TimeoutError as error:
            raise ClusterError(
                f"could not start a new chain during the run within {timeout:g} s",
                "The regions may hold different chains. `pghc begin` begins a new one in all of them.",
            ) from error

    def _begin(self, views: Sequence[View]) -> tuple[int, int]:
        """Begin a chain, retrying until closed. Returns the start and end times in monotonic nanoseconds."""
        started = time.monotonic_ns()
        while True:
            try:
                begin_chain(views)
            except PghcError:
                if self._closed.wait(RETRY_SECONDS):
                    raise
            else:
                return started, time.monotonic_ns()


def leave_out(part: Path, begun: Sequence[tuple[int, int]]) -> Path:
    """The history of one process without what concerns earlier chains: a new file, or ``part`` itself.

    ``begun``: the `ChainBeginner.span` of each new chain.
    """
    if not begun:
        return part
    whole = part.with_name(f"{part.name}.whole")
    merge([part], whole)  # drops a last line that was cut short
    first = min(start for start, _ in begun)
    last = max(end for _, end in begun)
    rest = part.with_name(f"{part.name}.rest")
    now = 0
    with Recorder(rest, clock=lambda: now) as recorder:
        for event in sorted(_of_new_chain(read_history(whole), first, last), key=lambda event: event.time):
            now = event.time
            _record(recorder, event)
    return rest


def _of_new_chain(events: Iterable[Event], first: int, last: int) -> Iterator[Event]:
    """The events that may concern the chain that started between the times ``first`` and ``last``.

    An append that was in flight then went to either chain, so it becomes indefinite. Such a read is left out. Later
    requests are those of new clients, because the entries that the old ones have seen are gone.
    """
    in_flight: dict[tuple[str, str, str | None], Event] = {}
    for event in events:
        operation = (event.process, event.op, event.request_id)
        if event.type == "invoke" and event.time <= last:
            in_flight[operation] = event
        elif invocation := in_flight.pop(operation, None):
            if event.op == "append" and event.time >= first:
                yield invocation
                yield event._replace(type="info", value=None, error="a new chain started meanwhile")
        else:
            yield event._replace(process=f"{event.process}'")
    yield from in_flight.values()


def _record(recorder: Recorder, event: Event) -> None:
    request = (event.process, event.region, event.op, event.request_id, event.node or "")
    match event.type:
        case "invoke":
            recorder.invoke(*request, event.value)
        case "ok":
            recorder.ok(*request, event.value)
        case "fail":
            recorder.fail(*request, event.error or "")
        case _:
            recorder.info(*request, event.error or "")
