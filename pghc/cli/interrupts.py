"""Ctrl-C in every command. The first one ends the command's work, and the command then cleans up: it closes, heals and
deletes what it opened, broke or made. Another Ctrl-C does not end the clean-up. After `GRACE` seconds the process ends.

SIGTERM does the same, and so does SIGHUP unless `nohup` has started the command.
"""

from __future__ import annotations  # sys.UnraisableHookArgs exists only in the stubs

import os
import signal
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import NoReturn

#: Seconds for the clean-up. The slowest part is to restart servers that were killed.
GRACE = 45
#: Seconds after its timeout within which a command can still report the error itself.
MOMENT = 0.1

code = 0  # the exit code, once a signal has ended the command's work
_installed = False
_raised = False
_deadline = 0.0  # of the clean-up
_extra = 0.0  # seconds beyond the deadline, for a report
_holds = 0
_left = ""
_limit: Limit | None = None


def install() -> None:
    """Handle signals from now on. For the main thread of a process that runs one command."""
    global _installed
    _installed = True
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, _handle_signal)
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:
        signal.signal(signal.SIGHUP, _handle_signal)
    signal.signal(signal.SIGALRM, _timer_expired)
    sys.unraisablehook = _print_unless_interruption


def finish() -> None:
    """Stop repeating the interruption, because the command's work has ended."""
    if code:
        signal.alarm(GRACE)


def leaves(text: str) -> None:
    """Set the message for an interruption from now on: what the command leaves, and what to do about that."""
    global _left
    _left = text


@contextmanager
def held() -> Iterator[None]:
    """Run this block to its end. An interruption during it is raised after it."""
    global _holds
    _holds += 1
    try:
        yield
    finally:
        _holds -= 1
    _raise_if_due()


@contextmanager
def reporting(seconds: float) -> Iterator[None]:
    """A `held` block that tells what the work has found. It gets ``seconds`` on top of the clean-up's time."""
    global _extra, _deadline
    with held():
        _extra = seconds
        try:
            yield
        finally:
            _deadline = time.monotonic() + GRACE
            _extra = 0


def sleep(seconds: float) -> None:
    """Sleep for ``seconds`` or until an interruption, also in a block that is `held`."""
    end = time.monotonic() + seconds
    while not code and (left := end - time.monotonic()) > 0:
        time.sleep(min(left, 0.1))


class Limit:
    """A moment of the monotonic clock by which this process ends, even while it waits for a server.

    ``last_words`` prints what is to be said then, and returns the exit code.
    """

    def __init__(self, end: float, last_words: Callable[[], int]) -> None:
        self.end, self.last_words = end, last_words

    @property
    def left(self) -> float:
        """The seconds that remain until the limit, at least a millisecond."""
        return max(self.end - time.monotonic(), 0.001)


@contextmanager
def limited(seconds: float, last_words: Callable[[], int]) -> Iterator[Limit]:
    """End this process unless the block ends within ``seconds``."""
    global _limit
    limit = Limit(time.monotonic() + seconds, last_words)
    if not _installed or code:  # the process is not ours to end, or it is ending already
        yield limit
        return
    _limit = limit
    signal.setitimer(signal.ITIMER_REAL, limit.left + MOMENT)
    try:
        yield limit
    finally:
        if not code:  # else the timer limits the clean-up
            signal.setitimer(signal.ITIMER_REAL, 0)


def farewell() -> str:
    """The last line of an interrupted command."""
    left = _left or "nothing is left to clean up"
    return f"Interrupted. {left[0].upper()}{left[1:]}{'' if left.endswith(('.', '`')) else '.'}"


def _handle_signal(number: int, _frame: FrameType | None) -> None:
    global code, _deadline
    if code:
        say("Still cleaning up. This ends by itself.\n")
        return
    code, _deadline = 128 + number, time.monotonic() + GRACE
    signal.alarm(1)
    _raise_if_due()


def _raise_if_due() -> None:
    """Raise the exception for a received signal once, unless interrupts are being held back."""
    global _raised
    if code and not _holds and not _raised:
        _raised = True
        raise KeyboardInterrupt if code == 128 + signal.SIGINT else SystemExit(code)


def _timer_expired(_number: int, _frame: FrameType | None) -> None:
    """Each second after a signal, raise it again if it was lost: finalizers and some libraries ignore exceptions."""
    global _raised
    if time.monotonic() >= _deadline + _extra:
        _exit_overdue()
    signal.alarm(1)
    if sys.exception() is None:  # a clean-up would be handling one
        _raised = False
        _raise_if_due()


def _print_unless_interruption(lost: sys.UnraisableHookArgs) -> None:
    """Python prints the traceback of an exception in a finalizer. Ours needs none, as the timer raises it again."""
    is_interruption = code and issubclass(lost.exc_type, KeyboardInterrupt | SystemExit)
    if not is_interruption:
        sys.__unraisablehook__(lost)


def _exit_overdue() -> NoReturn:
    """End the process at once with a message, because its `Limit` or its time for the clean-up has passed."""
    if not code and _limit:
        last = _limit.last_words()
        sys.stdout.flush()
        os._exit(last)
    say(f"The clean-up did not end within {GRACE} s. `pghc status` shows what runs, and `pghc down` stops it.\n")
    os._exit(code)


def say(text: str, exit_code: int = 0) -> int:
    """Write past all buffers: the signal may have come during a print. Returns ``exit_code``."""
    os.write(2, text.encode())
    return exit_code
