"""Counts the acknowledged writes that a final read lacks. Those are lost, and not merely late."""

import math
from collections.abc import Sequence
from typing import NamedTuple

from pghc.host.wording import listed
from pghc.lab.consistency.operations import Kind, Operation, span

MOST_EXAMPLES = 5


class Loss(NamedTuple):
    """What the final reads show: ``lost`` of the ``acknowledged`` writes are missing, or more unless ``is_exact``.

    ``readers``: the processes whose final reads lack some. ``examples``: the first lost writes, in words.
    """

    lost: int
    acknowledged: int
    is_exact: bool
    readers: Sequence[str] = ()
    examples: Sequence[str] = ()

    def __str__(self) -> str:
        writes = f"{self.acknowledged:,} acknowledged write{'' if self.acknowledged == 1 else 's'}"
        if not self.lost:
            return f"the final reads show no loss among {writes}"
        readers = [str(reader) for reader in self.readers]
        reads = f"read of {readers[0]} lacks" if len(readers) == 1 else f"reads of {listed(readers)} lack"
        which = ", such as" if self.lost > len(self.examples) else ":"
        count = f"{'' if self.is_exact else 'at least '}{self.lost:,}"
        return f"data is lost, because the final {reads} {count} of {writes}{which} {listed(self.examples)}"


def lost_writes(
    operations: Sequence[Operation], finals: Sequence[Operation], kind: Kind
) -> tuple[Loss, dict[Operation, Operation]]:
    """The loss, and for each lost write a final read that lacks it. A write after a final read does not count."""
    writes = [each for each in operations if each.op != "read"]
    acknowledged: set[Operation] = set()
    lacking: dict[Operation, Operation] = {}
    readers: dict[str, None] = {}
    for read in finals:
        earlier = [write for write in writes if write.before(read)]
        acknowledged.update(earlier)
        if kind == "register":  # a write that may be older than the final value has only been replaced
            newest = _latest_answer([write for write in writes if write.values == read.values])
            missing = [write for write in earlier if write.invoked > newest]
        else:
            shown = set(read.values)
            missing = [write for write in earlier if write.values[0] not in shown]
        if missing:
            readers[read.process] = None
        lacking = dict.fromkeys(missing, read) | lacking
    examples = [write.told for write in sorted(lacking, key=span)[:MOST_EXAMPLES]]
    return Loss(len(lacking), len(acknowledged), kind != "register", list(readers), examples), lacking


def _latest_answer(writes: Sequence[Operation]) -> float:
    return max((math.inf if write.answered is None else write.answered for write in writes), default=-math.inf)
