"""What the figures show of a searched, simulated or real run, as plain data. It needs no matplotlib."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from pghc.course.raft.state import Log, RaftEntry, show_log


class ShownServer(NamedTuple):
    """A server as a figure shows it."""

    name: str
    role: str
    term: int
    log: Log
    vote: str | None = None
    dropped: int = 0  # a snapshot has replaced so many entries of the log
    commit: int | None = None  # only in a figure about an invariant

    @property
    def state(self) -> str:
        return f"{self.role}, term {self.term}"


class RoleChange(NamedTuple):
    """From this time on, a real server had this role and term. The role "killed" stands for no process."""

    time: float
    server: str
    role: str
    term: int


class RaftDelivery(NamedTuple):
    """A message between real processes that has arrived."""

    sent: float
    arrived: float
    sender: str
    receiver: str
    kind: str


class Moment(NamedTuple):
    """One panel of a figure. Servers are given by their index, and positions count from 1.

    ``committed``: positions with their entries. ``message``: from which server to which. ``lost``: each server and
    position where a committed entry is missing. ``label``: in place of the moment's number. ``damage``: a sentence
    about the mistake in this moment.
    """

    text: str
    servers: Sequence[ShownServer]
    committed: Collection[tuple[int, RaftEntry]]
    message: tuple[int, int] | None = None
    lost: Sequence[tuple[int, int]] = ()
    label: str = ""
    damage: str = ""

    def __str__(self) -> str:
        logs = "; ".join(f"{server.name} {show_log(server.log)}" for server in self.servers)
        return f"{self.text}: {logs}." + (f" {self.damage}." if self.damage else "")


def describe_loss(entry: RaftEntry, position: int, leader: ShownServer) -> str:
    """The heading of a figure in which ``leader`` lacks a committed entry."""
    committed = f"“{entry.request}” was committed at position {position}"
    return f"{committed}, but {leader.name} leads term {leader.term} without it"
