"""Released parts of the writers' plumbing that today's writers do without."""

from __future__ import annotations

from abc import ABC, abstractmethod
from contextlib import AbstractContextManager, ExitStack
from typing import Self, cast

from psycopg import Connection
from psycopg.rows import TupleRow

from pghc import topology
from pghc.plumbing.arguments import deadline_after
from pghc.plumbing.base import Base, may_have_happened
from pghc.plumbing.fold import Cursor
from pghc.plumbing.reader import Offence, Primary, Reader
from pghc.plumbing.sequencer import Sequencer
from pghc.plumbing.store import Store
from pghc.plumbing.zookeeper import Client
from pghc.topology import Credentials, Topology, View

__all__ = ["Database", "Log", "Region", "bounded", "connect", "join", "open_primary", "sent"]

sent = may_have_happened


class Database(ABC):
    """The queries of `Reader`, for a subclass that brings its own connections."""

    node: str

    @abstractmethod
    def connection(
        self, what: str, *, writes: bool = False, timeout: float | None = None
    ) -> AbstractContextManager[Connection[TupleRow]]:
        """A connection to do ``what``, which raises `pghc.errors`; one that ``writes`` and breaks is `Indefinite`."""

    @abstractmethod
    def snapshot(self) -> AbstractContextManager[Self]:
        """The server as it is now: all reads of the result, in one thread, see the same state."""

    rows = Reader.rows
    cursor = Reader.cursor
    last = Reader.last
    chain = Reader.chain
    _stream = Reader._stream
    anomalies = Reader.anomalies

    def offences(self, anchor: int, top: int, _count: int) -> list[Offence]:
        return Reader.offences(cast(Reader, self), anchor, top, _count)


class Region(Database):
    """The statements of `Store`, for a subclass that brings its own connections."""

    @abstractmethod
    def wait_for(self, position: int, timeout: float) -> Cursor:
        """See `Store.wait_for`."""

    known = Store.known
    insert = Store.insert
    apply = Store.apply


Database.register(Reader)
Region.register(Store)


class Log(Sequencer):
    """A `Sequencer` on the caller's client, for a log that exists."""

    def __init__(self, client: Client, region: str, timeout: float, segment_size: int) -> None:
        regions = (topology.Region(region, region, 0.0, 0.0),)
        view = View(region, Topology(regions, {}), {}, Credentials())
        super().__init__(view, timeout=timeout, segment_size=segment_size, client=client)

    def _open(self, timeout: float) -> None:
        """The first call that needs the segments reads them."""
        self._doubted = True


def open_primary(view: View, *, timeout: float = 5.0) -> AbstractContextManager[Database]:
    return cast("AbstractContextManager[Database]", Primary(view, timeout=timeout))


def bounded(timeout: float) -> float:
    """Return ``timeout`` after checking that an append may be given so long. See `deadline_after`."""
    deadline_after(timeout)
    return timeout


def connect(writer: Base, view: View) -> ExitStack:
    """Give ``writer`` the connections that `Base` opens. The result closes them."""
    writer.view = view
    with ExitStack() as stack:
        writer._open(stack)
        return stack.pop_all()


def join(writer: Base, view: View, chain: int, timeout: float, known: str) -> None:
    Base.join(writer, view, chain, timeout, known)
