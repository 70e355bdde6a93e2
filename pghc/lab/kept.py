"""`decide` and its result `Kept`: the verdict on a reader's operations, with a table, a graph and a figure."""

from __future__ import annotations  # networkx's graphs are generic only in its stubs

from collections.abc import Iterable

lazy import networkx as nx
lazy import pandas as pd

from pghc.lab.consistency.checker import promises_of
from pghc.lab.consistency.lists_and_sets import GUARANTEES
from pghc.lab.consistency.operations import Kind, Operation, Value
from pghc.lab.consistency.verdict import Promises
from pghc.lab.notebook.import_errors import needs_lab
lazy from pghc.lab.consistency.exports import graph, table
lazy from pghc.lab.plots import Plot
lazy from pghc.lab.plots.judged_calls import calls


def decide(operations: Iterable[Operation], kind: Kind = "list", *, initial: Value | None = None) -> Kept:
    """Which consistency models and session guarantees these operations on one object keep, as a `Kept`.

    The models are "linearizable", "sequentially consistent" and "causal". ``kind`` is "list" if the order of a read's
    values counts, "set" if it does not, and "register" if a write replaces the value. The object begins empty, or a
    register with the value ``initial``. Only a register may repeat a value, and only then can a model be unknown.

    Raises `BadInput` for a history that is empty, has a malformed operation, or has a process with two operations in
    flight. The limits are 50,000 operations, and 25 million values in all reads together.
    """
    return Kept(**vars(promises_of(operations, kind, initial)))


class Kept(Promises):
    """Which promises a history kept. It is true only if the history is known to have kept all.

    ``operations``: ordered by invocation. ``broken``: a contradiction for each promise that was not kept. ``bound``:
    how often each session guarantee applied. If this is 0, the guarantee was kept trivially. ``unknown``: the models
    for which the search gave up. ``failures``: the errors that a `History` has recorded.
    """

    @needs_lab("Kept.table")
    def table(self) -> pd.DataFrame:
        """One row per operation, with its times in ms, its outcome, and whether it is part of `why_no_more`.

        The index is the place in ``operations``. The failures that were not judged come last.
        """
        return table(self)

    @needs_lab("Kept.graph")
    def graph(self, *, real_time: bool = False) -> nx.MultiDiGraph[int]:
        """The dependencies between the operations, which are numbered as in `table`. A cycle is a violation.

        An edge's key says why its source must come first: "process", "wr" (the read shows the write), "rw" (the read
        lacks the write), "ww" (reads show the writes in this order), and on request "real time". Many edges that
        follow from others are left out, as are those of a read whose value was written several times or never.
        """
        return graph(self, with_real_time=real_time)

    @needs_lab("Kept.plot")
    def plot(self) -> Plot:
        """The history as a figure. A long one is cut down to the operations of `why_no_more`."""
        return calls({f"The {self.kind}": self}, self._heading())

    def _heading(self) -> str:
        why = self.why_no_more
        if why is None:
            return (
                "It is unknown whether the history is linearizable" if self.unknown else "The history is linearizable"
            )
        for guarantee, contradiction in self.broken.items():
            if guarantee in GUARANTEES and set(contradiction.operations) == set(why.operations):
                return f"The history is not {why.promise}: it breaks “{guarantee}”"
        return f"The history is not {why.promise}" + (f": {why.anomaly}" if why.anomaly else "")
