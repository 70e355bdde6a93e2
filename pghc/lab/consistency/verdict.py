"""The checker's result: which promises a history kept, and the contradictions to the others, also as text."""

import html
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple

from pghc.cluster.faults.recent import RecentFault
from pghc.host.wording import listed
from pghc.lab.consistency.final_reads import Loss
from pghc.lab.consistency.lists_and_sets import GUARANTEES, Guarantee
from pghc.lab.consistency.operations import Kind, Operation, Value, span
from pghc.lab.consistency.orders import MODELS

MOST_OPERATIONS_TOLD = 8


@dataclass(frozen=True)
class Contradiction:
    """Operations that violate a promise together. Without any one of them, the others do not.

    Needless ones may remain if a long history needs more than 16, or if a search gives up.
    ``values``: the values that matter. ``anomaly``: "long fork", "stale read", "lost write", "unwritten value", or
    empty.
    """

    promise: str
    operations: tuple[Operation, ...]
    explanation: str
    values: tuple[Value, ...] = ()
    anomaly: str = ""

    def __str__(self) -> str:
        name = f" ({self.anomaly})" if self.anomaly else ""
        return f"not {self.promise}{name}: {self.explanation}"


def telling(those: Sequence[Operation], most: int = MOST_OPERATIONS_TOLD) -> list[Operation]:
    """Of many operations that contradict each other, the last reads, and the latest writes before their end.

    A read of a repeated value needs every write of that value, but those that began later tell a reader nothing.
    """
    reads = [each for each in those if each.op == "read"][-most:]
    if len(those) <= most or not reads:
        return list(those[-most:])
    end = max(span(read)[1] for read in reads)
    writes = [each for each in those if each.op != "read" and each.invoked <= end]
    return sorted([*reads, *writes[::-1][: most - len(reads)]], key=span)


class Failure(NamedTuple):
    """A recorded operation that ended with an error. If it has "failed", it has certainly written nothing."""

    operation: Operation
    outcome: Literal["failed", "no answer"]
    error: str


@dataclass(frozen=True, repr=False)
class Promises:
    """Which promises a history kept. `pghc.Kept` describes the fields."""

    operations: tuple[Operation, ...]
    broken: Mapping[str, Contradiction]
    bound: Mapping[str, int]
    unknown: tuple[str, ...] = ()
    kind: Kind = "list"
    initial: Value | None = None
    failures: tuple[Failure, ...] = ()
    loss: Loss | None = None
    lost_writes: frozenset[Operation] = frozenset()
    faults: tuple[RecentFault, ...] = ()

    @property
    def lost(self) -> int | None:
        """How many acknowledged writes the final reads prove to be lost. None if no final read has succeeded."""
        return self.loss.lost if self.loss else None

    @property
    def strongest(self) -> str:
        """The strongest model that the history keeps, or else "only session guarantees", "none" or "unknown".

        `summary` also says which session guarantees hold.
        """
        if self.unknown:
            return "unknown"
        for model in MODELS:
            if model not in self.broken:
                return model
        return "only session guarantees" if self.guarantees else "none"

    @property
    def summary(self) -> str:
        """The strongest model that holds, or else the session guarantees. If data is lost, it says only that."""
        return str(self.loss) if self.lost else self._models_in_words()

    def _models_in_words(self) -> str:
        if self.unknown:
            known = [f"{model}, but " for model in MODELS if model not in (*self.broken, *self.unknown)]
            return f"{''.join(known[:1])}unknown whether {listed(self.unknown, 'or')}"
        if self.strongest in MODELS:
            return self.strongest
        broken = [name for name in GUARANTEES if name in self.broken]
        parts = [f"keeps only {listed(self.guarantees)}"] if self.guarantees else []
        parts += [f"breaks {listed(broken)}"] if broken else []
        return "; ".join(parts) or "keeps none of the models"

    @property
    def guarantees(self) -> tuple[Guarantee, ...]:
        """The session guarantees that applied and were kept. Those of a register are not judged."""
        return tuple(name for name in GUARANTEES if name not in self.broken and self.bound.get(name))

    @property
    def why_no_more(self) -> Contradiction | None:
        """Why the history does not satisfy the weakest model that it violates, or None."""
        stronger = [model for model in MODELS if model in self.broken]
        return self.broken[stronger[-1]] if stronger else None

    def __bool__(self) -> bool:
        return not self.broken and not self.unknown

    def __str__(self) -> str:
        otherwise = f"apart from that, {self._models_in_words()}" if self.lost else ""
        return "; ".join(str(part) for part in (self.summary, otherwise, self.why_no_more, *self._notes()) if part)

    def __repr__(self) -> str:
        return f"<{type(self).__name__}: {self}>"

    def _notes(self) -> list[str]:
        notes = ["the search gave up, so give each write a value of its own"] if self.unknown else []
        if stored := self._failed_but_read():
            notes.append(
                f"the write of {stored.operation.told} counts as failed ({stored.error}), so if it has stored its "
                "value, let its function return True, as `History.write` says"
            )
        if self.loss:
            notes += self.loss.notes
        judged = f"{len(self.operations):,} operations were judged as reads and unconditional writes of one {self.kind}"
        if outcomes := Counter(each.outcome for each in self.failures):
            judged += f", {outcomes['failed']:,} failed, and {outcomes['no answer']:,} got no answer"
        return [*notes, judged]

    def _failed_but_read(self) -> Failure | None:
        """A failed write of a value that a read of the contradiction has returned."""
        why = self.why_no_more
        if why is None:
            return None
        read = {value for each in why.operations if each.op == "read" for value in each.values} & set(why.values)
        writes = (each for each in self.failures if each.outcome == "failed" and each.operation.op != "read")
        return next((each for each in writes if each.operation.values[0] in read), None)

    def _repr_pretty_(self, printer: Any, _cycle: bool) -> None:
        printer.text(str(self))

    def _repr_html_(self) -> str:
        rows = "".join(f"<tr>{_cells(name, self._describe_result(name))}</tr>" for name in (*MODELS, *self.bound))
        return (
            f"<p><b>{html.escape(self.summary)}</b>; {html.escape('; '.join(self._notes()))}</p><table>{rows}</table>"
        )

    def _describe_result(self, name: str) -> str:
        if contradiction := self.broken.get(name):
            return f"✗ {contradiction.explanation}"
        if name in self.unknown:
            return "unknown"
        return "✓" if self.bound.get(name, 1) else "✓ (it never applied)"


def _cells(*texts: str) -> str:
    return "".join(f"<td>{html.escape(text)}</td>" for text in texts)
