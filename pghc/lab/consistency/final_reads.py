"""Judges final reads, which can prove that writes are lost and not merely late, or that copies have diverged."""

import math
from collections.abc import Sequence
from typing import NamedTuple

from pghc.errors import BadInput
from pghc.host.wording import capitalized, listed
from pghc.lab.consistency.operations import Kind, Operation, Value, span

MOST_EXAMPLES, MOST_FINALS = 5, 100
#: Why a verdict is unknown if no client could look for lost writes.
NO_FINAL_READ = "no final read has succeeded"


class Loss(NamedTuple):
    """The final read that lacks most: ``lost`` of the ``acknowledged`` writes before it, or more unless ``is_exact``.

    ``examples``: the first lost writes, in words. ``finals_differ``: whether the copies differ for good.
    """

    lost: int
    acknowledged: int
    is_exact: bool
    reader: str
    examples: Sequence[str]
    finals_differ: bool = False

    @property
    def is_harm(self) -> bool:
        return bool(self.lost or self.finals_differ)

    def __str__(self) -> str:
        if self.finals_differ and not self.lost:
            return "the copies differ for good, because their final reads disagree"
        writes = f"{self.acknowledged:,} acknowledged write{'' if self.acknowledged == 1 else 's'}"
        if not self.lost:
            caveat = "" if self.is_exact else ", but a value that is replaced leaves no trace"
            return f"the final reads show no loss among {writes}{caveat}"
        count = f"{'' if self.is_exact else 'at least '}{self.lost:,}"
        return f"data is lost, because the final read of {self.reader} lacks {count} of {writes}"

    @property
    def notes(self) -> list[str]:
        """What a verdict says after its first sentence."""
        if not self.lost:
            return [] if self.finals_differ or not self.acknowledged else [capitalized(str(self))]
        which = "The lost writes include" if self.lost > len(self.examples) else "Lost:"
        lost = f"{which} {listed(self.examples)}"
        return (
            [f"{lost}, for {self.reader}", "The final reads differ from each other"] if self.finals_differ else [lost]
        )


def check_finals(count: int) -> None:
    if count > MOST_FINALS:
        raise BadInput(f"a history cannot have more than {MOST_FINALS} final reads", "Mark only each server's last.")


def lost_writes(
    operations: Sequence[Operation], finals: Sequence[Operation], kind: Kind, initial: Value | None
) -> tuple[Loss, Operation, list[Operation]]:
    """The loss, the final read that lacks most, and the writes that it lacks. A later write does not count."""
    writes = [each for each in operations if each.op != "read"]
    earlier = {read: [write for write in writes if write.before(read)] for read in finals}
    missing = {read: _missing(read, earlier[read], operations, kind, initial) for read in finals}
    read = max(finals, key=lambda read: (len(missing[read]), len(earlier[read])))
    examples = [write.told for write in missing[read][:MOST_EXAMPLES]]
    loss = Loss(len(missing[read]), len(earlier[read]), kind != "register", read.process, examples)
    return loss, read, missing[read]


def differ_for_good(operations: Sequence[Operation], finals: Sequence[Operation], kind: Kind) -> list[Operation]:
    """Two final reads with different values, although no write was left for the later one. Empty if there are none."""
    last_end = max(span(each)[1] for each in finals)
    ends = (span(each)[1] for each in operations if each.op != "read" and each.invoked <= last_end)
    last_write = max(ends, default=-math.inf)
    by_state = {
        frozenset(each.values) if kind == "set" else each.values: each for each in finals if last_write < each.invoked
    }
    return sorted(by_state.values(), key=span)[:2] if len(by_state) > 1 else []


def _missing(
    read: Operation, earlier: Sequence[Operation], history: Sequence[Operation], kind: Kind, initial: Value | None
) -> list[Operation]:
    if kind != "register":
        shown = set(read.values)
        return [write for write in earlier if write.values[0] not in shown]
    # A write that may be older than the final value has only been replaced
    newest = _written_by(read, history, initial)
    return [write for write in earlier if write.invoked > newest]


def _written_by(read: Operation, history: Sequence[Operation], initial: Value | None) -> float:
    """By when the register had certainly got the value of this read. Infinity for a value that nothing explains."""
    is_first = read.values in ((), (initial,))
    same = [each for each in history if each.values == read.values and not read.before(each)]
    sources = [each for each in same if each.op != "read"]
    if len(sources) == 1 and not is_first:  # its writer may have got no answer, but each read of it has
        return max(sources[0].invoked, min(each.answered for each in same if each.answered is not None))
    ends = (math.inf if each.answered is None else each.answered for each in sources)
    return max(ends, default=-math.inf if is_first else math.inf)
