"""Shows only the beginning of what a reader's function prints in a check, which may call it thousands of times."""

from __future__ import annotations

import io
import os
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager, redirect_stderr, redirect_stdout
from typing import Any, TextIO

from pghc.lab._extras import current_shell

#: With this much output, the verdict is still on the screen.
LINES = 20
CHARACTERS = 2000
DISPLAYS = 5


def is_graded() -> bool:
    """Whether nbgrader runs this notebook."""
    return os.environ.get("NBGRADER_EXECUTION") in ("autograde", "validate")


@contextmanager
def short_output() -> Iterator[None]:
    """Cut what the block prints in any thread, and what it displays in this one."""
    for_errors = sys.stdout if is_graded() else sys.stderr  # nbgrader gives no point for text on standard error
    with (
        closing(_Beginning(sys.stdout)) as output,
        closing(_Beginning(for_errors)) as errors,
        redirect_stdout(output),
        redirect_stderr(errors),
        _few_displays(),
    ):
        yield


@contextmanager
def _few_displays() -> Iterator[None]:
    shell = current_shell()
    if getattr(shell, "kernel", None) is None:  # outside a notebook, `display` prints
        yield
        return
    count = 0

    def first_few(message: dict[str, Any]) -> dict[str, Any] | None:
        nonlocal count
        count += message["msg_type"] == "display_data"
        return message if count <= DISPLAYS else None

    shell.display_pub.register_hook(first_few)
    try:
        yield
    finally:
        shell.display_pub.unregister_hook(first_few)
        if count > DISPLAYS:
            sys.stdout.write("... The check hides the rest of what your answer displays.\n")


class _Beginning(io.TextIOBase):
    """Passes text on to ``stream`` up to the limits, and then says once that there was more."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        self._shown = ""
        self._is_cut = False

    def write(self, text: str) -> int:
        if self.closed:  # a handler of `logging` keeps the stream that it has found
            self._stream.write(text)
        elif not self._is_cut:
            lines = (self._shown + text)[:CHARACTERS].splitlines(keepends=True)
            fitting = "".join(lines[:LINES]).removeprefix(self._shown)
            self._shown += fitting
            self._stream.write(fitting)
            if fitting != text:
                self._is_cut = True
                self._stream.write("\n... The check hides the rest of what your answer prints.\n")
        return len(text)

    def flush(self) -> None:
        if not self._stream.closed:
            self._stream.flush()
