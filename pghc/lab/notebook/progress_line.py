"""A line of progress in a notebook, which each step overwrites. Elsewhere, it shows nothing."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import copy_context
from functools import partial
from uuid import uuid4

lazy from IPython.display import Pretty, display

from pghc.lab.notebook.shell import current_shell
lazy from pghc.host import Progress

TICK_SECONDS = 1.0
#: Shorter work needs no line of progress.
LONG_SECONDS = 2.0
#: In the metadata of a line that is of no use after its cell, and that a saved notebook may still have.
VANISHES = "pghc_progress"

#: The work that has a line of its own now.
_reported: list[str] = []


def is_reporting() -> bool:
    """Whether a block of `line` or `if_long` is open."""
    return bool(_reported)


@contextmanager
def _reporting(work: str) -> Iterator[None]:
    _reported.append(work)
    try:
        yield
    finally:
        _reported.remove(work)


@contextmanager
def line(text: str) -> Iterator[Progress]:
    """Show ``text``. The block gets a function that replaces it. Only the last text of a finished block stays."""
    if current_shell() is None:
        yield lambda _: None
        return
    handle = display(Pretty(text), display_id=True, metadata={VANISHES: True})
    shown = text

    def tell(now: str) -> None:
        nonlocal shown
        if handle and now != shown:
            shown = now
            handle.update(Pretty(now), metadata={VANISHES: True})

    with _reporting(text):
        yield tell
    if handle:
        handle.update(Pretty(shown))


@contextmanager
def with_clock(tell: Progress, work: str) -> Iterator[Progress]:
    """Report the current step of ``work`` and the elapsed time to ``tell`` during the block.

    The block gets a function for the steps of ``work``. The time so far keeps running during a long step.
    """
    began = time.monotonic()
    step = "beginning"
    has_ended = threading.Event()
    telling = threading.Lock()

    def show() -> None:
        with telling:
            tell(f"{work} ({_time_since(began)}): {step}")

    def next_step(text: str) -> None:
        nonlocal step
        step = text
        show()

    def tick() -> None:
        while not has_ended.wait(TICK_SECONDS):
            show()

    with _ticking(tick, has_ended):
        yield next_step


@contextmanager
def if_long(work: str) -> Iterator[Progress]:
    """A line that appears if the block takes long, and vanishes at its end. Its steps may be many and short."""
    step = ""

    def next_step(text: str) -> None:
        nonlocal step
        step = f": {text}"

    with _reporting(work), vanishing(lambda clock: f"{work} ({clock}){step}"):
        yield next_step


@contextmanager
def vanishing(describe: Callable[[str], str]) -> Iterator[None]:
    """If the block takes long, show ``describe(the time so far)`` until its end. An empty text hides the line."""
    shell = current_shell()
    if getattr(shell, "kernel", None) is None:
        yield
        return
    began = time.monotonic()
    has_ended = threading.Event()
    # %%capture replaces the shell's publisher later
    publish = partial(shell.display_pub.publish, metadata={VANISHES: True}, transient={"display_id": uuid4().hex})

    def tick() -> None:
        has_place = False
        seconds = LONG_SECONDS
        while not has_ended.wait(seconds):
            text = describe(_time_since(began))
            if text or has_place:
                publish({"text/plain": text} if text else {}, update=has_place)
                has_place = True
            seconds = TICK_SECONDS
        if has_place:
            publish({}, update=True)

    # The context tells the kernel to which cell the line belongs
    with _ticking(partial(copy_context().run, tick), has_ended):
        yield


@contextmanager
def _ticking(tick: Callable[[], None], has_ended: threading.Event) -> Iterator[None]:
    """Run ``tick`` in a thread during the block. It must return once ``has_ended`` is set."""
    clock = threading.Thread(target=tick, name="progress clock", daemon=True)
    clock.start()
    try:
        yield
    finally:
        has_ended.set()
        clock.join(10 * TICK_SECONDS)


def _time_since(began: float) -> str:
    minutes, seconds = divmod(int(time.monotonic() - began), 60)
    return f"{minutes}:{seconds:02}"
