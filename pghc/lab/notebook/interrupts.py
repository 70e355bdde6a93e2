"""Lets an import finish before Ctrl-C takes effect, because a half-imported package stays broken until a restart."""

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from traceback import walk_stack
from types import FrameType

_IMPORTLIB = "<frozen importlib._bootstrap>"


@contextmanager
def finishing_imports() -> Iterator[None]:
    """Hold an interrupt back until the end of the block, if it comes during an import. A second one is not held."""
    usual = signal.getsignal(signal.SIGINT)
    if threading.current_thread() is not threading.main_thread() or not callable(usual):
        yield
        return
    is_held = False

    def handle(number: int, frame: FrameType | None) -> None:
        nonlocal is_held
        is_held = not is_held and any(each.f_code.co_filename == _IMPORTLIB for each, _ in walk_stack(frame))
        if not is_held:
            usual(number, frame)

    signal.signal(signal.SIGINT, handle)
    try:
        yield
    finally:
        if signal.getsignal(signal.SIGINT) is handle:
            signal.signal(signal.SIGINT, usual)
        if is_held:
            usual(signal.SIGINT, None)
