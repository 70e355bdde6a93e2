"""Runs a reader's code with a time limit, because it may wait forever. Time at a breakpoint does not count.

It notices pdb and JupyterLab's debugger, so that a person at a prompt is not taken for code that never ends.
"""

import pdb
import sys
import threading
import traceback
from bdb import Bdb
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import FIRST_EXCEPTION, Future, wait
from contextlib import closing, contextmanager
from itertools import chain
from threading import Event
from types import CodeType
from typing import Any

from pghc.errors import BadInput
from pghc.host.concurrency import Worker
from pghc.lab.notebook.shell import current_shell

THREAD_NAME = "reader's code"
_TICK_SECONDS = 0.1


class Stuck(BadInput):
    """A reader's function has not returned in time."""


def in_thread[T](work: Callable[[], T]) -> Future[T]:
    """Begin ``work`` in a thread. Unlike the thread of an executor, it does not keep the kernel from ending."""
    with closing(Worker(THREAD_NAME)) as worker:
        return worker.submit(work)


def ends_within(running: Future[Any], seconds: float) -> bool:
    """Wait for a call of the reader's function. False if it is still running after ``seconds``."""
    return any(wait([running], tick).done for tick in _ticks(seconds))


def is_set_within(event: Event, seconds: float) -> bool:
    """Wait for an event that the reader's function causes. False if it has not come after ``seconds``."""
    return any(event.wait(tick) for tick in _ticks(seconds))


def in_threads[T](work: Mapping[str, Callable[[], T]], seconds: float) -> dict[str, T]:
    """By region, the results of functions that run at the same time. Raises their first error, or `Stuck`."""
    running = {region: in_thread(each) for region, each in work.items()}
    for tick in _ticks(seconds):
        done, unfinished = wait(running.values(), timeout=tick, return_when=FIRST_EXCEPTION)
        for each in done:
            each.result()
        if not unfinished:
            break
    if stuck := [region for region, each in running.items() if not each.done()]:
        what = f"your function has not returned in {' and '.join(stuck)} after {seconds:g} s, and may still write"
        raise Stuck(what, "Give each of its loops an end. To stop it, restart the kernel.")
    return {region: each.result() for region, each in running.items()}


def _ticks(seconds: float) -> Iterator[float]:
    """Short waits that add up to ``seconds``. They read no clock, because a debugger may stop this thread, too."""
    while seconds > 0:
        tick = min(seconds, _TICK_SECONDS)
        yield tick
        if not _is_at_breakpoint():
            seconds -= tick


# Debuggers

#: A debugger has shown itself in the current block of `allowing_debuggers`.
_was_seen = threading.Event()


class _OnePrompt:
    """Lets ``breakpoint()`` stop only one thread at a time.

    A kernel has one keyboard. So while the thread that has stopped lives, the others pass their breakpoints.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None

    def stop(self) -> None:
        with self._lock:
            if self._thread is None or not self._thread.is_alive():
                self._thread = threading.current_thread()
        if self._thread is threading.current_thread():
            pdb.Pdb().set_trace(sys._getframe(1))


@contextmanager
def allowing_debuggers() -> Iterator[None]:
    """Let ``breakpoint()`` stop in the block. A kernel ignores that call while JupyterLab's debugger is off."""
    hook = sys.breakpointhook
    kernel = _kernel()
    _was_seen.clear()
    if getattr(getattr(kernel, "debugger", None), "is_started", False):
        _was_seen.set()
    elif kernel and kernel.get_parent().get("content", {}).get("allow_stdin"):
        sys.breakpointhook = _OnePrompt().stop
    elif kernel:  # no person is there, as in marking, so a forgotten breakpoint must do no harm
        sys.breakpointhook = lambda *_, **__: None
    try:
        yield
    finally:
        sys.breakpointhook = hook
        _was_seen.clear()


def is_debugging() -> bool:
    """Whether a debugger is active. pdb counts as active from its first output to the end of the check."""
    if isinstance(getattr(sys.gettrace(), "__self__", None), Bdb):
        _was_seen.set()
    if sys.monitoring.get_tool(sys.monitoring.DEBUGGER_ID) == "bdbtracer":
        _was_seen.set()
    return _was_seen.is_set()


def _is_at_breakpoint() -> bool:
    """Whether a debugger has stopped some thread, and waits for its user."""
    if getattr(getattr(_kernel(), "debugger", None), "stopped_threads", None):
        return True
    return any(code.co_filename == pdb.__file__ for code in chain(*code_by_thread().values()))


def offer_post_mortem(error: BaseException) -> None:
    """Let ``%debug`` and ``pdb.pm()`` find this exception, as if it had not been caught."""
    sys.last_type, sys.last_value, sys.last_traceback = type(error), error, error.__traceback__
    sys.last_exc = error


def _kernel() -> Any:
    return getattr(current_shell(), "kernel", None)


# The stacks of other threads


def code_by_thread() -> dict[int, list[CodeType]]:
    """The functions on each thread's stack."""
    return {
        ident: [frame.f_code for frame, _ in traceback.walk_stack(innermost)]
        for ident, innermost in sys._current_frames().items()
    }
