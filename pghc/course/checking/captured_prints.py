"""Holds back what a reader's code prints in a check, and keeps only that of the current case.

A check may call the code thousands of times. It calls `new_case` before each case, and stops at the first one that
fails. So what is left at the end belongs to the counterexample. While a debugger is active, all output passes.
"""

import io
import logging
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, redirect_stderr, redirect_stdout
from typing import Any

from pghc.lab.notebook.shell import current_shell
from pghc.lab.notebook.time_limits import is_debugging

#: Of a longer output, these first and last lines are shown. With them, the verdict is still on the screen.
FIRST_LINES, LAST_LINES = 5, 15
LINE_CHARACTERS = 400
#: A loop may print without end. A case keeps this many pieces of text from its beginning, and from its end.
KEPT_PIECES = 2000


class Output(io.TextIOBase):
    """Replaces standard output and standard error. ``describe`` gets the description of each case."""

    def __init__(self, describe: Callable[[str], None]) -> None:
        self.describe = describe
        self.was_used = False
        self.keeps_case = False
        self._pieces: list[str] = []
        self._screen = sys.stdout

    def write(self, text: str) -> int:
        if self.closed:  # the reader's code has kept this stream after its check
            return sys.stdout.write(text)
        if is_debugging():
            self._screen.write(self.text())  # this case's output before its breakpoint
            self._pieces, self.was_used = [], False
            return self._screen.write(text)
        self.was_used = True
        self._pieces.append(text)
        if len(self._pieces) > 3 * KEPT_PIECES:
            self._pieces[KEPT_PIECES:-KEPT_PIECES] = ["\n...\n"]
        return len(text)

    def flush(self) -> None:
        if not self.closed and is_debugging():
            self._screen.flush()

    def text(self) -> str:
        return "".join(self._pieces)

    def begin_with(self, text: str) -> None:
        """Replace all captured output with this text."""
        self._pieces = [text]


#: Those of the running checks. The reader's code may itself call a check.
_outputs: list[Output] = []


def is_graded() -> bool:
    """Whether nbgrader runs this notebook."""
    return os.environ.get("NBGRADER_EXECUTION") in ("autograde", "validate")


def new_case(description: str = "", *, printed: str = "") -> None:
    """Begin a case of a check, so that a red result shows only what this case has printed.

    A long check shows ``description`` as its progress. ``printed``: earlier output that belongs to this case.
    """
    if _outputs and not _outputs[-1].keeps_case:
        _outputs[-1].begin_with(printed)
        if description:
            _outputs[-1].describe(description)


@contextmanager
def one_case() -> Iterator[None]:
    """Begin a case that lasts for the whole block, even if its parts call `new_case`."""
    new_case()
    output = _outputs[-1]
    output.keeps_case = True
    try:
        yield
    finally:
        output.keeps_case = False


def printed() -> str:
    """All that the current case has printed."""
    return _outputs[-1].text() if _outputs else ""


def excerpt(text: str) -> str:
    """The text, without its middle if it is long."""
    lines = text.rstrip().splitlines()
    left_out = len(lines) - FIRST_LINES - LAST_LINES
    if left_out > 1:
        lines[FIRST_LINES:-LAST_LINES] = ["... The check hides the lines in between."]
    return "\n".join(map(_shorten_line, lines))


def _shorten_line(line: str) -> str:
    return line if len(line) <= LINE_CHARACTERS else f"{line[:LINE_CHARACTERS]} ..."


@contextmanager
def held_back(tell: Callable[[str], None]) -> Iterator[Output]:
    """Collect what the block prints or logs in any thread, and what it displays in this one."""
    output = Output(tell)
    with output, _logging_to(output), redirect_stdout(output), redirect_stderr(output), _displays_as_text(output):
        _outputs.append(output)
        try:
            yield output
        finally:
            _outputs.remove(output)


@contextmanager
def _logging_to(output: Output) -> Iterator[None]:
    """Redirect the console's log handlers, because each keeps the stream that it found when it was made."""
    loggers = [logging.root, *logging.root.manager.loggerDict.values()]
    with ExitStack() as stack:
        for logger in loggers:
            for handler in getattr(logger, "handlers", ()):  # a placeholder has none
                if type(handler) is logging.StreamHandler and handler.stream in (sys.stdout, sys.stderr):
                    stack.callback(handler.setStream, handler.setStream(output))
        yield


@contextmanager
def _displays_as_text(output: Output) -> Iterator[None]:
    """Let `display` print, as it does outside a notebook."""
    shell = current_shell()
    if getattr(shell, "kernel", None) is None:
        yield
        return

    def hold_back(message: dict[str, Any]) -> dict[str, Any] | None:
        """Capture a display message as plain text instead of showing it, except in a debugger."""
        if is_debugging():
            return message
        if text := message["content"].get("data", {}).get("text/plain"):
            output.write(f"{text}\n")
        return None

    shell.display_pub.register_hook(hold_back)
    try:
        yield
    finally:
        shell.display_pub.unregister_hook(hold_back)
