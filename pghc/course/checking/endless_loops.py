"""Stops a reader's code that never returns: in the main thread during a check, and in other threads at its end.

A timer looks at the main thread's stack now and then, so the calls cost nothing extra: a search makes millions of them.
"""

import ctypes
import inspect
import signal
import sys
import threading
import time
import traceback
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from textwrap import shorten
from types import CodeType, FrameType, FunctionType

from pghc.host.concurrency import polls
from pghc.lab.notebook.time_limits import THREAD_NAME, code_by_thread, is_debugging

#: The limits of one call. A loop that computes reaches the first, and a loop that sleeps the second.
PROCESSOR_SECONDS = 3.0
SECONDS = 20.0
TICK_SECONDS = 0.25
#: How long a check waits for the reader's threads to end.
ENDING_SECONDS = 3.0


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


def end_threads(answers: Iterable[object], older: Collection[threading.Thread]) -> bool:
    """Raise SystemExit in each thread that runs an answer or one of its inner functions, and is not among ``older``.

    Returns False if one still runs. Python cannot end a thread that waits inside C code, or that catches everything.
    """
    if threading.current_thread() is not threading.main_thread():  # the other threads may be other checks
        return True
    functions = {answer.__code__ for answer in answers if isinstance(answer, FunctionType)}
    for code in list(functions):
        functions.update(inner for inner in code.co_consts if isinstance(inner, CodeType))
    running: set[int] = set()
    for _ in polls(ENDING_SECONDS, 0.05):
        before, running = running, _threads_in(functions, older)
        if not running:
            return True
        for ident in running & before:  # most end by themselves, because their clients are closed
            ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(ident), ctypes.py_object(SystemExit))
    return False


def _threads_in(functions: set[CodeType], older: Collection[threading.Thread]) -> set[int]:
    """The ids of the new threads that are inside one of the functions, or that the check has started for them."""
    stacks = code_by_thread()
    found = set()
    for thread in set(threading.enumerate()).difference(older):
        if thread.ident in stacks and (thread.name == THREAD_NAME or functions.intersection(stacks[thread.ident])):
            found.add(thread.ident)
    return found


class _CallTimer:
    """Remembers since when the current call of the reader's function has been on the stack."""

    def __init__(self, codes: Collection[CodeType]) -> None:
        self._codes = codes
        self._call: FrameType | None = None
        self._stopped: FrameType | None = None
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
            endless = Endless(f"{describe_call(call)} was stopped after {seconds:.0f} s, in line {call.f_lineno}.")
            if call is self._stopped:  # a bare `except:` has caught it
                _raise_at_next_line(innermost, call, endless)
            self._stopped = call
            raise endless


def _raise_at_next_line(innermost: FrameType | None, call: FrameType, endless: Endless) -> None:
    """Raise again where the exception is caught, because a handler is outside its own ``try``."""

    def trace(_frame: FrameType, event: str, _argument: object) -> None:
        if event == "line":
            raise endless  # Python then turns tracing off

    for frame, _ in traceback.walk_stack(innermost):
        frame.f_trace = trace
        if frame is call:
            break
    sys.settrace(lambda *_: None)


def describe_call(call: FrameType) -> str:
    """The call with the current values of its arguments."""
    names = inspect.getargvalues(call).args
    arguments = [f"{name}={shorten(repr(call.f_locals.get(name)), 200)}" for name in names]
    return f"{call.f_code.co_name}({', '.join(arguments)})"
