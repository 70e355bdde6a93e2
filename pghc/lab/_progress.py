"""A line of progress in a notebook, which each step overwrites. Elsewhere, it shows nothing."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from pghc.cluster import Progress
from pghc.lab._extras import current_shell

TICK_SECONDS = 1.0


@contextmanager
def line(text: str) -> Iterator[Progress]:
    """Show ``text``. The block gets a function that replaces it."""
    if current_shell() is None:
        yield lambda _: None
        return
    from IPython.display import Pretty, display

    handle = display(Pretty(text), display_id=True)
    shown = text

    def tell(now: str) -> None:
        nonlocal shown
        if handle and now != shown:
            shown = now
            handle.update(Pretty(now))

    yield tell


@contextmanager
def with_clock(tell: Progress, work: str) -> Iterator[Progress]:
    """The block gets a function for the steps of ``work``. The time so far keeps running during a long step."""
    began = time.monotonic()
    step = "beginning"
    has_ended = threading.Event()
    telling = threading.Lock()

    def show() -> None:
        with telling:
            minutes, seconds = divmod(int(time.monotonic() - began), 60)
            tell(f"{work} ({minutes}:{seconds:02}): {step}")

    def next_step(text: str) -> None:
        nonlocal step
        step = text
        show()

    def tick() -> None:
        while not has_ended.wait(TICK_SECONDS):
            show()

    clock = threading.Thread(target=tick, name="progress clock", daemon=True)
    clock.start()
    try:
        yield next_step
    finally:
        has_ended.set()
        clock.join(10 * TICK_SECONDS)
