"""The source of a view: a running cluster or a file."""

from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from pghc.cluster.interface import Backend
from pghc.errors import BadInput
from pghc.lab.live.control import Control, hello
from pghc.lab.live.events import Stream
from pghc.lab.live.observer import Observer
from pghc.lab.live.saved import load_saved, save

#: Seconds between two deliveries.
PACE = 0.1


class Show:
    """The source of a live view: the events of a running cluster or of a recording.

    ``view``: what a client needs before the first event of ``stream``.
    """

    def __init__(self, view: dict[str, Any], stream: Stream, close: Callable[[], None] = lambda: None) -> None:
        self.view, self.stream, self.close = view, stream, close
        self.backend: Backend | None = None
        self.control: Control | None = None
        self.need: Callable[[bool], None] = lambda _: None  # says whether its user needs new events

    def do(self, order: Any) -> None:
        """Start an order of a button. Raises `BadInput`."""
        if self.control is None:
            raise BadInput("this is a replay of a recording", "`pghc watch` shows a running cluster.")
        if not isinstance(order, dict):
            raise BadInput("an order must be a JSON object")
        self.control.do(order)

    def save(self, path: Path) -> str:
        """Write the events as a history. Returns a warning if a region could not be read. Raises `BadInput`."""
        if self.backend is None or self.control is None:
            raise BadInput("this is a replay, and its file exists already")
        return save(self.backend, self.stream, self.control.history, path)


def watch(backend: Backend) -> Show:
    """Watch the running cluster of ``backend``. The caller closes the result. Raises `NotRunning`."""
    with ExitStack() as stack:
        show = Show(hello(backend), Stream())
        observer = stack.enter_context(Observer(backend, show.stream))
        show.backend, show.control = backend, Control(backend, show.stream, observer)
        stack.callback(show.control.close)
        show.close = stack.pop_all().close
        return show


def replay(path: Path) -> Show:
    """Play a history. Needs no cluster. Raises `BadInput`."""
    return Show(*load_saved(path))
