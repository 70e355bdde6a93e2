"""The live view as a widget. It needs no port, so it also works in a hosted notebook."""

import threading
import time
import warnings
from collections.abc import Callable
from pathlib import Path
from typing import Any

import anywidget
import traitlets
from IPython.core.getipython import get_ipython
from msgspec.json import decode

from pghc.errors import BadInput
from pghc.lab.live.bundle import script, style
from pghc.lab.live.show import PACE, Show


class Watch(anywidget.AnyWidget):
    """The live view in a notebook, until `close` or until the kernel ends.

    The view is updated while a cell runs. Its buttons work only when no cell runs. Without an open view it sends
    nothing, so a hub sees an idle server. It then reads the cluster only while cells run, for `save`.
    """

    _esm = script()
    _css = style()
    _hello = traitlets.Dict().tag(sync=True)

    def __init__(self, show: Show) -> None:
        super().__init__(_hello=show.view)
        self._show = show
        self._ended = threading.Event()
        self._new = threading.Event()  # a new view needs all events
        self._views = 0  # how many outputs show this widget
        self._thread: threading.Thread | None = None
        self._presence = _Presence(show.need)
        self.on_msg(self._handle_order)

    def __repr__(self) -> str:
        return "The live view of the cluster. It appears here while the notebook runs."

    def save(self, path: str | Path) -> Path:
        """Write what the view has seen as a history. ``pghc check`` checks it, and ``pghc watch --replay`` plays it.

        Warns if the chain of a region could not be read.
        """
        if warning := self._show.save(Path(path)):
            warnings.warn(warning, stacklevel=2)
        return Path(path)

    def close(self) -> None:
        if not self._ended.is_set():
            self._ended.set()
            self._stop_delivering()
            self._presence.close()
            self._show.close()
        super().close()

    def _handle_order(self, _widget: Any, order: Any, _buffers: Any) -> None:
        if order in ({"do": "open"}, {"do": "stay"}):
            self._presence.view_has_asked()
            if order == {"do": "open"}:
                self._views += 1
                self._new.set()
            if self._thread is None or not self._thread.is_alive():
                self._new.set()
                self._thread = threading.Thread(target=self._deliver, name="watch", daemon=True)
                self._thread.start()
            return
        if order == {"do": "leave"}:  # its output was cleared
            self._views = max(self._views - 1, 0)
            if not self._views:
                self._stop_delivering()
            return
        try:
            self._show.do(order)
        except BadInput as error:
            self.send({"error": str(error)})

    def _stop_delivering(self) -> None:
        if thread := self._thread:
            self._thread = None
            thread.join(timeout=2)

    def _deliver(self) -> None:
        """Keep sending the stream's new events to the widget's views, until stopped or no view is left."""
        number: int | None = None
        while not self._ended.wait(PACE) and self._thread is threading.current_thread():
            if not self._presence.has_view():
                return
            if self._new.is_set():
                self._new.clear()
                number = 0
            if number is not None:
                begin = number == 0
                number, news = self._show.stream.since(number)
                if news:
                    now = 1000 * time.time()
                    self.send({"now": now, "begin": begin, "events": decode(b"[" + news + b"]")})


# Whether the widget is in use

#: A view asks every 5 s. After this time without a request, it counts as closed.
QUIET_SECONDS = 20.0


class _Presence:
    """Calls ``need(False)`` when the student has left, and ``need(True)`` when they are back.

    A program outside IPython has no cells, so it counts as present until it has had a view.

    A student is there while a view keeps asking for events, or while a cell runs.
    """

    def __init__(self, need: Callable[[bool], None]) -> None:
        self._need = need
        self._view_until = 0.0
        shell: Any = get_ipython()
        self._shell = shell
        self._cell_runs = self._shell is not None  # the cell that makes the widget
        self._had_view = False  # when the running cell began, or since
        self._timer: threading.Timer | None = None
        self._events = {"pre_run_cell": self._cell_begins, "post_run_cell": self._cell_ends} if self._shell else {}
        for event, listener in self._events.items():
            self._shell.events.register(event, listener)

    def has_view(self) -> bool:
        """Whether a view of the widget counts as open.

        A kernel may not hear a view while it runs a cell, so a view stays open until that cell ends.
        """
        return time.monotonic() < self._view_until or (self._cell_runs and self._had_view)

    def view_has_asked(self) -> None:
        """Count the student as present for another `QUIET_SECONDS`, because a view has asked for events."""
        self._view_until = time.monotonic() + QUIET_SECONDS
        self._had_view = True
        self._need(True)
        self._restart_idle_timer()

    def close(self) -> None:
        for event, listener in self._events.items():
            self._shell.events.unregister(event, listener)
        if self._timer:
            self._timer.cancel()

    def _cell_begins(self, _cell: object) -> None:
        self._had_view = self.has_view()
        self._cell_runs = True
        self._need(True)

    def _cell_ends(self, _result: object) -> None:
        if self._had_view:
            self._view_until = time.monotonic() + QUIET_SECONDS
        self._cell_runs = False
        self._restart_idle_timer()

    def _restart_idle_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._timer = threading.Timer(QUIET_SECONDS, self._report_if_idle)
        self._timer.daemon = True
        self._timer.start()

    def _report_if_idle(self) -> None:
        if not self._cell_runs:
            self._need(False)
