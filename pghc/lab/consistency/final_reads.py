"""Counts the acknowledged writes that a final read lacks. Those are lost, and not merely late."""

import math
from collections.abc import Sequence
from typing import NamedTuple

from pghc.errors import BadInput
from pghc.host.wording import listed
from pghc.lab.consistency.operations import Kind, Operation

MOST_EXAMPLES, MOST_FINALS = 5, 100


class Loss(NamedTuple):
    """The final read that lacks most: ``lost`` of the ``acknowledged`` writes before it, or more unless ``is_exact``.

    ``examples``: the first lost writes, in words. ``finals_differ``: whether another final read has other values.
    """

    lost: int
    acknowledged: int
    is_exact: bool
    reader: str
    examples: Sequence[str]
    finals_differ: bool

    def __str__(self) -> str:
        writes = f"{self.acknowledged:,} acknowledged write{'' if self.acknowledged == 1 else 's'}"
        if not self.lost:
            return f"the final reads {'show' if self.is_exact else 'prove'} no loss among {writes}"
        count = f"{'' if self.is_exact else 'at least '}{self.lost:,}"
        return f"data is lost, because the final read of {self.reader} lacks {count} of {writes}"

    @property
    def notes(self) -> list[str]:
        """What a verdict says after its first sentence."""
        which = "the lost writes include" if self.lost > len(self.examples) else "lost:"
        first = f"{which} {listed(self.examples)}" if self.lost else str(self)
        return [first, "the final reads differ from each other"] if self.finals_differ else [first]


def check_finals(count: int) -> None:
    if count > MOST_FINALS:
        raise BadInput(f"a history cannot have more than {MOST_FINALS} final reads", "Mark only each server's last.")


def lost_writes(
    operations: Sequence[Operation], finals: Sequence[Operation], kind: Kind
) -> tuple[Loss, Operation, list[Operation]]:
    """The loss, the final read that lacks most, and the writes that it lacks. A later write does not count."""
    writes = [each for each in operations if each.op != "read"]
    earlier = {read: [write for write in writes if write.before(read)] for read in finals}
    missing = {read: _missing(read, earlier[read], writes, kind) for read in finals}
    read = max(finals, key=lambda read: (len(missing[read]), len(earlier[read])))
    examples = [write.told for write in missing[read][:MOST_EXAMPLES]]
    differ = len({frozenset(each.values) for each in finals}) > 1
    loss = Loss(len(missing[read]), len(earlier[read]), kind != "register", read.process, examples, differ)
    return loss, read, missing[read]


def _missing(read: Operation, earlier: Sequence[Operation], writes: Sequence[Operation], kind: Kind) -> list[Operation]:
    if kind != "register":
        shown = set(read.values)
        return [write for write in earlier if write.values[0] not in shown]
    # A write that may be older than the final value has only been replaced
    ends = (math.inf if each.answered is None else each.answered for each in writes if each.values == read.values)
    newest = max(ends, default=-math.inf)
    return [write for write in earlier if write.invoked > newest]
