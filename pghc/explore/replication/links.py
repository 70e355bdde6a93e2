"""The links carry a transaction from its home to the other regions: ``logical`` or ``last_writer_wins``."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple, Protocol

from pghc.explore.model.history import Effect, Loss, Refusal
from pghc.explore.model.schedule import Schedule, Step


class Delivery(NamedTuple):
    """The outcome of a transaction in another region. ``refusal``: why it has stopped its link, if it has."""

    refusal: Refusal | None = None
    losses: tuple[Loss, ...] = ()
    unmatched: str = ""


class Links(Protocol):
    """The links between all regions. A transaction waits on them until it is delivered."""

    #: Whether the order of concurrent commits decides conflicts, so that every such order must be played.
    depends_on_clock: bool

    def prepare(self, transactions: int) -> None:
        """Begin a run of so many transactions."""

    def send(self, step: Step) -> None:
        """Take the transaction that the step has just committed."""

    def deliver(self, step: Step, schedule: Schedule, effects: Mapping[int, Effect]) -> Delivery:
        """Apply a transaction, and update the region's ``state``. ``effects``: in the order of the commits."""

    def drain(self, schedule: Schedule, blocked: Step, under_way: Sequence[Step]) -> None:
        """Empty all links for the next run, after one of them has stopped."""
