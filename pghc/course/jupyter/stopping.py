"""Lets the browser's tabs save their files before the server stops, by a signal or by File > Shut Down.

Each tab keeps a WebSocket open, and sends the list of its unsaved files whenever that changes. Any message to a tab
makes it save, and answer with that list. The message's text, if it has one, is shown to the student.

A tab that is about to close has no time for a save. It sends each unsaved file with a draft, and the server saves the
drafts when the WebSocket closes. If the student stays, the tab saves as usual, and its next list has no drafts.
"""

import asyncio
import json
import os
import signal
from collections.abc import Callable
from contextlib import suppress
from types import FrameType
from typing import Any

from jupyter_server.auth.decorator import authorized, ws_authenticated
from jupyter_server.base.handlers import JupyterHandler
from jupyter_server.base.websocket import WebSocketMixin
from jupyter_server.serverapp import ServerApp
from jupyter_server.services.shutdown import ShutdownHandler
from jupyter_server.utils import url_path_join
from tornado import web
from tornado.websocket import WebSocketClosedError, WebSocketHandler

from pghc.course.jupyter.saving import KeepingFiles

#: For a usual save. Another Ctrl-C does not shorten this time, because Jupyter's users press it twice by habit.
SAVE_SECONDS = 5.0
#: For the student to answer a dialog in the browser.
STUDENT_SECONDS = 60.0
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Tabs:
    """The tabs that are connected to a server."""

    def __init__(self) -> None:
        self.unsaved: dict[TabSocket, list[str]] = {}
        self.asked: set[TabSocket] = set()
        self.is_given_up = False

    async def save(self) -> None:
        """Wait until all files are saved. If the wait ends before that, name the unsaved files."""
        self._ask("")
        await _wait_until(lambda: not self.asked and not self._names(), SAVE_SECONDS)
        if not self._names():
            return
        self.is_given_up = False
        self._warn(
            f"Not saved yet: {self._names()}. Look for a dialog in the browser. "
            f"The lab waits up to {STUDENT_SECONDS:g} s. Ctrl-C stops it now."
        )
        await _wait_until(lambda: self.is_given_up or not self._names(), STUDENT_SECONDS)
        if self._names():
            self._warn(f"Not saved: {self._names()}. To save, keep the browser's tab open, and start the lab again.")

    def _names(self) -> str:
        names = ", ".join(sorted({name for names in self.unsaved.values() for name in names}))
        return "".join(letter if letter.isprintable() else "?" for letter in names)

    def _warn(self, text: str) -> None:
        with suppress(OSError):  # the terminal's window may have been closed
            os.write(2, f"\n{text}\n".encode())  # past all buffers: a signal may have come during a print
        self._ask(text)

    def _ask(self, text: str) -> None:
        for tab in self.unsaved:
            with suppress(WebSocketClosedError):
                tab.write_message(text)
                self.asked.add(tab)


class TabSocket(WebSocketMixin, WebSocketHandler, JupyterHandler):
    """The connection of one tab."""

    def initialize(self, tabs: Tabs) -> None:
        self.tabs = tabs
        self.drafts: dict[str, dict[str, Any]] = {}

    @ws_authenticated
    @authorized("write", "contents")  # type: ignore[untyped-decorator]
    async def get(self, *args: Any, **kwargs: Any) -> None:  # type: ignore[override]
        await super().get(*args, **kwargs)

    def on_message(self, message: str | bytes) -> None:
        report = json.loads(message)
        self.tabs.unsaved[self] = [str(name) for name in report]
        self.drafts = report if isinstance(report, dict) else {}
        self.tabs.asked.discard(self)

    def on_close(self) -> None:
        self.tabs.asked.discard(self)
        if self.drafts:
            self.saving = asyncio.create_task(self._save_drafts())
        else:
            self.tabs.unsaved.pop(self, None)

    async def _save_drafts(self) -> None:
        """Meanwhile the files count as unsaved, so that the server does not stop."""
        files = self.contents_manager
        for path, draft in self.drafts.items():
            try:
                if isinstance(files, KeepingFiles):  # the user's settings may name another class
                    await files.save_draft(draft, path)
            except (web.HTTPError, OSError) as error:
                self.log.error("PGHC: a closed tab's last changes to %r are not saved: %s", path, error)  # noqa: TRY400 (it names the cause)
        self.tabs.unsaved.pop(self, None)


class SavingShutdown(ShutdownHandler):
    """File > Shut Down, and ``jupyter lab stop``."""

    def initialize(self, tabs: Tabs) -> None:
        self.tabs = tabs

    @web.authenticated
    @authorized
    async def post(self) -> None:
        await self.tabs.save()
        await super().post()  # type: ignore[misc]


def save_before_stopping(server: ServerApp) -> None:
    """Make the server wait for its tabs. Call this after Jupyter has set its signal handlers."""
    tabs = Tabs()
    routes = {"pghc/unsaved": TabSocket, "api/shutdown": SavingShutdown}
    server.web_app.add_handlers(
        ".*$", [(url_path_join(server.base_url, path), handler, {"tabs": tabs}) for path, handler in routes.items()]
    )
    _delay_signals(server.io_loop.asyncio_loop, tabs)  # type: ignore[attr-defined]


def _delay_signals(loop: asyncio.AbstractEventLoop, tabs: Tabs) -> None:
    """Give a signal to its present handler only after the tabs have saved."""
    handlers = {number: signal.getsignal(number) for number in SIGNALS if signal.getsignal(number) != signal.SIG_IGN}
    is_saving = False

    async def save_and_pass_on(number: int) -> None:
        await tabs.save()
        for each, handler in handlers.items():
            signal.signal(each, handler)
        loop.call_soon(signal.raise_signal, number)  # its handler may raise, which ends the loop

    def receive(number: int, _frame: FrameType | None) -> None:
        nonlocal is_saving
        tabs.is_given_up = True
        if not is_saving:
            is_saving = True
            asyncio.run_coroutine_threadsafe(save_and_pass_on(number), loop)

    for number in handlers:
        signal.signal(number, receive)


async def _wait_until(condition: Callable[[], bool], seconds: float) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while not condition():
                await asyncio.sleep(0.05)
