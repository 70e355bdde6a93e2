"""Passes the connection and the numbers of a `BatchWriter` from caller to caller, however each turn ends."""

import os
import threading
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial

import psycopg

from ..checks import _Numbers, not_nested
from ..connections import Connect, Connection
from ..errors import OrderError, SetupError
from .arguments import Limits
from .batch import Batch, BatchGuard
from .line import Line, Place
from .outcome import Outcome
from .primaries import Primaries
from .session import Session
from .timers import Watchdog


class Turns:
    """What the callers of one writer share. Only the caller who has the turn changes the batch and the session.

    ``give_up(db, numbers)`` fills the numbers that are left when the line is empty.
    """

    def __init__(
        self,
        sequencer: _Numbers,
        node_id: str,
        connect: Connect,
        limits: Limits,
        local: Collection[str] | None,
        *,
        give_up: Callable[[Connection, range], object],
    ) -> None:
        self._sequencer = sequencer
        self._node_id = node_id
        self._connect = connect
        self._limits = limits
        self._local = local
        self._give_up = give_up
        self._batch = Batch()
        self._line = Line(limits.timeout, next_turn_is_long=lambda: not self._batch.is_running())
        self._session: Session | None = None  # None during a turn, so that a stuck caller can keep its own
        self._watchdog = Watchdog()
        self._is_closed = False
        self._process = os.getpid()

    @contextmanager
    def wait_in_line(self) -> Iterator[BatchGuard]:
        """The guard of one transaction, once its turn has come."""
        self._refuse_misuse()
        place = Place()
        deadline = place.came + self._limits.timeout
        outcome = Outcome(self._node_id)
        with outcome.reported(), not_nested(self._sequencer.path):
            try:
                self._line.join(place)
                if not place.turn.wait(self._limits.time_in_line):
                    raise TimeoutError(self._why_no_turn())
                with self._turn(deadline, outcome, partial(self._leave, place, deadline)) as guard:
                    yield guard
            finally:
                self._leave(place, deadline)

    def close(self) -> None:
        self._is_closed = True
        if os.getpid() != self._process:
            return  # the connection is the parent's
        with suppress(SetupError), not_nested(self._sequencer.path):  # a block would wait for itself
            self._line.wait_until_empty(self._limits.timeout)
        place = Place()
        try:
            self._line.join(place)
        finally:
            self._leave(place, place.came)  # the last caller closes the connection

    def _refuse_misuse(self) -> None:
        if os.getpid() != self._process:
            what = f"{self._node_id}: this process has inherited its writer, and a writer does not survive a fork"
            raise SetupError(f"{what}. Nothing was committed. Create the client and the writer after the fork.")
        if self._is_closed:
            raise SetupError(f"{self._node_id}: the writer is closed. Nothing was committed. Create a new one.")

    def _why_no_turn(self) -> str:
        why = f"this transaction did not get its turn in time, among {len(self._line)} in this writer's line"
        if awaited := self._batch.awaited:
            return f"{why}. The line waits for entry {awaited}"
        return why

    # One turn

    @contextmanager
    def _turn(self, deadline: float, outcome: Outcome, leave: Callable[[], None]) -> Iterator[BatchGuard]:
        """A guard on the kept connection, or on a new one if that has broken."""
        session, self._session = self._session, None
        if session:
            with self._guard(session, deadline, outcome, leave) as guard:
                session.reset(self._batch.unused, self._limits.silence)
                if session.is_reusable:
                    yield guard
                    return
            if time.monotonic() >= deadline:
                raise TimeoutError("the primary did not answer in time")
        session = Session(self._connect, self._node_id)
        with self._guard(session, deadline, outcome, leave) as guard:
            guard.check()
            session.begin(self._batch.unused, self._limits.silence)
            yield guard

    @contextmanager
    def _guard(
        self, session: Session, deadline: float, outcome: Outcome, leave: Callable[[], None]
    ) -> Iterator[BatchGuard]:
        def leave_for_a_stuck_block() -> None:
            if outcome.number is not None:  # the user's code may never return. The writer's own fails soon
                leave()

        primaries = Primaries(session.db, self._node_id, self._connect, self._sequencer, deadline)
        guard = BatchGuard(
            primaries, self._limits, self._local, outcome, session=session, batch=self._batch, line=self._line
        )
        try:
            with (
                self._watchdog.watching(session, deadline, leave_for_a_stuck_block),
                outcome.watching(session.db),
                closing(guard),
            ):
                yield guard
        finally:
            self._keep_or_close(session)

    def _keep_or_close(self, session: Session) -> None:
        if session.is_reusable and session.is_idle():
            self._session = session
        else:
            session.close()

    # After the last turn

    def _leave(self, place: Place, deadline: float) -> None:
        """Leave the line. The last caller tidies up in one more turn."""
        tidying = Place()
        self._line.leave(place, if_last=tidying)
        if not tidying.turn.is_set():
            return
        if self._session is None and self._batch.is_running():  # the caller need not wait for a new connection
            arguments = tidying, time.monotonic() + self._limits.timeout
            with suppress(RuntimeError):  # Python cannot start another thread
                threading.Thread(target=self._tidy, args=arguments, name="pghc tidying", daemon=True).start()
                return
        self._tidy(tidying, max(deadline, time.monotonic() + self._limits.margin))

    def _tidy(self, place: Place, deadline: float) -> None:
        """Give up the unused numbers and their locks. If that fails, the other writers fill them as a dead one's."""
        with ExitStack() as afterwards:  # in reverse order
            afterwards.callback(self._line.leave, place)
            afterwards.callback(self._rest, deadline)
            afterwards.callback(self._batch.replace, range(0))
            if self._batch.is_running() or (self._batch.unused and self._session):
                with (
                    suppress(OrderError, OSError, psycopg.Error),
                    self._turn(deadline, Outcome(self._node_id), lambda: None) as guard,
                ):
                    self._give_up(guard.db, self._batch.numbers)

    def _rest(self, deadline: float) -> None:
        """Leave the connection ready for a pause of any length, or close it with the writer."""
        session, self._session = self._session, None
        if session is None:
            return
        try:
            with self._watchdog.watching(session, deadline):
                session.reset(range(0), silence=None)
        finally:
            if self._is_closed:
                session.is_reusable = False
            self._keep_or_close(session)
