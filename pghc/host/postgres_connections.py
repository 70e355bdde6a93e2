"""Connections to Postgres that ignore the environment, and whose every wait ends, even if the server is paused."""

import select
import time
import traceback
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Self

import psycopg
from psycopg import errors as pg
from psycopg import pq
from psycopg.rows import TupleRow

#: Options that have an environment variable, but no default that libpq would accept as a value.
_NEUTRAL = {"sslcertmode": "disable", "min_protocol_version": "3.0", "max_protocol_version": "3.0"}


def libpq_options(conninfo: Mapping[str, str | int]) -> dict[str, Any]:
    """Arguments for psycopg, in which libpq's defaults replace its environment variables.

    ``PGSERVICE`` and the variables for session parameters cannot be overridden like this:
    `pghc.host.environments.prepare` removes them.
    """
    options = {each.keyword.decode(): each.compiled for each in pq.Conninfo.get_defaults() if each.envvar}
    del options["service"]
    return {name: _NEUTRAL.get(name, (value or b"").decode()) for name, value in options.items()} | dict(conninfo)


@contextmanager
def closing_on_failure() -> Iterator[None]:
    """Close the socket at once if psycopg fails to connect inside the block.

    The exception's frames would keep it open until the next garbage collection. A server that was only paused
    keeps one of its places for each open socket, for a minute.
    """
    try:
        yield
    except BaseException as error:  # also Ctrl-C
        traceback.clear_frames(error.__traceback__)
        raise


class BoundedConnection(psycopg.Connection[TupleRow]):
    """A connection whose every wait ends after ``seconds``; psycopg's own have no end while a server is paused."""

    seconds = 10.0

    @classmethod
    def connect(cls, *arguments: Any, **more: Any) -> Self:
        with closing_on_failure():
            return super().connect(*arguments, **more)

    def wait(self, gen: Any, interval: float = 0.05, timeout: float | None = None) -> Any:
        if timeout is not None:  # the caller's own limit: only versions of psycopg that have this parameter pass it
            return super().wait(gen, interval, timeout)
        return super().wait(self._limit_wait(gen), min(interval, self.seconds))

    def _limit_wait(self, gen: Any) -> Any:
        """Wrap ``gen``, which psycopg resumes after every interval, so that it fails after ``seconds``."""
        deadline = time.monotonic() + self.seconds
        try:
            waits_for = next(gen)
            while True:
                ready = yield waits_for
                if not ready and time.monotonic() >= deadline:
                    self.pgconn.finish()  # in an unknown state: the answer may still come
                    raise pg.OperationalError(f"no answer within {self.seconds:g} s")
                waits_for = gen.send(ready)
        except StopIteration as end:
            return end.value

    @property
    def was_ended(self) -> bool:
        """Has the server ended this idle connection? It says why before it closes, and says nothing else to it."""
        if self.closed:
            return True
        poll = select.poll()
        poll.register(self.pgconn.socket, select.POLLIN)
        return bool(poll.poll(0))


def one_line(error: psycopg.Error) -> str:
    """The error's message, for use in one of ours."""
    return " ".join(str(error).split()) or type(error).__name__
