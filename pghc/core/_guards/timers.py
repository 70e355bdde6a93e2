"""The two timers of a turn. One ends the turn of a stuck caller, and the other shows that the process runs."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import psycopg

from ..connections import Connection, query
from .session import Session

#: How often the watchdog looks whether the server has ended the session.
WATCH_SECONDS = 0.1
#: Well below `Limits.silence`.
HEARTBEAT_SECONDS = 0.5


@contextmanager
def watchdog(session: Session, deadline: float, then: Callable[[], None]) -> Iterator[None]:
    """Shut the session and call ``then``, at the deadline or once the server has ended its transaction."""
    finished = threading.Event()
    deciding = threading.Lock()  # after the block, the session may be another caller's

    def watch() -> None:
        while not finished.wait(min(WATCH_SECONDS, deadline - time.monotonic())):
            with deciding:
                if finished.is_set() or (time.monotonic() < deadline and not session.has_ended()):
                    continue
                session.hang_up()
            then()
            return

    try:
        threading.Thread(target=watch, name="pghc watchdog", daemon=True).start()
        yield
    finally:
        with deciding:
            finished.set()


@contextmanager
def heartbeat(db: Connection) -> Iterator[None]:
    """Send an empty statement now and then. The connection must stay outside a transaction meanwhile."""
    finished = threading.Event()
    sending = threading.Lock()

    def beat() -> None:
        while not finished.wait(HEARTBEAT_SECONDS):
            with sending, suppress(psycopg.Error):  # the caller's next statement fails, too
                if not finished.is_set():
                    query(db, "", prepare=False)

    try:
        threading.Thread(target=beat, name="pghc heartbeat", daemon=True).start()
        yield
    finally:
        finished.set()
        with sending:  # waits for a statement in flight, which the watchdog ends at the deadline
            pass
