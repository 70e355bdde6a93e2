"""Stops a reader's function that never returns, while a check calls it in the main thread.

A timer looks at the stack now and then, so the calls cost nothing extra: a search makes millions of them. Checks that
call the function in other threads have their own time limits (`pghc.lab._notebook.time_limits`).
"""

from __future__ import annotations

import inspect
import signal
import threading
import time
import traceback
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from textwrap import shorten
from types import CodeType, FrameType, FunctionType

from pghc.lab._notebook.debuggers import is_debugging

#: The limits of one call. A loop that computes reaches the first, and a loop that sleeps the second.
PROCESSOR_SECONDS = 3.0
SECONDS = 20.0
TICK_SECONDS = 0.25


class Endless(BaseException):
    """A reader's function was stopped. It is no Exception, which the function's loop might catch."""


@contextmanager
def stopping_endless(answers: Iterable[object]) -> Iterator[None]:
    """Raise `Endless` in a call of any function among ``answers`` that exceeds the limits."""
    codes = {answer.__code__ for answer in answers if isinstance(answer, FunctionType)}
    if not codes or is_debugging() or threading.current_thread() is not threading.main_thread():
        yield
        return
    began = time.monotonic()
    left, interval = signal.setitimer(signal.ITIMER_REAL, 0)  # the caller may have an alarm of its own
    handler = signal.signal(signal.SIGALRM, _CallTimer(codes).look)
    signal.setitimer(signal.ITIMER_REAL, TICK_SECONDS, TICK_SECONDS)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, handler)
        if left:
            signal.setitimer(signal.ITIMER_REAL, max(left - (time.monotonic() - began), TICK_SECONDS), interval)


class _CallTimer:
    """Remembers since when the current call of the reader's function has been on the stack."""

    def __init__(self, codes: Collection[CodeType]) -> None:
        self._codes = codes
        self._call: FrameType | None = None
        self._since = self._processor_since = 0.0

    def look(self, _signal: int, innermost: FrameType | None) -> None:
        """Handle a tick of the timer, and raise `Endless` if the current call has exceeded a limit."""
        if is_debugging():  # a step of the debugger must not lead into this handler, either
            signal.setitimer(signal.ITIMER_REAL, 0)
            return
        stack = traceback.walk_stack(innermost)
        calls = [frame for frame, _ in stack if frame.f_code in self._codes]
        call = calls[-1] if calls else None
        if call is None or call is not self._call:
            self._call, self._since, self._processor_since = call, time.monotonic(), time.thread_time()
            return
        seconds = time.monotonic() - self._since
        if seconds > SECONDS or time.thread_time() - self._processor_since > PROCESSOR_SECONDS:
            raise Endless(f"{_describe_call(call)} was stopped after {seconds:.0f} s. Give each of its loops an end.")


def _describe_call(call: FrameType) -> str:
    """The call with the current values of its arguments."""
    names = inspect.getargvalues(call).args
    arguments = [f"{name}={shorten(repr(call.f_locals.get(name)), 200)}" for name in names]
    return f"{call.f_code.co_name}({', '.join(arguments)})"
